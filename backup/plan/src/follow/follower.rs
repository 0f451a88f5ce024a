//! Tracks the archiving progress of one history, and decides what to export or fetch next.

use super::{Poll, Position};
use crate::{History, Mark};
use quorate_types::NodeId;

/// Bounds of the exponential backoff after a failed export or check.
const BACKOFF_MS_MIN: u64 = 1_000;
const BACKOFF_MS_MAX: u64 = 300_000;

/// An operation for the caller to execute. At most one action of each kind is in flight for a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Archive a base. Call [`HistoryFollower::on_export_started`] when its position is known, and then
    /// [`HistoryFollower::on_export_finished`] or [`HistoryFollower::on_export_failed`].
    Export {
        /// The nodes to try, in order.
        sources: Vec<NodeId>,
        /// Whether the node must retain the entries after the export, because no cursor protects them from
        /// compaction yet.
        holds_log: bool,
    },
    /// Check that the archive can still restore `index`, and call [`HistoryFollower::on_check_finished`] or
    /// [`HistoryFollower::on_check_failed`].
    Check {
        /// The newest index that is believed to be restorable.
        index: u64,
    },
    /// Archive one log object, and call [`HistoryFollower::on_fetch_finished`].
    Fetch {
        /// The last archived entry.
        after: Position,
        /// The nodes to try, in order, until one has the next entry.
        sources: Vec<NodeId>,
    },
}

/// The result of an [`Action::Fetch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchResult {
    /// The entries up to this position are durable, and the replica had no more.
    CaughtUp(Position),
    /// The entries up to this position are durable, and more may follow.
    Partial(Position),
    /// The entries of an unsharded history are durable up to `end`. The next entry begins a split, so it belongs
    /// only to the history of the first range.
    Split {
        end: Position,
        /// The log time of that next entry.
        began_ms: u64,
    },
    /// No source delivered the next entry, and at least one reported that the entry is permanently
    /// unavailable.
    Gap,
    /// The fetch failed, and no entry is known to be stored. The next poll retries it.
    Failed,
}

/// Decides when one history needs a new base or log object, and tracks how far it is restorable.
///
/// Entries are archived only if they continue a durable base, but a scheduled base never delays them. A
/// recovery starts a new history, which needs a new `HistoryFollower`.
#[derive(Clone, Debug, Default)]
pub struct HistoryFollower {
    is_continuous: bool,
    /// Whether the group has been sharded, so that this history gets no further bases.
    is_superseded: bool,
    /// The last index of the newest base, and the latest time at which that index was still the group's last.
    base: Option<Mark>,
    restorable: Option<Mark>,
    /// The last archived entry of the log that continues a base. `None` before the first base, after a
    /// gap, and at a split.
    log: Option<Position>,
    /// The position of the state that is being exported.
    export_state: Option<Position>,
    fetch: Option<PendingFetch>,
    is_exporting: bool,
    is_checking: bool,
    /// The last time at which the newest base was written, or was verified to be in the archive.
    checked_ms: u64,
    backoff_ms: u64,
    retry_at_ms: u64,
}

#[derive(Clone, Debug)]
struct PendingFetch {
    after: Position,
    sources: Vec<NodeId>,
    /// The index that the leader confirmed in the poll that triggered this fetch, with the time of that poll.
    goal: Option<Mark>,
    /// The time at which the triggering poll was sent.
    polled_ms: u64,
}

impl HistoryFollower {
    /// Creates a follower for a history that is not in the archive yet. It archives the log only if
    /// `is_continuous`, or once the group uses messages: bases alone are not consistent with those of its partners.
    #[must_use]
    pub fn new(is_continuous: bool) -> Self {
        Self { is_continuous, ..Self::default() }
    }

