//! Routes listen requests to the `config` groups. One request may list configurations from several
//! partitions.

use super::Configs;
use crate::callers::Identity;
use crate::connections::Connection;
use crate::division::Divided;
use crate::refusal::Refusal;
use nacos_rules::config::ConfigName;
use nacos_rules::listeners::Profile;
use std::sync::Arc;
use tokio::sync::Notify;

/// A configuration in a listen request, with the MD5 of the client's copy. The MD5 is empty if the client has
/// no content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) config: ConfigName,
    /// The namespace exactly as the client sent it, or `None` if it was omitted.
    pub(crate) namespace: Option<String>,
    pub(crate) md5: String,
}

/// Returns the outdated entries among those with an invalid name. Such a configuration counts as absent, so
/// it is outdated only if the client has content for it.
fn differing_invalid(held: &[Held]) -> Vec<Held> {
    held.iter().filter(|held| !held.md5.is_empty() && held.config.check().is_err()).cloned().collect()
}

impl Divided<Configs> {
    /// Groups the entries by partition, omitting invalid names and partitions without an entry.
    fn having(&self, held: &[Held]) -> Vec<(&Configs, Vec<Held>)> {
        let mut all = Vec::new();
        for (part, configs) in self.all() {
            let own =
                held.iter().filter(|held| part.holds(&held.config.namespace) && held.config.check().is_ok());
            let own: Vec<Held> = own.cloned().collect();
            if !own.is_empty() {
                all.push((&**configs, own));
            }
        }
        all
    }

    /// Returns the entries whose MD5 differs from that of the current content.
    pub(crate) async fn differing(
        &self,
        identity: &Identity,
        profile: &Profile,
        held: &[Held],
    ) -> Result<Vec<Held>, Refusal> {
        let mut differing = differing_invalid(held);
        for (configs, held) in self.having(held) {
            differing.extend(configs.differing(identity, profile, &held).await?);
        }
        Ok(differing)
    }

    /// Subscribes a connection to these configurations, and returns those that are already outdated.
    pub(crate) async fn listen(
        &self,
        identity: &Identity,
        connection: &Arc<Connection>,
        profile: &Arc<Profile>,
        held: &[Held],
    ) -> Result<Vec<Held>, Refusal> {
        let mut differing = differing_invalid(held);
        for (configs, held) in self.having(held) {
            differing.extend(configs.listen(identity, connection, profile, &held).await?);
        }
        Ok(differing)
    }

    pub(crate) fn ignore(&self, connection: &Connection, config: &ConfigName) {
        self.of(&config.namespace).ignore(connection, config);
    }

    /// Registers a long poll, so that `changed` is notified when any of these configurations changes.
    pub(crate) fn wait_for(&self, profile: &Arc<Profile>, held: &[Held], number: u64, changed: &Arc<Notify>) {
        for (configs, held) in self.having(held) {
            configs.wait_for(profile, &held, number, changed);
        }
    }

    pub(crate) fn wait_no_more(&self, held: &[Held], number: u64) {
        for (configs, held) in self.having(held) {
            configs.wait_no_more(&held, number);
        }
    }
}
