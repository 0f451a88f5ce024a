//! Runs several groups of one tenant in memory, with one clock. This module does not depend on scripts.

mod messages;
mod ranges;

pub use messages::{Message, MessageError, MessagePattern};
pub(crate) use ranges::WHOLE_STATE_BYTES;
pub use ranges::{ReshardingError, ScriptRanges};

use crate::{PluginUnderTest, ScriptReplica};
use quorate_replica::ReplicaFault;
use quorate_replica::ports::{Call, GroupInfo};
use quorate_types::Partitioning;

/// The description of a group to create.
#[derive(Clone, Debug)]
pub struct GroupSetup {
    pub info: GroupInfo,
    pub subject: PluginUnderTest,
    /// `None` for an unsharded group.
    pub partitioning: Option<Partitioning>,
    /// Whether a checkpoint follows each entry. A correct plugin cannot tell the difference.
    pub takes_checkpoints: bool,
}

impl GroupSetup {
    /// Describes an unsharded group without automatic checkpoints.
    #[must_use]
    pub fn new(info: GroupInfo, subject: PluginUnderTest) -> Self {
        Self { info, subject, partitioning: None, takes_checkpoints: false }
    }
}

/// Groups that can send messages to each other. The caller decides when each message is delivered and answered.
///
/// Methods identify a group by the index of its setup, and panic if there is none.
pub struct ScriptGroups {
    groups: Vec<ScriptRanges>,
}

impl ScriptGroups {
    /// Creates the groups, each with one range.
    ///
    /// # Errors
    /// Fails if the host cannot start a plugin.
    pub fn new(setups: &[GroupSetup]) -> Result<Self, ReplicaFault> {
        Ok(Self { groups: setups.iter().cloned().map(ScriptRanges::open).collect::<Result<_, _>>()? })
    }

    /// Returns a group, whose next entry is not earlier than any entry of any group.
    pub fn group(&mut self, group: usize) -> &mut ScriptRanges {
        self.synchronize_clocks();
        &mut self.groups[group]
    }

    /// Returns the replica that owns a routing key in a [group](Self::group).
    pub fn owner(&mut self, group: usize, key: &[u8]) -> &mut ScriptReplica {
        let group = self.group(group);
        let owner = group.owner(key);
        &mut group.ranges()[owner]
    }

    /// Iterates over the replicas of all groups.
    pub fn replicas(&mut self) -> impl Iterator<Item = &mut ScriptReplica> {
        self.groups.iter_mut().flat_map(ScriptRanges::ranges)
    }

    /// Advances the clock, and fires the due timers of one group after another.
    ///
    /// # Errors
    /// Fails on a host fault.
    pub fn advance_time(&mut self, milliseconds: u64) -> Result<Vec<Call>, ReplicaFault> {
        self.synchronize_clocks();
        let mut calls = Vec::new();
        for replica in self.replicas() {
            calls.extend(replica.advance_time(milliseconds)?);
        }
        Ok(calls)
    }

    /// Returns the milliseconds until the next timer of any group is due.
    #[must_use]
    pub fn next_timer_ms(&self) -> Option<u64> {
        let replicas = self.groups.iter().flat_map(|group| &group.ranges);
        let due_ms = replicas.filter_map(|range| range.replica().applied().timers.next_ms()).min()?;
        Some(due_ms.saturating_sub(self.time_ms()))
    }

    /// Returns the number of slices that have moved in all groups.
    pub(crate) fn moved_slices(&self) -> usize {
        self.groups.iter().map(ScriptRanges::moved_slices).sum()
    }

    pub(crate) fn time_ms(&self) -> u64 {
        self.groups
            .iter()
            .flat_map(|group| &group.ranges)
            .map(|range| range.time_ms)
            .max()
            .unwrap_or_default()
    }

    /// Advances the clock without firing timers.
    pub(crate) fn stall(&mut self, milliseconds: u64) {
        let time_ms = self.time_ms().saturating_add(milliseconds);
        self.replicas().for_each(|replica| replica.time_ms = time_ms);
    }

    /// Returns a group's setup, with its current plugin.
    pub(crate) fn setup(&self, group: usize) -> &GroupSetup {
        &self.groups[group].setup
    }

    fn synchronize_clocks(&mut self) {
        let time_ms = self.time_ms();
        self.replicas().for_each(|replica| replica.time_ms = time_ms);
    }
}
