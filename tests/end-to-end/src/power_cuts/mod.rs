//! Cuts the power of all nodes simultaneously while clients submit commands.

mod state;

use crate::{Cluster, Settings, wait};
use quorate_client::{Client, ClientConfig, Outcome, Session};
use quorate_proto::reason;
use quorate_volatile_disk::{Loss, LostChanges, VolatileDisk};
use std::{
    io,
    ops::RangeInclusive,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::task::JoinSet;

/// Makes nodes compact their logs so often that some power cuts hit a compaction. Automatic rebuilds of
/// broken replicas are disabled, because replacing a replica would hide its data loss.
const CONFIGURATION: &str = "[timeouts]\nelection_ms = 300\nheartbeat_ms = 50\n[replicas]\nrebuild = false\n\
     [snapshots]\nentries = 50\nlog_margin_entries = 10\n";
/// The group that runs a store machine. `COUNT_GROUP` runs a memory machine.
const PAIRS_GROUP: &str = "pairs";
const COUNT_GROUP: &str = "count";
/// The group that each client writes to.
const WRITERS: [&str; 3] = [PAIRS_GROUP, PAIRS_GROUP, COUNT_GROUP];
const SESSION_TIMEOUT: Duration = Duration::from_secs(3600);
/// The deadline of one attempt to submit a command.
const ATTEMPT_DEADLINE: Duration = Duration::from_secs(5);
/// A client's maximum backoff before it retries a node that is restarting.
const BACKOFF_MAX: Duration = Duration::from_millis(50);
/// The number of a client's numbered commands (steps) that are recorded under one key.
const STEPS_PER_KEY: u64 = 100;
const KEYS_PER_QUERY: usize = 200;
/// The longest delay between starting the nodes and a power cut that is meant to interrupt their startup.
const STARTUP_CUT_DELAY_MS_MAX: u64 = 400;
/// The maximum number of further commands that each client gets acknowledged before the next power cut of
/// fully started nodes.
const STEPS_BETWEEN_CUTS_MAX: u64 = 30;
/// Before one in this many power cuts, the test fills a memtable of the state database, so that the database
/// rotates and deletes files.
const CUTS_PER_CHURN: u64 = 15;
/// Once in this many power cuts, an additional power cut interrupts a memtable flush.
const CUTS_PER_FLUSH_CUT: u64 = 6;
const CHURN_BYTES_MIN: u64 = 8 << 20;

/// The results of a series of power cuts.
#[derive(Clone, Copy, Debug, Default)]
pub struct PowerCutReport {
    /// The number of acknowledged commands, each of which was applied exactly once.
    pub acknowledged: u64,
    /// The unsynced data that the disk discarded, summed over all cuts.
    pub lost: LostChanges,
    /// The number of power cuts that were delayed until a node had recent commands only in its state
    /// database, and in neither its log nor a snapshot.
    pub after_state_sync: u64,
    /// The number of additional power cuts that interrupted a memtable flush, and in which the newest
    /// write-ahead file reached the disk before older ones.
    pub during_flush: u64,
}

/// A client that submits numbered commands, each after the previous one is acknowledged.
#[derive(Debug)]
struct Writer {
    group: &'static str,
    id: usize,
    acknowledged: AtomicU64,
    /// The reason why one of the client's commands was not applied.
    failure: OnceLock<String>,
}

impl Writer {
    fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    fn key(&self, key_index: u64) -> String {
        format!("{}-{key_index}", self.id)
    }

    fn command(&self, step: u64) -> String {
        match self.group {
            COUNT_GROUP => "add 1".to_owned(),
            // Appending the step number reveals a step that is applied twice.
            _ => format!("merge {} {step} ,", self.key(step / STEPS_PER_KEY)),
        }
    }

    async fn write(self: Arc<Self>, session: Session) {
        for step in 1.. {
            let mut command = session.command(self.command(step)).await;
            let cause = loop {
                match command.submit().await {
                    Ok(submitted) if matches!(submitted.outcome, Outcome::Reply(_)) => break None,
                    Ok(submitted) => break Some(format!("{submitted:?}")),
                    Err(error) if error.reason == reason::SESSION_EXPIRED => {
                        break Some(error.message);
                    }
                    // No node is available. Retrying is safe, because the session deduplicates the command.
                    Err(_) => {}
                }
            };
            if let Some(cause) = cause {
                // The writer stops here, so the reason is set at most once.
                let _ = self.failure.set(format!("step {step}: {cause}"));
                return;
            }
            self.acknowledged.store(step, Ordering::Relaxed);
        }
    }
}

/// A cluster on one disk whose power can be cut, with clients that write continuously.
#[derive(Debug)]
pub struct PowerCutCluster {
    // Fields are dropped in this order, so the nodes exit before their disk is unmounted.
    cluster: Cluster,
    disk: VolatileDisk,
    writers: Vec<Arc<Writer>>,
    writer_tasks: JoinSet<()>,
    cuts: u64,
}

impl PowerCutCluster {
    /// Starts `nodes` nodes and the clients.
    ///
    /// # Errors
    /// If the volatile file system cannot be mounted on this machine.
    pub async fn start(nodes: u64) -> io::Result<Self> {
        let disk = VolatileDisk::mount()?;
        let settings = Settings { nodes, configuration: CONFIGURATION.to_owned(), ..Settings::default() };
        let mut cluster = Cluster::prepare(&settings);
        for node in cluster.nodes() {
            let directory = disk.path().join(format!("node-{}", node.id()));
            node.reconfigure(
                &format!("folder = {:?}", node.data_directory()),
                &format!("folder = {directory:?}"),
            );
        }
        (1..=nodes).for_each(|node| cluster.node_mut(node).set_environment(state::environment(node, 0)));
        cluster.start_initial_nodes().unwrap_or_else(|error| panic!("{error}"));
        cluster.ready().await;
        for (group, plugin) in [(PAIRS_GROUP, "kv"), (COUNT_GROUP, "counter")] {
            cluster.upload(plugin).await;
            cluster.create(group, plugin).await;
        }
        let config =
            ClientConfig { deadline: ATTEMPT_DEADLINE, backoff_max: BACKOFF_MAX, ..ClientConfig::default() };
        let client = Client::lazy(cluster.addresses(), config).expect("addresses");
        let (mut writers, mut writer_tasks) = (Vec::new(), JoinSet::new());
        for (id, group) in WRITERS.into_iter().enumerate() {
            let session = client.open_session(&format!("test/{group}"), SESSION_TIMEOUT).await;
            let (acknowledged, failure) = (AtomicU64::new(0), OnceLock::new());
            let writer = Arc::new(Writer { group, id, acknowledged, failure });
            writer_tasks.spawn(writer.clone().write(session.expect("the session opens")));
            writers.push(writer);
        }
        let started = Self { cluster, disk, writers, writer_tasks, cuts: 0 };
        // Make the compiled plugins durable, as they are on any node that has run for a minute. The node does
        // not sync them, and recompiling would take longer than everything else between two cuts.
        started.wait_for_progress(1).await;
        started.disk.sync();
        Ok(started)
    }

    /// Makes the disk acknowledge all further syncs without performing them.
    pub fn ignore_syncs(&self) {
        self.disk.ignore_syncs();
    }

    /// Waits until each client has had `steps` more commands acknowledged.
    ///
    /// # Panics
    /// If a command is refused.
    pub async fn wait_for_progress(&self, steps: u64) {
        for writer in &self.writers {
            let before = writer.acknowledged();
            wait::until("clients make progress", || async {
                if let Some(cause) = writer.failure.get() {
                    panic!("{} of client {}: {cause}", writer.group, writer.id);
                }
                let now = writer.acknowledged();
                if now >= before + steps { Ok(()) } else { Err(format!("{now} after {before}")) }
            })
            .await;
        }
    }

    /// Cuts the power of all nodes simultaneously, and restarts them on the data that survived.
    ///
    /// # Panics
    /// If the disk cannot be mounted again.
    pub fn cut_power(&mut self, loss: Loss) -> LostChanges {
        self.disk.cut_power();
        let nodes = self.cluster.nodes().len() as u64;
        (1..=nodes).for_each(|node| self.cluster.node_mut(node).kill());
        let lost = self.disk.restore_power(loss).expect("the disk can be remounted");
        self.cuts += 1;
        for id in 1..=nodes {
            let node = self.cluster.node_mut(id);
            node.set_environment(state::environment(id, self.cuts));
            node.start();
        }
        lost
    }

    /// Waits until all nodes have started.
    pub async fn ready(&self) {
        self.cluster.ready().await;
    }

    /// Checks the state against the acknowledged commands: all of them if `full_history` is set, and
    /// otherwise only recent ones.
    ///
    /// # Errors
    /// If a command is missing or was applied twice.
    pub async fn check(&self, full_history: bool) -> Result<(), String> {
        for writer in &self.writers {
            let acknowledged = writer.acknowledged();
            let last = acknowledged / STEPS_PER_KEY;
            let first = if full_history { 0 } else { last.saturating_sub(1) };
            let applied: u64 = match writer.group {
                COUNT_GROUP => self.cluster.query_reply(COUNT_GROUP, "get").await.parse().expect("a number"),
                _ => self.last_step(writer, first..=last + 1).await?,
            };
            // One more command may be in flight.
            if !(acknowledged..=writer.acknowledged() + 1).contains(&applied) {
                return Err(format!(
                    "{acknowledged} commands of client {} were acknowledged, but {applied} were applied",
                    writer.id
                ));
            }
        }
        Ok(())
    }

    /// Returns the number of the writer's last command that is recorded under these keys, or an error if an
    /// earlier command is missing or out of order.
    async fn last_step(&self, writer: &Writer, key_indexes: RangeInclusive<u64>) -> Result<u64, String> {
        // Steps are counted from 1.
        let mut last = (key_indexes.start() * STEPS_PER_KEY).saturating_sub(1);
        let keys: Vec<String> = key_indexes.map(|key_index| writer.key(key_index)).collect();
        for keys in keys.chunks(KEYS_PER_QUERY) {
            let answer =
                self.cluster.query_reply(PAIRS_GROUP, &format!("multi-get {}", keys.join(" "))).await;
            for line in answer.lines() {
                let (key, steps) = line.split_once(' ').unwrap_or((line, ""));
                for step in steps.split(',').filter(|step| !step.is_empty()) {
                    if step.parse() != Ok(last + 1) {
                        return Err(format!("under {key}, step {step} follows step {last}"));
                    }
                    last += 1;
                }
            }
        }
        Ok(last)
    }
}

/// Cuts the power of `nodes` nodes `cuts` times, at moments that derive from `seed`, including during
/// startup. Calls `on_cut` after each cut.
///
/// # Errors
/// If the volatile file system cannot be mounted on this machine.
///
/// # Panics
/// If a node or a replica does not restart, or an acknowledged command is lost or applied twice.
pub async fn rounds(
    nodes: u64,
    cuts: u64,
    seed: u64,
    mut on_cut: impl FnMut(u64),
) -> io::Result<PowerCutReport> {
    let mut cluster = PowerCutCluster::start(nodes).await?;
    let mut report = PowerCutReport::default();
    let mut random = seed;
    for cut in 1..=cuts {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let cut_seed = random >> 33;
        if cut > 1 && cut_seed.is_multiple_of(4) {
            tokio::time::sleep(Duration::from_millis(cut_seed / 4 % STARTUP_CUT_DELAY_MS_MAX)).await;
        } else {
            cluster.ready().await;
            cluster
                .check_replicas()
                .await
                .unwrap_or_else(|cause| panic!("seed {seed}, before cut {cut}: {cause}"));
            if cut.is_multiple_of(CUTS_PER_CHURN) {
                cluster.churn(CHURN_BYTES_MIN + cut_seed % CHURN_BYTES_MIN).await;
            }
            if cut % CUTS_PER_FLUSH_CUT == 2 && cluster.cut_during_flush().await {
                report.during_flush += 1;
                let checked = cluster.check_replicas().await;
                checked.unwrap_or_else(|cause| panic!("seed {seed}, before cut {cut}: {cause}"));
            }
            if cut % 2 == 1 {
                report.after_state_sync += u64::from(cluster.await_compaction_without_snapshot().await);
            }
            cluster.wait_for_progress(1 + cut_seed / 4 % STEPS_BETWEEN_CUTS_MAX).await;
            let checked = cluster.check(false).await;
            checked.unwrap_or_else(|cause| panic!("seed {seed}, before cut {cut}: {cause}"));
        }
        let lost = cluster.cut_power(Loss::Seeded(cut_seed));
        report.lost.pages += lost.pages;
        report.lost.directory_changes += lost.directory_changes;
        on_cut(cut);
    }
    cluster.ready().await;
    cluster.check_replicas().await.unwrap_or_else(|cause| panic!("seed {seed}, after {cuts} cuts: {cause}"));
    cluster.wait_for_progress(1).await;
    cluster.check(true).await.unwrap_or_else(|cause| panic!("seed {seed}, after {cuts} cuts: {cause}"));
    cluster.writer_tasks.shutdown().await;
    for group in [PAIRS_GROUP, COUNT_GROUP] {
        cluster.cluster.assert_replicas_converge(group).await;
    }
    report.acknowledged = cluster.writers.iter().map(|writer| writer.acknowledged()).sum();
    Ok(report)
}
