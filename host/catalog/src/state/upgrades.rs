//! Tracks plugin upgrades, from the request until the group's own log reports the outcome.

use super::{
    CatalogState,
    apply::{ChangeResult, truncate_text},
    reconfiguration::adopt_settings,
};
use crate::{
    CatalogError, CatalogReply, Group, PublishedPlugin, Upgrade, UpgradeOutcome,
    limits::{FAILURE_BYTES_MAX, RECONFIGURATIONS_MAX, UPGRADES_MAX},
};
use quorate_replica::ports::ActivationRecord;
use quorate_types::{GroupId, GroupName, GroupSettings, Level, NodeId, PluginReference};

/// The failure message of an upgrade that a newer request replaced.
const SUPERSEDED: &str = "another version was asked for before it was activated";
/// The failure message of a canceled upgrade.
const CANCELED: &str = "it was given up before it was activated";

impl CatalogState {
    pub(super) fn upgrade_group(
        &mut self,
        name: &GroupName,
        plugin: Option<&PluginReference>,
        actor: &str,
        time_ms: u64,
    ) -> ChangeResult {
        if let Some(sharded) = self.sharded_named(name).cloned() {
            return self.upgrade_sharded(&sharded, plugin, actor, time_ms);
        }
        let group = self.require_group_named(name)?;
        self.check_no_rollout(group)?;
        let is_rollback = plugin.is_none();
        let to = match plugin {
            Some(plugin) => plugin,
            None => group
                .rollback_target()
                .ok_or_else(|| CatalogError::NoPreviousVersion { name: name.clone() })?,
        };
        let published = self.compatible_plugin(group, to)?;
        let target = group.pending_upgrade().map_or(&group.plugin, |upgrade| &upgrade.to);
        if target == to {
            return Ok((CatalogReply::Group(group.clone()), None));
        }
        if group.pending_upgrade().is_some_and(|pending| pending.edit.is_some()) {
            return Err(CatalogError::ChangeInProgress { name: name.clone() });
        }
        let (to, digest) = (to.clone(), published.digest);
        let mut group = group.clone();
        if let Some(before) = group.upgrades.last_mut() {
            abandon_upgrade(before, SUPERSEDED, time_ms);
        }
        let audit_text = format!("group {name} is to run {to} in place of {}", group.plugin);
        let upgrade = Upgrade { to, digest, is_rollback, ..Upgrade::next(&group, actor, time_ms) };
        push_upgrade(&mut group, upgrade);
        self.put_group(&group);
        Ok((CatalogReply::Group(group), Some(audit_text)))
    }

    /// Looks up a published plugin, and checks that it is the same kind of machine as the group's.
    pub(super) fn compatible_plugin(
        &self,
        group: &Group,
        reference: &PluginReference,
    ) -> Result<&PublishedPlugin, CatalogError> {
        let published =
            Some(self.require_plugin(reference)?).filter(|published| published.kind == group.kind);
        published.ok_or_else(|| CatalogError::MachineKindMismatch {
            group: group.name.clone(),
            reference: reference.clone(),
        })
    }

    pub(super) fn record_prepared(
        &mut self,
        id: GroupId,
        number: u64,
        node: NodeId,
        failure: Option<&str>,
        time_ms: u64,
    ) -> ChangeResult {
        let group = self.require_group(id)?;
        let mut group = group.clone();
        let is_member = group.replica_on(node).is_some();
        let Some(upgrade) = group.upgrades.last_mut().filter(|upgrade| upgrade.number == number && is_member)
        else {
            return Ok((CatalogReply::Group(group), None));
        };
        let mut audit_text = None;
        if let Some(failure) = failure {
            let cause = format!("node {node} cannot run it: {failure}");
            audit_text = Some(format!("group {} does not get {}: {cause}", group.name, upgrade.target()));
            abandon_upgrade(upgrade, &cause, time_ms);
        } else if let Err(index) = upgrade.prepared.binary_search(&node) {
            upgrade.prepared.insert(index, node);
        }
        self.put_group(&group);
        Ok((CatalogReply::Group(group), audit_text))
    }

