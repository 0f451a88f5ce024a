//! Decides whether a conflict is final, or may only mean that the server is still processing a request with the same
//! idempotency key. Servers use the same status for both, so only time tells them apart.

use reqwest::StatusCode;
use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

/// The statuses with which servers refuse a key that is in use.
const STATUSES: [StatusCode; 3] = [StatusCode::CONFLICT, StatusCode::LOCKED, StatusCode::TOO_EARLY];
/// The longest delay before a conflict is retried.
pub(super) const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);
/// How long the conflict of a possible repeat is retried, unless the endpoint's timeout is longer.
const PERIOD_MIN: Duration = Duration::from_secs(120);

struct OpenKey {
    used_at: Instant,
    is_repeated: bool,
    conflicting_since: Option<Instant>,
}

/// The idempotency keys under which the server may still be processing a request.
pub(crate) struct Conflicts {
    period: Duration,
    keys: HashMap<String, OpenKey>,
    pruned_at: Option<Instant>,
}

impl Conflicts {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self { period: timeout.max(PERIOD_MIN), keys: HashMap::new(), pruned_at: None }
    }

    /// Records the start of a request. Even a call's first attempt is a repeat if another call has the same key.
    pub(super) fn begin(&mut self, key: &str, is_first_attempt: bool, now: Instant) {
        // Calls also end at other gateways, or by a drop.
        if self.pruned_at.is_none_or(|pruned_at| now >= pruned_at + self.period) {
            self.keys.retain(|_, open| now < open.used_at + 2 * self.period);
            self.pruned_at = Some(now);
        }
        let earlier = self.keys.get(key);
        let open = OpenKey {
            used_at: now,
            is_repeated: !is_first_attempt || earlier.is_some(),
            conflicting_since: earlier.and_then(|open| open.conflicting_since).filter(|_| !is_first_attempt),
        };
        self.keys.insert(key.to_owned(), open);
    }

    /// Records a request without a final response, which the server may have begun to process.
    pub(super) fn record_failure(&mut self, key: &str) {
        if let Some(open) = self.keys.get_mut(key) {
            open.conflicting_since = None;
        }
    }

    /// Records a response, and returns whether it is the call's outcome.
    pub(super) fn settle(&mut self, key: &str, status: StatusCode, now: Instant) -> bool {
        let is_conflict = STATUSES.contains(&status);
        // Without an entry, a concurrent request has just ended.
        let Some(open) = self.keys.get_mut(key) else { return !is_conflict };
        if is_conflict && open.is_repeated {
            return now >= *open.conflicting_since.get_or_insert(now) + self.period;
        }
        self.keys.remove(key);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_final(conflicts: &mut Conflicts, is_first_attempt: bool, now: Instant) -> bool {
        conflicts.begin("key", is_first_attempt, now);
        conflicts.settle("key", StatusCode::CONFLICT, now)
    }

    #[test]
    fn conflict_of_a_repeat_is_final_only_after_a_period_without_other_failures() {
        let (conflicts, now) = (&mut Conflicts::new(Duration::ZERO), Instant::now());
        assert!(is_final(conflicts, true, now) && is_final(conflicts, true, now));
        assert!(!is_final(conflicts, false, now) && !is_final(conflicts, false, now + PERIOD_MIN / 2));
        conflicts.record_failure("key");
        assert!(!is_final(conflicts, false, now + PERIOD_MIN));
        assert!(is_final(conflicts, false, now + 2 * PERIOD_MIN));
        conflicts.begin("other", true, now + 4 * PERIOD_MIN);
        assert_eq!(conflicts.keys.len(), 1);
    }

    #[test]
    fn concurrent_calls_with_one_key_await_the_success_in_either_order() {
        for statuses in [[StatusCode::CONFLICT, StatusCode::OK], [StatusCode::OK, StatusCode::CONFLICT]] {
            let (mut conflicts, now) = (Conflicts::new(Duration::ZERO), Instant::now());
            conflicts.begin("key", true, now);
            conflicts.begin("key", true, now);
            for status in statuses {
                assert_eq!(conflicts.settle("key", status, now), status.is_success());
            }
        }
    }
}
