//! Tests of the API, most of them against a real single-node cluster.

mod backups;
mod batches;
mod browsers;
mod console;
pub(super) mod encrypted;
mod fast_writers;
mod http;
mod http_events;
mod idempotency;
mod mapping;
mod members;
mod metrics;
mod over_the_wire;
mod placement;
mod probes;
mod retention;
mod rights;
mod roles;
mod served;
mod streams;
mod uploads;
mod validation;
mod watches;
