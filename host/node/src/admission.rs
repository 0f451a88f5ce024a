//! Whom a node hears. A node is its number with its data folder, and belongs to one cluster; where it is
//! reached proves nothing.

use crate::planted::planted;
use quorate_catalog::CatalogState;
use quorate_types::{Acquaintance, Admission, ClusterIdentity, FolderId, Greeting, Level, NodeId};

/// What a cluster knows of the node of this number in this data folder. `own`: the cluster, as the folder of
/// the node that is asked has it.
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
    // Founders are known before they are registered, and while the catalog has yet to be read.
    let founder = || own.and_then(|own| own.founders.get(&node).copied());
    match catalog.node(node).map(|known| known.folder).or_else(founder) {
        None => Acquaintance::None,
        Some(known) if known == folder => Acquaintance::Known,
        Some(_) => Acquaintance::OtherFolder,
    }
}

/// Whether a node that greets so is heard.
#[must_use]
pub fn admission(catalog: &CatalogState, own: Option<&ClusterIdentity>, greeting: &Greeting) -> Admission {
    let Greeting { node, folder, cluster, reads, .. } = *greeting;
    if own.is_some_and(|own| cluster.is_some_and(|other| other != own.id)) {
        return Admission::OtherCluster;
    }
    // A cluster has an id only where all nodes read that. The folder says so before the catalog has been read.
    let level = if own.is_some() { catalog.level().max(Level::NAMED) } else { catalog.level() };
    // First, as an older node that is told of its folder takes no part any more, also when it is a stranger.
    if reads < level {
        return Admission::Behind { level };
    }
    match acquaintance(catalog, own, node, folder) {
        Acquaintance::OtherFolder => Admission::OtherFolder,
        Acquaintance::Removed => Admission::Removed,
        // Whoever joins takes over the id first.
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

    /// The cluster of nodes 1 and 2.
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
            catalog.apply(Position::default(), &command).expect("it is in order");
        }
        catalog
    }

    #[test]
    fn nodes_of_one_cluster_hear_each_other_before_they_are_registered() {
        let (empty, own) = (CatalogState::default(), own());
        let heard = |greeting| admission(&empty, Some(&own), &greeting);
        assert_eq!(heard(greeting(2, Some(own.id))), Admission::Welcome);
        assert_eq!(heard(greeting(9, Some(own.id))), Admission::Welcome, "it has been told the id");
        assert_eq!(heard(greeting(2, None)), Admission::Welcome, "it has yet to write the id down");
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
            "founders are heard before they are registered"
        );
        assert_eq!(heard(Greeting { folder: FolderId(7), ..greeting(1, None) }), Admission::OtherFolder);
        assert_eq!(heard(greeting(1, Some(own().id))), Admission::Welcome, "it knows the id first");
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
        assert_eq!(heard(None), Admission::Welcome, "nobody has an id yet");
    }
}
