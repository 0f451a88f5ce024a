//! Tracks how long a node may keep using its copy of the tokens and permissions without confirmation from the
//! catalog's quorum.

use std::time::Duration;

/// The interval at which permissions are reconfirmed while any tokens exist.
const CONFIRM_INTERVAL: Duration = Duration::from_secs(60);
/// The minimum number of confirmation intervals within one validity period.
const CONFIRMATIONS_MIN: u32 = 4;

/// The age of a node's copy of the permissions. Times are monotonic.
#[derive(Clone, Copy, Debug)]
pub struct RightsAge {
    /// How long the permissions stay valid after a confirmation.
    kept_for: Duration,
    /// When a quorum last confirmed the permissions, or else when the node started.
    confirmed_at: Duration,
    /// Whether the permissions have been confirmed since the node started.
    is_confirmed: bool,
    /// Whether a confirmation attempt has failed since `confirmed_at`.
    is_unanswered: bool,
}

impl RightsAge {
    /// Creates the state of a node that starts now, and trusts the permissions on its disk for `valid_for`.
    #[must_use]
    pub fn new(now: Duration, kept_for: Duration) -> Self {
        Self { kept_for, confirmed_at: now, is_confirmed: false, is_unanswered: false }
    }

    /// Records that a quorum has confirmed the catalog state that this node has applied.
    pub fn confirm(&mut self, now: Duration) {
        *self = Self { confirmed_at: now, is_confirmed: true, is_unanswered: false, ..*self };
    }

    /// Records that a confirmation attempt got no answer in time.
    pub fn note_silence(&mut self) {
        self.is_unanswered = true;
    }

    /// Returns whether the permissions have been confirmed since the node started.
    #[must_use]
    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    /// Returns whether a confirmation attempt has finished since the node started, successfully or not.
    #[must_use]
    pub fn was_asked(&self) -> bool {
        self.is_confirmed || self.is_unanswered
    }

    /// Returns whether the node's copy is recent enough to authenticate tokens.
    #[must_use]
    pub fn holds(&self, now: Duration) -> bool {
        now.saturating_sub(self.confirmed_at) < self.kept_for
    }

    /// Returns whether a request with a token must wait for a confirmation first. After a failed attempt,
    /// requests are refused without waiting.
    #[must_use]
    pub fn needs_word(&self, now: Duration) -> bool {
        !self.holds(now) && !self.is_unanswered
    }

    /// Returns whether a background confirmation is due, so that requests with a token never have to wait for
    /// one.
    #[must_use]
    pub fn is_due(&self, now: Duration, has_tokens: bool) -> bool {
        let interval = CONFIRM_INTERVAL.min(self.kept_for / CONFIRMATIONS_MIN);
        !self.is_confirmed || has_tokens && now.saturating_sub(self.confirmed_at) >= interval
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hours(hours: u64) -> Duration {
        Duration::from_secs(hours * 3600)
    }

    #[test]
    fn rights_hold_for_a_time_without_word_of_the_catalog() {
        let mut age = RightsAge::new(hours(1), hours(24));
        assert!(age.is_due(hours(1), false) && !age.is_confirmed() && !age.was_asked());
        assert!(age.holds(hours(24)) && !age.holds(hours(25)));
        age.confirm(hours(24));
        assert!(age.is_confirmed() && age.holds(hours(47)) && !age.holds(hours(48)));
    }

    #[test]
    fn the_catalog_is_asked_again_while_there_are_tokens_whoever_comes_with_them() {
        let mut age = RightsAge::new(Duration::ZERO, hours(24));
        age.confirm(Duration::ZERO);
        assert!(!age.is_due(hours(9), false), "a cluster without tokens needs no reconfirmation");
        assert!(!age.is_due(Duration::from_secs(59), true) && age.is_due(Duration::from_secs(60), true));
        let mut short = RightsAge::new(Duration::ZERO, Duration::from_secs(8));
        short.confirm(Duration::ZERO);
        assert!(short.is_due(Duration::from_secs(2), true));
    }

    #[test]
    fn what_nobody_has_confirmed_for_too_long_is_asked_for_and_refused_only_without_an_answer() {
        let mut age = RightsAge::new(Duration::ZERO, hours(24));
        age.confirm(Duration::ZERO);
        assert!(!age.needs_word(hours(23)) && age.needs_word(hours(25)), "expired permissions are confirmed on demand");
        age.note_silence();
        assert!(!age.needs_word(hours(25)) && !age.holds(hours(25)) && age.is_due(hours(25), true));
        let mut alone = RightsAge::new(Duration::ZERO, hours(24));
        alone.note_silence();
        assert!(alone.was_asked() && !alone.is_confirmed() && alone.is_due(Duration::ZERO, false));
        age.confirm(hours(26));
        assert!(age.holds(hours(27)) && age.needs_word(hours(50)));
    }
}
