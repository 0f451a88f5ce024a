//! Tests of the API, most of them against a real single-node cluster.

mod backups;
mod batches;
mod cors;
mod console;
pub(super) mod tls;
mod fast_writers;
mod http;
mod http_events;
mod idempotency;
mod error_mapping;
mod members;
mod metrics;
mod grpc;
mod placement;
mod probes;
mod retention;
mod authorization;
mod roles;
mod test_server;
mod streams;
mod uploads;
mod validation;
mod watches;
