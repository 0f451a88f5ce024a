//! Tracks a client's pending pushes until it acknowledges them. Each subject has one entry, however often it
//! changes, so a slow client costs little memory and receives the latest state.

use nacos_rules::config::ConfigName;
use nacos_rules::naming::ServiceName;
use std::collections::BTreeMap;

/// The service or configuration that a push is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    Service(ServiceName),
    Config(ConfigName),
}

/// A push is dropped after this many unacknowledged attempts. Clients also poll every few minutes.
const TRIES_MAX: u32 = 50;
/// How long to wait for an acknowledgment before a push is resent.
const SERVICE_PATIENCE_MS: u64 = 6_000;
const CONFIG_PATIENCE_MS: u64 = 5_000;
/// Added to the timeout on each retry, because a client that stopped listening to a configuration never
/// acknowledges.
const CONFIG_PATIENCE_STEP_MS: u64 = 2_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Push {
    due_ms: u64,
    tries: u32,
    /// The ID of the request that awaits an acknowledgment.
    request: Option<u64>,
}

/// The unacknowledged pushes of one client.
#[derive(Debug, Default)]
pub(crate) struct Pushes {
    waiting: BTreeMap<Subject, Push>,
    last_request: u64,
}

impl Pushes {
    /// Schedules a push about `subject`, superseding any earlier push about it.
    pub(crate) fn has_changed(&mut self, subject: Subject, due_ms: u64) {
        let push = self.waiting.entry(subject).or_insert(Push { due_ms, tries: 0, request: None });
        // An unsent push keeps its earlier due time, because it will carry this change too.
        let due_ms = if push.request.is_none() { push.due_ms.min(due_ms) } else { due_ms };
        *push = Push { due_ms, tries: 0, request: None };
    }

    pub(crate) fn forget(&mut self, subject: &Subject) {
        self.waiting.remove(subject);
    }

    pub(crate) fn next_ms(&self) -> Option<u64> {
        self.waiting.values().map(|push| push.due_ms).min()
    }

    /// Returns the request ID and subject of each push that is due, and schedules its retry.
    pub(crate) fn take_due(&mut self, now_ms: u64) -> Vec<(u64, Subject)> {
        self.waiting.retain(|_, push| push.due_ms > now_ms || push.tries < TRIES_MAX);
        let mut due = Vec::new();
        for (subject, push) in self.waiting.iter_mut().filter(|(_, push)| push.due_ms <= now_ms) {
            self.last_request += 1;
            let patience_ms = match subject {
                Subject::Service(_) => SERVICE_PATIENCE_MS,
                Subject::Config(_) => CONFIG_PATIENCE_MS + CONFIG_PATIENCE_STEP_MS * u64::from(push.tries),
            };
            let request = Some(self.last_request);
            *push = Push { due_ms: now_ms + patience_ms, tries: push.tries + 1, request };
            due.push((self.last_request, subject.clone()));
        }
        due
    }

    /// Completes the push that was last sent as `request_id`. An acknowledgment of a superseded request is
    /// ignored.
    pub(crate) fn answered(&mut self, request: u64) {
        self.waiting.retain(|_, push| push.request != Some(request));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(name: &str) -> Subject {
        let (namespace, group) = ("public".to_owned(), "g".to_owned());
        Subject::Config(ConfigName { namespace, group, data_id: name.to_owned() })
    }

    #[test]
    fn a_push_is_repeated_until_it_is_answered() {
        let mut pushes = Pushes::default();
        pushes.has_changed(config("a"), 100);
        pushes.has_changed(config("a"), 200);
        assert_eq!(pushes.next_ms(), Some(100));
        assert!(pushes.take_due(99).is_empty());
        assert_eq!(pushes.take_due(100), [(1, config("a"))]);
        assert_eq!(pushes.next_ms(), Some(5_100));
        assert_eq!(pushes.take_due(5_100), [(2, config("a"))]);
        pushes.answered(1);
        assert_eq!(pushes.next_ms(), Some(12_100), "the acknowledgment is for a superseded request");
        pushes.answered(2);
        assert_eq!(pushes.next_ms(), None);
    }

    #[test]
    fn what_changes_while_an_answer_is_awaited_is_told_at_once() {
        let mut pushes = Pushes::default();
        pushes.has_changed(config("a"), 0);
        assert_eq!(pushes.take_due(0).len(), 1);
        pushes.has_changed(config("a"), 50);
        pushes.answered(1);
        assert_eq!(pushes.take_due(50), [(2, config("a"))]);
    }

    #[test]
    fn whoever_never_answers_is_told_no_more() {
        let mut pushes = Pushes::default();
        pushes.has_changed(config("a"), 0);
        let mut told = 0;
        while let Some(next_ms) = pushes.next_ms() {
            told += pushes.take_due(next_ms).len();
        }
        assert_eq!(told, 50);
    }
}
