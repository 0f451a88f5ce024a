//! Reports on the catalog's own Raft group. Every registered node replicates it, so that each knows the whole
//! cluster.

use super::Catalog;
use crate::{
    RequestError,
    view::{GroupView, MembersChangeView},
};
use quorate_catalog::{catalog_digest, catalog_group};
use quorate_consensus::Configuration;
use quorate_placement::same_members;
use quorate_replica::ports::GroupLimits;
use quorate_types::{CheckpointMode, GroupId, GroupPlacement, MachineKind, NodeId};

/// The plugin name shown for the catalog, whose state machine is native code.
const CATALOG_PLUGIN: &str = "quorate/catalog@1";

impl Catalog {
    /// Returns the Raft configuration of the catalog's group, as applied on this node.
    pub(crate) fn raft_configuration(&self) -> Configuration {
        let catalog = self.registry.get(GroupId::CATALOG);
        catalog.map_or_default(|catalog| catalog.shared.progress().applied.configuration.clone())
    }

    /// Whether this node is still joining the cluster: its catalog replica has not received a configuration
    /// yet.
    pub(crate) fn is_joining(&self) -> bool {
        self.raft_configuration().members.is_empty()
    }

    /// Whether `node` is a voter in the catalog's group.
    pub(crate) fn has_voter_on(&self, node: NodeId) -> bool {
        self.raft_configuration().has_voter_on(node)
    }

    /// Returns the catalog's own group as a `GroupView`.
    pub(crate) fn raft_group_view(&self) -> Result<GroupView, RequestError> {
        let internal = |detail: &str| RequestError::Internal { detail: detail.to_owned() };
        // Read the Raft configuration before the catalog state. A change that completes in between then
        // appears as in progress, never as a change back to the previous members.
        let current = self.raft_configuration();
        let state = self.cluster.catalog_state();
        let info = catalog_group();
        let wanted = state.desired_catalog_members(&current.members);
        let is_settled = !current.is_joint() && same_members(&current.members, &wanted);
        let leader = self.leader_of(GroupId::CATALOG, &current.members, &self.cluster.reachable());
        Ok(GroupView {
            sharded: None,
            id: info.id,
            name: info.name,
            plugin: CATALOG_PLUGIN.parse().map_err(|_| internal("the catalog's plugin name is invalid"))?,
            digest: catalog_digest(),
            kind: MachineKind::Memory,
            execution: quorate_types::ExecutionVersion::default(),
            required_engine: None,
            limits: GroupLimits::default(),
            checkpoints: CheckpointMode::default(),
            upgrades: Vec::new(),
            upgrades_requested: 0,
            alarms: Vec::new(),
            node_alarms: self.cluster.alarms_of_members(&current.members),
            is_paused: false,
            phase: quorate_catalog::Phase::Active,
            origin: None,
            epoch: state.epoch(),
            created_ms: 0,
            snapshot_failure: self.snapshot_failure(GroupId::CATALOG),
            members: current.members,
            placement: GroupPlacement {
                is_pinned: state.catalog_members().is_pinned,
                ..GroupPlacement::default()
            },
            member_changes_requested: state.catalog_members().changes,
            pending_member_change: (!is_settled)
                .then_some(MembersChangeView { target: wanted, started_ms: 0 }),
            leader,
            local: None,
        })
    }
}
