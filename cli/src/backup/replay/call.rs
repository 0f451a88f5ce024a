//! Formats replayed commands, timers and messages, and their results.

use super::messages::{MessageStep, SentReport};
use crate::shared::payload::Payload;
use quorate_backup::plan::format_time;
use quorate_replica::{
    Command, ConsumerChange, ConsumerCommand, Receipt,
    ports::{Call, LogLine, Outcome},
    replayer::{CallInput, ReplayedEntry},
    tables::{RetentionAnswer, SessionAnswer},
};
use quorate_types::Caller;
use serde::{Serialize, Serializer};
use serde_json::json;
use std::fmt::{self, Display, Formatter};

/// Escapes text that a client or a plugin chose, so that it cannot pose as another line of output.
pub(super) fn one_line(text: impl Display) -> String {
    Payload(text.to_string().into()).to_string().replace('\n', "\\n")
}

/// Splits the text of a trap into its message and the lines with its stack, method and table operations. The engine
/// escapes the line breaks in a plugin's text, so only its own lines follow the message.
pub(super) fn split_trace(text: &str) -> (String, Vec<String>) {
    let mut lines = text.lines();
    let message = lines.next().unwrap_or_default().to_owned();
    (message, lines.map(|line| line.trim_start().to_owned()).collect())
}

/// A position in the log, and the command, timer or operation at that position.
#[derive(Serialize)]
pub(super) struct Heading {
    pub(super) index: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    ordinal: Option<u32>,
    time_ms: u64,
    #[serde(flatten)]
    subject: Subject,
    #[serde(skip_serializing_if = "Option::is_none")]
    idempotency_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "serialize_caller")]
    caller: Option<Caller>,
}

fn serialize_caller<S: Serializer>(caller: &Option<Caller>, serializer: S) -> Result<S::Ok, S::Error> {
    let fields = |caller: &Caller| {
        let mut fields = json!({ "tenant": caller.tenant(), "name": caller.name(), "role": caller.role() });
        if let Some(claims) = caller.claims() {
            fields["claims"] = serde_json::from_str(claims).unwrap_or_else(|_| json!(claims));
        }
        fields
    };
    caller.as_ref().map(fields).serialize(serializer)
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Subject {
    Command(Payload),
    Timer(u64),
    Consumer {
        name: String,
        action: &'static str,
        #[serde(skip_serializing_if = "Option::is_none")]
        cursor: Option<String>,
    },
    /// The name `message` is taken by the outcome's text.
    MessageStep(MessageStep),
    Description(String),
}

impl From<&ConsumerCommand> for Subject {
    fn from(ConsumerCommand { name, change }: &ConsumerCommand) -> Self {
        let (action, cursor) = match change {
            ConsumerChange::Create { from_oldest: false } => ("create", None),
            ConsumerChange::Create { from_oldest: true } => ("create_from_oldest", None),
            ConsumerChange::Acknowledge(cursor) => ("acknowledge", Some(cursor.to_string())),
            ConsumerChange::Delete => ("delete", None),
        };
        Self::Consumer { name: name.to_string(), action, cursor }
    }
}

impl Heading {
    pub(super) fn from_call(entry: &ReplayedEntry, ordinal: u32, input: &CallInput) -> Self {
        let subject = match input {
            CallInput::Command(Command::Consumer(command)) => command.into(),
            CallInput::Command(Command::Message(command)) => Subject::MessageStep((&command.action).into()),
            CallInput::Command(command) => match command.bytes() {
                Some(bytes) => Subject::Command(Payload(bytes.clone())),
                None => Subject::Description("session request".to_owned()),
            },
            CallInput::Timer(id) => Subject::Timer(*id),
        };
        let idempotency_key = match input {
            CallInput::Command(Command::ApplyKeyed(command)) => Some(command.key.to_string()),
            _ => None,
        };
        Self {
            index: entry.entry.index,
            ordinal: Some(ordinal),
            time_ms: entry.time_ms,
            subject,
            idempotency_key,
            caller: match input {
                CallInput::Command(command) => command.caller().cloned(),
                CallInput::Timer(_) => None,
            },
        }
    }

    pub(super) fn from_entry(entry: &ReplayedEntry, description: String) -> Self {
        Self {
            index: entry.entry.index,
            ordinal: None,
            time_ms: entry.time_ms,
            subject: Subject::Description(description),
            idempotency_key: None,
            caller: None,
        }
    }
}

impl Display for Heading {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let ordinal = self.ordinal.map_or_default(|ordinal| format!(".{ordinal}"));
        write!(out, "{}{ordinal}  {}  ", self.index, format_time(self.time_ms))?;
        match &self.subject {
            Subject::Command(command) => {
                let key = self.idempotency_key.as_ref().map(|key| format!(" (idempotency key {key:?})"));
                out.write_str("command")?;
                if let Some(caller) = &self.caller {
                    write!(out, " from {:?} ({})", caller.to_string(), one_line(caller.role()))?;
                    if let Some(claims) = caller.claims() {
                        write!(out, " with the claims {}", one_line(claims))?;
                    }
                }
                write!(out, "{}: {}", key.unwrap_or_default(), one_line(command))
            }
            Subject::Consumer { name, action, cursor } => {
                write!(out, "consumer {name}: {}", action.replace('_', " "))?;
                cursor.iter().try_for_each(|cursor| write!(out, " {cursor}"))
            }
            Subject::MessageStep(step) => step.fmt(out),
            Subject::Timer(id) => write!(out, "timer {id}"),
            Subject::Description(description) => out.write_str(description),
        }
    }
}