    /// Creates a follower that continues an archived history. `tip` is the history's last restorable entry.
    #[must_use]
    pub fn resume(is_continuous: bool, history: &History, tip: Position) -> Self {
        let is_continuous = is_continuous || history.uses_messages;
        // The restorable range's end time is not used, because it includes entry timestamps, which may come
        // from a clock that is ahead.
        let marks = history.marks.iter().filter(|mark| mark.index <= tip.index).map(|mark| mark.time_ms);
        let base_ms =
            history.newest_base().map_or(0, |base| base.taken_ms.min(tip.time_ms.max(base.time_ms)));
        let time_ms = marks.fold(base_ms, u64::max);
        Self {
            base: history.newest_base().map(|base| Mark { index: base.end, time_ms: base.taken_ms }),
            restorable: Some(Mark { index: tip.index, time_ms }),
            log: is_continuous.then_some(tip),
            ..Self::new(is_continuous)
        }
    }

    /// Returns the cursor to send to every replica, so that the replica retains the entries after it.
    #[must_use]
    pub fn cursor(&self) -> Option<Position> {
        self.log.or(self.export_state)
    }

    /// Returns the newest restorable index, and the time up to which it includes every acknowledged command.
    #[must_use]
    pub fn restorable(&self) -> Option<Mark> {
        self.restorable
    }

    /// Whether the log is archived up to `time_ms`, and up to the newest base.
    #[must_use]
    pub fn is_flushed(&self, time_ms: u64) -> bool {
        self.log
            .zip(self.restorable)
            .is_some_and(|(log, mark)| log.index >= mark.index && mark.time_ms >= time_ms)
    }

