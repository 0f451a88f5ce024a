//! A replica as one range of a sharded group: the check of routing keys, and the orders that move slices.

mod call;
mod gate;
mod key_sample;
mod orders;

pub(crate) use call::{RangeChange, SliceCall, SliceOutput, state_in_entry};
pub(crate) use gate::RangeGate;
pub use key_sample::KeySample;
pub(crate) use orders::{RangeEntry, SliceMachine};
