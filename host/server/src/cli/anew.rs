use std::{env, ffi::OsStr, fs, io, os::unix::process::CommandExt, process::Command};

/// The running executable, even after its file was replaced or deleted.
const RUNNING_EXECUTABLE: &str = "/proc/self/exe";
const PROCESS_NAME: &str = "/proc/self/comm";

/// Restarts this process with the same ID, arguments and executable. Returns only if that fails.
///
/// A binary that was installed meanwhile is not used, because the operator decides when a node is upgraded.
pub(super) fn begin_anew() -> io::Error {
    // Linux appends " (deleted)" to the path of a replaced file.
    let program = env::current_exe().ok().filter(|path| path.exists());
    let mut arguments = env::args_os();
    let name = arguments.next();
    let name = name.as_deref().unwrap_or(OsStr::new("quorate"));
    Command::new(program.unwrap_or_else(|| RUNNING_EXECUTABLE.into())).arg0(name).args(arguments).exec()
}

/// A restart through [`RUNNING_EXECUTABLE`] names the process `exe`, which would hide it from `pgrep quorate`.
pub(super) fn restore_process_name() {
    if fs::read(PROCESS_NAME).is_ok_and(|name| name == b"exe\n") {
        // The node works under either name.
        let _ = fs::write(PROCESS_NAME, "quorate");
    }
}
