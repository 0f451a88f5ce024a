//! Compares the results of a step's calls with the expected ones.

use crate::{Expected, MessagePattern, data::DisplayBytes, script::ExpectedOutcome, typed};
use bytes::Bytes;
use quorate_replica::ports::{Call, LogLine, Outcome};
use std::fmt::{Display, Write as _};

/// The error describes a mismatch.
pub(crate) type CheckResult = Result<(), String>;

pub(crate) fn check_calls(expected: &Expected, calls: &[Call]) -> CheckResult {
    check_outcomes(expected, calls)?;
    check_effects(expected, calls)
}

pub(crate) fn check_outcomes(expected: &Expected, calls: &[Call]) -> CheckResult {
    if let Some(outcomes) = &expected.outcomes {
        if outcomes.len() != calls.len() {
            return Err(format!("expected {} answers, found {}", outcomes.len(), calls.len()));
        }
        for (index, (outcome, call)) in outcomes.iter().zip(calls).enumerate() {
            let prefix = if calls.len() == 1 { String::new() } else { format!("call {}: ", index + 1) };
            check_outcome(outcome, call).map_err(|reason| format!("{prefix}{reason}"))?;
        }
    } else if let Some(call) = calls.iter().find(|call| matches!(call.outcome, Outcome::Trapped(_))) {
        // A trap fails the step unless the script explicitly expects it.
        return Err(format!("found {}{}", describe_outcome(&call.outcome), format_logs(&call.logs)));
    }
    Ok(())
}

/// Checks the events, messages and log lines.
pub(crate) fn check_effects(expected: &Expected, calls: &[Call]) -> CheckResult {
    let events: Vec<Bytes> = calls
        .iter()
        .flat_map(|call| &call.events)
        .map(|event| [event.topic.as_bytes(), b" ", &event.payload].concat().into())
        .collect();
    check_list("emits", expected.events.as_deref(), &events)?;
    check_sends(expected, calls)?;
    check_logs(expected, calls.iter().flat_map(|call| &call.logs))
}

fn check_outcome(expected_outcome: &ExpectedOutcome, call: &Call) -> CheckResult {
    let is_match = match (expected_outcome, &call.outcome) {
        (ExpectedOutcome::Reply(expected), Outcome::Reply(actual))
        | (ExpectedOutcome::Rejected(expected), Outcome::Rejection(actual)) => expected == actual,
        (ExpectedOutcome::Result(expected), Outcome::Reply(actual)) => typed::has_result(actual, expected),
        (ExpectedOutcome::Code(expected), Outcome::Rejection(actual)) => typed::has_code(actual, expected),
        (ExpectedOutcome::Trapped(text), Outcome::Trapped(trap)) => {
            // The indented lines name the method and its functions, and would match whatever the cause.
            let message = trap.to_string();
            message.split("\n    ").next().is_some_and(|cause| cause.contains(text))
                || call.logs.iter().any(|line| line.message.contains(text))
        }
        _ => false,
    };
    if is_match {
        return Ok(());
    }
    let expected = match expected_outcome {
        ExpectedOutcome::Reply(bytes) => format!("the reply {}", DisplayBytes(bytes)),
        ExpectedOutcome::Rejected(bytes) => format!("the rejection {}", DisplayBytes(bytes)),
        ExpectedOutcome::Result(value) => {
            format!("the result {}", DisplayBytes(value.to_string().as_bytes()))
        }
        ExpectedOutcome::Code(code) => format!("a rejection with the code {code:?}"),
        ExpectedOutcome::Trapped(text) => format!("a trap containing {text:?}"),
    };
    Err(format!("expected {expected}, found {}{}", describe_outcome(&call.outcome), format_logs(&call.logs)))
}

pub(crate) fn describe_outcome(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Reply(bytes) => format!("the reply {}", DisplayBytes(bytes)),
        Outcome::Rejection(bytes) => format!("the rejection {}", DisplayBytes(bytes)),
        Outcome::Trapped(trap) => match trap.to_string().split_once('\n') {
            Some((cause, stack)) => format!("a trap ({cause})\n{stack}"),
            None => format!("a trap ({trap})"),
        },
        Outcome::Frozen => "no reply (the group is frozen)".to_owned(),
        Outcome::Message(receipt) => format!("no reply ({receipt:?})"),
        Outcome::Retention(result) => format!("no reply ({result:?})"),
        Outcome::Range(refusal) => format!("no reply ({refusal})"),
        Outcome::Full => "no reply (the group is full)".to_owned(),
        Outcome::Session(_) => "no reply (a session outcome)".to_owned(),
    }
}

/// Formats log lines for a failure message. They usually contain a panic's message.
pub(crate) fn format_logs(logs: &[LogLine]) -> String {
    logs.iter().fold(String::new(), |mut text, line| {
        // Writing to a string cannot fail.
        let _ = write!(text, "\n    {line}");
        text
    })
}

pub(crate) fn check_logs<'a>(expected: &Expected, logs: impl Iterator<Item = &'a LogLine>) -> CheckResult {
    let expected_lines: Option<Vec<Bytes>> =
        expected.logs.as_ref().map(|lines| lines.iter().map(|line| line.clone().into()).collect());
    let actual: Vec<Bytes> = logs.map(|line| line.to_string().into()).collect();
    check_list("logs", expected_lines.as_deref(), &actual)
}

pub(crate) fn check_list(verb: &str, expected: Option<&[Bytes]>, actual: &[Bytes]) -> CheckResult {
    let Some(expected) = expected else { return Ok(()) };
    if expected == actual {
        return Ok(());
    }
    let [expected, actual] =
        [expected, actual].map(|items| list(items.iter().map(|bytes| DisplayBytes(bytes))));
    Err(format!("expected that the plugin {verb} {expected}, found {actual}"))
}

fn check_sends(expected: &Expected, calls: &[Call]) -> CheckResult {
    let Some(patterns) = &expected.sends else { return Ok(()) };
    let sent: Vec<_> = calls.iter().flat_map(|call| &call.messages).collect();
    if patterns.len() == sent.len() && patterns.iter().zip(&sent).all(|(pattern, sent)| pattern.matches(sent))
    {
        return Ok(());
    }
    let actual = list(sent.into_iter().map(MessagePattern::from));
    Err(format!("expected that the plugin sends {}, found {actual}", list(patterns)))
}

pub(crate) fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if items.is_empty() { "nothing".to_owned() } else { items.join(", ") }
}
