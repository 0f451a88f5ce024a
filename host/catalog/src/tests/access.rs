//! Tests of tenants, tokens, quotas and authorization.

use super::{
    changes::expect_refused,
    fixtures::{
        apply_all, create_group, delete_group, publish, raise_level, remove_node, remove_plugin,
        sample_catalog, to_publish, try_apply,
    },
};
use crate::{
    AccessChange, Action, AnyResource, AuthContext, Caller, CatalogCommand, CatalogError, CatalogReply,
    CatalogState, Change, Denied, Grant, InvalidGrants, NamespaceGrants, NewToken, PluginToPublish,
    Principal, Quotas, Requester, Requirement, TenantRole, limits::TENANT_TOKENS_MAX,
};
use quorate_types::{
    Declarations, GroupName, Level, NodeId, PerNodeResources, Position, Rates, Secret, SecurityState,
    SecurityStep, TenantName, TokenId,
};

fn tenant(name: &str) -> TenantName {
    name.parse().expect("a name")
}

fn group(name: &str) -> GroupName {
    name.parse().expect("a name")
}

fn access_change(change: AccessChange) -> Change {
    Change::Access(change)
}

fn create_tenant(name: &str) -> Change {
    access_change(AccessChange::CreateTenant { name: tenant(name) })
}

fn create_token(grant: Grant) -> Change {
    let secret = Secret::new([7; 32]).digest();
    access_change(AccessChange::CreateToken(NewToken {
        name: "ada".to_owned(),
        grant,
        secret,
        expires_ms: Some(9_000),
        replaces: None,
    }))
}

fn tenant_grant(role: TenantRole) -> Grant {
    Grant::Tenant { tenant: tenant("acme"), role }
}

fn namespace_grant(is_writable: bool) -> Grant {
    let namespaces = NamespaceGrants::new([("生产", false), ("dev", is_writable)]).expect("valid grants");
    Grant::Namespaces { tenant: tenant("acme"), namespaces }
}

fn change_tenant(shares_plugins: Option<bool>, paused: Option<bool>, quotas: Option<Quotas>) -> Change {
    access_change(AccessChange::ChangeTenant { name: tenant("acme"), shares_plugins, paused, quotas })
}

fn pause(name: &str, paused: bool) -> Change {
    access_change(AccessChange::PauseGroup { name: group(name), paused })
}

fn set_security(step: SecurityStep) -> Change {
    access_change(AccessChange::SetSecurity { step })
}

fn caller(principal: Principal) -> Caller {
    Caller { principal, address: None }
}

/// Returns a catalog with two groups, two tenants and six tokens: IDs 1 to 4 have the roles of `acme` in
/// ascending order, 5 is an operator, and 6 is a cluster admin.
pub(super) fn with_tokens() -> CatalogState {
    let mut state = sample_catalog();
    apply_all(
        &mut state,
        [create_group("acme/a", "acme/kv@1", &[1]), create_group("other/b", "acme/kv@1", &[1])],
    );
    apply_all(&mut state, [create_tenant("acme"), create_tenant("other")]);
    use TenantRole::{Admin, Publish, Read, Write};
    apply_all(&mut state, [Read, Write, Publish, Admin].map(|level| create_token(tenant_grant(level))));
    apply_all(&mut state, [create_token(Grant::Operator), create_token(Grant::Admin)]);
    state
}

