//! Runs Cargo and other programs, and prints their command lines.

use crate::{estimates, paths, rocksdb, setup};
use anyhow::{Context, Result, bail};
use std::{
    env,
    ffi::OsStr,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

/// The prefixes of the environment variables that `cargo run` sets to describe the xtask package itself.
const PACKAGE_VARIABLE_PREFIXES: [&str; 2] = ["CARGO_MANIFEST_", "CARGO_PKG_"];

/// The duration of a command is printed only if it reaches this threshold.
const SLOW_COMMAND_THRESHOLD: Duration = Duration::from_secs(20);

/// Returns a Cargo command for this workspace, with the target directory in the cache and a prebuilt RocksDB.
pub(crate) fn cargo(subcommand: &str, arguments: &[&str]) -> Result<Command> {
    with_rocksdb(plain_cargo(subcommand, arguments)?)
}

/// Like `cargo`, for builds that do not need RocksDB.
pub(crate) fn plain_cargo(subcommand: &str, arguments: &[&str]) -> Result<Command> {
    let mut command = in_checkout(&env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))?;
    command.arg(subcommand).args(arguments);
    Ok(command)
}

/// Returns the command for a program that runs Cargo on this workspace, in the same environment as [`cargo`].
pub(crate) fn tool(program: &Path) -> Result<Command> {
    with_rocksdb(in_checkout(program.as_os_str())?)
}

fn with_rocksdb(mut command: Command) -> Result<Command> {
    rocksdb::provide_for_development(&mut command)?;
    Ok(command)
}

fn in_checkout(program: &OsStr) -> Result<Command> {
    let mut command = Command::new(program);
    command.current_dir(paths::checkout()).env("CARGO_TARGET_DIR", paths::target()?);
    // The build script of `ring` reruns whenever one of these variables changes. If it inherited xtask's
    // values, `ring` and its dependents would be rebuilt after each plain `cargo test`, and for each checkout
    // that shares the target directory.
    for (name, _) in env::vars_os() {
        if name
            .to_str()
            .is_some_and(|name| PACKAGE_VARIABLE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)))
        {
            command.env_remove(name);
        }
    }
    Ok(command)
}

/// Selects the package of `quorate` and `quorate-nacos`. It enables the same features of its dependencies as the
/// whole workspace, so a build that also selects it shares their code with all other builds.
pub(crate) const SERVER: &str = "--package=quorate-server";

/// Builds the binaries `quorate` and `quorate-nacos`.
pub(crate) fn build_server() -> Result<()> {
    build_server_with(&[])
}

/// Builds only `quorate`, unless `quorate-nacos` has been built before and would become outdated.
pub(crate) fn build_server_without_nacos() -> Result<()> {
    build_server_with(if paths::nacos_binary()?.exists() { &[] } else { &["--no-default-features"] })
}

fn build_server_with(arguments: &[&str]) -> Result<()> {
    setup::ensure_server_dependencies()?;
    let mut command = cargo("build", &["--locked", SERVER])?;
    if !paths::binary()?.exists() {
        print_progress(&format!("building the server: {}", estimates::DEMO));
    }
    run(command.args(arguments))
}

/// Prints a command and runs it to completion. Fails if it exits with an error.
pub(crate) fn run(command: &mut Command) -> Result<()> {
    print_progress(&format!("{}", CommandLine(command)));
    let start = Instant::now();
    let status = command.status().with_context(|| format!("cannot start {}", CommandLine(command)))?;
    if !status.success() {
        bail!("{} failed with {status}", CommandLine(command));
    }
    if start.elapsed() >= SLOW_COMMAND_THRESHOLD {
        print_progress(&format!("finished in {} s", start.elapsed().as_secs()));
    }
    Ok(())
}

/// Runs a program that must succeed, and returns its standard output.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("cannot start {}", CommandLine(command)))?;
    if !output.status.success() {
        bail!("{} failed: {}", CommandLine(command), String::from_utf8_lossy(&output.stderr).trim());
    }
    String::from_utf8(output.stdout)
        .with_context(|| format!("{} printed invalid UTF-8", CommandLine(command)))
}

/// Runs git in the repository, and returns its standard output.
pub(crate) fn git(arguments: &[&str]) -> Result<String> {
    output(Command::new("git").args(arguments).current_dir(paths::repository()))
}

/// Returns whether a program runs and exits successfully. Its output is discarded.
pub(crate) fn succeeds(command: &mut Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}

/// Prints a progress message to standard error.
#[expect(clippy::print_stderr, reason = "progress messages are for the user")]
pub(crate) fn print_progress(line: &str) {
    eprintln!("xtask: {line}");
}

/// Displays a command line.
pub(crate) struct CommandLine<'a>(pub(crate) &'a Command);

impl std::fmt::Display for CommandLine<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let program = Path::new(self.0.get_program());
        write!(formatter, "{}", program.file_name().unwrap_or(program.as_os_str()).to_string_lossy())?;
        self.0.get_args().try_for_each(|argument| write!(formatter, " {}", argument.to_string_lossy()))
    }
}
