//! Implements `quorate-nacos config`, `service` and `limits`. They call the tenant's groups directly, so they need no
//! running gateway.

mod configs;
mod groups;
mod input;
mod limits;
mod report;
mod services;

use clap::{Args, Subcommand};
use groups::Groups;
use nacos_rules::{DEFAULT_NAMESPACE, check_namespace};
use quorate_client::{Client, ClientError, mask_tokens};
use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

/// As with `diff`, status 1 is reserved for differences.
const FAILURE_STATUS: u8 = 2;

// A doc comment here would replace the description of the program.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum ShellCommand {
    /// List, get, publish and compare configurations.
    Config {
        #[command(flatten)]
        options: Options,
        #[command(subcommand)]
        command: configs::ConfigCommand,
    },
    /// List, get and compare services, and register persistent instances.
    Service {
        #[command(flatten)]
        options: Options,
        #[command(subcommand)]
        command: services::ServiceCommand,
    },
    /// Show a namespace's limits and usage, after changing the limits that are given.
    Limits {
        #[command(flatten)]
        options: Options,
        #[command(flatten)]
        changes: limits::LimitChanges,
    },
}

#[derive(Clone, Debug, Args)]
pub(crate) struct Options {
    /// The Nacos namespace.
    #[arg(long, global = true, value_name = "ID", default_value = DEFAULT_NAMESPACE, value_parser = parse_namespace)]
    namespace: String,
    /// Print the result as JSON.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, thiserror::Error)]
enum ShellError {
    #[error(transparent)]
    Connection(#[from] Box<dyn Error>),
    #[error("{0}; {cure}", cure = .0.cure)]
    Cluster(#[from] ClientError),
    #[error(
        "the tenant {0} has no naming or config groups; check --tenant, or start a gateway to create them"
    )]
    NoGroups(String),
    #[error("{0} does not exist; check the name, --group and --namespace")]
    NotFound(String),
    #[error("{0}")]
    Refused(String),
    #[error("failed to parse the plugin's reply: {0}; check that the plugin version matches this program")]
    Reply(#[from] serde_json::Error),
    #[error("failed to read {}: {cause}", .file.display())]
    Input { file: PathBuf, cause: String },
    #[error("failed to write the output: {0}")]
    Output(io::Error),
}

fn parse_namespace(id: &str) -> Result<String, String> {
    check_namespace(id).map(|()| id.to_owned())
}

/// Runs the command with the client that `connect` creates, and prints its result or error.
#[expect(clippy::print_stderr, reason = "reports a fatal error before exiting")]
#[tokio::main]
pub(crate) async fn execute(
    connect: impl FnOnce() -> Result<Client, Box<dyn Error>>,
    tenant: &str,
    command: ShellCommand,
) -> ExitCode {
    run(connect, tenant, command).await.unwrap_or_else(|error| {
        eprintln!("error: {}", mask_tokens(&error.to_string()));
        ExitCode::from(FAILURE_STATUS)
    })
}

async fn run(
    connect: impl FnOnce() -> Result<Client, Box<dyn Error>>,
    tenant: &str,
    command: ShellCommand,
) -> Result<ExitCode, ShellError> {
    let groups = Groups::find(connect()?, tenant.to_owned()).await?;
    let (report, options) = match command {
        ShellCommand::Config { options, command } => {
            (configs::run(&groups, &options.namespace, command).await, options)
        }
        ShellCommand::Service { options, command } => {
            (services::run(&groups, &options.namespace, command).await, options)
        }
        ShellCommand::Limits { options, changes } => {
            (limits::run(&groups, &options.namespace, changes).await, options)
        }
    };
    groups.close().await;
    report?.print(options.json).map_err(ShellError::Output)
}
