//! Drives each replica's applier, which is the same code that the server runs, and executes its effects.

use super::{ApplyInput, ObserveWork, Waiter};
use crate::{
    checks::{Invariant, pairs_fingerprint, parse_number},
    cluster::Simulation,
    events::Event,
    faults::FaultKind,
    network::{delay, delivery_delays},
    planted::Bug,
};
use quorate_consensus::{
    Command, CommittedEntry, EntryBody, GroupInput, Input, LogEntry, Now, RequestId, Role,
};
use quorate_node::{
    LeadingReplica,
    applying::{Answer, AppliedCommand, AppliedEntry, ApplyEffect, BlockedOn, Notice, Wake},
    control::ControlInput,
    waiting_requests,
};
use quorate_replica::{
    CheckpointResult, ConsumerChange, ConsumerCommand,
    ports::{Call, Outcome},
};
use quorate_types::{Attestation, GroupId, MachineKind, NodeId};
use std::time::Duration;

/// The longest step of a replay in the messages scenario. Simulated logs are short, and a replica would otherwise
/// finish before it is elected.
const REPLAY_DELAY_US_MAX: u64 = 400_000;

/// The effects that an applier produces in the simulator.
type Effects = Vec<ApplyEffect<Waiter>>;

/// Changes a command so that a correct replica behaves like one with the bug.
fn apply_bug_to_command(command: &mut Command, bug: Bug) {
    match (bug, &mut *command) {
        (Bug::SkipSessionTable, Command::Apply { ticket, .. }) => *ticket = None,
        (Bug::SkipKeyTable, Command::ApplyKeyed(keyed)) => *command = Command::new(keyed.bytes.clone()),
        (
            Bug::TrimPastConsumer,
            Command::Consumer(ConsumerCommand { change: ConsumerChange::Create { from_oldest }, .. }),
        ) => *from_oldest = false,
        _ => {}
    }
}

impl Simulation {
    /// Returns the current readings of a node's clocks.
    pub(crate) fn clocks(&mut self, id: NodeId) -> Now {
        let now = self.now;
        let clock = &self.node(id).clock;
        Now { monotonic: clock.monotonic(now), wall_ms: clock.wall_ms(now) }
    }

    /// Processes the next queued input of a replica's applier.
    pub(crate) fn apply_next(&mut self, id: NodeId, group: GroupId) {
        let Some(mut input) = self.local_replica(id, group).and_then(|local| local.apply_queue.pop_front())
        else {
            return;
        };
        if let ApplyInput::Entries(entries) = &mut input {
            self.prepare_entries(id, group, entries);
        }
        let now = self.clocks(id);
        let mut effects = Effects::new();
        let Some(local) = self.local_replica(id, group) else { return };
        let previous = local.leading(group);
        local.applier.handle(now, input, &mut effects);
        self.execute_apply_effects(id, group, &mut effects);
        loop {
            let fails = self.faults.is_enabled(FaultKind::Disk)
                && self.random.disk.below(20_000) < self.faults.disk_errors_per_mille;
            let flushes = self.random.work.chance(self.plan.state_flushes_per_mille);
            let Some(local) = self.local_replica(id, group) else { return };
            if fails && local.kind == MachineKind::Store {
                local.state.start_failing();
            }
            let has_more = local.applier.advance(now, &mut effects);
            if flushes {
                local.state.flush();
            }
            self.execute_apply_effects(id, group, &mut effects);
            if !has_more {
                break;
            }
        }
        self.save_outside_checkpoint(id, group);
        self.announce_leader_progress(id, group, previous);
        if group.is_catalog() {
            self.run_driver(id);
        } else if self.has_live() {
            self.poll_live(id, group);
        }
    }

    /// Tells the controller that a leader has applied a new term, configuration or activation, as the runtime
    /// does. Sweeps are no substitute, because they miss the replicas that were added directly through Raft.
    fn announce_leader_progress(&mut self, id: NodeId, group: GroupId, previous: Option<LeadingReplica>) {
        let Some(current) = self.local_replica(id, group).and_then(|local| local.leading(group)) else {
            return;
        };
        if previous.is_none_or(|previous| LeadingReplica::has_advanced(&previous.applied, &current.applied)) {
            self.notify_controller(id, ControlInput::LeaderAdvanced(group));
        }
    }

