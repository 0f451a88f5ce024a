//! What tests of the gateway for Nacos have in common: gateways with a cluster behind them, and a client that speaks as
//! those of Nacos do, one message at a time.

mod client;
mod running;
mod users;

pub use client::{Client, greet, ports};
pub use running::{Running, ask, exchange};
