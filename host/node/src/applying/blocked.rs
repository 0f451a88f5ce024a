//! Tracks the resource that a blocked replica waits for. The group continues meanwhile, and the replica's
//! committed entries stay queued in order.

use super::{ApplyEffect, Notice, Wake, checkpoints::Checkpoints, effect::Effects};
use quorate_consensus::EntryBody;
use quorate_replica::Replica;
use quorate_types::CodeId;
use std::{fmt, time::Duration};

/// The reason why a replica cannot apply its next entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockedOn {
    /// The plugin has not been compiled on this node yet.
    Plugin(CodeId),
    /// The node has no capacity for another plugin instance.
    InstanceCapacity,
    /// The next entry switches to the plugin instance of the checkpoint at this index, which is still being
    /// prepared.
    CheckpointPreparation(u64),
}

impl fmt::Display for BlockedOn {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plugin(code) => {
                write!(formatter, "waiting for plugin {code} to be fetched and compiled")
            }
            Self::InstanceCapacity => formatter.write_str(
                "waiting for a free plugin instance: this node has reached \
                 plugin_instances_max or plugin_memory_bytes_max",
            ),
            Self::CheckpointPreparation(index) => {
                write!(formatter, "waiting for the checkpoint at entry {index} to be prepared")
            }
        }
    }
}

impl BlockedOn {
    /// Returns the reason why the replica cannot apply this entry yet, if any.
    pub(super) fn for_entry(replica: &Replica, checkpoints: &Checkpoints, body: &EntryBody) -> Option<Self> {
        if let Some(plugin) = replica.missing_code_for(body) {
            return Some(Self::Plugin(plugin));
        }
        if replica.lacks_capacity_for(body) {
            return Some(Self::InstanceCapacity);
        }
        match body {
            EntryBody::TakeOver { checkpoint, .. } if checkpoints.is_preparing(*checkpoint) => {
                Some(Self::CheckpointPreparation(*checkpoint))
            }
            _ => None,
        }
    }
}

/// Tracks whether a replica is blocked, and why.
pub(super) struct BlockedState {
    reason: Option<BlockedOn>,
    /// The interval between checks for free instance capacity.
    capacity_poll_interval: Duration,
}

impl BlockedState {
    pub(super) fn new(capacity_poll_interval: Duration) -> Self {
        Self { reason: None, capacity_poll_interval }
    }

    pub(super) fn reason(&self) -> Option<BlockedOn> {
        self.reason
    }

    /// Suspends applying until the resource is available. No entry is lost.
    pub(super) fn block<W>(&mut self, reason: BlockedOn, effects: &mut Effects<W>) {
        self.reason = Some(reason);
        match reason {
            BlockedOn::Plugin(code) => effects.push(ApplyEffect::Compile(code)),
            BlockedOn::InstanceCapacity => self.schedule_capacity_poll(effects),
            // This wait is brief and needs no operator action, so it is not reported.
            BlockedOn::CheckpointPreparation(_) => return,
        }
        effects.extend([ApplyEffect::Notice(Notice::Blocked(reason)), ApplyEffect::PublishStatus]);
    }

    /// Resumes applying if the replica was blocked for this reason.
    pub(super) fn unblock<W>(&mut self, reason: BlockedOn, effects: &mut Effects<W>) {
        if self.reason != Some(reason) {
            return;
        }
        self.reason = None;
        if !matches!(reason, BlockedOn::CheckpointPreparation(_)) {
            effects.extend([ApplyEffect::Notice(Notice::Unblocked(reason)), ApplyEffect::PublishStatus]);
        }
    }

    pub(super) fn poll_capacity<W>(&mut self, replica: &Replica, effects: &mut Effects<W>) {
        if self.reason != Some(BlockedOn::InstanceCapacity) {
            return;
        }
        if replica.plugin().has_capacity() {
            self.unblock(BlockedOn::InstanceCapacity, effects);
        } else {
            self.schedule_capacity_poll(effects);
        }
    }

    fn schedule_capacity_poll<W>(&self, effects: &mut Effects<W>) {
        effects.push(ApplyEffect::WakeAfter {
            wake: Wake::InstanceCapacity,
            after: self.capacity_poll_interval,
        });
    }
}
