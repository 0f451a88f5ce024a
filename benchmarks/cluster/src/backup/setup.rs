//! Sets up the node, its state and the archive, and runs and measures `quorate backup`.

use crate::{figures::log_progress, large_state, process};
use futures::{StreamExt, stream};
use quorate_client::{Client, ClientConfig, Outcome};
use quorate_end_to_end::{BackgroundProcess, Cluster, Settings, binary, memory, quorate_in, wait};
use std::{
    fs,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

pub(super) const GROUP: &str = "test/pairs";

const BATCHES_IN_FLIGHT: usize = 8;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);
/// The node counts as idle when it uses less than a tenth of a core for this long.
const IDLE_WINDOW: Duration = Duration::from_millis(500);
const OPERATION_TIME_MAX: Duration = Duration::from_secs(3600);

/// The node's rate limit for exports.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum RateLimit {
    Default,
    Off,
}

/// The time and memory that one `quorate backup` command used.
pub(super) struct Usage {
    pub(super) time: Duration,
    /// The largest sampled growth of the node's resident memory.
    pub(super) node_bytes: u64,
    /// The client's peak resident memory.
    pub(super) client_bytes: u64,
}

pub(super) struct Setup {
    pub(super) cluster: Cluster,
    pub(super) client: Client,
    pub(super) state_bytes: u64,
    value_bytes: usize,
}

impl Setup {
    pub(super) async fn start(state_bytes: u64, value_bytes: usize) -> Self {
        let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
        cluster.upload("kv").await;
        cluster.create("pairs", "kv").await;
        let key = quorate_in(cluster.directory(), "", &["backup", "key", "create", "backup.key"], "");
        assert_eq!(key.code, 0, "{key:?}");
        let config = ClientConfig { deadline: wait::WAIT_TIMEOUT, ..ClientConfig::default() };
        let client = cluster.client(config).expect("a valid address");
        let setup = Self { cluster, client, state_bytes, value_bytes };
        setup.write(0, large_state::values(state_bytes)).await;
        setup
    }

    /// Overwrites adjacent values in the middle of the key space.
    pub(super) async fn change_one_percent(&self) {
        let bytes = (self.state_bytes / 100).next_multiple_of(large_state::VALUE_BYTES);
        let blocks = large_state::values(bytes).map(|block| block.to_ascii_uppercase());
        self.write(self.state_bytes / large_state::VALUE_BYTES / 2, blocks).await;
    }

    /// Splits each block into values, and writes them with one command.
    async fn write(&self, first_block: u64, blocks: impl Iterator<Item = String>) {
        let write = async |(number, block): (u64, String)| {
            let values = block.as_bytes().chunks(self.value_bytes).map(String::from_utf8_lossy).enumerate();
            let puts: Vec<_> =
                values.map(|(part, value)| format!("put key-{number:08}-{part:04} {value}")).collect();
            let submitted = self.client.submit(GROUP, format!("batch {}", puts.join(" ; "))).await;
            let outcome = submitted.expect("the command is acknowledged").outcome;
            assert!(matches!(outcome, Outcome::Reply(_)), "{outcome:?}");
        };
        stream::iter((first_block..).zip(blocks))
            .map(write)
            .buffer_unordered(BATCHES_IN_FLIGHT)
            .count()
            .await;
    }

    /// Restarts the node and waits for its compactions. Memory left over from earlier work would hide new allocations.
    pub(super) async fn restart(&mut self, limit: RateLimit) {
        let node = self.cluster.node_mut(1);
        node.terminate();
        let unlimited = ("QUORATE_CONFIG_BACKUPS__EXPORT_BYTES_PER_SECOND_MAX", "0".into());
        node.set_environment((limit == RateLimit::Off).then_some(unlimited));
        node.start();
        self.cluster.ready().await;
        self.cluster.query_reply("pairs", "leaders").await;
        wait::until("the node is idle", async || {
            let before = process::cpu_time(self.node());
            tokio::time::sleep(IDLE_WINDOW).await;
            let used = process::cpu_time(self.node()) - before;
            if used < IDLE_WINDOW / 10 { Ok(()) } else { Err(format!("it used {used:?}")) }
        })
        .await;
    }

    /// Starts `quorate backup` with these space-separated arguments.
    pub(super) fn spawn(&self, arguments: &str) -> BackgroundProcess {
        let mut command = Command::new(binary());
        command.arg("backup").args(arguments.split_whitespace()).args(["--key-file", "backup.key"]);
        command.env("QUORATE_SERVER", self.cluster.node(1).address()).current_dir(self.cluster.directory());
        BackgroundProcess::spawn(&mut command, self.cluster.directory())
    }

    /// Runs `quorate backup`, which must succeed.
    pub(super) async fn measure(&self, arguments: &str) -> Usage {
        log_progress(&format!("quorate backup {arguments}"));
        let before = memory::resident_bytes(self.node());
        let (mut node_peak, mut client_bytes) = (before, 0);
        let started = Instant::now();
        let mut client = self.spawn(arguments);
        while client.is_running() {
            assert!(started.elapsed() < OPERATION_TIME_MAX, "the command hangs: {}", client.log());
            node_peak = node_peak.max(memory::resident_bytes(self.node()));
            client_bytes = memory::peak_bytes_if_running(client.id()).unwrap_or(client_bytes);
            tokio::time::sleep(SAMPLE_INTERVAL).await;
        }
        let time = started.elapsed();
        let output = client.finish().await;
        assert_eq!(output.code, 0, "{output:?}");
        Usage { time, node_bytes: node_peak - before, client_bytes }
    }

    /// Restores a copy of the group, compares its first and last pair, and deletes it.
    pub(super) async fn restore(&mut self, options: &str) -> Usage {
        self.restart(RateLimit::Off).await;
        let usage =
            self.measure(&format!("restore archive {GROUP} --as test/copy --scratch . {options}")).await;
        for query in ["scan key- 1", "reverse-scan key- 1"] {
            let is_equal = self.cluster.query_reply("copy", query).await
                == self.cluster.query_reply("pairs", query).await;
            assert!(is_equal, "the restored group answers `{query}` differently");
        }
        let deleted = self.cluster.quorate(&["group", "delete", "test/copy", "--purge"]);
        assert_eq!(deleted.code, 0, "{deleted:?}");
        usage
    }

    pub(super) fn archive_bytes(&self) -> u64 {
        bytes_under(&self.cluster.directory().join("archive"))
    }

    fn node(&self) -> u32 {
        self.cluster.node(1).process().expect("the node is running")
    }
}

fn bytes_under(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| bytes_under(&entry.path())).sum(),
        Err(_) => path.metadata().expect("the file exists").len(),
    }
}
