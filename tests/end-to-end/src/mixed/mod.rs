//! Exercises all features concurrently, because most bugs lie in the interaction of features that are tested
//! separately.
//!
//! Clients write, read, set timers, transfer money and consume events, while an operator acts and nodes fail at random.
//! An application makes payments through a gateway, end users follow live queries, and a tenant tries to outgrow its
//! quota. Models check every answer, event, HTTP call and restored state. The seed determines the sequences of actions
//! and of faults, but not their timing. To cover a new feature, add an action to `operator` or `application`, or an
//! operation to `workload`.

mod application;
mod command_line;
mod cursors;
mod faults;
mod indexes;
mod model;
mod operator;
mod payment_model;
mod payment_provider;
mod payments;
mod quotas;
mod restores;
mod transfers;
mod users;
mod workload;

pub use payment_provider::{PaymentProvider, PaymentRequest};

use crate::{BackgroundProcess, Cluster, Settings, compiled::compile_into, component};
use command_line::CommandLine;
use fastrand::Rng;
use futures::{
    FutureExt,
    future::{join, join_all},
    join,
};
use payments::{PAYOUTS_GROUP, Payments};
use quorate_client::{Client, ClientConfig};
use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};
use tokio::sync::Mutex;
use workload::{Plugin, TrackedGroup};

/// The number of nodes that bootstrap the cluster. The remaining nodes, up to `NODES`, can join later.
const INITIAL_NODES: u64 = 4;
const NODES: u64 = 7;
/// Small resharding slices, snapshot intervals and log margins, which trigger every mechanism within seconds.
/// Throttling is off, because a throttled tenant gets no CPU time while other programs use all cores.
const CONFIGURATION: &str = "[timeouts]\nelection_ms = 1000\n[snapshots]\nentries = 200\nlog_margin_entries = 20\n\
    [resharding]\nslice_bytes = 4096\n[limits]\nneighbour_delay_ms = 0\n";
/// An empty custom section, which makes a second version of a component that behaves like the first.
const CUSTOM_SECTION: [u8; 4] = [0, 2, 1, b'v'];
const TENANTS: [&str; 3] = ["test", payment_model::TENANT, quotas::TENANT];
/// A run fails unless its totals have each of these.
const REQUIRED_ACTIONS: [&str; 8] = [
    "deploy",
    "drop calls",
    "hold calls",
    "kill the cluster",
    "quota stops messages",
    "quota stops timers",
    "restore payouts",
    "stop the cluster",
];

/// The actions that a run performs even if they outlast its duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// Those on the application and the quota, and the restarts of the whole cluster.
    Application,
    /// Also every kind of action on the other groups and on nodes.
    Everything,
}

/// The amount of work in a run.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    /// The acknowledged commands.
    pub commands: u64,
    /// The delivered events, including repeated ones.
    pub events: u64,
    /// The acknowledged transfers, each of which sent a message.
    pub transfers: u64,
    /// The acknowledged payouts, each of which sent an HTTP call.
    pub payouts: u64,
    /// The changes that end users have received through live queries.
    pub live_updates: u64,
    /// How often each action of the operator and each kind of fault took place.
    pub actions: BTreeMap<String, u64>,
}

impl Totals {
    fn assert_exercised(&self) {
        let counts = [self.commands, self.events, self.transfers, self.payouts, self.live_updates];
        assert!(!counts.contains(&0), "a workload never ran: {self:?}");
        for action in REQUIRED_ACTIONS {
            assert!(self.actions.contains_key(action), "`{action}` was never exercised: {self:?}");
        }
    }
}

/// The state that the concurrent parts of a run share. They run in one task.
struct MixedRun {
    seed: u64,
    started_at: Instant,
    cluster: RefCell<Cluster>,
    /// The nodes that belong to the cluster and may be made to fail.
    members: RefCell<BTreeSet<u64>>,
    /// Locked while a node is down or frozen.
    node_faults: Mutex<()>,
    admin: CommandLine,
    /// Each tenant's client, which has only the role `write`.
    clients: BTreeMap<&'static str, Client>,
    payments: Payments,
    backup_service: RefCell<Option<BackgroundProcess>>,
    tracked_groups: Vec<TrackedGroup>,
    /// Locked while transfers are submitted or audited.
    balances: Mutex<transfers::Balances>,
    is_ending: Cell<bool>,
    totals: RefCell<Totals>,
    log: RefCell<Vec<String>>,
}

