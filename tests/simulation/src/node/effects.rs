//! Steps a node's Raft workers, and executes their effects in place of the runtime.

use super::{ApplyInput, LocalReplica, Waiter};
use crate::{
    checks::Invariant,
    cluster::{RequestOrigin, Simulation},
    disk::LogWork,
    events::Event,
    network::{delay, delivery_delays},
    planted::Bug,
    ranges::Reply,
};
use quorate_consensus::{Effect, GroupInput, Input, Now, RaftMessage, ReadMode, Request, RequestId, Role};
use quorate_node::{RoleChange, applying::Answer, requests::Unanswered, waiting_requests};
use quorate_types::{GroupId, NodeId};

impl Simulation {
    /// Adds inputs to the inbox of a node's Raft workers, which process them after a short delay.
    pub(crate) fn notify_raft(&mut self, id: NodeId, inputs: impl IntoIterator<Item = Input>) {
        let wake_delay = delay(&mut self.random.work, 200);
        let (now, node) = (self.now, self.node(id));
        let incarnation = node.incarnation;
        let Some(running) = &mut node.running else { return };
        running.inbox.extend(inputs);
        if !std::mem::replace(&mut running.is_step_scheduled, true) {
            self.queue.push(now + wake_delay, Event::StepRaftWorkers { node: id, incarnation });
        }
    }

    /// Lets a node's Raft workers process their inbox, and executes the resulting effects.
    pub(crate) fn step_raft_workers(&mut self, id: NodeId) {
        let hibernating = self.hibernating_leaders(id);
        let now = self.now;
        let node = self.node(id);
        let now = Now { monotonic: node.clock.monotonic(now), wall_ms: node.clock.wall_ms(now) };
        let Some(running) = &mut node.running else { return };
        running.is_step_scheduled = false;
        let inbox = if running.duplicates.is_some() { running.inbox.clone() } else { Vec::new() };
        let mut effects = Vec::new();
        let lease_read_id = |input: &Input| match input {
            Input::Group {
                event: GroupInput::Request { id, request: Request::Read(ReadMode::Lease) },
                ..
            } => Some(*id),
            _ => None,
        };
        let lease_reads: Vec<RequestId> = running.inbox.iter().filter_map(lease_read_id).collect();
        running.raft_workers.step(now, &mut running.inbox, &mut effects);
        let retiring = std::mem::take(&mut running.pending_removals);
        for effect in effects {
            // A read that is ready in the same step was served from the lease, without contacting a quorum.
            if matches!(&effect, Effect::ReadReady { request, .. } if lease_reads.contains(request)) {
                self.coverage.lease_reads += 1;
            }
            self.execute_raft_effect(id, effect);
        }
        for effect in self.step_duplicates(id, now, &inbox) {
            self.execute_raft_effect(id, effect);
        }
        self.create_duplicates(id, now, hibernating);
        for (group, replica) in retiring {
            self.enqueue_log_work(id, LogWork::Remove { group, replica, waiter: () });
        }
    }

