//! Manages the processes of peer systems and load generators.

use super::{BenchConfig, Nodes, Proxy, RunningSystem};
use crate::{figures::Figures, load::TimedLoad};
use anyhow::{Context, Result, anyhow, ensure};
use quorate_cluster::Ports;
use rustix::process::{Pid, Signal, kill_process};
use std::{
    env,
    fs::{self, File},
    io::{Read, Seek},
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::ChildStdout,
    time::timeout,
};

/// The number of nodes of each system.
pub(super) const NODES: u64 = 3;
/// How long a workload may overrun its duration. The nodes must elect a leader first, and a JVM starts
/// slowly.
const LOAD_GRACE_PERIOD: Duration = Duration::from_secs(120);
/// The number of output lines to report from a failed program.
const LOG_TAIL_LINES: usize = 10;

/// The processes of a peer, with their ports and directories. They are killed when this is dropped.
///
/// In case this program is killed first, each process must exit when its standard input closes or its parent
/// exits.
pub(crate) struct Processes {
    /// Each process, with the name of its directory.
    children: Vec<(String, Child)>,
    ports: Ports,
    directory: TempDir,
    stop_signal: Signal,
}

impl Processes {
    /// Creates an empty set, whose directories will be below `parent`.
    pub(super) fn new(parent: &Path, stop_signal: Signal) -> Result<Self> {
        let directory = TempDir::with_prefix_in("quorate-peers-", parent)
            .context("cannot create a temporary directory")?;
        let ports = Ports::claim().context("no free ports are left on 127.0.0.1")?;
        Ok(Self { children: Vec::new(), ports, directory, stop_signal })
    }

    /// Starts three nodes. `command` receives a node's number, from 1, and the path of its data directory.
    pub(super) fn start(command: impl Fn(&Ports, u64, &Path) -> Result<Command>) -> Result<Self> {
        let mut started = Self::new(&env::temp_dir(), Signal::KILL)?;
        for number in 1..=NODES {
            started.spawn(format!("node-{number}"), |ports, data| command(ports, number, data))?;
        }
        Ok(started)
    }

    /// Starts an additional process. The parent of its data directory exists, and is not shared with other
    /// processes.
    pub(super) fn spawn(
        &mut self,
        name: String,
        command: impl FnOnce(&Ports, &Path) -> Result<Command>,
    ) -> Result<()> {
        let directory = self.directory.path().join(&name);
        fs::create_dir(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
        let log = File::create(directory.join("log")).context("cannot create a log file")?;
        let mut command = command(&self.ports, &directory.join("data"))?;
        command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        let child = command.spawn().with_context(|| format!("cannot start {:?}", command.get_program()))?;
        self.children.push((name, child));
        Ok(())
    }

    pub(super) fn ports(&self) -> &Ports {
        &self.ports
    }

    pub(super) fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub(super) fn processes(&self) -> Vec<u32> {
        self.children.iter().map(|(_, child)| child.id()).collect()
    }

    /// Returns the last lines of each process's output.
    pub(super) fn logs(&self) -> String {
        let log = |(name, _): &(String, Child)| {
            let log = fs::read(self.directory.path().join(name).join("log")).unwrap_or_default();
            format!("{name}:\n{}\n", last_lines(&String::from_utf8_lossy(&log)))
        };
        self.children.iter().map(log).collect()
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        // Clients were started last, and stop before their servers.
        for (_, child) in self.children.iter_mut().rev() {
            // The process may have exited already.
            let _ = kill_process(Pid::from_child(child), self.stop_signal);
            let _ = child.wait();
        }
    }
}

/// Returns a command whose process is killed if this program exits first.
pub(super) fn with_parent_death_signal(program: &Path) -> Command {
    let mut command = Command::new("setpriv");
    command.arg("--pdeathsig=KILL").arg(program);
    command
}

/// Returns the resident set size of a process.
pub(super) fn resident_bytes(process: u32) -> Result<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).context("a node has exited")?;
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kibibytes = resident.context("a node has exited")?.trim().trim_end_matches("kB").trim();
    Ok(kibibytes.parse::<u64>()? * 1024)
}