/// Runs for `duration` and until it has reached its `coverage`, and then checks all groups.
///
/// # Panics
/// If an answer contradicts the model, the cluster stops making progress, or a feature was never exercised.
/// The seed and the actions are printed.
pub async fn run(seed: u64, duration: Duration, coverage: Coverage) -> Totals {
    let (run, mut seeds) = (MixedRun::start(seed).await, Rng::with_seed(seed));
    let mut random = || seeds.fork();
    let keys =
        run.tracked_groups.iter().flat_map(|tracked| (0..tracked.keys.len()).map(move |key| (tracked, key)));
    let writers = join_all(keys.map(|(tracked, key)| run.write(tracked, key, random())));
    let readers = join_all(run.tracked_groups.iter().map(|tracked| run.consume(tracked, random())));
    let typed = run.tracked_groups.iter().filter(|tracked| tracked.plugin == Plugin::Typed);
    let visited =
        typed.map(|tracked| (tracked.name, &tracked.gate)).chain([(PAYOUTS_GROUP, &run.payments.gate)]);
    let users =
        join_all(visited.flat_map(|(group, gate)| {
            users::SUBJECTS.map(|subject| run.visit(group, gate, subject, random()))
        }));
    let operators =
        join(run.operate(random(), duration, coverage), run.operate_application(random(), duration));
    join!(
        writers,
        readers,
        users,
        run.inject_faults(random()),
        operators.map(|_| run.is_ending.set(true)),
        run.transfer(random()),
        Box::pin(run.pay(random())),
        Box::pin(run.hoard(random()))
    );
    run.settle_payouts().await;
    run.audit_banks().await;
    for tracked in &run.tracked_groups {
        run.audit(tracked).await;
    }
    run.await_health().await;
    run.assert_backup_service_runs();
    run.kill_gateway();
    run.check_payouts().await;
    run.totals.borrow().assert_exercised();
    run.totals.take()
}

fn connect(cluster: &Cluster, token: &str) -> Client {
    let client = Client::lazy(cluster.addresses(), ClientConfig::default()).expect("valid addresses");
    client.replace_token(token).expect("a valid token");
    client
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
        let cluster = Cluster::prepare(&settings);
        // The nodes share precompiled code. Otherwise, on a slow machine, the faults could kill a node each time
        // before it has finished compiling a plugin.
        let code_cache = cluster.shared_code_cache();
        let cluster = cluster.start_with_code_cache(&code_cache).await;
        let admin = CommandLine::new(&cluster, INITIAL_NODES);
        for plugin in
            [Plugin::Kv, Plugin::Counter, Plugin::Typed].map(Plugin::name).into_iter().chain(["bank"])
        {
            let mut bytes = fs::read(component(plugin)).expect("the component can be read");
            for version in [1, 2] {
                let path = cluster.directory().join("plugin.wasm");
                fs::write(&path, &bytes).expect("the directory is writable");
                compile_into(&code_cache, &path);
                admin.ok(&format!("plugin upload test/{plugin}@{version} plugin.wasm")).await;
                bytes.extend(CUSTOM_SECTION);
            }
        }
        let mut clients = BTreeMap::new();
        for tenant in TENANTS {
            admin.ok(&format!("tenant create {tenant}")).await;
            let token = admin.ok(&format!("token create application --tenant {tenant} --role write")).await;
            clients.insert(tenant, connect(&cluster, token["text"].as_str().expect("the token's text")));
        }
        for line in [
            "token create root --role admin --out root.token",
            "token create gateway --role gateway --out gateway.token",
            "token create backups --role backup --out backup.token",
            "backup key create backup.key",
        ] {
            admin.ok(line).await;
        }
        let admin = admin.with_token("root.token");
        admin.ok("cluster secure --quiet 1s").await;
        admin.ok("placement set --settle 5s --warm-up 2s --cooldown 10s").await;
        let mut run = Self {
            seed,
            started_at: Instant::now(),
            cluster: RefCell::new(cluster),
            members: RefCell::new((1..=INITIAL_NODES).collect()),
            node_faults: Mutex::default(),
            admin,
            clients,
            payments: Payments::new().await,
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
        run.create_hoard().await;
        run.deploy().await;
        for tenant in ["test", payment_model::TENANT] {
            run.create_issuer(tenant).await;
        }
        run.restart_backup_service();
        run.started_at = Instant::now();
        run.restart_gateway();
        run
    }

    /// Writes a file in the directory in which commands run, and returns its path.
    fn write_file(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.cluster.borrow().directory().join(name);
        fs::write(&path, content).expect("the directory is writable");
        path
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
            // The calls that the run has dropped stay reported for a while. The models check each outcome.
            let is_healthy = problems["problems"].as_array().is_some_and(|all| {
                all.iter().all(|problem| {
                    problem["kind"] == "messages_failed"
                        && problem.to_string().contains("endpoint:payments with the outcome unknown")
                })
            });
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
            let gateway = self.payments.gateway.take().map_or_default(|gateway| gateway.log());
            eprintln!("the gateway's log:\n{gateway}");
            // This comes last, because CI truncates long output.
            let backups = self.backup_service.take().map_or_default(|service| service.log());
            eprintln!("the backup service's log:\n{backups}");
        }
    }
}
