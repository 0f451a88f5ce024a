//! Runs `quorate` commands, and retries them while nodes fail.

use crate::{BackgroundProcess, Cluster, binary, quorate_in, wait};
use quorate_proto::reason;
use serde_json::Value;
use std::{fmt, path::PathBuf, process::Command};

/// The reasons of transient errors that a stopped or frozen node can cause, and that a retry overcomes.
const TRANSIENT_REASONS: [&str; 12] = [
    reason::DEADLINE_EXCEEDED,
    reason::GROUP_NOT_READY,
    reason::NOT_ENOUGH_NODES,
    reason::NOT_LEADER,
    reason::NO_QUORUM,
    reason::OUTCOME_UNKNOWN,
    reason::OVERLOADED,
    reason::RANGE_MOVING,
    reason::RIGHTS_OUTDATED,
    reason::SHUTTING_DOWN,
    reason::STORAGE_STALLED,
    reason::UNREACHABLE,
];

/// Runs `quorate` commands in the cluster's directory.
pub(super) struct CommandLine {
    directory: PathBuf,
    servers: String,
    token_file: Option<&'static str>,
}

/// A command that failed.
pub(super) struct Failure {
    pub(super) reason: String,
    text: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

impl CommandLine {
    /// Connects to the first `nodes` nodes.
    pub(super) fn new(cluster: &Cluster, nodes: u64) -> Self {
        let servers: Vec<_> = (1..=nodes).map(|node| cluster.node(node).address()).collect();
        Self { directory: cluster.directory().to_owned(), servers: servers.join(","), token_file: None }
    }

    pub(super) fn with_token(self, file: &'static str) -> Self {
        Self { token_file: Some(file), ..self }
    }

    /// Starts a long-running command in the background. `line` must name its own token.
    pub(super) fn spawn(&self, line: &str) -> BackgroundProcess {
        let mut command = Command::new(binary());
        command.args(line.split(' ')).current_dir(&self.directory).env("QUORATE_SERVER", &self.servers);
        BackgroundProcess::spawn(&mut command, &self.directory)
    }

    /// Runs a command once, and returns the last line of its JSON output, with standard error as the field `stderr`.
    pub(super) async fn run(&self, line: &str) -> Result<Value, Failure> {
        // Listing an archive needs no cluster.
        let token = self
            .token_file
            .filter(|_| !line.starts_with("backup list"))
            .into_iter()
            .flat_map(|file| ["--token-file", file]);
        let words = line.split_whitespace().chain(["--output", "json"]).chain(token);
        let arguments: Vec<String> = words.map(str::to_owned).collect();
        let (directory, servers) = (self.directory.clone(), self.servers.clone());
        let output = tokio::task::spawn_blocking(move || quorate_in(&directory, &servers, &arguments, ""));
        let output = output.await.expect("the command starts");
        let last_json =
            |text: &str| text.lines().rev().find_map(|line| serde_json::from_str::<Value>(line).ok());
        if output.code == 0 {
            let mut json = last_json(&output.stdout).unwrap_or_default();
            json["stderr"] = output.stderr.into();
            return Ok(json);
        }
        let error = last_json(&output.stderr).unwrap_or_default();
        let reason = error["error"]["reason"].as_str().unwrap_or_default().to_owned();
        Err(Failure { reason, text: format!("quorate {line}: {}{}", output.stdout, output.stderr) })
    }

    /// Retries a command after transient errors and those in `retryable`. Returns `None` for an error in
    /// `refusals`.
    pub(super) async fn retry(&self, line: &str, retryable: &[&str], refusals: &[&str]) -> Option<Value> {
        wait::until(&format!("`quorate {line}` succeeds"), async || match self.run(line).await {
            Ok(output) => Ok(Some(output)),
            Err(failure) if refusals.contains(&&*failure.reason) => Ok(None),
            Err(failure)
                if TRANSIENT_REASONS.iter().chain(retryable).any(|reason| *reason == failure.reason) =>
            {
                Err(failure.text)
            }
            Err(failure) => panic!("{failure}"),
        })
        .await
    }

    /// Retries a command until it succeeds.
    pub(super) async fn ok(&self, line: &str) -> Value {
        self.retry(line, &[], &[]).await.unwrap_or_default()
    }
}
