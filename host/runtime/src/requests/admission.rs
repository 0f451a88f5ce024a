//! Admits commands to their Raft worker's inbox, and applies size limits, rate limits and tracing.

use super::{BatchedCommand, BatchedOutcome, Requests, inbox_error, rate_exceeded};
use crate::{
    Deadline, RequestError, clock,
    counters::GroupCounters,
    replicas::{LocalReplica, ReplicaShared},
    traces::{Span, TracedRequestGuard, current_trace},
    view::AppliedCommand,
    waiters::{Waiter, WaiterGuard, await_answer},
};
use quorate_catalog::Denied;
use quorate_consensus::{Command, GroupInput, Input, RequestId};
use quorate_node::quotas::WritesInFlight;
use quorate_types::{GroupId, Level, TraceContext};
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{sync::oneshot, time::Instant};

/// Longer timeouts are shortened to this, so that adding one to the current time cannot overflow.
const TIMEOUT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// Commands of one group that were queued together.
pub(super) struct Batch {
    pub(super) group: GroupId,
    /// In the order of their request IDs. An entry is `None` once the command has been answered.
    pub(super) commands: Vec<Option<PendingCommand>>,
    pub(super) unanswered: usize,
    /// When the commands arrived, if their latency is measured.
    pub(super) started: Option<std::time::Instant>,
    pub(super) counters: Arc<GroupCounters>,
    /// Unregisters the waiters when dropped.
    pub(super) registration: WaiterGuard,
    _writes: Option<WritesInFlight>,
}

pub(super) struct PendingCommand {
    pub(super) sequence: u64,
    pub(super) bytes: usize,
    pub(super) deadline: Instant,
    pub(super) span: Option<Span>,
    /// Keeps the command's trace registered until the command is answered or abandoned.
    trace_guard: Option<TracedRequestGuard>,
}

impl Requests {
    /// Replicates one command, which is queued before the first `await`. The group may be the catalog.
    pub(crate) async fn propose(
        &self,
        group: GroupId,
        command: Command,
        call: Deadline,
    ) -> Result<AppliedCommand, RequestError> {
        let (bytes, deadline) = (command.size(), Instant::now() + call.remaining().min(TIMEOUT_MAX));
        let commands = vec![BatchedCommand { sequence: 0, command, deadline, span: None }];
        let (reply, answer) = oneshot::channel();
        let wait = |_| self.waiters.register(Waiter::Answer(reply));
        let (queued, mut refused) = self.enqueue(group, commands, Some(call), current_trace().as_ref(), wait);
        if let Some((_, refusal)) = refused.pop() {
            return refusal;
        }
        let submitted = self.command_result(group, bytes, await_answer(call, answer).await)?;
        if let Some(Batch { started: Some(started), counters, .. }) = queued {
            let latency = started.elapsed();
            self.metrics.command_latency.record(latency);
            counters.command_latency.record(latency);
        }
        Ok(submitted)
    }

    /// Admits, meters and traces commands, and queues them for the Raft worker. Returns the queued batch and
    /// the refused commands. `wait` registers a waiter for the given number of requests.
    ///
    /// `call` is the deadline of a unary call, which may already have spent time resolving its group. That
    /// time counts towards the command's latency, and an expired call is refused while its outcome is still
    /// certain.
    pub(super) fn enqueue(
        &self,
        group: GroupId,
        commands: Vec<BatchedCommand>,
        call: Option<Deadline>,
        trace: Option<&TraceContext>,
        wait: impl FnOnce(usize) -> WaiterGuard,
    ) -> (Option<Batch>, Vec<BatchedOutcome>) {
        let Self { router, inbox, metrics, traces, .. } = self;
        let replica = match router.replica(group) {
            Ok(replica) => replica,
            Err(error) => return (None, refuse_all(&commands, &error)),
        };
        let is_timed = metrics.measures_requests && !group.is_catalog();
        let started = is_timed.then(|| call.map_or_else(std::time::Instant::now, |call| call.started()));
        let mut writes = replica.shared.begin_writes();
        let (mut accepted, mut pending, mut refused) = admit_each(&replica, &mut writes, commands, call);
        if accepted.is_empty() {
            return (None, refused);
        }
        let level = router.cluster.catalog_state().level();
        if level >= Level::RELEASE_0_4 {
            accepted.iter_mut().for_each(Command::retain_key);
        }
        accepted.iter_mut().for_each(|command| command.enforce_user_share(level));
        if level < Level::CALLERS {
            // Nodes of an earlier release would drop the callers. No plugin can read them yet.
            accepted.iter_mut().for_each(|command| command.set_caller(None));
        }
        let registration = wait(accepted.len());
        let first = registration.request();
        for (request, command) in (first.0..).map(RequestId).zip(&mut pending) {
            let context = command.span.as_ref().map(Span::context).or(trace).cloned();
            command.trace_guard = traces.register_request(request, context);
        }
        // Session keep-alives arrive singly, and have their own capacity in the inbox.
        let is_keep_alive = matches!(&accepted[..], [command] if command.is_sign_of_life());
        let input = Input::group(group, GroupInput::Commands { first, commands: accepted });
        let tenant = replica.shared.info.name.tenant();
        let queued =
            if is_keep_alive { inbox.push_keep_alive(input) } else { inbox.push_request(tenant, input) };
        if let Err(error) = queued {
            let error = inbox_error(error);
            refused.extend(pending.iter().map(|command| (command.sequence, Err(error.clone()))));
            return (None, refused);
        }
        let unanswered = pending.len();
        let commands = pending.into_iter().map(Some).collect();
        (
            Some(Batch {
                group,
                commands,
                unanswered,
                started,
                counters: replica.shared.counters.clone(),
                registration,
                _writes: writes,
            }),
            refused,
        )
    }
}

