//! Tracks how long a node may keep using its copy of the tokens and permissions without confirmation from the
//! catalog's quorum.

use std::time::Duration;

/// The interval at which permissions are reconfirmed while any tokens exist.
const CONFIRM_INTERVAL: Duration = Duration::from_secs(60);
/// The minimum number of confirmation intervals within one validity period.
const CONFIRMATIONS_MIN: u32 = 4;

/// The age of a node's copy of the permissions. Times are monotonic.
#[derive(Clone, Copy, Debug)]
pub struct PermissionsAge {
    /// How long the permissions stay valid after a confirmation.
    valid_for: Duration,
    /// When a quorum last confirmed the permissions, or else when the node started.
    confirmed_at: Duration,
    /// Whether the permissions have been confirmed since the node started.
    is_confirmed: bool,
    /// Whether a confirmation attempt has failed since `confirmed_at`.
    has_failed_attempt: bool,
}

impl PermissionsAge {
    /// Creates the state of a node that starts now, and trusts the permissions on its disk for `valid_for`.
    #[must_use]
    pub fn new(now: Duration, valid_for: Duration) -> Self {
        Self { valid_for, confirmed_at: now, is_confirmed: false, has_failed_attempt: false }
    }

    /// Records that a quorum has confirmed the catalog state that this node has applied.
    pub fn confirm(&mut self, now: Duration) {
        *self = Self { confirmed_at: now, is_confirmed: true, has_failed_attempt: false, ..*self };
    }

    /// Records that a confirmation attempt got no answer in time.
    pub fn record_failure(&mut self) {
        self.has_failed_attempt = true;
    }

    /// Returns whether the permissions have been confirmed since the node started.
    #[must_use]
    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    /// Returns whether a confirmation attempt has finished since the node started, successfully or not.
    #[must_use]
    pub fn has_attempted(&self) -> bool {
        self.is_confirmed || self.has_failed_attempt
    }

    /// Returns whether the node's copy is recent enough to authenticate tokens.
    #[must_use]
    pub fn is_valid(&self, now: Duration) -> bool {
        now.saturating_sub(self.confirmed_at) < self.valid_for
    }

    /// Returns whether a request with a token must wait for a confirmation first. After a failed attempt,
    /// requests are refused without waiting.
    #[must_use]
    pub fn needs_confirmation(&self, now: Duration) -> bool {
        !self.is_valid(now) && !self.has_failed_attempt
    }

    /// Returns whether a background confirmation is due, so that requests with a token never have to wait for
    /// one.
    #[must_use]
    pub fn is_refresh_due(&self, now: Duration, has_tokens: bool) -> bool {
        let interval = CONFIRM_INTERVAL.min(self.valid_for / CONFIRMATIONS_MIN);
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
    fn cached_permissions_expire_unless_a_quorum_confirms_them() {
        let mut age = PermissionsAge::new(hours(1), hours(24));
        assert!(age.is_refresh_due(hours(1), false) && !age.is_confirmed() && !age.has_attempted());
        assert!(age.is_valid(hours(24)) && !age.is_valid(hours(25)));
        age.confirm(hours(24));
        assert!(age.is_confirmed() && age.is_valid(hours(47)) && !age.is_valid(hours(48)));
    }

    #[test]
    fn cached_permissions_are_periodically_reconfirmed_while_any_tokens_exist() {
        let mut age = PermissionsAge::new(Duration::ZERO, hours(24));
        age.confirm(Duration::ZERO);
        assert!(!age.is_refresh_due(hours(9), false), "a cluster without tokens needs no reconfirmation");
        assert!(
            !age.is_refresh_due(Duration::from_secs(59), true)
                && age.is_refresh_due(Duration::from_secs(60), true)
        );
        let mut short = PermissionsAge::new(Duration::ZERO, Duration::from_secs(8));
        short.confirm(Duration::ZERO);
        assert!(short.is_refresh_due(Duration::from_secs(2), true));
    }

    #[test]
    fn expired_cached_permissions_are_refused_only_after_an_attempt_to_reconfirm_them_fails() {
        let mut age = PermissionsAge::new(Duration::ZERO, hours(24));
        age.confirm(Duration::ZERO);
        assert!(
            !age.needs_confirmation(hours(23)) && age.needs_confirmation(hours(25)),
            "expired permissions are confirmed on demand"
        );
        age.record_failure();
        assert!(
            !age.needs_confirmation(hours(25))
                && !age.is_valid(hours(25))
                && age.is_refresh_due(hours(25), true)
        );
        let mut isolated = PermissionsAge::new(Duration::ZERO, hours(24));
        isolated.record_failure();
        assert!(
            isolated.has_attempted()
                && !isolated.is_confirmed()
                && isolated.is_refresh_due(Duration::ZERO, false)
        );
        age.confirm(hours(26));
        assert!(age.is_valid(hours(27)) && age.needs_confirmation(hours(50)));
    }
}
