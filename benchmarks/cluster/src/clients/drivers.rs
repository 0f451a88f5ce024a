//! Generates load through the conformance drivers. `tests/clients/README.md` defines their protocol.

use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_client_conformance::{Client, Driver};
use serde_json::json;
use std::{env, sync::Arc, time::Duration};
use tokio::process::Command;

/// Starts the driver in `QUORATE_DRIVER_NAME`, or returns `None` if that library is not installed.
pub(super) async fn start(name: &'static str) -> Option<Arc<Driver>> {
    let line = env::var(format!("QUORATE_DRIVER_{name}")).ok()?;
    let words: Vec<String> = serde_json::from_str(&line).expect("a driver's command line is a JSON array");
    let (program, arguments) = words.split_first().expect("a driver's command line is not empty");
    let mut command = Command::new(program);
    command.args(arguments);
    Some(Driver::start(name, command).await)
}

/// Callers that each wait for a reply before their next command.
pub(super) struct Load {
    payloads: Vec<String>,
    callers: u32,
    session: bool,
}

pub(super) struct Completed {
    pub(super) replies: u64,
    pub(super) per_second: f64,
}

impl Load {
    pub(super) fn new(commands: &[impl AsRef<[u8]>], callers: u32, session: bool) -> Self {
        Self {
            payloads: commands.iter().map(|command| BASE64_STANDARD.encode(command)).collect(),
            callers,
            session,
        }
    }

    /// Runs the load. Panics unless every command gets a reply.
    pub(super) async fn run(&self, client: &Client, duration: Duration) -> Completed {
        let options = json!({
            "payloads": self.payloads,
            "callers": self.callers,
            "session": self.session,
            "duration_ms": duration.as_millis(),
        });
        let response = client.call("load", options).await.is("ok").has("failures", 0);
        let replies = response["replies"].as_u64().expect("the driver counts replies");
        let elapsed_ms = response["elapsed_ms"].as_f64().expect("the driver reports the elapsed time");
        Completed { replies, per_second: replies as f64 * 1_000.0 / elapsed_ms }
    }
}
