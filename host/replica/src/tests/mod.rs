//! Tests of `Replica` and `Observer`, with the native test plugin on an in-memory disk.

mod activation;
mod background;
mod callers;
mod consumers;
mod divergence;
mod events;
mod full;
mod fuzz;
mod harness;
mod idempotency;
mod instance_capacity;
mod memory;
mod observer;
mod on_disk;
mod output;
mod plugin_log;
mod poison;
mod ranges;
mod reconfiguration;
mod record;
mod sessions;
mod snapshots;
mod store;
mod timer_retries;
mod timers;
mod upgrade_timer;
