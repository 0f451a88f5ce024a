//! Implements the entry point of `quorate-nacos`: logging, signals and subcommands.

use crate::arguments::{Arguments, Command, read_password};
use crate::callers::Secret;
use crate::fields::contains_token;
use crate::import::{ImportSummary, import};
use crate::serve::serve;
use crate::shell;
use crate::upgrade::upgrade;
use clap::{CommandFactory, FromArgMatches};
use quorate_client::mask_tokens;
use std::{
    env,
    io::{self, IsTerminal},
    process::ExitCode,
    thread,
};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing_subscriber::EnvFilter;

/// Returns the gateway's command-line definition. `--version` prints `release`.
#[must_use]
pub fn command(release: &'static str) -> clap::Command {
    Arguments::command().version(release)
}

/// Parses the command line, runs the command and returns the exit code. `--version` prints `release`.
pub fn main(release: &'static str) -> ExitCode {
    // Checked before parsing, because usage errors and logs quote arguments.
    if env::args_os().any(|argument| contains_token(&argument.to_string_lossy())) {
        return report_failure(
            "an argument contains a token; put it in QUORATE_TOKEN, or in a file named by --token-file",
        );
    }
    let arguments =
        Arguments::from_arg_matches(&command(release).get_matches()).unwrap_or_else(|error| error.exit());
    let filter = match EnvFilter::try_new(&arguments.log) {
        Ok(filter) => filter,
        Err(error) => return report_failure(&format!("invalid --log filter {:?}: {error}", arguments.log)),
    };
    let colored = io::stderr().is_terminal();
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(io::stderr).with_ansi(colored).init();
    if let Some(Command::Shell(command)) = &arguments.command {
        let connect = || {
            let client = arguments.nodes()?.client(arguments.token()?.as_ref().map(Secret::reveal));
            client.map_err(|error| format!("{error}; {}", error.cure).into())
        };
        return shell::execute(connect, &arguments.tenant, command.clone());
    }
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => report_failure(&error.to_string()),
    }
}

#[tokio::main]
async fn run(arguments: &Arguments) -> Result<(), Box<dyn std::error::Error>> {
    let stop = CancellationToken::new();
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let stopping = stop.clone();
    tokio::spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        stopping.cancel();
    });
    if arguments.stop_with_input {
        let stopping = stop.clone();
        // Use a detached thread, so that the blocking read does not delay the process's exit.
        thread::spawn(move || {
            // A read error counts as the end of the input.
            io::copy(&mut io::stdin(), &mut io::sink()).ok();
            stopping.cancel();
        });
    }
    match arguments.command.clone() {
        None => serve(arguments, stop).await?,
        // `main` runs these without the signal handlers.
        Some(Command::Shell(_)) => {}
        Some(Command::Upgrade) => {
            stop.run_until_cancelled(upgrade(arguments))
                .await
                .ok_or("interrupted; run it again to continue")??;
        }
        Some(Command::Import { from, user, password_file }) => {
            let password = password_file.as_deref().map(read_password).transpose()?.unwrap_or_default();
            let login = user.as_deref().map(|user| (user, password.as_str()));
            let summary = stop.run_until_cancelled(import(arguments, &from, login)).await;
            let summary = summary.ok_or("interrupted; run it again to continue")??;
            print_summary(&summary);
            if !summary.refused.is_empty() {
                return Err("the import is incomplete; see the items listed as refused".into());
            }
        }
    }
    Ok(())
}

#[expect(clippy::print_stdout, reason = "the output of the command")]
fn print_summary(summary: &ImportSummary) {
    for refused in &summary.refused {
        println!("refused: {refused}");
    }
    println!("imported {} configurations and {} persistent instances", summary.configs, summary.instances);
}

#[expect(clippy::print_stderr, reason = "reports a fatal error before exiting")]
fn report_failure(message: &str) -> ExitCode {
    eprintln!("error: {}", mask_tokens(message));
    ExitCode::FAILURE
}
