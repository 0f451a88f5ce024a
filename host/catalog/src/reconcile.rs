//! Compares a node's local replicas and plugins with the catalog, and computes the steps that make them
//! match.

use crate::{CatalogState, Group};
use quorate_types::{CodeId, GroupId, NodeId, PluginDigest, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

/// The replicas and plugins that a node currently has, and the fingerprint of its WebAssembly engine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeInventory {
    /// Identifies the node's WebAssembly engine and its configuration.
    pub engine_fingerprint: String,
    /// The node's replicas, including those stopped by a fault, but excluding the catalog's.
    pub replicas: BTreeMap<GroupId, ReplicaId>,
    /// The plugins whose files the node has stored.
    pub plugins: BTreeSet<PluginDigest>,
}

/// A step that a node must take to match the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
// The size of the variants does not matter: a node gets only a few instructions at a time, and they are
// short-lived.
#[allow(clippy::large_enum_variant)]
pub enum Instruction {
    /// Remove a replica that is no longer a member, with its log and state. Precedes any
    /// [`Instruction::Create`] for the same group.
    Remove { group: GroupId, replica: ReplicaId },
    /// Fetch a plugin that a replica needs. Precedes the [`Instruction::Create`]s that need it, but those do
    /// not have to wait for it: a replica can join its group and vote before it can apply entries.
    Fetch {
        digest: PluginDigest,
        /// The other nodes to try, most likely source first.
        from: Vec<NodeId>,
    },
    /// Create a replica.
    Create {
        /// The catalog's record of the group.
        group: Group,
        replica: ReplicaId,
    },
    /// Compile the plugin that a local replica's group is upgrading to, and report the result to the catalog.
    /// Follows the [`Instruction::Fetch`] for that plugin, if one is needed.
    Prepare {
        group: GroupId,
        /// The upgrade's sequence number within the group.
        number: u64,
        code: CodeId,
    },
    /// Stop a replica, or do not start it: the node's engine differs from the group's, so the replica could
    /// diverge. The remedy is to run the same version of Quorate as the other nodes.
    EngineMismatch {
        group: GroupId,
        replica: ReplicaId,
        /// The fingerprint of the WebAssembly engine that the group requires.
        engine_fingerprint: String,
    },
}

/// Returns the steps that make a node match the catalog for `groups`. `inventory` must list the node's
/// replicas of those groups.
///
/// `state` may be older than the node's replicas, for example while the catalog replays its log after a
/// restart. Group and replica IDs only increase, so replicas that are newer than `state` are recognized, and
/// never removed.
#[must_use]
pub fn reconcile(
    state: &CatalogState,
    node: NodeId,
    inventory: &NodeInventory,
    groups: impl IntoIterator<Item = GroupId>,
) -> Vec<Instruction> {
    let mut instructions = Vec::new();
    for (&group, &replica) in &inventory.replicas {
        if is_removed(state, node, group, replica) {
            instructions.push(Instruction::Remove { group, replica });
        }
    }
    let mut fetched = BTreeSet::new();
    for group in groups.into_iter().filter_map(|id| state.group(id)) {
        let Some(replica) = group.replica_on(node) else { continue };
        // A witness runs no plugin, so it needs neither the plugin's file nor a matching engine.
        let is_witness = group.is_witness(replica);
        if !is_witness && !group.supports_engine(&inventory.engine_fingerprint) {
            let engine_fingerprint = group.engine_fingerprint.clone();
            instructions.push(Instruction::EngineMismatch { group: group.id, replica, engine_fingerprint });
            continue;
        }
        let pending = group.pending_upgrade().filter(|_| !is_witness);
        for digest in [(!is_witness).then_some(group.digest), pending.map(|upgrade| upgrade.digest)]
            .into_iter()
            .flatten()
        {
            if !inventory.plugins.contains(&digest) && fetched.insert(digest) {
                instructions.push(Instruction::Fetch {
                    digest,
                    from: plugin_sources(state, node, Some(group), digest),
                });
            }
        }
        if let Some(upgrade) = pending.filter(|upgrade| !upgrade.prepared.contains(&node)) {
            let (number, code) = (upgrade.number, group.desired_code());
            instructions.push(Instruction::Prepare { group: group.id, number, code });
        }
        // A local replica with a higher ID is newer than this catalog state, and must not be replaced.
        if inventory.replicas.get(&group.id).is_none_or(|local| *local < replica) {
            instructions.push(Instruction::Create { group: group.clone(), replica });
        }
    }
    instructions
}

fn is_removed(state: &CatalogState, node: NodeId, group: GroupId, replica: ReplicaId) -> bool {
    match state.group(group) {
        Some(group) => group.replica_on(node) != Some(replica) && state.is_replica_id_assigned(replica),
        None => state.was_deleted(group),
    }
}

/// Returns the other nodes that may have a plugin's file, most likely first: the nodes that stored it at
/// publication, then the data replicas of `group`, then all the rest.
#[must_use]
pub fn plugin_sources(
    state: &CatalogState,
    node: NodeId,
    group: Option<&Group>,
    digest: PluginDigest,
) -> Vec<NodeId> {
    let published = state.plugin_with_digest(digest).map_or(&[][..], |plugin| &plugin.stored_on);
    let mut sources = Vec::new();
    let members = group.into_iter().flat_map(Group::placed_members);
    let with_data = members.filter(|member| !member.role.is_witness()).map(|member| member.node);
    for holder in published.iter().copied().chain(with_data).chain(state.nodes().map(|other| other.id)) {
        if holder != node && !sources.contains(&holder) {
            sources.push(holder);
        }
    }
    sources
}

/// Returns the subset of `plugins` that is neither published, nor a group's initial or current plugin, nor in
/// a group's upgrade history.
///
/// A lagging replica needs every version that its log refers to, including those of failed upgrades.
#[must_use]
pub fn unused_plugins(state: &CatalogState, plugins: &BTreeSet<PluginDigest>) -> BTreeSet<PluginDigest> {
    let mut unused = plugins.clone();
    for plugin in state.plugins() {
        unused.remove(&plugin.digest);
    }
    for group in state.groups() {
        let upgrades = group.upgrades.iter().map(|upgrade| upgrade.digest);
        for digest in upgrades.chain([group.digest, group.initial_plugin]) {
            unused.remove(&digest);
        }
    }
    unused
}
