//! Runs nodes on a copy of the data directories that a released version wrote.

use super::archive::{self, Release};
use quorate_end_to_end::{Output, ShiftedClock, binary, quorate_in, run_in, wait};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::{self, File},
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};
use tempfile::TempDir;
use tokio::sync::{Mutex, MutexGuard};

/// The listen addresses in the configuration files of the released data directories.
pub(crate) const ADDRESSES: [&str; 3] = ["127.0.0.1:27311", "127.0.0.1:27312", "127.0.0.1:27313"];
/// Gives one test at a time the use of `ADDRESSES` under `cargo test`. With nextest, a test group does the
/// same.
static ADDRESSES_IN_USE: Mutex<()> = Mutex::const_new(());

/// The index of each replica's newest snapshot, by node ID and group ID.
pub(crate) type Snapshots = BTreeMap<(u64, u64), u64>;

/// An unpacked copy of a release's data directories, and the nodes that run on it.
pub(crate) struct ReleasedCluster {
    directory: TempDir,
    clock: ShiftedClock,
    /// The binary that nodes are started with.
    pub(crate) binary: PathBuf,
    nodes: Vec<Child>,
    _addresses: MutexGuard<'static, ()>,
}

fn parse_number(text: &str) -> u64 {
    text.parse().expect("a number")
}

/// Returns the names of a directory's entries, or an empty list if the directory does not exist.
fn entry_names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    entries.map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned()).collect()
}

/// Returns the cluster ID in a data directory's identity file, if it has one.
pub(crate) fn cluster_id(data: &Path) -> Option<String> {
    let identity =
        fs::read_to_string(data.join("identity")).expect("every data directory has an identity file");
    identity.lines().find_map(|line| Some(line.strip_prefix("cluster-id = ")?.to_owned()))
}

impl ReleasedCluster {
    /// Waits until no other test uses the addresses, and then unpacks a copy of the release's archive.
    pub(crate) async fn unpack(release: Release) -> Self {
        let addresses = ADDRESSES_IN_USE.lock().await;
        for address in ADDRESSES {
            // The same tests may be using the addresses from another checkout.
            let description = format!("the address {address} of the released configurations is free");
            let in_use = |error| format!("another process is using it: {error}");
            wait::until(&description, || async { TcpListener::bind(address).map(drop).map_err(in_use) })
                .await;
        }
        let directory = archive::unpack(release);
        let clock = ShiftedClock::compile(directory.path());
        Self { directory, clock, binary: binary(), nodes: Vec::new(), _addresses: addresses }
    }

