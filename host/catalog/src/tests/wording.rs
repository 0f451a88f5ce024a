//! Tests that stored texts keep their released wording, and are reworded for display.

use super::{
    fixtures::{
        apply_all, cancel_upgrade, complete_change, create_group, delete_group, drain, edit_members, group,
        learners, publish, report_activation, report_broken, sample_catalog, set_members, try_apply, upgrade,
        voters,
    },
    lifecycle::{begin_import, name, new_cluster},
};
use crate::{
    AccessChange, CatalogState, Change, Grant, LifecycleChange, NewToken, Quotas, TenantRole,
    wording::{self, TABLES, convert, parse},
};
use quorate_types::{GroupId, NodeId, Secret, TenantName, TokenId};
use std::{fs, path::Path};

/// Applies a change, and checks the stored and the displayed description of its audit record.
#[track_caller]
fn assert_audited(state: &mut CatalogState, change: Change, stored: &str, displayed: &str) {
    apply_all(state, [change]);
    let record = state.audit().next_back().expect("an audit record");
    assert_eq!(record.description, stored);
    assert_eq!(wording::description(&record.description), displayed);
}

/// Returns a catalog of four nodes, with the group `acme/a` (ID 1) as replicas 1, 2, 3 on nodes 1, 2, 3.
fn with_group() -> CatalogState {
    let mut state = sample_catalog();
    apply_all(&mut state, [publish("acme/kv@2", b"kv 2"), create_group("acme/a", "acme/kv@1", &[1, 2, 3])]);
    state
}

fn acme() -> TenantName {
    "acme".parse().expect("a name")
}

#[test]
fn stored_group_lifecycle_audit_texts_are_reworded_for_display() {
    let mut state = new_cluster();
    assert_audited(
        &mut state,
        create_group("acme/b", "acme/kv@1", &[1]),
        "group acme/b created as number 2, running acme/kv@1",
        "group acme/b created with ID 2, running acme/kv@1",
    );
    assert_audited(
        &mut state,
        delete_group("acme/b"),
        "group acme/b, number 2, deleted",
        "group acme/b (ID 2) deleted",
    );
    let import = [begin_import("acme/a", &[1], true, 7), LifecycleChange::StateUploaded(name("acme/a~3"))];
    apply_all(&mut state, import.map(Change::Lifecycle));
    assert_audited(
        &mut state,
        Change::Lifecycle(LifecycleChange::FinishImport(name("acme/a~3"))),
        "group acme/a imported as number 3; group acme/a, number 1, deleted and retained",
        "group acme/a imported with ID 3; group acme/a (ID 1) deleted and retained",
    );
}

#[test]
fn stored_membership_change_audit_texts_are_reworded_for_display() {
    let mut state = with_group();
    assert_audited(
        &mut state,
        edit_members("acme/a", &learners(&[4]), &[], &[]),
        "group acme/a is to have voters on 1, 2, 3 and learners on 4",
        "membership change of group acme/a requested: voters on nodes 1, 2, 3 and learners on nodes 4",
    );
    assert_audited(
        &mut state,
        complete_change(1, 1),
        "group acme/a has voters on 1, 2, 3 and learners on 4",
        "membership change of group acme/a completed: voters on nodes 1, 2, 3 and learners on nodes 4",
    );
}

#[test]
fn every_clause_of_stored_replica_replacement_texts_is_reworded_for_display() {
    let mut state = with_group();
    assert_audited(
        &mut state,
        report_broken(3, 3, true),
        "group acme/a: replica 3 on node 3 is of no use: it is wrong; it is replaced by a new one",
        "group acme/a: replica 3 on node 3 is broken: it is wrong; replacing it with a new replica",
    );
    assert_audited(
        &mut state.clone(),
        complete_change(1, 1),
        "group acme/a has voters on 1, 2; group acme/a is to have voters on 1, 2, 3",
        "membership change of group acme/a completed: voters on nodes 1, 2; next change requested: voters on \
         nodes 1, 2, 3",
    );
    assert_audited(&mut state, drain(3), "node 3 made draining", "node 3 marked as draining");
    assert_audited(
        &mut state,
        complete_change(1, 1),
        "group acme/a has voters on 1, 2; it gets no new replica on node 3: node 3 is draining and is given no \
         new replicas: choose another, or make it active again",
        "membership change of group acme/a completed: voters on nodes 1, 2; cannot add a replacement replica on \
         node 3: node 3 is draining and accepts no new replicas: choose another node, or reactivate this one",
    );
}

#[test]
fn stored_upgrade_and_upgrade_failure_texts_are_reworded_for_display() {
    let mut state = with_group();
    assert_audited(
        &mut state,
        upgrade("acme/a", "acme/kv@2"),
        "group acme/a is to run acme/kv@2 in place of acme/kv@1",
        "upgrade of group acme/a from acme/kv@1 to acme/kv@2 requested",
    );
    let failure = Some("too large; node 1 made active".to_owned());
    assert_audited(
        &mut state.clone(),
        Change::RecordPrepared { group: GroupId(1), number: 1, node: NodeId(2), failure },
        "group acme/a does not get acme/kv@2: node 2 cannot run it: too large; node 1 made active",
        "upgrade of group acme/a to acme/kv@2 abandoned: node 2 cannot run the plugin: too large; node 1 made \
         active",
    );
    assert_audited(
        &mut state.clone(),
        report_activation(1, 1, b"kv 2", None),
        "group acme/a runs acme/kv@2 from entry 101 on",
        "group acme/a activated acme/kv@2 at index 101",
    );
    assert_audited(
        &mut state,
        cancel_upgrade("acme/a"),
        "group acme/a is not to run acme/kv@2 any more",
        "upgrade of group acme/a to acme/kv@2 canceled",
    );
    let outcome = group(&state, "acme/a").upgrades[0].outcome.clone().expect("the upgrade has ended");
    let stored = outcome.failure.expect("a failure");
    assert_eq!(stored, "it was given up before it was activated");
    assert_eq!(wording::upgrade_failure(&stored), "canceled before activation");
    assert_eq!(
        wording::upgrade_failure(&format!("range acme/a#2: {stored}")),
        "range acme/a#2: canceled before activation"
    );
}

