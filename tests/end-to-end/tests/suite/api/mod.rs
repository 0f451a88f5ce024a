//! The client APIs: commands, queries, sessions and events over gRPC and HTTP.

mod batches;
mod callers;
mod http;
mod http_protocol;
mod idempotency;
mod limits_on_disk;
mod openapi;
mod queries;
mod reflection_and_health;
mod refused_requests;
pub(crate) mod retained_events;
mod sessions;
mod watches;