    /// Whether an export or a fetch is in flight.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.is_exporting || self.fetch.is_some()
    }

    /// Stops taking bases, because the group has become the first range of a sharded group.
    pub fn supersede(&mut self) {
        self.is_superseded = true;
    }

    /// Whether this unsharded history may still gain entries that precede the base of the group's `first_range`.
    /// A scheduled base that is in flight adds none, and may take long.
    #[must_use]
    pub fn has_tail(&self, first_range: &Self) -> bool {
        let precedes_base = |log: Position| first_range.base.is_none_or(|base| log.index < base.index);
        self.fetch.is_some() || self.is_exporting_first_base() || self.log.is_some_and(precedes_base)
    }

    pub(super) fn is_exporting_first_base(&self) -> bool {
        self.is_exporting && self.base.is_none()
    }

    /// Returns the last time at which the newest base was known to be both current and stored, or 0 if there
    /// is no base.
    pub(super) fn base_ms(&self) -> u64 {
        self.base.map_or(0, |base| base.time_ms.min(self.checked_ms))
    }

    /// Handles a poll that was sent at `now_ms`, and returns the actions to execute. A new base is due unless
    /// the newest base was still current at or after `due_ms`. In that case the base is checked instead,
    /// because nothing else would reveal that an idle group's base was lost.
    pub fn on_poll(&mut self, poll: &Poll, now_ms: u64, due_ms: u64) -> Vec<Action> {
        self.is_continuous |= poll.uses_messages;
        let confirmed = poll.confirmed_index().map(|index| Mark { index, time_ms: now_ms });
        for mark in [&mut self.base, &mut self.restorable].into_iter().flatten() {
            if confirmed.is_some_and(|confirmed| confirmed.index <= mark.index) {
                mark.time_ms = mark.time_ms.max(now_ms);
            }
        }
        let mut actions = Vec::new();
        if let Some(after) = self.log
            && self.fetch.is_none()
            && confirmed.is_none_or(|confirmed| confirmed.index > after.index)
        {
            let sources = poll.sources_after(after.index);
            actions.extend(self.start_fetch(PendingFetch {
                after,
                sources,
                goal: confirmed,
                polled_ms: now_ms,
            }));
        }
        let holds_log = self.is_continuous && self.log.is_none();
        let is_due = holds_log || self.base.is_none_or(|base| base.time_ms < due_ms);
        if self.is_superseded || self.is_exporting || self.is_checking || now_ms < self.retry_at_ms {
            return actions;
        }
        if is_due && poll.is_available() {
            self.is_exporting = true;
            actions.push(Action::Export { sources: poll.sources(), holds_log });
        } else if let Some(Mark { index, .. }) = self.restorable.filter(|_| self.checked_ms < due_ms) {
            self.is_checking = true;
            actions.push(Action::Check { index });
        }
        actions
    }

    fn start_fetch(&mut self, fetch: PendingFetch) -> Option<Action> {
        self.fetch = (!fetch.sources.is_empty()).then_some(fetch);
        self.fetch.as_ref().map(|fetch| Action::Fetch { after: fetch.after, sources: fetch.sources.clone() })
    }

    /// Handles the result of a fetch. Returns the next fetch if a backlog remains.
    pub fn on_fetch_finished(&mut self, result: FetchResult) -> Option<Action> {
        // If `log` is `None`, a check found the base missing while this fetch was in flight.
        let fetch = self.fetch.take().filter(|_| self.log.is_some())?;
        match result {
            FetchResult::CaughtUp(end) | FetchResult::Partial(end) => {
                self.log = Some(end);
                let reached = fetch.goal.filter(|goal| goal.index <= end.index);
                // An entry's timestamp shows progress through a backlog, unless it comes from a clock that is
                // ahead.
                let entry_time_ms = if end.time_ms <= fetch.polled_ms { end.time_ms } else { 0 };
                self.advance_restorable(end, reached.map_or(entry_time_ms, |goal| goal.time_ms));
            }
            FetchResult::Split { end, began_ms } => {
                self.log = None;
                // The entry's timestamp may come from a clock that is ahead.
                self.advance_restorable(end, began_ms.saturating_sub(1).min(fetch.polled_ms));
            }
            FetchResult::Gap => self.log = None,
            FetchResult::Failed => {}
        }
        let FetchResult::Partial(after) = result else { return None };
        self.start_fetch(PendingFetch { after, ..fetch })
    }

    /// Records the position of the state being exported, so that polls make the replicas retain the later
    /// entries, however long the export takes.
    pub fn on_export_started(&mut self, state: Position) {
        self.export_state = (self.is_continuous && self.is_exporting).then_some(state);
    }

    /// Handles a durable base that ends at `end`, and whose export was requested at `taken_ms`.
    pub fn on_export_finished(&mut self, end: Position, taken_ms: u64) {
        (self.is_exporting, self.export_state, self.backoff_ms) = (false, None, 0);
        self.base = Some(Mark { index: end.index, time_ms: taken_ms });
        self.checked_ms = taken_ms;
        self.advance_restorable(end, taken_ms);
        if self.is_continuous {
            // If the archived log has no gap, its cursor must not jump ahead to the base, because that would
            // create a gap.
            self.log.get_or_insert(end);
        }
    }

    /// Handles a failed export. A later poll retries it.
    pub fn on_export_failed(&mut self, now_ms: u64) {
        (self.is_exporting, self.export_state) = (false, None);
        self.back_off(now_ms);
    }

    /// Handles the result of a check that ended at `now_ms`. If the base was lost, archiving restarts with a
    /// new base.
    pub fn on_check_finished(&mut self, is_restorable: bool, now_ms: u64) {
        (self.is_checking, self.checked_ms) = (false, now_ms);
        if !is_restorable {
            (self.base, self.restorable, self.log) = (None, None, None);
        }
    }

    /// Handles a check that could not read the archive. A later poll retries it.
    pub fn on_check_failed(&mut self, now_ms: u64) {
        self.is_checking = false;
        self.back_off(now_ms);
    }

    /// Makes an [`Action::Check`] of the archived base due, without waiting for the next backup.
    pub fn request_check(&mut self) {
        self.checked_ms = 0;
    }

    fn back_off(&mut self, now_ms: u64) {
        self.backoff_ms = (self.backoff_ms * 2).clamp(BACKOFF_MS_MIN, BACKOFF_MS_MAX);
        self.retry_at_ms = now_ms.saturating_add(self.backoff_ms);
    }

    fn advance_restorable(&mut self, end: Position, confirmed_ms: u64) {
        let mark = self.restorable.get_or_insert(Mark { index: 0, time_ms: 0 });
        mark.index = mark.index.max(end.index);
        mark.time_ms = mark.time_ms.max(confirmed_ms);
    }
}
