//! Test fixtures: a sample catalog, and constructors for changes.

use crate::{
    CatalogCommand, CatalogError, CatalogReply, CatalogState, Change, Group, MembersEdit, NewGroup,
    NodeStatus, PluginToPublish,
};
use quorate_replica::ports::{ActivationRecord, GroupLimits};
use quorate_types::{
    CheckpointMode, ClusterId, DirectoryId, ExecutionVersion, GroupId, GroupPlacement, Level, MachineKind,
    Member, MemberRole, NodeId, PlacementMode, PluginDigest, Position, ReplicaId,
};

pub(super) const ENGINE: &str = "wasmtime 48 x86_64";

pub(super) fn node_ids(ids: &[u64]) -> Vec<NodeId> {
    ids.iter().map(|number| NodeId(*number)).collect()
}

pub(super) fn register(node: u64) -> Change {
    register_as(node, &format!("10.0.0.{node}:7600"), ENGINE)
}

pub(super) fn register_as(node: u64, address: &str, engine: &str) -> Change {
    Change::RegisterNode {
        node: NodeId(node),
        address: address.into(),
        engine_fingerprint: engine.into(),
        directory: DirectoryId(node + 100),
    }
}

pub(super) fn drain(node: u64) -> Change {
    Change::SetNodeStatus { node: NodeId(node), status: NodeStatus::Draining }
}

pub(super) fn to_publish(reference: &str, bytes: &[u8]) -> PluginToPublish {
    PluginToPublish {
        reference: reference.parse().expect("a reference"),
        digest: PluginDigest::of(bytes),
        bytes: u64::try_from(bytes.len()).expect("small"),
        kind: MachineKind::Store,
        has_lifecycle: true,
        has_timers: true,
        declarations: None,
        contract_version: "0.1.0".into(),
        stored_on: node_ids(&[2, 1]),
    }
}

pub(super) fn publish(reference: &str, bytes: &[u8]) -> Change {
    Change::PublishPlugin(to_publish(reference, bytes))
}

pub(super) fn remove_plugin(reference: &str) -> Change {
    Change::RemovePlugin { reference: reference.parse().expect("a reference") }
}

pub(super) fn create_group(name: &str, plugin: &str, nodes: &[u64]) -> Change {
    Change::CreateGroup(NewGroup {
        name: name.parse().expect("a name"),
        plugin: plugin.parse().expect("a reference"),
        nodes: node_ids(nodes),
        witnesses: Vec::new(),
        execution: ExecutionVersion::V1,
        limits: GroupLimits::default(),
        freeze_after_traps: 0,
        checkpoints: CheckpointMode::Background,
        placement: GroupPlacement::default(),
    })
}

pub(super) fn delete_group(name: &str) -> Change {
    Change::DeleteGroup { name: name.parse().expect("a name") }
}

pub(super) fn voters(nodes: &[u64]) -> Vec<(NodeId, MemberRole)> {
    nodes.iter().map(|node| (NodeId(*node), MemberRole::Voter)).collect()
}

pub(super) fn witnesses(nodes: &[u64]) -> Vec<(NodeId, MemberRole)> {
    nodes.iter().map(|node| (NodeId(*node), MemberRole::Witness)).collect()
}

pub(super) fn learners(nodes: &[u64]) -> Vec<(NodeId, MemberRole)> {
    nodes.iter().map(|node| (NodeId(*node), MemberRole::Learner)).collect()
}

pub(super) fn edit_members(
    name: &str,
    add: &[(NodeId, MemberRole)],
    remove: &[u64],
    promote: &[u64],
) -> Change {
    let edit =
        MembersEdit::Partial { add: add.to_vec(), remove: node_ids(remove), promote: node_ids(promote) };
    Change::ChangeMembers { name: name.parse().expect("a name"), edit }
}

pub(super) fn set_members(name: &str, all: Vec<(NodeId, MemberRole)>) -> Change {
    Change::ChangeMembers { name: name.parse().expect("a name"), edit: MembersEdit::Full(all) }
}

pub(super) fn complete_change(group: u64, number: u64) -> Change {
    Change::CompleteMembersChange { group: GroupId(group), number }
}

