//! Names the tests that failed at the end of a run: thousands of lines may have followed them.

use crate::cargo::say;
use anyhow::{Context, Result, ensure};
use std::{
    io::{self, BufRead, BufReader, Write},
    iter,
    process::Command,
    sync::mpsc::{self, Sender},
    thread,
    time::Duration,
};

/// How long output is waited for after cargo has ended: a test that crashed may leave processes that hold the pipe.
const LAST_OUTPUT_WITHIN: Duration = Duration::from_secs(5);

/// Runs `cargo test` and passes on all that it prints; fails with what has failed.
pub(crate) fn run(mut tests: Command) -> Result<()> {
    say("running the tests");
    let (printed, writer) = io::pipe().context("cannot create a pipe")?;
    let mut cargo = tests.stdout(writer.try_clone()?).stderr(writer).spawn().context("cannot start cargo")?;
    // The command holds the pipe, too.
    drop(tests);
    let (found, failures) = mpsc::channel();
    thread::spawn(move || pass_on(BufReader::new(printed), io::stdout(), &found));
    let status = cargo.wait().context("failed to wait for cargo")?;
    let failures: Vec<_> = iter::from_fn(|| failures.recv_timeout(LAST_OUTPUT_WITHIN).ok()).collect();
    ensure!(status.success(), "cargo test failed with {status}\n{}", failures.join("\n"));
    Ok(())
}

/// Copies lines, and tells those that say which test has failed and where, or which signal has ended a program.
fn pass_on(printed: impl BufRead, mut to: impl Write, found: &Sender<String>) -> io::Result<()> {
    for line in printed.split(b'\n') {
        let line = String::from_utf8_lossy(&line?).into_owned();
        writeln!(to, "{line}")?;
        if line.ends_with("... FAILED") || line.contains(" panicked at ") || line.contains("(signal: ") {
            let _ = found.send(line);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_is_passed_on_and_failures_are_kept() {
        let failures = [
            "test two ... FAILED",
            "thread 'two' (7) panicked at src/lib.rs:3:5:",
            "  process didn't exit successfully: `suite` (signal: 11, SIGSEGV: invalid memory reference)",
        ];
        let printed = format!("test one ... ok\n{}\ntest result: ok. 0 failed\n", failures.join("\n"));
        let (mut passed_on, (found, told)) = (Vec::new(), mpsc::channel());
        pass_on(printed.as_bytes(), &mut passed_on, &found).unwrap();
        assert_eq!(told.try_iter().collect::<Vec<_>>(), failures);
        assert_eq!(passed_on, printed.as_bytes());
    }
}
