//! The `quorate` command line: parses the arguments, sets up logging and the async runtime, and dispatches to
//! a subcommand.

mod access;
mod application;
mod arguments;
mod backup;
mod cluster;
mod data;
mod group;
mod ineffective;
mod installation;
mod node;
mod plugin;
pub mod release;
mod report;
mod shared;
mod typed;

use arguments::{Arguments, Command};
use clap::CommandFactory;
use quorate_command::{
    exit::Exit,
    failure::Failure,
    output::{self, Output, OutputFormat},
};
use quorate_proto::reason;
use quorate_server::{
    logging::{self, LogMode},
    masking,
};
use std::{env, process::ExitCode, time::Duration};

/// The default log filter of `quorate serve`, `quorate gateway` and `quorate backup run`. Interactive commands
/// log less, to keep the terminal readable.
const NODE_LOG_FILTER: &str = "info";
/// The default log filter of `quorate dev`: the plugin's output, and otherwise only warnings.
const DEV_LOG_FILTER: &str = "warn,plugin=trace";
const COMMAND_LOG_FILTER: &str = "warn";
/// How long a stopped node waits for its tasks to release their resources.
const NODE_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// The shutdown timeout during plugin development, where Ctrl-C often arrives during a compilation that
/// cannot be canceled.
const DEVELOPMENT_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the clap definition of the command line.
#[must_use]
pub fn command() -> clap::Command {
    Arguments::command()
}

/// Returns the clap definition of `quorate-nacos` for a release. It is `None` in a build without the gateway.
pub type NacosCommand = Option<fn(&'static str) -> clap::Command>;

/// Parses the command line, runs the command, and returns the exit code.
pub fn main(nacos: NacosCommand) -> ExitCode {
    if let Some(help_result) = installation::help::handle_help_errors(env::args_os()) {
        return match help_result {
            Ok(()) => Exit::Success.into(),
            Err(failure) => {
                Output::new(OutputFormat::Human).print_failure(&failure);
                failure.exit.into()
            }
        };
    }
    // Exits the process after printing the help, the version or a usage error.
    let arguments =
        Arguments::parse_line(env::args_os()).unwrap_or_else(|error| masking::mask_usage_error(error).exit());
    let output = Output::new(arguments.output);
    for warning in &arguments.warnings {
        output::note(&format!("warning: {warning}"));
    }
    if matches!(arguments.command, Command::Serve(_) | Command::Dev(_) | Command::Replay(_)) {
        quorate_os::configure_malloc();
    }
    if matches!(arguments.command, Command::Serve(_) | Command::Dev(_)) {
        quorate_os::restore_process_name("quorate");
        let log_mode = match &arguments.command {
            Command::Dev(dev) if dev.plugin.directory.is_some() => LogMode::PluginDevelopment,
            _ => LogMode::Node,
        };
        let result = run(arguments, output, log_mode, nacos);
        logging::finish(result.as_ref().err().map(|failure| output.format_failure(failure)).as_deref());
        return result.map_or_else(|failure| failure.exit.into(), ExitCode::from);
    }
    match run(arguments, output, LogMode::Command, nacos) {
        Ok(exit) => exit.into(),
        Err(failure) => {
            output.print_failure(&failure);
            failure.exit.into()
        }
    }
}

fn run(
    arguments: Arguments,
    output: Output,
    log_mode: LogMode,
    nacos: NacosCommand,
) -> Result<Exit, Failure> {
    let log = match arguments.command {
        Command::Serve(_) | Command::Gateway(_) => NODE_LOG_FILTER,
        Command::Backup(ref command) if matches!(**command, backup::BackupCommand::Run(_)) => NODE_LOG_FILTER,
        Command::Dev(_) if log_mode == LogMode::PluginDevelopment => application::dev::LOG_FILTER,
        Command::Dev(_) => DEV_LOG_FILTER,
        _ => COMMAND_LOG_FILTER,
    };
    logging::start(log_mode, arguments.log.as_deref(), log, arguments.log_format)?;
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let shutdown_timeout = match arguments.command {
        Command::Serve(_) | Command::Dev(_) => {
            quorate_runtime::configure_tokio_workers(&mut builder);
            // Wait for the tasks, because a database that is still open when the process exits could be left
            // partly written.
            if log_mode == LogMode::PluginDevelopment {
                DEVELOPMENT_SHUTDOWN_TIMEOUT
            } else {
                NODE_SHUTDOWN_TIMEOUT
            }
        }
        // Do not wait: a thread that is blocked on standard input would keep the process alive forever.
        _ => Duration::ZERO,
    };
    let runtime = builder
        .enable_all()
        .build()
        .map_err(|error| Failure::new(reason::INTERNAL, format!("failed to start threads: {error}")))?;
    let result = runtime.block_on(dispatch(arguments.command, output, nacos));
    runtime.shutdown_timeout(shutdown_timeout);
    result
}

async fn dispatch(command: Command, output: Output, nacos: NacosCommand) -> Result<Exit, Failure> {
    match command {
        Command::Serve(arguments) => node::serve::serve(&arguments).await?,
        Command::Dev(arguments) => application::dev::run(arguments, output).await?,
        Command::Deploy(arguments) => application::deploy::run(&arguments, output).await?,
        Command::Simulate(arguments) => application::simulate::run(&arguments, output)?,
        Command::Demo(arguments) => return cluster::demo::run(&arguments, output).await,
        Command::Plugin(command) => plugin::run(command, output).await?,
        Command::Group(command) => group::run(command, output).await?,
        Command::Node(command) => return node::run(command, output).await,
        Command::Placement(command) => cluster::placement::run(command, output).await?,
        Command::Submit(arguments) => return data::submit::run(arguments, output).await,
        Command::Query(arguments) => return data::query::run(arguments, output).await,
        Command::Call(arguments) => return typed::call::run(&arguments, output).await,
        Command::Client(command) => typed::generate::run(&command, output).await?,
        Command::Watch(arguments) => data::watch::run(arguments, output).await?,
        Command::Consumer(command) => data::consumers::run(command, output).await?,
        Command::Gateway(arguments) => application::gateway::run(&arguments).await?,
        Command::Table(command) => data::table::run(command, output).await?,
        Command::Backup(command) => return backup::run(*command, output).await,
        Command::Replay(arguments) => return backup::replay::run(&arguments, output).await,
        Command::Tenant(command) => return access::tenants::run(command, output).await,
        Command::Token(command) => access::tokens::run(command, output).await?,
        Command::Issuer(command) => return access::issuers::run(command, output).await,
        Command::Login(arguments) => access::login::login(arguments, output).await?,
        Command::Logout(arguments) => access::login::logout(&arguments, output)?,
        Command::Cluster(command) => return cluster::run(command, output).await,
        Command::Audit(command) => access::audit::run(command, output).await?,
        Command::SupportBundle(arguments) => cluster::support_bundle::run(&arguments, output).await?,
        Command::Certificates(command) => access::certificates::run(command, output)?,
        Command::Completions(arguments) => installation::completions::run(&arguments, output, nacos)?,
        Command::Library(arguments) => installation::library::run(&arguments, output)?,
        Command::ManPages(arguments) => installation::man_pages::run(&arguments, output, nacos)?,
    }
    Ok(Exit::Success)
}

#[cfg(test)]
mod tests;
