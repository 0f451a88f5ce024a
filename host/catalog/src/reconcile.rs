use crate::{CatalogState, Group};
use quorate_types::{CodeId, GroupId, NodeId, PluginDigest, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

/// What a node has now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hosted {
    /// What its engine is and how it is set.
    pub engine_fingerprint: String,
    /// The replicas it holds, without the catalog's own; those that are stopped by a fault are among them.
    pub replicas: BTreeMap<GroupId, ReplicaId>,
    /// The plugins whose bytes it holds.
    pub plugins: BTreeSet<PluginDigest>,
}

/// What a node should do to become what the catalog says.
#[derive(Clone, Debug, PartialEq, Eq)]
// A node gets a handful at a time and takes them apart at once.
#[allow(clippy::large_enum_variant)]
pub enum Instruction {
    /// Remove a replica, with its log and its state: it is no member any more. Comes before a
    /// [`Instruction::Create`] for the same group.
    Remove { group: GroupId, replica: ReplicaId },
    /// Fetch the bytes of a plugin that a replica needs. Comes before the [`Instruction::Create`]s that need
    /// it, which may be followed already: a replica is in its group, and votes, before it can apply.
    Fetch {
        digest: PluginDigest,
        /// The nodes that should have it, the likeliest first, without this one.
        from: Vec<NodeId>,
    },
    /// Create a replica.
    Create {
        /// Its group, as the catalog has it.
        group: Group,
        replica: ReplicaId,
    },
    /// Compile the plugin that a group with a replica here is to run, and tell the catalog. Comes behind the
    /// [`Instruction::Fetch`] that it needs.
    Prepare {
        group: GroupId,
        /// Which upgrade of it.
        number: u64,
        code: CodeId,
    },
    /// A replica of this node must not run, and is to be stopped if it does: the node's engine is not the one
    /// its group runs on, so it could come to other results. Run the version of Quorate that the others run.
    Mismatch {
        group: GroupId,
        replica: ReplicaId,
        /// The engine the group runs on.
        engine_fingerprint: String,
    },
}

/// What a node should do about these groups to match the catalog. `hosted` must list its replicas of them.
///
/// A state that is older than what the node holds (a catalog replica that is still applying its log after a
/// restart) never removes a replica it has not heard of: group and replica numbers ascend, so it is known
/// which are from later.
#[must_use]
pub fn reconcile(
    state: &CatalogState,
    node: NodeId,
    hosted: &Hosted,
    groups: impl IntoIterator<Item = GroupId>,
) -> Vec<Instruction> {
    let mut instructions = Vec::new();
    for (&group, &replica) in &hosted.replicas {
        if is_gone(state, node, group, replica) {
            instructions.push(Instruction::Remove { group, replica });
        }
    }
    let mut fetched = BTreeSet::new();
    for group in groups.into_iter().filter_map(|id| state.group(id)) {
        let Some(replica) = group.replica_on(node) else { continue };
        // A witness runs nothing: any engine will do, and it needs no plugin.
        let is_witness = group.is_witness(replica);
        if !is_witness && !group.runs_on(&hosted.engine_fingerprint) {
            let engine_fingerprint = group.engine_fingerprint.clone();
            instructions.push(Instruction::Mismatch { group: group.id, replica, engine_fingerprint });
            continue;
        }
        let wanted = group.upgrade().filter(|_| !is_witness);
        for digest in [Some(group.digest).filter(|_| !is_witness), wanted.map(|upgrade| upgrade.digest)]
            .into_iter()
            .flatten()
        {
            if !hosted.plugins.contains(&digest) && fetched.insert(digest) {
                instructions
                    .push(Instruction::Fetch { digest, from: holders(state, node, Some(group), digest) });
            }
        }
        if let Some(upgrade) = wanted.filter(|upgrade| !upgrade.prepared.contains(&node)) {
            let (number, code) = (upgrade.number, group.wanted_code());
            instructions.push(Instruction::Prepare { group: group.id, number, code });
        }
        // A higher number is a replica from later than this state.
        if hosted.replicas.get(&group.id).is_none_or(|held| *held < replica) {
            instructions.push(Instruction::Create { group: group.clone(), replica });
        }
    }
    instructions
}

fn is_gone(state: &CatalogState, node: NodeId, group: GroupId, replica: ReplicaId) -> bool {
    match state.group(group) {
        Some(group) => group.replica_on(node) != Some(replica) && state.knows_replica(replica),
        None => state.was_deleted(group),
    }
}

/// The nodes that may have the bytes of a plugin, the likeliest first: those that held them when they were published,
/// those that run `group`, and then all others.
#[must_use]
pub fn holders(
    state: &CatalogState,
    node: NodeId,
    group: Option<&Group>,
    digest: PluginDigest,
) -> Vec<NodeId> {
    let published = state.plugin_with_digest(digest).map_or(&[][..], |plugin| &plugin.held_by);
    let mut holders = Vec::new();
    let members = group.into_iter().flat_map(Group::placed);
    let with_data = members.filter(|member| !member.role.is_witness()).map(|member| member.node);
    for holder in published.iter().copied().chain(with_data).chain(state.nodes().map(|other| other.id)) {
        if holder != node && !holders.contains(&holder) {
            holders.push(holder);
        }
    }
    holders
}

/// Those of these plugins that the catalog does not refer to: they are not published, and no group began with them or
/// was ever to run them, as far as that is remembered. A replica that lags needs each version that its log names, also
/// those that failed.
#[must_use]
pub fn unneeded(state: &CatalogState, plugins: &BTreeSet<PluginDigest>) -> BTreeSet<PluginDigest> {
    let mut unneeded = plugins.clone();
    for plugin in state.plugins() {
        unneeded.remove(&plugin.digest);
    }
    for group in state.groups() {
        let upgrades = group.upgrades.iter().map(|upgrade| upgrade.digest);
        for digest in upgrades.chain([group.digest, group.initial_plugin]) {
            unneeded.remove(&digest);
        }
    }
    unneeded
}
