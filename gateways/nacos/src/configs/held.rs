//! What clients have of configurations, which may be in several groups.

use super::Configs;
use crate::callers::Identity;
use crate::connections::Connection;
use crate::division::Divided;
use crate::refusal::Refusal;
use nacos_rules::config::ConfigName;
use nacos_rules::listeners::Profile;
use std::sync::Arc;
use tokio::sync::Notify;

/// A configuration that a client has, and the md5 that it knows; an empty one for what does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) config: ConfigName,
    /// The namespace as the client wrote it, if it did.
    pub(crate) namespace: Option<String>,
    pub(crate) md5: String,
}

/// An invalid name counts as absent, so it differs only if the client has content for it.
fn differing_invalid(held: &[Held]) -> Vec<Held> {
    held.iter().filter(|held| !held.md5.is_empty() && held.config.check().is_err()).cloned().collect()
}

impl Divided<Configs> {
    /// Each group that has some of these, with those.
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

    /// Those of which a client has something else than there is.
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

    /// A client hears of these configurations from now on. Gives those that differ already.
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

    /// Whoever has this number is woken when one of these configurations changes.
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
