//! Tests of tenants, tokens, quotas and authorization.

use super::{
    changes::refused,
    fixtures::{change, create, delete, furnished, must, publish, remove_node, remove_plugin},
};
use crate::{
    AccessChange, Act, Anything, At, Caller, CatalogCommand, CatalogError, CatalogReply, CatalogState,
    Change, Denied, Grant, Needs, NewToken, Quotas, Requester, TenantRole, Who, limits::TENANT_TOKENS_MAX,
};
use quorate_types::{
    GroupName, Level, NodeId, PerNode, Position, Rates, Secret, Security, SecurityStep, TenantName, TokenId,
};

fn tenant(name: &str) -> TenantName {
    name.parse().expect("a name")
}

fn group(name: &str) -> GroupName {
    name.parse().expect("a name")
}

fn access(change: AccessChange) -> Change {
    Change::Access(change)
}

fn create_tenant(name: &str) -> Change {
    access(AccessChange::CreateTenant { name: tenant(name) })
}

fn create_token(grant: Grant) -> Change {
    let secret = Secret::new([7; 32]).digest();
    access(AccessChange::CreateToken(NewToken {
        name: "ada".to_owned(),
        grant,
        secret,
        expires_ms: Some(9_000),
        replaces: None,
    }))
}

fn role(role: TenantRole) -> Grant {
    Grant::Tenant { tenant: tenant("acme"), role }
}

fn edit(shares_plugins: Option<bool>, paused: Option<bool>, quotas: Option<Quotas>) -> Change {
    access(AccessChange::ChangeTenant { name: tenant("acme"), shares_plugins, paused, quotas })
}

fn pause(name: &str, paused: bool) -> Change {
    access(AccessChange::PauseGroup { name: group(name), paused })
}

fn set_security(step: SecurityStep) -> Change {
    access(AccessChange::SetSecurity { step })
}

fn caller(who: Who) -> Caller {
    Caller { who, from: None }
}

/// Returns a catalog with two groups, two tenants and six tokens: IDs 1 to 4 have the roles of `acme` in
/// ascending order, 5 is an operator, and 6 is a cluster admin.
fn with_tokens() -> CatalogState {
    let mut state = furnished();
    must(&mut state, [create("acme/a", "acme/kv@1", &[1]), create("other/b", "acme/kv@1", &[1])]);
    must(&mut state, [create_tenant("acme"), create_tenant("other")]);
    use TenantRole::{Admin, Publish, Read, Write};
    must(&mut state, [Read, Write, Publish, Admin].map(|one| create_token(role(one))));
    must(&mut state, [create_token(Grant::Operator), create_token(Grant::Admin)]);
    state
}

