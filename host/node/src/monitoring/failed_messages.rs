//! Reports the messages and HTTP calls that have recently failed. They have left the outbox, so no backlog shows them.

use super::{ClusterFacts, Condition, Problem};
use quorate_replica::{
    Command, MessageAction, MessageAnswer, OutcomeKind, Receipt,
    ports::{Call, Outcome},
};
use quorate_types::{Destination, GroupName};
use std::collections::BTreeMap;

/// How long failures are reported after the last one. It equals the window of their alert.
const REPORTED_FOR_MS: u64 = 600_000;
/// The maximum number of pairs of a destination and an outcome that a replica tracks.
const TRACKED_PAIRS_MAX: usize = 16;

/// Returns the answers among an entry's commands that have ended their messages, given the commands' results.
///
/// An answer with a tag counts when its callback succeeds. One without a tag has the same result when it is
/// repeated after a timeout, and then counts twice.
pub fn logged_answers<'a>(
    commands: &'a [Command],
    calls: &'a [Call],
) -> impl Iterator<Item = &'a MessageAnswer> {
    commands.iter().zip(calls).filter_map(|(command, call)| {
        let MessageAction::Answer(answer) = command.message_action()? else { return None };
        let is_logged = match call.outcome {
            Outcome::Reply(_) => true,
            Outcome::Message(Receipt::Done) => answer.tag.is_empty(),
            _ => false,
        };
        is_logged.then_some(answer)
    })
}

/// The messages to one destination that have ended with one outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedMessages {
    pub destination: String,
    pub outcome: OutcomeKind,
    pub count: u64,
}

impl FailedMessages {
    pub const OUTCOMES: [OutcomeKind; 3] = [OutcomeKind::Unknown, OutcomeKind::Trapped, OutcomeKind::Refused];

    /// The text names the destination, which is a validated name that operators also see in the outbox.
    pub(super) fn problem(&self, sender: &GroupName) -> Problem {
        let Self { destination, outcome, count } = self;
        let parsed = Destination::parse(destination);
        let receiver = match parsed {
            Ok(Destination::Endpoint(name) | Destination::Group { tenant: None, name }) => {
                format!("{}/{name}", sender.tenant())
            }
            _ => destination.clone(),
        };
        let is_call = matches!(parsed, Ok(Destination::Endpoint(_)));
        let action = match outcome {
            OutcomeKind::Trapped => format!("Find the cause with `quorate group logs {receiver} --traps`."),
            OutcomeKind::Refused => {
                format!("Find out why the receiver cannot send with `quorate group outbox {receiver}`.")
            }
            _ if is_call => format!(
                "Check at the server whether each call took effect. Unless it was dropped, the log of the gateway \
                 that serves {receiver} has the cause and the idempotency key."
            ),
            _ => format!("Check in {receiver} whether each message ran."),
        };
        let (noun, plural) = (if is_call { "call" } else { "message" }, if *count == 1 { "" } else { "s" });
        let text = format!(
            "Group {sender} has {count} recent {noun}{plural} to {destination} with the outcome {}.",
            outcome.name()
        );
        let remedy = format!(
            "{action} This problem ends {} minutes after the last such outcome.",
            REPORTED_FOR_MS / 60_000
        );
        Problem {
            group: Some(sender.clone()),
            tenant: Some(sender.tenant().to_owned()),
            ..Problem::new("messages_failed", text, remedy)
        }
    }
}

/// The failures that one replica has applied, each with the log time at which its report ends, earliest first.
#[derive(Clone, Debug, Default)]
pub struct RecentFailures(Vec<(u64, FailedMessages)>);

impl RecentFailures {
    pub fn record(&mut self, answer: &MessageAnswer, time_ms: u64) {
        let (destination, outcome) = (&answer.destination, answer.kind());
        if !FailedMessages::OUTCOMES.contains(&outcome) {
            return;
        }
        self.0.retain(|(end_ms, _)| time_ms < *end_ms);
        let earlier = self
            .0
            .iter()
            .position(|(_, failed)| failed.destination == *destination && failed.outcome == outcome);
        let count = earlier.map_or(0, |index| self.0.remove(index).1.count) + 1;
        if self.0.len() == TRACKED_PAIRS_MAX {
            self.0.remove(0);
        }
        let failed = FailedMessages { destination: destination.clone(), outcome, count };
        self.0.push((time_ms.saturating_add(REPORTED_FOR_MS), failed));
    }

    #[must_use]
    pub fn report(&self, wall_ms: u64) -> Vec<FailedMessages> {
        self.0.iter().filter(|(end_ms, _)| wall_ms < *end_ms).map(|(_, failed)| failed.clone()).collect()
    }
}

impl<'a> ClusterFacts<'a> {
    /// Returns the recent failures in the selected tenants. The highest count wins, because a restart resets a replica's.
    pub(super) fn failed_messages(&self, is_selected: impl Fn(&str) -> bool) -> Vec<Condition<'a>> {
        let mut highest = BTreeMap::new();
        for (group, report) in self.observations.reports.values().flatten() {
            for failed in &report.failed_messages {
                let known = highest.entry((*group, &failed.destination, failed.outcome)).or_insert(failed);
                if failed.count > known.count {
                    *known = failed;
                }
            }
        }
        let conditions = highest.into_iter().filter_map(|((group, ..), failed)| {
            let group = self.state.group(group).filter(|group| group.phase.is_active())?;
            is_selected(group.name.tenant()).then_some(Condition::MessagesFailed(&group.name, failed))
        });
        conditions.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_bounded_and_reported_until_they_have_stopped() {
        let answer = |destination: &str, kind: OutcomeKind| MessageAnswer {
            destination: destination.to_owned(),
            kind: kind.into(),
            ..MessageAnswer::default()
        };
        let mut recent = RecentFailures::default();
        for (time_ms, kind) in [(0, OutcomeKind::Trapped), (1, OutcomeKind::Trapped), (2, OutcomeKind::Reply)]
        {
            recent.record(&answer("stock", kind), time_ms);
        }
        let problem = recent.report(REPORTED_FOR_MS)[0].problem(&"a/b".parse().unwrap());
        assert_eq!(problem.text, "Group a/b has 2 recent messages to stock with the outcome trapped.");
        assert!(problem.remedy.contains("`quorate group logs a/stock --traps`"));
        assert_eq!(recent.report(REPORTED_FOR_MS + 1), []);
        (0..100).for_each(|name| recent.record(&answer(&name.to_string(), OutcomeKind::Unknown), 3));
        assert_eq!(recent.report(3).len(), TRACKED_PAIRS_MAX);
    }
}