    pub(super) fn execute_raft_effect(&mut self, id: NodeId, effect: Effect) {
        if self.trace.keeps_lines() {
            self.trace.log(format_args!("    node {id}: {effect:?}"));
        }
        let incarnation = self.node(id).incarnation;
        match effect {
            Effect::Persist(persist) => self.persist(id, persist),
            Effect::Send(message) => self.send(id, &message),
            Effect::SendSnapshot { id: transfer, node: _, message } => {
                self.send_snapshot(id, transfer, message);
            }
            Effect::CancelSnapshot(transfer) => self.cancel_transfer(transfer),
            Effect::ReplicationStalled { group, is_stalled } => {
                self.replication_stalled(id, group, is_stalled);
            }
            Effect::Apply { group, entries } => {
                self.check_not_witness(id, group, "is asked to apply entries");
                self.trace.add(&[3, id.0, group.0, entries.len() as u64]);
                let Some(local) = self.local_replica(id, group) else {
                    for request in waiting_requests(ApplyInput::Entries(entries)) {
                        self.complete_request(request);
                        self.answer_request(group, request, Answer::OutcomeUnknown);
                    }
                    return;
                };
                let (term, dispatched_index) = (local.term, local.dispatched_index);
                local.dispatched_index = entries.last().map_or(dispatched_index, |(last, _)| last.index);
                if entries.first().is_some_and(|(first, _)| first.index != dispatched_index + 1) {
                    let description = format!(
                        "node {id}, group {group}: the applier receives {entries:?} after entry {dispatched_index}"
                    );
                    self.checks.violate(Invariant::AppliedOnce, description);
                }
                if !self.is_fenced(id, group) {
                    self.checks.check_committed(group, term, &entries);
                }
                let requests: Vec<RequestId> =
                    entries.iter().flat_map(|(_, requests)| requests.clone()).collect();
                for request in requests {
                    self.complete_request(request);
                    self.check_recovery_was_needed(group, request);
                }
                self.enqueue_apply(id, group, ApplyInput::Entries(entries));
            }
            Effect::Restore { group, point, .. } => {
                self.check_not_witness(id, group, "is asked to load a snapshot");
                if let Some(local) = self.local_replica(id, group) {
                    local.dispatched_index = local.dispatched_index.max(point.index);
                }
                self.enqueue_apply(id, group, ApplyInput::Restore(point));
            }
            Effect::SnapshotUnused { group, point } => {
                self.enqueue_apply(id, group, ApplyInput::SnapshotUnused { index: point.index });
            }
            Effect::CompactLog { group, truncated, configuration } => {
                self.coverage.logs_compacted += 1;
                self.check_compaction_honors_holds(id, group, truncated.index);
                if self.check_durable(id, group, truncated.index) {
                    self.on_compaction_without_snapshot(id, group);
                }
                self.enqueue_log_work(id, LogWork::Compact { group, truncated, configuration });
            }
            Effect::Fetch { group, first, last, bytes_max } => {
                self.coverage.log_fetches += 1;
                let delay = delay(&mut self.random.disk, self.faults.disk_delay_us_max);
                self.schedule(
                    delay,
                    Event::FetchLogEntries { node: id, incarnation, group, first, last, bytes_max },
                );
            }
            Effect::Refused { group: _, request, reason } => {
                self.coverage.requests_refused += 1;
                self.sessions.forget_request(request);
                self.end_range_call(request, Reply::Failed);
                self.on_refresh_refused(id, request);
                self.on_recovery_refused(request, &reason);
                match self.fail_request(request, reason) {
                    Some((RequestOrigin { read: Some(read), .. }, unanswered)) => {
                        self.on_read_refused(read, request, unanswered);
                    }
                    Some((_, Unanswered::Refused(_))) => self.history.record_refused(request),
                    Some((_, Unanswered::Unknown { .. })) => self.history.record_unknown(request),
                    None => {}
                }
            }
            Effect::ReadReady { group, request, index } => {
                let origin = self.complete_request(request);
                self.confirm_range_read(request, index);
                if self.is_refresh(id, request) {
                    let waiter = Waiter::Client(request);
                    self.enqueue_apply(id, group, ApplyInput::Read { index, waiter, runs_query: false });
                } else if let Some(read) = origin.and_then(|origin| origin.read) {
                    self.on_read_index(read, request, index);
                }
            }
            Effect::RoleChanged { group, role, term, leader } => {
                self.check_witness_role(id, group, role);
                self.trace.add(&[4, id.0, group.0, role as u64, term]);
                self.on_role_changed(id, group, role, term);
                self.enqueue_apply(id, group, ApplyInput::Role(RoleChange { role, term, leader }));
            }
            Effect::SetLogTime { group, time_ms, at } => {
                if let Some(local) = self.local_replica(id, group) {
                    local.log_time = (time_ms, at);
                }
                self.enqueue_apply(id, group, ApplyInput::TimeSet { time_ms, at });
            }
            Effect::LeaderEstablished { group, term } => {
                if let Some(local) = self.local_replica(id, group) {
                    local.is_established = true;
                }
                self.enqueue_apply(id, group, ApplyInput::LeaderEstablished { term });
            }
            Effect::LeaderTransferred { request, .. } => {
                self.coverage.leader_transfers_done += 1;
                self.complete_request(request);
            }
            Effect::HibernationImminent { group } => self.enqueue_apply(id, group, ApplyInput::ComparisonDue),
            Effect::Hibernated { group } => self.enqueue_apply(id, group, ApplyInput::Hibernated),
            Effect::SnapshotWanted { group, index_min } => {
                self.enqueue_apply(id, group, ApplyInput::FollowerNeedsSnapshot { index_min });
            }
            Effect::DiskStalled(is_stalled) => {
                self.coverage.stalls_detected += u64::from(is_stalled);
                if let Some(running) = self.running(id) {
                    running.is_disk_stalled = is_stalled;
                }
            }
            Effect::ClockReportChanged(report) => {
                self.coverage.clocks_wrong += u64::from(report.is_wrong(id));
                if let Some(running) = self.running(id) {
                    running.clock_report = report;
                }
            }
            Effect::ReplicaFailed { group, .. } if self.had_disk_error(id, group) => {
                self.stop_replica(id, group);
            }
            Effect::ReplicaFailed { group, cause } if self.is_superseded(id, group, &cause) => {
                self.coverage.replicas_superseded += 1;
                self.close_failed_replica(id, group);
            }
            Effect::ReplicaFailed { group, cause } => {
                let description = format!("node {id}, group {group}: {cause}");
                self.checks.violate(Invariant::ReplicasRun, description);
            }
        }
    }

    fn on_role_changed(&mut self, id: NodeId, group: GroupId, role: Role, term: u64) {
        let Some(local) = self.local_replica(id, group) else { return };
        (local.role, local.term, local.is_established) = (role, term, false);
        self.check_fenced(id, group, role);
        if role == Role::Leader {
            self.start_history_if_recovering(id, group);
            let Some(local) = self.local_replica(id, group) else { return };
            let (replica, log_terms) = (local.replica_id, local.log_terms.clone());
            self.coverage.elections += 1;
            self.checks.check_new_leader(group, replica, term, |index| log_terms.term_at(index));
        }
    }

    /// Sends a message over the network, which may drop, delay or duplicate it.
    pub(crate) fn send(&mut self, from: NodeId, message: &RaftMessage) {
        self.checks.check_vote(message);
        self.trace.add(&[
            2,
            message.r#type.cast_unsigned().into(),
            message.to_node,
            message.term,
            message.index,
        ]);
        let message = self.apply_bug_to_message(message.clone());
        for after in delivery_delays(&mut self.random.network, &self.faults) {
            self.schedule(after, Event::Deliver { from, message: Box::new(message.clone()) });
        }
    }

    /// Applies the planted bugs that strip the log time or the wall clock reading from a message.
    fn apply_bug_to_message(&self, mut message: RaftMessage) -> RaftMessage {
        match self.settings.bug {
            Some(Bug::OmitLogTime) => {
                message.group_ms = 0;
                message.merged.iter_mut().for_each(|heartbeat| heartbeat.group_ms = 0);
            }
            Some(Bug::OmitWallClock) => message.wall_ms = 0,
            _ => {}
        }
        message
    }

    /// Returns the group's running data replica on a node.
    pub(crate) fn local_replica(&mut self, id: NodeId, group: GroupId) -> Option<&mut LocalReplica> {
        self.running(id)?.replicas.get_mut(&group)
    }
}
