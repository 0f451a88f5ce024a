//! Tracks plugin upgrades, from the request until the group's own log reports the outcome.

use super::{
    CatalogState,
    apply::{Changed, cut},
    reconfiguration::adopt_settings,
};
use crate::{
    CatalogError, CatalogReply, Group, PublishedPlugin, Upgrade, UpgradeOutcome,
    limits::{FAILURE_BYTES_MAX, RECONFIGURATIONS_MAX, UPGRADES_MAX},
};
use quorate_replica::ports::ActivationRecord;
use quorate_types::{GroupId, GroupName, GroupSettings, Level, NodeId, PluginReference};

/// The failure message of an upgrade that a newer request replaced.
const OVERTAKEN: &str = "another version was asked for before it was activated";
/// The failure message of a canceled upgrade.
const CANCELLED: &str = "it was given up before it was activated";

impl CatalogState {
    pub(super) fn upgrade_group(
        &mut self,
        name: &GroupName,
        plugin: Option<&PluginReference>,
        actor: &str,
        time_ms: u64,
    ) -> Changed {
        if let Some(sharded) = self.sharded_named(name).cloned() {
            return self.upgrade_sharded(&sharded, plugin, actor, time_ms);
        }
        let group = self.known_group_named(name)?;
        self.check_no_rollout(group)?;
        let is_rollback = plugin.is_none();
        let to = match plugin {
            Some(plugin) => plugin,
            None => group.rollback_target().ok_or_else(|| CatalogError::NoPreviousVersion { name: name.clone() })?,
        };
        let published = self.plugin_for(group, to)?;
        let wanted = group.upgrade().map_or(&group.plugin, |upgrade| &upgrade.to);
        if wanted == to {
            return Ok((CatalogReply::Group(group.clone()), None));
        }
        if group.upgrade().is_some_and(|pending| pending.edit.is_some()) {
            return Err(CatalogError::ChangeInProgress { name: name.clone() });
        }
        let (to, digest) = (to.clone(), published.digest);
        let mut group = group.clone();
        if let Some(before) = group.upgrades.last_mut() {
            give_up(before, OVERTAKEN, time_ms);
        }
        let change = format!("group {name} is to run {to} in place of {}", group.plugin);
        let upgrade = Upgrade { to, digest, is_rollback, ..Upgrade::next(&group, actor, time_ms) };
        request(&mut group, upgrade);
        self.put_group(&group);
        Ok((CatalogReply::Group(group), Some(change)))
    }

    /// Looks up a published plugin, and checks that it is the same kind of machine as the group's.
    pub(super) fn plugin_for(
        &self,
        group: &Group,
        reference: &PluginReference,
    ) -> Result<&PublishedPlugin, CatalogError> {
        let published = Some(self.known_plugin(reference)?).filter(|published| published.kind == group.kind);
        published.ok_or_else(|| CatalogError::MachineKindMismatch {
            group: group.name.clone(),
            reference: reference.clone(),
        })
    }

    pub(super) fn note_prepared(
        &mut self,
        id: GroupId,
        number: u64,
        node: NodeId,
        failure: Option<&str>,
        time_ms: u64,
    ) -> Changed {
        let group = self.known_group(id)?;
        let mut group = group.clone();
        let is_member = group.replica_on(node).is_some();
        let Some(upgrade) = group.upgrades.last_mut().filter(|upgrade| upgrade.number == number && is_member)
        else {
            return Ok((CatalogReply::Group(group), None));
        };
        let mut change = None;
        if let Some(failure) = failure {
            let why = format!("node {node} cannot run it: {failure}");
            change = Some(format!("group {} does not get {}: {why}", group.name, upgrade.target()));
            give_up(upgrade, &why, time_ms);
        } else if let Err(place) = upgrade.prepared.binary_search(&node) {
            upgrade.prepared.insert(place, node);
        }
        self.put_group(&group);
        Ok((CatalogReply::Group(group), change))
    }

    pub(super) fn cancel_upgrade(&mut self, name: &GroupName, time_ms: u64) -> Changed {
        let group = self.known_record(name)?;
        let mut group = group.clone();
        let under_way = group.upgrades.last_mut().filter(|upgrade| upgrade.outcome.is_none());
        let upgrade = under_way.ok_or_else(|| CatalogError::NoPendingUpgrade { name: name.clone() })?;
        give_up(upgrade, CANCELLED, time_ms);
        let change = match &upgrade.edit {
            Some(edit) => format!("reconfiguration of group {name} cancelled: {edit}"),
            None => format!("group {name} is not to run {} any more", upgrade.to),
        };
        for range in self.ranges_of(&group).iter().filter(|range| range.upgrade().is_some()) {
            self.cancel_upgrade(&range.name, time_ms)?;
        }
        self.put_group(&group);
        Ok((CatalogReply::Group(group), Some(change)))
    }

    /// Whether a group repeats the upgrades and reconfigurations that a recovery has undone.
    #[must_use]
    pub fn repeats_lost_upgrades(&self, group: &Group) -> bool {
        group.range.is_some() || self.level() >= Level::RELEASE_0_4
    }

