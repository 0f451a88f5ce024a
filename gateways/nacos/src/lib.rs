//! Serves clients of Nacos from a Quorate cluster.
//!
//! The gateway is an ordinary client of Quorate. What is replicated belongs to the plugins `naming` and `config`;
//! connections, pushes, long polls and health checks are the gateway's. Any number of them run side by side, and
//! none has state that matters.

mod arguments;
mod audience;
mod callers;
mod configs;
mod connections;
mod division;
mod fields;
mod gateway;
mod grpc;
mod guarded;
mod health_checks;
mod http;
mod import;
mod listeners;
mod log_interval;
mod naming;
mod network;
mod nodes;
mod open_files;
mod places;
mod profile;
mod program;
mod refusal;
mod serve;
mod service_info;
mod setup;
mod systemd;
mod text_file;
mod unsupported;
mod upgrade;
mod upstream;

#[cfg(any(test, fuzzing))]
pub use http::fuzz;
pub use program::{command, main};

/// What Nacos' clients send over gRPC.
#[allow(clippy::all, missing_docs, non_camel_case_types, unreachable_pub, unused_qualifications)]
pub mod wire {
    include!(concat!(env!("OUT_DIR"), "/_.rs"));
}
