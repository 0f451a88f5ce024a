//! The submission path for commands: admission, metering, deadlines and tracing. A single command is a batch of one.

use super::{Requests, inbox_error, levels, rate_exceeded, refuse_catalog};
use crate::{
    Deadline, RequestError, clock,
    replicas::{LocalReplica, ReplicaShared},
    traces::{Followed, Span},
    view::Submitted,
    waiters::{BatchAnswers, Waiting},
};
use quorate_consensus::{Command, GroupInput, Input, RequestId};
use quorate_node::requests::Unanswered;
use quorate_proto::entry::ConsumerChange;
use quorate_types::{GroupId, Level, TraceContext};
use std::{
    collections::BTreeMap,
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{Instant, Sleep, sleep},
};

/// The time until the deadlines are looked at while there is none.
const LOOK_AGAIN: Duration = Duration::from_secs(3600);
/// Longer timeouts are shortened to this, so that adding one to the current time cannot overflow.
const TIMEOUT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// One command of many.
#[derive(Debug)]
pub struct BatchedCommand {
    /// What its caller calls it, which is returned with the answer.
    pub sequence: u64,
    /// The command.
    pub command: Command,
    /// Its answer is waited for until then.
    pub deadline: Instant,
    /// What it is in a trace.
    pub span: Option<Span>,
}

/// What became of a command, with what its caller calls it.
pub type BatchedOutcome = (u64, Result<Submitted, RequestError>);

/// The commands of one client that are not answered. They are forgotten when this is dropped, and applied all
/// the same.
pub struct Batches {
    requests: Arc<Requests>,
    /// What commands belong to that have no span of their own.
    trace: Option<TraceContext>,
    reply: mpsc::UnboundedSender<BatchAnswers>,
    answers: mpsc::UnboundedReceiver<BatchAnswers>,
    /// By the number of the first request.
    batches: BTreeMap<RequestId, Batch>,
    unanswered: usize,
    unanswered_bytes: usize,
    /// Not later than the first deadline of a command that is not answered.
    alarm: Pin<Box<Sleep>>,
}

struct Batch {
    group: GroupId,
    /// In the order of their requests; none once answered.
    commands: Vec<Option<Pending>>,
    unanswered: usize,
    /// When they came, if it is measured how long they take.
    begun: Option<std::time::Instant>,
    /// Unregisters the waiters when dropped.
    _waiting: Waiting,
}

struct Pending {
    sequence: u64,
    bytes: usize,
    deadline: Instant,
    span: Option<Span>,
    /// Dropped once the command is answered, or given up.
    followed: Option<Followed>,
}

impl Batches {
    /// Of one client.
    #[must_use]
    pub fn new(requests: Arc<Requests>) -> Self {
        let (reply, answers) = mpsc::unbounded_channel();
        Self {
            requests,
            trace: None,
            reply,
            answers,
            batches: BTreeMap::new(),
            unanswered: 0,
            unanswered_bytes: 0,
            alarm: Box::pin(sleep(LOOK_AGAIN)),
        }
    }

    /// The same, where each command without a span is a part of this trace.
    #[must_use]
    pub fn in_trace(self, trace: Option<TraceContext>) -> Self {
        Self { trace, ..self }
    }

    /// How many commands are not answered.
    #[must_use]
    pub fn unanswered(&self) -> usize {
        self.unanswered
    }

    /// How many bytes they have.
    #[must_use]
    pub fn unanswered_bytes(&self) -> usize {
        self.unanswered_bytes
    }

    /// Hands commands on to their group, which gets them in this order, and does not wait. Returns those that
    /// are refused at once; behind one that is beyond its tenant's rate, none is taken.
    pub fn submit(&mut self, group: GroupId, mut commands: Vec<BatchedCommand>) -> Vec<BatchedOutcome> {
        if let Err(error) = refuse_catalog(group) {
            return refuse_all(&commands, &error);
        }
        // This precedes any redirect, because a leader of an earlier release would ignore an idempotency key.
        let unavailable = commands.extract_if(.., |batched| !self.requests.is_available(&batched.command));
        let mut refused: Vec<_> = unavailable
            .map(|BatchedCommand { sequence, command, .. }| {
                (sequence, Err(RequestError::NotFinalized { feature: levels::feature(&command) }))
            })
            .collect();
        refused.append(&mut self.enqueue(group, commands, None));
        refused
    }

