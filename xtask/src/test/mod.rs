//! `cargo xtask test`: builds the selected tests and what they need, runs them with nextest, and prints a summary.
//!
//! The first tier always runs. The second tier (`suites.rs`) runs with `--all`, except for the tests that have
//! passed with the same inputs (`results.rs`). Suites in other languages are wrapped as Rust tests (`runners.rs`),
//! so that nextest schedules all work.

mod changed;
mod needs;
mod nextest;
mod packages;
mod results;
#[cfg(test)]
mod runners;
mod suites;
mod summary;

use crate::{
    cargo::{self, cargo, print_progress},
    estimates, paths, setup,
};
use anyhow::{Result, ensure};
use clap::Args;
use nextest::{Nextest, Test};
use results::{Keys, Passed};
use std::collections::BTreeMap;
use summary::Summary;

const EVERY_TEST: &str = "all()";
const NO_MATCH: &str = "no test matches the given names";

#[derive(Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command")]
pub(crate) struct Arguments {
    /// Also run the second tier: all languages, the browser, the previous release and the whole simulator
    #[arg(long, group = "second_tier", conflicts_with = "changed")]
    all: bool,
    /// Run the tests of the second tier even if they have passed with the same inputs
    #[arg(long)]
    no_cache: bool,
    /// Fail if a test of the second tier is skipped because a prerequisite is unavailable
    #[arg(long, requires = "second_tier")]
    no_skip: bool,
    /// Run only the tests of both tiers that the changes since REVISION can affect, including uncommitted ones
    /// [default: the commit where this branch left its upstream, or else HEAD]
    #[arg(long, value_name = "REVISION", require_equals = true, conflicts_with_all = ["released", "names"])]
    changed: Option<Option<String>>,
    /// Run only the upgrades from all earlier releases; builds those releases first
    #[arg(long, group = "second_tier")]
    released: bool,
    /// Run only the tests of both tiers whose names contain one of these, even if they have passed before
    names: Vec<String>,
}

pub(crate) fn run(Arguments { all, no_cache, no_skip, changed, released, names }: &Arguments) -> Result<()> {
    if let Some(revision) = changed {
        return run_changed(revision.as_deref(), !no_cache);
    }
    let mut run = Run::build(names)?;
    let mut tests = run.nextest.list(EVERY_TEST, names)?;
    if names.is_empty() {
        let unused = suites::unused_phrases(&tests);
        ensure!(unused.is_empty(), "xtask/src/test/suites.rs lists tests that do not exist: {unused:?}");
    }
    tests.retain(|test| if *released { suites::runs_earlier_release(test) } else { !test.is_ignored });
    ensure!(!tests.is_empty(), NO_MATCH);
    let is_selection = *released || !names.is_empty();
    if !all && !is_selection {
        tests.iter().filter_map(suites::second_tier_title).for_each(|title| run.summary.add_left_out(title));
        tests.retain(|test| suites::second_tier_title(test).is_none());
    }
    run.execute(&tests, !no_cache && !is_selection)?;
    if *no_skip {
        let second_tier = tests.iter().filter(|test| suites::second_tier_title(test).is_some());
        second_tier.for_each(|test| run.summary.fail_if_skipped(&test.id()));
    }
    run.finish()
}

fn run_changed(revision: Option<&str>, uses_cache: bool) -> Result<()> {
    let Some(filter) = changed::select(revision)? else {
        print_progress("nothing has changed; to include commits, use --changed=REVISION");
        return Ok(());
    };
    let mut run = Run::build(&[])?;
    let tests = run.nextest.list(&filter, &[])?.into_iter().filter(|test| !test.is_ignored);
    let (quick, others): (Vec<_>, Vec<_>) = tests.partition(|test| suites::needs(test).is_empty());
    run.execute(&quick, uses_cache)?;
    if !run.summary.has_failures() {
        run.execute(&others, uses_cache)?;
    }
    run.finish()
}

/// Runs the tests that are marked `#[ignore]` because they take too long for every run.
pub(crate) fn endurance(names: &[String]) -> Result<()> {
    let mut run = Run::build(names)?;
    let mut tests = run.nextest.list(EVERY_TEST, names)?;
    tests.retain(|test| test.is_ignored && !suites::runs_earlier_release(test));
    ensure!(!tests.is_empty(), NO_MATCH);
    run.execute(&tests, false)?;
    run.finish()
}

struct Run {
    nextest: Nextest,
    summary: Summary,
}

impl Run {
    /// Prepares a run of the packages that may contain the named tests, or of all packages.
    fn build(names: &[String]) -> Result<Self> {
        setup::ensure_server_dependencies()?;
        let packages = if names.is_empty() {
            print_progress(&format!("building the tests: {}", estimates::TEST));
            // One command builds the server too, so that neither waits for the other with an idle core.
            cargo::run(&mut cargo("build", &["--locked", "--workspace", "--bins", "--tests"])?)?;
            vec!["--workspace".to_owned()]
        } else {
            let workspace = packages::Workspace::read()?;
            let packages = workspace.defining(names)?;
            ensure!(!packages.is_empty(), NO_MATCH);
            packages
                .iter()
                .map(|name| format!("--package={name}"))
                .chain([cargo::SERVER.to_owned()])
                .collect()
        };
        Ok(Self { nextest: Nextest::install(packages)?, summary: Summary::default() })
    }

    /// Provides what the tests need, and runs each once unless its result is cached.
    fn execute(&mut self, tests: &[Test], uses_cache: bool) -> Result<()> {
        let mut command = self.nextest.command("run")?;
        needs::provide(&tests.iter().flat_map(suites::needs).collect(), &mut command)?;
        let (mut keys, mut passed) =
            (Keys::default(), Passed::read(paths::cache()?.join("passed-tests.json")));
        let (mut pending, mut pending_keys) = (Vec::new(), BTreeMap::new());
        for test in tests {
            if let Some(title) = suites::second_tier_title(test) {
                let key = keys.of(test)?;
                if uses_cache && passed.contains(&test.id(), &key) {
                    self.summary.add_cached(title);
                    continue;
                }
                pending_keys.insert(test.id(), key);
            }
            pending.push(test);
        }
        if pending.is_empty() {
            return Ok(());
        }
        // A failure must not leave an earlier pass behind, even if the run is then interrupted.
        passed.update(&pending_keys, |_| false)?;
        let finished = self.summary.add(&nextest::run(command, &pending)?)?;
        passed.update(&pending_keys, |id| self.summary.has_passed(id))?;
        ensure!(finished == pending.len(), "nextest ran {finished} of {} tests", pending.len());
        Ok(())
    }

    #[expect(clippy::print_stdout, reason = "the summary is the command's output")]
    fn finish(self) -> Result<()> {
        println!("{}", self.summary);
        ensure!(!self.summary.has_failures(), "tests have failed; their output is above");
        Ok(())
    }
}
