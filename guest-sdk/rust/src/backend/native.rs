//! Implements host calls in unit tests, using the in-memory host of the harness that is running the machine.

pub(crate) use crate::testing::host::{
    bounds, caller, cancel_timer, claims, emit, group, log, owns, position, propose, random, routing_key,
    send, set_event_key, set_timer, snapshot_read, snapshot_write, store_delete, store_delete_range,
    store_get, store_put, store_scan,
};
