//! A test cluster of six nodes with an active placement driver and many groups, and a spare node that is not
//! started yet.

use super::{Arguments, load::Load};
use crate::{figures::log_progress, groups};
use quorate_client::{Client, ClientConfig, ClusterPlan, Group, PlacementSettings};
use quorate_cluster::Settings;
use quorate_end_to_end::Cluster;
use std::time::{Duration, Instant};
use tokio::time::sleep;

pub(super) const SPARE_NODE: u64 = 7;
/// The time until a silent node counts as dead. Like [`SETTLE`], it is shorter than the default. The limits
/// on moves and leader transfers keep their defaults.
pub(super) const DEAD_AFTER: Duration = Duration::from_secs(10);
const SETTLE: Duration = Duration::from_secs(2);
const INITIAL_NODES: u64 = 3;
const DEADLINE: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The placement driver has finished when its plan stays empty for this long. Longer than [`SETTLE`].
const QUIET_PERIOD: Duration = Duration::from_secs(5);

pub(super) struct Fleet {
    pub(super) cluster: Cluster,
    pub(super) client: Client,
    pub(super) names: Vec<String>,
    rate: u32,
    timeout: Duration,
}

impl Fleet {
    pub(super) async fn start(arguments: &Arguments, zones: &[&'static str]) -> Self {
        log_progress(&format!("starting six nodes with {} groups", arguments.groups));
        let settings = Settings {
            nodes: SPARE_NODE,
            initial_nodes: Some(INITIAL_NODES),
            placement_acts: true,
            zones: zones.to_vec(),
            ..Settings::default()
        };
        let mut cluster = Cluster::start_with(settings).await;
        (INITIAL_NODES + 1..SPARE_NODE).for_each(|id| cluster.node_mut(id).start());
        cluster.ready().await;
        cluster.upload("kv").await;
        let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
        let client = Client::lazy(cluster.addresses(), config).expect("addresses");
        let ms = |time: Duration| u64::try_from(time.as_millis()).ok();
        let settings = PlacementSettings {
            dead_after_ms: ms(DEAD_AFTER),
            settle_ms: ms(SETTLE),
            warm_up_ms: ms(SETTLE),
            // The nodes share a disk with everything else on this machine.
            disk_fill_percent: Some(98),
            disk_evict_percent: Some(99),
            ..PlacementSettings::default()
        };
        client.set_placement(settings).await.expect("valid settings");
        let names: Vec<_> = (0..arguments.groups).map(|number| format!("test/placed-{number}")).collect();
        groups::create(&client, "test/kv@1", names.clone()).await;
        let fleet = Self {
            cluster,
            client,
            names,
            rate: arguments.rate,
            timeout: Duration::from_secs(arguments.timeout),
        };
        fleet.wait_until_idle().await.expect("the driver becomes idle in a new cluster");
        fleet
    }

    /// Starts the load, which appends to `key` in every group, and returns once it has reached each group.
    pub(super) async fn load(&self, key: &'static str) -> Load {
        let load = Load::start(self.client.clone(), self.names.clone(), key, self.rate);
        sleep(self.round_duration() + POLL_INTERVAL).await;
        load
    }

    /// Returns the time in which the load sends one command to each group.
    pub(super) fn round_duration(&self) -> Duration {
        Duration::from_secs_f64(self.names.len() as f64 / f64::from(self.rate))
    }

    pub(super) async fn groups(&self) -> Vec<Group> {
        self.client.list_groups(Some("test")).await.expect("the list of groups")
    }

    /// Polls the driver's plan. Returns whether the condition held before the timeout.
    pub(super) async fn wait_for_plan(&self, mut condition: impl FnMut(&ClusterPlan) -> bool) -> bool {
        let deadline = Instant::now() + self.timeout;
        loop {
            let plan = self.client.placement_plan().await;
            if plan.as_ref().is_ok_and(&mut condition) {
                return true;
            }
            if Instant::now() >= deadline {
                log_progress(&format!("timed out; the last plan: {plan:?}"));
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the driver has nothing to do, and returns when it was last seen working.
    pub(super) async fn wait_until_idle(&self) -> Option<Instant> {
        let mut last_active = Instant::now();
        let is_quiet = |plan: &ClusterPlan| {
            if !plan.moves.is_empty() || !plan.decisions.is_empty() {
                last_active = Instant::now();
            }
            last_active.elapsed() >= QUIET_PERIOD
        };
        self.wait_for_plan(is_quiet).await.then_some(last_active)
    }
}
