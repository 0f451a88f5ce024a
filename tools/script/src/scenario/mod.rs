//! Holds the state of one case or seed: its groups, and what their clients and endpoints have seen.

mod calls;
mod changes;
mod invariants;
mod messages;
mod tables;
mod timers;
mod violation;

pub(crate) use calls::SuccessfulCall;
pub(crate) use changes::{ChangedRow, SeenStores};
pub(crate) use tables::{Layouts, description_of};
pub(crate) use violation::StepError;
pub use violation::{Violation, ViolationKind};

use crate::checks::{describe_outcome, format_logs};
use crate::{Action, Expected, GroupSetup, PluginUnderTest, ReshardingError, Script, ScriptGroups};
use crate::{runner::StepOutput, script::When};
use messages::MessageId;
use quorate_replica::ports::{Call, Event, Outcome};
use quorate_replica::{MessageOutcome, ReplicaFault};
use quorate_types::Caller;
use serde_json::Value;
use std::collections::BTreeMap;

/// The outcome of a successful call in an [`Observation`].
pub(crate) const OK: &str = "ok";

/// A call that an action caused.
pub(crate) struct Observation {
    /// `GROUP.METHOD` or `endpoint:NAME`.
    pub(crate) subject: String,
    /// [`OK`], a rejection's code, an HTTP status, or the name of another outcome.
    pub(crate) outcome: String,
    /// The result or the message of a rejection, and the input if the step does not show it.
    pub(crate) detail: String,
    pub(crate) time_ms: u64,
}

pub(crate) struct Scenario<'a> {
    script: &'a Script,
    subject: &'a PluginUnderTest,
    pub(crate) groups: ScriptGroups,
    pub(crate) output: StepOutput,
    pub(crate) observations: Vec<Observation>,
    pub(crate) caller: Option<Caller>,
    /// The end user of the current step, who replaces `caller`.
    pub(crate) user: Option<Caller>,
    /// The successful typed calls of clients, in order.
    pub(crate) calls: Vec<SuccessfulCall>,
    /// The emitted events, each with its group.
    pub(crate) events: Vec<(usize, Event)>,
    /// The requests that each endpoint has executed.
    requests: BTreeMap<String, Vec<Value>>,
    /// The first outcome for each endpoint and idempotency key that a plugin has chosen.
    keyed_outcomes: BTreeMap<(String, String), MessageOutcome>,
    /// The outcomes that the senders have not logged yet.
    received: BTreeMap<MessageId, MessageOutcome>,
    /// The latest rejection of a timer in each group.
    timer_rejections: BTreeMap<usize, String>,
}

impl<'a> Scenario<'a> {
    pub(crate) fn new(
        script: &'a Script,
        subject: &'a PluginUnderTest,
        setups: &[GroupSetup],
    ) -> Result<Self, ReplicaFault> {
        Ok(Self {
            script,
            subject,
            groups: ScriptGroups::new(setups)?,
            output: StepOutput::default(),
            observations: Vec::new(),
            caller: None,
            user: None,
            calls: Vec::new(),
            events: Vec::new(),
            requests: BTreeMap::new(),
            keyed_outcomes: BTreeMap::new(),
            received: BTreeMap::new(),
            timer_rejections: BTreeMap::new(),
        })
    }

