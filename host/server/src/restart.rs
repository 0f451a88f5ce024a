//! Restarts the running process in place, with `exec`.

use std::{env, ffi::OsStr, io, os::unix::process::CommandExt, path::PathBuf, process::Command};

/// Set in the environment of a process that has restarted itself.
const RESTARTED_VARIABLE: &str = "QUORATE_RESTARTED";

/// Restarts this process with the same ID, arguments and executable. Returns only if that fails.
///
/// A binary that was installed meanwhile is not used, because the operator decides when a node is upgraded.
pub(crate) fn restart_process() -> io::Error {
    let mut arguments = env::args_os();
    let name = arguments.next();
    let name = name.as_deref().unwrap_or(OsStr::new("quorate"));
    Command::new(executable()).arg0(name).args(arguments).env(RESTARTED_VARIABLE, "1").exec()
}

/// Returns whether this process has restarted itself. If so, it must not act on destructive
/// command-line options, such as `--reset`, a second time.
pub fn has_restarted() -> bool {
    env::var_os(RESTARTED_VARIABLE).is_some()
}

/// Returns a path that starts the running executable.
pub fn executable() -> PathBuf {
    let path = env::current_exe().unwrap_or_default();
    // Linux appends " (deleted)" to the path of a replaced file.
    if path.exists() { path } else { quorate_os::running_executable().unwrap_or(path) }
}
