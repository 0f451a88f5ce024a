//! The command line, as it is parsed.

use super::{
    audit::AuditCommand,
    certificates::CertificatesCommand,
    completions::CompletionsArguments,
    demo::DemoArguments,
    group::GroupCommand,
    man_pages::ManPagesArguments,
    nodes::NodeCommand,
    plugins::PluginCommand,
    query::QueryArguments,
    security::ClusterCommand,
    start::{DevArguments, ServeArguments},
    submit::SubmitArguments,
    tenants::TenantCommand,
    tokens::TokenCommand,
    watch::WatchArguments,
};
use clap::{
    Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum,
    error::{ContextKind, ContextValue},
};
use std::{ffi::OsString, path::PathBuf, time::Duration};

/// What the catalog is called where groups are named.
pub(crate) const CATALOG: &str = "quorate/catalog";

/// Runs replicated state machines that are uploaded as WebAssembly components.
#[derive(Debug, Parser)]
#[command(name = "quorate", version = crate::release::RELEASE, propagate_version = true, after_help = super::exit::HELP)]
pub(crate) struct Arguments {
    /// What to do.
    #[command(subcommand)]
    pub(crate) command: Command,
    /// How to print results: tables for people, or JSON with stable field names.
    #[arg(long, global = true, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) output: OutputFormat,
    /// What to log to standard error: a level (error, warn, info, debug, trace), or levels by module as in
    /// `warn,quorate_server=debug`. [default: info for serve, warn for everything else]
    #[arg(long, global = true, value_name = "FILTER")]
    pub(crate) log: Option<String>,
    /// How to log.
    #[arg(long, global = true, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) log_format: LogFormat,
    /// Options that have no effect on this command line.
    #[arg(skip)]
    pub(crate) warnings: Vec<String>,
}

impl Arguments {
    /// Parses what stands on a command line, and says where an option of [`ServerArguments`] belongs that stands before
    /// the command.
    ///
    /// # Errors
    /// If it is not right, or asks for help or the version.
    pub(crate) fn of(line: impl IntoIterator<Item = OsString>) -> Result<Self, clap::Error> {
        let matches = Self::command().try_get_matches_from(line).map_err(|mut error| {
            let told = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
            let (option, usage) = (told(ContextKind::InvalidArg), told(ContextKind::Usage));
            let of_server = ServerArguments::augment_args(clap::Command::new("quorate"));
            let names_it = |argument: &clap::Arg| {
                argument.get_long().is_some_and(|long| option == format!("--{long}"))
                    || argument.get_short().is_some_and(|short| option == format!("-{short}"))
            };
            if usage.contains("<COMMAND>") && of_server.get_arguments().any(names_it) {
                let tip =
                    format!("'{option}' goes behind the command, as in 'quorate node list {option} ...'");
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
            }
            error
        })?;
        Ok(Self { warnings: super::ineffective::check(&matches)?, ..Self::from_arg_matches(&matches)? })
    }
}

/// How results are printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// For people.
    #[default]
    Human,
    /// For programs.
    Json,
}

/// How the log is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// For people.
    #[default]
    Human,
    /// One JSON object a line.
    Json,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Runs one node of a cluster.
    Serve(ServeArguments),
    /// Runs a cluster of one node, to try things out.
    Dev(DevArguments),
    /// Shows three nodes and a leader that is killed.
    Demo(DemoArguments),
    /// Creates, builds, checks, uploads, lists and removes plugins.
    #[command(subcommand)]
    Plugin(PluginCommand),
    /// Creates, lists, describes, changes and deletes groups.
    #[command(subcommand)]
    Group(GroupCommand),
    /// Submits commands to a group.
    // Made by clap, it would have the group last, behind what one of several arguments gives.
    #[command(override_usage = "quorate submit [OPTIONS] <GROUP> <COMMAND|--file <FILE>|--lines <FILE>>")]
    Submit(SubmitArguments),
    /// Asks a group's plugin.
    #[command(override_usage = "quorate query [OPTIONS] <GROUP> <REQUEST|--file <FILE>>")]
    Query(QueryArguments),
    /// Prints the events of a group as they happen.
    Watch(WatchArguments),
    /// Lists nodes, shows how they are, and empties them.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Creates, lists, limits, pauses and deletes tenants: teams that share a cluster.
    #[command(subcommand)]
    Tenant(TenantCommand),
    /// Makes, lists and revokes tokens, by which clients say who they are.
    #[command(subcommand)]
    Token(TokenCommand),
    /// Shows and finalizes upgrades of Quorate, and turns authentication on or off.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Shows what was changed, and by whom.
    #[command(subcommand)]
    Audit(AuditCommand),
    /// Makes certificates, by which nodes prove who they are over TLS.
    #[command(subcommand)]
    Certificates(CertificatesCommand),
    /// Prints a shell completion script.
    Completions(CompletionsArguments),
    /// Writes the man pages of quorate and quorate-nacos to a directory.
    ManPages(ManPagesArguments),
}

/// Which cluster to talk to, and how long to wait for it.
#[derive(Args, Clone, Debug)]
pub(crate) struct ServerArguments {
    /// Nodes of the cluster, as host:port; one that answers is enough. [default: the environment variable
    /// QUORATE_SERVER, or 127.0.0.1:7300]
    #[arg(long, short, value_name = "ADDRESS", value_delimiter = ',')]
    pub(crate) server: Vec<String>,
    /// How long to wait for an answer, such as 500ms, 10s or 2min.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, default_value = "10s")]
    pub(crate) timeout: Duration,
    /// A file that holds the token to show. [default: the environment variable QUORATE_TOKEN, which holds the
    /// token itself]
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// Speak TLS with nodes that the authorities in this file have certified. [default: the environment
    /// variable QUORATE_AUTHORITIES, which names the file; without it, no TLS]
    #[arg(long, value_name = "FILE")]
    pub(crate) authorities: Option<PathBuf>,
}

/// How long a change is waited for.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct WaitArguments {
    /// End once the change is recorded, and do not wait until the group's leader has carried it out.
    #[arg(long)]
    pub(crate) no_wait: bool,
}
