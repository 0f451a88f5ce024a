//! The options that `backup restore` and `group fork` share.

use crate::{
    arguments::ServerArguments,
    backup::{progress::progress, replay::ScratchArguments},
    shared::connection,
};
use clap::{Args, builder::TypedValueParser, value_parser};
use quorate_backup::restore::{Placement, RestoreOptions, Restorer};
use quorate_client::ClientConfig;
use quorate_command::{failure::Failure, limits, output::Output};
use quorate_types::{ExecutionVersion, SettingsEdit};
use tokio_util::sync::CancellationToken;

/// The target cluster, and the settings of new groups.
#[derive(Args, Debug)]
pub(crate) struct TargetArguments {
    /// Atomically replace an existing group once the new one is complete. The old group is deleted. While the cluster
    /// retains it, `quorate group fork` can bring it back; without retention, its data is lost.
    #[arg(long)]
    replace: bool,
    /// Leave new groups paused, so that overdue timers do not fire until `quorate group resume`.
    #[arg(long)]
    paused: bool,
    /// Number of replicas that hold data. [default: as many as the source had, if there are enough nodes]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u32).range(1..))]
    replicas: Option<u32>,
    /// IDs of the nodes for these replicas. [default: the cluster chooses]
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    nodes: Vec<u64>,
    /// Number of witnesses. [default: as many as the source had; 0 with --replicas or --nodes]
    #[arg(long, value_name = "COUNT")]
    witnesses: Option<u32>,
    /// IDs of the nodes for the witnesses. [default: the cluster chooses]
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    witness_nodes: Vec<u64>,
    /// Override one of the source's limits, such as command_bytes_max=65536; may be repeated.
    #[arg(long = "limit", value_name = "NAME=NUMBER", value_parser = limits::parse)]
    limits: Vec<(String, u64)>,
    /// Execution version of new groups. [default: that of the source]
    #[arg(long, value_name = "VERSION", value_parser = value_parser!(u32).try_map(ExecutionVersion::try_from))]
    execution: Option<ExecutionVersion>,
    #[command(flatten)]
    scratch: ScratchArguments,
    #[command(flatten)]
    pub(super) server: ServerArguments,
}

impl TargetArguments {
    pub(crate) async fn connect(
        &self,
        output: Output,
        cancel: CancellationToken,
    ) -> Result<Restorer, Failure> {
        let limits = self.limits.iter().map(|(name, value)| (name.as_str(), *value));
        let settings =
            SettingsEdit::new(self.execution, limits).map_err(|error| Failure::usage(error.to_string()))?;
        let placement = Placement {
            replicas: self.replicas,
            nodes: self.nodes.clone(),
            witnesses: self.witnesses,
            witness_nodes: self.witness_nodes.clone(),
        };
        let replay = self.scratch.options();
        let options =
            RestoreOptions { replace: self.replace, paused: self.paused, placement, settings, replay };
        let client = connection::client(&self.server, ClientConfig::default())?;
        Ok(Restorer::connect(client, options, progress(output), cancel).await?)
    }
}
