//! Cuts the power of all nodes simultaneously while clients submit commands.

mod state;

use crate::{Cluster, Settings, wait};
use quorate_client::{Client, ClientConfig, Outcome, Session};
use quorate_proto::reason;
use quorate_volatile_disk::{Loss, Lost, VolatileDisk};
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

/// Compacts logs so often that the power also fails during compaction. Rebuilds are disabled, because
/// replacing a replica would hide its data loss.
const CONFIGURATION: &str = "[timeouts]\nelection_ms = 300\nheartbeat_ms = 50\n[replicas]\nrebuild = false\n\
     [snapshots]\nentries = 50\nlog_margin_entries = 10\n";
/// The group that runs a store machine. `COUNT_GROUP` runs a memory machine.
const PAIRS: &str = "pairs";
const COUNT: &str = "count";
/// The group that each client writes to.
const WRITERS: [&str; 3] = [PAIRS, PAIRS, COUNT];
const SESSION_TIMEOUT: Duration = Duration::from_secs(3600);
/// The deadline of one attempt to submit a command.
const ATTEMPT: Duration = Duration::from_secs(5);
/// A client's maximum backoff before it retries a node that is restarting.
const WAIT_MAX: Duration = Duration::from_millis(50);
/// The number of steps that are recorded under one key.
const STEPS_PER_KEY: u64 = 100;
const KEYS_ASKED: usize = 200;
/// The maximum time that a node has had to start, when the power is cut during startup.
const STARTING_MS_MAX: u64 = 400;
/// The maximum number of further commands per client before the power of running nodes is cut.
const STEPS_BETWEEN_MAX: u64 = 30;
/// Once in this many cuts, the state database first fills a memtable, so that it rotates and deletes files.
const CUTS_PER_CHURN: u64 = 15;
/// Once in this many cuts, an additional cut interrupts a memtable flush.
const CUTS_PER_FLUSH_CUT: u64 = 6;
const CHURN_BYTES_MIN: u64 = 8 << 20;

/// The results of a series of power cuts.
#[derive(Clone, Copy, Debug, Default)]
pub struct PowerCuts {
    /// The number of acknowledged commands, each of which was applied exactly once.
    pub acknowledged: u64,
    /// The unsynced data that the disk discarded, summed over all cuts.
    pub lost: Lost,
    /// Cuts that waited until a node had recent commands in neither its log nor a snapshot, only in its state database.
    pub after_state_sync: u64,
    /// Additional cuts that interrupted a memtable flush, and reordered the write-ahead files.
    pub during_flush: u64,
}

/// A client that submits numbered commands, each after the previous one is acknowledged.
#[derive(Debug)]
struct Writer {
    group: &'static str,
    number: usize,
    acknowledged: AtomicU64,
    /// The reason why one of the client's commands was not applied.
    refused: OnceLock<String>,
}

impl Writer {
    fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    fn key(&self, place: u64) -> String {
        format!("{}-{place}", self.number)
    }

    fn command(&self, step: u64) -> String {
        match self.group {
            COUNT => "add 1".to_owned(),
            // Appending the step number reveals a step that is applied twice.
            _ => format!("merge {} {step} ,", self.key(step / STEPS_PER_KEY)),
        }
    }

