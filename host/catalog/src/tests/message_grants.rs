//! Tests of the grants for messages between tenants.

use super::{
    access::with_tokens,
    changes::expect_refused,
    fixtures::{apply_all, delete_group},
};
use crate::{
    AccessChange, AuthContext, CatalogCommand, CatalogError, CatalogState, Change, GroupPattern,
    MessageGrant, Requester, limits::TENANT_MESSAGE_GRANTS_MAX,
};
use quorate_types::{Level, Position, TokenId};

fn grant(sender: &str, receiver: &str) -> MessageGrant {
    MessageGrant { sender: sender.parse().unwrap(), receiver: receiver.parse().unwrap() }
}

fn allow(sender: &str, receiver: &str) -> Change {
    Change::Access(AccessChange::AllowMessages(grant(sender, receiver)))
}

fn disallow(sender: &str, receiver: &str) -> Change {
    Change::Access(AccessChange::DisallowMessages(grant(sender, receiver)))
}

#[test]
fn pattern_is_a_whole_name_or_a_whole_tenant() {
    for text in ["acme/a", "acme/*"] {
        assert_eq!(text.parse::<GroupPattern>().unwrap().to_string(), text);
    }
    for text in ["", "acme", "*", "*/*", "*/a", "acme/a*", "acme/a/*", "acme/a:7", "acme/a~7"] {
        assert!(text.parse::<GroupPattern>().is_err(), "{text}");
    }
}

#[test]
fn grant_allows_only_matching_names_in_one_direction() {
    let mut state = with_tokens();
    apply_all(&mut state, [allow("other/b", "acme/*"), allow("shop/*", "acme/a"), allow("shop/c", "acme/c")]);
    apply_all(&mut state, [disallow("shop/c", "acme/c"), disallow("other/b", "acme/a")]);
    let state = CatalogState::decode(&state.encode()).unwrap();
    for (sender, receiver, expected) in [
        ("acme/a", "acme/z", true),
        ("other/b", "acme/a", true),
        ("shop/z", "acme/a:7", true),
        ("other/bb", "acme/a", false),
        ("other/b", "shop/a", false),
        ("shop/c", "acme/c", false),
        ("acme/a", "other/b", false),
    ] {
        let is_allowed = state.access().allows_messages(&sender.parse().unwrap(), &receiver.parse().unwrap());
        assert_eq!(is_allowed, expected, "{sender} to {receiver}");
    }
}

#[test]
fn changes_need_finalization_and_the_receivers_admin_and_are_audited_once() {
    let mut state = with_tokens();
    let by = |token, change| {
        let requester =
            Some(Requester { token: Some(TokenId(token)), operator: None, address: String::new() });
        CatalogCommand { actor: "ada".into(), change, requester }
    };
    for change in [allow, disallow] {
        let permitted = |sender, receiver| -> Vec<u64> {
            let check =
                |token| state.allow_change(&by(token, change(sender, receiver)), &AuthContext::default());
            (1..=6).filter(|token| check(*token).is_ok()).collect()
        };
        assert_eq!(permitted("other/b", "acme/*"), [4, 6]);
        assert_eq!(permitted("acme/*", "other/b"), [6]);
        let command = CatalogCommand::decode(&by(4, change("other/b", "acme/*")).encode()).unwrap();
        assert_eq!(command.change.level(), Level::RELEASE_0_4);
        for _ in 0..2 {
            state.apply(Position { index: 10, ordinal: 0, time_ms: 2_000 }, &command).unwrap();
        }
    }
    let records = state.audit().filter(|record| record.tenant == "acme");
    assert_eq!(
        records.map(|record| record.description.as_str()).collect::<Vec<_>>(),
        ["message grant from other/b to acme/* added", "message grant from other/b to acme/* revoked"]
    );
}

#[test]
fn deleting_either_tenant_removes_a_grant() {
    let mut state = with_tokens();
    apply_all(
        &mut state,
        [allow("other/b", "acme/*"), allow("acme/*", "other/b"), allow("shop/*", "acme/a")],
    );
    let delete_tenant = Change::Access(AccessChange::DeleteTenant { name: "other".parse().unwrap() });
    apply_all(&mut state, [delete_group("other/b"), delete_tenant]);
    assert!(state.access().message_grants().eq([&grant("shop/*", "acme/a")]));
    let refusal = expect_refused(&mut state, allow("acme/*", "other/b"));
    assert!(matches!(refusal, CatalogError::TenantUnknown { .. }), "{refusal}");
}

#[test]
fn grants_are_limited_for_each_receiving_tenant() {
    let mut state = with_tokens();
    apply_all(
        &mut state,
        (0..TENANT_MESSAGE_GRANTS_MAX).map(|name| allow(&format!("other/{name}"), "acme/*")),
    );
    let refusal = expect_refused(&mut state, allow("other/b", "acme/*"));
    assert!(matches!(refusal, CatalogError::CapacityExceeded { .. }), "{refusal}");
    apply_all(&mut state, [allow("other/0", "acme/*"), allow("acme/*", "other/b")]);
}
