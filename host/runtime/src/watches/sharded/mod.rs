//! Watches and consumers of sharded groups. The client's node coordinates, and a replica of each range serves its part.

mod calls;
mod consumers;
mod merged;
mod serving;
mod wire;

pub use consumers::{ShardedConsumer, ShardedConsumers};
pub(super) use merged::MergedSource;
