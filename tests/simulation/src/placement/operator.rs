//! The first phase of the placement scenario: operator actions and faults that give the driver work, or keep
//! it from working.

use super::profile::DISK_BYTES;
use crate::{Scenario, cluster::Simulation, events::Event, faults::FaultKind};
use quorate_catalog::{CatalogState, Change, NodeStatus, PlacementChange};
use quorate_types::{
    GroupId, GroupPlacementEdit, Label, Labels, Level, Member, MemberRole, NodeId, PlacementMode,
    PlacementSettings,
};
use std::time::Duration;

const SETUP_INTERVAL: Duration = Duration::from_millis(200);
const ACTION_INTERVAL_MS_MAX: u64 = 2_500;
const PAUSE_MS_MAX: u64 = 4_000;
const STALL_MS_MAX: u64 = 6_000;
/// No node joins a cluster of this size in the first phase.
const NODES_MAX: usize = 7;
/// The number of zones that the operator names. Some may have no node.
const ZONES: u64 = 4;
/// The node that plugins are uploaded to. It may have the only copy of one.
const UPLOAD_NODE: NodeId = NodeId(1);

impl Simulation {
    /// Takes one action, and schedules the next.
    pub(crate) fn run_placement_action(&mut self) {
        if self.is_healing || self.in_final_isolation {
            return;
        }
        let catalog = self.catalog();
        if !self.placement.is_set_up {
            self.set_up_placement(&catalog);
            return self.schedule(SETUP_INTERVAL, Event::RunPlacementAction);
        }
        let after = Duration::from_millis(self.random.placement.between(1, ACTION_INTERVAL_MS_MAX));
        self.schedule(after, Event::RunPlacementAction);
        let (nodes, groups) = (self.surviving_nodes(), catalog.groups().collect::<Vec<_>>());
        let random = &mut self.random.placement;
        let (Some(node), Some(group)) = (random.pick(&nodes), random.pick(&groups)) else { return };
        let zone: Label = format!("zone=z{}", random.below(ZONES)).parse().expect("a valid label");
        let is_enabled = |kind| self.faults.is_enabled(kind);
        match random.below(100) {
            0..15 if is_enabled(FaultKind::Death) => self.kill(&catalog, node),
            15..27 if is_enabled(FaultKind::Join) && nodes.len() < NODES_MAX => self.join(),
            27..37 if is_enabled(FaultKind::Drain) => self.toggle_drain(&catalog, node),
            37..52 if is_enabled(FaultKind::DiskUsage) => {
                let percent = random.pick(&[0, 77, 78, 79, 85, 91, 95]).unwrap_or(0);
                let bytes = (DISK_BYTES * percent / 100).saturating_sub(self.state_bytes(node));
                self.placement.external_disk_bytes.insert(node, bytes);
            }
            52..60 if is_enabled(FaultKind::Pause) => {
                let duration_ms = random.between(1_000, PAUSE_MS_MAX);
                self.coverage.placement_pauses += 1;
                self.change_placement(PlacementChange::Pause { duration_ms });
            }
            60..63 => self.change_placement(PlacementChange::Resume),
            63..72 if is_enabled(FaultKind::Pause) => {
                let mode = if random.chance(250) { PlacementMode::Advise } else { PlacementMode::Act };
                self.set_placement(PlacementSettings { mode, ..self.placement.profile.settings });
            }
            72..79 if is_enabled(FaultKind::Labels) => {
                let set = Labels::new([zone]).expect("one label");
                self.change_placement(PlacementChange::EditLabels { node, set, remove: Vec::new() });
            }
            79..88 if is_enabled(FaultKind::Labels) => {
                let edit = GroupPlacementEdit {
                    spread: None,
                    leader_label: Some(Some(zone)),
                    is_pinned: Some(random.chance(200)),
                    replicas: None,
                };
                self.change_placement(PlacementChange::EditGroup { name: group.name.clone(), edit });
            }
            88..96 if is_enabled(FaultKind::Priorities) => self.change_priorities(group.id),
            96..100 if is_enabled(FaultKind::Suspend) => {
                let duration = Duration::from_millis(random.below(STALL_MS_MAX));
                self.stall_driver(duration);
            }
            _ => {}
        }
    }

