//! Test support for the Nacos gateway: a local cluster with gateways, and a client that speaks the Nacos
//! protocol one message at a time.

mod client;
mod running;
mod users;

pub use client::{Client, greet, ports};
pub use running::{Running, ask, exchange};
