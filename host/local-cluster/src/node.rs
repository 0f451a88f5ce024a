//! One `quorate serve` process.

use crate::ClusterError;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::{
    ffi::OsString,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
};

/// How much of its log is told of a node that ended by itself.
const ENDED_LINES: usize = 5;
/// How much of each log is shown when a test fails.
const FAILED_LINES: usize = 60;

/// One node of a cluster, running or not. Its process ends with it.
#[derive(Debug)]
pub struct Node {
    id: u64,
    address: String,
    binary: PathBuf,
    folder: PathBuf,
    environment: Vec<(OsString, OsString)>,
    /// Variables that only one binary gets.
    binary_environment: Vec<(PathBuf, OsString, OsString)>,
    process: Option<Child>,
    starts: u32,
}

impl Node {
    /// A node that is not started yet, with a folder of its own below this one.
    pub(crate) fn prepare(
        id: u64,
        address: String,
        binary: &Path,
        folder: &Path,
        configuration: &str,
    ) -> Result<Self, ClusterError> {
        let folder = folder.join(format!("node-{id}"));
        let (binary, environment) = (binary.to_owned(), Vec::new());
        let node = Self {
            id,
            address,
            binary,
            folder,
            environment,
            binary_environment: Vec::new(),
            process: None,
            starts: 0,
        };
        fs::create_dir(&node.folder)
            .and_then(|()| fs::write(node.configuration(), configuration))
            .map_err(|source| ClusterError::Write { path: node.folder.clone(), source })?;
        Ok(node)
    }

    /// Its number.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Where it listens, as `host:port`.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The folder with its configuration, its data (`data`) and its logs.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Its data folder.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    /// Its configuration file.
    #[must_use]
    pub fn configuration(&self) -> PathBuf {
        self.folder.join("quorate.toml")
    }

    /// Replaces a text in its configuration file, which it reads when it starts.
    ///
    /// # Panics
    /// When that text is not there, or the file cannot be written.
    pub fn reconfigure(&self, from: &str, to: &str) {
        let before = fs::read_to_string(self.configuration()).expect("its configuration can be read");
        assert!(before.contains(from), "{from:?} is not in the configuration of node {}: {before}", self.id);
        fs::write(self.configuration(), before.replace(from, to)).expect("its configuration can be written");
    }

    /// Has it listen at another address from its next start on.
    pub(crate) fn move_to(&mut self, address: String) {
        let before = fs::read_to_string(self.configuration()).expect("its configuration can be read");
        let is_place = |line: &&str| line.starts_with("listen = ") || line.starts_with("advertise = ");
        let others: Vec<&str> = before.lines().filter(|line| !is_place(line)).collect();
        let after = format!("listen = {address:?}\nadvertise = {address:?}\n{}\n", others.join("\n"));
        fs::write(self.configuration(), after).expect("its configuration can be written");
        self.address = address;
    }

    /// Whether its process was started, and neither killed nor stopped since.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// The number of its process, when it runs.
    #[must_use]
    pub fn process(&self) -> Option<u32> {
        self.process.as_ref().map(Child::id)
    }

    /// Has it run another `quorate` from its next start on, such as one of another version.
    pub fn set_binary(&mut self, binary: &Path) {
        binary.clone_into(&mut self.binary);
    }

    /// A node that lives in a copy of the data folder of this one, below this folder and at this address. This
    /// one must not run.
    ///
    /// # Panics
    /// When the folder cannot be copied.
    pub(crate) fn copy(&self, below: &Path, address: String) -> Self {
        assert!(!self.is_running(), "a folder in use cannot be copied whole");
        let before = fs::read_to_string(self.configuration()).expect("its configuration can be read");
        let data = |folder: &Path| format!("{:?}", folder.join("data"));
        let folder = below.join(format!("node-{}", self.id));
        let configuration = before.replace(&data(&self.folder), &data(&folder));
        let copy = Self::prepare(self.id, address.clone(), &self.binary, below, &configuration);
        let mut copy = copy.expect("there is room for another node");
        let copied = Command::new("cp").arg("-a").args([self.data(), copy.data()]).status();
        assert!(copied.is_ok_and(|status| status.success()), "the data folder cannot be copied");
        copy.move_to(address);
        copy
    }

    /// Its process finds these variables in its environment beside those of this one, from its next start on.
    pub fn set_environment<K: Into<OsString>>(&mut self, variables: impl IntoIterator<Item = (K, OsString)>) {
        self.environment = variables.into_iter().map(|(name, value)| (name.into(), value)).collect();
    }