    /// Advances the commit index of the replica's log reader, and applies the planted bugs that alter
    /// committed entries before they are applied.
    fn prepare_entries(
        &mut self,
        id: NodeId,
        group: GroupId,
        entries: &mut [(CommittedEntry, Vec<RequestId>)],
    ) {
        let (bug, clocks) = (self.settings.bug, self.clocks(id));
        let Some(local) = self.local_replica(id, group) else { return };
        if let Some((last, _)) = entries.last() {
            local.history.commit_index(last.index);
        }
        let is_follower = local.role != Role::Leader;
        for (entry, _) in entries {
            if let EntryBody::Commands { time_ms, .. } = &mut entry.body
                && bug == Some(Bug::FollowerUsesOwnClock)
                && is_follower
            {
                *time_ms = clocks.wall_ms;
            }
            if let (EntryBody::Commands { commands, .. }, Some(bug)) = (&mut entry.body, bug) {
                commands.iter_mut().for_each(|command| apply_bug_to_command(command, bug));
            }
        }
    }

    fn execute_apply_effects(&mut self, id: NodeId, group: GroupId, effects: &mut Effects) {
        let mut stopped = None;
        for effect in effects.drain(..) {
            if let ApplyEffect::Notice(Notice::Stopped { reason }) = effect {
                stopped = Some(reason);
            } else {
                self.execute_apply_effect(id, group, effect);
            }
        }
        // A discarded replica has already been closed.
        if let Some(reason) = stopped.filter(|_| self.local_replica(id, group).is_some()) {
            self.on_replica_stopped(id, group, &reason);
        }
    }

    fn execute_apply_effect(&mut self, id: NodeId, group: GroupId, effect: ApplyEffect<Waiter>) {
        match effect {
            ApplyEffect::NotifyRaft(GroupInput::ProposeEntry(EntryBody::VerifyDigest { .. }))
                if self.settings.bug == Some(Bug::DropVerdict) => {}
            ApplyEffect::NotifyRaft(event) => self.notify_raft(id, [Input::group(group, event)]),
            ApplyEffect::CloseRaft => self.notify_raft(id, [Input::Close { group }]),
            ApplyEffect::Applied(applied) => self.on_entry_applied(id, group, applied),
            ApplyEffect::Answered(answers) => {
                answers.into_iter().for_each(|(request, answer)| self.answer_request(group, request, answer));
            }
            ApplyEffect::Query { point, waiter: Waiter::Client(request) } => {
                let Some(pending) = self.history.pending(request) else { return };
                let query = format!("get k{}", pending.key).into();
                self.enqueue_observe(id, group, ObserveWork::Query { point, request: Some(request), query });
            }
            ApplyEffect::Query { point, waiter: Waiter::Range(request) } => {
                self.serve_range_read(request, &point);
            }
            ApplyEffect::DropInstance(instance) => drop(instance),
            ApplyEffect::EventsSkipped => self.skip_events(id, group),
            ApplyEffect::IndexReached(_) => self.on_catalog_refreshed(id),
            ApplyEffect::Refused { waiter: Waiter::Client(request), .. } => {
                self.history.record_refused(request);
            }
            ApplyEffect::Refused { waiter: Waiter::Transfer { transfer, .. }, .. } => {
                self.end_transfer(transfer, false);
            }
            ApplyEffect::State { waiter: Waiter::Transfer { transfer, message }, state } => {
                self.send_state(id, group, transfer, *message, state);
            }
            ApplyEffect::Callback { point, event } => {
                if let Some(local) = self.local_replica(id, group) {
                    local.expected_callbacks.push_back(event.clone());
                }
                self.enqueue_observe(id, group, ObserveWork::Callback { point, event });
            }
            ApplyEffect::CallbackReadPoint(point) => {
                self.enqueue_observe(id, group, ObserveWork::RetryCallbacks(point));
            }
            ApplyEffect::ReplaceObserver { observer, .. } => {
                self.enqueue_observe(id, group, ObserveWork::Replace(observer));
            }
            ApplyEffect::ReleaseObservers => self.enqueue_observe(id, group, ObserveWork::Release),
            ApplyEffect::SaveSnapshot(snapshot) => self.save_snapshot(id, group, snapshot),
            ApplyEffect::BufferWrites => self.set_buffering(id, group, true),
            ApplyEffect::FlushWrites => self.set_buffering(id, group, false),
            ApplyEffect::Sync(sync) => self.begin_sync(id, group, sync),
            ApplyEffect::Measure(state) => self.begin_measurement(id, group, state),
            ApplyEffect::SnapshotSaved(info) => self.check_snapshot(id, group, info.header.point.index),
            ApplyEffect::RemoveSnapshot { index } => {
                let is_removed =
                    self.local_replica(id, group).is_some_and(|local| local.snapshots.remove_unused(index));
                self.coverage.snapshots_unused += u64::from(is_removed);
            }
            ApplyEffect::PrepareCheckpoint(work) => self.prepare_checkpoint(id, group, work),
            ApplyEffect::Compile(plugin) => {
                self.notify_controller(id, ControlInput::Blocked { group, plugin });
            }
            ApplyEffect::WakeAfter { wake, after } => self.arm_applier_timer(id, group, wake, after),
            ApplyEffect::SendAttestation { to, attestation } => self.send_attestation(id, to, attestation),
            ApplyEffect::Discard { fault, .. } => self.on_replica_fault(id, group, &fault),
            ApplyEffect::Notice(notice) => self.on_apply_notice(id, group, &notice),
            ApplyEffect::PublishStatus if self.has_messages() || self.has_quotas() => {
                self.notify_courier(id, group);
            }
            ApplyEffect::Query { .. }
            | ApplyEffect::Refused { .. }
            | ApplyEffect::State { .. }
            | ApplyEffect::SnapshotTaken { .. }
            | ApplyEffect::PublishStatus
            | ApplyEffect::DiskFull(_)
            | ApplyEffect::LeadersSeen(_) => {}
        }
    }

