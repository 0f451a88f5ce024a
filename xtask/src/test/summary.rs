//! The closing summary of a test run, from nextest's JUnit reports.

use crate::plugins::NOT_REQUESTED;
use anyhow::{Context, Result};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// How many of the slowest tests are listed.
const SLOWEST_COUNT: usize = 15;

struct Test {
    name: String,
    seconds: f64,
    has_failed: bool,
    /// The parts of the test that did not run, each with its reason.
    skipped: BTreeSet<String>,
}

/// The results of a test run. A test that skipped any part counts as skipped, unless it failed.
#[derive(Default)]
pub(super) struct Summary {
    /// The tests, slowest first.
    tests: Vec<Test>,
    /// The number of tests in each suite that had passed with the same inputs.
    cached: BTreeMap<&'static str, usize>,
    /// The number of tests in each suite that only `--all` runs.
    left_out: BTreeMap<&'static str, usize>,
}

impl Summary {
    /// Adds the tests of a report, and returns their number.
    pub(super) fn add(&mut self, report: &str) -> Result<usize> {
        let count_before = self.tests.len();
        let document = roxmltree::Document::parse(report).context("nextest wrote an invalid report")?;
        for case in document.descendants().filter(|node| node.has_tag_name("testcase")) {
            let attribute = |name| case.attribute(name).with_context(|| format!("a test has no {name}"));
            let child = |name| case.children().find(|child| child.has_tag_name(name));
            let stderr = child("system-err").and_then(|node| node.text()).unwrap_or_default();
            self.tests.push(Test {
                name: format!("{} {}", attribute("classname")?, attribute("name")?),
                seconds: attribute("time")?.parse().context("a test has an invalid time")?,
                has_failed: child("failure").or(child("error")).is_some() || stderr.contains(NOT_REQUESTED),
                skipped: quorate_skip::parse_reports(stderr).map(str::to_owned).collect(),
            });
        }
        self.tests.sort_by(|left, right| right.seconds.total_cmp(&left.seconds));
        Ok(self.tests.len() - count_before)
    }

    pub(super) fn add_cached(&mut self, suite: &'static str) {
        *self.cached.entry(suite).or_default() += 1;
    }

    pub(super) fn add_left_out(&mut self, suite: &'static str) {
        *self.left_out.entry(suite).or_default() += 1;
    }

    pub(super) fn fail_if_skipped(&mut self, name: &str) {
        for test in self.tests.iter_mut().filter(|test| test.name == name) {
            test.has_failed |= !test.skipped.is_empty();
        }
    }

    /// Returns whether a test has passed without skipping any part.
    pub(super) fn has_passed(&self, name: &str) -> bool {
        self.tests.iter().any(|test| test.name == name && !test.has_failed && test.skipped.is_empty())
    }

    pub(super) fn has_failures(&self) -> bool {
        self.tests.iter().any(|test| test.has_failed)
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (failed, others): (Vec<_>, Vec<_>) = self.tests.iter().partition(|test| test.has_failed);
        let (passed, skipped): (Vec<_>, Vec<_>) =
            others.into_iter().partition(|test| test.skipped.is_empty());
        writeln!(out, "\nSlowest tests:")?;
        for test in self.tests.iter().take(SLOWEST_COUNT) {
            writeln!(out, "{:>7.1} s  {}", test.seconds, test.name)?;
        }
        for (title, suites) in [
            ("left out, which `cargo xtask test --all` runs", &self.left_out),
            ("cached, because their inputs are unchanged; `--no-cache` runs them", &self.cached),
        ] {
            if !suites.is_empty() {
                writeln!(out, "\n{} {title}:", suites.values().sum::<usize>())?;
            }
            suites.iter().try_for_each(|(suite, count)| writeln!(out, "{count:>7}  {suite}"))?;
        }
        for (title, tests) in [("Skipped, in whole or in part", &skipped), ("Failed", &failed)] {
            if !tests.is_empty() {
                writeln!(out, "\n{title}:")?;
            }
            for test in tests {
                writeln!(out, "  {}", test.name)?;
                test.skipped.iter().try_for_each(|reason| writeln!(out, "    {reason}"))?;
            }
        }
        write!(out, "\n{} passed, {} failed, {} skipped", passed.len(), failed.len(), skipped.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipped_cached_and_left_out_tests_do_not_count_as_passed() {
        let report = r#"<testsuites><testsuite>
            <testcase classname="a" name="quick" time="0.1"><system-err>3 skipped</system-err></testcase>
            <testcase classname="a" name="go" time="2"><system-err>log
SKIPPED: Go: it is &lt; 1.26</system-err></testcase>
            <testcase classname="b" name="wrong" time="30"><failure/></testcase>
            <testcase classname="b" name="unstarted" time="0"><error/></testcase>
        </testsuite></testsuites>"#;
        let mut summary = Summary::default();
        summary.add(report).unwrap();
        assert!(summary.has_failures());
        assert_eq!(["a quick", "a go", "b wrong"].map(|name| summary.has_passed(name)), [true, false, false]);
        summary.add_left_out("Helm");
        summary.add_cached("Java");
        summary.add_cached("Java");
        let expected = "
Slowest tests:
   30.0 s  b wrong
    2.0 s  a go
    0.1 s  a quick
    0.0 s  b unstarted

1 left out, which `cargo xtask test --all` runs:
      1  Helm

2 cached, because their inputs are unchanged; `--no-cache` runs them:
      2  Java

Skipped, in whole or in part:
  a go
    Go: it is < 1.26

Failed:
  b wrong
  b unstarted

1 passed, 2 failed, 1 skipped";
        assert_eq!(summary.to_string(), expected);
        summary.fail_if_skipped("a quick");
        summary.fail_if_skipped("a go");
        assert!(summary.to_string().ends_with("1 passed, 3 failed, 0 skipped"));
    }
}
