//! Tracks the holds by which backup clients delay log compaction, and bounds that delay in time and in bytes.
//!
//! In this module, a *follower* is a backup client that polls a group's log, not a Raft follower.

use crate::planted::planted;
use quorate_consensus::{GroupInput, Input};
use quorate_types::GroupId;
use std::{cmp::Reverse, collections::BTreeMap, sync::Arc, time::Duration};

/// A polling backup client's hold ends if it is not renewed for this long.
pub const HOLD_TIMEOUT: Duration = Duration::from_secs(600);
/// The maximum number of polling backup clients that hold one group's log. A further client evicts the least
/// recently renewed hold.
pub const FOLLOWERS_PER_GROUP_MAX: usize = 8;

/// The owner of a hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    /// A client that polls the log, identified by a name of its choice.
    Follower(Arc<str>),
    /// An export in progress, by ID. Its hold does not expire, and must be released.
    Export(u64),
}

#[derive(Debug)]
struct Hold {
    holder: Holder,
    after: u64,
    renewed: Duration,
}

impl Hold {
    fn is_follower_hold(&self) -> bool {
        matches!(self.holder, Holder::Follower(_))
    }

    fn has_expired(&self, now: Duration) -> bool {
        self.is_follower_hold() && now.saturating_sub(self.renewed) >= HOLD_TIMEOUT
    }
}

/// The log holds of one node. They do not survive a restart.
///
/// The inputs that the methods return must reach the Raft worker in order. Times are monotonic.
#[derive(Debug, Default)]
pub struct LogHolds {
    /// Each list is ordered by the time of renewal, and is never empty.
    groups: BTreeMap<GroupId, Vec<Hold>>,
}

impl LogHolds {
    /// Returns whether no log is held.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Returns the lowest index after which any holder retains the group's entries.
    #[must_use]
    pub fn held_after(&self, group: GroupId) -> Option<u64> {
        self.groups.get(&group)?.iter().map(|hold| hold.after).min()
    }

    /// Sets or renews a hold on the entries after the index `after`.
    #[must_use]
    pub fn hold(&mut self, now: Duration, group: GroupId, holder: Holder, after: u64) -> Option<Input> {
        self.change(group, |holds| {
            holds.retain(|hold| hold.holder != holder);
            holds.push(Hold { holder, after, renewed: now });
            if holds.iter().filter(|hold| hold.is_follower_hold()).count() > FOLLOWERS_PER_GROUP_MAX
                && let Some(oldest) = holds.iter().position(Hold::is_follower_hold)
            {
                holds.remove(oldest);
            }
        })
    }

    /// Like [`Self::hold`], but never advances an existing hold: a polling client that also exports the group
    /// may still need the entries before that export.
    #[must_use]
    pub fn extend(&mut self, now: Duration, group: GroupId, holder: Holder, after: u64) -> Option<Input> {
        let existing = self.groups.get(&group).into_iter().flatten().find(|hold| hold.holder == holder);
        let after = existing.map_or(after, |hold| hold.after.min(after));
        self.hold(now, group, holder, after)
    }

    /// Ends a hold, if it exists.
    #[must_use]
    pub fn release(&mut self, group: GroupId, holder: &Holder) -> Option<Input> {
        self.change(group, |holds| holds.retain(|hold| hold.holder != *holder))
    }

    /// Ends the holds that polling clients have not renewed in time.
    #[must_use]
    pub fn expire(&mut self, now: Duration) -> Vec<Input> {
        let has_expired = |hold: &Hold| hold.has_expired(now) && !planted!(UnboundedLogHold);
        let affected = self.groups.iter().filter(|(_, holds)| holds.iter().any(has_expired));
        let affected: Vec<GroupId> = affected.map(|(group, _)| *group).collect();
        let expire = |group| self.change(group, |holds| holds.retain(|hold| !has_expired(hold)));
        affected.into_iter().filter_map(expire).collect()
    }

