//! Tests of the client side against the server side, over loopback connections.

mod addresses;
mod catalog;
mod discovery;
mod handshakes;
mod lanes;
mod limits;
mod plugins;
mod snapshots;
mod snapshots_received;
mod support;
