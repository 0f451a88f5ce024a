//! Checks whether the history of a counter is linearizable, using the search of Wing and Gong with Lowe's
//! memoization.
//!
//! A counter only grows, which keeps the search short. A completed operation whose result matches the current
//! state must come next, because it cannot match any later state. The search branches only on operations with
//! an unknown outcome.

use std::collections::HashSet;

/// The kind of an operation on a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Adds a positive amount, and returns the new sum.
    Add(i64),
    /// Returns the current sum.
    Read,
}

/// One client operation in a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The kind of the operation.
    pub action: Action,
    /// The logical time of the invocation. All times in a history are distinct.
    pub invoked: u64,
    /// The logical time of the response. `None` if there was no response, so that the operation may have
    /// taken effect at any later time, or never.
    pub returned: Option<u64>,
    /// The returned sum. `None` in an operation that has returned means that it took effect, but its result
    /// is unknown.
    pub value: Option<i64>,
}

/// The result of the linearizability check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Linearizability {
    /// A valid sequential order exists.
    Linearizable,
    /// No valid sequential order exists.
    NotLinearizable,
    /// The search reached its limit of states without a result.
    Undecided,
}

/// The number of states after which the search is abandoned.
const STATES_MAX: usize = 200_000;

/// Searches for a sequential order of the operations that explains their results and respects their real-time
/// order.
#[must_use]
pub fn check(operations: &[Operation]) -> Linearizability {
    search(operations, STATES_MAX)
}

fn search(operations: &[Operation], states_max: usize) -> Linearizability {
    let mut operations: Vec<&Operation> = operations.iter().collect();
    // A read without a result constrains nothing.
    operations.retain(|operation| operation.action != Action::Read || operation.value.is_some());
    operations.sort_by_key(|operation| operation.invoked);
    let mut seen = HashSet::new();
    let mut stack = vec![(vec![0_u64; operations.len().div_ceil(64)], 0_i64)];
    while let Some((mut linearized, mut sum)) = stack.pop() {
        if seen.len() >= states_max {
            return Linearizability::Undecided;
        }
        while let Some(index) = forced_next(&operations, &linearized, sum) {
            if let Action::Add(amount) = operations[index].action {
                sum += amount;
            }
            set_bit(&mut linearized, index);
        }
        if !seen.insert((linearized.clone(), sum)) {
            continue;
        }
        let Some(earliest_return) = earliest_return(&operations, &linearized) else {
            return Linearizability::Linearizable;
        };
        let sum_limit = sum_limit(&operations, &linearized);
        for (index, operation) in operations.iter().enumerate() {
            if operation.invoked > earliest_return {
                break;
            }
            if is_bit_set(&linearized, index) || operation.value.is_some() {
                continue;
            }
            let Action::Add(amount) = operation.action else { continue };
            if sum + amount <= sum_limit {
                let mut next = linearized.clone();
                set_bit(&mut next, index);
                stack.push((next, sum + amount));
            }
        }
    }
    Linearizability::NotLinearizable
}

/// Returns the earliest response time of the completed operations that are not linearized yet, or `None` if
/// there are none.
fn earliest_return(operations: &[&Operation], linearized: &[u64]) -> Option<u64> {
    let remaining = operations.iter().enumerate().filter(|(index, _)| !is_bit_set(linearized, *index));
    remaining.filter_map(|(_, operation)| operation.returned).min()
}

/// Returns an operation that must be linearized next, because its result matches the current sum and cannot
/// match any later sum.
fn forced_next(operations: &[&Operation], linearized: &[u64], sum: i64) -> Option<usize> {
    let earliest_return = earliest_return(operations, linearized)?;
    let remaining =
        operations.iter().enumerate().take_while(|(_, operation)| operation.invoked < earliest_return);
    let mut next = None;
    for (index, operation) in remaining.filter(|(index, _)| !is_bit_set(linearized, *index)) {
        match operation.action {
            // A read must come before every addition that changes the state that it saw.
            Action::Read if operation.value == Some(sum) => return Some(index),
            Action::Add(amount) if operation.value == Some(sum + amount) => next = next.or(Some(index)),
            _ => {}
        }
    }
    next
}

