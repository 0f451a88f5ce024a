//! Runs a child process in the background while a test continues.

use crate::{Output, wait};
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU32, Ordering},
};

/// A running process whose output goes to files. Dropping it kills the process.
///
/// All methods panic if the operating system refuses the operation.
#[derive(Debug)]
pub struct BackgroundProcess {
    child: Child,
    stdout: PathBuf,
    stderr: PathBuf,
}

impl BackgroundProcess {
    /// Starts `command`, and writes its output to new files in `directory`.
    #[must_use]
    pub fn spawn(command: &mut Command, directory: &Path) -> Self {
        static SPAWN_COUNT: AtomicU32 = AtomicU32::new(0);
        let number = SPAWN_COUNT.fetch_add(1, Ordering::Relaxed);
        let [stdout, stderr] = ["out", "err"].map(|kind| directory.join(format!("process-{number}.{kind}")));
        let create = |path| File::create(path).expect("the directory is writable");
        let child = command.stdin(Stdio::null()).stdout(create(&stdout)).stderr(create(&stderr)).spawn();
        Self { child: child.expect("the program starts"), stdout, stderr }
    }

    /// Returns the child's process ID.
    #[must_use]
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Whether the process has not exited yet.
    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("the process is a child").is_none()
    }

    /// Standard output so far, followed by standard error.
    #[must_use]
    pub fn log(&self) -> String {
        read(&self.stdout) + &read(&self.stderr)
    }

    /// Waits for the process to exit, for at most [`wait::WAIT_TIMEOUT`].
    pub async fn finish(mut self) -> Output {
        wait::until("the process exits", async || if self.is_running() { Err(self.log()) } else { Ok(()) })
            .await;
        self.output()
    }

    /// Sends SIGTERM, and waits for the process to exit.
    pub async fn terminate(mut self) -> Output {
        if self.is_running() {
            let sent = Command::new("sh").args(["-c", &format!("kill -TERM {}", self.id())]).status();
            assert!(sent.is_ok_and(|status| status.success()), "cannot send SIGTERM");
        }
        self.finish().await
    }

    /// Sends SIGKILL. The exit code is -1 unless the process had already exited.
    pub fn kill(mut self) -> Output {
        self.child.kill().expect("the process is a child");
        self.output()
    }

    fn output(&mut self) -> Output {
        let code = self.child.wait().expect("the process is a child").code().unwrap_or(-1);
        Output { code, stdout: read(&self.stdout), stderr: read(&self.stderr) }
    }
}

impl Drop for BackgroundProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn read(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}
