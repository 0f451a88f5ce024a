//! Reports tests that lack a prerequisite.
//!
//! Rust's test harness cannot skip a test that has started. Such a test calls [`report_skipped`] and returns.
//! `cargo xtask test` then counts it as skipped instead of passed, and lists it in the closing summary.

use std::io::{self, Write};

const PREFIX: &str = "SKIPPED: ";

/// Reports that `subject` is not tested on this machine, with the reason.
pub fn report_skipped(subject: &str, reason: &str) {
    let line = format!("{PREFIX}{subject}: {}\n", reason.trim().replace('\n', " "));
    // `eprintln!` would not work, because `cargo test` hides its output when a test passes.
    let _ = io::stderr().write_all(line.as_bytes());
}

/// Extracts the reports of [`report_skipped`] from the standard error of a test.
pub fn parse_reports(stderr: &str) -> impl Iterator<Item = &str> {
    // A child process may have left an unfinished line.
    stderr.lines().filter_map(|line| Some(line.split_once(PREFIX)?.1))
}
