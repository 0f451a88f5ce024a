//! The retry policy for reads.

use super::Unanswered;
use quorate_consensus::Refusal;
use std::time::Duration;

/// Decides how long to wait for a read attempt, and whether to retry it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadAttempts {
    /// The time without a response after which an attempt's messages are presumed lost.
    pub attempt_max: Duration,
    /// The delay before retrying a read that failed temporarily, such as for lack of a leader.
    pub pause: Duration,
}

/// Why a read attempt ended without an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadCame {
    /// Raft refused the read, or lost track of it.
    Unanswered(Unanswered),
    /// The read was dropped, because its worker failed or its replica was closed.
    Dropped,
    /// No response arrived within the attempt's timeout.
    Silence {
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
    AskAgain(Duration),
    /// Fail the read with this error.
    GiveUp(Unread),
}

/// Why a read failed for good.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unread {
    /// Raft refused the read, and a retry would not help.
    Refused(Refusal),
    /// No quorum confirmed the read before its deadline.
    Unconfirmed,
    /// The read index was confirmed, but the replica did not catch up or the plugin did not answer before the
    /// deadline.
    Late,
}

impl ReadAttempts {
    /// Returns the timeout of one attempt, given the time that remains until the read's deadline.
    #[must_use]
    pub fn patience(&self, remaining: Duration) -> Duration {
        self.attempt_max.min(remaining)
    }

    /// Returns the next action after a failed attempt, given the time that remains until the read's deadline.
    #[must_use]
    pub fn next(&self, remaining: Duration, came: ReadCame) -> ReadStep {
        let pause = match came {
            ReadCame::Silence { is_confirmed: true } if remaining.is_zero() => {
                return ReadStep::GiveUp(Unread::Late);
            }
            ReadCame::Silence { is_confirmed: true } => return ReadStep::Wait,
            ReadCame::Silence { is_confirmed: false } => Duration::ZERO,
            // A read has no side effects, so it is safe to retry even if its outcome is unknown.
            ReadCame::Unanswered(
                Unanswered::Unknown { .. }
                | Unanswered::Refused(Refusal::NotLeader { .. } | Refusal::Unavailable { .. }),
            )
            | ReadCame::Dropped => self.pause,
            ReadCame::Unanswered(Unanswered::Refused(refusal)) => {
                return ReadStep::GiveUp(Unread::Refused(refusal));
            }
        };
        if remaining <= pause { ReadStep::GiveUp(Unread::Unconfirmed) } else { ReadStep::AskAgain(pause) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ATTEMPTS: ReadAttempts =
        ReadAttempts { attempt_max: Duration::from_secs(2), pause: Duration::from_millis(25) };

    fn next(remaining_ms: u64, came: ReadCame) -> ReadStep {
        ATTEMPTS.next(Duration::from_millis(remaining_ms), came)
    }

    #[test]
    fn a_read_that_nobody_could_answer_is_asked_again_while_it_has_time() {
        let not_leader = || ReadCame::Unanswered(Refusal::NotLeader { leader: None }.into());
        assert_eq!(next(26, not_leader()), ReadStep::AskAgain(ATTEMPTS.pause));
        assert_eq!(next(25, not_leader()), ReadStep::GiveUp(Unread::Unconfirmed));
        assert_eq!(next(26, ReadCame::Unanswered(Refusal::LeadershipLost.into())), ReadStep::AskAgain(ATTEMPTS.pause));
        let is_full = Refusal::TooManyReads { waiting_reads_max: 1 };
        let came = ReadCame::Unanswered(is_full.clone().into());
        assert_eq!(next(26, came), ReadStep::GiveUp(Unread::Refused(is_full)), "retries would only add to the overload");
    }

    #[test]
    fn only_what_may_be_lost_on_the_way_is_asked_again_after_a_silence() {
        assert_eq!(next(1, ReadCame::Silence { is_confirmed: false }), ReadStep::AskAgain(Duration::ZERO));
        assert_eq!(next(1, ReadCame::Silence { is_confirmed: true }), ReadStep::Wait);
        let unconfirmed = next(0, ReadCame::Silence { is_confirmed: false });
        assert_eq!(unconfirmed, ReadStep::GiveUp(Unread::Unconfirmed));
        assert_eq!(next(0, ReadCame::Silence { is_confirmed: true }), ReadStep::GiveUp(Unread::Late));
    }
}
