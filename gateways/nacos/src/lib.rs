//! Serves Nacos clients from a Quorate cluster.
//!
//! The gateway is an ordinary Quorate client. The replicated state belongs to the `naming` and `config`
//! plugins, while the gateway handles connections, pushes, long polls and health checks. It stores only a
//! cache, so any number of gateways can run concurrently.

mod admission;
mod archive;
mod arguments;
mod cache;
mod callers;
mod configs;
mod connection_limit;
mod connections;
mod dns;
mod environment;
mod fields;
mod gateway;
mod grpc;
mod guarded;
mod health_checks;
mod http;
mod import;
mod listener_index;
mod listeners;
mod log_throttle;
mod metrics;
mod naming;
mod open_files;
mod partitioning;
mod profile;
mod program;
mod refusal;
mod serve;
mod service_info;
mod service_settings;
mod setup;
mod shell;
#[cfg(test)]
mod simulation;
mod system;
mod systemd;
mod text_file;
mod unsupported;
mod upgrade;
mod upstream;
mod watched;

#[cfg(any(test, fuzzing))]
pub use http::fuzz;
pub use program::{command, main};

/// The generated messages and services of the Nacos gRPC protocol.
#[allow(clippy::all, missing_docs, non_camel_case_types, unreachable_pub, unused_qualifications)]
pub mod wire {
    include!(concat!(env!("OUT_DIR"), "/_.rs"));
}
