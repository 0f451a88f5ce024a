//! The work of a range's leader: moving slices, fitting the range to the catalog's map, and deleting it once it is empty.
//!
//! A [`Resharder`] takes one [`Step`] at a time, and derives each from the range's state and the catalog. A successor
//! therefore continues after a crash, and the orders of a deposed leader do nothing.

mod fitting;
mod measuring;
mod moving;
#[cfg(test)]
mod tests;
mod throttle;

pub use fitting::deletion_waits_for;
pub use measuring::{RangeSize, SizeChecks};
pub use throttle::{Throttle, Writes};

use quorate_catalog::{CatalogState, Change, ShardedGroup};
use quorate_replica::{RangeOrder, ports::AppliedPoint};
use quorate_types::{GroupId, NodeId, RangeState};
use std::{sync::Arc, time::Duration};

/// The bounds of the pause after a step that failed or had no effect.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(10);
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(500);
/// The pause after a change of the catalog, which may have ignored it.
const CHANGE_PAUSE: Duration = Duration::from_millis(200);

/// How fast a node moves keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// The approximate size of a slice.
    pub slice_bytes: u32,
    /// The share of the time in which a slice is in flight, from 1 to 100.
    pub time_percent: u32,
}

/// The knowledge of a range's leader. Both the catalog and the applied point may be stale.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    pub catalog: &'a CatalogState,
    pub group: GroupId,
    pub applied: &'a AppliedPoint,
    /// In milliseconds since the Unix epoch.
    pub wall_ms: u64,
    pub pace: Pace,
}

/// The settings that a split copies from its source's log to its target's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inheritance {
    pub target: GroupId,
    pub freeze_after_traps: u32,
    /// The leader priorities that differ from the default, on the nodes that both ranges use.
    pub priorities: Vec<(NodeId, u32)>,
}

/// The next action of a range's leader. The first four must end with [`Resharder::answered`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // One at a time.
pub enum Step {
    /// Pass a read barrier of the catalog, and then one of this range.
    Refresh,
    /// At the leader of this range or another, apply the order, or else pass a read barrier. Then read its state.
    Call { group: GroupId, order: Option<RangeOrder> },
    /// Apply the settings at the target's leader.
    Inherit(Inheritance),
    /// Change the catalog.
    Change(Change),
    /// Ask again after this time.
    Wait(Duration),
    /// Drop the resharder, and create another when [`has_work`] holds again.
    Done,
}

/// The result of a [`Step`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// A refresh, an inheritance or a change succeeded.
    Done,
    /// A call succeeded, and left the called range in this state.
    Range(Arc<RangeState>),
    /// The step failed, or its outcome is unknown.
    Failed,
}

/// Whether a group's leader should run a [`Resharder`]. This depends on the time too, so ask about once a second.
#[must_use]
pub fn has_work(facts: &Facts<'_>) -> bool {
    Resharder::default().decide(Duration::ZERO, facts) != Step::Done
}

/// The facts of a group that both the catalog and its own log know as a range.
struct Situation<'a> {
    facts: &'a Facts<'a>,
    sharded: &'a ShardedGroup,
    range: &'a Arc<RangeState>,
}

impl Situation<'_> {
    fn order(&self, order: RangeOrder) -> Step {
        Step::Call { group: self.facts.group, order: Some(order) }
    }
}

/// Decides for one range while this node leads it. Times are monotonic.
#[derive(Debug)]
pub struct Resharder {
    /// The latest step, and whether it addressed another range.
    last: Option<(Step, bool)>,
    /// The latest reply of another range; none within if that call failed.
    peer: Option<(GroupId, Option<Arc<RangeState>>)>,
    /// The latest resharding that the target was asked to close.
    closed_at_target: u64,
    /// The range's state and the map's version before the latest refresh.
    refreshed: Option<(Arc<RangeState>, u64)>,
    /// The latest target that has received its [`Inheritance`].
    heir: Option<GroupId>,
    released_at: Option<Duration>,
    resume_at: Duration,
    /// Doubles with each retry. It has no jitter, because this crate draws no randomness.
    retry_pause: Duration,
    is_retrying: bool,
}

