//! Executes a replica's committed entries. This crate is pure: all I/O goes through traits.
//!
//! [`Replica`] applies the entries of one group in order, and returns the outcome of each. An [`Observer`]
//! answers queries and runs lifecycle callbacks on separate instances. [`ports`] defines the traits that both
//! depend on.
//! [`tables`] holds the replicated state that the host keeps for each group, such as sessions and events.

#[cfg(test)]
extern crate self as quorate_replica;

mod attestations;
mod bounds;
mod checkpoint_policy;
pub mod determinism;
mod digest;
mod execution;
mod fault;
mod group_schedule;
mod hasher;
mod host_keys;
pub mod in_memory;
pub mod interception;
mod observer;
mod overlay;
pub mod portable;
pub mod ports;
mod random;
mod range;
mod read_set;
pub mod replayer;
mod replica;
mod sink;

pub mod shadow;
mod snapshot_source;
mod store_snapshot;
mod stored_size;
pub mod tables;
mod tail;
// The test support crate is included as a module, because a dev-dependency on it would link a second copy of
// this crate, whose types differ from those under test.
#[cfg(test)]
#[path = "../../../tests/support/replica-testing/src/lib.rs"]
pub mod testing;
#[cfg(test)]
mod tests;
mod timer_traps;
mod users;

pub use attestations::{Attestations, Finding};
pub use checkpoint_policy::CheckpointPolicy;
pub use execution::CLIENT_FILL_PERCENT_MAX;
pub use fault::ReplicaFault;
pub use group_schedule::GroupSchedule;
pub use host_keys::HOST_KEY_PREFIX;
pub use observer::{Observer, ReadPoint};
pub use overlay::{Overlay, StoreError};
pub use quorate_proto::entry::{
    Activation, Cause, Command, CommittedEntry, Configuration, ConsumerChange, ConsumerCommand, Delivery,
    EntryBody, Floor, KeyedCommand, MessageAction, MessageAnswer, MessageCommand, MessageOutcome, Obstacle,
    Order, OutcomeKind, RangeOrder, Receipt, Release, Routing, SLICE_PART_BYTES_MAX, SetBounds, SlicePart,
    Ticket,
};
pub use random::Random;
pub use range::KeySample;
pub use read_set::ReadInterval;
pub use replica::{
    BackgroundCheckpoint, ChangedKeys, CheckpointResult, EntryResult, FIRST_UPGRADE_TIMER,
    PreparedCheckpoint, REPEATED_UPGRADE_TIMER, Replica, ReplicaStart, StateSync, UsedInstance,
    fire_upgrade_timer, try_migration,
};

#[cfg(any(test, fuzzing))]
pub use store_snapshot::fuzz;
pub use store_snapshot::{StoreSnapshot, StoreStream, StreamDecoder, StreamPosition};
pub use stored_size::{Lookups, StoredSize};
pub use timer_traps::{TimerTraps, TrappedTimer};
pub use users::refuse_user;
