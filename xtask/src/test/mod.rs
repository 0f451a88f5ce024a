//! `cargo xtask test`: builds the tests and their prerequisites, runs them with nextest, and prints a summary.
//!
//! Suites with other runners are wrapped as Rust tests in `runners.rs`, so that nextest schedules all work.

mod changed;
#[cfg(test)]
mod runners;
mod summary;

use crate::{
    availability::or_skip,
    cargo::{self, cargo, print_progress},
    clients::{Libraries, Server, typescript},
    helm, paths, plugins, released, seaweedfs, setup, tools, unpacked,
};
use anyhow::{Context, Result, ensure};
use clap::Args;
use std::{env, fs, process::Command, thread::available_parallelism};
use summary::Summary;

const NEXTEST_VERSION: &str = "0.9.132";
/// The path of nextest's JUnit report, as set in `.config/nextest.toml`.
const REPORT_PATH: &str = "target/nextest/default/junit.xml";

/// Overrides the number of concurrent tests.
const THREADS_VARIABLE: &str = "NEXTEST_TEST_THREADS";
/// Concurrent tests per core. It exceeds one because tests with clusters also wait for elections, disks and
/// processes.
const TESTS_PER_CORE: usize = 2;

/// A filterset of the tests that need more than their own binary: the server, built plugins, client libraries
/// or other tools.
const SYSTEM_TESTS: &str = "(package(/^quorate-(benchmarks|client-conformance|compatibility|conformance|end-to-end|execution|\
                      nacos-clients)$/) | binary_id(=xtask::example/xtask) | binary_id(=quorate-toolchain::plugins))";
/// A filterset of the tests that run earlier releases. Those for releases before the previous one are ignored
/// by default.
const RELEASE_TESTS: &str =
    "(package(=quorate-compatibility) & test(/^(data::unfinalized|released_nodes|rolling_upgrade)::/))";

#[derive(Args)]
pub(crate) struct Arguments {
    /// Run only the tests that the changes since REVISION can affect, including uncommitted ones [default: the
    /// commit where this branch left its upstream, or else HEAD]
    #[arg(long, value_name = "REVISION", require_equals = true, conflicts_with = "released")]
    changed: Option<Option<String>>,
    /// Run only the upgrades from all earlier releases; builds those releases first
    #[arg(long)]
    released: bool,
    /// Run only the tests whose names contain one of these
    names: Vec<String>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let mut run = Run { names: &arguments.names, summary: Summary::default() };
    if let Some(revision) = &arguments.changed {
        let Some(affected) = changed::select(revision.as_deref())? else {
            print_progress("nothing has changed; to include commits, use --changed=REVISION");
            return Ok(());
        };
        build()?;
        // Run the quick tests first, and stop if one fails.
        let quick = format!("({}) - {SYSTEM_TESTS}", affected.filter);
        if run.nextest(&mut nextest()?, &quick, "default")? && affected.has_system_tests {
            print_progress(
                "the affected unit tests have passed; continuing with the tests on real nodes and plugins",
            );
            let system = format!("({}) & {SYSTEM_TESTS}", affected.filter);
            run.nextest(&mut prepare(&[released::PREVIOUS])?, &system, "default")?;
        }
    } else if arguments.released {
        build()?;
        run.nextest(&mut prepare(&released::ALL)?, RELEASE_TESTS, "all")?;
    } else {
        build()?;
        run.nextest(&mut prepare(&[released::PREVIOUS])?, "all()", "default")?;
    }
    run.finish()
}

/// Runs the tests that are marked `#[ignore]` because they take too long for every run.
pub(crate) fn endurance(names: &[String]) -> Result<()> {
    let mut run = Run { names, summary: Summary::default() };
    build()?;
    run.nextest(&mut prepare(&[])?, &format!("not {RELEASE_TESTS}"), "only")?;
    run.finish()
}

struct Run<'a> {
    names: &'a [String],
    summary: Summary,
}

impl Run<'_> {
    /// Runs the tests that match a filterset, and returns whether none has failed. `ignored` is nextest's `--run-ignored`.
    fn nextest(&mut self, nextest: &mut Command, filter: &str, ignored: &str) -> Result<bool> {
        let report = paths::checkout().join(REPORT_PATH);
        fs::remove_file(&report).ok();
        nextest.args(["--filterset", filter, "--run-ignored", ignored]).args(self.names);
        let status = nextest.status().context("cannot start nextest")?;
        let report = fs::read_to_string(report).with_context(|| format!("nextest failed with {status}"))?;
        self.summary.add(&report)?;
        ensure!(status.success() || self.summary.has_failures(), "nextest failed with {status}");
        Ok(status.success())
    }

    #[expect(clippy::print_stdout, reason = "the summary is the command's output")]
    fn finish(self) -> Result<()> {
        ensure!(self.names.is_empty() || !self.summary.is_empty(), "no test matches the given names");
        println!("{}", self.summary);
        ensure!(!self.summary.has_failures(), "tests have failed; their output is above");
        Ok(())
    }
}

/// Builds the server and the tests in one command, so that neither waits for the other with an idle core.
fn build() -> Result<()> {
    setup::ensure_dependencies()?;
    let mut command = cargo("build", &["--locked", "--workspace", "--bins", "--tests"])?;
    print_progress("building the server and the tests: the first build takes 15 to 30 minutes on 2 cores");
    cargo::run(command.args(["--example", "quorate-rust-driver", "--example", "quorate-rust-quickstart"]))
}

fn nextest() -> Result<Command> {
    let mut command = cargo::tool(&tools::install_pinned("cargo-nextest", NEXTEST_VERSION)?)?;
    command.args(["nextest", "run", "--locked", "--workspace", "--tests", "--no-tests=pass"]);
    if env::var_os(THREADS_VARIABLE).is_none() {
        let cores = available_parallelism().map_or(1, usize::from);
        command.env(THREADS_VARIABLE, (cores * TESTS_PER_CORE).to_string());
    }
    Ok(command)
}

/// Builds or installs the prerequisites of [`SYSTEM_TESTS`], and returns a nextest command that provides
/// them. A test whose prerequisite is unavailable reports itself as skipped.
fn prepare(releases: &[&str]) -> Result<Command> {
    setup::install_language_dependencies();
    let mut tests = nextest()?;
    let server = Server { binary: paths::binary()?, plugins: plugins::build()? };
    server.set_environment(&mut tests).envs(Libraries::all().install()?);
    // Share a cache of compiled plugins, because hundreds of nodes run the same few.
    tests.env("QUORATE_COMPILED", paths::compiled()?);
    for package in [unpacked::PROMETHEUS, unpacked::NGINX] {
        package.provide(&mut tests).unwrap_or_else(|error| print_progress(&format!("{error:#}")));
    }
    seaweedfs::provide_or_skip(&mut tests);
    helm::provide(&mut tests).unwrap_or_else(|error| print_progress(&format!("{error:#}")));
    if let Err(error) = setup::ensure_installed(&["bind9-dnsutils"]) {
        print_progress(&format!("cannot test with dig: {error:#}"));
    }
    // Two suites need Chromium, and would otherwise install it concurrently.
    if let Err(error) = typescript::check_toolchain().and_then(|()| typescript::chromium()) {
        print_progress(&format!("cannot test in a browser: {error:#}"));
    }
    for &commit in releases {
        or_skip(&format!("release {commit}"), released::provide(commit, &mut tests))?;
    }
    Ok(tests)
}
