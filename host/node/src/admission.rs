//! Decides which peers a node accepts. A node is identified by its node ID and data directory ID, and belongs
//! to one cluster. Its address proves nothing.

use crate::planted::planted;
use quorate_catalog::CatalogState;
use quorate_types::{Admission, ClusterIdentity, DirectoryId, Handshake, Level, NodeId, RegistrationStatus};

/// Looks up what the cluster knows about `node` with this data directory. `local_cluster` is the cluster
/// identity stored in the local data directory.
#[must_use]
pub fn recognize_peer(
    catalog: &CatalogState,
    local_cluster: Option<&ClusterIdentity>,
    node: NodeId,
    directory: DirectoryId,
) -> RegistrationStatus {
    if catalog.was_removed(node) && !planted!(AcceptRemovedNode) {
        return RegistrationStatus::Removed;
    }
    // The initial nodes are known before they are registered, and before the catalog has been read.
    let initial_directory =
        || local_cluster.and_then(|local_cluster| local_cluster.initial_nodes.get(&node).copied());
    match catalog.node(node).map(|known| known.directory).or_else(initial_directory) {
        None => RegistrationStatus::Unknown,
        Some(known) if known == directory => RegistrationStatus::Registered,
        Some(_) => RegistrationStatus::OtherDirectory,
    }
}

