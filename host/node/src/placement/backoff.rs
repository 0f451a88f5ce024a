//! Decides how long the driver leaves a range alone after its splits or merges failed or were stopped.

use quorate_catalog::{FinishedResharding, ReshardingGoal};
use quorate_types::{GroupId, ReshardingFailure};

/// The backoff after a failure or a stop.
const BACKOFF_MS: u64 = 600_000;
/// The backoff doubles with each consecutive failure, this many times at most, because every failed split
/// leaves an empty range behind.
const DOUBLINGS_MAX: usize = 7;
/// The backoff after a split that was probably needless. It lets the range report its new size.
const NEEDLESS_SPLIT_BACKOFF_MS: u64 = 10_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Split,
    Merge,
}

/// Returns when a range's backoff ends, in milliseconds since the Unix epoch, or 0 if there is none.
///
/// A failure delays only its own direction, because its cause may call for the opposite: a split fails in an
/// emptied range, and a merge in a full one. An operator's stop delays both.
pub(super) fn backoff_until_ms(history: &[FinishedResharding], range: GroupId, direction: Direction) -> u64 {
    let mut setbacks: Vec<_> = history
        .iter()
        .rev()
        .filter(|finished| finished.resharding.involves(range))
        .take_while(|finished| finished.failure.is_some() || finished.resharding.is_stopping)
        .filter(|finished| finished.resharding.is_stopping || direction_of(finished) == direction)
        .collect();
    // If the range was not emptied, but has one large key, the next split soon fails too. Otherwise the two
    // failures are unrelated.
    while let [.., next, oldest] = setbacks[..]
        && seems_needless(oldest)
        && next.ended_ms.saturating_sub(oldest.ended_ms) > BACKOFF_MS
    {
        setbacks.pop();
    }
    match setbacks[..] {
        [] => 0,
        [only] if seems_needless(only) => only.ended_ms.saturating_add(NEEDLESS_SPLIT_BACKOFF_MS),
        [last, ref earlier @ ..] => {
            last.ended_ms.saturating_add(BACKOFF_MS << earlier.len().min(DOUBLINGS_MAX))
        }
    }
}

fn direction_of(finished: &FinishedResharding) -> Direction {
    match finished.resharding.goal {
        ReshardingGoal::At(_) | ReshardingGoal::Bytes(_) => Direction::Split,
        ReshardingGoal::Merge => Direction::Merge,
    }
}

/// Returns whether a split failed because it found too few keys. The catalog stores only the text of this failure.
fn seems_needless(finished: &FinishedResharding) -> bool {
    !finished.resharding.is_stopping
        && finished
            .failure
            .as_ref()
            .is_some_and(|failure| failure.cause == ReshardingFailure::Indivisible.to_string())
}
