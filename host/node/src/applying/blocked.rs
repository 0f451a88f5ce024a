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
    Room,
    /// The next entry switches to the checkpoint at this index, which is still being prepared.
    Preparation(u64),
}

impl fmt::Display for BlockedOn {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plugin(code) => {
                write!(formatter, "waiting for plugin {code} to be fetched and compiled")
            }
            Self::Room => formatter.write_str(
                "waiting for a free plugin instance: this node has reached \
                 plugin_instances_max or plugin_memory_bytes_max",
            ),
            Self::Preparation(index) => {
                write!(formatter, "waiting for the checkpoint at entry {index} to be prepared")
            }
        }
    }
}

impl BlockedOn {
    /// Returns the reason why the replica cannot apply this entry yet, if any.
    pub(super) fn for_entry(replica: &Replica, checkpoints: &Checkpoints, body: &EntryBody) -> Option<Self> {
        if let Some(plugin) = replica.lacks_for(body) {
            return Some(Self::Plugin(plugin));
        }
        if replica.lacks_room_for(body) {
            return Some(Self::Room);
        }
        match body {
            EntryBody::TakeOver { checkpoint, .. } if checkpoints.is_preparing(*checkpoint) => {
                Some(Self::Preparation(*checkpoint))
            }
            _ => None,
        }
    }
}

/// Tracks whether a replica is blocked, and why.
pub(super) struct Blocked {
    on: Option<BlockedOn>,
    /// The interval between checks for free instance capacity.
    room_pause: Duration,
}

impl Blocked {
    pub(super) fn new(room_pause: Duration) -> Self {
        Self { on: None, room_pause }
    }

    pub(super) fn on(&self) -> Option<BlockedOn> {
        self.on
    }

    /// Suspends applying until the resource is available. No entry is lost.
    pub(super) fn block<W>(&mut self, on: BlockedOn, effects: &mut Effects<W>) {
        self.on = Some(on);
        match on {
            BlockedOn::Plugin(code) => effects.push(ApplyEffect::Compile(code)),
            BlockedOn::Room => self.look_later(effects),
            // This wait is brief and needs no operator action, so it is not reported.
            BlockedOn::Preparation(_) => return,
        }
        effects.extend([ApplyEffect::Notice(Notice::Blocked(on)), ApplyEffect::Changed]);
    }

    /// Resumes applying if the replica was blocked for this reason.
    pub(super) fn unblock<W>(&mut self, on: BlockedOn, effects: &mut Effects<W>) {
        if self.on != Some(on) {
            return;
        }
        self.on = None;
        if !matches!(on, BlockedOn::Preparation(_)) {
            effects.extend([ApplyEffect::Notice(Notice::Unblocked(on)), ApplyEffect::Changed]);
        }
    }

    pub(super) fn look_for_room<W>(&mut self, replica: &Replica, effects: &mut Effects<W>) {
        if self.on != Some(BlockedOn::Room) {
            return;
        }
        if replica.plugin().has_room() {
            self.unblock(BlockedOn::Room, effects);
        } else {
            self.look_later(effects);
        }
    }

    fn look_later<W>(&self, effects: &mut Effects<W>) {
        effects.push(ApplyEffect::WakeAfter { wake: Wake::Room, after: self.room_pause });
    }
}