/// Checks each command. Returns the admitted commands, their tracking state, and the refusals.
fn admit_each(
    replica: &LocalReplica,
    writes: &mut Option<WritesInFlight>,
    commands: Vec<BatchedCommand>,
    call: Option<Deadline>,
) -> (Vec<Command>, Vec<PendingCommand>, Vec<BatchedOutcome>) {
    let (mut accepted, mut pending) =
        (Vec::with_capacity(commands.len()), Vec::with_capacity(commands.len()));
    let (mut refused, mut rate) = (Vec::new(), Ok(()));
    // Only the leader charges, because other replicas do not process the commands.
    let is_leader = replica.shared.is_leader();
    for BatchedCommand { sequence, command, deadline, span } in commands {
        let admitted = admit(&replica.shared, &command).and_then(|()| {
            if writes.as_mut().is_some_and(|writes| !writes.try_add(&command)) {
                replica.shared.on_throttled();
                return Err(RequestError::RangeThrottled { group: replica.shared.group });
            }
            if is_leader && rate.is_ok() {
                rate = replica.shared.limiter.admit_command(&command, clock::monotonic);
            }
            rate.map_err(|exceeded| rate_exceeded(&replica.shared, exceeded))
        });
        match admitted.and_then(|()| call.map_or(Ok(()), refuse_expired)) {
            Ok(()) => {
                let bytes = command.size();
                pending.push(PendingCommand { sequence, bytes, deadline, span, trace_guard: None });
                accepted.push(command);
            }
            Err(error) => refused.push((sequence, Err(error))),
        }
    }
    (accepted, pending, refused)
}

/// Refuses a command early if it is too large, the group is frozen, or its plugin is closed to the caller.
fn admit(replica: &ReplicaShared, command: &Command) -> Result<(), RequestError> {
    if command.is_from_user() && replica.is_closed_to_users() {
        return Err(Denied::PluginClosedToUsers.into());
    }
    let (group, bytes) = (replica.group, command.size());
    let bytes_max = usize::try_from(replica.command_bytes_max.load(Ordering::Relaxed)).unwrap_or(usize::MAX);
    // An oversized message traps when it is applied, so that its sender gets an outcome.
    if bytes > bytes_max && command.message_action().is_none() {
        return Err(RequestError::CommandTooLarge { group, bytes, bytes_max });
    }
    // Commands that are already in flight are refused when they are applied. A command with a ticket or an
    // idempotency key may have been applied before, and consumers keep working in a frozen group.
    let is_refusable = !command.has_session() || command.is_delivery();
    if is_refusable
        && replica.frozen.load(Ordering::Relaxed)
        && replica.leading().is_some_and(|leader| leader.applied.poison.is_frozen())
    {
        return Err(RequestError::GroupFrozen { name: replica.info.name.clone() });
    }
    Ok(())
}

fn refuse_expired(call: Deadline) -> Result<(), RequestError> {
    if call.remaining().is_zero() {
        let waiting_for = "the command to be admitted".to_owned();
        return Err(RequestError::DeadlineExceeded { waiting_for, waited: call.elapsed() });
    }
    Ok(())
}

pub(super) fn refuse_all(commands: &[BatchedCommand], error: &RequestError) -> Vec<BatchedOutcome> {
    commands.iter().map(|command| (command.sequence, Err(error.clone()))).collect()
}
