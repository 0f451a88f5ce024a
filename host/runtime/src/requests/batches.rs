//! Tracks the pending commands of one stream, which share a reply channel and a timer.

use super::{
    Requests,
    admission::{Batch, refuse_all},
    levels, refuse_catalog,
};
use crate::{RequestError, traces::Span, view::AppliedCommand, waiters::BatchAnswers};
use quorate_consensus::{Command, RequestId};
use quorate_node::requests::Unanswered;
use quorate_types::{GroupId, TraceContext};
use std::{collections::BTreeMap, pin::Pin, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    time::{Instant, Sleep, sleep},
};

/// The timer interval while no command is pending.
const IDLE_TIMER_INTERVAL: Duration = Duration::from_secs(3600);

/// One command of a batch.
#[derive(Debug)]
pub struct BatchedCommand {
    /// The caller's sequence number for the command, which is returned with its outcome.
    pub sequence: u64,
    pub command: Command,
    /// When the command times out.
    pub deadline: Instant,
    /// The command's tracing span.
    pub span: Option<Span>,
}

/// A command's sequence number and its outcome.
pub type BatchedOutcome = (u64, Result<AppliedCommand, RequestError>);

/// The unanswered commands of one client. Dropping this discards their outcomes, but does not cancel the
/// commands.
pub struct Batches {
    requests: Arc<Requests>,
    /// The trace for commands that have no span of their own.
    trace: Option<TraceContext>,
    reply: mpsc::UnboundedSender<BatchAnswers>,
    answers: mpsc::UnboundedReceiver<BatchAnswers>,
    /// Keyed by the ID of each batch's first request.
    batches: BTreeMap<RequestId, Batch>,
    unanswered: usize,
    unanswered_bytes: usize,
    /// Fires no later than the earliest deadline of an unanswered command.
    deadline_timer: Pin<Box<Sleep>>,
}

impl Batches {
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
            deadline_timer: Box::pin(sleep(IDLE_TIMER_INTERVAL)),
        }
    }

    /// Sets the trace for commands that have no span of their own.
    #[must_use]
    pub fn with_trace(self, trace: Option<TraceContext>) -> Self {
        Self { trace, ..self }
    }

    /// Returns the number of unanswered commands.
    #[must_use]
    pub fn unanswered(&self) -> usize {
        self.unanswered
    }

    /// Returns the total size of the unanswered commands.
    #[must_use]
    pub fn unanswered_bytes(&self) -> usize {
        self.unanswered_bytes
    }

    /// Queues commands for their group in order, without waiting. Returns the commands that are refused
    /// immediately. Once a command exceeds its tenant's rate limit, all later commands are refused too.
    pub fn submit(&mut self, group: GroupId, mut commands: Vec<BatchedCommand>) -> Vec<BatchedOutcome> {
        if let Err(error) = refuse_catalog(group) {
            return refuse_all(&commands, &error);
        }
        // Refuse commands that not all nodes support yet before redirecting them to the leader, because a
        // leader that runs an earlier release would ignore an idempotency key.
        let unavailable = commands.extract_if(.., |batched| !self.requests.is_available(&batched.command));
        let mut refused: Vec<_> = unavailable
            .map(|BatchedCommand { sequence, command, .. }| {
                (sequence, Err(RequestError::NotFinalized { feature: levels::feature(&command) }))
            })
            .collect();
        let wait = |count| self.requests.waiters.register_batch(count, self.reply.clone());
        let (queued, not_admitted) = self.requests.enqueue(group, commands, None, self.trace.as_ref(), wait);
        refused.extend(not_admitted);
        if let Some(batch) = queued {
            self.track(batch);
        }
        refused
    }

    /// Submits commands to `group`, the range (shard) that routing selected for them. If routing failed,
    /// refuses them all with its error.
    pub fn submit_run(
        &mut self,
        group: Result<GroupId, RequestError>,
        commands: Vec<BatchedCommand>,
    ) -> Vec<BatchedOutcome> {
        match group {
            Ok(group) => self.submit(group, commands),
            Err(error) => refuse_all(&commands, &error),
        }
    }

    fn track(&mut self, batch: Batch) {
        let pending = || batch.commands.iter().flatten();
        self.unanswered += batch.unanswered;
        self.unanswered_bytes += pending().map(|command| command.bytes).sum::<usize>();
        if let Some(deadline) = pending().map(|command| command.deadline).min()
            && deadline < self.deadline_timer.deadline()
        {
            self.deadline_timer.as_mut().reset(deadline);
        }
        self.batches.insert(batch.registration.request(), batch);
    }

    /// Waits until at least one command has an outcome, and returns all available outcomes. Never completes
    /// while no command is pending. Cancellation safe.
    pub async fn next(&mut self) -> Vec<BatchedOutcome> {
        loop {
            let mut outcomes = tokio::select! {
                biased;
                answers = self.answers.recv() => self.complete_commands(answers.unwrap_or_default()),
                () = self.deadline_timer.as_mut(), if self.unanswered > 0 => self.expire_commands(),
            };
            // Also collect the answers of further entries that have already arrived.
            while let Ok(answers) = self.answers.try_recv() {
                outcomes.append(&mut self.complete_commands(answers));
            }
            if !outcomes.is_empty() {
                return outcomes;
            }
        }
    }

    fn complete_commands(&mut self, answers: BatchAnswers) -> Vec<BatchedOutcome> {
        let mut outcomes = Vec::with_capacity(answers.len());
        let now = self.requests.metrics.start_timer();
        for (request, answer) in answers {
            let Some((first, batch)) = self.batches.range_mut(..=request).next_back() else { continue };
            let offset = usize::try_from(request.0 - first.0).unwrap_or(usize::MAX);
            // A timed-out command has already been answered.
            let Some(command) = batch.commands.get_mut(offset).and_then(Option::take) else { continue };
            let (first, group) = (*first, batch.group);
            let latency = batch.started.zip(now).map(|(started, now)| now.saturating_duration_since(started));
            if let (Some(latency), Ok(_)) = (latency, &answer) {
                batch.counters.command_latency.record(latency);
            }
            batch.unanswered -= 1;
            if batch.unanswered == 0 {
                self.batches.remove(&first);
            }
            self.unanswered -= 1;
            self.unanswered_bytes -= command.bytes;
            let outcome = self.requests.command_result(group, command.bytes, answer);
            match (&outcome, latency, command.span) {
                (Ok(_), Some(latency), _) => self.requests.metrics.command_latency.record(latency),
                (Err(error), _, Some(mut span)) => span.set_error(error.reason()),
                (Ok(_), None, _) | (Err(_), _, None) => {}
            }
            outcomes.push((command.sequence, outcome));
        }
        outcomes
    }

    /// Times out the commands whose deadline has passed, and resets the timer to the next deadline.
    fn expire_commands(&mut self) -> Vec<BatchedOutcome> {
        let now = Instant::now();
        let (mut next_deadline, mut expired) = (now + IDLE_TIMER_INTERVAL, Vec::new());
        for (first, batch) in &self.batches {
            for (request, command) in (first.0..).map(RequestId).zip(&batch.commands) {
                match command {
                    Some(command) if command.deadline <= now => {
                        expired.push((request, Err(Unanswered::TIMED_OUT)));
                    }
                    Some(command) => next_deadline = next_deadline.min(command.deadline),
                    None => {}
                }
            }
        }
        self.deadline_timer.as_mut().reset(next_deadline);
        self.complete_commands(expired)
    }
}