impl Default for Resharder {
    fn default() -> Self {
        Self {
            last: None,
            peer: None,
            closed_at_target: 0,
            refreshed: None,
            heir: None,
            released_at: None,
            resume_at: Duration::ZERO,
            retry_pause: RETRY_PAUSE_MIN,
            is_retrying: false,
        }
    }
}

impl Resharder {
    /// The next step. The previous one must have ended.
    pub fn next(&mut self, now: Duration, facts: &Facts<'_>) -> Step {
        if now < self.resume_at {
            return Step::Wait(self.resume_at - now);
        }
        let step = self.decide(now, facts);
        self.is_retrying = self.last.as_ref().is_some_and(|(last, _)| *last == step);
        if !self.is_retrying {
            self.retry_pause = RETRY_PAUSE_MIN;
        }
        let is_remote = matches!(step, Step::Call { group, .. } if group != facts.group);
        self.last = Some((step.clone(), is_remote));
        step
    }

    /// Takes the result of the latest step.
    pub fn answered(&mut self, now: Duration, outcome: StepOutcome) {
        if self.is_retrying || outcome == StepOutcome::Failed {
            self.resume_at = self.resume_at.max(now + self.retry_pause);
            self.retry_pause = (self.retry_pause * 2).min(RETRY_PAUSE_MAX);
        }
        match (&self.last, outcome) {
            (Some((Step::Call { group, .. }, true)), StepOutcome::Range(state)) => {
                self.peer = Some((*group, Some(state)));
            }
            (Some((Step::Call { group, .. }, true)), _) => self.peer = Some((*group, None)),
            (Some((Step::Inherit(inheritance), _)), StepOutcome::Done) => {
                self.heir = Some(inheritance.target);
            }
            (Some((Step::Refresh, _)), StepOutcome::Failed) => self.refreshed = None,
            (Some((Step::Change(_), _)), _) => {
                (self.peer, self.refreshed) = (None, None);
                self.resume_at = self.resume_at.max(now + CHANGE_PAUSE);
            }
            _ => {}
        }
    }

    /// The obstacle that makes the resharder repeat its step, in words; none while it makes progress.
    #[must_use]
    pub fn waits_for(&self) -> Option<&'static str> {
        Some(match self.last.as_ref().filter(|_| self.is_retrying)? {
            (Step::Call { .. }, true) | (Step::Inherit(_), _) => {
                "the target range to have a leader and a quorum"
            }
            (Step::Call { order: Some(RangeOrder::Settle { .. }), .. }, _) => {
                "the source range to settle a slice, which needs a quorum and a plugin that can adopt it"
            }
            (Step::Call { .. }, _) => "the source range to have a quorum",
            (Step::Refresh | Step::Change(_), _) => "the catalog to have a quorum",
            (Step::Wait(_) | Step::Done, _) => return None,
        })
    }

    fn decide(&mut self, now: Duration, facts: &Facts<'_>) -> Step {
        let Facts { catalog, group, applied, .. } = *facts;
        let Some(sharded) = catalog.group(group).and_then(|group| catalog.sharded_of(group)) else {
            return Step::Done;
        };
        let Some(range) = &applied.range else { return Step::Call { group, order: Some(RangeOrder::Shard) } };
        let situation = Situation { facts, sharded, range };
        if let Some(slice) = range.outgoing.as_ref().filter(|_| !applied.is_fenced()) {
            return self.deliver(&situation, slice);
        }
        match sharded.resharding_of(group) {
            Some(resharding) if resharding.source == group => self.advance(now, &situation, resharding),
            // The source drives. It ends the resharding if this range is fenced, because that refuses slices.
            Some(_) => Step::Done,
            None => self.fit(now, &situation),
        }
    }

    /// A refresh, unless neither the range nor the map has changed since before the last one. Only then do both
    /// describe the same moment.
    fn refresh(&mut self, situation: &Situation<'_>) -> Option<Step> {
        let current = Some((situation.range.clone(), situation.sharded.version));
        (self.refreshed != current).then(|| {
            (self.refreshed, self.peer) = (current, None);
            Step::Refresh
        })
    }

    /// The state of another range, if it answered the latest call.
    fn state_of(&self, group: GroupId) -> Option<&RangeState> {
        self.peer.as_ref().filter(|(peer, _)| *peer == group)?.1.as_deref()
    }
}
