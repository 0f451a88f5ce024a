//! A test cluster without Raft, whose placement driver runs on node 1. Messages arrive immediately, and a
//! move takes one step.

use crate::{
    finalization::raise_level,
    placement::{
        Driver, DriverEffect, DriverInput, DriverPolicy, DriverView, GroupSample, Inspection, Reporter,
        millis,
    },
};
use quorate_catalog::{
    CatalogCommand, CatalogReply, CatalogState, Change, NewGroup, PlacementChange, PluginToPublish,
};
use quorate_placement::NodeHealth;
use quorate_types::{
    CheckpointMode, DirectoryId, ExecutionVersion, GroupId, GroupLimits, GroupPlacement, Level, MachineKind,
    NodeId, NodeReport, NodeVitals, PlacementDecision, PlacementMode, PlacementRule, PlacementSettings,
    PluginDigest, Position, Survey,
};
use std::{collections::BTreeMap, time::Duration};

pub(super) const DEAD_AFTER_SECONDS: u64 = 60;
pub(super) const GIB: u64 = 1 << 30;
const STEP_MS: u64 = 50;
const DRIVER: NodeId = NodeId(1);

pub(super) fn vitals(node: u64) -> NodeVitals {
    NodeVitals {
        directory: DirectoryId(node),
        uptime_ms: 3_600_000,
        disk_total_bytes: 100 * GIB,
        disk_used_bytes: GIB,
        is_failed: false,
        is_ready: true,
        is_clock_wrong: false,
        reachable_peers: Vec::new(),
    }
}

pub(super) fn sample(group: GroupId) -> GroupSample {
    let idle = Duration::ZERO;
    GroupSample {
        group,
        term: 1,
        bytes: 0,
        command_time: idle,
        query_time: idle,
        priorities: Vec::new(),
        range: None,
    }
}

pub(super) struct TestNode {
    pub(super) reporter: Reporter,
    pub(super) vitals: NodeVitals,
    pub(super) is_up: bool,
    pub(super) is_cut_off_from_driver: bool,
}

pub(crate) struct Cluster {
    pub(crate) now: Duration,
    pub(crate) catalog: CatalogState,
    pub(super) driver: Driver,
    nodes: BTreeMap<NodeId, TestNode>,
    /// Each group's leader and measurements.
    pub(super) groups: BTreeMap<GroupId, (NodeId, GroupSample)>,
    pub(super) commits_proposals: bool,
    pub(super) executes_transfers: bool,
    pub(super) finishes_moves: bool,
    pub(super) proposals: usize,
    pub(super) accepted: Vec<PlacementDecision>,
    pub(super) health_changes: Vec<(NodeId, NodeHealth)>,
}

impl Cluster {
    /// Creates a cluster in which each group is led by its first node. The catalog's voters are pinned to
    /// nodes 1 to 3.
    pub(crate) fn new(nodes: u64, groups: &[[u64; 3]]) -> Self {
        Self::at_level(Level::SUPPORTED_MAX, nodes, groups)
    }

    pub(crate) fn at_level(level: Level, nodes: u64, groups: &[[u64; 3]]) -> Self {
        let now = Duration::from_secs(10_000);
        let mut cluster = Self {
            now,
            catalog: CatalogState::default(),
            driver: Driver::new(DRIVER, DriverPolicy::default(), now),
            nodes: BTreeMap::new(),
            groups: BTreeMap::new(),
            commits_proposals: true,
            executes_transfers: true,
            finishes_moves: true,
            proposals: 0,
            accepted: Vec::new(),
            health_changes: Vec::new(),
        };
        (1..=nodes).for_each(|node| cluster.add_node(node));
        cluster.apply(raise_level(&cluster.catalog, level, None, "test", PlacementMode::Advise));
        cluster.apply(Change::ChangeCatalogVoters { voters: (1..=3).map(NodeId).collect(), changes: 0 });
        cluster.set_mode(PlacementMode::Act);
        cluster.apply(Change::PublishPlugin(PluginToPublish {
            reference: "acme/kv@1".parse().unwrap(),
            digest: PluginDigest::of(b"kv"),
            bytes: 1,
            kind: MachineKind::Store,
            has_lifecycle: false,
            has_timers: false,
            declarations: None,
            contract_version: "0.1.0".into(),
            stored_on: vec![DRIVER],
        }));
        for (id, nodes) in (1..).zip(groups) {
            cluster.apply(Change::CreateGroup(Self::new_group(id, *nodes)));
            cluster.groups.insert(GroupId(id), (NodeId(nodes[0]), sample(GroupId(id))));
        }
        cluster
    }

    pub(crate) fn new_group(id: u64, nodes: [u64; 3]) -> NewGroup {
        NewGroup {
            name: format!("acme/g{id}").parse().unwrap(),
            plugin: "acme/kv@1".parse().unwrap(),
            nodes: nodes.map(NodeId).to_vec(),
            witnesses: Vec::new(),
            placement: GroupPlacement::default(),
            execution: ExecutionVersion::V2,
            limits: GroupLimits::default(),
            checkpoints: CheckpointMode::Inline,
            freeze_after_traps: 0,
        }
    }

    /// Creates a cluster of four nodes with three replicas and one leader each, which the driver has already
    /// surveyed.
    pub(super) fn balanced() -> Self {
        let mut cluster = Self::new(4, &[[1, 2, 3], [2, 3, 4], [3, 4, 1], [4, 1, 2]]);
        cluster.run(2);
        cluster
    }

