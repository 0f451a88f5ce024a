//! Tests of the client side against the server side, over loopback connections.

mod catalog;
mod handshakes;
mod lanes;
mod limits;
mod discovery;
mod addresses;
mod plugins;
mod snapshots;
mod snapshots_received;
mod support;
