//! Tests of placement permissions, audit records and the decision history.

use super::{
    TestCatalog, command, label, move_replica, pause, pin, request_drain, settings, spread, transfer,
};
use crate::{
    AccessChange, Action, AuthContext, Caller, CatalogCommand, Change, Grant, NewToken, PlacementChange,
    Principal, Requester, TenantRole,
    limits::{DECISION_REASON_BYTES_MAX, DECISIONS_PER_CHANGE_MAX, PLACEMENT_HISTORY_MAX},
    tests::fixtures::{create_group, node_ids},
};
use quorate_types::{
    PlacementAction::SetCatalogVoters,
    PlacementDecision,
    PlacementRule::{BalanceLeaders, Repair},
    PlacementSettingsEdit, Position, Secret, TenantName, TokenId,
};

const TENANT: TokenId = TokenId(1);
const OPERATOR: TokenId = TokenId(2);

fn with_tokens() -> TestCatalog {
    let mut catalog = TestCatalog::in_act_mode();
    let tenant: TenantName = "acme".parse().expect("a name");
    catalog.apply_ok(Change::Access(AccessChange::CreateTenant { name: tenant.clone() }));
    for grant in [Grant::Tenant { tenant, role: TenantRole::Admin }, Grant::Operator] {
        let secret = Secret::new([7; 32]).digest();
        let token = NewToken { name: "test".into(), grant, secret, expires_ms: None, replaces: None };
        catalog.apply_ok(Change::Access(AccessChange::CreateToken(token)));
    }
    catalog.apply_ok(create_group("other/5", "acme/kv@1", &[1, 2, 3]));
    catalog
}

fn requested_by(token: TokenId, change: Change) -> CatalogCommand {
    CatalogCommand {
        requester: Some(Requester { token: Some(token), operator: None, address: String::new() }),
        ..command(change)
    }
}

#[test]
fn tenant_can_configure_and_get_explanation_of_placement_only_for_own_groups() {
    let (catalog, context) = (with_tokens(), AuthContext::default());
    let is_allowed =
        |token, change| catalog.state.allow_change(&requested_by(token, change), &context).is_ok();
    assert!(is_allowed(TENANT, spread("acme/1", &["rack"])));
    for change in [
        spread("other/5", &["rack"]),
        pin("acme/1", false),
        pin("quorate/catalog", false),
        label("zone=a", &[]),
        request_drain(1, 1),
        pause(1),
        settings(PlacementSettingsEdit::default()),
    ] {
        assert!(is_allowed(OPERATOR, change.clone()) && !is_allowed(TENANT, change.clone()), "{change:?}");
    }
    let caller = Caller { principal: Principal::Token(TENANT), address: None };
    let is_allowed =
        |action, id| catalog.state.allow(&caller, action, catalog.group(id).name.clone(), &context).is_ok();
    assert!(
        is_allowed(Action::ExplainPlacement, 1)
            && !is_allowed(Action::ExplainPlacement, 5)
            && !is_allowed(Action::PlanPlacement, 1)
    );
}

#[test]
fn a_tenant_sees_the_decisions_about_its_own_groups() {
    let mut catalog = with_tokens();
    assert!(catalog.accepts(0, Repair, SetCatalogVoters(node_ids(&[1, 2, 4]))));
    assert_eq!(
        catalog.decide([1, 5].map(|id| catalog.plan(id, Repair, move_replica(3, 4))).into()),
        [true, true]
    );
    let view = catalog.state.audit_view(&Principal::Token(TENANT));
    let visible = catalog.state.audit().filter(|record| view.is_visible(record));
    assert_eq!(
        visible.map(|record| (&*record.actor, &*record.description)).collect::<Vec<_>>(),
        [(
            "placement driver on node 1",
            "group acme/1: move the replica on node 3 to node 4 (repair: figures)"
        )]
    );
}

#[test]
fn audit_log_reader_can_resume_between_records_of_same_raft_entry() {
    let mut catalog = with_tokens();
    let transfers = [1, 2, 3].map(|id| catalog.plan(id, BalanceLeaders, transfer(1, 2)));
    let decide = command(Change::Placement(PlacementChange::Decide(transfers.into())));
    for (ordinal, command) in (0..).zip([&decide, &requested_by(OPERATOR, label("zone=a", &[])), &decide]) {
        catalog
            .state
            .apply(Position { index: 100, ordinal, ..catalog.position }, command)
            .expect("a valid change");
    }
    let (mut seen, mut by_operator) = ((99, 0), Vec::new());
    while let Some(next) = catalog.state.audit_after(Some(seen)).first() {
        seen = (next.position.index, next.position.ordinal);
        by_operator.push(next.requester.is_some());
    }
    assert_eq!(by_operator, [false, false, false, true, false, false, false]);
}

#[test]
fn decision_history_is_bounded() {
    let mut catalog = TestCatalog::in_act_mode();
    let decision = catalog.plan(1, BalanceLeaders, transfer(1, 2));
    let too_many = PlacementChange::Decide(vec![decision.clone(); DECISIONS_PER_CHANGE_MAX + 1]);
    assert!(catalog.apply(Change::Placement(too_many)).is_err());
    for batch in vec![decision.clone(); PLACEMENT_HISTORY_MAX].chunks(DECISIONS_PER_CHANGE_MAX) {
        catalog.decide(batch.to_vec());
    }
    catalog.decide(vec![PlacementDecision { reason: "€".repeat(DECISION_REASON_BYTES_MAX), ..decision }]);
    assert_eq!(catalog.state.placement_history().count(), PLACEMENT_HISTORY_MAX);
    let newest = catalog.state.placement_history().next_back().expect("a record");
    assert_eq!(newest.decision.reason, "€".repeat(DECISION_REASON_BYTES_MAX / 3));
}
