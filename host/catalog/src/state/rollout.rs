//! Upgrades and reconfigures a sharded group: one range first, then several at a time, until one fails.
//!
//! The request is an [`Upgrade`] of the group's record. Each range gets a copy with the same number, and carries it out
//! like an unsharded group.

use super::{
    CatalogState,
    apply::ChangeResult,
    reconfiguration::adopt_settings,
    upgrades::{abandon_upgrade, push_upgrade},
};
use crate::{
    CatalogError, CatalogReply, Group, ShardedGroup, Upgrade, UpgradeOutcome, limits::ROLLOUT_RANGES_MAX,
};
use quorate_types::{GroupId, Level, PluginReference, SettingsEdit};

/// Whether an upgrade would change a range or a record.
fn would_change(upgrade: &Upgrade, group: &Group) -> bool {
    match &upgrade.edit {
        Some(edit) => !edit.relative_to(&group.settings()).is_empty(),
        None => group.plugin != upgrade.to,
    }
}

impl CatalogState {
    pub(super) fn upgrade_sharded(
        &mut self,
        sharded: &ShardedGroup,
        plugin: Option<&PluginReference>,
        actor: &str,
        time_ms: u64,
    ) -> ChangeResult {
        let record = &sharded.record;
        let last = record.upgrades.iter().rfind(|upgrade| upgrade.edit.is_none());
        let unfinished = last
            .filter(|last| last.is_rollback && !last.has_succeeded() && self.level() >= Level::RELEASE_0_4);
        let (to, is_rollback) = match (plugin, unfinished) {
            (Some(plugin), _) => (plugin, false),
            // The ranges that differ from the record have already been rolled back.
            (None, Some(rollback)) => (&rollback.to, true),
            // If the last upgrade reached only some ranges, a rollback first returns those to the sharded
            // group's version.
            (None, None) if self.range_records(sharded).any(|range| range.plugin != record.plugin) => {
                (&record.plugin, false)
            }
            (None, None) => (
                record
                    .rollback_target()
                    .ok_or_else(|| CatalogError::NoPreviousVersion { name: record.name.clone() })?,
                true,
            ),
        };
        let digest = self.compatible_plugin(record, to)?.digest;
        self.begin_rollout(
            sharded,
            Upgrade { to: to.clone(), digest, is_rollback, ..Upgrade::next(record, actor, time_ms) },
        )
    }

    pub(super) fn reconfigure_sharded(
        &mut self,
        sharded: &ShardedGroup,
        edit: &SettingsEdit,
        actor: &str,
        time_ms: u64,
    ) -> ChangeResult {
        for range in self.range_records(sharded) {
            self.check_edit(range, &edit.relative_to(&range.settings()))?;
        }
        self.begin_rollout(
            sharded,
            Upgrade { edit: Some(edit.clone()), ..Upgrade::next(&sharded.record, actor, time_ms) },
        )
    }

    fn begin_rollout(&mut self, sharded: &ShardedGroup, mut upgrade: Upgrade) -> ChangeResult {
        let mut record = sharded.record.clone();
        let all = || self.range_records(sharded).chain([&sharded.record]);
        let is_repeat = record
            .pending_upgrade()
            .is_some_and(|pending| (&pending.to, &pending.edit) == (&upgrade.to, &upgrade.edit));
        if !is_repeat && all().any(|group| group.pending_upgrade().is_some()) {
            return Err(CatalogError::ChangeInProgress { name: record.name });
        }
        if is_repeat || !all().any(|group| would_change(&upgrade, group)) {
            return Ok((CatalogReply::Group(record), None));
        }
        upgrade.number = all().map(|group| group.upgrades_requested).fold(0, u64::max).saturating_add(1);
        let audit_text =
            format!("rollout to the ranges of group {} started: {}", record.name, upgrade.target());
        let time_ms = upgrade.requested_ms;
        push_upgrade(&mut record, upgrade);
        self.put_group(&record);
        self.advance_rollout_of(sharded.ranges[0].group, time_ms);
        Ok((CatalogReply::Group(self.require_record(&record.name)?.clone()), Some(audit_text)))
    }

