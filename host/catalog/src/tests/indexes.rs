//! Tests that compare the group table's indexes with full scans.

use super::fixtures::{
    apply_all, complete_change, create_group, delete_group, edit_members, sample_catalog, voters,
};
use crate::{CatalogState, Change, Group, LifecycleChange};
use quorate_types::GroupId;

/// Enough groups to fill several pages of the group table.
const GROUPS: u64 = 260;

fn check(state: &CatalogState, older: &CatalogState) {
    let changed = (1..=GROUPS).map(GroupId).filter(|id| state.group(*id) != older.group(*id));
    assert_eq!(state.changed_groups(older), changed.collect::<Vec<_>>());
    for (node, count) in state.replicas_by_node() {
        assert_eq!(
            count,
            state.groups().flat_map(Group::placed_members).filter(|member| member.node == node).count()
        );
    }
    for (node, count) in state.initial_leaders_by_node() {
        assert_eq!(count, state.groups().filter(|group| group.members[0].node == node).count());
    }
    assert!(state.changing_groups().eq(state.groups().filter(|group| group.pending_change.is_some())));
    assert_eq!(state.next_expiry_ms(), state.groups().filter_map(|group| group.phase.expires_ms()).min());
    let deleted = state.groups().filter(|group| group.phase.is_deleted()).count();
    assert_eq!(state.deleted_groups("acme").len(), deleted);
    assert_eq!(state.deleted_groups("acm"), []);
    assert_eq!(state.tenant_usage("acme").0, (state.groups().count() - deleted) as u64);
}

#[test]
fn group_indexes_and_diffs_agree_with_full_scans_after_changes_and_snapshot_restores() {
    let mut state = sample_catalog();
    apply_all(&mut state, [Change::Lifecycle(LifecycleChange::SetRetention { retention_ms: 1_000 })]);
    apply_all(
        &mut state,
        (1..=GROUPS).map(|id| create_group(&format!("acme/g{id}"), "acme/kv@1", &[1, 2, 3])),
    );
    check(&state, &sample_catalog());
    assert!(state.has_same_groups(&state.clone()));
    for id in [1, 127, 128].into_iter().chain(256..=GROUPS) {
        let name = format!("acme/g{id}");
        let soft_delete = Change::Lifecycle(LifecycleChange::SoftDelete(name.parse().expect("a name")));
        for change in [
            edit_members(&name, &voters(&[4]), &[1], &[]),
            complete_change(id, 1),
            soft_delete,
            delete_group(&name),
        ] {
            let older = state.clone();
            apply_all(&mut state, [change]);
            check(&state, &older);
            let restored = CatalogState::decode(&state.encode()).expect("a snapshot");
            assert!(restored == state);
            check(&restored, &older);
        }
    }
}
