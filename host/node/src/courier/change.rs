//! Holds, releases or drops a group's messages in all its ranges, while splits and merges move them.
//!
//! The action is submitted to every range, and again until no split or merge has started or ended meanwhile. A drop
//! needs one more step. Suppose that range A has released a slice with a pending message, and range B has not adopted
//! it yet. Neither outbox has the message, so the drop waits for that slice, and is then repeated in both ranges.
//! Later slices carry messages that are already dropped. A hold needs no such step, because a range's own hold
//! overrides that of a slice.

use crate::planted::planted;
use quorate_catalog::{CatalogState, Resharding};
use quorate_replica::MessageAction;
use quorate_types::{GroupId, GroupName, RangeState, SliceId};
use std::collections::VecDeque;

/// The ranges that may have a group's messages. The value changes whenever a split or merge starts or ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owners {
    group: GroupId,
    pub ranges: Vec<GroupId>,
    /// `None` for an unsharded group.
    map_version: Option<u64>,
    pub reshardings: Vec<Resharding>,
}

impl Owners {
    /// Returns `None` unless a group in service has this name.
    #[must_use]
    pub fn find(catalog: &CatalogState, name: &GroupName) -> Option<Self> {
        let group = catalog.record_named(name).filter(|record| record.phase.is_active())?.id;
        Some(match catalog.sharded_named(name) {
            Some(sharded) => Self {
                group,
                ranges: sharded.owners().collect(),
                map_version: Some(sharded.version),
                reshardings: sharded.reshardings.clone(),
            },
            None => Self { group, ranges: vec![group], map_version: None, reshardings: Vec::new() },
        })
    }

    /// Returns the name under which operators know one of the ranges.
    #[must_use]
    pub fn name_of(&self, group: &GroupName, range: GroupId) -> GroupName {
        if self.map_version.is_some() { group.range(range) } else { group.clone() }
    }
}

/// The next step of an [`OutboxChange`]. It stays the same until its results are recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeStep {
    /// Submit the action to these ranges, and call [`OutboxChange::on_applied`] for each that confirms it.
    Submit(Vec<GroupId>),
    /// Pass this range's state after a read barrier to [`OutboxChange::on_range`].
    ReadRange(GroupId),
    /// Pass the group's owners after a read barrier on the catalog to [`OutboxChange::on_owners`].
    ReadOwners,
    Done,
    /// The change has failed, because another group has taken the name.
    Replaced,
}

/// The progress of one hold, release or drop.
#[derive(Debug)]
pub struct OutboxChange {
    is_drop: bool,
    owners: Owners,
    steps: VecDeque<ChangeStep>,
    awaited_slice: Option<SliceId>,
}

impl OutboxChange {
    #[must_use]
    pub fn new(action: &MessageAction, owners: Owners) -> Self {
        Self::plan(matches!(action, MessageAction::Drop(_)) && !planted!(DropMissesSlice), owners)
    }

    fn plan(is_drop: bool, owners: Owners) -> Self {
        let mut steps = VecDeque::from([ChangeStep::Submit(owners.ranges.clone())]);
        for &Resharding { source, target, .. } in owners.reshardings.iter().filter(|_| is_drop) {
            steps.extend([ChangeStep::ReadRange(source), ChangeStep::Submit(vec![source, target])]);
        }
        steps.push_back(ChangeStep::ReadOwners);
        Self { is_drop, owners, steps, awaited_slice: None }
    }

    #[must_use]
    pub fn owners(&self) -> &Owners {
        &self.owners
    }

    #[must_use]
    pub fn step(&self) -> ChangeStep {
        self.steps.front().cloned().unwrap_or(ChangeStep::Done)
    }

    pub fn on_applied(&mut self, range: GroupId) {
        let Some(ChangeStep::Submit(ranges)) = self.steps.front_mut() else { return };
        ranges.retain(|pending| *pending != range);
        if ranges.is_empty() {
            self.steps.pop_front();
        }
    }

    /// Returns `false` while the slice that was leaving at the first read is neither adopted nor taken back.
    pub fn on_range(&mut self, state: Option<&RangeState>) -> bool {
        let outgoing = state.and_then(|state| state.outgoing.as_ref());
        let is_settled = outgoing.is_none_or(|slice| *self.awaited_slice.get_or_insert(slice.id) != slice.id);
        if is_settled {
            self.awaited_slice = None;
            self.steps.pop_front();
        }
        is_settled
    }

    pub fn on_owners(&mut self, latest: Owners) {
        if latest == self.owners {
            self.steps.clear();
        } else if latest.group == self.owners.group {
            *self = Self::plan(self.is_drop, latest);
        } else {
            self.steps = [ChangeStep::Replaced].into();
        }
    }
}
