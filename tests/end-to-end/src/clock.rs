//! Shifts the clocks that a node reads.
//!
//! Tests start nodes whose wall clock is wrong, or is set to the time at which a released data directory was
//! written, and nodes that detect a suspension of their machine. Linux has no such per-process clocks, and a
//! product setting that shifts time could be misused in production. So the tests preload a library that
//! intercepts the C library's clock functions. It is built with the C compiler that Quorate's build already
//! needs, so there is nothing to install.

use std::{
    ffi::OsString,
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    process::Command,
    time::{SystemTime, UNIX_EPOCH},
};

/// A library for `LD_PRELOAD` that shifts the clocks of a process.
#[derive(Debug)]
pub struct ShiftedClock {
    library: PathBuf,
}

impl ShiftedClock {
    /// Compiles the library into `directory`.
    ///
    /// # Panics
    /// If the C compiler fails.
    #[must_use]
    pub fn compile(directory: &Path) -> Self {
        let library = directory.join("clock.so");
        let output = Command::new("cc")
            .args(["-shared", "-fPIC", "-O2", "-Wall", "-Werror", "-o"])
            .arg(&library)
            .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("src/clock.c"))
            .arg("-ldl")
            .output()
            .expect("a C compiler is installed, as building Quorate requires");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Self { library }
    }

    /// Returns the environment variables that set a process's clock ahead by `seconds`.
    #[must_use]
    pub fn ahead_by(&self, seconds: i64) -> [(&'static str, OsString); 2] {
        [("LD_PRELOAD", self.library.clone().into()), ("SHIFT_SECONDS", seconds.to_string().into())]
    }

    /// Returns the environment variables that a node needs for [`suspend`](Self::suspend) to work.
    ///
    /// # Panics
    /// If the control file cannot be written.
    #[must_use]
    pub fn suspendable_env(&self, node: u64) -> [(&'static str, OsString); 2] {
        let suspension = self.suspension_file(node);
        fs::write(&suspension, 0_i64.to_ne_bytes()).expect("the directory is writable");
        [("LD_PRELOAD", self.library.clone().into()), ("SUSPENSION", suspension.into())]
    }

    /// Makes a running node detect that its machine has just resumed from a suspension of `seconds`.
    ///
    /// # Panics
    /// If the node was not started with the environment from `suspendable_env`.
    pub fn suspend(&self, node: u64, seconds: i64) {
        // The file is overwritten in place, because the process has it memory-mapped.
        let file = File::options().write(true).open(self.suspension_file(node));
        let written = file.and_then(|mut file| file.write_all(&seconds.to_ne_bytes()));
        written.expect("the node was started with a suspension file");
    }

    fn suspension_file(&self, node: u64) -> PathBuf {
        self.library.with_file_name(format!("suspension-{node}"))
    }

    /// Like [`ahead_by`](Self::ahead_by), but makes the process's clock start at `time_ms`, in milliseconds
    /// since the Unix epoch. Use one result for all nodes of a cluster: two calls can differ by a second, which
    /// nodes treat as a wrong clock.
    ///
    /// # Panics
    /// If `time_ms` or this machine's time is out of range.
    #[must_use]
    pub fn starting_at(&self, time_ms: u64) -> [(&'static str, OsString); 2] {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is after 1970").as_secs();
        let seconds = |time: u64| i64::try_from(time).expect("the time fits in an i64");
        self.ahead_by(seconds(time_ms / 1000) - seconds(now))
    }
}
