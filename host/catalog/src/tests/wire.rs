//! Tests of encoding and decoding the catalog's commands, replies, errors and snapshots.

use super::fixtures::{
    apply_all, cancel_upgrade, complete_change, create_group, delete_group, drain, edit_members, group,
    learners, publish, raise_level, register, remove_node, remove_plugin, report_activation, report_broken,
    report_prepared, report_recovery, rollback, sample_catalog, set_checkpoints, set_members, to_publish,
    upgrade, voters,
};
use crate::{CatalogCommand, CatalogError, CatalogReply, CatalogState, Change, NewGroup};
use bytes::Bytes;
use prost::Message;
use quorate_proto::catalog::v1;
use quorate_replica::ports::{GroupLimits, LimitError, Outcome, Trap, TrapKind};
use quorate_types::{
    CheckpointMode, GroupId, Level, MachineKind, Member, MemberRole, NodeId, PluginDigest, ReplicaId, TokenId,
};

fn sample_errors() -> Vec<CatalogError> {
    let group = "acme/a".parse().expect("a name");
    let reference = "acme/kv@1".parse().expect("a reference");
    let name = || "acme/b".parse().expect("a name");
    let plugin = || "acme/kv@2".parse().expect("a reference");
    vec![
        CatalogError::Malformed { cause: "why".into() },
        CatalogError::NodeUnknown { node: NodeId(1) },
        CatalogError::NodeDraining { node: NodeId(2) },
        CatalogError::DirectoryMismatch { node: NodeId(4) },
        CatalogError::NodeRemoved { node: NodeId(5) },
        CatalogError::NodeInUse { node: NodeId(6), group: name() },
        CatalogError::AddressTaken { address: "a:1".into(), node: NodeId(3) },
        CatalogError::InvalidMembership { cause: "why".into() },
        CatalogError::PluginUnknown { reference: plugin() },
        CatalogError::VersionTaken { reference: plugin(), digest: PluginDigest::of(b"kv") },
        CatalogError::PluginInUse { reference, group },
        CatalogError::GroupUnknown { name: name() },
        CatalogError::NameTaken { name: name(), id: GroupId(4) },
        LimitError { name: "fuel_per_command", value: 1, min: 2, max: 3 }.into(),
        CatalogError::CapacityExceeded { resource: "groups".into(), max: 5 },
        CatalogError::TenantUnknown { tenant: "acme".parse().expect("a name") },
        CatalogError::TenantInUse { tenant: "acme".parse().expect("a name"), group: name() },
        CatalogError::IssuerUnknown { name: "acme/login".parse().unwrap() },
        CatalogError::IssuerExists { name: "staff".parse().unwrap() },
        CatalogError::TokenUnknown { token: TokenId(8) },
        CatalogError::QuotaExceeded {
            tenant: "acme".parse().expect("a name"),
            quota: "groups".into(),
            value: 2,
            max: 1,
        },
        CatalogError::MemberUnknown { group: name(), node: NodeId(6) },
        CatalogError::GroupIdUnknown { id: GroupId(7) },
        CatalogError::NoPreviousVersion { name: name() },
        CatalogError::NoPendingUpgrade { name: name() },
        CatalogError::ChangeInProgress { name: name() },
        CatalogError::MachineKindMismatch { group: name(), reference: plugin() },
    ]
}

#[test]
fn commands_round_trip() {
    let memory = crate::PluginToPublish { kind: MachineKind::Memory, ..to_publish("acme/kv@1", b"kv") };
    let survivor = Member { replica: ReplicaId(3), node: NodeId(2), role: MemberRole::Voter };
    for change in [
        register(1),
        drain(1),
        publish("acme/kv@1", b"kv"),
        Change::PublishPlugin(memory),
        remove_plugin("acme/kv@1"),
        create_group("acme/a", "acme/kv@1", &[1, 2, 3]),
        edit_members("acme/a", &[voters(&[4]), learners(&[5])].concat(), &[1], &[2]),
        set_members("acme/a", voters(&[1, 2])),
        complete_change(3, 4),
        report_recovery(1, 2, &[survivor]),
        Change::ChangeCatalogVoters { voters: vec![NodeId(2), NodeId(3)], changes: 4 },
        upgrade("acme/a", "acme/kv@2"),
        rollback("acme/a"),
        cancel_upgrade("acme/a"),
        set_checkpoints("acme/a", CheckpointMode::Background),
        report_prepared(1, 2, 3),
        Change::RecordPrepared { group: GroupId(1), number: 2, node: NodeId(3), failure: Some("why".into()) },
        report_activation(1, 2, b"kv 2", None),
        report_activation(1, 2, b"kv 2", Some("why")),
        report_broken(3, 4, true),
        delete_group("acme/a"),
        raise_level(&[1, 2]),
        remove_node(3),
    ] {
        let command = CatalogCommand { actor: "ada".into(), change, requester: None };
        assert_eq!(CatalogCommand::decode(&command.encode()), Ok(command));
    }
}

#[test]
fn every_group_limit_is_encoded() {
    let mut change = create_group("acme/a", "acme/kv@1", &[1]);
    let Change::CreateGroup(NewGroup { limits, .. }) = &mut change else { panic!("expected CreateGroup") };
    limits.timer_retry_ms_max = 1;
    let mut wire = v1::Command::from(&CatalogCommand { actor: "ada".into(), change, requester: None });
    let Some(v1::command::Change::CreateGroup(create)) = &mut wire.change else {
        panic!("expected CreateGroup")
    };
    let defaults = create.limits.expect("limits");
    // An omitted limit would be encoded as 0, so check that no limit is 0.
    for field in format!("{defaults:?}").split(',') {
        assert!(!field.trim_end_matches([' ', '}']).ends_with(": 0"), "{field}");
    }
    create.limits = None;
    let error = CatalogCommand::try_from(wire).expect_err("limits are required");
    assert!(error.to_string().contains("limits"), "{error}");
    assert_eq!(
        format!("{defaults:?}").matches(':').count(),
        format!("{:?}", GroupLimits::default()).matches(':').count()
    );
}

