//! Routes listen requests to the `config` groups. One request may list configurations that are stored in
//! different groups.

use super::Configs;
use crate::connections::Connection;
use crate::partitioning::Partitioned;
use crate::refusal::Refusal;
use crate::upstream::Identity;
use nacos_rules::config::ConfigName;
use nacos_rules::listeners::Profile;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::Notify;

/// A configuration in a listen request, with the MD5 of the client's copy. The MD5 is empty if the client has
/// no content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListenedConfig {
    pub(crate) config: ConfigName,
    /// The namespace exactly as the client sent it, or `None` if it was omitted.
    pub(crate) namespace: Option<String>,
    pub(crate) md5: String,
}

/// Returns the listened configurations that have an invalid name and that the client must refresh. Such a
/// configuration counts as nonexistent, so it is outdated only if the client has content for it.
fn outdated_invalid(listened: &[ListenedConfig]) -> Vec<ListenedConfig> {
    listened
        .iter()
        .filter(|listened| !listened.md5.is_empty() && listened.config.check().is_err())
        .cloned()
        .collect()
}

impl Partitioned<Configs> {
    /// Splits the listened configurations by the `config` group that stores them. Omits invalid names, and
    /// groups that store none of them.
    fn group_by_partition(&self, listened: &[ListenedConfig]) -> Vec<(&Configs, Vec<ListenedConfig>)> {
        let mut groups = Vec::new();
        for (partition, configs) in self.entries() {
            let entries = listened.iter().filter(|listened| {
                partition.contains(&listened.config.namespace) && listened.config.check().is_ok()
            });
            let entries: Vec<ListenedConfig> = entries.cloned().collect();
            if !entries.is_empty() {
                groups.push((&**configs, entries));
            }
        }
        groups
    }

    /// Returns the listened configurations for which the client's MD5 differs from that of the current
    /// content.
    pub(crate) async fn outdated(
        &self,
        identity: &Identity,
        profile: &Profile,
        listened: &[ListenedConfig],
    ) -> Result<Vec<ListenedConfig>, Refusal> {
        let mut outdated = outdated_invalid(listened);
        for (configs, listened) in self.group_by_partition(listened) {
            outdated.extend(configs.outdated(identity, profile, &listened).await?);
        }
        Ok(outdated)
    }

    /// Subscribes a connection to these configurations, and returns those that are already outdated.
    pub(crate) async fn listen(
        &self,
        identity: &Identity,
        connection: &Arc<Connection>,
        profile: &Arc<Profile>,
        listened: &[ListenedConfig],
    ) -> Result<Vec<ListenedConfig>, Refusal> {
        let mut outdated = outdated_invalid(listened);
        for (configs, listened) in self.group_by_partition(listened) {
            outdated.extend(configs.listen(identity, connection, profile, &listened).await?);
        }
        Ok(outdated)
    }

    pub(crate) fn unlisten(&self, connection: &Connection, config: &ConfigName) {
        self.for_namespace(&config.namespace).unlisten(connection, config);
    }

    /// Registers a long poll, so that `changed` is notified when any of these configurations changes.
    pub(crate) fn add_long_poll(
        &self,
        profile: &Arc<Profile>,
        listened: &[ListenedConfig],
        poll_id: u64,
        changed: &Arc<Notify>,
    ) {
        for (configs, listened) in self.group_by_partition(listened) {
            configs.add_long_poll(profile, &listened, poll_id, changed);
        }
    }

    pub(crate) fn remove_long_poll(&self, listened: &[ListenedConfig], poll_id: u64) {
        for (configs, listened) in self.group_by_partition(listened) {
            configs.remove_long_poll(&listened, poll_id);
        }
    }
}

/// Returns the distinct namespaces of a listen request.
pub(crate) fn listened_namespaces(listened: &[ListenedConfig]) -> BTreeSet<&str> {
    listened.iter().map(|listened| listened.config.namespace.as_str()).collect()
}