    pub(super) fn add_node(&mut self, id: u64) {
        let (node, address) = (NodeId(id), format!("node-{id}:7600"));
        self.apply(Change::RegisterNode {
            node,
            address,
            engine_fingerprint: "engine".into(),
            directory: DirectoryId(id),
        });
        let (reporter, vitals) = (Reporter::new(id), vitals(id));
        self.nodes.insert(node, TestNode { reporter, vitals, is_up: true, is_cut_off_from_driver: false });
    }

    pub(super) fn node(&mut self, id: u64) -> &mut TestNode {
        self.nodes.get_mut(&NodeId(id)).unwrap()
    }

    pub(super) fn set_mode(&mut self, mode: PlacementMode) {
        let settings =
            PlacementSettings { mode, dead_after_ms: DEAD_AFTER_SECONDS * 1000, ..Default::default() };
        self.change(PlacementChange::EditSettings(settings.into()));
    }

    pub(super) fn change(&mut self, change: PlacementChange) -> CatalogReply {
        self.apply(Change::Placement(change))
    }

    pub(crate) fn apply(&mut self, change: Change) -> CatalogReply {
        let command = CatalogCommand { actor: "test".into(), change, requester: None };
        self.catalog.apply(Position { time_ms: millis(self.now), ..Position::default() }, &command).unwrap()
    }

    pub(super) fn replace_driver(&mut self) {
        self.driver = Driver::new(DRIVER, DriverPolicy::default(), self.now);
    }

    pub(super) fn replicas_on(&self, node: u64) -> usize {
        self.catalog.replicas_by_node()[&NodeId(node)]
    }

    pub(super) fn leaders_on(&self, node: u64) -> usize {
        self.groups.values().filter(|(leader, _)| leader.0 == node).count()
    }

    pub(super) fn count(&self, rule: PlacementRule) -> usize {
        self.accepted.iter().filter(|decision| decision.rule == rule).count()
    }

    pub(super) fn inspect(&mut self) -> Inspection {
        self.call(Driver::inspect)
    }

    fn call<T>(&mut self, method: impl FnOnce(&mut Driver, Duration, &DriverView<'_>) -> T) -> T {
        let members = self.catalog.desired_catalog_members(&[]);
        let view =
            DriverView { catalog: &self.catalog, catalog_members: &members, wall_ms: millis(self.now) };
        method(&mut self.driver, self.now, &view)
    }

    pub(super) fn run(&mut self, seconds: u64) {
        (0..seconds * 1000 / STEP_MS).for_each(|_| self.step());
    }

    pub(super) fn step(&mut self) {
        self.finish_moves();
        self.elect();
        loop {
            let mut effects = Vec::new();
            let wake_at = self.call(|driver, now, view| driver.decide(now, view, &mut effects));
            assert!(wake_at > self.now, "the driver would spin");
            if effects.is_empty() {
                break;
            }
            effects.into_iter().for_each(|effect| self.execute(effect));
        }
        self.now += Duration::from_millis(STEP_MS);
    }

    fn finish_moves(&mut self) {
        for group in self.catalog.clone().changing_groups() {
            if self.finishes_moves || group.driven_move().is_none() {
                self.apply(Change::CompleteMembersChange {
                    group: group.id,
                    number: group.membership_changes,
                });
            }
        }
    }

    fn elect(&mut self) {
        let is_working = |id: &NodeId| {
            let node = &self.nodes[id];
            node.is_up && !node.vitals.is_failed && node.vitals.directory.0 == id.0
        };
        for (group, (leader, sample)) in &mut self.groups {
            let members = self.catalog.group(*group).unwrap().members.iter();
            let working: Vec<NodeId> = members.map(|member| member.node).filter(is_working).collect();
            if !working.contains(leader) {
                (*leader, sample.term) = (working[0], sample.term + 1);
            }
        }
    }

    fn execute(&mut self, effect: DriverEffect) {
        let input = match effect {
            DriverEffect::Survey { node, survey } => {
                DriverInput::Reported { node, report: self.answer(node, &survey) }
            }
            DriverEffect::Decide(decisions) => {
                self.proposals += 1;
                DriverInput::Decided { accepted: self.commits_proposals.then(|| self.commit(decisions)) }
            }
            DriverEffect::HealthChanged { node, health } => return self.health_changes.push((node, health)),
        };
        self.driver.handle(self.now, input);
    }

    fn commit(&mut self, decisions: Vec<PlacementDecision>) -> Vec<bool> {
        let accepted = vec![true; decisions.len()];
        let reply = self.change(PlacementChange::Decide(decisions.clone()));
        assert_eq!(reply, CatalogReply::Decided { accepted: accepted.clone() }, "{decisions:?}");
        self.accepted.extend(decisions);
        accepted
    }

    fn answer(&mut self, id: NodeId, survey: &Survey) -> Option<NodeReport> {
        let reachable = self
            .nodes
            .iter()
            .filter(|(_, node)| node.is_up && !(id == DRIVER && node.is_cut_off_from_driver));
        let reachable_peers = reachable.map(|(id, _)| *id).collect();
        let node = self.nodes.get_mut(&id).filter(|node| node.is_up && !node.is_cut_off_from_driver)?;
        let led = self.groups.values().filter(|(leader, _)| *leader == id).map(|(_, sample)| sample.clone());
        let report = node.reporter.report(
            self.now,
            survey,
            NodeVitals { reachable_peers, ..node.vitals.clone() },
            led,
        );
        for transfer in &survey.transfers {
            let (leader, sample) = self.groups.get_mut(&transfer.group).unwrap();
            if self.executes_transfers && (*leader, sample.term) == (id, transfer.term) {
                (*leader, sample.term) = (transfer.to, sample.term + 1);
            }
        }
        Some(report)
    }
}