    async fn write(self: Arc<Self>, session: Session) {
        for step in 1.. {
            let mut command = session.command(self.command(step)).await;
            let why = loop {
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
            if let Some(why) = why {
                // The writer stops here, so the reason is set at most once.
                let _ = self.refused.set(format!("step {step}: {why}"));
                return;
            }
            self.acknowledged.store(step, Ordering::Relaxed);
        }
    }
}

/// A cluster on one disk whose power can be cut, with clients that write continuously.
#[derive(Debug)]
pub struct PoweredCluster {
    // Fields are dropped in this order, so the nodes exit before their disk is unmounted.
    cluster: Cluster,
    disk: VolatileDisk,
    writers: Vec<Arc<Writer>>,
    writing: JoinSet<()>,
    cuts: u64,
}

impl PoweredCluster {
    /// Starts `nodes` nodes and the clients.
    ///
    /// # Errors
    /// If the volatile file system cannot be mounted on this machine.
    pub async fn start(nodes: u64) -> io::Result<Self> {
        let disk = VolatileDisk::mount()?;
        let settings = Settings { nodes, configuration: CONFIGURATION.to_owned(), ..Settings::default() };
        let mut cluster = Cluster::prepare(&settings);
        for node in cluster.nodes() {
            let folder = disk.path().join(format!("node-{}", node.id()));
            node.reconfigure(&format!("folder = {:?}", node.data_directory()), &format!("folder = {folder:?}"));
        }
        (1..=nodes).for_each(|node| cluster.node_mut(node).set_environment(state::environment(node, 0)));
        cluster.start_initial_nodes().unwrap_or_else(|error| panic!("{error}"));
        cluster.ready().await;
        for (group, plugin) in [(PAIRS, "kv"), (COUNT, "counter")] {
            cluster.upload(plugin).await;
            cluster.create(group, plugin).await;
        }
        let config = ClientConfig { deadline: ATTEMPT, backoff_max: WAIT_MAX, ..ClientConfig::default() };
        let client = Client::lazy(cluster.addresses(), config).expect("addresses");
        let (mut writers, mut writing) = (Vec::new(), JoinSet::new());
        for (number, group) in WRITERS.into_iter().enumerate() {
            let session = client.open_session(&format!("test/{group}"), SESSION_TIMEOUT).await;
            let (acknowledged, refused) = (AtomicU64::new(0), OnceLock::new());
            let writer = Arc::new(Writer { group, number, acknowledged, refused });
            writing.spawn(writer.clone().write(session.expect("the session opens")));
            writers.push(writer);
        }
        let started = Self { cluster, disk, writers, writing, cuts: 0 };
        // Make the compiled plugins durable, as they are on any node that has run for a minute. The node does
        // not sync them, and recompiling would take longer than everything else between two cuts.
        started.progress(1).await;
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
    pub async fn progress(&self, steps: u64) {
        for writer in &self.writers {
            let before = writer.acknowledged();
            wait::until("clients make progress", || async {
                if let Some(why) = writer.refused.get() {
                    panic!("{} of client {}: {why}", writer.group, writer.number);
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
    pub fn cut(&mut self, loss: Loss) -> Lost {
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
    pub async fn check(&self, ever: bool) -> Result<(), String> {
        for writer in &self.writers {
            let acknowledged = writer.acknowledged();
            let last = acknowledged / STEPS_PER_KEY;
            let first = if ever { 0 } else { last.saturating_sub(1) };
            let there: u64 = match writer.group {
                COUNT => self.cluster.query_reply(COUNT, "get").await.parse().expect("a number"),
                _ => self.last_step(writer, first..=last + 1).await?,
            };
            // One more command may be in flight.
            if !(acknowledged..=writer.acknowledged() + 1).contains(&there) {
                return Err(format!(
                    "{acknowledged} commands of client {} were acknowledged, and {there} are there",
                    writer.number
                ));
            }
        }
        Ok(())
    }

    /// Returns the last step recorded under these keys, or an error if an earlier step is missing or out of
    /// order.
    async fn last_step(&self, writer: &Writer, places: RangeInclusive<u64>) -> Result<u64, String> {
        // Steps are counted from 1.
        let mut last = (places.start() * STEPS_PER_KEY).saturating_sub(1);
        let keys: Vec<String> = places.map(|place| writer.key(place)).collect();
        for keys in keys.chunks(KEYS_ASKED) {
            let answer = self.cluster.query_reply(PAIRS, &format!("multi-get {}", keys.join(" "))).await;
            for line in answer.lines() {
                let (key, steps) = line.split_once(' ').unwrap_or((line, ""));
                for step in steps.split(',').filter(|step| !step.is_empty()) {
                    if step.parse() != Ok(last + 1) {
                        return Err(format!("under {key}, step {step} comes behind step {last}"));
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
pub async fn rounds(nodes: u64, cuts: u64, seed: u64, mut heard: impl FnMut(u64)) -> io::Result<PowerCuts> {
    let mut cluster = PoweredCluster::start(nodes).await?;
    let mut done = PowerCuts::default();
    let mut random = seed;
    for cut in 1..=cuts {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let drawn = random >> 33;
        if cut > 1 && drawn.is_multiple_of(4) {
            tokio::time::sleep(Duration::from_millis(drawn / 4 % STARTING_MS_MAX)).await;
        } else {
            cluster.ready().await;
            cluster
                .check_replicas()
                .await
                .unwrap_or_else(|why| panic!("seed {seed}, before cut {cut}: {why}"));
            if cut.is_multiple_of(CUTS_PER_CHURN) {
                cluster.churn(CHURN_BYTES_MIN + drawn % CHURN_BYTES_MIN).await;
            }
            if cut % CUTS_PER_FLUSH_CUT == 2 && cluster.cut_during_flush().await {
                done.during_flush += 1;
                let checked = cluster.check_replicas().await;
                checked.unwrap_or_else(|why| panic!("seed {seed}, before cut {cut}: {why}"));
            }
            if cut % 2 == 1 {
                done.after_state_sync += u64::from(cluster.compact_behind_state().await);
            }
            cluster.progress(1 + drawn / 4 % STEPS_BETWEEN_MAX).await;
            let checked = cluster.check(false).await;
            checked.unwrap_or_else(|why| panic!("seed {seed}, before cut {cut}: {why}"));
        }
        let lost = cluster.cut(Loss::Seeded(drawn));
        done.lost.pages += lost.pages;
        done.lost.names += lost.names;
        heard(cut);
    }
    cluster.ready().await;
    cluster.check_replicas().await.unwrap_or_else(|why| panic!("seed {seed}, after {cuts} cuts: {why}"));
    cluster.progress(1).await;
    cluster.check(true).await.unwrap_or_else(|why| panic!("seed {seed}, after {cuts} cuts: {why}"));
    cluster.writing.shutdown().await;
    for group in [PAIRS, COUNT] {
        cluster.cluster.assert_replicas_converge(group).await;
    }
    done.acknowledged = cluster.writers.iter().map(|writer| writer.acknowledged()).sum();
    Ok(done)
}
