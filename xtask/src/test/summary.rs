//! The closing summary of a test run, from nextest's JUnit reports.

use anyhow::{Context, Result};
use std::{collections::BTreeSet, fmt};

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
}

impl Summary {
    pub(super) fn add(&mut self, report: &str) -> Result<()> {
        let document = roxmltree::Document::parse(report).context("nextest wrote an invalid report")?;
        for case in document.descendants().filter(|node| node.has_tag_name("testcase")) {
            let attribute = |name| case.attribute(name).with_context(|| format!("a test has no {name}"));
            let child = |name| case.children().find(|child| child.has_tag_name(name));
            let stderr = child("system-err").and_then(|node| node.text()).unwrap_or_default();
            self.tests.push(Test {
                name: format!("{} {}", attribute("classname")?, attribute("name")?),
                seconds: attribute("time")?.parse().context("a test has an invalid time")?,
                has_failed: child("failure").or(child("error")).is_some(),
                skipped: quorate_skip::parse_reports(stderr).map(str::to_owned).collect(),
            });
        }
        self.tests.sort_by(|left, right| right.seconds.total_cmp(&left.seconds));
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tests.is_empty()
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
    fn test_with_missing_prerequisite_counts_as_skipped() {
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
        let expected = "
Slowest tests:
   30.0 s  b wrong
    2.0 s  a go
    0.1 s  a quick
    0.0 s  b unstarted

Skipped, in whole or in part:
  a go
    Go: it is < 1.26

Failed:
  b wrong
  b unstarted

1 passed, 2 failed, 1 skipped";
        assert_eq!(summary.to_string(), expected);
    }
}