/// An outcome, with the JSON fields of `quorate submit`.
#[derive(Serialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub(super) enum OutcomeReport {
    Reply {
        reply: Payload,
    },
    Rejection {
        rejection: Payload,
    },
    Trapped {
        trap: &'static str,
        message: String,
        /// The lines with the call's stack, method and table operations.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        trace: Vec<String>,
    },
    /// The host changed a consumer or its records of messages.
    Applied,
    /// The host answered the request itself, and the plugin's state is unchanged.
    Skipped {
        message: String,
    },
}

impl From<&Outcome> for OutcomeReport {
    fn from(outcome: &Outcome) -> Self {
        let skipped = |message: &str| Self::Skipped { message: message.to_owned() };
        match outcome {
            Outcome::Reply(reply) => Self::Reply { reply: Payload(reply.clone()) },
            Outcome::Rejection(rejection) => Self::Rejection { rejection: Payload(rejection.clone()) },
            Outcome::Trapped(trap) => {
                let (message, trace) = split_trace(&trap.message);
                Self::Trapped { trap: trap.kind.name(), message, trace }
            }
            Outcome::Range(_) => skipped("the range did not serve its routing key"),
            Outcome::Frozen => skipped("the group was frozen"),
            Outcome::Full => skipped("the tenant was at its quota"),
            Outcome::Session(SessionAnswer::Refused(refusal)) => skipped(&refusal.to_string()),
            Outcome::Session(_) => skipped("the request only updated a session"),
            Outcome::Retention(RetentionAnswer::Changed) => Self::Applied,
            Outcome::Retention(RetentionAnswer::Unchanged) => skipped("the consumer needed no change"),
            Outcome::Retention(RetentionAnswer::Refused(refusal)) => skipped(&refusal.to_string()),
            Outcome::Message(Receipt::Done) => Self::Applied,
            Outcome::Message(Receipt::Blocked(obstacle)) => skipped(&obstacle.to_string()),
            Outcome::Message(Receipt::Outcome(outcome)) => {
                skipped(&format!("the host reported the outcome `{}`", outcome.kind().name()))
            }
        }
    }
}

impl Display for OutcomeReport {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reply { reply } => write!(out, "reply: {}", one_line(reply)),
            Self::Rejection { rejection } => write!(out, "rejected: {}", one_line(rejection)),
            Self::Trapped { trap, message, trace } => {
                write!(out, "trapped ({trap}): {}", one_line(message))?;
                trace.iter().try_for_each(|line| write!(out, "\n    {}", one_line(line)))
            }
            Self::Applied => out.write_str("applied"),
            Self::Skipped { message } => write!(out, "skipped: {message}"),
        }
    }
}

/// The outcome and side effects of one plugin call.
#[derive(Serialize)]
pub(super) struct Effects {
    #[serde(flatten)]
    outcome: OutcomeReport,
    fuel: u64,
    /// The command was a retry, and its session or idempotency key supplied the earlier outcome.
    repeated: bool,
    events: Vec<EventReport>,
    timers: Vec<TimerReport>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    sends: Vec<SentReport>,
    logs: Vec<LogReport>,
}

#[derive(Serialize)]
struct EventReport {
    topic: String,
    payload: Payload,
}

#[derive(Serialize)]
struct TimerReport {
    id: u64,
    /// The timer's new deadline, or `None` if it was canceled.
    at_ms: Option<u64>,
}

#[derive(Serialize)]
pub(super) struct LogReport {
    level: String,
    message: String,
}

impl From<&LogLine> for LogReport {
    fn from(line: &LogLine) -> Self {
        Self { level: line.level.to_string(), message: line.message.clone() }
    }
}

impl Display for LogReport {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "log {}: {}", self.level, one_line(&self.message))
    }
}

impl From<&Call> for Effects {
    fn from(call: &Call) -> Self {
        let events = call.events.iter();
        let events = events.map(|event| EventReport {
            topic: event.topic.to_string(),
            payload: Payload(event.payload.clone()),
        });
        Self {
            outcome: (&call.outcome).into(),
            fuel: call.fuel_used(),
            repeated: call.duplicate_of.is_some(),
            events: events.collect(),
            timers: call.timers.iter().map(|(&id, &at_ms)| TimerReport { id, at_ms }).collect(),
            sends: call.messages.iter().map(SentReport::from).collect(),
            logs: call.logs.iter().map(LogReport::from).collect(),
        }
    }
}

impl Effects {
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = vec![self.outcome.to_string()];
        lines.extend(self.repeated.then(|| "retry: not executed again".to_owned()));
        for EventReport { topic, payload } in &self.events {
            lines.push(format!("event {}: {}", one_line(topic), one_line(payload)));
        }
        lines.extend(self.timers.iter().map(|TimerReport { id, at_ms }| match at_ms {
            Some(at_ms) => format!("timer {id}: set to {}", format_time(*at_ms)),
            None => format!("timer {id}: cancelled"),
        }));
        lines.extend(self.sends.iter().map(ToString::to_string));
        lines.extend(self.logs.iter().map(ToString::to_string));
        lines
    }
}
