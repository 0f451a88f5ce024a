//! Executes the effects that a replica's `Applier`, its I/O-free apply logic, requests. Slow effects run on
//! other threads.

use super::{
    ApplyHandles, ApplyWorker, ObserveWork, notices,
    snapshot_writing::{measure_state, sync_state, write_snapshot},
};
use crate::{
    RequestError, clock,
    counters::{CallKind, CallTally},
    health::StorageFailure,
    pool::panic_message,
    replicas::{ApplyWork, Caller, EVENT_DELIVERY_COST, ReplicaShared},
    traces::Span,
    view::ReplicaState,
    waiters::{PendingRead, ReadFailure},
};
use quorate_consensus::{Command, EntryBody, Input};
use quorate_machine::on_plugin_stack;
use quorate_node::{
    LeadingReplica,
    applying::{AppliedEntry, ApplyEffect, ApplyInput, BlockedOn, Notice, PluginOutput, Wake},
    control::{BrokenReplica, ControlInput},
    courier,
    monitoring::{FailedMessages, logged_answers},
    quotas::Lane,
};
use quorate_replica::{BackgroundCheckpoint, ReadPoint, Replica, ReplicaFault, ports::HostFault};
use quorate_transport::spawn_blocking_on;
use std::{
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{runtime::Handle, task::AbortHandle};

impl ApplyWorker {
    pub(super) fn execute(&mut self, effect: ApplyEffect<Caller>) {
        let (shared, handles) = (&self.shared, &self.handles);
        match effect {
            ApplyEffect::NotifyRaft(event) => {
                handles.inbox.push_feedback([Input::group(shared.group, event)]);
            }
            ApplyEffect::CloseRaft => handles.inbox.push_feedback([Input::Close { group: shared.group }]),
            ApplyEffect::PublishStatus => self.publish_progress(),
            ApplyEffect::LeadersSeen(leaders) => shared.progress().leaders_seen = leaders,
            ApplyEffect::Applied(applied) => self.on_applied(applied),
            ApplyEffect::DropInstance(instance) => drop(instance),
            ApplyEffect::EventsSkipped => shared.events.report_gap(),
            ApplyEffect::Answered(answers) => handles.waiters.answer(answers),
            ApplyEffect::Query { point, waiter: Caller::Read(tickets) } => self.query(&point, tickets),
            // Only a `Caller::Read` has queries to run.
            ApplyEffect::Query { .. } => {}
            ApplyEffect::IndexReached(caller) => caller.notify_index_reached(),
            ApplyEffect::Refused { waiter, reason } => waiter.refuse(shared.group, reason),
            ApplyEffect::Callback { point, event } => {
                self.observers.callback(ObserveWork::Callback { point, event });
            }
            ApplyEffect::CallbackReadPoint(point) => {
                self.observers.callback(ObserveWork::RetryCallbacks(point));
            }
            ApplyEffect::ReplaceObserver { slot, observer } => {
                self.observers.replace_observer(slot, ObserveWork::Replace(observer));
            }
            ApplyEffect::ReleaseObservers => self.observers.release(),
            ApplyEffect::SaveSnapshot(snapshot) => write_snapshot(&handles.workers, shared, snapshot),
            ApplyEffect::Sync(sync) => sync_state(&handles.runtime, shared, sync),
            ApplyEffect::Measure(state) => measure_state(&handles.workers, shared, state),
            ApplyEffect::SnapshotSaved(info) => {
                let index = info.header.point.index;
                tracing::debug!(group = %shared.info.name, index, bytes = info.bytes, "snapshot taken");
                handles.metrics.record_snapshot(info.bytes);
                let mut progress = shared.progress();
                progress.record_size((&info).into());
                progress.record_durable_index(index);
                progress.snapshot = Some(info);
            }
            ApplyEffect::SnapshotTaken { waiter, snapshot } => waiter.send_snapshot_result(snapshot),
            ApplyEffect::State { waiter, state } => waiter.send_state(state),
            ApplyEffect::RemoveSnapshot { index } => remove_snapshot(shared, index),
            ApplyEffect::PrepareCheckpoint(work) => prepare_checkpoint(&handles.runtime, shared, work),
            ApplyEffect::Compile(plugin) => {
                handles.control.send(ControlInput::Blocked { group: shared.group, plugin });
            }
            ApplyEffect::BufferWrites => shared.state.start_buffering(),
            ApplyEffect::FlushWrites => self.flush_writes(),
            ApplyEffect::WakeAfter { wake, after } => self.wake_after(wake, after),
            ApplyEffect::SendAttestation { to, attestation } => {
                // Drop this report of the state digest if the channel is full. The next digest comparison
                // detects the same divergence.
                let _ = handles.attestations.try_send((to, attestation));
            }
            ApplyEffect::Discard { replica, fault } => {
                discard_replica(handles, shared.clone(), replica, fault.to_string());
            }
            ApplyEffect::DiskFull(message) => {
                handles.health.fail(StorageFailure::Full(message));
            }
            ApplyEffect::Notice(notice) => {
                notices::log(shared, &notice);
                match notice {
                    Notice::CheckpointFailed { failure } => self.record_snapshot_failure(failure.to_string()),
                    Notice::SaveFailed { reason: message } => self.record_snapshot_failure(message),
                    Notice::Synced { index } => {
                        handles.metrics.state_syncs.add(1);
                        shared.progress().record_durable_index(index);
                    }
                    Notice::DivergedWithoutMajority { .. } => handles.metrics.undecided_divergences.add(1),
                    Notice::Measured(size) => shared.progress().record_size(size),
                    Notice::MeasurementFailed { reason: message } => {
                        shared.progress().is_unreadable = true;
                        self.record_snapshot_failure(message);
                    }
                    Notice::Restored { .. } => handles.metrics.snapshots_restored.add(1),
                    _ => {}
                }
            }
        }
    }

    fn query(&self, point: &ReadPoint, mut tickets: Vec<PendingRead>) {
        let lane = |ticket: &PendingRead| self.shared.limiter.lane(ticket.caller.as_ref(), clock::monotonic);
        let slow = tickets.extract_if(.., |ticket| lane(ticket) == Lane::Slow).collect();
        for (lane, tickets) in [(Lane::Fast, tickets), (Lane::Slow, slow)] {
            for ticket in self.observers.query(lane, point, tickets) {
                ticket
                    .fail(ReadFailure::Error(RequestError::Overloaded { queue: "the group's query queue" }));
            }
        }
    }

    fn record_snapshot_failure(&self, reason: String) {
        self.handles.metrics.snapshots_failed.add(1);
        self.shared.record_snapshot_failure(reason);
    }

    /// Publishes the replica's progress to the state that it shares with other threads.
    fn publish_progress(&self) {
        let mut progress = self.shared.progress();
        progress.state = match (self.applier.failure(), self.applier.blocked_on()) {
            (Some(reason), _) => ReplicaState::Failed { reason: reason.to_owned() },
            (None, Some(blocked_on @ (BlockedOn::Plugin(_) | BlockedOn::InstanceCapacity))) => {
                ReplicaState::Starting { reason: blocked_on.to_string() }
            }
            (None, Some(BlockedOn::CheckpointPreparation(_)) | None) => ReplicaState::Running,
        };
        let Some(replica) = self.applier.replica() else {
            drop(progress);
            return self.shared.events.end();
        };
        progress.plugin = replica.code();
        self.shared.command_bytes_max.store(replica.limits().command_bytes_max, Ordering::Relaxed);
        progress.imports_user = replica.plugin().imports_user();
        progress.can_reshard = replica.plugin().reshards();
        progress.keys_crowded_until_ms = replica.applied().tables.keys.crowded_until_ms(replica.limits());
        progress.state_version = replica.plugin().state_version();
        // Dropped after the lock is released, because it may hold the last reference to large tables.
        let previous = mem::replace(&mut progress.applied, replica.applied_point());
        progress.timer_traps = replica.timer_traps().clone();
        (progress.size, progress.log_bytes) = (replica.stored_size(), replica.bytes_since_snapshot());
        let (index, is_frozen) = (progress.applied.index, progress.applied.poison.is_frozen());
        let has_advanced = LeadingReplica::has_advanced(&previous, &progress.applied);
        let became_range = previous.range.is_none() && progress.applied.range.is_some();
        let is_new_sender = courier::may_become_needed(&previous, &progress.applied);
        progress.inherited_calls.advance(&previous, replica.applied());
        drop(progress);
        if is_new_sender && self.shared.is_leader() {
            self.handles.new_senders.add(self.shared.group);
        }
        if replica.applied().term != previous.term && self.shared.leading().is_some() {
            self.handles.elected.send_replace(());
        }
        if became_range {
            // The group has become one key range of a sharded group. End its watches, which would miss the
            // events of the ranges that split off later. Clients resume them on the sharded group.
            self.shared.events.end();
        }
        if has_advanced && self.shared.is_leader() {
            self.handles.control.leader_advanced(self.shared.group);
        }
        self.shared.frozen.store(is_frozen, Ordering::Relaxed);
        if is_frozen != previous.poison.is_frozen() {
            let time_ms = self.shared.progress().applied.time_ms;
            self.handles.metrics.events.set_frozen(self.shared.group, is_frozen, time_ms);
        }
        self.shared.applied.publish(index);
        self.shared.events.notify_stream_changed(replica.applied().tables.events.as_ref());
    }

    fn on_applied(&mut self, applied: AppliedEntry) {
        let is_timers = matches!(applied.entry.body, EntryBody::Timers { .. });
        let call = if is_timers { "timer" } else { "command" };
        notices::record_traps(&self.shared, &self.handles.metrics, call, &applied);
        if is_timers {
            notices::log_timers(&self.shared, &applied.result);
        } else {
            notices::log_command_traps(&self.shared, &applied.result);
        }
        if let EntryBody::Commands { commands, time_ms, .. } = &applied.entry.body {
            notices::log_failed_answers(&self.shared, *time_ms, commands, &applied.result);
            // Successful messages take no lock.
            let answers = logged_answers(commands, &applied.result.commands);
            for answer in answers.filter(|answer| FailedMessages::OUTCOMES.contains(&answer.kind())) {
                self.shared.progress().failed_messages.record(answer, *time_ms);
            }
            if self.applier.replica().is_some_and(|replica| replica.applied().range.is_some()) {
                self.shared.key_sample().record(commands, Command::route);
            }
        }
        // Only the group's leader updates the counters, so that the sum over all nodes counts each command
        // once. The entries that it replays after a restart have been counted before.
        let is_counted = !self.shared.group.is_catalog() && self.shared.leading().is_some();
        if is_counted {
            self.shared.limiter.charge_entry(&applied, self.step_start, clock::monotonic);
        }
        if is_counted && self.handles.metrics.measures_requests {
            let tally = CallTally::from_calls(&applied.result.commands);
            let call_kind = if is_timers { CallKind::Timer } else { CallKind::Command };
            self.handles.metrics.record_calls(call_kind, &tally);
            self.shared.counters.record(&tally);
            if let EntryBody::Commands { commands, .. } = &applied.entry.body {
                self.handles.metrics.messages.record(commands, &applied.result.commands);
            }
        }
        let mut spans = self.handles.traces.start_apply_spans(&applied.requests, self.trace_start);
        for span in spans.iter_mut().flatten() {
            span.set_attribute("quorate.group", &self.shared.info.name);
            span.set_attribute("quorate.index", applied.result.index);
        }
        let mut deliveries = 0;
        let answers = applied.into_answers(|PluginOutput { position, key, events, logs }| {
            let span =
                usize::try_from(position.ordinal).ok().and_then(|ordinal| spans.get(ordinal)?.as_ref());
            self.shared.log.write_lines(
                position.index,
                Some(position.time_ms),
                &logs,
                span.map(Span::context),
            );
            deliveries += self.shared.events.publish(position, key.as_ref(), &events);
        });
        self.shared
            .meter
            .load()
            .record_work(EVENT_DELIVERY_COST * u32::try_from(deliveries).unwrap_or(u32::MAX));
        drop(spans);
        self.handles.waiters.answer(answers);
    }

    fn wake_after(&mut self, wake: Wake, after: Duration) {
        let timer = self.schedule_work(after, ApplyInput::Woken(wake).into());
        if let Some(previous) = self.wake_timers.insert(wake, timer) {
            previous.abort();
        }
    }

    /// Queues `work` for this worker after the given delay.
    pub(super) fn schedule_work(&self, after: Duration, work: ApplyWork) -> AbortHandle {
        // A pending timer must not keep a closed replica alive.
        let shared = Arc::downgrade(&self.shared);
        let timer = self.handles.runtime.spawn(async move {
            tokio::time::sleep(after).await;
            if let Some(shared) = shared.upgrade() {
                shared.send_to_apply(work);
            }
        });
        timer.abort_handle()
    }
}

fn remove_snapshot(shared: &ReplicaShared, index: u64) {
    let group = &shared.info.name;
    match shared.snapshots.remove_unused(index) {
        Ok(()) => tracing::info!(%group, index, "discarded a received snapshot that Raft does not need"),
        Err(error) => tracing::warn!(%group, index, %error, "failed to remove an unused snapshot"),
    }
}

fn prepare_checkpoint(runtime: &Handle, shared: &Arc<ReplicaShared>, work: BackgroundCheckpoint) {
    let (index, shared) = (work.index(), Arc::downgrade(shared));
    drop(spawn_blocking_on(runtime, move || {
        let prepared =
            catch_unwind(AssertUnwindSafe(|| on_plugin_stack(|| work.run()))).unwrap_or_else(|panic| {
                let fault = HostFault::from_message(panic_message(panic.as_ref()));
                Err(ReplicaFault::Host { operation: "preparing a checkpoint", fault })
            });
        if let Some(shared) = shared.upgrade() {
            shared.send_to_apply(ApplyWork::from(ApplyInput::CheckpointPrepared { index, prepared }));
        }
    }));
}

/// Preserves a failed replica's state for diagnosis, then asks the controller to replace the replica.
fn discard_replica(
    handles: &ApplyHandles,
    shared: Arc<ReplicaShared>,
    replica: Box<Replica>,
    reason: String,
) {
    let replica_id = Some(shared.replica);
    let broken = BrokenReplica { group: shared.group, replica: replica_id, reason, has_evidence: true };
    let control = handles.control.clone();
    drop(spawn_blocking_on(&handles.runtime, move || {
        if let Err(fault) = replica.write_diagnostic_snapshot() {
            tracing::warn!(group = %shared.info.name, %fault, "failed to preserve the state of a discarded replica");
        }
        control.send(ControlInput::ReplicaBroken(broken));
    }));
}