#[test]
fn stored_tenant_change_audit_texts_are_reworded_for_display() {
    let mut state = sample_catalog();
    let create = Change::Access(AccessChange::CreateTenant { name: acme() });
    assert_audited(&mut state, create, "tenant acme created", "tenant acme created");
    let change = AccessChange::ChangeTenant {
        name: acme(),
        shares_plugins: None,
        paused: Some(true),
        quotas: Some(Quotas { groups_max: Some(1), ..Quotas::default() }),
    };
    assert_audited(
        &mut state,
        Change::Access(change),
        "tenant acme paused, has other quotas",
        "tenant acme paused, has new quotas",
    );
}

#[test]
fn rewording_audit_texts_for_display_leaves_token_names_unchanged() {
    for name in ["ada", "a) made: b", "a) changed to b, and was c", "a; node 1 made active", "{role} é"] {
        let mut state = new_cluster();
        let grant = |role| Grant::Tenant { tenant: acme(), role };
        let new = NewToken {
            name: name.to_owned(),
            grant: grant(TenantRole::Read),
            secret: Secret::new([7; 32]).digest(),
            expires_ms: None,
            replaces: None,
        };
        assert_audited(
            &mut state,
            Change::Access(AccessChange::CreateToken(new)),
            &format!("token 1 ({name}) made: read in the tenant acme"),
            &format!("token 1 ({name}) created with the role read in the tenant acme"),
        );
        assert_audited(
            &mut state,
            Change::Access(AccessChange::ChangeToken { token: TokenId(1), grant: grant(TenantRole::Write) }),
            &format!("token 1 ({name}) changed to write in the tenant acme, and was read in the tenant acme"),
            &format!(
                "role of token 1 ({name}) changed to write in the tenant acme (was read in the tenant acme)"
            ),
        );
        let (revoke, text) =
            (AccessChange::RevokeToken { token: TokenId(1) }, format!("token 1 ({name}) revoked"));
        assert_audited(&mut state, Change::Access(revoke), &text, &text);
    }
}

#[test]
fn stored_error_text_is_reworded_for_display() {
    let error = try_apply(&mut with_group(), set_members("acme/a", voters(&[1, 1]))).expect_err("a refusal");
    assert!(error.encode().ends_with(b"node 1 is named twice"));
    assert_eq!(wording::cause("node 1 is named twice"), "node 1 is listed twice");
    assert_eq!(wording::error(&error), "invalid membership: node 1 is listed twice");
}

#[test]
fn text_matching_no_template_is_displayed_unchanged() {
    for text in ["", "node 1 made active again", "group acme/a: cancel the move (drain: node 1 has failed)"] {
        assert_eq!(wording::description(text), text);
    }
}

#[test]
fn stored_name_for_caller_without_token_is_displayed_as_anonymous() {
    assert_eq!(["somebody without a token", "ada"].map(wording::actor), ["anonymous", "ada"]);
}

#[test]
fn template_placeholders_have_known_kinds_and_display_templates_use_only_stored_placeholders() {
    for (stored, displayed) in TABLES.into_iter().flatten() {
        let mut names = Vec::new();
        for (placeholder, _) in parse(stored).1 {
            let (name, kind) = placeholder.split_once(':').unwrap_or((placeholder, "word"));
            assert!(convert(kind, "1").is_some(), "unknown kind in {stored:?}");
            names.push(name);
        }
        assert!(parse(displayed).1.all(|(name, _)| names.contains(&name)), "unknown name in {displayed:?}");
    }
}

/// Returns the sources under `path`, except for the tests and the tables, with continued lines joined.
fn read_sources(path: &Path) -> String {
    if path.ends_with("tests") || path.ends_with("wording.rs") {
        return String::new();
    }
    if path.is_dir() {
        let entries = fs::read_dir(path).expect("a readable directory");
        return entries.map(|entry| read_sources(&entry.expect("an entry").path())).collect();
    }
    fs::read_to_string(path).expect("a source file").split("\\\n").map(str::trim_start).collect()
}

/// Reduces every placeholder to `{}`, because the sources use other names than the tables.
fn without_names(text: &str) -> String {
    let is_name = |character: char| character.is_ascii_alphanumeric() || "_:".contains(character);
    let parts = text.split('{').map(|part| {
        let rest = part.trim_start_matches(is_name);
        if rest.starts_with('}') { rest } else { part }
    });
    parts.collect::<Vec<_>>().join("{")
}

#[test]
fn every_template_for_stored_text_still_occurs_in_the_source_code() {
    let sources = without_names(&read_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src")));
    for (stored, _) in TABLES.into_iter().flatten() {
        // The sources build each clause of a composite text separately.
        for clause in without_names(stored).split("; ") {
            assert!(
                sources.contains(clause.trim_start_matches("{}").trim_end_matches("{}")),
                "the catalog no longer writes {clause:?}, but its stored wording must not change"
            );
        }
    }
}