    /// Refuses a change of a single range during a rollout, which has reserved the range's next upgrade number.
    pub(super) fn check_no_rollout(&self, group: &Group) -> Result<(), CatalogError> {
        match self.sharded_of(group).filter(|sharded| sharded.record.pending_upgrade().is_some()) {
            Some(sharded) => Err(CatalogError::ChangeInProgress { name: sharded.record.name.clone() }),
            None => Ok(()),
        }
    }

    /// Continues or ends the rollout of the sharded group that this range belongs to, if there is one.
    pub(super) fn advance_rollout_of(&mut self, range: GroupId, time_ms: u64) {
        let Some(sharded) = self.group(range).and_then(|range| self.sharded_of(range)).cloned() else {
            return;
        };
        let Some(rollout) = sharded.record.pending_upgrade() else { return };
        let (mut waiting, mut in_flight, mut succeeded) = (Vec::new(), 0, None);
        let mut failure = None;
        for range in self.range_records(&sharded) {
            match range
                .upgrades
                .iter()
                .rfind(|range_upgrade| range_upgrade.number == rollout.number)
                .map(|range_upgrade| &range_upgrade.outcome)
            {
                None => waiting.extend(would_change(rollout, range).then_some(range.id)),
                Some(None) => in_flight += 1,
                Some(Some(UpgradeOutcome { failure: Some(cause), .. })) => {
                    failure = Some(format!("range {}: {cause}", range.name));
                }
                Some(Some(outcome)) => succeeded = succeeded.or(outcome.index),
            }
        }
        if failure.is_some() || waiting.is_empty() {
            if in_flight == 0 {
                self.put_group(&finish_rollout(
                    sharded.record.clone(),
                    failure.as_deref(),
                    succeeded,
                    time_ms,
                ));
            }
            return;
        }
        // Ranges that are being split or merged must wait, because a slice can only move between ranges with
        // the same state version.
        waiting.retain(|range| sharded.resharding_of(*range).is_none());
        waiting.truncate(if succeeded.is_some() { ROLLOUT_RANGES_MAX } else { 1 }.saturating_sub(in_flight));
        for id in waiting {
            let Some(mut range) = self.group(id).cloned() else { continue };
            let mut range_upgrade = Upgrade { from: range.plugin.clone(), ..rollout.clone() };
            if range_upgrade.edit.is_some() {
                (range_upgrade.to, range_upgrade.digest) = (range.plugin.clone(), range.digest);
            }
            // Undoing a partial upgrade counts as a rollback in each range's history, so that the abandoned
            // version does not become a rollback target.
            range_upgrade.is_rollback |= self.level() >= Level::RELEASE_0_4
                && range_upgrade.edit.is_none()
                && range_upgrade.to == sharded.record.plugin
                && range.rollback_target() == Some(&range_upgrade.to);
            push_upgrade(&mut range, range_upgrade);
            self.put_group(&range);
        }
    }

    fn range_records<'a>(&'a self, sharded: &'a ShardedGroup) -> impl Iterator<Item = &'a Group> {
        sharded.groups().filter_map(|id| self.group(id))
    }
}

/// Returns the sharded group's record with the outcome of its rollout applied. `index` is that of the
/// activation in the lowest range.
fn finish_rollout(mut record: Group, failure: Option<&str>, index: Option<u64>, time_ms: u64) -> Group {
    let settings = record.settings();
    let Some(upgrade) = record.upgrades.last_mut() else { return record };
    if let Some(cause) = failure {
        abandon_upgrade(upgrade, cause, time_ms);
        return record;
    }
    upgrade.outcome = Some(UpgradeOutcome { index, time_ms, failure: None });
    (record.plugin, record.digest) = (upgrade.to.clone(), upgrade.digest);
    if let Some(settings) = upgrade.edit.as_ref().map(|edit| edit.applied_to(&settings)) {
        adopt_settings(&mut record, &settings);
    }
    record
}
