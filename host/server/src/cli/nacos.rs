//! `dev --nacos`: the gateway for clients of Nacos, in a process of its own.

use super::failure::Failure;
use quorate_proto::reason;
use std::{
    env, io,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// Where the gateway serves unless it is told otherwise.
pub(super) const ADDRESS: &str = "127.0.0.1:8848";
const PROGRAM: &str = "quorate-nacos";

/// The gateway's program, which is installed beside this one.
pub(super) fn find() -> Result<PathBuf, Failure> {
    let program = env::current_exe().ok().and_then(|own| Some(own.parent()?.join(PROGRAM)));
    program.filter(|program| program.exists()).ok_or_else(|| {
        Failure::new(
            reason::FILE_FAILED,
            format!("{PROGRAM} was not found in the directory of the quorate executable"),
        )
        .cure(format!("copy {PROGRAM} into that directory from your Quorate build or installation"))
    })
}

/// Starts the gateway for the node at this address. It stops when its input ends, which is when the child is
/// dropped or this process is gone.
pub(super) fn start(program: &Path, node: &str) -> io::Result<Child> {
    Command::new(program)
        .args(["--server", node, "--listen", ADDRESS, "--log", "warn", "--stop-with-input"])
        .stdin(Stdio::piped())
        .spawn()
}
