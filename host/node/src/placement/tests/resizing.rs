//! Tests of changing a group's replica count.

use super::cluster::Cluster;
use quorate_catalog::{Change, MembersEdit, PlacementChange};
use quorate_types::{GroupId, GroupPlacementEdit, MemberRole, NodeId, PlacementSettings};

const GROUP: GroupId = GroupId(1);

fn voters_after(cluster: &mut Cluster, seconds: u64) -> Vec<u64> {
    cluster.run(seconds);
    cluster.catalog.group(GROUP).unwrap().desired_nodes(MemberRole::Voter).map(|node| node.0).collect()
}

fn set_replica_count(replicas: u32) -> Change {
    let edit = GroupPlacementEdit { replicas: Some(replicas), ..Default::default() };
    Change::Placement(PlacementChange::EditGroup { name: "acme/g1".parse().unwrap(), edit })
}

#[test]
fn group_converges_to_replica_count_until_operator_sets_members() {
    let mut cluster = Cluster::new(5, &[[1, 2, 3]]);
    cluster.apply(set_replica_count(7));
    assert_eq!(voters_after(&mut cluster, 10), [1, 2, 3, 4, 5]);
    cluster.apply(set_replica_count(4));
    assert_eq!(voters_after(&mut cluster, 10).len(), 4);
    let edit = MembersEdit::Full([1, 2].map(|node| (NodeId(node), MemberRole::Voter)).to_vec());
    cluster.apply(Change::ChangeMembers { name: "acme/g1".parse().unwrap(), edit });
    assert_eq!(voters_after(&mut cluster, 10), [1, 2]);
}

#[test]
fn group_returns_to_its_replica_count_after_recovery_from_quorum_loss() {
    let mut cluster = Cluster::new(5, &[[1, 2, 3]]);
    let survivors = cluster.catalog.group(GROUP).unwrap().members[..1].to_vec();
    cluster.apply(Change::RecordRecovery { group: GROUP, epoch: 1, survivors });
    assert_eq!(voters_after(&mut cluster, 0), [1]);
    assert_eq!(voters_after(&mut cluster, 10).len(), 3);
}

#[test]
fn wait_for_a_slot_does_not_hide_a_lack_of_nodes() {
    let mut cluster = Cluster::new(3, &[[1, 2, 3], [2, 3, 1]]);
    let settings = PlacementSettings { moves_max: 1, ..Default::default() };
    cluster.change(PlacementChange::EditSettings(settings.into()));
    cluster.run(5);
    cluster.apply(set_replica_count(1));
    for (replicas, obstacle) in
        [(1, "waits for the changes of other groups"), (5, "every node has a replica")]
    {
        let edit = GroupPlacementEdit { replicas: Some(replicas), ..Default::default() };
        cluster.change(PlacementChange::EditGroup { name: "acme/g2".parse().unwrap(), edit });
        let problems = cluster.inspect().explain(GroupId(2)).unwrap().explanation.problems;
        assert!(problems.iter().any(|problem| problem.to_string().contains(obstacle)), "{problems:?}");
    }
}
