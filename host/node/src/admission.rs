//! Decides which peers a node accepts. A node is identified by its node ID and data directory ID, and belongs
//! to one cluster. Its address proves nothing.

use crate::planted::planted;
use quorate_catalog::CatalogState;
use quorate_types::{Acquaintance, Admission, ClusterIdentity, FolderId, Greeting, Level, NodeId};

/// Looks up what the cluster knows about `node` with this data directory. `local_cluster` is the cluster
/// identity stored in the local data directory.
#[must_use]
pub fn acquaintance(
    catalog: &CatalogState,
    own: Option<&ClusterIdentity>,
    node: NodeId,
    folder: FolderId,
) -> Acquaintance {
    if catalog.was_removed(node) && !planted!(HearRemoved) {
        return Acquaintance::Removed;
    }
    // The initial nodes are known before they are registered, and before the catalog has been read.
    let founder = || own.and_then(|own| own.founders.get(&node).copied());
    match catalog.node(node).map(|known| known.folder).or_else(founder) {
        None => Acquaintance::None,
        Some(known) if known == folder => Acquaintance::Known,
        Some(_) => Acquaintance::OtherFolder,
    }
}

/// Decides whether to accept a peer that sent this handshake.
#[must_use]
pub fn admission(catalog: &CatalogState, own: Option<&ClusterIdentity>, greeting: &Greeting) -> Admission {
    let Greeting { node, folder, cluster, reads, .. } = *greeting;
    if own.is_some_and(|own| cluster.is_some_and(|other| other != own.id)) {
        return Admission::OtherCluster;
    }
    // A cluster has an ID only if all its nodes support `Level::NAMED`. The data directory shows this before
    // the catalog has been read.
    let level = if own.is_some() { catalog.level().max(Level::NAMED) } else { catalog.level() };
    // Checked first, because an older node that is refused for its data directory stops participating, even
    // if it belongs to another cluster.
    if reads < level {
        return Admission::Behind { level };
    }
    match acquaintance(catalog, own, node, folder) {
        Acquaintance::OtherFolder => Admission::OtherFolder,
        Acquaintance::Removed => Admission::Removed,
        // A joining node must adopt the cluster ID first.
        Acquaintance::None if own.is_some() && cluster.is_none() => Admission::Unknown,
        Acquaintance::None | Acquaintance::Known => Admission::Welcome,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_catalog::{CatalogCommand, Change};
    use quorate_types::{ClusterId, Level, PlacementMode, Position};
    use std::collections::BTreeMap;

    fn folder(node: u64) -> FolderId {
        FolderId(node + 100)
    }

    /// Returns the identity of a cluster with the initial nodes 1 and 2.
    fn own() -> ClusterIdentity {
        let founders: BTreeMap<_, _> = [1, 2].map(|node| (NodeId(node), folder(node))).into();
        ClusterIdentity { id: ClusterId::of("blue", &founders), founders }
    }

    fn greeting(node: u64, cluster: Option<ClusterId>) -> Greeting {
        Greeting { node: NodeId(node), folder: folder(node), cluster, reads: Level::READ, run: 1 }
    }

    fn register(node: u64) -> Change {
        let (address, engine_fingerprint) = (format!("{node}:1"), "engine".to_owned());
        Change::RegisterNode { node: NodeId(node), address, engine_fingerprint, folder: folder(node) }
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
    fn nodes_of_one_cluster_hear_each_other_before_they_are_registered() {
        let (empty, own) = (CatalogState::default(), own());
        let heard = |greeting| admission(&empty, Some(&own), &greeting);
        assert_eq!(heard(greeting(2, Some(own.id))), Admission::Welcome);
        assert_eq!(heard(greeting(9, Some(own.id))), Admission::Welcome, "the node has adopted the cluster ID");
        assert_eq!(heard(greeting(2, None)), Admission::Welcome, "the initial node has not stored the cluster ID yet");
        assert_eq!(heard(greeting(9, None)), Admission::Unknown);
        let emptied = Greeting { folder: FolderId(7), ..greeting(2, None) };
        assert_eq!(heard(emptied), Admission::OtherFolder);
        let strange = ClusterId::of("blue", &BTreeMap::new());
        assert_eq!(heard(greeting(2, Some(strange))), Admission::OtherCluster);
    }

    #[test]
    fn a_cluster_without_an_id_hears_whoever_has_the_folder_that_it_knows() {
        let catalog = catalog([register(1)]);
        let heard = |greeting| admission(&catalog, None, &greeting);
        assert_eq!(heard(greeting(1, None)), Admission::Welcome);
        assert_eq!(
            heard(greeting(2, None)),
            Admission::Welcome,
            "initial nodes are accepted before they are registered"
        );
        assert_eq!(heard(Greeting { folder: FolderId(7), ..greeting(1, None) }), Admission::OtherFolder);
        assert_eq!(heard(greeting(1, Some(own().id))), Admission::Welcome, "the peer learned the cluster ID first");
    }

    #[test]
    fn a_node_that_was_removed_is_told_so_whatever_folder_it_has() {
        let raise = Change::RaiseLevel {
            is_new: false,
            placement_mode: PlacementMode::Advise,
            level: Level::READ,
            cluster: own().id,
            readers: vec![NodeId(1), NodeId(2)],
        };
        let catalog = catalog([register(1), register(2), raise, Change::RemoveNode { node: NodeId(2) }]);
        for (cluster, folder) in [(Some(own().id), folder(2)), (None, FolderId(7))] {
            let greeting = Greeting { folder, ..greeting(2, cluster) };
            assert_eq!(admission(&catalog, Some(&own()), &greeting), Admission::Removed);
        }
    }

    #[test]
    fn who_cannot_read_what_is_written_is_told_so_and_nothing_else() {
        let (level, cluster) = (Level::READ, own().id);
        let raise = Change::RaiseLevel {
            is_new: false,
            placement_mode: PlacementMode::Advise,
            level,
            cluster,
            readers: vec![NodeId(1)],
        };
        let catalog = catalog([register(1), raise]);
        for folder in [folder(1), FolderId(7)] {
            let old = Greeting { folder, reads: Level::FIRST, ..greeting(1, None) };
            assert_eq!(admission(&catalog, Some(&own()), &old), Admission::Behind { level });
        }
    }

    #[test]
    fn a_cluster_with_an_id_hears_no_older_node_while_its_catalog_has_yet_to_be_read() {
        let (own, old) = (own(), Greeting { reads: Level::FIRST, ..greeting(2, None) });
        let heard = |own| admission(&CatalogState::default(), own, &old);
        assert_eq!(heard(Some(&own)), Admission::Behind { level: Level::NAMED });
        assert_eq!(heard(None), Admission::Welcome, "the cluster has no ID yet");
    }
}
