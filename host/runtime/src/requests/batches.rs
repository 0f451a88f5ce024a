//! The pending commands of one stream, which share a reply channel and a timer.

use super::{
    Requests,
    admission::{Batch, refuse_all},
    levels, refuse_catalog,
};
use crate::{RequestError, traces::Span, view::Submitted, waiters::BatchAnswers};
use quorate_consensus::{Command, RequestId};
use quorate_node::requests::Unanswered;
use quorate_types::{GroupId, TraceContext};
use std::{collections::BTreeMap, pin::Pin, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    time::{Instant, Sleep, sleep},
};

/// The time until the deadlines are looked at while there is none.
const LOOK_AGAIN: Duration = Duration::from_secs(3600);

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
        let wait = |count| self.requests.waiters.wait_for_all(count, self.reply.clone());
        let (queued, not_admitted) = self.requests.enqueue(group, commands, None, self.trace.as_ref(), wait);
        refused.extend(not_admitted);
        if let Some(batch) = queued {
            self.track(batch);
        }
        refused
    }

    /// Submits commands to the range that was selected for them, or refuses them with the error of that selection.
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
            && deadline < self.alarm.deadline()
        {
            self.alarm.as_mut().reset(deadline);
        }
        self.batches.insert(batch.waiting.request(), batch);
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
            if let (Some(took), Ok(_)) = (took, &answer) {
                batch.counters.command_latency.note(took);
            }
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