    /// Checks an applied entry against the other replicas and the model, and answers its requests.
    fn on_entry_applied(&mut self, id: NodeId, group: GroupId, applied: AppliedEntry) {
        self.charge_entry(id, group, &applied);
        let Some(local) = self.local_replica(id, group) else { return };
        let (point, limits) = (local.applied().clone(), local.replica().limits().clone());
        self.coverage.entries_applied += 1;
        let digest = u64::from_le_bytes(*point.digest.0.first_chunk().unwrap_or(&[0; 8]));
        self.trace.add(&[5, id.0, group.0, point.index, digest]);
        self.check_changes(id, group, &applied.entry.body);
        if group.is_catalog() {
            self.check_lifecycles(id, &applied.entry.body, &point);
            self.check_decisions(&applied.entry.body, point.index);
        }
        if !self.is_exempt_from_checks(id, group) {
            if self.has_ranges() && point.index > self.checks.applied_up_to(group) {
                self.check_range_entry(id, group, &applied, &point);
            }
            let calls: Vec<Call> = applied.result.commands.clone();
            self.checks.check_applied(
                group,
                &format!("node {id}"),
                &applied.entry.body,
                calls,
                &point,
                &limits,
            );
            self.check_applied_tables(id, group, &applied, &point);
        }
        if let Some(record) = &applied.result.activation {
            let coverage = &mut self.coverage;
            let (all, failed) = match record.edit {
                Some(_) => (&mut coverage.reconfigurations, &mut coverage.reconfigurations_failed),
                None => (&mut coverage.activations, &mut coverage.activations_failed),
            };
            *all += 1;
            *failed += u64::from(record.failure.is_some());
        }
        if let Some(configuration) = &applied.result.configuration {
            self.coverage.configurations += 1;
            self.record_epoch(id, group, (point.index, configuration.epoch));
        }
        match &applied.result.checkpoint {
            Some(CheckpointResult::Taken(_)) => self.coverage.checkpoints += 1,
            Some(CheckpointResult::InProgress { .. }) => self.coverage.checkpoints_started += 1,
            Some(CheckpointResult::Failed(_)) => self.coverage.checkpoints_failed += 1,
            None => {}
        }
        self.coverage.timers_fired += match applied.entry.body {
            EntryBody::Timers { .. } => u64::try_from(applied.result.commands.len()).unwrap_or(0),
            _ => 0,
        };
        let is_corrupted = self.is_corrupted(id, group);
        for (request, answer) in applied.into_answers(|output| self.publish_events(id, group, &output)) {
            self.answer_range_call(request, &answer, point.range.as_ref());
            self.answer_driver(id, request, &answer);
            match answer {
                // The reply of a corrupted replica is meaningless, but the command is committed nevertheless.
                Answer::Applied(submitted) if is_corrupted => {
                    let position = submitted.position;
                    self.acknowledge(group, (position.index, position.ordinal), request, None);
                }
                answer => self.answer_request(group, request, answer),
            }
        }
    }

