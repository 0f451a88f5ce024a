//! Tests of the API, most of them against a real single-node cluster.

mod authorization;
mod backups;
mod batches;
mod console;
mod cors;
mod error_mapping;
mod fast_writers;
mod grpc;
mod http;
mod http_events;
mod idempotency;
mod issuers;
mod limits_on_disk;
mod live;
mod members;
mod metrics;
mod placement;
mod probes;
mod retention;
mod roles;
mod streams;
mod test_server;
pub(super) mod tls;
mod uploads;
mod users;
mod validation;
mod watches;
