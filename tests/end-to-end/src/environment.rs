//! Locates the binaries and plugins that `cargo xtask test` builds and passes in environment variables.

use quorate_skip::report_skipped;
use std::{env, fs, path::PathBuf, process::Command};

fn required_path(name: &str) -> PathBuf {
    let value = env::var_os(name).unwrap_or_else(|| {
        panic!("{name} is not set: these tests are run by `cargo xtask test`, which builds what they need")
    });
    let path = PathBuf::from(value);
    assert!(
        path.exists(),
        "{name} points to {}, which does not exist: run `cargo xtask test`",
        path.display()
    );
    path
}

/// Returns the path of the `quorate` binary under test.
///
/// # Panics
/// If `QUORATE_BINARY` is unset or its path does not exist.
#[must_use]
pub fn binary() -> PathBuf {
    required_path("QUORATE_BINARY")
}

/// Returns the directory that holds the repository's plugins, built as components.
///
/// # Panics
/// If `QUORATE_PLUGINS` is unset or its path does not exist.
#[must_use]
fn plugins_directory() -> PathBuf {
    required_path("QUORATE_PLUGINS")
}

/// Returns whether this machine cannot build plugins in `language`. If so, reports the test as skipped.
///
/// # Panics
/// If `QUORATE_PLUGINS` is unset or its path does not exist.
#[must_use]
pub fn skip_if_unbuildable(language: &str) -> bool {
    let reason = fs::read_to_string(plugins_directory().join(format!("{language}.skipped")));
    if let Ok(reason) = &reason {
        report_skipped(&format!("plugins in {language}"), reason);
    }
    reason.is_ok()
}

/// Returns a command for `prometheus` or `promtool`, from the directory in `QUORATE_PROMETHEUS` or else from
/// `PATH`. Reports a skipped test and returns `None` if the program does not run.
#[must_use]
pub fn prometheus(program: &str) -> Option<Command> {
    optional_program(program, "QUORATE_PROMETHEUS", "--version")
}

/// Returns a command for nginx, from the directory in `QUORATE_NGINX` or else from `PATH`. Reports a skipped
/// test and returns `None` if it does not run.
#[must_use]
pub fn nginx() -> Option<Command> {
    optional_program("nginx", "QUORATE_NGINX", "-v")
}

/// Returns a command for Helm, from the directory in `QUORATE_HELM` or else from `PATH`. Reports a skipped test
/// and returns `None` if it does not run.
#[must_use]
pub fn helm() -> Option<Command> {
    optional_program("helm", "QUORATE_HELM", "version")
}

fn optional_program(program: &str, variable: &str, version_flag: &str) -> Option<Command> {
    let directory = env::var_os(variable).map_or_default(PathBuf::from);
    let path = directory.join(program);
    match Command::new(&path).arg(version_flag).output() {
        Ok(output) if output.status.success() => Some(Command::new(path)),
        // An unpacked program may lack a shared library.
        Ok(output) => {
            report_skipped(program, &String::from_utf8_lossy(&output.stderr));
            None
        }
        Err(reason) => {
            report_skipped(program, &reason.to_string());
            None
        }
    }
}

/// Returns the path of one of the repository's plugins, built as a component.
///
/// # Panics
/// If the directory in `QUORATE_PLUGINS` does not contain it.
#[must_use]
pub fn component(name: &str) -> PathBuf {
    let path = plugins_directory().join(format!("{name}.wasm"));
    assert!(path.exists(), "{} does not exist: run `cargo xtask test`", path.display());
    path
}