    /// Ends the largest holds while `held`, the result of `RaftWorker::held_logs`, exceeds `bytes_max` in
    /// total.
    ///
    /// Only the holders that are furthest behind in a group lose their hold. A later call reconsiders the
    /// others.
    #[must_use]
    pub fn limit(&mut self, mut held: Vec<(GroupId, u64)>, bytes_max: u64) -> Vec<Input> {
        let mut total: u64 = held.iter().map(|(_, bytes)| bytes).sum();
        held.sort_by_key(|(_, bytes)| Reverse(*bytes));
        let mut inputs = Vec::new();
        for (group, bytes) in held {
            if total <= bytes_max || planted!(UnboundedLogHold) {
                break;
            }
            total -= bytes;
            let lowest = self.held_after(group);
            inputs.extend(self.change(group, |holds| holds.retain(|hold| Some(hold.after) != lowest)));
        }
        inputs
    }

    fn change(&mut self, group: GroupId, change: impl FnOnce(&mut Vec<Hold>)) -> Option<Input> {
        let before = self.held_after(group);
        change(self.groups.entry(group).or_default());
        let after = self.held_after(group);
        if after.is_none() {
            self.groups.remove(&group);
        }
        (after != before && !planted!(IgnoreLogHold))
            .then(|| Input::group(group, GroupInput::HoldLog { after }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(7);
    const START: Duration = Duration::ZERO;

    fn follower(name: &str) -> Holder {
        Holder::Follower(name.into())
    }

    fn input(after: Option<u64>) -> Input {
        Input::group(GROUP, GroupInput::HoldLog { after })
    }

    #[test]
    fn raft_worker_is_notified_only_when_the_lowest_log_index_to_keep_changes() {
        let mut holds = LogHolds::default();
        assert_eq!(holds.hold(START, GROUP, follower("a"), 5), Some(input(Some(5))));
        assert_eq!(holds.hold(START, GROUP, follower("a"), 5), None);
        assert_eq!(holds.extend(START, GROUP, follower("a"), 9), None);
        assert_eq!(holds.hold(START, GROUP, follower("b"), 8), None);
        assert_eq!(holds.hold(START, GROUP, follower("a"), 9), Some(input(Some(8))));
    }

    #[test]
    fn unrenewed_log_retention_expires_for_polling_clients_but_not_for_exports() {
        let mut holds = LogHolds::default();
        let _ = holds.hold(START, GROUP, Holder::Export(1), 8);
        let _ = holds.hold(START, GROUP, follower("a"), 5);
        let _ = holds.hold(HOLD_TIMEOUT / 2, GROUP, follower("a"), 5);
        assert_eq!(holds.expire(HOLD_TIMEOUT), []);
        assert_eq!(holds.expire(HOLD_TIMEOUT * 2), [input(Some(8))]);
        assert_eq!(holds.release(GROUP, &Holder::Export(1)), Some(input(None)));
        assert!(holds.is_empty());
    }

    #[test]
    fn exceeding_the_byte_limit_ends_only_the_hold_that_keeps_the_most_log() {
        let (mut holds, other) = (LogHolds::default(), GroupId(3));
        for (group, name, after) in [(GROUP, "slow", 5), (GROUP, "fast", 90), (other, "slow", 5)] {
            let _ = holds.hold(START, group, follower(name), after);
        }
        assert_eq!(holds.limit(vec![(other, 40), (GROUP, 60)], 100), []);
        assert_eq!(holds.limit(vec![(other, 40), (GROUP, 61)], 100), [input(Some(90))]);
    }

    #[test]
    fn polling_client_over_the_limit_evicts_the_least_recently_renewed_log_hold() {
        let mut holds = LogHolds::default();
        for number in 0..=FOLLOWERS_PER_GROUP_MAX as u64 {
            let _ = holds.hold(START, GROUP, follower(&number.to_string()), number);
        }
        assert_eq!(holds.held_after(GROUP), Some(1));
    }
}