    /// The directory into which the archive was unpacked.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    fn node_directory(&self, cluster: &str, node_id: usize) -> PathBuf {
        self.directory.path().join(format!("{cluster}/n{node_id}"))
    }

    /// Returns the cluster ID in each data directory of `cluster`, which is `one` or `three`.
    pub(crate) fn cluster_ids(&self, cluster: &str) -> Vec<Option<String>> {
        let directories =
            (1..=ADDRESSES.len()).map(|node| self.node_directory(cluster, node)).filter(|node| node.is_dir());
        directories.map(|node| cluster_id(&node.join("data"))).collect()
    }

    /// Returns the newest snapshots in the data directories of `cluster`, which is `one` or `three`.
    pub(crate) fn snapshots(&self, cluster: &str) -> Snapshots {
        let mut newest = Snapshots::new();
        for node in 1..=ADDRESSES.len() {
            let directory = self.node_directory(cluster, node).join("data/snapshots");
            for group in entry_names(&directory) {
                for snapshot in entry_names(&directory.join(&group)) {
                    let (index, _) =
                        snapshot.split_once('-').expect("a snapshot's name has an index and a term");
                    let newest_index = newest.entry((node as u64, parse_number(&group))).or_default();
                    *newest_index = parse_number(index).max(*newest_index);
                }
            }
        }
        newest
    }

    /// Starts one node of `cluster`, with the environment variables that shift its clock.
    fn spawn(&self, cluster: &str, node_id: usize, clock: &[(&str, OsString)]) -> Child {
        let directory = self.node_directory(cluster, node_id);
        let log = File::options()
            .create(true)
            .append(true)
            .open(directory.join("log"))
            .expect("the log file opens");
        let mut node = Command::new(&self.binary);
        // The node stops when its standard input closes, so it cannot outlive this process.
        node.args(["serve", "--stop-with-input", "--config"]).arg(directory.join("node.toml"));
        node.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log);
        node.envs(clock.iter().cloned());
        node.spawn().expect("the binary can be started")
    }

    /// Starts all nodes of `cluster` (`one` or `three`) with their clocks at `time_ms`, and waits until each
    /// group has a leader.
    pub(crate) async fn start(&mut self, cluster: &str, time_ms: u64) {
        let existing =
            (1..=ADDRESSES.len()).filter(|node_id| self.node_directory(cluster, *node_id).is_dir());
        let clock = self.clock.starting_at(time_ms);
        self.nodes = existing.map(|node_id| self.spawn(cluster, node_id, &clock)).collect();
        // The nodes compile a dozen plugins at a low priority, so each group gets the whole timeout.
        let mut leaderless = usize::MAX;
        while leaderless > 0 {
            leaderless = wait::until("another group has a leader", || async {
                let listed = self.quorate(&["--output", "json", "group", "list"]);
                if listed.code != 0 {
                    return Err(listed.stderr);
                }
                let groups = listed.json()["groups"].as_array().cloned().unwrap_or_default();
                let has_leader =
                    |group: &&Value| group["leader_node"].is_u64() || group["sharding"].is_object();
                let left = groups.len() - groups.iter().filter(has_leader).count();
                if !groups.is_empty() && left < leaderless { Ok(left) } else { Err(listed.stdout) }
            })
            .await;
        }
    }

    /// The addresses of the running nodes.
    pub(crate) fn addresses(&self) -> &'static [&'static str] {
        &ADDRESSES[..self.nodes.len()]
    }

    /// Runs `quorate` against the running nodes, in the directory of the unpacked archive.
    pub(crate) fn quorate(&self, arguments: &[&str]) -> Output {
        self.quorate_with_input(arguments, "")
    }

    /// Like [`quorate`](Self::quorate), with `input` on the command's standard input.
    pub(crate) fn quorate_with_input(&self, arguments: &[&str], input: &str) -> Output {
        quorate_in(self.directory.path(), &self.addresses().join(","), arguments, input)
    }

    /// Runs `quorate` or `quorate-nacos` in the directory of the first node of `one` or `three`.
    pub(crate) fn run_in_node(&self, cluster: &str, program: &str, arguments: &[String]) -> Output {
        let program = binary().with_file_name(program);
        run_in(&program, &self.node_directory(cluster, 1), &self.addresses().join(","), arguments, "")
    }

    /// Runs `quorate` against one node.
    pub(crate) fn quorate_at(&self, address: &str, arguments: &[&str]) -> Output {
        quorate_in(self.directory.path(), address, arguments, "")
    }

    /// Stops all nodes except the first `count` with SIGTERM, and asserts that they exit cleanly.
    pub(crate) fn stop_all_but_first(&mut self, count: usize) {
        let mut stopped = self.nodes.split_off(count);
        for node in &stopped {
            let process = node.id().to_string();
            let kill_status = Command::new("kill").args(["-TERM", &process]).status().expect("kill runs");
            assert!(kill_status.success(), "SIGTERM could not be sent");
        }
        for node in &mut stopped {
            let status = node.wait().expect("the node exits");
            assert!(status.success(), "a node exited with {status}");
        }
    }
}

impl Drop for ReleasedCluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            // No process may outlive the test, whether it passed or failed.
            let _ = node.kill();
            let _ = node.wait();
        }
        if std::thread::panicking() {
            print_logs(self.directory.path());
        }
    }
}

/// Prints the logs of the nodes that were started, to help diagnose a failed test.
#[expect(clippy::print_stderr, reason = "diagnostics for a failed test")]
fn print_logs(directory: &Path) {
    for node in ["one/n1", "three/n1", "three/n2", "three/n3"] {
        if let Ok(log) = fs::read_to_string(directory.join(node).join("log")) {
            eprintln!("---- {node}\n{log}");
        }
    }
}