    /// Submits a batch of one command and waits for its outcome. The group may be the catalog.
    pub(super) async fn submit_one(
        &mut self,
        group: GroupId,
        command: Command,
        call: Deadline,
    ) -> Result<Submitted, RequestError> {
        let deadline = Instant::now() + call.remaining().min(TIMEOUT_MAX);
        let command = BatchedCommand { sequence: 0, command, deadline, span: None };
        let mut outcomes = self.enqueue(group, vec![command], Some(call));
        loop {
            match outcomes.pop() {
                Some((_, outcome)) => return outcome,
                None => outcomes = self.next().await,
            }
        }
    }

    /// Admits, meters and traces commands, and queues them for the shard. Returns those that it refuses.
    ///
    /// `call` is the deadline of a unary call, which may already have spent time resolving its group. That time counts
    /// towards the command's latency, and an expired call is refused while its outcome is still certain.
    fn enqueue(
        &mut self,
        group: GroupId,
        commands: Vec<BatchedCommand>,
        call: Option<Deadline>,
    ) -> Vec<BatchedOutcome> {
        let Requests { router, inbox, waiters, metrics, traces, .. } = &*self.requests;
        let replica = match router.replica(group) {
            Ok(replica) => replica,
            Err(error) => return refuse_all(&commands, &error),
        };
        let is_timed = metrics.of_requests && !group.is_catalog();
        let begun = is_timed.then(|| call.map_or_else(std::time::Instant::now, |call| call.started()));
        let (mut taken, mut pending, mut refused) = admit_each(&replica, commands, call);
        if taken.is_empty() {
            return refused;
        }
        if router.cluster.catalog_state().level() < Level::CALLERS {
            // Nodes of an earlier release would drop the callers. No plugin can read them yet.
            taken.iter_mut().for_each(|command| command.set_caller(None));
        }
        let waiting = waiters.wait_for_all(taken.len(), self.reply.clone());
        let first = waiting.request();
        for (request, command) in (first.0..).map(RequestId).zip(&mut pending) {
            let context = command.span.as_ref().map(Span::context).or(self.trace.as_ref()).cloned();
            command.followed = traces.follow(request, context);
        }
        // Session keep-alives arrive singly, and have their own capacity in the inbox.
        let is_keep_alive = matches!(&taken[..], [command] if command.is_sign_of_life());
        let together = Input::group(group, GroupInput::Commands { first, commands: taken });
        let tenant = replica.shared.info.name.tenant();
        let queued =
            if is_keep_alive { inbox.sign_of_life(together) } else { inbox.request(tenant, together) };
        if let Err(error) = queued {
            let error = inbox_error(error);
            refused.extend(pending.iter().map(|command| (command.sequence, Err(error.clone()))));
            return refused;
        }
        self.unanswered += pending.len();
        self.unanswered_bytes += pending.iter().map(|command| command.bytes).sum::<usize>();
        if let Some(deadline) = pending.iter().map(|command| command.deadline).min()
            && deadline < self.alarm.deadline()
        {
            self.alarm.as_mut().reset(deadline);
        }
        let unanswered = pending.len();
        let commands = pending.into_iter().map(Some).collect();
        self.batches.insert(first, Batch { group, commands, unanswered, begun, _waiting: waiting });
        refused
    }

    /// What became of commands, as soon as that is known of some. Waits for ever while there are none. This
    /// method is cancellation safe.
    pub async fn next(&mut self) -> Vec<BatchedOutcome> {
        loop {
            let mut outcomes = tokio::select! {
                biased;
                answers = self.answers.recv() => self.outcomes(answers.unwrap_or_default()),
                () = self.alarm.as_mut(), if self.unanswered > 0 => self.late(),
            };
            // Those of further entries travel along.
            while let Ok(answers) = self.answers.try_recv() {
                outcomes.append(&mut self.outcomes(answers));
            }
            if !outcomes.is_empty() {
                return outcomes;
            }
        }
    }

