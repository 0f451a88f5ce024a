//! Runs the `quorate` command line as a user would.

use crate::binary;
use std::{
    ffi::OsStr,
    io::Write,
    path::Path,
    process::{Command, Stdio},
};

/// The output and exit code of a command.
#[derive(Debug)]
pub struct Output {
    /// The exit code, or -1 if a signal killed the process.
    pub code: i32,
    /// Everything that the command wrote to standard output.
    pub stdout: String,
    /// Everything that the command wrote to standard error.
    pub stderr: String,
}

impl Output {
    /// Parses standard output as JSON.
    ///
    /// # Panics
    /// If the command failed or did not print JSON.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        assert_eq!(self.code, 0, "{self:?}");
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

/// Runs `quorate` with `arguments` and `input` on standard input, against the comma-separated `servers`.
///
/// # Panics
/// If the binary cannot be started.
pub fn quorate<A: AsRef<OsStr>>(servers: &str, arguments: &[A], input: &str) -> Output {
    quorate_in(Path::new("."), servers, arguments, input)
}

/// Like [`quorate`], but runs in `directory`.
///
/// # Panics
/// If the binary cannot be started.
pub fn quorate_in<A: AsRef<OsStr>>(directory: &Path, servers: &str, arguments: &[A], input: &str) -> Output {
    run_in(&binary(), directory, servers, arguments, input)
}

/// Like [`quorate_in`], but runs `program`, which is another build of `quorate`.
///
/// # Panics
/// If the binary cannot be started.
pub fn run_in<A: AsRef<OsStr>>(
    program: &Path,
    directory: &Path,
    servers: &str,
    arguments: &[A],
    input: &str,
) -> Output {
    let mut child = Command::new(program)
        .args(arguments)
        .current_dir(directory)
        .env("QUORATE_SERVER", servers)
        .env_remove("RUST_LOG")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary can be started");
    let mut stdin = child.stdin.take().expect("standard input is piped");
    let input = input.to_owned();
    let writer = std::thread::spawn(move || {
        // A command that does not read its input closes the pipe, which is not a test failure.
        let _ = stdin.write_all(input.as_bytes());
    });
    let output = child.wait_with_output().expect("the command ends");
    writer.join().expect("the writer does not panic");
    Output {
        code: output.status.code().unwrap_or(-1),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}
