//! The client side of the transport: maintains the lanes (connections for Raft messages) to every known peer,
//! and the state that other calls to peers share.

mod addresses;
mod backlog;
mod lane_task;
mod losses;
mod peer;
mod peers;
mod queue;
mod status;

pub(crate) use peers::PeersInner;
pub use peers::{Peers, PeersHandle};
pub use status::{LaneStatus, PeerStatus};
