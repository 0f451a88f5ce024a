//! A group that is full takes only what leaves it no fuller. Its log says so, and from there on all replicas
//! refuse the same commands.

use super::{ApplyEffect, effect::Effects};
use quorate_consensus::{EntryBody, GroupInput, Order};
use quorate_replica::{Replica, ReplicaFault};

/// The leader lets the log say whether the group is full, unless it does already.
pub(super) fn propose<W>(
    is_full: bool,
    replica: &Replica,
    leads: bool,
    effects: &mut Effects<W>,
) -> Result<(), ReplicaFault> {
    let is_said = replica.applied().full.is_some() == is_full;
    if !leads || is_said {
        return Ok(());
    }
    let order = if is_full {
        Order::Full { bytes: replica.state_size()?.map_or(0, |size| size.bytes) }
    } else {
        Order::Room
    };
    effects.push(ApplyEffect::Tell(GroupInput::ProposeEntry(EntryBody::Order { time_ms: 0, order })));
    Ok(())
}
