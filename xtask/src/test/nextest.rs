//! Lists and runs tests with nextest.

use crate::{cargo, paths, tools};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{
    env, fs,
    io::{self, IsTerminal},
    path::PathBuf,
    process::{Command, Stdio},
    thread::available_parallelism,
};

const VERSION: &str = "0.9.132";
/// The path of the JUnit report, as set in `.config/nextest.toml`.
const REPORT_PATH: &str = "target/nextest/default/junit.xml";
/// The exit code for a run in which tests have failed, or which was interrupted.
const TESTS_FAILED: i32 = 100;

/// Overrides the number of concurrent tests.
const THREADS_VARIABLE: &str = "NEXTEST_TEST_THREADS";
/// Concurrent tests per core. It exceeds one because tests with clusters also wait for elections, disks and
/// processes.
const TESTS_PER_CORE: usize = 2;
/// Keeps a filterset below the system's limit on the length of an argument.
const TESTS_PER_FILTER_MAX: usize = 200;

#[derive(Default)]
pub(super) struct Test {
    pub(super) package: String,
    pub(super) binary_id: String,
    pub(super) binary: PathBuf,
    pub(super) name: String,
    pub(super) is_ignored: bool,
}

impl Test {
    /// Returns the name in nextest's output, which is unique in the workspace.
    pub(super) fn id(&self) -> String {
        format!("{} {}", self.binary_id, self.name)
    }
}

/// nextest, for some packages.
pub(super) struct Nextest {
    program: PathBuf,
    /// The arguments with which Cargo selects the packages.
    packages: Vec<String>,
}

impl Nextest {
    pub(super) fn install(packages: Vec<String>) -> Result<Self> {
        Ok(Self { program: tools::install_pinned("cargo-nextest", VERSION)?, packages })
    }

    pub(super) fn command(&self, subcommand: &str) -> Result<Command> {
        let mut command = cargo::tool(&self.program)?;
        command
            .args(["nextest", subcommand, "--locked", "--tests", "--run-ignored=all"])
            .args(&self.packages);
        Ok(command)
    }

    /// Builds the tests, and returns those that match a filterset and one of `names`, if there are any.
    pub(super) fn list(&self, filter: &str, names: &[String]) -> Result<Vec<Test>> {
        let mut list = self.command("list")?;
        list.args(["--message-format=json", "--filterset", filter]).args(names).stderr(Stdio::inherit());
        let list: Value = serde_json::from_str(&cargo::output(&mut list)?)?;
        parse_list(&list).context("nextest listed the tests in an unexpected format")
    }
}

fn parse_list(list: &Value) -> Option<Vec<Test>> {
    let mut tests = Vec::new();
    for (binary_id, binary) in list["rust-suites"].as_object()? {
        for (name, case) in binary["testcases"].as_object()? {
            if case["filter-match"]["status"].as_str()? == "matches" {
                tests.push(Test {
                    package: binary["package-name"].as_str()?.to_owned(),
                    binary_id: binary_id.clone(),
                    binary: binary["binary-path"].as_str()?.into(),
                    name: name.clone(),
                    is_ignored: case["ignored"].as_bool()?,
                });
            }
        }
    }
    Some(tests)
}

/// Runs exactly `tests` with a `nextest run` command, and returns the JUnit report.
pub(super) fn run(mut command: Command, tests: &[&Test]) -> Result<String> {
    let binaries = tests.chunk_by(|left, right| left.binary_id == right.binary_id);
    for tests in binaries.flat_map(|tests| tests.chunks(TESTS_PER_FILTER_MAX)) {
        let names: Vec<_> = tests.iter().map(|test| &*test.name).collect();
        command.arg(format!(
            "--filterset=binary_id(={}) & test(/^({})$/)",
            tests[0].binary_id,
            names.join("|")
        ));
    }
    if env::var_os(THREADS_VARIABLE).is_none() {
        let cores = available_parallelism().map_or(1, usize::from);
        command.env(THREADS_VARIABLE, (cores * TESTS_PER_CORE).to_string());
    }
    // A log has no progress bar, so it gets a numbered line for each test.
    if !io::stderr().is_terminal() {
        command.arg("--status-level=pass");
    }
    let report = paths::checkout().join(REPORT_PATH);
    fs::remove_file(&report).ok();
    let status = command.status().context("cannot start nextest")?;
    ensure!(matches!(status.code(), Some(0 | TESTS_FAILED)), "nextest failed with {status}");
    fs::read_to_string(report).context("nextest wrote no report")
}
