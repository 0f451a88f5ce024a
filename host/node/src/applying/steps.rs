//! Runs the work that must follow Raft's order: applying entries, restoring received snapshots, and handling
//! role changes.

use super::{
    AppliedEntry, ApplyEffect, BlockedOn, Notice,
    checkpoints::propose_takeover,
    effect::Effects,
    running::{RunningReplica, StopReason},
};
use crate::{RoleChange, planted::planted};
use quorate_consensus::{CommittedEntry, EntryBody, GroupInput, LogPoint, Now, RequestId};
use quorate_replica::{
    CheckpointResult, EntryResult, UsedInstance,
    ports::{ActivationRecord, LifecycleEvent, StateSize},
};
use quorate_types::MachineKind;
use std::{collections::VecDeque, mem};

/// A queued unit of work.
pub(super) enum Step {
    Entries(VecDeque<(CommittedEntry, Vec<RequestId>)>),
    Restore(LogPoint),
    Role(RoleChange),
    LeaderEstablished { term: u64 },
}

impl<W> RunningReplica<W> {
    /// Runs the next queued step. Returns whether there may be more work.
    pub(super) fn advance(&mut self, now: Now, effects: &mut Effects<W>) -> Result<bool, StopReason> {
        if self.blocked.reason().is_some() {
            return Ok(false);
        }
        match self.steps.front_mut() {
            None => return Ok(false),
            Some(Step::Entries(entries)) => match entries.pop_front() {
                Some((entry, requests)) => self.apply(entry, requests, effects)?,
                None => {
                    self.steps.pop_front();
                    self.finish_batch(now, effects)?;
                }
            },
            Some(&mut Step::Restore(point)) => self.restore(point, effects)?,
            Some(&mut Step::Role(change)) => {
                self.steps.pop_front();
                self.on_role_changed(now, change, effects);
            }
            Some(&mut Step::LeaderEstablished { term }) => {
                self.steps.pop_front();
                self.on_leader_established(now, term, effects)?;
            }
        }
        Ok(true)
    }

    fn apply(
        &mut self,
        entry: CommittedEntry,
        requests: Vec<RequestId>,
        effects: &mut Effects<W>,
    ) -> Result<(), StopReason> {
        if let Some(reason) = BlockedOn::for_entry(&self.replica, &self.checkpoints, &entry.body) {
            self.requeue(entry, requests);
            self.blocked.block(reason, effects);
            return Ok(());
        }
        self.applying_requests = requests;
        let lookups = self.limiter.meter().count_entry(&entry.body, self.lifecycle.is_leader());
        self.replica.set_lookups(lookups);
        let code = self.replica.code();
        let stale_bytes = (planted!(TimerGrowthUncounted) && matches!(entry.body, EntryBody::Timers { .. }))
            .then(|| self.replica.stored_size().plugin_bytes);
        match self.replica.apply_keeping_instance(&entry) {
            Ok((result, instance)) => {
                if let Some(bytes) = stale_bytes {
                    self.replica.begin_recount()?;
                    self.replica.correct_size(StateSize { index: entry.index, bytes, table_bytes: None });
                }
                let requests = mem::take(&mut self.applying_requests);
                self.meter_growth();
                // Snapshots are deferred during a split or merge, so a large receiving range can compact its log only by
                // flushing its state to disk.
                let affects_policy = result.configuration.is_some()
                    || matches!(&entry.body, EntryBody::Order { order, .. } if order.slice_part().is_some());
                self.on_applied(AppliedEntry { entry, requests, result }, instance, effects);
                if affects_policy {
                    self.snapshots.apply_policy(&mut self.replica, self.lifecycle.is_leader(), effects)?;
                }
                // When the version of the execution rules changes, a memory machine saves a snapshot as part
                // of the change. A store machine needs one too, so that its next start and its new replicas
                // do not depend on the old version.
                let execution_version_changed = self.replica.code().execution != code.execution
                    && self.replica.kind() == MachineKind::Store;
                if self.replica.code() != code {
                    // A replica without local snapshots flushes its state to disk instead, so that a restart
                    // no longer needs the previous plugin code.
                    self.snapshots.syncing.request();
                }
                self.snapshots.snapshot_if(
                    execution_version_changed,
                    &mut self.replica,
                    self.lifecycle.is_leader(),
                    effects,
                )?;
                Ok(())
            }
            // The entry had no effect, and is retried once there is capacity.
            Err(fault) if fault.is_out_of_capacity() => {
                let requests = mem::take(&mut self.applying_requests);
                self.requeue(entry, requests);
                self.blocked.block(BlockedOn::InstanceCapacity, effects);
                Ok(())
            }
            Err(fault) => Err(fault.into()),
        }
    }

    fn requeue(&mut self, entry: CommittedEntry, requests: Vec<RequestId>) {
        if let Some(Step::Entries(entries)) = self.steps.front_mut() {
            entries.push_front((entry, requests));
        }
    }