    /// Records the outcome of an activation. The group's own log is authoritative, even if the upgrade was
    /// canceled or superseded in the meantime.
    ///
    /// A former leader's report of an earlier activation may arrive late, and then only updates the history.
    pub(super) fn note_activation(
        &mut self,
        id: GroupId,
        record: &ActivationRecord,
        settings: Option<&GroupSettings>,
    ) -> Changed {
        let group = self.known_group(id)?;
        let mut group = group.clone();
        let activated_at = |upgrade: &Upgrade| upgrade.outcome.as_ref()?.index;
        // A recovery may have rewound the log below the indexes of earlier upgrades.
        let is_rewound = self.repeats_lost_upgrades(&group);
        let may_be_newer = |upgrade: &&Upgrade| !is_rewound || upgrade.number > record.number;
        let newest = group.upgrades.iter().filter(may_be_newer).filter_map(activated_at).max();
        let is_late = newest.is_some_and(|newest| newest > record.index);
        let known = group.upgrades.iter_mut().find(|upgrade| upgrade.number == record.number);
        if known.as_deref().and_then(activated_at).is_some_and(|index| index >= record.index) {
            return Ok((CatalogReply::Group(group), None));
        }
        let failure = record.failure.as_deref().map(|why| cut(why, FAILURE_BYTES_MAX));
        let outcome = UpgradeOutcome { index: Some(record.index), time_ms: record.time_ms, failure };
        let (to, digest) = if let Some(upgrade) = known {
            upgrade.outcome = Some(outcome);
            (upgrade.to.clone(), upgrade.digest)
        } else {
            // The request was lost in a recovery of the catalog, so reconstruct it.
            let published = self.plugin_with_digest(record.plugin);
            let Some(published) = published.filter(|_| record.number > group.upgrades_requested) else {
                return Ok((CatalogReply::Group(group), None));
            };
            let upgrade = Upgrade {
                number: record.number,
                to: published.reference.clone(),
                digest: record.plugin,
                edit: record.edit.clone(),
                outcome: Some(outcome),
                ..Upgrade::next(&group, "unknown", record.time_ms)
            };
            let of = (upgrade.to.clone(), upgrade.digest);
            request(&mut group, upgrade);
            of
        };
        // Do this after a plugin upgrade too: an earlier canceled reconfiguration may have been applied
        // without being reported.
        if let Some(settings) = settings.filter(|_| !is_late) {
            adopt_settings(&mut group, settings);
        }
        if let Some(edit) = &record.edit {
            // An earlier canceled plugin upgrade may also have been applied without being reported.
            let running = group.upgrades.iter().rfind(|upgrade| upgrade.digest == record.plugin);
            if let Some(running) = running.filter(|_| !is_late && record.plugin != group.digest) {
                (group.plugin, group.digest) = (running.to.clone(), running.digest);
            }
            let change = match &record.failure {
                Some(failure) => format!(
                    "reconfiguration of group {} failed: {}",
                    group.name,
                    cut(failure, FAILURE_BYTES_MAX)
                ),
                None => format!("group {} reconfigured at entry {}: {edit}", group.name, record.index),
            };
            self.put_group(&group);
            return Ok((CatalogReply::Group(group), Some(change)));
        }
        let name = &group.name;
        let change = match &record.failure {
            Some(failure) => {
                format!(
                    "group {name} goes on with {}: {to} failed: {}",
                    group.plugin,
                    cut(failure, FAILURE_BYTES_MAX)
                )
            }
            None if is_late => format!("group {name} ran {to} from entry {} on", record.index),
            None => {
                let change = format!("group {name} runs {to} from entry {} on", record.index);
                (group.plugin, group.digest) = (to, digest);
                change
            }
        };
        self.put_group(&group);
        Ok((CatalogReply::Group(group), Some(change)))
    }
}

/// Marks an upgrade as failed before activation, unless it already has an outcome.
pub(super) fn give_up(upgrade: &mut Upgrade, why: &str, time_ms: u64) {
    let failure = Some(cut(why, FAILURE_BYTES_MAX));
    upgrade.outcome.get_or_insert(UpgradeOutcome { index: None, time_ms, failure });
}

/// Records an upgrade as the group's newest. Drops the oldest of its kind if the history is full.
pub(super) fn request(group: &mut Group, upgrade: Upgrade) {
    let reconfigures = upgrade.edit.is_some();
    let is_of_kind = |other: &Upgrade| other.edit.is_some() == reconfigures;
    group.upgrades_requested = upgrade.number;
    group.upgrades.push(upgrade);
    let max = if reconfigures { RECONFIGURATIONS_MAX } else { UPGRADES_MAX };
    if group.upgrades.iter().filter(|other| is_of_kind(other)).count() > max
        && let Some(oldest) = group.upgrades.iter().position(is_of_kind)
    {
        group.upgrades.remove(oldest);
    }
}
