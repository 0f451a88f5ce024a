//! What a replica cannot go on without: its group goes on, and what it has to apply is kept in order.

use super::{ApplyEffect, Notice, Wake, checkpoints::Checkpoints, effect::Effects};
use quorate_consensus::EntryBody;
use quorate_replica::Replica;
use quorate_types::CodeId;
use std::{fmt, time::Duration};

/// What a replica waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockedOn {
    /// A plugin that is not compiled here yet.
    Plugin(CodeId),
    /// Room for its instance.
    Room,
    /// The checkpoint at this entry, which is being prepared, and whose successor is to take over now.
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
    /// What the replica lacks to apply this entry.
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

/// What a replica waits for now, if anything.
pub(super) struct Blocked {
    on: Option<BlockedOn>,
    /// The pause between looks for room for another instance.
    room_pause: Duration,
}

impl Blocked {
    pub(super) fn new(room_pause: Duration) -> Self {
        Self { on: None, room_pause }
    }

    pub(super) fn on(&self) -> Option<BlockedOn> {
        self.on
    }

    /// Nothing is applied until the replica has what it lacks. It loses nothing.
    pub(super) fn block<W>(&mut self, on: BlockedOn, effects: &mut Effects<W>) {
        self.on = Some(on);
        match on {
            BlockedOn::Plugin(code) => effects.push(ApplyEffect::Compile(code)),
            BlockedOn::Room => self.look_later(effects),
            // A moment, and nothing that anybody could do something about.
            BlockedOn::Preparation(_) => return,
        }
        effects.extend([ApplyEffect::Notice(Notice::Blocked(on)), ApplyEffect::Changed]);
    }

    /// The replica has this now, if it waited for it.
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