pub(super) fn report_broken(node: u64, replica: u64, replace: bool) -> Change {
    let description = "it is wrong".to_owned();
    Change::RecordBrokenReplica {
        group: GroupId(1),
        node: NodeId(node),
        replica: ReplicaId(replica),
        description,
        replace,
    }
}

pub(super) fn report_recovery(group: u64, epoch: u64, survivors: &[Member]) -> Change {
    Change::RecordRecovery { group: GroupId(group), epoch, survivors: survivors.to_vec() }
}

pub(super) fn upgrade(name: &str, plugin: &str) -> Change {
    let plugin = Some(plugin.parse().expect("a reference"));
    Change::UpgradeGroup { name: name.parse().expect("a name"), plugin }
}

pub(super) fn rollback(name: &str) -> Change {
    Change::UpgradeGroup { name: name.parse().expect("a name"), plugin: None }
}

pub(super) fn set_checkpoints(name: &str, checkpoints: CheckpointMode) -> Change {
    Change::SetCheckpoints { name: name.parse().expect("a name"), checkpoints }
}

pub(super) fn cancel_upgrade(name: &str) -> Change {
    Change::CancelUpgrade { name: name.parse().expect("a name") }
}

pub(super) fn report_prepared(group: u64, number: u64, node: u64) -> Change {
    Change::RecordPrepared { group: GroupId(group), number, node: NodeId(node), failure: None }
}

/// Reports the outcome of upgrade `number`, activated at index 100 + `number`.
pub(super) fn report_activation(group: u64, number: u64, bytes: &[u8], failure: Option<&str>) -> Change {
    let (plugin, failure) = (PluginDigest::of(bytes), failure.map(str::to_owned));
    let record =
        ActivationRecord { number, plugin, edit: None, index: 100 + number, time_ms: 5_000, failure };
    Change::RecordActivation { group: GroupId(group), record, settings: None }
}

pub(super) fn remove_node(node: u64) -> Change {
    Change::RemoveNode { node: NodeId(node) }
}

/// Returns a change that raises the cluster's protocol level to the highest that this release supports, and
/// lists these nodes as supporting it.
pub(super) fn raise_level(supported_by: &[u64]) -> Change {
    Change::RaiseLevel {
        level: Level::SUPPORTED_MAX,
        cluster: cluster_id(7),
        supported_by: node_ids(supported_by),
        is_new_cluster: false,
        placement_mode: PlacementMode::Advise,
    }
}

/// Returns the ID of a cluster that was bootstrapped by one node with this data directory ID.
pub(super) fn cluster_id(directory: u64) -> ClusterId {
    ClusterId::derive("test", &[(NodeId(1), DirectoryId(directory))].into())
}

/// Applies a change at index 9, with the actor `ada` and no requester.
pub(super) fn try_apply(state: &mut CatalogState, change: Change) -> Result<CatalogReply, CatalogError> {
    let position = Position { index: 9, ordinal: 1, time_ms: 1_234 };
    state.apply(position, &CatalogCommand { actor: "ada".into(), change, requester: None })
}

#[track_caller]
pub(super) fn apply_all(state: &mut CatalogState, changes: impl IntoIterator<Item = Change>) {
    for change in changes {
        try_apply(state, change).expect("the change is accepted");
    }
}

#[track_caller]
pub(super) fn group(state: &CatalogState, name: &str) -> Group {
    state.group_named(&name.parse().expect("a name")).expect("the group exists").clone()
}

/// Returns a catalog with four nodes and the plugin `acme/kv@1`.
pub(super) fn sample_catalog() -> CatalogState {
    let mut state = CatalogState::default();
    apply_all(
        &mut state,
        [register(1), register(2), register(3), register(4), publish("acme/kv@1", b"kv 1")],
    );
    state
}

/// Reconciles a node against all groups in the catalog.
pub(super) fn reconcile(
    state: &CatalogState,
    node: NodeId,
    inventory: &crate::NodeInventory,
) -> Vec<crate::Instruction> {
    crate::reconcile(state, node, inventory, state.groups().map(|group| group.id))
}
