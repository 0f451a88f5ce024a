//! Submits commands sequentially, and concurrently probes the resources that they share: the disk and the CPU
//! cores.

use crate::{
    figures::{percentile, ratio},
    process,
};
use quorate_client::Client;
use std::{
    fs::File,
    io::Write,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// The size of each synced write of the disk probe.
const SYNCED_BYTES: usize = 512;
/// The delay between two synced writes, long enough that the probe adds no significant load.
const SYNC_INTERVAL: Duration = Duration::from_millis(10);
/// How long the scheduling probe sleeps before it measures its wake-up delay.
const PROBE_SLEEP: Duration = Duration::from_millis(2);

/// A running load: one client that submits small commands sequentially, and the two probes.
pub(crate) struct Load {
    stop: Arc<AtomicBool>,
    commands: tokio::task::JoinHandle<Vec<Duration>>,
    syncs: JoinHandle<Vec<Duration>>,
    wakeup_delays: JoinHandle<Vec<Duration>>,
    processes: Vec<u32>,
    cpu_at_start: Vec<Duration>,
    started: Instant,
}

/// The measurements of a finished `Load`.
pub(crate) struct Measurements {
    /// The latency of each command.
    pub(crate) commands: Vec<Duration>,
    /// The latency of each small synced write.
    pub(super) syncs: Vec<Duration>,
    /// How much longer than requested each sleep of the scheduling probe lasted.
    pub(super) wakeup_delays: Vec<Duration>,
    /// The average number of cores that each node used, formatted for output.
    pub(super) cores: Vec<String>,
}

impl Measurements {
    pub(crate) fn p99(&self) -> Duration {
        percentile(&self.commands, 99)
    }
}

impl Load {
    pub(crate) fn start(client: &Client, directory: &Path, processes: &[u32]) -> Self {
        let stop = Arc::<AtomicBool>::default();
        let (client, stopped) = (client.clone(), stop.clone());
        let commands = tokio::spawn(async move {
            let mut times = Vec::new();
            while !stopped.load(Ordering::Relaxed) {
                let sent = Instant::now();
                client.submit("test/pairs", "put small value").await.expect("acknowledged");
                times.push(sent.elapsed());
            }
            times
        });
        let mut file = File::create(directory.join("synced")).expect("the probe file is created");
        let sync = move || {
            let started = Instant::now();
            file.write_all(&[7; SYNCED_BYTES])
                .and_then(|()| file.sync_data())
                .expect("the probe write succeeds");
            let elapsed = started.elapsed();
            thread::sleep(SYNC_INTERVAL);
            elapsed
        };
        let sleep_probe = || {
            let started = Instant::now();
            thread::sleep(PROBE_SLEEP);
            started.elapsed().saturating_sub(PROBE_SLEEP)
        };
        let (syncs, wakeup_delays) = (spawn_probe(&stop, sync), spawn_probe(&stop, sleep_probe));
        let processes = processes.to_vec();
        let cpu_at_start = processes.iter().map(|process| process::cpu_time(*process)).collect();
        Self { stop, commands, syncs, wakeup_delays, processes, cpu_at_start, started: Instant::now() }
    }

    pub(crate) async fn finish(self) -> Measurements {
        self.stop.store(true, Ordering::Relaxed);
        let elapsed = self.started.elapsed();
        let used = |(process, before): (&u32, &Duration)| process::cpu_time(*process).saturating_sub(*before);
        let cores = self.processes.iter().zip(&self.cpu_at_start).map(used);
        let cores = cores.map(|used| format!("{:.2}", ratio(used, elapsed))).collect();
        Measurements {
            commands: self.commands.await.expect("the command task does not panic"),
            syncs: self.syncs.join().expect("the disk probe does not panic"),
            wakeup_delays: self.wakeup_delays.join().expect("the scheduling probe does not panic"),
            cores,
        }
    }
}

/// Calls `work` repeatedly on a new thread until `stop` is set. The thread returns all results.
fn spawn_probe(
    stop: &Arc<AtomicBool>,
    mut work: impl FnMut() -> Duration + Send + 'static,
) -> JoinHandle<Vec<Duration>> {
    let stop = stop.clone();
    thread::spawn(move || {
        let mut times = Vec::new();
        while !stop.load(Ordering::Relaxed) {
            times.push(work());
        }
        times
    })
}
