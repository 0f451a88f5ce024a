//! Replicates whether a group has exhausted its storage quota. A full group accepts only commands that do not
//! grow its state. The flag goes through the log, so that all replicas refuse the same commands.

use super::{ApplyEffect, effect::Effects};
use quorate_consensus::{EntryBody, GroupInput, Order};
use quorate_replica::{Replica, ReplicaFault};

/// On the leader, proposes an `Order` that sets or clears the group's full flag, unless the flag is already
/// correct.
pub(super) fn propose<W>(
    is_full: bool,
    replica: &Replica,
    is_leader: bool,
    effects: &mut Effects<W>,
) -> Result<(), ReplicaFault> {
    let is_recorded = replica.applied().full.is_some() == is_full;
    if !is_leader || is_recorded {
        return Ok(());
    }
    let order = if is_full {
        Order::Full { bytes: replica.state_size()?.map_or(0, |size| size.bytes) }
    } else {
        Order::Room
    };
    effects.push(ApplyEffect::NotifyRaft(GroupInput::ProposeEntry(EntryBody::Order { time_ms: 0, order })));
    Ok(())
}
