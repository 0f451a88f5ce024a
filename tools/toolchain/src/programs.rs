//! Finds external programs, runs them and captures their output.

use std::env;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;

/// Runs a program, and returns its trimmed standard output. If it fails, returns its standard error as one
/// line.
pub(crate) fn capture_stdout(command: &mut Command) -> Result<String, String> {
    let output = command
        .stdin(Stdio::null())
        .output()
        .map_err(|error| format!("failed to run {}: {error}", command.get_program().display()))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).trim().replace('\n', "; "));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Runs a program to completion with `input` on its standard input. If it fails, returns all its output and
/// its exit status.
pub(crate) fn run_with_input(command: &mut Command, input: &str) -> Result<(), String> {
    // The program's temporary files go next to ours, so that the caller can remove both after an interrupt.
    command.env("TMPDIR", tempfile::env::temp_dir());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command
        .spawn()
        .map_err(|error| format!("failed to run {}: {error}", command.get_program().display()))?;
    let stdin = child.stdin.take();
    let text = input.to_owned();
    // Write on another thread, or a program that prints a lot before it reads would deadlock. Write errors
    // are ignored, because a program may exit without reading all its input.
    let writer = thread::spawn(move || stdin.and_then(|mut stdin| stdin.write_all(text.as_bytes()).ok()));
    let output = child.wait_with_output().map_err(|error| error.to_string())?;
    let _ = writer.join();
    if output.status.success() {
        return Ok(());
    }
    let mut message = String::from_utf8_lossy(&output.stderr).into_owned();
    message.push_str(&String::from_utf8_lossy(&output.stdout));
    message.push_str(&format!("{} failed with {}", command.get_program().display(), output.status));
    Err(message)
}

/// Returns the directories of the `PATH`.
pub(crate) fn path_directories() -> Vec<PathBuf> {
    env::var_os("PATH").map_or_default(|path| env::split_paths(&path).collect())
}

/// Finds a program on the `PATH`.
pub(crate) fn find_program(name: &str) -> Option<PathBuf> {
    path_directories().into_iter().map(|directory| directory.join(name)).find(|path| path.is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_program_reports_output_and_exit_status() {
        let mut shell = Command::new("sh");
        let error =
            run_with_input(shell.args(["-c", "cat; echo because >&2; exit 3"]), "input ").unwrap_err();
        assert_eq!(error, "because\ninput sh failed with exit status: 3");
        assert!(run_with_input(Command::new("sh").args(["-c", "true"]), "unread").is_ok());
        assert!(
            run_with_input(&mut Command::new("/nonexistent/program"), "")
                .unwrap_err()
                .contains("failed to run")
        );
    }
}