/// Returns the upper bound for the current sum: the lowest sum that any operation with a result, among those
/// not linearized yet, must have seen.
fn sum_limit(operations: &[&Operation], linearized: &[u64]) -> i64 {
    let remaining = operations.iter().enumerate().filter(|(index, _)| !is_bit_set(linearized, *index));
    let seen = remaining.filter_map(|(_, operation)| {
        operation.value.map(|value| match operation.action {
            Action::Add(amount) => value - amount,
            Action::Read => value,
        })
    });
    seen.min().unwrap_or(i64::MAX)
}

fn set_bit(linearized: &mut [u64], index: usize) {
    linearized[index / 64] |= 1 << (index % 64);
}

fn is_bit_set(linearized: &[u64], index: usize) -> bool {
    linearized[index / 64] & (1 << (index % 64)) != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(amount: i64, invoked: u64, returned: u64, value: i64) -> Operation {
        Operation { action: Action::Add(amount), invoked, returned: Some(returned), value: Some(value) }
    }

    fn read(invoked: u64, returned: u64, value: i64) -> Operation {
        Operation { action: Action::Read, invoked, returned: Some(returned), value: Some(value) }
    }

    fn lost(amount: i64, invoked: u64) -> Operation {
        Operation { action: Action::Add(amount), invoked, returned: None, value: None }
    }

    fn acknowledged(amount: i64, invoked: u64, returned: u64) -> Operation {
        Operation { returned: Some(returned), ..lost(amount, invoked) }
    }

    #[test]
    fn accepts_linearizable_histories() {
        let good: [&[Operation]; 8] = [
            &[],
            &[add(1, 1, 2, 1), add(2, 3, 4, 3), read(5, 6, 3)],
            // Concurrent operations can take effect in either order.
            &[add(1, 1, 4, 3), add(2, 2, 3, 2)],
            // A read that is concurrent with an addition may or may not see it.
            &[add(5, 1, 6, 5), read(2, 3, 0), read(4, 5, 5)],
            // An addition with an unknown outcome takes effect late, or never.
            &[lost(7, 1), read(2, 3, 0), read(4, 5, 7)],
            &[lost(7, 1), add(1, 2, 3, 1), read(4, 5, 1)],
            // Of two additions with unknown outcomes, only the second takes effect.
            &[lost(7, 1), lost(9, 2), read(3, 4, 9), add(1, 5, 6, 10)],
            // An addition is acknowledged without its sum.
            &[acknowledged(3, 1, 2), read(3, 4, 3)],
        ];
        for history in good {
            assert_eq!(check(history), Linearizability::Linearizable, "{history:?}");
        }
    }

    #[test]
    fn rejects_non_linearizable_histories() {
        let bad: [&[Operation]; 9] = [
            // A stale read.
            &[add(1, 1, 2, 1), read(3, 4, 0)],
            // A read of a value that never existed.
            &[add(1, 1, 2, 1), read(3, 4, 2)],
            // A read sees an addition that is invoked only after the read has returned.
            &[read(1, 2, 1), add(1, 3, 4, 1)],
            // An acknowledged addition is lost.
            &[add(1, 1, 2, 1), add(2, 3, 4, 2)],
            // An addition is applied twice.
            &[add(1, 1, 2, 1), read(3, 4, 2), add(1, 5, 6, 3)],
            // A read returns an older value than the read before it.
            &[add(1, 1, 9, 1), add(2, 2, 10, 3), read(3, 4, 1), read(5, 6, 3), read(7, 8, 1)],
            // Two additions both report that they came first.
            &[add(1, 1, 4, 1), add(2, 2, 3, 2)],
            // No subset of the additions with unknown outcomes gives the sum that was read.
            &[lost(7, 1), lost(9, 2), read(3, 4, 8)],
            // An addition is acknowledged without its sum, but a later read does not see it.
            &[acknowledged(3, 1, 2), read(3, 4, 0)],
        ];
        for history in bad {
            assert_eq!(check(history), Linearizability::NotLinearizable, "{history:?}");
        }
    }

    #[test]
    fn linearizability_check_returns_undecided_when_search_space_is_too_large() {
        let mut history: Vec<Operation> = (0..40).map(|index| lost(1 << index, index + 1)).collect();
        // No subset of the amounts gives this sum, so the search would have to try them all.
        history.push(read(100, 101, (1 << 40) + 1));
        assert_eq!(search(&history, 1_000), Linearizability::Undecided);
    }
}
