//! The client side of the transport: maintains the lanes to every known peer, and the state that other calls
//! share.

mod lane_task;
mod losses;
mod peer;
mod peers;
mod places;
mod queue;
mod status;
mod turns;

pub(crate) use peers::Inner;
pub use peers::{Peers, PeersHandle};
pub use status::{LaneStatus, PeerStatus};