    /// Emits the effects of an applied entry: answers, callbacks, notices and digest reports.
    fn on_applied(
        &mut self,
        applied: AppliedEntry,
        instance: Option<UsedInstance>,
        effects: &mut Effects<W>,
    ) {
        let EntryResult { index, checkpoint, activation, configuration, .. } = &applied.result;
        let (index, checkpoint, activation) = (*index, checkpoint.clone(), activation.clone());
        let configuration = configuration.clone();
        if let EntryBody::Timers { time_ms } = applied.entry.body {
            self.timers.on_fired(time_ms);
        }
        let is_digest_request = matches!(applied.entry.body, EntryBody::ComputeDigest { .. });
        effects.extend([ApplyEffect::PublishStatus, ApplyEffect::Applied(applied)]);
        effects.extend(instance.map(ApplyEffect::DropInstance));
        if let Some(record) = activation {
            self.on_activation(&record, effects);
        }
        if let Some(configuration) = configuration {
            let event = LifecycleEvent::ConfigurationCommitted { index, members: configuration.members };
            self.notify_plugin(event, effects);
        }
        match checkpoint {
            Some(CheckpointResult::Taken(info)) => self.snapshots.on_taken(info, effects),
            Some(CheckpointResult::Failed(failure)) => {
                self.snapshots.on_checkpoint_failed(index, failure, effects);
            }
            Some(CheckpointResult::InProgress { .. }) | None => {}
        }
        if is_digest_request {
            self.comparison.attest(&self.replica, &self.lifecycle, effects);
        }
    }

    /// Reports the outcome of an entry that changes the group's plugin or settings.
    fn on_activation(&mut self, record: &ActivationRecord, effects: &mut Effects<W>) {
        if let Some(edit) = record.edit.clone() {
            effects.push(ApplyEffect::Notice(Notice::Reconfigured { edit, failure: record.failure.clone() }));
            return;
        }
        let plugin = record.plugin;
        if let Some(reason) = record.failure.clone() {
            effects.push(ApplyEffect::Notice(Notice::ActivationFailed { plugin, reason }));
            return;
        }
        effects.push(ApplyEffect::Notice(Notice::Activated { plugin }));
        if let Some(term) = self.lifecycle.leader_term() {
            // Only the previous plugin has been notified of the leadership, so notify the new one.
            self.notify_plugin(LifecycleEvent::LeaderStart { term }, effects);
        }
    }

    /// Runs the work that may have become due after a batch of entries has been applied.
    fn finish_batch(&mut self, now: Now, effects: &mut Effects<W>) -> Result<(), StopReason> {
        let is_leader = self.lifecycle.is_leader();
        let index = self.replica.applied().index;
        effects.push(ApplyEffect::NotifyRaft(GroupInput::Applied { index }));
        self.reads.serve_ready(&self.replica, effects);
        self.checkpoints.start_preparation(now, &mut self.replica, effects);
        self.comparison.start_if_due(&self.replica, is_leader, effects);
        let is_due = self.replica.checkpoint_due();
        self.snapshots.snapshot_if(is_due, &mut self.replica, is_leader, effects)?;
        self.snapshots.offer_state(&self.replica, effects);
        self.recounts.schedule(self.replica.stored_size(), is_leader, effects);
        self.enforce_storage_quota(now, effects);
        self.timers.schedule(now, &self.replica, is_leader, effects);
        Ok(())
    }

    /// Replaces the state with a snapshot received from another node.
    fn restore(&mut self, point: LogPoint, effects: &mut Effects<W>) -> Result<(), StopReason> {
        if let Some(missing_plugin) = self.replica.missing_code_for_snapshot(point.index)? {
            self.blocked.block(BlockedOn::Plugin(missing_plugin), effects);
            return Ok(());
        }
        match self.replica.install_snapshot(point.index) {
            Err(fault) if fault.is_out_of_capacity() => {
                self.blocked.block(BlockedOn::InstanceCapacity, effects);
                return Ok(());
            }
            installed => installed?,
        }
        self.steps.pop_front();
        let (index, time_ms) = (self.replica.applied().index, self.replica.applied().time_ms);
        let newest = self.replica.newest_snapshot()?;
        effects.extend([ApplyEffect::PublishStatus, ApplyEffect::Notice(Notice::Restored { index })]);
        if !planted!(GapUnreported) {
            effects.push(ApplyEffect::EventsSkipped);
        }
        effects.extend(newest.map(ApplyEffect::SnapshotSaved));
        effects.push(ApplyEffect::NotifyRaft(GroupInput::Restored { index, time_ms }));
        self.snapshots.apply_policy(&mut self.replica, self.lifecycle.is_leader(), effects)?;
        self.reads.serve_ready(&self.replica, effects);
        Ok(())
    }

    fn on_role_changed(&mut self, now: Now, change: RoleChange, effects: &mut Effects<W>) {
        for event in self.lifecycle.on_role_changed(change) {
            self.notify_plugin(event, effects);
        }
        effects.push(ApplyEffect::LeadersSeen(self.lifecycle.leaders_seen()));
        self.timers.schedule(now, &self.replica, self.lifecycle.is_leader(), effects);
        if !self.lifecycle.is_leader() {
            self.snapshots.on_leadership_lost(&self.replica, effects);
        }
    }

    /// Handles the point at which a new leader has applied all entries of earlier terms.
    fn on_leader_established(
        &mut self,
        now: Now,
        term: u64,
        effects: &mut Effects<W>,
    ) -> Result<(), StopReason> {
        let member = self.location.member(&self.replica.applied().configuration);
        if let Some(event) = self.lifecycle.on_leader_established(term, member) {
            self.notify_plugin(event, effects);
            effects.push(ApplyEffect::LeadersSeen(self.lifecycle.leaders_seen()));
        }
        propose_takeover(&self.replica, true, effects);
        let is_due = self.replica.checkpoint_due();
        self.snapshots.snapshot_if(is_due, &mut self.replica, true, effects)?;
        self.recounts.schedule(self.replica.stored_size(), true, effects);
        self.enforce_storage_quota(now, effects);
        self.timers.schedule(now, &self.replica, true, effects);
        Ok(())
    }
}
