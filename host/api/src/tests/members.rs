//! Tests of the validation of membership change requests.

use crate::validate::change_members;
use quorate_catalog::MembersEdit;
use quorate_proto::{
    reason,
    v1::{ChangeMembersRequest, MemberSet},
};
use quorate_types::{MemberRole, NodeId};

#[test]
fn membership_request_must_give_either_complete_member_list_or_incremental_changes() {
    let set = || Some(MemberSet { voters: vec![1, 2], learners: vec![3], witnesses: vec![4] });
    let all = change_members(ChangeMembersRequest { set: set(), ..ChangeMembersRequest::default() });
    let expected = [
        (NodeId(1), MemberRole::Voter),
        (NodeId(2), MemberRole::Voter),
        (NodeId(3), MemberRole::Learner),
        (NodeId(4), MemberRole::Witness),
    ];
    assert_eq!(all.expect("a full set is valid"), MembersEdit::Full(expected.to_vec()));

    let edit = ChangeMembersRequest {
        add_learners: vec![4],
        remove: vec![1],
        promote: vec![3],
        ..ChangeMembersRequest::default()
    };
    let add = vec![(NodeId(4), MemberRole::Learner)];
    let expected = MembersEdit::Partial { add, remove: vec![NodeId(1)], promote: vec![NodeId(3)] };
    assert_eq!(change_members(edit.clone()).expect("an edit is valid"), expected);

    for invalid in [ChangeMembersRequest::default(), ChangeMembersRequest { set: set(), ..edit }] {
        assert_eq!(
            change_members(invalid).expect_err("exactly one of set and edit is required").reason(),
            reason::INVALID_ARGUMENT
        );
    }
}