    fn set_up_placement(&mut self, catalog: &CatalogState) {
        if self.configure_placement(catalog) {
            self.placement.is_set_up = catalog.groups().count() as u64 >= self.plan.groups;
        }
        self.change_groups();
    }

    /// Returns whether the catalog has the profile's settings, and requests them if not.
    pub(crate) fn configure_placement(&mut self, catalog: &CatalogState) -> bool {
        let settings = self.placement.profile.settings;
        if catalog.level() >= Level::PLACEMENT && catalog.placement_settings() != settings {
            self.set_placement(settings);
        }
        catalog.placement_settings() == settings
    }

    fn set_placement(&mut self, settings: PlacementSettings) {
        self.change_placement(PlacementChange::EditSettings(settings.into()));
    }

    fn change_placement(&mut self, change: PlacementChange) {
        self.trace.log(format_args!("    operator: {change:?}"));
        self.change_catalog(Change::Placement(change));
    }

    /// Starts a new node.
    pub(super) fn join(&mut self) {
        self.plan.nodes += 1;
        self.coverage.nodes_joined += 1;
        self.add_node(NodeId(self.plan.nodes));
    }

    /// Drains the node, or activates the one that is draining.
    fn toggle_drain(&mut self, catalog: &CatalogState, node: NodeId) {
        if let Some(draining) = catalog.nodes().find(|node| node.drain.is_some()) {
            self.change_catalog(Change::SetNodeStatus { node: draining.id, status: NodeStatus::Active });
        } else {
            let concurrency = if self.random.placement.chance(500) { 1 } else { 4 };
            self.change_placement(PlacementChange::Drain { node, concurrent_moves_max: concurrency });
        }
    }

    pub(crate) fn stall_driver(&mut self, duration: Duration) {
        let until = self.now + duration;
        if let Some(local) = self.leader_of(GroupId::CATALOG).and_then(|id| self.driver(id)) {
            local.stalled_until = until;
        }
    }

    /// Whether new groups must be able to survive the death of any node.
    pub(crate) fn expects_deaths(&self) -> bool {
        self.settings.scenario == Scenario::Placement && self.placement.profile.has_deaths
    }

    /// Stops a node permanently, unless a group would lose its quorum. Prefers the target of a move.
    fn kill(&mut self, catalog: &CatalogState, node: NodeId) {
        let target = catalog.groups().find_map(|group| Some(group.driven_move()?.to));
        let node = target.unwrap_or(node);
        let is_eligible =
            node != UPLOAD_NODE && catalog.node(node).is_some() && !self.removed_nodes.contains(&node);
        // Every group has at least three data voters, so it survives one death at a time.
        let is_repaired = self.is_catalog_current()
            && self.removed_nodes.iter().all(|dead| self.dependent_group(catalog, *dead).is_none());
        if self.expects_deaths() && is_eligible && is_repaired {
            self.trace.log(format_args!("    operator: node {node} dies"));
            self.coverage.nodes_killed += 1;
            self.shut_down_removed_node(node);
        }
    }

    /// Returns a group with a replica on the node, or the catalog if the node has a vote in it or is about to
    /// get one.
    pub(super) fn dependent_group(&self, catalog: &CatalogState, node: NodeId) -> Option<GroupId> {
        let is_voter = |member: &Member| member.node == node && member.role == MemberRole::Voter;
        let configuration = self.checks.configuration(GroupId::CATALOG);
        let votes = catalog.catalog_members().voters.contains(&node)
            || configuration
                .is_none_or(|current| current.members.iter().chain(&current.outgoing).any(is_voter));
        catalog.any_group_on(node).map(|group| group.id).or(votes.then_some(GroupId::CATALOG))
    }
}