    pub(super) fn cancel_upgrade(&mut self, name: &GroupName, time_ms: u64) -> ChangeResult {
        let group = self.require_record(name)?;
        let mut group = group.clone();
        let pending = group.upgrades.last_mut().filter(|upgrade| upgrade.outcome.is_none());
        let upgrade = pending.ok_or_else(|| CatalogError::NoPendingUpgrade { name: name.clone() })?;
        abandon_upgrade(upgrade, CANCELED, time_ms);
        let audit_text = match &upgrade.edit {
            Some(edit) => format!("reconfiguration of group {name} cancelled: {edit}"),
            None => format!("group {name} is not to run {} any more", upgrade.to),
        };
        for range in self.ranges_of(&group).iter().filter(|range| range.pending_upgrade().is_some()) {
            self.cancel_upgrade(&range.name, time_ms)?;
        }
        self.put_group(&group);
        Ok((CatalogReply::Group(group), Some(audit_text)))
    }

    /// Whether a group applies upgrades and reconfigurations again if their log entries were lost in a
    /// recovery from quorum loss.
    #[must_use]
    pub fn repeats_lost_upgrades(&self, group: &Group) -> bool {
        group.range.is_some() || self.level() >= Level::RELEASE_0_4
    }

    /// Whether a recovered group has repeated an upgrade or reconfiguration, with the opposite of the recorded
    /// outcome. The indexes of the two say nothing about their order, because the recovery rewound the log.
    #[must_use]
    pub fn is_outcome_reversed(&self, group: &Group, record: &ActivationRecord) -> bool {
        let is_reversed = |upgrade: &Upgrade| {
            (upgrade.number, &upgrade.edit) == (record.number, &record.edit)
                && (upgrade.edit.is_some() || upgrade.digest == record.plugin)
                && upgrade.outcome.as_ref().is_some_and(|outcome| outcome.index.is_some())
                && upgrade.has_succeeded() == record.failure.is_some()
        };
        self.level() >= Level::RELEASE_0_5 && group.epoch > 0 && group.upgrades.iter().any(is_reversed)
    }

    /// Replaces the recorded outcome. The group's version and settings become those that it has once it has also
    /// repeated the later changes. If the report is a former leader's, the current leader reverses it again.
    fn reverse_outcome(
        &self,
        group: &mut Group,
        record: &ActivationRecord,
        settings: Option<&GroupSettings>,
    ) -> Option<String> {
        let position = group.upgrades.iter().position(|upgrade| upgrade.number == record.number)?;
        let initial_settings = group.initial_settings();
        let (upgrade, later) = group.upgrades[position..].split_first_mut()?;
        let failure = record.failure.as_deref().map(|cause| truncate_text(cause, FAILURE_BYTES_MAX));
        let result = failure.as_ref().map_or("succeeded".to_owned(), |cause| format!("failed: {cause}"));
        let audit_text =
            format!("after a recovery, the change of group {} to {} {result}", group.name, upgrade.target());
        upgrade.outcome =
            Some(UpgradeOutcome { index: Some(record.index), time_ms: record.time_ms, failure });
        if upgrade.edit.is_some() {
            let edits =
                later.iter().filter(|next| next.has_succeeded()).filter_map(|next| next.edit.as_ref());
            let reported = settings.unwrap_or(&initial_settings).clone();
            let settings = edits.fold(reported, |settings, edit| edit.applied_to(&settings));
            adopt_settings(group, &settings);
            return Some(audit_text);
        }
        let running = if upgrade.has_succeeded() { &upgrade.to } else { &upgrade.from }.clone();
        for next in later.iter_mut().filter(|next| next.edit.is_none()) {
            next.from = running.clone();
            if next.has_succeeded() {
                return Some(audit_text);
            }
        }
        // The version may have been removed since.
        let activated = group.upgrades[..=position].iter().rfind(|upgrade| upgrade.to == running);
        let published = self.require_plugin(&running).ok().map(|plugin| plugin.digest);
        group.digest = activated.map(|upgrade| upgrade.digest).or(published).unwrap_or(group.initial_plugin);
        group.plugin = running;
        Some(audit_text)
    }