    /// Sets a variable whenever the node runs its current binary, because another release may reject it.
    /// [`set_environment`](Self::set_environment) overrides it.
    pub fn set_variable_for_binary(&mut self, name: &str, value: &str) {
        self.binary_environment.push((self.binary.clone(), name.into(), value.into()));
    }

    /// Starts its process; does not wait for anything.
    ///
    /// # Panics
    /// When it runs already, or cannot be started.
    pub fn start(&mut self) {
        self.try_start().unwrap_or_else(|error| panic!("{error}"));
    }

    /// Starts its process, as [`Node::start`] does.
    ///
    /// # Errors
    /// When its log cannot be written, or the binary does not run.
    ///
    /// # Panics
    /// When it runs already.
    pub fn try_start(&mut self) -> Result<(), ClusterError> {
        assert!(self.process.is_none(), "node {} runs already", self.id);
        self.starts += 1;
        let path = self.log_file(self.starts);
        let log = File::create(&path).and_then(|log| Ok((log.try_clone()?, log)));
        let (output, errors) = log.map_err(|source| ClusterError::Write { path, source })?;
        let for_binary = self.binary_environment.iter().filter(|(binary, ..)| *binary == self.binary);
        let process = Command::new(&self.binary)
            // Nothing is written to its input, which ends with this process, however that ends.
            .args(["serve", "--stop-with-input", "--config"])
            .arg(self.configuration())
            .envs(for_binary.map(|(_, name, value)| (name, value)))
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::piped())
            .stdout(output)
            .stderr(errors)
            .spawn()
            .map_err(|source| ClusterError::Start { node: self.id, source })?;
        self.process = Some(process);
        Ok(())
    }

    /// Ends its process with SIGKILL and waits until it is gone. Nothing happens when it does not run.
    pub fn kill(&mut self) {
        if self.is_running() {
            self.signal(Signal::KILL);
            self.wait();
        }
    }

    /// Asks its process to end, with SIGTERM, and waits until it has.
    ///
    /// # Panics
    /// When it does not run.
    pub fn terminate(&mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        self.wait()
    }

    /// Sends SIGTERM without waiting for the process to exit.
    ///
    /// # Panics
    /// If the node is not running.
    pub fn request_stop(&self) {
        self.signal(Signal::TERM);
    }

    /// Has its process stand still, with SIGSTOP, as on a machine that hangs.
    ///
    /// # Panics
    /// When it does not run.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Has a paused process go on, with SIGCONT.
    ///
    /// # Panics
    /// When it does not run.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Waits until its process ends by itself, and returns how, with what it had said.
    ///
    /// # Panics
    /// When it does not run.
    pub fn ended(&mut self) -> (ExitStatus, String) {
        (self.wait(), self.log())
    }

    /// What its process has said since it was last started.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read_to_string(self.log_file(self.starts)).unwrap_or_default()
    }

    /// Fails when its process has ended by itself.
    pub(crate) fn check_alive(&self) -> Result<(), ClusterError> {
        let Some(process) = &self.process else { return Ok(()) };
        // It is left to be waited for.
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        match waitid(WaitId::Pid(Pid::from_child(process)), options) {
            Ok(Some(_)) => {
                Err(ClusterError::Ended { node: self.id, log: last_lines(&self.log(), ENDED_LINES) })
            }
            _ => Ok(()),
        }
    }

    fn signal(&self, signal: Signal) {
        let process = self.process.as_ref().expect("the node runs");
        kill_process(Pid::from_child(process), signal)
            .expect("a child can be sent signals until it is waited for");
    }

    fn wait(&mut self) -> ExitStatus {
        let mut process = self.process.take().expect("the node runs");
        // Waiting would close it, and so stop a process that is to end by itself.
        let _input = process.stdin.take();
        process.wait().expect("a child can be waited for once")
    }

    fn log_file(&self, start: u32) -> PathBuf {
        self.folder.join(format!("start-{start}.log"))
    }

    /// Shows the end of every log, for a test that failed.
    #[expect(clippy::print_stderr, reason = "what a failed test shows")]
    pub(crate) fn show_logs(&self) {
        for start in 1..=self.starts {
            let log = fs::read_to_string(self.log_file(start)).unwrap_or_default();
            eprintln!("---- node {}, start {start}, the end of its log:", self.id);
            eprintln!("{}", last_lines(&log, FAILED_LINES));
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

fn last_lines(log: &str, count: usize) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_log_is_shown() {
        assert_eq!(last_lines("", 5), "");
        assert_eq!(last_lines("a\nb", 5), "a\nb");
        assert_eq!(last_lines("1\n2\n3\n4\n", 3), "2\n3\n4");
    }
}
