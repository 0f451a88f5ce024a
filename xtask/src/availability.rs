//! Distinguishes a missing toolchain or an unreachable registry, which skip a language, from failures.

use crate::cargo::{CommandLine, print_progress};
use anyhow::{Context, Error, Result, bail};
use std::{fmt, process::Command};

/// The messages, in lower case, that pip, npm, Go and Maven print when they cannot reach a registry.
const NETWORK_ERRORS: [&str; 17] = [
    "connect timed out",
    "connection refused",
    "connection timed out",
    "connecttimeouterror",
    "dial tcp",
    "disabled by goproxy=off",
    "eai_again",
    "econnrefused",
    "enetunreach",
    "code enotfound",
    "etimedout",
    "name or service not known",
    "network is unreachable",
    "no address associated with hostname",
    "no route to host",
    "temporary failure in name resolution",
    "unknown host",
];

/// The error for a missing prerequisite. It is the only error that skips a check or a test.
#[derive(Debug)]
pub(crate) struct Unavailable(String);

impl fmt::Display for Unavailable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for Unavailable {}

/// Creates an error that skips a check or a test. `reason` names the missing prerequisite.
pub(crate) fn unavailable(reason: impl Into<String>) -> Error {
    Unavailable(reason.into()).into()
}

/// Reports `subject` as skipped if `result` is an [`Unavailable`] error, and returns any other error.
pub(crate) fn or_skip(subject: &str, result: Result<()>) -> Result<()> {
    match result {
        Err(error) if error.is::<Unavailable>() => {
            quorate_skip::report_skipped(subject, &format!("{error:#}"));
            Ok(())
        }
        result => result,
    }
}

/// Runs a command that prints the version of `tool`, and skips the language if it fails or is below `minimum`.
pub(crate) fn require(tool: &str, command: &mut Command, minimum: (u32, u32)) -> Result<()> {
    let needed = format!("{tool} {}.{} or later is required", minimum.0, minimum.1);
    let Some(output) = command.output().ok().filter(|output| output.status.success()) else {
        return Err(unavailable(format!("{needed}, but it is not installed")));
    };
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let found =
        version(&text).with_context(|| format!("{} printed no version: {text}", CommandLine(command)))?;
    if found < minimum {
        return Err(unavailable(format!("{needed}, but {}.{} is installed", found.0, found.1)));
    }
    Ok(())
}

/// Returns the major and minor version from the first line that contains a number.
fn version(text: &str) -> Option<(u32, u32)> {
    let line = text.lines().find(|line| line.contains(|c: char| c.is_ascii_digit()))?;
    let numbers = || line.split(|c: char| !c.is_ascii_digit() && c != '.').filter(|word| !word.is_empty());
    // Terminal color codes are numbers too, so prefer one with a dot.
    let mut parts = numbers().find(|word| word.contains('.')).or_else(|| numbers().next())?.split('.');
    Some((parts.next()?.parse().ok()?, parts.next().map_or(Ok(0), str::parse).ok()?))
}

/// Runs a command that downloads dependencies, and skips the language if the registry is unreachable. A wrong version
/// or checksum is a failure. The command must not run tests, whose output could contain network errors of their own.
pub(crate) fn download(command: &mut Command) -> Result<()> {
    print_progress(&CommandLine(command).to_string());
    let output = command.output().with_context(|| format!("cannot start {}", CommandLine(command)))?;
    if output.status.success() {
        return Ok(());
    }
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    match text.lines().find(|line| NETWORK_ERRORS.iter().any(|error| line.to_lowercase().contains(error))) {
        Some(line) => Err(unavailable(format!("the package registry is unreachable: {}", line.trim()))),
        None => bail!("{} failed with {}:\n{text}", CommandLine(command), output.status),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_or_outdated_tool_is_reported_as_unavailable() {
        for (text, (major, minor)) in [
            ("go version go1.19.8 linux/amd64", (1, 19)),
            ("v20.20.2", (20, 20)),
            ("javac 21", (21, 0)),
            ("\x1b[1mApache Maven 3.8.7\x1b[m", (3, 8)),
        ] {
            let check = |minimum| require("tool", Command::new("echo").arg(text), minimum);
            check((major, minor)).unwrap();
            assert!(check((major, minor + 1)).unwrap_err().is::<Unavailable>());
        }
        assert!(require("tool", &mut Command::new("/nonexistent"), (1, 0)).unwrap_err().is::<Unavailable>());
    }

    #[test]
    fn failed_download_counts_as_unavailable_only_for_network_errors() {
        let skips = |text| {
            let result = download(Command::new("sh").args(["-c", "echo \"$0\" >&2; exit 1", text]));
            result.unwrap_err().is::<Unavailable>()
        };
        assert!(skips("npm error code ENOTFOUND"));
        assert!(!skips("ModuleNotFoundError: No module named 'grpc'"));
        assert!(!skips("verifying module: checksum mismatch"));
    }
}