    /// Closes a replica on this node, and fails all requests that are waiting for it.
    pub(crate) fn close_replica(&mut self, id: NodeId, group: GroupId) {
        self.end_watches(id, group);
        let now = self.clocks(id);
        let Some(running) = self.running(id) else { return };
        running.witnesses.remove(&group);
        let Some(mut local) = running.replicas.remove(&group) else { return };
        let waiting: Vec<RequestId> = local.apply_queue.drain(..).flat_map(waiting_requests).collect();
        let mut effects = Effects::new();
        local.applier.handle(now, ApplyInput::Close, &mut effects);
        for effect in effects {
            match effect {
                ApplyEffect::Answered(answers) => {
                    answers
                        .into_iter()
                        .for_each(|(request, answer)| self.answer_request(group, request, answer));
                }
                ApplyEffect::Refused { waiter: Waiter::Client(request), .. } => {
                    self.history.record_refused(request);
                }
                _ => {}
            }
        }
        waiting.into_iter().for_each(|request| self.answer_request(group, request, Answer::OutcomeUnknown));
    }

    pub(super) fn answer_request(&mut self, group: GroupId, request: RequestId, answer: Answer) {
        self.check_old_ticket(group, request, &answer);
        if self.on_session_answer(group, request, &answer) {
            return;
        }
        self.count_retention_answer(&answer);
        match answer {
            Answer::Applied(AppliedCommand { position, outcome: Outcome::Reply(reply), .. }) => {
                let applied_at = (position.index, position.ordinal);
                self.acknowledge(group, applied_at, request, parse_number(&reply));
            }
            Answer::OutcomeUnknown => self.history.record_unknown(request),
            _ => self.history.record_refused(request),
        }
    }

    fn acknowledge(
        &mut self,
        group: GroupId,
        applied_at: (u64, u32),
        request: RequestId,
        value: Option<i64>,
    ) {
        let Some(pending) = self.history.completed(request, value) else { return };
        self.coverage.commands_done += 1;
        self.checks.check_acknowledged(group, applied_at, &pending.command);
        self.checks.check_completed(group, pending.floor_index, applied_at.0, false);
    }

    /// For `Bug::ReplyBeforeCommit`: acknowledges commands as soon as their leader has written them to its
    /// disk.
    pub(crate) fn reply_early(&mut self, id: NodeId, group: GroupId, entries: &[LogEntry]) {
        if self.settings.bug != Some(Bug::ReplyBeforeCommit)
            || !self.local_replica(id, group).is_some_and(|local| local.is_leader())
        {
            return;
        }
        for entry in entries {
            let Ok(EntryBody::Commands { commands, .. }) = EntryBody::decode(&entry.data) else { continue };
            for (ordinal, command) in (0..).zip(&commands) {
                // Clients use the request ID as the amount to add, so the ID can be parsed from the command.
                let text = String::from_utf8_lossy(command.bytes().map_or(&[], |bytes| bytes.as_ref()));
                let Some(request) =
                    text.strip_prefix("add k").and_then(|rest| rest.split(' ').nth(1)?.parse().ok())
                else {
                    continue;
                };
                let request = RequestId(request);
                if self
                    .history
                    .pending(request)
                    .is_some_and(|pending| pending.node == id && pending.group == group)
                {
                    self.acknowledge(group, (entry.index, ordinal), request, None);
                }
            }
        }
    }

    /// Arms one of the applier's timers. This replaces any earlier timer of the same kind.
    fn arm_applier_timer(&mut self, id: NodeId, group: GroupId, wake: Wake, after: Duration) {
        let node = self.node(id);
        let (incarnation, after) = (node.incarnation, node.clock.true_time(after));
        let Some(local) = self.local_replica(id, group) else { return };
        let generation = local.timer_generations.entry(wake).or_default();
        *generation += 1;
        let generation = *generation;
        self.schedule(after, Event::ApplierTimer { node: id, incarnation, group, wake, generation });
    }

    pub(crate) fn on_applier_timer(&mut self, id: NodeId, group: GroupId, wake: Wake, generation: u64) {
        if self
            .local_replica(id, group)
            .is_some_and(|local| local.timer_generations.get(&wake) == Some(&generation))
        {
            self.enqueue_apply(id, group, ApplyInput::Woken(wake));
        }
    }

    /// Asks all replicas on this node to start a comparison of their group's state digests. Only leaders with
    /// something to compare do so.
    pub(crate) fn trigger_digest_comparisons(&mut self, id: NodeId) {
        let Some(running) = self.running(id) else { return };
        let groups: Vec<GroupId> = running.replicas.keys().copied().collect();
        groups.into_iter().for_each(|group| self.enqueue_apply(id, group, ApplyInput::ComparisonDue));
    }