/// Returns one address per node, separated by commas, starting at the port index `first`.
pub(super) fn addresses(ports: &Ports, first: u64) -> String {
    (first..first + NODES).map(|index| ports.address(index)).collect::<Vec<_>>().join(",")
}

fn last_lines(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
}

impl RunningSystem {
    pub(super) fn new(nodes: Nodes, load: impl Fn(&BenchConfig) -> Result<Command> + 'static) -> Self {
        Self { nodes, load_command: Box::new(load), proxies: Vec::new() }
    }

    /// Returns the number of bytes that have passed through the delay proxies.
    pub(crate) fn delayed_bytes(&self) -> u64 {
        self.proxies.iter().map(Proxy::forwarded_bytes).sum()
    }

    /// Starts the load generator, which then waits for workloads on its standard input.
    pub(crate) fn generator(&self, config: &BenchConfig) -> Result<Generator<'_>> {
        let errors = tempfile::tempfile().context("cannot create a temporary file")?;
        let mut load = tokio::process::Command::from((self.load_command)(config)?);
        load.kill_on_drop(true).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors.try_clone()?);
        let mut process = load.spawn().context("cannot start the load generator")?;
        let output = process.stdout.take().context("the load generator has no output")?;
        Ok(Generator { lines: BufReader::new(output).lines(), process, errors, nodes: &self.nodes })
    }
}

/// A load generator process, which is killed on drop.
pub(crate) struct Generator<'a> {
    lines: Lines<BufReader<ChildStdout>>,
    process: tokio::process::Child,
    errors: File,
    nodes: &'a Nodes,
}

impl Generator<'_> {
    /// Returns the PIDs of the generator and of the nodes.
    pub(crate) fn processes(&self) -> Vec<u32> {
        self.nodes.processes().into_iter().chain(self.process.id()).collect()
    }

    /// Runs a workload, and returns its results.
    pub(crate) async fn run(&mut self, load: TimedLoad) -> Result<Figures> {
        let time_limit = Duration::from_secs(u64::from(load.seconds)) + LOAD_GRACE_PERIOD;
        let input = self.process.stdin.as_mut().context("the load generator has no input")?;
        let response = async {
            input.write_all(format!("{load}\n").as_bytes()).await?;
            self.lines.next_line().await
        };
        let figures = match timeout(time_limit, response).await {
            Ok(Ok(Some(line))) => line.parse(),
            Ok(_) => Err(anyhow!("the load generator exited early:\n{}", self.error_output())),
            Err(_) => Err(anyhow!("no results after {time_limit:?}:\n{}", self.error_output())),
        };
        figures.with_context(|| load.load.title())
    }

    /// Closes the generator's input, and fails unless it then exits successfully.
    pub(crate) async fn finish(mut self) -> Result<()> {
        drop(self.process.stdin.take());
        let exit = timeout(LOAD_GRACE_PERIOD, self.process.wait()).await;
        let status = exit.context("the load generator did not exit")??;
        ensure!(status.success(), "the load generator failed:\n{}", self.error_output());
        Ok(())
    }

    fn error_output(&mut self) -> String {
        let mut errors = Vec::new();
        // Best effort: a read error only omits the output.
        let _ = self.errors.rewind().and_then(|()| self.errors.read_to_end(&mut errors));
        let tail = last_lines(&String::from_utf8_lossy(&errors));
        match self.nodes {
            Nodes::Quorate(_) => tail,
            Nodes::Peer(nodes) => format!("{tail}\n{}", nodes.logs()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::{WaitId, WaitIdOptions, waitid};

    #[test]
    fn resident_bytes_of_running_process_is_positive() {
        assert!(resident_bytes(std::process::id()).expect("this process is running") > 0);
        assert!(resident_bytes(u32::MAX).is_err());
    }

    #[test]
    fn resident_bytes_fails_for_zombie_process() {
        let mut child = Command::new("true").spawn().expect("true");
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(Pid::from_child(&child)), options).expect("the child exits");
        assert!(resident_bytes(child.id()).is_err());
        child.wait().expect("the child is reaped");
    }
}
