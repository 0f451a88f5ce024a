//! Tests of the client side against the server side, over loopback connections.

mod catalog;
mod hellos;
mod lanes;
mod limits;
mod meetings;
mod places;
mod plugins;
mod snapshots;
mod snapshots_received;
mod support;