    /// Returns a group's name without its tenant.
    pub(crate) fn name(&self, group: usize) -> &'a str {
        self.script.groups[group].info.name.name()
    }

    /// Performs an action, and returns the calls to which the step's assertions apply.
    pub(crate) fn act(
        &mut self,
        group: usize,
        action: &Action,
        expected: &Expected,
    ) -> Result<Vec<Call>, StepError> {
        let name = self.name(group);
        let resharding_error = |error| match error {
            ReshardingError::Plugin(reason) => {
                ViolationKind::Resharding.error(name, format!("{name} failed to move keys: {reason}"))
            }
            ReshardingError::Host(fault) => fault.into(),
        };
        match action {
            Action::Call(calls) => return self.call(group, calls, expected),
            Action::Message { fate, pattern, skip, response } => {
                let eligible = self.eligible(group, *fate).into_iter();
                if let Some(message) =
                    eligible.filter(|message| pattern.matches(&message.pending.sent)).nth(*skip)
                {
                    self.advance(&message, *fate, response.as_deref())?;
                }
            }
            Action::Run(milliseconds) => self.run_timers(*milliseconds)?,
            Action::Stall(milliseconds) => self.groups.stall(*milliseconds),
            Action::Fire(key) => self.fire_owner(group, key)?,
            Action::Split(key) => self.groups.group(group).split_at(key).map_err(resharding_error)?,
            Action::Merge(key) => self.groups.group(group).merge(key).map_err(resharding_error)?,
            Action::Upgrade(path) => {
                let plugin = self.script.plugin(&self.script.groups[group], path.as_ref(), self.subject)?;
                if let Some(reason) = self.groups.group(group).upgrade(plugin)? {
                    return Err(
                        ViolationKind::Upgrade.error(name, format!("{name} failed to upgrade: {reason}"))
                    );
                }
            }
            Action::Check => self.check_invariants(When::Always)?,
            Action::Settle(milliseconds) => {
                self.settle(*milliseconds)?;
                self.check_invariants(When::Settled)?;
            }
        }
        Ok(Vec::new())
    }

    /// Takes the events of all ranges. It must run before each step, which keeps the events of a moved key in order.
    pub(crate) fn collect_events(&mut self) {
        for group in 0..self.script.groups.len() {
            for range in self.groups.group(group).ranges() {
                self.events
                    .extend(range.events.get_or_insert_default().drain(..).map(|event| (group, event)));
            }
        }
    }

    fn note(&mut self, subject: String, outcome: &str, detail: String) {
        let time_ms = self.groups.time_ms();
        self.observations.push(Observation { subject, outcome: outcome.to_owned(), detail, time_ms });
    }

    /// Records the outcome of a call, and fails if it trapped.
    fn observe(&mut self, subject: &str, call: &Call, input: &str) -> Result<(), StepError> {
        let rejection =
            if let Outcome::Rejection(bytes) = &call.outcome { parse(bytes) } else { Value::Null };
        let (outcome, result) = match &call.outcome {
            Outcome::Reply(reply) => {
                (OK, (reply != "null").then(|| String::from_utf8_lossy(reply).into_owned()))
            }
            Outcome::Rejection(_) => (
                rejection["code"].as_str().unwrap_or("rejected"),
                rejection["message"].as_str().map(|message| format!("({message})")),
            ),
            Outcome::Trapped(_) => ("trapped", None),
            _ => ("not run", None),
        };
        self.note(
            subject.to_owned(),
            outcome,
            format!("{} {input}", result.unwrap_or_default()).trim().to_owned(),
        );
        if let Outcome::Trapped(trap) = &call.outcome {
            let message = format!("{subject} trapped: {trap}{}", format_logs(&call.logs));
            return Err(ViolationKind::Trap.error(subject, message));
        }
        Ok(())
    }
}

/// Returns `null` unless the bytes are JSON.
pub(crate) fn parse(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_default()
}

/// Describes a failed call, with the code, message and data of a typed rejection.
fn describe_failure(call: &Call) -> String {
    let rejection = if let Outcome::Rejection(bytes) = &call.outcome { parse(bytes) } else { Value::Null };
    match (rejection["code"].as_str().zip(rejection["message"].as_str()), &rejection["data"]) {
        (Some((code, message)), Value::Null) => format!("{code}: {message}"),
        (Some((code, message)), data) => format!("{code}: {message} {data}"),
        (None, _) => describe_outcome(&call.outcome) + &format_logs(&call.logs),
    }
}
