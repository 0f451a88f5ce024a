//! Defines and parses the top-level command line, and the options that many commands share.

use super::{
    backup::BackupCommand,
    group::GroupCommand,
    typed::{call::CallArguments, generate::ClientCommand},
};
use crate::{
    access::{
        audit::AuditCommand,
        certificates::CertificatesCommand,
        issuers::IssuerCommand,
        login::{LoginArguments, LogoutArguments},
        tenants::TenantCommand,
        tokens::TokenCommand,
    },
    application::{
        deploy::DeployArguments, dev::DevArguments, gateway::GatewayArguments, simulate::SimulateArguments,
    },
    backup::replay::ReplayArguments,
    cluster::{
        ClusterCommand, demo::DemoArguments, placement::PlacementCommand,
        support_bundle::SupportBundleArguments,
    },
    data::{
        consumers::ConsumerCommand, query::QueryArguments, submit::SubmitArguments, table::TableCommand,
        watch::WatchArguments,
    },
    installation::{
        completions::CompletionsArguments, library::LibraryArguments, man_pages::ManPagesArguments,
    },
    node::{NodeCommand, serve::ServeArguments},
    plugin::PluginCommand,
};
use clap::{
    Args, CommandFactory, FromArgMatches, Parser, Subcommand,
    error::{ContextKind, ContextValue},
};
use quorate_command::output::OutputFormat;
use quorate_server::logging::LogFormat;
use std::{ffi::OsString, path::PathBuf, time::Duration};

/// The end of the top-level help: an example, the exit codes and the environment variables.
const HELP: &str = "\
Example, with `quorate dev` running in another terminal:
  quorate plugin example counter
  quorate plugin upload demo/counter@1 counter.wasm
  quorate group create demo/visits --plugin demo/counter@1
  quorate submit demo/visits 'add 3'
  quorate query demo/visits get

Exit codes:
  0  success
  1  failure
  2  invalid command line or configuration file
  3  the plugin rejected a command or a query
  4  unknown outcome: the command may or may not have been applied, or its reply could not be printed
  5  the plugin trapped: it crashed or exceeded a limit
With submit --lines, the most severe code is returned, in this order: 4, 1, 5, 3, 0.

`quorate help errors CODE` explains an error.

Environment:
  QUORATE_SERVER       comma-separated node addresses; overridden by --server
  QUORATE_TOKEN        the authentication token; overridden by --token-file
  QUORATE_LOGINS       the directory in which `quorate login` stores logins
  QUORATE_AUTHORITIES  a file of trusted CAs, which enables TLS; overridden by --authorities";

/// The group name of the catalog.
pub(crate) const CATALOG: &str = "quorate/catalog";

/// Run replicated state machines, deployed as WebAssembly components.
#[derive(Debug, Parser)]
#[command(name = "quorate", version = crate::release::RELEASE, propagate_version = true, after_help = HELP)]
pub(crate) struct Arguments {
    /// The command to run.
    #[command(subcommand)]
    pub(crate) command: Command,
    /// Output format.
    #[arg(long, global = true, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) output: OutputFormat,
    /// Filter for the log on standard error: a level (error, warn, info, debug, trace), or levels per
    /// module, such as `warn,quorate_server=debug`. [default: info for serve, gateway and backup run, otherwise warn]
    #[arg(long, global = true, value_name = "FILTER")]
    pub(crate) log: Option<String>,
    /// Log format.
    #[arg(long, global = true, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) log_format: LogFormat,
    /// Warnings about options that were given but have no effect on this command.
    #[arg(skip)]
    pub(crate) warnings: Vec<String>,
}

impl Arguments {
    /// Parses a command line. If an option of [`ServerArguments`] precedes the command, the error includes a
    /// tip on where it belongs.
    ///
    /// # Errors
    /// Fails if the command line is invalid, or requests help or the version.
    pub(crate) fn parse_line(line: impl IntoIterator<Item = OsString>) -> Result<Self, clap::Error> {
        let matches = Self::command().try_get_matches_from(line).map_err(|mut error| {
            let context = |kind| error.get(kind).map_or_default(ToString::to_string);
            let (option, usage) = (context(ContextKind::InvalidArg), context(ContextKind::Usage));
            let server_options = ServerArguments::augment_args(clap::Command::new("quorate"));
            let matches_option = |argument: &clap::Arg| {
                argument.get_long().is_some_and(|long| option == format!("--{long}"))
                    || argument.get_short().is_some_and(|short| option == format!("-{short}"))
            };
            if usage.contains("<COMMAND>") && server_options.get_arguments().any(matches_option) {
                let tip =
                    format!("'{option}' must follow the command, as in 'quorate node list {option} ...'");
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
            }
            error
        })?;
        Ok(Self { warnings: super::ineffective::check(&matches)?, ..Self::from_arg_matches(&matches)? })
    }
}

