//! Implements `quorate group delete`, `quorate group undelete` and `quorate cluster delete-retention`.

use super::GroupNameArguments;
use crate::cli::{
    arguments::ServerArguments,
    failure::Failure,
    output::{Output, Report},
    report::time,
    server,
};
use clap::{Args, Subcommand};
use quorate_client::ClientConfig;
use quorate_proto::v1::DeleteGroupRequest;
use quorate_types::GroupName;
use serde::Serialize;
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(crate) enum DeletionCommand {
    /// Delete a group. Its data is retained for the period that `quorate cluster delete-retention` shows.
    Delete(DeleteArguments),
    /// Return a deleted group to service, with all its data.
    Undelete(GroupNameArguments),
}

/// The arguments of `quorate group delete`.
#[derive(Args, Debug)]
pub(crate) struct DeleteArguments {
    /// The group: tenant/name. A name of the form tenant/name~ID is always purged.
    #[arg(value_name = "GROUP")]
    name: GroupName,
    /// Remove the data immediately. This cannot be undone.
    #[arg(long)]
    purge: bool,
    #[command(flatten)]
    server: ServerArguments,
}

/// The arguments of `quorate cluster delete-retention`.
#[derive(Args, Debug)]
pub(crate) struct RetentionArguments {
    /// The period for future deletions, such as 1d, up to 30d; or `off`.
    #[arg(value_name = "TIME", value_parser = parse_retention)]
    retention: Option<Duration>,
    #[command(flatten)]
    server: ServerArguments,
}

fn parse_retention(text: &str) -> Result<Duration, humantime::DurationError> {
    if text == "off" { Ok(Duration::ZERO) } else { humantime::parse_duration(text) }
}

pub(super) async fn run(command: DeletionCommand, output: Output) -> Result<(), Failure> {
    match command {
        DeletionCommand::Delete(arguments) => {
            let client = server::client(&arguments.server, ClientConfig::default())?;
            let (name, purge) = (arguments.name.to_string(), arguments.purge);
            let deleted = client.delete_group_with(DeleteGroupRequest { name: name.clone(), purge }).await?;
            let retained_until_ms = Some(deleted.retained_until_ms).filter(|until_ms| *until_ms > 0);
            output.print(&Deleted { name, id: deleted.id, retained_until_ms })
        }
        DeletionCommand::Undelete(arguments) => {
            let client = server::client(&arguments.server, ClientConfig::default())?;
            let group = client.undelete_group(&arguments.name.to_string()).await?;
            output.print(&Undeleted { name: group.name, id: group.id })
        }
    }
}

pub(crate) async fn retention(arguments: &RetentionArguments, output: Output) -> Result<(), Failure> {
    let client = server::client(&arguments.server, ClientConfig::default())?;
    let retention = client.delete_retention(arguments.retention).await?;
    output.print(&Retention { retention_ms: u64::try_from(retention.as_millis()).unwrap_or(u64::MAX) })
}

#[derive(Debug, Serialize)]
struct Deleted {
    name: String,
    id: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    retained_until_ms: Option<u64>,
}

impl Report for Deleted {
    fn human(&self) -> String {
        let Self { name, id, retained_until_ms } = self;
        match retained_until_ms.map(time) {
            Some(until) => format!(
                "deleted group {name} (ID {id})\nuntil {until}, undo this with `quorate group undelete {name}`"
            ),
            None => format!("deleted group {name} (ID {id}) and all its data"),
        }
    }
}

#[derive(Debug, Serialize)]
struct Undeleted {
    name: String,
    id: u64,
}

impl Report for Undeleted {
    fn human(&self) -> String {
        format!("undeleted group {} (ID {})", self.name, self.id)
    }
}

#[derive(Debug, Serialize)]
struct Retention {
    retention_ms: u64,
}

impl Report for Retention {
    fn human(&self) -> String {
        match self.retention_ms {
            0 => "deleted groups are not retained, and cannot be undeleted".to_owned(),
            ms => format!(
                "deleted groups are retained for {}",
                humantime::format_duration(Duration::from_millis(ms))
            ),
        }
    }
}