#[test]
fn recreated_tenant_sees_only_its_own_audit_records() {
    let mut state = CatalogState::default();
    let changes = [
        create_tenant("acme"),
        create_token(tenant_grant(TenantRole::Admin)),
        access_change(AccessChange::DeleteTenant { name: tenant("acme") }),
        create_tenant("acme"),
        create_token(tenant_grant(TenantRole::Admin)),
        create_token(Grant::Admin),
    ];
    for (ordinal, change) in (0..).zip(changes) {
        let requester = Some(Requester { token: None, operator: None, address: String::new() });
        let command = CatalogCommand { actor: "root".to_owned(), change, requester };
        state.apply(Position { index: 1, ordinal, time_ms: 5 }, &command).expect("a valid change");
    }
    let visible = |token| -> Vec<u32> {
        let view = state.audit_view(&Principal::Token(TokenId(token)));
        state.audit().filter(|record| view.is_visible(record)).map(|record| record.position.ordinal).collect()
    };
    assert!(visible(1).is_empty(), "the token of the deleted tenant");
    assert_eq!(visible(2), [4]);
    assert_eq!(visible(3), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn roles_permit_only_their_actions_in_their_tenant() {
    let state = with_tokens();
    let is_allowed = |token, action: Action, name: &str| {
        state
            .allow(&caller(Principal::Token(TokenId(token))), action, group(name), &AuthContext::default())
            .is_ok()
    };
    // Each row has an action, the ID of the least privileged tenant token that may perform it (9 for none),
    // and whether an operator may.
    for (action, weakest, operator) in [
        (Action::Query, 1, false),
        (Action::Submit, 2, false),
        (Action::DeleteGroup, 3, false),
        (Action::CreateToken, 4, false),
        (Action::DescribeGroup, 1, true),
        (Action::TransferGroup, 9, true),
        (Action::SetSecurity, 9, false),
    ] {
        for token in 1..=4 {
            assert_eq!(is_allowed(token, action, "acme/a"), token >= weakest, "{action:?}, token {token}");
            assert!(
                !is_allowed(token, action, "other/b") && !is_allowed(token, action, "other/none"),
                "{action:?}, token {token}"
            );
        }
        assert_eq!(is_allowed(5, action, "acme/a"), operator, "{action:?}");
        assert!(is_allowed(6, action, "acme/a") && is_allowed(6, action, "other/b"), "{action:?}");
    }
}

#[test]
fn tenant_admin_cannot_create_cluster_tokens() {
    let state = with_tokens();
    let authorize = |owner: Option<TenantName>| {
        state
            .allow(&caller(Principal::Token(TokenId(4))), Action::CreateToken, owner, &AuthContext::default())
            .map(drop)
    };
    assert_eq!(authorize(Some(tenant("acme"))), Ok(()));
    assert_eq!(authorize(Some(tenant("other"))), Err(Denied::OtherTenant { own: tenant("acme") }));
    // The error must name the cluster admin role, not the tenant admin role that the token already has.
    assert!(matches!(
        authorize(None),
        Err(Denied::InsufficientRole { requirement: Requirement::ClusterAdmin, .. })
    ));
}

#[test]
fn denial_names_the_role_of_a_service() {
    let state = with_tokens();
    for (token, action, owner, ending) in [
        (1, Action::ExportCatalog, Some(tenant("acme")), "or the backup role"),
        (4, Action::ExportCatalog, None, "or the backup role without a tenant"),
        (1, Action::ServeEndpoint, Some(tenant("acme")), "or the gateway role"),
        (1, Action::CreateToken, Some(tenant("acme")), "the admin role in the tenant"),
    ] {
        let caller = caller(Principal::Token(TokenId(token)));
        let denied = state.allow(&caller, action, owner, &AuthContext::default()).unwrap_err();
        assert!(denied.to_string().ends_with(ending), "{denied}");
    }
}

#[test]
fn expired_and_revoked_tokens_are_denied() {
    let mut state = with_tokens();
    let authorize = |state: &CatalogState, time_ms| {
        let context = AuthContext { time_ms, ..AuthContext::default() };
        state.allow(&caller(Principal::Token(TokenId(1))), Action::ListNodes, AnyResource, &context).map(drop)
    };
    assert_eq!(authorize(&state, 8_999), Ok(()));
    assert_eq!(authorize(&state, 9_000), Err(Denied::TokenInvalid { cause: "it has expired" }));
    apply_all(&mut state, [access_change(AccessChange::RevokeToken { token: TokenId(1) })]);
    assert_eq!(authorize(&state, 0), Err(Denied::TokenInvalid { cause: "it was revoked" }));
    let again = expect_refused(&mut state, access_change(AccessChange::RevokeToken { token: TokenId(1) }));
    assert_eq!(again, CatalogError::TokenUnknown { token: TokenId(1) });
    // The revoked token's ID is not reused.
    let created = try_apply(&mut state, create_token(Grant::Operator));
    assert!(matches!(created, Ok(CatalogReply::Token(token)) if token.id == TokenId(7)));
}

#[test]
fn token_can_change_role_but_not_tenant() {
    let mut state = with_tokens();
    let change = |token, grant| access_change(AccessChange::ChangeToken { token: TokenId(token), grant });
    let is_allowed = |state: &CatalogState, token, action| {
        state
            .allow(
                &caller(Principal::Token(TokenId(token))),
                action,
                group("acme/a"),
                &AuthContext::default(),
            )
            .is_ok()
    };
    assert!(is_allowed(&state, 2, Action::Submit) && !is_allowed(&state, 1, Action::Submit));
    apply_all(
        &mut state,
        [change(2, tenant_grant(TenantRole::Read)), change(1, tenant_grant(TenantRole::Write))],
    );
    assert!(!is_allowed(&state, 2, Action::Submit) && is_allowed(&state, 1, Action::Submit));
    let foreign = Grant::Tenant { tenant: tenant("other"), role: TenantRole::Read };
    for grant in [foreign, Grant::Operator, Grant::Admin] {
        let error = expect_refused(&mut state, change(1, grant));
        assert!(matches!(&error, CatalogError::Malformed { cause } if cause.contains("stays")), "{error}");
    }
    expect_refused(&mut state, change(9, Grant::Operator));
    apply_all(&mut state, [change(5, Grant::Admin)]);
    assert!(is_allowed(&state, 5, Action::SetSecurity));
}

#[test]
fn newer_of_catalog_and_locally_persisted_security_setting_decides_anonymous_access() {
    let mut state = with_tokens();
    let authorize = |state: &CatalogState, persisted_security| {
        let context = AuthContext { persisted_security, ..AuthContext::default() };
        state.allow(&caller(Principal::Anonymous), Action::Submit, group("acme/a"), &context).map(drop)
    };
    let old = state.clone();
    for step in [SecurityStep::Listed, SecurityStep::Required] {
        assert_eq!(authorize(&state, SecurityState::default()), Ok(()));
        apply_all(&mut state, [set_security(step)]);
    }
    let required = state.access().security();
    assert_eq!(required, SecurityState { version: 2, step: SecurityStep::Required });
    assert_eq!(authorize(&state, SecurityState::default()), Err(Denied::TokenMissing));
    assert_eq!(
        authorize(&old, required),
        Err(Denied::TokenMissing),
        "a node that starts from an old snapshot"
    );
    apply_all(&mut state, [set_security(SecurityStep::Open)]);
    assert_eq!(authorize(&state, required), Ok(()), "the persisted setting is older than the catalog's");
    for action in [Action::CheckHealth, Action::WatchHealth] {
        let context = AuthContext { persisted_security: required, ..AuthContext::default() };
        assert!(
            old.allow(&caller(Principal::Anonymous), action, AnyResource, &context).is_ok(),
            "load balancers have no tokens"
        );
    }
}

#[test]
fn catalog_tracks_nodes_that_persisted_the_security_setting() {
    let mut state = with_tokens();
    let record_persisted = |node| access_change(AccessChange::RecordSecurityPersisted { node: NodeId(node) });
    assert_eq!(record_persisted(4).level(), Level::ROLE_CHANGES);
    let audit = state.audit().count();
    apply_all(&mut state, [record_persisted(4), record_persisted(4)]);
    assert!(
        state.access().is_security_persisted_by(NodeId(4))
            && !state.access().is_security_persisted_by(NodeId(3))
    );
    assert_eq!(state.audit().count(), audit, "internal bookkeeping is not audited");
    assert_eq!(
        expect_refused(&mut state, record_persisted(9)),
        CatalogError::NodeUnknown { node: NodeId(9) }
    );
    apply_all(&mut state, [remove_node(4)]);
    assert!(!state.access().is_security_persisted_by(NodeId(4)));
}

#[test]
fn forwarded_change_is_authorized_for_original_requester() {
    let mut state = with_tokens();
    apply_all(&mut state, [set_security(SecurityStep::Required)]);
    let authorize_from = |state: &CatalogState, token: Option<u64>, from: &str, change: Change| {
        let requester = token.map(|token| Requester {
            token: Some(token).filter(|token| *token > 0).map(TokenId),
            operator: None,
            address: from.to_owned(),
        });
        let command = CatalogCommand { actor: "node 2".to_owned(), change, requester };
        state.allow_change(&command, &AuthContext::default()).is_ok()
    };
    let authorize = |state: &CatalogState, token, change| authorize_from(state, token, "10.0.0.9:1", change);
    let register = || super::fixtures::register(1);
    assert!(authorize(&state, None, register()), "nodes register without a requester");
    assert!(
        !authorize(&state, None, delete_group("acme/a"))
            && !authorize(&state, Some(2), delete_group("acme/a"))
    );
    assert!(
        authorize(&state, Some(3), delete_group("acme/a"))
            && !authorize(&state, Some(3), delete_group("other/b"))
    );
    assert!(!authorize(&state, Some(0), create_token(Grant::Admin)), "without a token");
    assert!(authorize_from(&state, Some(0), "", create_token(Grant::Admin)), "a local client needs no token");
    assert!(!authorize(&state, Some(4), create_token(Grant::Admin)));
    apply_all(&mut state, [access_change(AccessChange::RevokeToken { token: TokenId(3) })]);
    assert!(!authorize(&state, Some(3), delete_group("acme/a")));

    let voters = || Change::ChangeCatalogVoters { voters: vec![NodeId(1)], changes: 0 };
    assert!(authorize(&state, None, voters()), "a newly configured node proposes this without a requester");
    assert!(authorize(&state, Some(5), voters()) && !authorize(&state, Some(4), voters()));
    apply_all(&mut state, [access_change(AccessChange::RevokeToken { token: TokenId(5) })]);
    assert!(!authorize(&state, Some(5), voters()));
}

#[test]
fn paused_group_refuses_requests_but_keeps_sessions() {
    let mut state = with_tokens();
    let authorize = |state: &CatalogState, action| {
        state.allow(&caller(Principal::Anonymous), action, group("acme/a"), &AuthContext::default()).map(drop)
    };
    let assert_paused = |state: &CatalogState| {
        assert!(matches!(authorize(state, Action::Submit), Err(Denied::Paused { .. })));
        assert!(matches!(authorize(state, Action::Query), Err(Denied::Paused { .. })));
        assert_eq!(
            (authorize(state, Action::KeepSession), authorize(state, Action::DescribeGroup)),
            (Ok(()), Ok(()))
        );
        assert!(
            state
                .allow(
                    &caller(Principal::Anonymous),
                    Action::Submit,
                    group("other/b"),
                    &AuthContext::default()
                )
                .is_ok()
        );
    };
    apply_all(&mut state, [pause("acme/a", true), pause("acme/a", true)]);
    assert_paused(&state);
    apply_all(&mut state, [pause("acme/a", false)]);
    assert_eq!(authorize(&state, Action::Submit), Ok(()));
    apply_all(&mut state, [change_tenant(None, Some(true), None)]);
    assert_paused(&state);
    apply_all(
        &mut state,
        [change_tenant(None, Some(false), None), pause("acme/a", true), delete_group("acme/a")],
    );
    assert_eq!(authorize(&state, Action::Submit), Ok(()), "a new group with the same name is not paused");
}

#[test]
fn quotas_refuse_growth_but_keep_existing_resources() {
    let mut state = with_tokens();
    let limits_max = [("memory_bytes_max".to_owned(), 1)].into();
    let quotas = Quotas { groups_max: Some(1), plugin_bytes_max: Some(6), limits_max, ..Quotas::default() };
    apply_all(&mut state, [change_tenant(None, None, Some(quotas.clone()))]);
    let exceeded = |quota: &str, value, max| CatalogError::QuotaExceeded {
        tenant: tenant("acme"),
        quota: quota.to_owned(),
        value,
        max,
    };
    assert_eq!(state.tenant_usage("acme"), (1, 4));
    assert_eq!(
        expect_refused(&mut state, create_group("acme/more", "acme/kv@1", &[1])),
        exceeded("groups", 2, 1)
    );
    assert_eq!(expect_refused(&mut state, publish("acme/kv@2", b"kv 2")), exceeded("plugin_bytes", 8, 6));
    apply_all(&mut state, [publish("acme/kv@1", b"kv 1"), delete_group("acme/a")]);
    let error = expect_refused(&mut state, create_group("acme/more", "acme/kv@1", &[1]));
    assert!(
        matches!(&error, CatalogError::QuotaExceeded { quota, .. } if quota == "memory_bytes_max"),
        "{error}"
    );
    apply_all(
        &mut state,
        [change_tenant(None, None, Some(Quotas::default())), create_group("acme/more", "acme/kv@1", &[1])],
    );
    let unknown = Quotas { limits_max: [("nothing".to_owned(), 1)].into(), ..Quotas::default() };
    expect_refused(&mut state, change_tenant(None, None, Some(unknown)));
}

#[test]
fn each_quota_requires_its_protocol_level() {
    let with_rates = |rates_max| change_tenant(None, None, Some(Quotas { rates_max, ..Quotas::default() }));
    assert_eq!(with_rates(Rates::default()).level(), Level::TENANTS);
    assert_eq!(with_rates(Rates { commands: None, fuel: Some(1) }).level(), Level::RATE_LIMITS);
    let stored = Quotas { stored_bytes_max: Some(1), ..Quotas::default() };
    assert_eq!(change_tenant(None, None, Some(stored.clone())).level(), Level::STORAGE_QUOTAS);
    let per_node =
        |per_node_max| change_tenant(None, None, Some(Quotas { per_node_max, ..stored.clone() })).level();
    assert_eq!(
        per_node(PerNodeResources { connections: Some(0), ..PerNodeResources::default() }),
        Level::PER_NODE_QUOTAS
    );
    assert_eq!(
        per_node(PerNodeResources { memory_bytes: Some(0), ..PerNodeResources::default() }),
        Level::MEMORY_QUOTAS
    );
}

#[test]
fn other_tenants_can_run_only_shared_plugins() {
    let mut state = with_tokens();
    let foreign = Grant::Tenant { tenant: tenant("other"), role: TenantRole::Publish };
    apply_all(&mut state, [create_token(foreign)]);
    let authorize_plugin = |state: &CatalogState, token| {
        let plugin = "acme/kv@1".parse().expect("a reference");
        state.allow_plugin(&caller(Principal::Token(TokenId(token))), &plugin, &AuthContext::default())
    };
    assert_eq!((authorize_plugin(&state, 3), authorize_plugin(&state, 6)), (Ok(()), Ok(())));
    assert!(matches!(authorize_plugin(&state, 7), Err(Denied::PluginNotShared { .. })));
    // A node with stale permissions, which still sees the plugins as shared, would forward these changes.
    let forwarded = |state: &CatalogState| {
        let upgrade = Change::UpgradeGroup { name: group("other/b"), plugin: "acme/kv@1".parse().ok() };
        [create_group("other/new", "acme/kv@1", &[1]), upgrade].map(|change| {
            let requester =
                Requester { token: Some(TokenId(7)), operator: None, address: "10.0.0.9:1".to_owned() };
            let command = CatalogCommand { actor: "node 2".to_owned(), change, requester: Some(requester) };
            state.allow_change(&command, &AuthContext::default()).is_ok()
        })
    };
    assert_eq!(forwarded(&state), [false; 2]);
    apply_all(&mut state, [change_tenant(Some(true), None, None)]);
    assert_eq!((authorize_plugin(&state, 7), forwarded(&state)), (Ok(()), [true; 2]));
}

#[test]
fn tenant_can_be_deleted_only_when_unused_and_its_plugins_and_tokens_are_removed() {
    let mut state = with_tokens();
    let delete_tenant = || access_change(AccessChange::DeleteTenant { name: tenant("acme") });
    let in_use = |name: &str| CatalogError::TenantInUse { tenant: tenant("acme"), group: group(name) };
    assert_eq!(
        expect_refused(&mut state, delete_tenant()),
        in_use("other/b"),
        "another tenant's group runs its plugin"
    );
    apply_all(&mut state, [delete_group("other/b")]);
    assert_eq!(
        expect_refused(&mut state, delete_tenant()),
        in_use("acme/a"),
        "only the tenant's own group remains"
    );
    apply_all(&mut state, [delete_group("acme/a"), delete_tenant()]);
    assert_eq!((state.plugins().count(), state.access().tenants().count()), (0, 1));
    let remaining: Vec<u64> = state.access().tokens().map(|token| token.id.0).collect();
    assert_eq!(remaining, [5, 6]);
    expect_refused(&mut state, remove_plugin("acme/kv@1"));
    expect_refused(&mut state, create_token(tenant_grant(TenantRole::Read)));
    expect_refused(&mut state, create_tenant("quorate"));
}

#[test]
fn replacement_token_revokes_the_old_one() {
    let mut state = with_tokens();
    let Change::Access(AccessChange::CreateToken(new)) = create_token(Grant::Admin) else {
        panic!("expected CreateToken")
    };
    let replace = |replaces| {
        access_change(AccessChange::CreateToken(NewToken {
            replaces: Some(TokenId(replaces)),
            ..new.clone()
        }))
    };
    apply_all(&mut state, [replace(6)]);
    assert!(state.access().token(TokenId(6)).is_none() && state.access().token(TokenId(7)).is_some());
    expect_refused(&mut state, replace(6));
}

#[test]
fn tokens_per_tenant_are_limited() {
    let mut state = with_tokens();
    let (acme, existing) = (tenant("acme"), 4);
    for _ in existing..TENANT_TOKENS_MAX {
        assert_eq!(state.check_token_limit(&acme), Ok(()));
        apply_all(&mut state, [create_token(tenant_grant(TenantRole::Read))]);
    }
    assert!(matches!(state.check_token_limit(&acme), Err(CatalogError::CapacityExceeded { .. })));
    assert_eq!(state.check_token_limit(&tenant("other")), Ok(()));
}

#[test]
fn access_state_round_trips_and_is_omitted_when_empty() {
    use prost::Message;
    use quorate_proto::catalog::v1;
    let written = v1::State::decode(&sample_catalog().encode()[..]).expect("just written");
    assert_eq!(written.access, None);
    let mut state = with_tokens();
    let limits_max = [("memory_bytes_max".to_owned(), 1), ("key_bytes_max".to_owned(), 2)].into();
    let rates_max = Rates { commands: Some(100), fuel: Some(1 << 40) };
    let quotas = Quotas {
        groups_max: Some(5),
        plugin_bytes_max: None,
        limits_max,
        stored_bytes_max: Some(7),
        rates_max,
        weight: Some(50),
        per_node_max: PerNodeResources { watches: Some(8), connections: Some(9), memory_bytes: Some(10) },
    };
    let changes = [
        create_tenant("acme"),
        change_tenant(Some(true), None, Some(quotas)),
        pause("acme/a", true),
        create_token(tenant_grant(TenantRole::Write)),
        access_change(AccessChange::ChangeToken { token: TokenId(2), grant: tenant_grant(TenantRole::Read) }),
        set_security(SecurityStep::Listed),
        access_change(AccessChange::RecordSecurityPersisted { node: NodeId(2) }),
        access_change(AccessChange::RevokeToken { token: TokenId(1) }),
        access_change(AccessChange::DeleteTenant { name: tenant("other") }),
    ];
    for change in changes {
        let requester =
            Some(Requester { token: Some(TokenId(6)), operator: None, address: "10.0.0.9:1".to_owned() });
        let command = CatalogCommand { actor: "ada".to_owned(), change, requester };
        assert_eq!(CatalogCommand::decode(&command.encode()), Ok(command.clone()));
        let outcome = state.apply(Position { index: 10, ..Position::default() }, &command);
        if let Ok(reply) = outcome {
            let outcome = quorate_replica::ports::Outcome::Reply(reply.encode());
            assert_eq!(CatalogReply::from_outcome(&outcome), Ok(reply));
        }
    }
    let last = state.audit().next_back().expect("a record");
    assert!(last.requester.is_some() && last.description.contains("revoked"), "{last:?}");
    assert_eq!(last.tenant, "acme");
    assert_eq!(CatalogState::decode(&state.encode()), Ok(state));
}

#[test]
fn namespace_token_reaches_the_same_groups_as_in_release_0_4() {
    let mut state = sample_catalog();
    apply_all(
        &mut state,
        [create_tenant("acme"), publish("acme/config@1", b"c"), publish("other/config@1", b"o")],
    );
    apply_all(&mut state, [true, false].map(|is_writable| create_token(namespace_grant(is_writable))));
    let [writer, reader] = [1, 2].map(|id| caller(Principal::Token(TokenId(id))));
    for (name, plugin, is_reachable) in [
        ("acme/config", "acme/config@1", true),
        ("acme/config-2-of-4", "acme/config@1", true),
        ("acme/config-copy", "acme/config@1", false),
        ("acme/naming", "acme/kv@1", false),
        ("acme/kv", "acme/kv@1", false),
        ("other/config", "other/config@1", false),
    ] {
        apply_all(&mut state, [create_group(name, plugin, &[1])]);
        let allows =
            |caller, action| state.allow(caller, action, group(name), &AuthContext::default()).is_ok();
        assert_eq!(
            [allows(&writer, Action::Submit), allows(&reader, Action::Query)],
            [is_reachable; 2],
            "{name}"
        );
        assert!(!allows(&reader, Action::Submit) && !allows(&writer, Action::Watch), "{name}");
    }
    let identity = state.identity(&writer).unwrap().unwrap();
    assert_eq!((identity.name(), identity.role()), ("token:ada", "user"));
    assert_eq!(identity.claims(), Some(r#"{"namespaces":{"dev":"write","生产":"read"}}"#));
}

#[test]
fn namespace_token_reaches_only_a_new_plugin_that_declares_it() {
    let mut state = sample_catalog();
    let declaring = |reference, enforces_namespaces| PluginToPublish {
        declarations: Some(Declarations { enforces_namespaces, holds_leases: false }),
        ..to_publish(reference, reference.as_bytes())
    };
    let digest = "8469cf1f5f12769c051b53af5bc9533b9af6e22f4a7459d815e133ae43620553".parse().unwrap();
    let released = PluginToPublish { digest, ..declaring("acme/naming@3", false) };
    let plugins = [declaring("acme/flags@1", true), declaring("acme/config@1", false), released];
    assert_eq!(Change::PublishPlugin(plugins[0].clone()).level(), Level::RELEASE_0_5);
    apply_all(
        &mut state,
        [raise_level(&[1, 2, 3, 4]), create_tenant("acme"), create_token(namespace_grant(true))],
    );
    apply_all(&mut state, plugins.map(Change::PublishPlugin));
    for (name, plugin, is_reachable) in [
        ("acme/flags-1-of-2", "acme/flags@1", true),
        ("acme/flags2", "acme/flags@1", false),
        ("acme/config", "acme/config@1", false),
        ("acme/naming", "acme/naming@3", true),
    ] {
        apply_all(&mut state, [create_group(name, plugin, &[1])]);
        let token = caller(Principal::Token(TokenId(1)));
        let allowed = state.allow(&token, Action::Query, group(name), &AuthContext::default());
        assert_eq!(allowed.is_ok(), is_reachable, "{name}");
    }
    assert_eq!(CatalogState::decode(&state.encode()), Ok(state));
}

#[test]
fn each_namespace_token_has_its_own_rates_for_commands_and_queries() {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_tenant("acme")]);
    let grants = [namespace_grant(true), namespace_grant(false), tenant_grant(TenantRole::Write)];
    apply_all(&mut state, grants.map(create_token));
    let [commands, queries, other] = [(1, Action::Submit), (1, Action::Query), (2, Action::Query)]
        .map(|(id, action)| state.metered_user(TokenId(id), action).unwrap());
    assert_eq!([commands.requests_per_second_max, queries.requests_per_second_max], [100, 5_000]);
    assert!(commands.subject != queries.subject && queries.subject != other.subject);
    assert_eq!(state.metered_user(TokenId(3), Action::Submit), None);
}

#[test]
fn invalid_namespace_grants_are_refused() {
    assert_eq!(NamespaceGrants::new([]), Err(InvalidGrants::Empty));
    for name in ["", "*", "a b", "a\"", "a\\", "a\n", &"a".repeat(129)] {
        assert_eq!(NamespaceGrants::new([(name, true)]), Err(InvalidGrants::Name), "{name}");
    }
    assert_eq!(NamespaceGrants::new([("a", true), ("a", false)]), Err(InvalidGrants::Duplicate("a".into())));
    let ids: Vec<_> = (0..22).map(|number| format!("{number:036}")).collect();
    let grants = |count| NamespaceGrants::new(ids.iter().take(count).map(|id| (id.as_str(), true))).err();
    assert_eq!([grants(21), grants(22)], [None, Some(InvalidGrants::TooLarge)]);
}

#[test]
fn gateway_and_namespaces_roles_need_finalization_and_are_stored() {
    assert_needs_finalization_and_is_stored(Grant::Gateway { tenant: None });
    assert_needs_finalization_and_is_stored(namespace_grant(true));
}

fn assert_needs_finalization_and_is_stored(grant: Grant) {
    let (name, secret) = ("ada".to_owned(), Secret::new([7; 32]).digest());
    let create = AccessChange::CreateToken(NewToken {
        name,
        grant: grant.clone(),
        secret,
        expires_ms: None,
        replaces: None,
    });
    let mut state = sample_catalog();
    apply_all(&mut state, [create_tenant("acme"), Change::Access(create.clone())]);
    let import = AccessChange::ImportTokens(state.access().tokens().cloned().collect());
    for change in [create, import, AccessChange::ChangeToken { token: TokenId(1), grant }] {
        assert_eq!(change.level(), Level::RELEASE_0_4, "{change:?}");
    }
    assert_eq!(CatalogState::decode(&state.encode()), Ok(state));
}

#[test]
fn every_action_has_a_unique_method() {
    for action in Action::ALL {
        assert_eq!(Action::from_path(&format!("/{}", action.method())), Some(*action));
        assert!(action.requirement() == Requirement::Nothing || !action.requirement().to_string().is_empty());
    }
    assert_eq!(Action::from_path("/quorate.v1.Commands/Nothing"), None);
}

#[test]
fn generated_page_lists_the_required_role_of_each_method() {
    const TABLE_HEAD: &str = "| method | needs |\n| --- | --- |\n";
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/roles.md");
    let page = std::fs::read_to_string(&path).expect("roles.md exists");
    let (before, _) = page.split_once(TABLE_HEAD).expect("roles.md has the table");
    let rows = Action::ALL.iter().map(|action| {
        let backup = if action.allows_backup_role() { ", or backup" } else { "" };
        let gateway = if action.allows_gateway_role() { ", or gateway" } else { "" };
        let namespaces = if action.allows_namespaces_role() { ", or namespaces" } else { "" };
        let user = if action.allows_users() { ", or an end user" } else { "" };
        format!("| `{}` | {}{backup}{gateway}{namespaces}{user} |\n", action.method(), action.requirement())
    });
    let expected = format!("{before}{TABLE_HEAD}{}", rows.collect::<String>());
    if std::env::var_os("QUORATE_WRITE_DOCS").is_some() {
        std::fs::write(&path, expected).expect("roles.md is writable");
    } else {
        assert_eq!(
            page, expected,
            "roles.md is out of date: run QUORATE_WRITE_DOCS=1 cargo test -p quorate-catalog generated_page"
        );
    }
}
