//! The retry policy for reads.

use super::Unanswered;
use quorate_consensus::Refusal;
use std::time::Duration;

/// Decides how long to wait for a read attempt, and whether to retry it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadRetryPolicy {
    /// The time without a response after which an attempt's messages are presumed lost.
    pub attempt_timeout_max: Duration,
    /// The delay before retrying a read that failed temporarily, such as for lack of a leader.
    pub retry_delay: Duration,
}

/// Why a read attempt ended without an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadAttemptFailure {
    /// Raft refused the read, or lost track of it.
    Unanswered(Unanswered),
    /// The read was dropped, because its worker failed or its replica was closed.
    Dropped,
    /// No response arrived within the attempt's timeout.
    NoResponse {
        /// Whether the read index was already confirmed. If so, the read no longer depends on messages that
        /// can be lost.
        is_confirmed: bool,
    },
}

/// The next action after a failed read attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadStep {
    /// Keep waiting for the same attempt, up to the read's deadline.
    Wait,
    /// Retry the read after this delay.
    Retry(Duration),
    /// Fail the read with this error.
    Fail(FinalReadError),
}

/// Why a read failed for good.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FinalReadError {
    /// Raft refused the read, and a retry would not help.
    Refused(Refusal),
    /// No quorum confirmed the read before its deadline.
    Unconfirmed,
    /// The read index was confirmed, but the replica did not catch up or the plugin did not answer before the
    /// deadline.
    TimedOut,
}

impl ReadRetryPolicy {
    /// Returns the timeout of one attempt, given the time that remains until the read's deadline.
    #[must_use]
    pub fn attempt_timeout(&self, remaining: Duration) -> Duration {
        self.attempt_timeout_max.min(remaining)
    }

    /// Returns the next action after a failed attempt, given the time that remains until the read's deadline.
    #[must_use]
    pub fn next_step(&self, remaining: Duration, failure: ReadAttemptFailure) -> ReadStep {
        let delay = match failure {
            ReadAttemptFailure::NoResponse { is_confirmed: true } if remaining.is_zero() => {
                return ReadStep::Fail(FinalReadError::TimedOut);
            }
            ReadAttemptFailure::NoResponse { is_confirmed: true } => return ReadStep::Wait,
            ReadAttemptFailure::NoResponse { is_confirmed: false } => Duration::ZERO,
            // A read has no side effects, so it is safe to retry even if its outcome is unknown.
            ReadAttemptFailure::Unanswered(
                Unanswered::Unknown { .. }
                | Unanswered::Refused(Refusal::NotLeader { .. } | Refusal::Unavailable { .. }),
            )
            | ReadAttemptFailure::Dropped => self.retry_delay,
            ReadAttemptFailure::Unanswered(Unanswered::Refused(refusal)) => {
                return ReadStep::Fail(FinalReadError::Refused(refusal));
            }
        };
        if remaining <= delay { ReadStep::Fail(FinalReadError::Unconfirmed) } else { ReadStep::Retry(delay) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLICY: ReadRetryPolicy = ReadRetryPolicy {
        attempt_timeout_max: Duration::from_secs(2),
        retry_delay: Duration::from_millis(25),
    };

    fn next_step(remaining_ms: u64, failure: ReadAttemptFailure) -> ReadStep {
        POLICY.next_step(Duration::from_millis(remaining_ms), failure)
    }

    #[test]
    fn transient_failure_is_retried_until_deadline() {
        let not_leader = || ReadAttemptFailure::Unanswered(Refusal::NotLeader { leader: None }.into());
        assert_eq!(next_step(26, not_leader()), ReadStep::Retry(POLICY.retry_delay));
        assert_eq!(next_step(25, not_leader()), ReadStep::Fail(FinalReadError::Unconfirmed));
        assert_eq!(
            next_step(26, ReadAttemptFailure::Unanswered(Refusal::LeadershipLost.into())),
            ReadStep::Retry(POLICY.retry_delay)
        );
        let queue_full = Refusal::TooManyReads { waiting_reads_max: 1 };
        let failure = ReadAttemptFailure::Unanswered(queue_full.clone().into());
        assert_eq!(
            next_step(26, failure),
            ReadStep::Fail(FinalReadError::Refused(queue_full)),
            "retries would only add to the overload"
        );
    }

    #[test]
    fn timed_out_read_is_retried_only_if_its_read_index_is_unconfirmed() {
        assert_eq!(
            next_step(1, ReadAttemptFailure::NoResponse { is_confirmed: false }),
            ReadStep::Retry(Duration::ZERO)
        );
        assert_eq!(next_step(1, ReadAttemptFailure::NoResponse { is_confirmed: true }), ReadStep::Wait);
        let unconfirmed = next_step(0, ReadAttemptFailure::NoResponse { is_confirmed: false });
        assert_eq!(unconfirmed, ReadStep::Fail(FinalReadError::Unconfirmed));
        assert_eq!(
            next_step(0, ReadAttemptFailure::NoResponse { is_confirmed: true }),
            ReadStep::Fail(FinalReadError::TimedOut)
        );
    }
}
