//! Builds the catalog of a balanced cluster, and answers a driver's surveys of it.

use crate::{
    actions::plugins,
    clock::EPOCH_MS,
    control::ENGINE,
    machine::reference,
    plan::Plan,
    random::{Random, RandomStream, mix},
};
use quorate_catalog::{CatalogCommand, CatalogState, Change, NewGroup, PlacementChange};
use quorate_node::{
    finalization::raise_level,
    placement::{Driver, DriverEffect, DriverInput, DriverPolicy, DriverView, GroupSample, Reporter},
};
use quorate_types::{
    CheckpointMode, DirectoryId, ExecutionVersion, GroupId, Level, MachineKind, Member, MemberRole, NodeId,
    NodeVitals, PlacementMode, Position, ReplicaId,
};
use std::{collections::BTreeMap, time::Duration};

/// A node's zone is its ID modulo this number.
pub(super) const ZONES: u64 = 3;
const RACKS_PER_ZONE: u64 = 10;
const CATALOG_VOTERS: u64 = 5;
const DISK_BYTES: u64 = 4 << 40;
/// The mean size and load of a group. Each group deviates by up to a quarter.
const GROUP_BYTES: u64 = 512 << 20;
const GROUP_LOAD_MICROS_PER_SECOND: u64 = 4_000;
/// The duration of a survey round. It is long, so that a node is declared dead within a few rounds under the
/// default settings.
const ROUND: Duration = Duration::from_secs(300);
const ROUNDS: u32 = 4;

pub(super) struct Cluster {
    catalog: CatalogState,
    catalog_members: Vec<Member>,
    index: u64,
}

impl Cluster {
    pub(super) fn new(nodes: u64, groups: u64) -> Result<Self, String> {
        let mut cluster = Self { catalog: CatalogState::default(), catalog_members: Vec::new(), index: 0 };
        (1..=nodes).try_for_each(|node| cluster.register(NodeId(node)))?;
        plugins().try_for_each(|plugin| cluster.apply(Change::PublishPlugin(plugin)))?;
        // One deck of nodes per zone and position in the group. Dealing from shuffled decks keeps replicas and
        // leaders even, and gives each node many different peers.
        let mut decks: BTreeMap<(u64, u64), Vec<NodeId>> = BTreeMap::new();
        for group in 0..groups {
            let deal = |position: u64| {
                let zone = (group + position) % ZONES;
                let deck = decks.entry((zone, position)).or_default();
                if deck.is_empty() {
                    deck.extend((1..=nodes).filter(|node| node % ZONES == zone).map(NodeId));
                    deck.sort_by_key(|node| mix(&[group, node.0]));
                }
                deck.pop()
            };
            cluster.apply(Change::CreateGroup(NewGroup {
                name: format!("acme/group-{group}").parse().expect("a valid name"),
                plugin: reference(MachineKind::Store, 1),
                nodes: (0..ZONES).filter_map(deal).collect(),
                witnesses: Vec::new(),
                execution: ExecutionVersion::V1,
                limits: Plan::limits(),
                checkpoints: CheckpointMode::Inline,
                freeze_after_traps: 0,
                placement: Default::default(),
            }))?;
        }
        Ok(cluster)
    }

    pub(super) fn register(&mut self, node: NodeId) -> Result<(), String> {
        let address = format!("node-{node}:7600");
        self.apply(Change::RegisterNode {
            node,
            address,
            engine_fingerprint: ENGINE.into(),
            directory: DirectoryId(node.0),
        })?;
        if self.catalog.level() < Level::SUPPORTED_MAX {
            self.apply(raise_level(
                &self.catalog,
                Level::SUPPORTED_MAX,
                None,
                "simulated",
                PlacementMode::Act,
            ))?;
        }
        let role = if node.0 <= CATALOG_VOTERS { MemberRole::Voter } else { MemberRole::Learner };
        self.catalog_members.push(Member { replica: ReplicaId(node.0), node, role });
        let labels = format!("zone=z{},rack=r{}", node.0 % ZONES, node.0 / ZONES % RACKS_PER_ZONE);
        let labels = labels.parse().expect("valid labels");
        self.apply(Change::Placement(PlacementChange::ConfigureLabels { node, labels }))
    }

    fn apply(&mut self, change: Change) -> Result<(), String> {
        self.index += 1;
        let command = CatalogCommand { actor: "simulation".into(), change, requester: None };
        let position = Position { index: self.index, ordinal: 0, time_ms: EPOCH_MS };
        self.catalog.apply(position, &command).map(drop).map_err(|error| error.to_string())
    }

    pub(super) fn view(&self) -> DriverView<'_> {
        DriverView { catalog: &self.catalog, catalog_members: &self.catalog_members, wall_ms: EPOCH_MS }
    }

    /// Returns a driver that knows every group's load and which nodes are dead, together with the driver's
    /// current time. It runs in advise mode, so the catalog does not change.
    pub(super) fn informed_driver(&self, is_dead: impl Fn(NodeId) -> bool) -> (Driver, Duration) {
        let live: Vec<NodeId> =
            self.catalog.nodes().map(|node| node.id).filter(|node| !is_dead(*node)).collect();
        let mut nodes: BTreeMap<_, _> =
            live.iter().map(|node| (*node, (Reporter::new(1), Vec::new()))).collect();
        for group in self.catalog.groups() {
            let leader = group.members.iter().find(|member| !is_dead(member.node));
            if let Some((_, led)) = leader.and_then(|leader| nodes.get_mut(&leader.node)) {
                led.push(group.id);
            }
        }
        let replicas = self.catalog.replicas_by_node();
        let vitals = |node: NodeId| NodeVitals {
            directory: DirectoryId(node.0),
            uptime_ms: self.catalog.placement_settings().settle_ms,
            disk_total_bytes: DISK_BYTES,
            disk_used_bytes: replicas.get(&node).map_or(0, |count| *count as u64 * GROUP_BYTES),
            is_failed: false,
            is_ready: true,
            is_clock_wrong: false,
            reachable_peers: live.clone(),
        };
        let policy = DriverPolicy { survey_interval: ROUND, ..DriverPolicy::default() };
        let mut driver = Driver::new(NodeId(1), policy, Duration::ZERO);
        for now in (0..=ROUNDS).map(|round| ROUND * round) {
            let mut effects = Vec::new();
            driver.decide(now, &self.view(), &mut effects);
            for effect in effects {
                let DriverEffect::Survey { node, survey } = effect else { continue };
                let report = nodes.get_mut(&node).map(|(reporter, led)| {
                    reporter.report(now, &survey, vitals(node), led.iter().map(|group| sample(*group, now)))
                });
                driver.handle(now, DriverInput::Reported { node, report });
            }
        }
        (driver, ROUND * ROUNDS)
    }
}

fn sample(group: GroupId, now: Duration) -> GroupSample {
    let mut random = Random::new(group.0, RandomStream::Placement);
    let mut around = |mean: u64| random.between(mean - mean / 4, mean + mean / 4);
    GroupSample {
        group,
        term: 1,
        range: None,
        bytes: around(GROUP_BYTES),
        command_time: Duration::from_micros(around(GROUP_LOAD_MICROS_PER_SECOND) * now.as_secs()),
        query_time: Duration::from_micros(around(GROUP_LOAD_MICROS_PER_SECOND) * now.as_secs()),
        priorities: Vec::new(),
    }
}
