//! Group management: members, leadership, settings, recovery and deletion.

mod deletion;
mod members;
mod members_under_load;
mod rebalance;
mod reconfiguration;
pub(crate) mod recovery;
mod transfer;
mod witnesses;
