//! A control process that uses as much CPU and disk as the nodes do for the noisy neighbor. Its effect on the
//! measured tenant is a lower bound, which no scheduling within a node can avoid.

use crate::process::{cpu_time, written_bytes};
use clap::Args;
use quorate_end_to_end::{Cluster, Node, plain_http::send_request};
use std::{
    env,
    fs::File,
    io::{Seek, Write},
    path::PathBuf,
    process::{Child, Command},
    thread,
    time::{Duration, Instant},
};

/// The metric series that counts a node's log syncs.
const SYNC_COUNT_SERIES: &str = "quorate_hop_duration_seconds_count{hop=\"disk\"}";
/// The file size at which writing wraps around to the start.
const FILE_BYTES_MAX: u64 = 256 << 20;
/// The period of the cycle of spinning and sleeping.
const PERIOD: Duration = Duration::from_millis(5);

#[derive(Args)]
pub(crate) struct Arguments {
    /// File to write to
    #[arg(long)]
    file: PathBuf,
    /// Fraction of a CPU core to use
    #[arg(long)]
    cores: f64,
    /// Synced writes per second
    #[arg(long)]
    syncs: f64,
    /// Bytes per write
    #[arg(long)]
    bytes: usize,
}

/// The cumulative resource usage of all nodes of a cluster since they started.
pub(super) struct ClusterUsage {
    sampled_at: Instant,
    cpu: Duration,
    syncs: f64,
    bytes: u64,
}

/// Resource usage per second.
#[derive(Clone, Copy)]
pub(super) struct UsageRate {
    cores: f64,
    syncs: f64,
    bytes: f64,
}

impl ClusterUsage {
    pub(super) async fn sample(cluster: &Cluster) -> Self {
        let processes: Vec<u32> = cluster.nodes().iter().filter_map(Node::process).collect();
        let mut syncs = 0.0;
        for address in cluster.addresses() {
            let page = send_request(&address, "GET /metrics", "", b"").await.body;
            let line = page
                .lines()
                .find_map(|line| line.strip_prefix(SYNC_COUNT_SERIES))
                .expect("the node exports its sync count");
            syncs += line.trim().parse::<f64>().expect("a number");
        }
        Self {
            sampled_at: Instant::now(),
            cpu: processes.iter().copied().map(cpu_time).sum(),
            syncs,
            bytes: processes.iter().copied().map(written_bytes).sum(),
        }
    }

    /// Returns the usage per second between `before` and this sample.
    pub(super) fn since(&self, before: &Self) -> UsageRate {
        let seconds = (self.sampled_at - before.sampled_at).as_secs_f64();
        UsageRate {
            cores: (self.cpu - before.cpu).as_secs_f64() / seconds,
            syncs: (self.syncs - before.syncs) / seconds,
            bytes: (self.bytes - before.bytes) as f64 / seconds,
        }
    }
}

impl UsageRate {
    /// Returns the usage in excess of `baseline`, clamped at zero.
    pub(super) fn excess_over(self, baseline: Self) -> Self {
        Self {
            cores: (self.cores - baseline.cores).max(0.0),
            syncs: (self.syncs - baseline.syncs).max(0.0),
            bytes: (self.bytes - baseline.bytes).max(0.0),
        }
    }

    /// Spawns one process per node. Together they consume resources at this rate.
    pub(super) fn spawn_imitators(self, cluster: &Cluster) -> Vec<Child> {
        let nodes = cluster.nodes().len();
        // Sync at least once per second. Nodes that never sync write little anyway.
        let syncs = (self.syncs / nodes as f64).max(1.0);
        let bytes = self.bytes / nodes as f64 / syncs;
        let spawn = |number: usize| {
            let mut command = Command::new(env::current_exe().expect("the path of this program"));
            command.arg("neighbour-program").arg("--file");
            command.arg(cluster.directory().join(format!("program-{number}")));
            command.arg("--cores").arg((self.cores / nodes as f64).to_string());
            command.arg("--syncs").arg(syncs.to_string()).arg("--bytes").arg(format!("{bytes:.0}"));
            command.spawn().expect("the process starts")
        };
        (0..nodes).map(spawn).collect()
    }
}

/// Consumes CPU and disk at the given rates until the process is killed.
pub(crate) fn run(arguments: &Arguments) {
    let cores = arguments.cores;
    thread::spawn(move || {
        loop {
            let start = Instant::now();
            while start.elapsed() < PERIOD.mul_f64(cores.clamp(0.0, 1.0)) {
                std::hint::spin_loop();
            }
            thread::sleep(PERIOD.saturating_sub(start.elapsed()));
        }
    });
    let mut file = File::create(&arguments.file).expect("the file is created");
    let syncs = arguments.syncs;
    let chunk = vec![7; arguments.bytes];
    let (start, mut written) = (Instant::now(), 0_u32);
    loop {
        if file.stream_position().expect("the file is seekable") > FILE_BYTES_MAX {
            file.rewind().expect("the file is seekable");
        }
        file.write_all(&chunk).and_then(|()| file.sync_data()).expect("the chunk is written and synced");
        written += 1;
        thread::sleep(Duration::from_secs_f64(f64::from(written) / syncs).saturating_sub(start.elapsed()));
    }
}
