//! What `cargo xtask test` has built and names in the environment.

use quorate_skip::say_skipped;
use std::{env, fs, path::PathBuf, process::Command};

fn required(name: &str) -> PathBuf {
    let value = env::var_os(name).unwrap_or_else(|| {
        panic!("{name} is not set: these tests are run by `cargo xtask test`, which builds what they need")
    });
    let path = PathBuf::from(value);
    assert!(path.exists(), "{name} names {}, which is not there: run `cargo xtask test`", path.display());
    path
}

/// The `quorate` binary under test.
///
/// # Panics
/// When `QUORATE_BINARY` does not name it.
#[must_use]
pub fn binary() -> PathBuf {
    required("QUORATE_BINARY")
}

/// The folder with the plugins of the repository, built as components.
///
/// # Panics
/// When `QUORATE_PLUGINS` does not name it.
#[must_use]
fn plugins() -> PathBuf {
    required("QUORATE_PLUGINS")
}

/// Whether this machine cannot build plugins in this language. If so, the test is reported as skipped.
///
/// # Panics
/// When `QUORATE_PLUGINS` does not name the folder that tells.
#[must_use]
pub fn skipped(language: &str) -> bool {
    let why = fs::read_to_string(plugins().join(format!("{language}.skipped")));
    if let Ok(why) = &why {
        say_skipped(&format!("plugins in {language}"), why);
    }
    why.is_ok()
}

/// One of Prometheus' programs, `prometheus` or `promtool`: of the folder that `QUORATE_PROMETHEUS` names, or else
/// of this machine. Where there is none, this is said where everybody sees it.
#[must_use]
pub fn prometheus(program: &str) -> Option<Command> {
    optional(program, "QUORATE_PROMETHEUS", "--version")
}

/// nginx, from the directory in `QUORATE_NGINX` or else from `PATH`. Reports a skipped test if it does not run.
#[must_use]
pub fn nginx() -> Option<Command> {
    optional("nginx", "QUORATE_NGINX", "-v")
}

fn optional(program: &str, variable: &str, version_flag: &str) -> Option<Command> {
    let folder = env::var_os(variable).map(PathBuf::from).unwrap_or_default();
    let path = folder.join(program);
    match Command::new(&path).arg(version_flag).output() {
        Ok(output) if output.status.success() => Some(Command::new(path)),
        // An unpacked program may lack a shared library.
        Ok(output) => {
            say_skipped(program, &String::from_utf8_lossy(&output.stderr));
            None
        }
        Err(why) => {
            say_skipped(program, &why.to_string());
            None
        }
    }
}

/// A plugin of the repository, built as a component.
///
/// # Panics
/// When the folder that `QUORATE_PLUGINS` names does not hold it.
#[must_use]
pub fn component(name: &str) -> PathBuf {
    let path = plugins().join(format!("{name}.wasm"));
    assert!(path.exists(), "{} is not there: run `cargo xtask test`", path.display());
    path
}