    /// Sends a replica's state digest to the leader, which compares the digests to detect divergence.
    fn send_attestation(&mut self, from: NodeId, to: NodeId, mut attestation: Attestation) {
        if self.settings.bug == Some(Bug::NodeDependentDigest)
            && let Some(first) = attestation.digest.first_mut()
        {
            *first ^= from.0.to_le_bytes()[0];
        }
        for after in delivery_delays(&mut self.random.network, &self.faults) {
            self.schedule(after, Event::DeliverAttestation { from, to, attestation });
        }
    }

    pub(crate) fn deliver_attestation(&mut self, from: NodeId, to: NodeId, attestation: Attestation) {
        if self.can_deliver(from, to) {
            self.enqueue_apply(to, attestation.group, ApplyInput::Attested(attestation));
        }
    }

    fn on_apply_notice(&mut self, id: NodeId, group: GroupId, notice: &Notice) {
        match notice {
            Notice::DigestsMatch { .. } => self.coverage.digest_agreements += 1,
            Notice::Blocked(BlockedOn::Plugin(_)) => self.coverage.replicas_blocked_on_plugin += 1,
            Notice::Restored { .. } => self.on_snapshot_installed(id, group),
            Notice::Diverged { index, .. } => {
                self.coverage.divergence_verdicts += 1;
                self.check_divergence_alarm(id, group, *index);
            }
            Notice::DivergedWithoutMajority { index, .. } => {
                self.coverage.comparisons_undecided += 1;
                self.check_divergence_alarm(id, group, *index);
                self.checks.record_undecided(group);
                let voters = self.local_replica(id, group).map_or(0, |local| {
                    let members = &local.applied().configuration.members;
                    members
                        .iter()
                        .filter(|member| member.role.is_voting() && !member.role.is_witness())
                        .count()
                });
                if voters >= crate::actions::DATA_VOTERS_MIN {
                    // Only one replica is corrupted at a time, so the others must agree.
                    let description =
                        format!("node {id}, group {group}: {voters} voters have no majority at {index}");
                    self.checks.violate(Invariant::NoFalseAlarm, description);
                }
            }
            _ => {}
        }
    }

    fn check_divergence_alarm(&mut self, id: NodeId, group: GroupId, index: u64) {
        if !self.checks.was_corrupted(group) {
            let description = format!(
                "node {id}, group {group}: a divergence is reported at entry {index}, but no replica was \
                 corrupted"
            );
            self.checks.violate(Invariant::NoFalseAlarm, description);
        }
    }

    /// Checks a replica that has installed a snapshot from another node.
    fn on_snapshot_installed(&mut self, id: NodeId, group: GroupId) {
        self.coverage.snapshots_installed += 1;
        let Some(local) = self.local_replica(id, group) else { return };
        let (applied, kind, state) = (local.applied().clone(), local.kind, local.state.clone());
        let streams = local.live.answered_streams();
        self.coverage.live_streams_restored += streams;
        let state_fingerprint =
            if kind == MachineKind::Store { pairs_fingerprint(&state.pairs()) } else { None };
        if !self.is_exempt_from_checks(id, group) {
            self.checks.check_loaded_state(group, &format!("node {id}"), &applied, state_fingerprint);
            self.check_host_pairs(id, group);
            self.coverage.snapshots_with_disk_tables += u64::from(applied.tables.is_on_disk());
        }
    }

    /// Handles a replica that has stopped until its node restarts. This is a violation unless an injected
    /// fault caused it.
    fn on_replica_stopped(&mut self, id: NodeId, group: GroupId, reason: &str) {
        if self.local_replica(id, group).is_some_and(|local| local.state.has_failed()) {
            self.record_disk_error(id, group);
        } else if !self.is_corrupted(id, group) && !self.had_disk_error(id, group) {
            let description = format!("node {id}, group {group}: {reason}");
            self.checks.violate(Invariant::ReplicasRun, description);
        }
        self.stop_replica(id, group);
    }

    /// Appends an input to the queue of a replica's applier.
    pub(crate) fn enqueue_apply(&mut self, id: NodeId, group: GroupId, input: ApplyInput) {
        let is_slow_replay = self.has_messages()
            && self.faults.is_enabled(FaultKind::Slow)
            && !group.is_catalog()
            && self.local_replica(id, group).is_some_and(|local| local.is_replaying());
        let delay_us_max = if is_slow_replay { REPLAY_DELAY_US_MAX } else { self.faults.work_delay_us_max };
        let delay = delay(&mut self.random.work, delay_us_max);
        let incarnation = self.node(id).incarnation;
        if let Some(local) = self.local_replica(id, group) {
            local.apply_queue.push_back(input);
            self.schedule(delay, Event::Apply { node: id, incarnation, group });
        }
    }
}