    /// Records the outcome of the log entry that activates an upgrade. The group's own log is authoritative,
    /// even if the upgrade was canceled or superseded in the meantime.
    ///
    /// A former leader's report of an earlier activation may arrive late, and then only updates the upgrade
    /// history.
    pub(super) fn record_activation(
        &mut self,
        id: GroupId,
        record: &ActivationRecord,
        settings: Option<&GroupSettings>,
    ) -> ChangeResult {
        let group = self.require_group(id)?;
        let mut group = group.clone();
        if self.is_outcome_reversed(&group, record) {
            let audit_text = self.reverse_outcome(&mut group, record, settings);
            self.put_group(&group);
            return Ok((CatalogReply::Group(group), audit_text));
        }
        let activated_at = |upgrade: &Upgrade| upgrade.outcome.as_ref()?.index;
        // A recovery may have rewound the log below the indexes of earlier upgrades.
        let is_rewound = self.repeats_lost_upgrades(&group);
        let may_be_newer = |upgrade: &&Upgrade| !is_rewound || upgrade.number > record.number;
        let newest = group.upgrades.iter().filter(may_be_newer).filter_map(activated_at).max();
        let is_stale = newest.is_some_and(|newest| newest > record.index);
        let existing = group.upgrades.iter_mut().find(|upgrade| upgrade.number == record.number);
        if existing.as_deref().and_then(activated_at).is_some_and(|index| index >= record.index) {
            return Ok((CatalogReply::Group(group), None));
        }
        let failure = record.failure.as_deref().map(|cause| truncate_text(cause, FAILURE_BYTES_MAX));
        let outcome = UpgradeOutcome { index: Some(record.index), time_ms: record.time_ms, failure };
        let (to, digest) = if let Some(upgrade) = existing {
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
            let target = (upgrade.to.clone(), upgrade.digest);
            push_upgrade(&mut group, upgrade);
            target
        };
        // Adopt the reported settings after a plugin upgrade too: an earlier canceled reconfiguration may
        // have been applied without being reported.
        if let Some(settings) = settings.filter(|_| !is_stale) {
            adopt_settings(&mut group, settings);
        }
        if let Some(edit) = &record.edit {
            // An earlier canceled plugin upgrade may also have been applied without being reported.
            let running = group.upgrades.iter().rfind(|upgrade| upgrade.digest == record.plugin);
            if let Some(running) = running.filter(|_| !is_stale && record.plugin != group.digest) {
                (group.plugin, group.digest) = (running.to.clone(), running.digest);
            }
            let audit_text = match &record.failure {
                Some(failure) => format!(
                    "reconfiguration of group {} failed: {}",
                    group.name,
                    truncate_text(failure, FAILURE_BYTES_MAX)
                ),
                None => format!("group {} reconfigured at entry {}: {edit}", group.name, record.index),
            };
            self.put_group(&group);
            return Ok((CatalogReply::Group(group), Some(audit_text)));
        }
        let name = &group.name;
        let audit_text = match &record.failure {
            Some(failure) => {
                format!(
                    "group {name} goes on with {}: {to} failed: {}",
                    group.plugin,
                    truncate_text(failure, FAILURE_BYTES_MAX)
                )
            }
            None if is_stale => format!("group {name} ran {to} from entry {} on", record.index),
            None => {
                let audit_text = format!("group {name} runs {to} from entry {} on", record.index);
                (group.plugin, group.digest) = (to, digest);
                audit_text
            }
        };
        self.put_group(&group);
        Ok((CatalogReply::Group(group), Some(audit_text)))
    }
}

/// Marks an upgrade as failed before activation, unless it already has an outcome.
pub(super) fn abandon_upgrade(upgrade: &mut Upgrade, cause: &str, time_ms: u64) {
    let failure = Some(truncate_text(cause, FAILURE_BYTES_MAX));
    upgrade.outcome.get_or_insert(UpgradeOutcome { index: None, time_ms, failure });
}

/// Records an upgrade as the group's newest. Plugin upgrades and reconfigurations have separate history
/// limits, and the oldest of the same kind is dropped if the limit is exceeded.
pub(super) fn push_upgrade(group: &mut Group, upgrade: Upgrade) {
    let is_reconfiguration = upgrade.edit.is_some();
    let is_same_kind = |other: &Upgrade| other.edit.is_some() == is_reconfiguration;
    group.upgrades_requested = upgrade.number;
    group.upgrades.push(upgrade);
    let max = if is_reconfiguration { RECONFIGURATIONS_MAX } else { UPGRADES_MAX };
    if group.upgrades.iter().filter(|other| is_same_kind(other)).count() > max
        && let Some(oldest) = group.upgrades.iter().position(is_same_kind)
    {
        group.upgrades.remove(oldest);
    }
}
