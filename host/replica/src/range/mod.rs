//! Implements a replica's role as one range of a sharded group: checking routing keys, and applying the
//! control entries that move slices between ranges.

mod call;
mod gate;
mod key_sample;
mod orders;

pub(crate) use call::{RangeChange, SliceCall, SliceOutput, state_in_entry};
pub(crate) use gate::RangeGate;
pub use key_sample::KeySample;
pub(crate) use orders::{RangeEntry, SliceMachine};