#[test]
fn a_tenant_recreated_within_one_millisecond_sees_only_its_own_audit_records() {
    let mut state = CatalogState::default();
    let changes = [
        create_tenant("acme"),
        create_token(role(TenantRole::Admin)),
        access(AccessChange::DeleteTenant { name: tenant("acme") }),
        create_tenant("acme"),
        create_token(role(TenantRole::Admin)),
        create_token(Grant::Admin),
    ];
    for (ordinal, change) in (0..).zip(changes) {
        let requester = Some(Requester { token: None, from: String::new() });
        let command = CatalogCommand { actor: "root".to_owned(), change, requester };
        state.apply(Position { index: 1, ordinal, time_ms: 5 }, &command).expect("a valid change");
    }
    let visible = |token| -> Vec<u32> {
        let view = state.audit_view(Who::Token(TokenId(token)));
        state.audit().filter(|record| view.shows(record)).map(|record| record.position.ordinal).collect()
    };
    assert!(visible(1).is_empty(), "the token of the deleted tenant");
    assert_eq!(visible(2), [4]);
    assert_eq!(visible(3), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn each_role_may_do_its_own_and_nothing_of_others() {
    let state = with_tokens();
    let may = |token, act: Act, name: &str| {
        state.allow(&caller(Who::Token(TokenId(token))), act, group(name), &At::default()).is_ok()
    };
    // Each row has an action, the weakest tenant token that may perform it (9 for none), and whether an
    // operator may.
    for (act, weakest, operator) in [
        (Act::Query, 1, false),
        (Act::Submit, 2, false),
        (Act::DeleteGroup, 3, false),
        (Act::CreateToken, 4, false),
        (Act::DescribeGroup, 1, true),
        (Act::TransferGroup, 9, true),
        (Act::SetSecurity, 9, false),
    ] {
        for token in 1..=4 {
            assert_eq!(may(token, act, "acme/a"), token >= weakest, "{act:?}, token {token}");
            assert!(!may(token, act, "other/b") && !may(token, act, "other/none"), "{act:?}, token {token}");
        }
        assert_eq!(may(5, act, "acme/a"), operator, "{act:?}");
        assert!(may(6, act, "acme/a") && may(6, act, "other/b"), "{act:?}");
    }
}

#[test]
fn a_tenants_admin_makes_no_token_of_the_cluster() {
    let state = with_tokens();
    let make = |of: Option<TenantName>| {
        state.allow(&caller(Who::Token(TokenId(4))), Act::CreateToken, of, &At::default()).map(drop)
    };
    assert_eq!(make(Some(tenant("acme"))), Ok(()));
    assert_eq!(make(Some(tenant("other"))), Err(Denied::OtherTenant { own: tenant("acme") }));
    // The error must name the cluster admin role, not the tenant admin role that the token already has.
    assert!(matches!(make(None), Err(Denied::Role { needs: Needs::ClusterAdmin, .. })));
}

#[test]
fn a_token_is_of_no_use_once_it_has_expired_or_was_revoked() {
    let mut state = with_tokens();
    let ask = |state: &CatalogState, time_ms| {
        let at = At { time_ms, ..At::default() };
        state.allow(&caller(Who::Token(TokenId(1))), Act::ListNodes, Anything, &at).map(drop)
    };
    assert_eq!(ask(&state, 8_999), Ok(()));
    assert_eq!(ask(&state, 9_000), Err(Denied::TokenInvalid { why: "it has expired" }));
    must(&mut state, [access(AccessChange::RevokeToken { token: TokenId(1) })]);
    assert_eq!(ask(&state, 0), Err(Denied::TokenInvalid { why: "it was revoked" }));
    let again = refused(&mut state, access(AccessChange::RevokeToken { token: TokenId(1) }));
    assert_eq!(again, CatalogError::TokenUnknown { token: TokenId(1) });
    // The revoked token's ID is not reused.
    let made = change(&mut state, create_token(Grant::Operator));
    assert!(matches!(made, Ok(CatalogReply::Token(token)) if token.id == TokenId(7)));
}

#[test]
fn a_token_gets_another_role_and_no_other_tenant() {
    let mut state = with_tokens();
    let change = |token, grant| access(AccessChange::ChangeToken { token: TokenId(token), grant });
    let may = |state: &CatalogState, token, act| {
        state.allow(&caller(Who::Token(TokenId(token))), act, group("acme/a"), &At::default()).is_ok()
    };
    assert!(may(&state, 2, Act::Submit) && !may(&state, 1, Act::Submit));
    must(&mut state, [change(2, role(TenantRole::Read)), change(1, role(TenantRole::Write))]);
    assert!(!may(&state, 2, Act::Submit) && may(&state, 1, Act::Submit));
    let foreign = Grant::Tenant { tenant: tenant("other"), role: TenantRole::Read };
    for grant in [foreign, Grant::Operator, Grant::Admin] {
        let error = refused(&mut state, change(1, grant));
        assert!(matches!(&error, CatalogError::Malformed { cause } if cause.contains("stays")), "{error}");
    }
    refused(&mut state, change(9, Grant::Operator));
    must(&mut state, [change(5, Grant::Admin)]);
    assert!(may(&state, 5, Act::SetSecurity));
}

#[test]
fn who_shows_no_token_is_refused_once_one_is_required_whatever_an_older_catalog_says() {
    let mut state = with_tokens();
    let ask = |state: &CatalogState, kept| {
        let at = At { kept, ..At::default() };
        state.allow(&caller(Who::Anyone), Act::Submit, group("acme/a"), &at).map(drop)
    };
    let old = state.clone();
    for step in [SecurityStep::Listed, SecurityStep::Required] {
        assert_eq!(ask(&state, Security::default()), Ok(()));
        must(&mut state, [set_security(step)]);
    }
    let required = state.access().security();
    assert_eq!(required, Security { changes: 2, step: SecurityStep::Required });
    assert_eq!(ask(&state, Security::default()), Err(Denied::TokenMissing));
    assert_eq!(ask(&old, required), Err(Denied::TokenMissing), "a node that starts from an old snapshot");
    must(&mut state, [set_security(SecurityStep::Open)]);
    assert_eq!(ask(&state, required), Ok(()), "the persisted setting is older than the catalog's");
    for act in [Act::CheckHealth, Act::WatchHealth] {
        let at = At { kept: required, ..At::default() };
        assert!(old.allow(&caller(Who::Anyone), act, Anything, &at).is_ok(), "load balancers have no tokens");
    }
}

#[test]
fn the_catalog_knows_which_nodes_have_noted_that_tokens_may_be_asked_for() {
    let mut state = with_tokens();
    let note = |node| access(AccessChange::NoteSecurityKept { node: NodeId(node) });
    assert_eq!(note(4).level(), Level::NOTED);
    let audit = state.audit().count();
    must(&mut state, [note(4), note(4)]);
    assert!(state.access().is_security_kept_by(NodeId(4)) && !state.access().is_security_kept_by(NodeId(3)));
    assert_eq!(state.audit().count(), audit, "internal bookkeeping is not audited");
    assert_eq!(refused(&mut state, note(9)), CatalogError::NodeUnknown { node: NodeId(9) });
    must(&mut state, [remove_node(4)]);
    assert!(!state.access().is_security_kept_by(NodeId(4)));
}

#[test]
fn what_a_node_passes_on_is_decided_by_the_right_of_whoever_asked() {
    let mut state = with_tokens();
    must(&mut state, [set_security(SecurityStep::Required)]);
    let ask_from = |state: &CatalogState, token: Option<u64>, from: &str, change: Change| {
        let requester = token.map(|token| Requester {
            token: Some(token).filter(|token| *token > 0).map(TokenId),
            from: from.to_owned(),
        });
        let command = CatalogCommand { actor: "node 2".to_owned(), change, requester };
        state.allow_change(&command, &At::default()).is_ok()
    };
    let ask = |state: &CatalogState, token, change| ask_from(state, token, "10.0.0.9:1", change);
    let register = || super::fixtures::register(1);
    assert!(ask(&state, None, register()), "nodes register without a requester");
    assert!(!ask(&state, None, delete("acme/a")) && !ask(&state, Some(2), delete("acme/a")));
    assert!(ask(&state, Some(3), delete("acme/a")) && !ask(&state, Some(3), delete("other/b")));
    assert!(!ask(&state, Some(0), create_token(Grant::Admin)), "without a token");
    assert!(ask_from(&state, Some(0), "", create_token(Grant::Admin)), "a local client needs no token");
    assert!(!ask(&state, Some(4), create_token(Grant::Admin)));
    must(&mut state, [access(AccessChange::RevokeToken { token: TokenId(3) })]);
    assert!(!ask(&state, Some(3), delete("acme/a")));

    let voters = || Change::ChangeOwnVoters { voters: vec![NodeId(1)], changes: 0 };
    assert!(ask(&state, None, voters()), "a newly configured node proposes this without a requester");
    assert!(ask(&state, Some(5), voters()) && !ask(&state, Some(4), voters()));
    must(&mut state, [access(AccessChange::RevokeToken { token: TokenId(5) })]);
    assert!(!ask(&state, Some(5), voters()));
}

#[test]
fn what_is_paused_takes_no_commands_and_keeps_its_sessions() {
    let mut state = with_tokens();
    let ask = |state: &CatalogState, act| {
        state.allow(&caller(Who::Anyone), act, group("acme/a"), &At::default()).map(drop)
    };
    let refuses = |state: &CatalogState| {
        assert!(matches!(ask(state, Act::Submit), Err(Denied::Paused { .. })));
        assert!(matches!(ask(state, Act::Query), Err(Denied::Paused { .. })));
        assert_eq!((ask(state, Act::KeepSession), ask(state, Act::DescribeGroup)), (Ok(()), Ok(())));
        assert!(state.allow(&caller(Who::Anyone), Act::Submit, group("other/b"), &At::default()).is_ok());
    };
    must(&mut state, [pause("acme/a", true), pause("acme/a", true)]);
    refuses(&state);
    must(&mut state, [pause("acme/a", false)]);
    assert_eq!(ask(&state, Act::Submit), Ok(()));
    must(&mut state, [edit(None, Some(true), None)]);
    refuses(&state);
    must(&mut state, [edit(None, Some(false), None), pause("acme/a", true), delete("acme/a")]);
    assert_eq!(ask(&state, Act::Submit), Ok(()), "a new group with the same name is not paused");
}

#[test]
fn a_tenant_has_no_more_than_its_quotas_and_keeps_what_it_has() {
    let mut state = with_tokens();
    let limits_max = [("memory_bytes_max".to_owned(), 1)].into();
    let quotas = Quotas { groups_max: Some(1), plugin_bytes_max: Some(6), limits_max, ..Quotas::default() };
    must(&mut state, [edit(None, None, Some(quotas.clone()))]);
    let exceeded = |quota: &str, value, max| CatalogError::QuotaExceeded {
        tenant: tenant("acme"),
        quota: quota.to_owned(),
        value,
        max,
    };
    assert_eq!(state.usage("acme"), (1, 4));
    assert_eq!(refused(&mut state, create("acme/more", "acme/kv@1", &[1])), exceeded("groups", 2, 1));
    assert_eq!(refused(&mut state, publish("acme/kv@2", b"kv 2")), exceeded("plugin_bytes", 8, 6));
    must(&mut state, [publish("acme/kv@1", b"kv 1"), delete("acme/a")]);
    let error = refused(&mut state, create("acme/more", "acme/kv@1", &[1]));
    assert!(
        matches!(&error, CatalogError::QuotaExceeded { quota, .. } if quota == "memory_bytes_max"),
        "{error}"
    );
    must(&mut state, [edit(None, None, Some(Quotas::default())), create("acme/more", "acme/kv@1", &[1])]);
    let unknown = Quotas { limits_max: [("nothing".to_owned(), 1)].into(), ..Quotas::default() };
    refused(&mut state, edit(None, None, Some(unknown)));
}

#[test]
fn only_what_all_nodes_read_is_said_of_a_tenant() {
    let with = |rates_max| edit(None, None, Some(Quotas { rates_max, ..Quotas::default() }));
    assert_eq!(with(Rates::default()).level(), Level::TENANTS);
    assert_eq!(with(Rates { commands: None, fuel: Some(1) }).level(), Level::RATES);
    let stored = Quotas { stored_bytes_max: Some(1), ..Quotas::default() };
    assert_eq!(edit(None, None, Some(stored.clone())).level(), Level::FULL);
    let per_node = |per_node_max| edit(None, None, Some(Quotas { per_node_max, ..stored.clone() })).level();
    assert_eq!(per_node(PerNode { connections: Some(0), ..PerNode::default() }), Level::PER_NODE);
    assert_eq!(per_node(PerNode { memory_bytes: Some(0), ..PerNode::default() }), Level::MEMORY);
}

#[test]
fn plugins_of_a_tenant_are_run_by_others_only_if_it_shares_them() {
    let mut state = with_tokens();
    let foreign = Grant::Tenant { tenant: tenant("other"), role: TenantRole::Publish };
    must(&mut state, [create_token(foreign)]);
    let run = |state: &CatalogState, token| {
        let plugin = "acme/kv@1".parse().expect("a reference");
        state.allow_plugin(&caller(Who::Token(TokenId(token))), &plugin, &At::default())
    };
    assert_eq!((run(&state, 3), run(&state, 6)), (Ok(()), Ok(())));
    assert!(matches!(run(&state, 7), Err(Denied::OtherPlugin { .. })));
    // A node with stale permissions, which still sees the plugins as shared, would forward these changes.
    let passed_on = |state: &CatalogState| {
        let upgrade = Change::UpgradeGroup { name: group("other/b"), plugin: "acme/kv@1".parse().ok() };
        [create("other/new", "acme/kv@1", &[1]), upgrade].map(|change| {
            let requester = Requester { token: Some(TokenId(7)), from: "10.0.0.9:1".to_owned() };
            let command = CatalogCommand { actor: "node 2".to_owned(), change, requester: Some(requester) };
            state.allow_change(&command, &At::default()).is_ok()
        })
    };
    assert_eq!(passed_on(&state), [false; 2]);
    must(&mut state, [edit(Some(true), None, None)]);
    assert_eq!((run(&state, 7), passed_on(&state)), (Ok(()), [true; 2]));
}

#[test]
fn a_tenant_that_is_needed_stays_and_takes_its_plugins_and_tokens_with_it() {
    let mut state = with_tokens();
    let delete_tenant = || access(AccessChange::DeleteTenant { name: tenant("acme") });
    let in_use = |name: &str| CatalogError::TenantInUse { tenant: tenant("acme"), group: group(name) };
    assert_eq!(refused(&mut state, delete_tenant()), in_use("other/b"), "another tenant's group runs its plugin");
    must(&mut state, [delete("other/b")]);
    assert_eq!(refused(&mut state, delete_tenant()), in_use("acme/a"), "only the tenant's own group remains");
    must(&mut state, [delete("acme/a"), delete_tenant()]);
    assert_eq!((state.plugins().count(), state.access().tenants().count()), (0, 1));
    let left: Vec<u64> = state.access().tokens().map(|token| token.id.0).collect();
    assert_eq!(left, [5, 6]);
    refused(&mut state, remove_plugin("acme/kv@1"));
    refused(&mut state, create_token(role(TenantRole::Read)));
    refused(&mut state, create_tenant("quorate"));
}

#[test]
fn a_lost_token_is_revoked_by_the_one_that_takes_its_place() {
    let mut state = with_tokens();
    let Change::Access(AccessChange::CreateToken(new)) = create_token(Grant::Admin) else {
        panic!("expected CreateToken")
    };
    let replace = |replaces| {
        access(AccessChange::CreateToken(NewToken { replaces: Some(TokenId(replaces)), ..new.clone() }))
    };
    must(&mut state, [replace(6)]);
    assert!(state.access().token(TokenId(6)).is_none() && state.access().token(TokenId(7)).is_some());
    refused(&mut state, replace(6));
}

#[test]
fn a_tenant_leaves_others_room_for_tokens() {
    let mut state = with_tokens();
    let (acme, held) = (tenant("acme"), 4);
    for _ in held..TENANT_TOKENS_MAX {
        assert_eq!(state.check_tokens_of(&acme), Ok(()));
        must(&mut state, [create_token(role(TenantRole::Read))]);
    }
    assert!(matches!(state.check_tokens_of(&acme), Err(CatalogError::Full { .. })));
    assert_eq!(state.check_tokens_of(&tenant("other")), Ok(()));
}

#[test]
fn all_of_it_reads_back_and_nothing_is_written_before_there_is_something() {
    use prost::Message;
    use quorate_proto::catalog::v1;
    let written = v1::State::decode(&furnished().encode()[..]).expect("just written");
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
        per_node_max: PerNode { watches: Some(8), connections: Some(9), memory_bytes: Some(10) },
    };
    let changes = [
        create_tenant("acme"),
        edit(Some(true), None, Some(quotas)),
        pause("acme/a", true),
        create_token(role(TenantRole::Write)),
        access(AccessChange::ChangeToken { token: TokenId(2), grant: role(TenantRole::Read) }),
        set_security(SecurityStep::Listed),
        access(AccessChange::NoteSecurityKept { node: NodeId(2) }),
        access(AccessChange::RevokeToken { token: TokenId(1) }),
        access(AccessChange::DeleteTenant { name: tenant("other") }),
    ];
    for change in changes {
        let requester = Some(Requester { token: Some(TokenId(6)), from: "10.0.0.9:1".to_owned() });
        let command = CatalogCommand { actor: "ada".to_owned(), change, requester };
        assert_eq!(CatalogCommand::decode(&command.encode()), Ok(command.clone()));
        let outcome = state.apply(Position { index: 10, ..Position::default() }, &command);
        if let Ok(reply) = outcome {
            let outcome = quorate_replica::ports::Outcome::Reply(reply.encode());
            assert_eq!(CatalogReply::from_outcome(&outcome), Ok(reply));
        }
    }
    let last = state.audit().next_back().expect("a record");
    assert!(last.requester.is_some() && last.change.contains("revoked"), "{last:?}");
    assert_eq!(last.tenant, "acme");
    assert_eq!(CatalogState::decode(&state.encode()), Ok(state));
}

#[test]
fn every_act_has_a_method_of_its_own() {
    for act in Act::ALL {
        assert_eq!(Act::of_path(&format!("/{}", act.method())), Some(*act));
        assert!(act.needs() == Needs::Nothing || !act.needs().to_string().is_empty());
    }
    assert_eq!(Act::of_path("/quorate.v1.Commands/Nothing"), None);
}

#[test]
fn the_page_says_what_each_method_needs() {
    const TABLE_HEAD: &str = "| method | needs |\n| --- | --- |\n";
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/roles.md");
    let page = std::fs::read_to_string(&path).expect("roles.md exists");
    let (before, _) = page.split_once(TABLE_HEAD).expect("roles.md has the table");
    let rows = Act::ALL.iter().map(|act| {
        let backup = if act.is_for_backups() { ", or backup" } else { "" };
        format!("| `{}` | {}{backup} |\n", act.method(), act.needs())
    });
    let expected = format!("{before}{TABLE_HEAD}{}", rows.collect::<String>());
    if std::env::var_os("QUORATE_WRITE_DOCS").is_some() {
        std::fs::write(&path, expected).expect("roles.md is writable");
    } else {
        assert_eq!(page, expected, "roles.md is out of date: run QUORATE_WRITE_DOCS=1 cargo test -p quorate-catalog the_page");
    }
}
