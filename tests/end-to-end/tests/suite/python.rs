//! Installs and runs the Python packages that tests use as independent implementations.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// Runs a command and returns its standard output, or an error with all its output if it fails.
pub(crate) fn run(command: &mut Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).output().map_err(|error| format!("{command:?}: {error}"))?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        return Ok(stdout);
    }
    Err(format!("{:?}: {stdout}{}", command.get_program(), String::from_utf8_lossy(&output.stderr)))
}

/// Installs `NAME==VERSION` into a directory that is cached between runs, and returns its `bin` directory.
/// Returns the reason if it cannot be installed.
pub(crate) fn install(package: &str) -> Result<PathBuf, String> {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(package.replace("==", "-"));
    let marker = directory.join("installed");
    if !marker.exists() {
        run(Command::new("python3").args(["-m", "venv"]).arg(&directory))?;
        run(Command::new(directory.join("bin/pip")).args(["install", "--quiet", package]))?;
        fs::write(marker, "").map_err(|error| error.to_string())?;
    }
    Ok(directory.join("bin"))
}