/// The top-level subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a cluster node.
    Serve(ServeArguments),
    /// Run a single-node cluster for development, and optionally redeploy a plugin or an application on every save.
    Dev(DevArguments),
    /// Search for the bugs of a plugin or an application with random calls and faults, without a cluster.
    Simulate(SimulateArguments),
    /// Apply an application file to a cluster, after showing the plan.
    Deploy(DeployArguments),
    /// Demonstrate failover: start three local nodes and kill a leader.
    Demo(DemoArguments),
    /// Create, build, test and publish plugins.
    #[command(subcommand)]
    Plugin(PluginCommand),
    /// Manage groups (replicated state machines).
    #[command(subcommand)]
    Group(GroupCommand),
    /// Submit commands (writes) to a group.
    // The usage that clap generates would list the group last, after the alternative inputs.
    #[command(override_usage = "quorate submit [OPTIONS] <GROUP> <COMMAND|--file <FILE>|--lines <FILE>>")]
    Submit(SubmitArguments),
    /// Send a query (a read) to a group.
    #[command(override_usage = "quorate query [OPTIONS] <GROUP> <REQUEST|--file <FILE>>")]
    Query(QueryArguments),
    /// Call a method of a typed plugin, or list its methods.
    Call(CallArguments),
    /// Generate clients for typed plugins.
    #[command(subcommand)]
    Client(ClientCommand),
    /// Stream a group's events.
    Watch(WatchArguments),
    /// Manage consumers: named positions in a group's retained events.
    #[command(subcommand, after_help = crate::data::consumers::HELP)]
    Consumer(ConsumerCommand),
    /// Deliver events as signed webhooks, and make the HTTP calls of plugins.
    Gateway(GatewayArguments),
    /// Browse and export the tables of a typed plugin or of kv.
    #[command(subcommand, after_help = crate::data::table::HELP)]
    Table(TableCommand),
    /// Replay a group's archived history offline: list, query, bisect, or test a plugin.
    Replay(Box<ReplayArguments>),
    /// Inspect, label, reload, drain and remove nodes.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Inspect and control the automatic repair and balancing of replicas.
    #[command(subcommand, after_help = crate::cluster::placement::HELP)]
    Placement(PlacementCommand),
    /// Back up and restore groups, tenants and clusters.
    #[command(subcommand)]
    Backup(Box<BackupCommand>),
    /// Manage tenants and their quotas.
    #[command(subcommand)]
    Tenant(TenantCommand),
    /// Manage authentication tokens.
    #[command(subcommand)]
    Token(TokenCommand),
    /// Manage the OpenID Connect providers of end users and operators.
    #[command(subcommand, after_help = crate::access::issuers::HELP)]
    Issuer(IssuerCommand),
    /// Sign in to a cluster with its identity provider.
    Login(LoginArguments),
    /// Remove the stored login for a cluster.
    Logout(LogoutArguments),
    /// Manage rolling upgrades, authentication and the retention of deleted groups.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Read the audit log.
    #[command(subcommand)]
    Audit(AuditCommand),
    /// Collect diagnostics from all reachable nodes into one zip file, without credentials or tenants' data.
    SupportBundle(SupportBundleArguments),
    /// Generate TLS certificates for nodes.
    #[command(subcommand)]
    Certificates(CertificatesCommand),
    /// Print a shell completion script.
    Completions(CompletionsArguments),
    /// Write the man pages for quorate and quorate-nacos to a directory.
    ManPages(ManPagesArguments),
    /// Print the path of a client library's package, which is installed with quorate.
    Library(LibraryArguments),
}

/// Options for connecting to a cluster.
#[derive(Args, Clone, Debug)]
pub(crate) struct ServerArguments {
    /// Node addresses, as host:port. One reachable node is enough. [default: the environment variable
    /// QUORATE_SERVER, or 127.0.0.1:7300]
    #[arg(long, short, value_name = "ADDRESS", value_delimiter = ',')]
    pub(crate) server: Vec<String>,
    /// How long to wait for a response, such as 500ms, 10s or 2min.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, default_value = "10s")]
    pub(crate) timeout: Duration,
    /// File that contains the authentication token or a JWT. [default: the token in the environment variable
    /// QUORATE_TOKEN, or that of `quorate login`]
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// Connect with TLS, trusting the CA certificates in this file. [default: the file named by the
    /// environment variable QUORATE_AUTHORITIES; if unset, no TLS]
    #[arg(long, value_name = "FILE")]
    pub(crate) authorities: Option<PathBuf>,
}

/// Options that control waiting for a change to complete.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct WaitArguments {
    /// Exit once the change is recorded, without waiting for the group's leader to complete it.
    #[arg(long)]
    pub(crate) no_wait: bool,
}
