//! Drives a node's log writer, and injects disk errors into log reads and writes.

use crate::{
    checks::{Invariant, Timestamp},
    cluster::Simulation,
    disk::{LogWork, WriteFate, WriteResult, lock},
    events::Event,
    faults::FaultKind,
    network::delay,
    planted::Bug,
};
use quorate_consensus::{EntryBody, GroupInput, Input, Persist};
use quorate_types::{GroupId, NodeId};
use std::time::Duration;

/// How often a write to a stalled disk checks whether the stall has ended.
const STALL_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long it takes until all connected members know the log time (the clock that timestamps entries) that
/// their leader has set.
const TIME_PROPAGATION_DELAY: Duration = Duration::from_secs(1);

impl Simulation {
    pub(super) fn persist(&mut self, id: NodeId, persist: Persist) {
        let (group, sequence) = (persist.group, persist.sequence);
        self.trace.add(&[1, id.0, group.0, sequence, persist.entries.len() as u64]);
        self.check_timestamps(id, &persist);
        if let Some(local) = self.local_replica(id, group) {
            if let Some(restored) = &persist.restored {
                local.log_terms.restore(restored.truncated);
            }
            local.log_terms.append(&persist.entries);
        } else if let Some(witness) = self.witness(id, group) {
            if let Some(restored) = &persist.restored {
                witness.log_terms.restore(restored.truncated);
            }
            witness.log_terms.append(&persist.entries);
        }
        self.enqueue_log_work(id, LogWork::Persist(persist));
        if self.settings.bug == Some(Bug::AcknowledgeBeforeSync) {
            self.notify_raft(id, [Input::group(group, GroupInput::Persisted { sequence })]);
        }
    }

    /// Checks the timestamps of the entries that a leader is about to write.
    fn check_timestamps(&mut self, id: NodeId, persist: &Persist) {
        let monotonic = self.clocks(id).monotonic;
        let Some(local) = self.local_replica(id, persist.group).filter(|local| local.is_leader()) else {
            return;
        };
        // After `TIME_PROPAGATION_DELAY`, the leader has made any correction to the log time, and has sent
        // the time to its followers.
        let (_, set_at) = local.log_time;
        let is_time_synced =
            local.is_established && monotonic > set_at + TIME_PROPAGATION_DELAY && self.is_stable();
        let opened = self.coverage.replicas_opened + self.coverage.witnesses_opened;
        let restarts: u64 = self.nodes.values().map(|node| node.incarnation).sum();
        let resets = restarts + opened + self.coverage.suspensions;
        let timestamps = persist
            .entries
            .iter()
            .filter_map(|entry| Some((entry.term, EntryBody::peek_time_ms(&entry.data)?)));
        for (term, time_ms) in timestamps.collect::<Vec<_>>() {
            let timestamp = Timestamp { time_ms, term, now: self.now, is_time_synced, resets };
            self.checks.check_timestamp(persist.group, timestamp, self.drift_ppm_max);
        }
    }

    /// Queues work for the node's log writer, and begins a write if the writer is idle.
    pub(crate) fn enqueue_log_work(&mut self, id: NodeId, work: LogWork) {
        if self.running(id).is_some_and(|running| running.log.push(work)) {
            self.begin_write(id);
        }
    }

    fn begin_write(&mut self, id: NodeId) {
        let items = usize::try_from(self.random.disk.between(1, 12)).unwrap_or(1);
        let delay = delay(&mut self.random.disk, self.faults.disk_delay_us_max);
        let incarnation = self.node(id).incarnation;
        if self.running(id).is_some_and(|running| running.log.begin(items)) {
            self.schedule(delay, Event::LogWritten { node: id, incarnation });
        }
    }

    /// Completes the write in flight, or fails it with an injected disk error.
    pub(crate) fn on_log_written(&mut self, id: NodeId) {
        let (incarnation, stalled_until) = (self.node(id).incarnation, self.node(id).stalled_until);
        if self.now < stalled_until {
            return self.schedule(STALL_POLL_INTERVAL, Event::LogWritten { node: id, incarnation });
        }
        let fails = self.faults.is_enabled(FaultKind::Disk)
            && self.random.disk.chance(self.faults.disk_errors_per_mille);
        if fails && self.random.disk.chance(500) {
            return self.fail_write(id);
        }
        let refused = if fails { self.refuse_write(id) } else { None };
        let node = self.node(id);
        let Some(running) = &mut node.running else { return };
        let written = running.log.finish(&mut node.disk, refused);
        let Some(WriteResult { outcome, removed, appended }) = self.check_written(id, written) else {
            return;
        };
        for (group, _, entries) in &appended {
            self.reply_early(id, *group, entries);
        }
        if self.settings.bug != Some(Bug::AcknowledgeBeforeSync) {
            self.notify_raft(id, outcome.inputs);
        }
        for (group, _) in outcome.stopped {
            self.stop_replica(id, group);
        }
        for (group, _) in removed {
            self.on_replica_removed(id, group);
        }
        self.begin_write(id);
    }

    /// Picks a group whose part of the write in flight the disk refuses.
    fn refuse_write(&mut self, id: NodeId) -> Option<GroupId> {
        let groups = self.running(id)?.log.groups();
        let group = self.random.disk.pick(&groups)?;
        self.coverage.writes_refused += 1;
        self.record_disk_error(id, group);
        Some(group)
    }

    /// Fails the whole write, which may or may not have reached the disk, and stops all replicas on the node.
    fn fail_write(&mut self, id: NodeId) {
        self.coverage.disk_errors += 1;
        let fate = if self.random.disk.chance(500) { WriteFate::Complete } else { WriteFate::Lost };
        let node = self.node(id);
        let Some(running) = &mut node.running else { return };
        let written = running.log.crash(&mut node.disk, fate);
        let groups: Vec<GroupId> = running.replicas.keys().chain(running.witnesses.keys()).copied().collect();
        let inputs = running.log.fail(groups.iter().copied());
        self.check_written(id, written);
        self.notify_raft(id, inputs);
        for group in groups {
            self.stop_replica(id, group);
        }
    }

    /// Checks the result of a write against the log invariants.
    pub(crate) fn check_written(
        &mut self,
        id: NodeId,
        written: Result<WriteResult, String>,
    ) -> Option<WriteResult> {
        match written {
            Ok(written) => {
                for (group, before, entries) in &written.appended {
                    self.checks.check_appended(*group, *before, entries);
                }
                Some(written)
            }
            Err(description) => {
                self.checks.violate(Invariant::DiskOrder, format!("node {id}: {description}"));
                None
            }
        }
    }

    /// Reads entries from the disk, and passes them to Raft.
    pub(crate) fn fetch_log_entries(
        &mut self,
        id: NodeId,
        group: GroupId,
        first: u64,
        last: u64,
        bytes_max: usize,
    ) {
        let fails = self.faults.is_enabled(FaultKind::Disk)
            && self.random.disk.chance(self.faults.disk_errors_per_mille);
        let log = self.node(id).disk.log(group);
        let mut entries = log.map_or_default(|log| lock(log).read(first, last, bytes_max));
        if fails {
            self.record_disk_error(id, group);
            entries.clear();
        }
        self.notify_raft(id, [Input::group(group, GroupInput::Fetched { first, entries })]);
    }
}