    fn outcomes(&mut self, answers: BatchAnswers) -> Vec<BatchedOutcome> {
        let mut outcomes = Vec::with_capacity(answers.len());
        let now = self.requests.metrics.begin();
        for (request, answer) in answers {
            let Some((first, batch)) = self.batches.range_mut(..=request).next_back() else { continue };
            let place = usize::try_from(request.0 - first.0).unwrap_or(usize::MAX);
            // Of one that was late is told already.
            let Some(command) = batch.commands.get_mut(place).and_then(Option::take) else { continue };
            let (first, group) = (*first, batch.group);
            let took = batch.begun.zip(now).map(|(begun, now)| now.saturating_duration_since(begun));
            batch.unanswered -= 1;
            if batch.unanswered == 0 {
                self.batches.remove(&first);
            }
            self.unanswered -= 1;
            self.unanswered_bytes -= command.bytes;
            let outcome = self.requests.submitted(group, command.bytes, answer);
            match (&outcome, took, command.span) {
                (Ok(_), Some(took), _) => self.requests.metrics.commands_took.note(took),
                (Err(error), _, Some(mut span)) => span.fail(error.reason()),
                (Ok(_), None, _) | (Err(_), _, None) => {}
            }
            outcomes.push((command.sequence, outcome));
        }
        outcomes
    }

    /// Gives up on commands whose time is over, and finds out when the next one's is.
    fn late(&mut self) -> Vec<BatchedOutcome> {
        let now = Instant::now();
        let (mut next, mut late) = (now + LOOK_AGAIN, Vec::new());
        for (first, batch) in &self.batches {
            for (request, command) in (first.0..).map(RequestId).zip(&batch.commands) {
                match command {
                    Some(command) if command.deadline <= now => late.push((request, Err(Unanswered::LATE))),
                    Some(command) => next = next.min(command.deadline),
                    None => {}
                }
            }
        }
        self.alarm.as_mut().reset(next);
        self.outcomes(late)
    }
}

/// The commands that the group takes, what is known of each of them, and those that are refused.
fn admit_each(
    replica: &LocalReplica,
    commands: Vec<BatchedCommand>,
    call: Option<Deadline>,
) -> (Vec<Command>, Vec<Pending>, Vec<BatchedOutcome>) {
    let (mut taken, mut pending) = (Vec::with_capacity(commands.len()), Vec::with_capacity(commands.len()));
    let (mut refused, mut rate) = (Vec::new(), Ok(()));
    for BatchedCommand { sequence, command, deadline, span } in commands {
        let admitted = admit(&replica.shared, &command).and_then(|()| {
            if rate.is_ok() {
                rate = meter(&replica.shared, &command);
            }
            rate.clone()
        });
        match admitted.and_then(|()| call.map_or(Ok(()), refuse_expired)) {
            Ok(()) => {
                let bytes = command.size();
                pending.push(Pending { sequence, bytes, deadline, span, followed: None });
                taken.push(command);
            }
            Err(error) => refused.push((sequence, Err(error))),
        }
    }
    (taken, pending, refused)
}

/// Refuses what the group would not take.
fn admit(replica: &ReplicaShared, command: &Command) -> Result<(), RequestError> {
    let (group, bytes) = (replica.group, command.size());
    let bytes_max = usize::try_from(replica.command_bytes_max.load(Ordering::Relaxed)).unwrap_or(usize::MAX);
    if bytes > bytes_max {
        return Err(RequestError::CommandTooLarge { group, bytes, bytes_max });
    }
    // What is on its way already is refused where it stands in the log. A command with a ticket or a key may have
    // been applied before, and consumers keep working in a frozen group.
    if !command.has_session() && replica.frozen.load(Ordering::Relaxed) && replica.leads() {
        return Err(RequestError::GroupFrozen { name: replica.info.name.clone() });
    }
    Ok(())
}

/// Counts a command for its tenant, or refuses it when that has used what it may in a second. Signs of life
/// of sessions are never refused. Nor is releasing events, which producers that retry on a full stream would starve.
/// What a replica that does not lead is given goes no further.
fn meter(replica: &ReplicaShared, command: &Command) -> Result<(), RequestError> {
    if !replica.leads() {
        return Ok(());
    }
    let frees_events = matches!(command, Command::Consumer(consumer) if !matches!(consumer.change, ConsumerChange::Create { .. }));
    if command.is_sign_of_life() || frees_events {
        replica.meter.charge_commands(1);
        return Ok(());
    }
    replica.meter.take_command(clock::monotonic).map_err(|exceeded| rate_exceeded(replica, exceeded))
}

fn refuse_expired(call: Deadline) -> Result<(), RequestError> {
    if call.remaining().is_zero() {
        let what = "the command to be admitted".to_owned();
        return Err(RequestError::DeadlineExceeded { what, waited: call.waited() });
    }
    Ok(())
}

fn refuse_all(commands: &[BatchedCommand], error: &RequestError) -> Vec<BatchedOutcome> {
    commands.iter().map(|command| (command.sequence, Err(error.clone()))).collect()
}
