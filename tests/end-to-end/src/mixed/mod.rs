//! Exercises all features concurrently, because most bugs lie in the interaction of features that are tested
//! separately.
//!
//! Clients write, read, set timers, transfer money and consume events, while an operator acts and nodes fail at random.
//! A model checks every answer, event and restored state. The seed determines the sequences of actions and of
//! faults, but not their timing. To cover a new feature, add an action to `operator`, or an operation to
//! `workload`.

mod command_line;
mod cursors;
mod faults;
mod indexes;
mod model;
mod operator;
mod restores;
mod transfers;
mod workload;

use crate::{BackgroundProcess, Cluster, Settings, component};
use command_line::CommandLine;
use fastrand::Rng;
use futures::{future::join_all, join};
use quorate_client::{Client, ClientConfig};
use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    fs, thread,
    time::{Duration, Instant},
};
use tokio::sync::Mutex;
use workload::{Plugin, TrackedGroup};

/// The number of nodes that bootstrap the cluster. The remaining nodes, up to `NODES`, can join later.
const INITIAL_NODES: u64 = 4;
const NODES: u64 = 7;
/// Small resharding slices, snapshot intervals and log margins, which trigger every mechanism within seconds.
const CONFIGURATION: &str = "[timeouts]\nelection_ms = 1000\n[snapshots]\nentries = 200\nlog_margin_entries = 20\n\
    [resharding]\nslice_bytes = 4096\n";
/// An empty custom section, which makes a second version of a component that behaves like the first.
const CUSTOM_SECTION: [u8; 4] = [0, 2, 1, b'v'];

/// The amount of work in a run.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    /// The acknowledged commands.
    pub commands: u64,
    /// The delivered events, including repeated ones.
    pub events: u64,
    /// The acknowledged transfers, each of which sent a message.
    pub transfers: u64,
    /// How often each action of the operator and each kind of fault took place.
    pub actions: BTreeMap<String, u64>,
}

/// The state that the concurrent parts of a run share. They run in one task.
struct MixedRun {
    seed: u64,
    started_at: Instant,
    cluster: RefCell<Cluster>,
    /// The nodes that belong to the cluster and may be made to fail.
    members: RefCell<BTreeSet<u64>>,
    admin: CommandLine,
    /// An application's client, which has only the role `write`.
    client: Client,
    backup_service: RefCell<Option<BackgroundProcess>>,
    tracked_groups: Vec<TrackedGroup>,
    /// Locked while transfers are submitted or audited.
    balances: Mutex<transfers::Balances>,
    is_ending: Cell<bool>,
    totals: RefCell<Totals>,
    log: RefCell<Vec<String>>,
}

/// Runs for `duration`, finishes the current action, and then checks all groups.
///
/// # Panics
/// If an answer contradicts the model, or the cluster stops making progress. The seed and the actions are printed.
pub async fn run(seed: u64, duration: Duration) -> Totals {
    let (run, mut seeds) = (MixedRun::start(seed).await, Rng::with_seed(seed));
    let mut random = || seeds.fork();
    let keys =
        run.tracked_groups.iter().flat_map(|tracked| (0..tracked.keys.len()).map(move |key| (tracked, key)));
    let writers = join_all(keys.map(|(tracked, key)| run.write(tracked, key, random())));
    let readers = join_all(run.tracked_groups.iter().map(|tracked| run.consume(tracked, random())));
    join!(
        writers,
        readers,
        run.inject_faults(random()),
        run.operate(random(), duration),
        run.transfer(random())
    );
    run.audit_banks().await;
    for tracked in &run.tracked_groups {
        run.audit(tracked).await;
    }
    run.await_health().await;
    run.assert_backup_service_runs();
    run.totals.take()
}

impl MixedRun {
    async fn start(seed: u64) -> Self {
        let settings = Settings {
            nodes: NODES,
            initial_nodes: Some(INITIAL_NODES),
            configuration: CONFIGURATION.to_owned(),
            placement_acts: true,
            ..Settings::default()
        };
        let cluster = Cluster::start_with(settings).await;
        let admin = CommandLine::new(&cluster, INITIAL_NODES);
        for plugin in
            [Plugin::Kv, Plugin::Counter, Plugin::Typed].map(Plugin::name).into_iter().chain(["bank"])
        {
            let mut bytes = fs::read(component(plugin)).expect("the component can be read");
            for version in [1, 2] {
                fs::write(cluster.directory().join("plugin.wasm"), &bytes)
                    .expect("the directory is writable");
                admin.ok(&format!("plugin upload test/{plugin}@{version} plugin.wasm")).await;
                bytes.extend(CUSTOM_SECTION);
            }
        }
        for line in [
            "tenant create test",
            "token create root --role admin --out root.token",
            "token create application --tenant test --role write --out application.token",
            "token create backups --role backup --out backup.token",
            "backup key create backup.key",
        ] {
            admin.ok(line).await;
        }
        let admin = admin.with_token("root.token");
        admin.ok("cluster secure --quiet 1s").await;
        admin.ok("placement set --settle 5s --warm-up 2s --cooldown 10s").await;
        let client = Client::lazy(cluster.addresses(), ClientConfig::default()).expect("valid addresses");
        let token =
            fs::read_to_string(cluster.directory().join("application.token")).expect("it was created");
        client.replace_token(token.trim()).expect("a valid token");
        let mut run = Self {
            seed,
            started_at: Instant::now(),
            cluster: RefCell::new(cluster),
            members: RefCell::new((1..=INITIAL_NODES).collect()),
            admin,
            client,
            backup_service: RefCell::default(),
            tracked_groups: TrackedGroup::all(),
            balances: Mutex::default(),
            is_ending: Cell::new(false),
            totals: RefCell::default(),
            log: RefCell::default(),
        };
        for tracked in &run.tracked_groups {
            run.create(tracked).await;
        }
        run.create_banks().await;
        run.restart_backup_service();
        run.started_at = Instant::now();
        run
    }

    /// Records an action or a fault in the run's log and totals.
    fn record(&self, kind: &str, detail: &str) {
        *self.totals.borrow_mut().actions.entry(kind.to_owned()).or_default() += 1;
        self.log
            .borrow_mut()
            .push(format!("{:7.1} s  {kind} {detail}", self.started_at.elapsed().as_secs_f64()));
    }

    /// Waits until the cluster reports no problem, such as a diverged replica. Called after the faults have
    /// ended.
    async fn await_health(&self) {
        crate::wait::until("the cluster has no problem", async || {
            let problems = self.admin.run("cluster problems").await.map_err(|failure| failure.to_string())?;
            let is_healthy = problems["problems"].as_array().is_some_and(Vec::is_empty);
            if is_healthy { Ok(()) } else { Err(problems.to_string()) }
        })
        .await;
        let groups = self.admin.ok("group list").await;
        for group in groups["groups"].as_array().expect("a list") {
            assert!(group["alarms"].as_array().is_none_or(Vec::is_empty), "a replica was broken: {group}");
        }
    }
}

impl Drop for MixedRun {
    #[allow(clippy::print_stderr, reason = "the report of a failed test")]
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("seed {} failed after these actions:\n{}", self.seed, self.log.take().join("\n"));
            eprintln!("repeat it with `cargo xtask endurance mixed --seed {} --seeds 1`", self.seed);
            // This comes last, because CI truncates long output.
            let backups = self.backup_service.take().map(|service| service.log()).unwrap_or_default();
            eprintln!("the backup service's log:\n{backups}");
        }
    }
}