/// Decides whether to accept a peer that sent this handshake.
#[must_use]
pub fn admit_peer(
    catalog: &CatalogState,
    local_cluster: Option<&ClusterIdentity>,
    handshake: &Handshake,
) -> Admission {
    let Handshake { node, directory, cluster, max_level, .. } = *handshake;
    if local_cluster.is_some_and(|local_cluster| cluster.is_some_and(|other| other != local_cluster.id)) {
        return Admission::OtherCluster;
    }
    // A cluster has an ID only if all its nodes support `Level::CLUSTER_ID`. An ID in the local data
    // directory therefore implies that protocol level, even before the catalog has been read.
    let level =
        if local_cluster.is_some() { catalog.level().max(Level::CLUSTER_ID) } else { catalog.level() };
    // Check the protocol level before the data directory. A node of an older release stops participating in
    // its cluster if it is refused for its data directory, even if the refusal comes from a different
    // cluster.
    if max_level < level {
        return Admission::Outdated { level };
    }
    match recognize_peer(catalog, local_cluster, node, directory) {
        RegistrationStatus::OtherDirectory => Admission::OtherDirectory,
        RegistrationStatus::Removed => Admission::Removed,
        // A joining node must adopt the cluster ID first.
        RegistrationStatus::Unknown if local_cluster.is_some() && cluster.is_none() => Admission::Unknown,
        RegistrationStatus::Unknown | RegistrationStatus::Registered => Admission::Accepted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_catalog::{CatalogCommand, Change};
    use quorate_types::{ClusterId, Level, PlacementMode, Position};
    use std::collections::BTreeMap;

    fn directory(node: u64) -> DirectoryId {
        DirectoryId(node + 100)
    }

    /// Returns the identity of a cluster with the initial nodes 1 and 2.
    fn local_cluster() -> ClusterIdentity {
        let initial_nodes: BTreeMap<_, _> = [1, 2].map(|node| (NodeId(node), directory(node))).into();
        ClusterIdentity { id: ClusterId::derive("blue", &initial_nodes), initial_nodes }
    }

    fn handshake(node: u64, cluster: Option<ClusterId>) -> Handshake {
        Handshake {
            node: NodeId(node),
            directory: directory(node),
            cluster,
            max_level: Level::SUPPORTED_MAX,
            incarnation: 1,
        }
    }

    fn register(node: u64) -> Change {
        let (address, engine_fingerprint) = (format!("{node}:1"), "engine".to_owned());
        Change::RegisterNode { node: NodeId(node), address, engine_fingerprint, directory: directory(node) }
    }

    fn catalog(changes: impl IntoIterator<Item = Change>) -> CatalogState {
        let mut catalog = CatalogState::default();
        for change in changes {
            let command = CatalogCommand { actor: "ada".to_owned(), change, requester: None };
            catalog.apply(Position::default(), &command).expect("the change is valid");
        }
        catalog
    }

    #[test]
    fn cluster_members_are_accepted_before_registration() {
        let (empty, local_cluster) = (CatalogState::default(), local_cluster());
        let admit = |handshake| admit_peer(&empty, Some(&local_cluster), &handshake);
        assert_eq!(admit(handshake(2, Some(local_cluster.id))), Admission::Accepted);
        assert_eq!(
            admit(handshake(9, Some(local_cluster.id))),
            Admission::Accepted,
            "the node has adopted the cluster ID"
        );
        assert_eq!(
            admit(handshake(2, None)),
            Admission::Accepted,
            "the initial node has not stored the cluster ID yet"
        );
        assert_eq!(admit(handshake(9, None)), Admission::Unknown);
        let wiped = Handshake { directory: DirectoryId(7), ..handshake(2, None) };
        assert_eq!(admit(wiped), Admission::OtherDirectory);
        let other_cluster = ClusterId::derive("blue", &BTreeMap::new());
        assert_eq!(admit(handshake(2, Some(other_cluster))), Admission::OtherCluster);
    }

    #[test]
    fn node_without_a_cluster_id_checks_only_the_peers_data_directory_id() {
        let catalog = catalog([register(1)]);
        let admit = |handshake| admit_peer(&catalog, None, &handshake);
        assert_eq!(admit(handshake(1, None)), Admission::Accepted);
        assert_eq!(
            admit(handshake(2, None)),
            Admission::Accepted,
            "initial nodes are accepted before they are registered"
        );
        assert_eq!(
            admit(Handshake { directory: DirectoryId(7), ..handshake(1, None) }),
            Admission::OtherDirectory
        );
        assert_eq!(
            admit(handshake(1, Some(local_cluster().id))),
            Admission::Accepted,
            "the peer learned the cluster ID first"
        );
    }

    #[test]
    fn removed_node_is_refused_with_any_data_directory() {
        let raise = Change::RaiseLevel {
            is_new_cluster: false,
            placement_mode: PlacementMode::Advise,
            level: Level::SUPPORTED_MAX,
            cluster: local_cluster().id,
            supported_by: vec![NodeId(1), NodeId(2)],
        };
        let catalog = catalog([register(1), register(2), raise, Change::RemoveNode { node: NodeId(2) }]);
        for (cluster, directory) in [(Some(local_cluster().id), directory(2)), (None, DirectoryId(7))] {
            let handshake = Handshake { directory, ..handshake(2, cluster) };
            assert_eq!(admit_peer(&catalog, Some(&local_cluster()), &handshake), Admission::Removed);
        }
    }

    #[test]
    fn outdated_protocol_version_takes_precedence_over_other_reasons_to_refuse_a_peer() {
        let (level, cluster) = (Level::SUPPORTED_MAX, local_cluster().id);
        let raise = Change::RaiseLevel {
            is_new_cluster: false,
            placement_mode: PlacementMode::Advise,
            level,
            cluster,
            supported_by: vec![NodeId(1)],
        };
        let catalog = catalog([register(1), raise]);
        for directory in [directory(1), DirectoryId(7)] {
            let old = Handshake { directory, max_level: Level::FIRST, ..handshake(1, None) };
            assert_eq!(admit_peer(&catalog, Some(&local_cluster()), &old), Admission::Outdated { level });
        }
    }

    #[test]
    fn node_with_a_cluster_id_refuses_outdated_peer_even_before_loading_the_catalog() {
        let (local_cluster, old) =
            (local_cluster(), Handshake { max_level: Level::FIRST, ..handshake(2, None) });
        let admit = |local_cluster| admit_peer(&CatalogState::default(), local_cluster, &old);
        assert_eq!(admit(Some(&local_cluster)), Admission::Outdated { level: Level::CLUSTER_ID });
        assert_eq!(admit(None), Admission::Accepted, "the cluster has no ID yet");
    }
}