#[test]
fn errors_round_trip() {
    for error in sample_errors() {
        assert_eq!(CatalogError::decode(&error.encode()), error);
        assert_eq!(CatalogReply::from_outcome(&Outcome::Rejection(error.encode())), Err(error));
    }
}

#[test]
fn replies_round_trip() {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1, 2])]);
    let mut later = state.clone();
    apply_all(&mut later, [delete_group("acme/a")]);
    for reply in [
        CatalogReply::Node(state.nodes().next().expect("four nodes").clone()),
        CatalogReply::Plugin(state.plugins().next().expect("one plugin").clone()),
        CatalogReply::PluginRemoved("acme/kv@1".parse().expect("a reference")),
        CatalogReply::Group(group(&state, "acme/a")),
        CatalogReply::GroupDeleted(later.tombstones().next().expect("one tombstone").clone()),
        CatalogReply::Level(Level::SUPPORTED_MAX),
        CatalogReply::NodeRemoved(NodeId(3)),
    ] {
        assert_eq!(CatalogReply::from_outcome(&Outcome::Reply(reply.encode())), Ok(reply));
    }
}

#[test]
fn state_round_trips() {
    let mut state = sample_catalog();
    assert_eq!(CatalogState::decode(&CatalogState::default().encode()), Ok(CatalogState::default()));
    apply_all(
        &mut state,
        [drain(3), create_group("acme/a", "acme/kv@1", &[1, 2]), create_group("acme/b", "acme/kv@1", &[4])],
    );
    apply_all(&mut state, [delete_group("acme/a"), edit_members("acme/b", &learners(&[1]), &[], &[])]);
    apply_all(&mut state, [complete_change(2, 1), edit_members("acme/b", &voters(&[2]), &[], &[])]);
    apply_all(&mut state, [edit_members("acme/b", &[], &[2, 4], &[1])]);
    let change = group(&state, "acme/b").pending_change.expect("a change is pending");
    assert_eq!((change.desired.len(), change.leaving.len()), (1, 1));
    let mut decoded = CatalogState::decode(&state.encode()).expect("just written");
    assert_eq!(decoded, state);
    // The private ID counters are restored too.
    for state in [&mut state, &mut decoded] {
        apply_all(state, [create_group("acme/c", "acme/kv@1", &[1])]);
    }
    assert_eq!(decoded, state);
    assert_eq!(group(&decoded, "acme/c").id, GroupId(3));
}

#[test]
fn group_without_roles_or_initial_members_decodes() {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1, 2])]);
    let mut wire = v1::State::decode(&state.encode()[..]).expect("just written");
    wire.groups[0].founders.clear();
    wire.groups[0].members.iter_mut().for_each(|member| member.role = 0);
    assert_eq!(CatalogState::decode(&wire.encode_to_vec()), Ok(state));
}

#[test]
fn unknown_formats_are_refused() {
    let mut wire =
        v1::Command::from(&CatalogCommand { actor: "ada".into(), change: drain(1), requester: None });
    wire.format = 2;
    let error = CatalogCommand::decode(&wire.encode_to_vec().into()).expect_err("format 2 is unknown");
    assert!(error.to_string().contains("format 2"), "{error}");
    let state = v1::State { format: 2, ..v1::State::default() };
    assert!(CatalogState::decode(&state.encode_to_vec()).is_err());
}

#[test]
fn invalid_command_bytes_fail_to_decode() {
    for bytes in [&b""[..], b"nonsense", &[0xff; 40]] {
        let error = CatalogCommand::decode(&Bytes::copy_from_slice(bytes)).expect_err("nonsense");
        assert!(matches!(error, CatalogError::Malformed { .. }), "{error}");
        assert!(CatalogState::decode(bytes).is_err());
    }
    let empty = v1::Command { format: 1, actor: "ada".into(), ..v1::Command::default() };
    assert!(CatalogCommand::try_from(empty).is_err());
    let bad_name = v1::DeleteGroup { name: "no name".into() };
    let change = Some(v1::command::Change::DeleteGroup(bad_name));
    assert!(
        CatalogCommand::try_from(v1::Command { format: 1, actor: "ada".into(), change, requester: None })
            .is_err()
    );
    let no_kind = v1::PublishPlugin {
        reference: "acme/kv@1".into(),
        digest: PluginDigest::of(b"").as_bytes().to_vec().into(),
        ..v1::PublishPlugin::default()
    };
    let change = Some(v1::command::Change::PublishPlugin(no_kind));
    assert!(
        CatalogCommand::try_from(v1::Command { format: 1, actor: "ada".into(), change, requester: None })
            .is_err()
    );
}

#[test]
fn invalid_command_outcome_fails_to_decode_as_catalog_reply() {
    let trap = Trap { kind: TrapKind::LimitExceeded, message: "too large".into() };
    for outcome in [
        Outcome::Reply(Bytes::new()),
        Outcome::Rejection(Bytes::from_static(b"nonsense")),
        Outcome::Trapped(trap),
    ] {
        let error = CatalogReply::from_outcome(&outcome).expect_err("not a valid reply");
        assert!(matches!(error, CatalogError::Malformed { .. }), "{error}");
    }
}

#[test]
fn every_error_has_a_descriptive_message() {
    for error in sample_errors() {
        assert!(error.to_string().len() > 15, "{error}");
    }
}
