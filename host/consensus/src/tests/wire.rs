//! Tests of the conversion between raft-rs messages and the wire format.

use super::{
    cluster::{GROUP, voters},
    lone::{LoneReplica, append, commands, message, persists, snapshot},
};
use crate::{
    Configuration, Effect, EntryBody, Input, Lane, LogPoint, RaftMessage, RaftMessageType, RaftState, lane,
    message::{MessageError, from_wire, to_wire},
};
use bytes::Bytes;
use prost::Message as _;
use quorate_types::NodeId;

/// Returns one message of each type, with every field set that the type can carry.
fn messages() -> Vec<RaftMessage> {
    let mut messages = Vec::new();
    for number in 1..=13 {
        let kind = RaftMessageType::try_from(number).expect("a type");
        let mut populated = RaftMessage {
            log_term: 2,
            index: 3,
            commit: 4,
            commit_term: 5,
            request_snapshot: 6,
            reject: true,
            reject_hint: 7,
            context: Bytes::from_static(b"mark"),
            priority: -8,
            ..message(kind, 9, 10)
        };
        if kind == RaftMessageType::Append {
            let bodies = [
                EntryBody::Empty,
                commands(1, &[b"a", b"b"]),
                EntryBody::Configuration(Configuration {
                    outgoing: voters(2..=3),
                    ..Configuration::new(voters(1..=2))
                }),
            ];
            populated.entries = append(9, 10, LogPoint { index: 3, term: 2 }, &bodies, 0).entries;
        }
        if kind == RaftMessageType::Snapshot {
            populated.snapshot = snapshot(9, 10, LogPoint { index: 20, term: 8 }, voters(1..=3)).snapshot;
        }
        messages.push(populated);
    }
    messages
}

#[test]
fn every_message_type_round_trips_through_raft_rs() {
    for message in messages() {
        let raft = from_wire(message.clone()).expect("a message");
        let round_tripped =
            to_wire(GROUP, NodeId(message.from_node), NodeId(message.to_node), raft).expect("a message");
        assert_eq!(round_tripped, message);
        let bytes = message.encode_to_vec();
        assert_eq!(RaftMessage::decode(bytes.as_slice()), Ok(message));
    }
}

#[test]
fn appends_and_snapshots_are_sent_separately_from_control_messages() {
    for message in messages() {
        let expected = match message.r#type() {
            RaftMessageType::Append | RaftMessageType::AppendResponse | RaftMessageType::Snapshot => {
                Lane::Append
            }
            _ => Lane::Control,
        };
        assert_eq!(lane(&message), expected, "{:?}", message.r#type());
    }
}

#[test]
fn entry_with_bad_checksum_is_dropped() {
    let mut lone = LoneReplica::new(3);
    let mut damaged = append(2, 2, RaftState::BOOTSTRAP, &[commands(1, &[b"whole"])], 1);
    let mut bytes = damaged.entries[0].data.to_vec();
    *bytes.last_mut().expect("bytes") ^= 1;
    damaged.entries[0].data = bytes.into();
    assert_eq!(from_wire(damaged.clone()), Err(MessageError::Checksum { index: 2 }));
    assert_eq!(persists(&lone.receive(damaged)).count(), 0);
    assert_eq!(lone.status().last.index, 1);
    assert_eq!(lone.status().term, 1, "the whole message is ignored");
}

#[test]
fn malformed_messages_are_ignored() {
    let good = append(2, 2, RaftState::BOOTSTRAP, &[EntryBody::Empty, EntryBody::Empty], 1);
    let gap = {
        let mut entries = good.entries.clone();
        entries.remove(0);
        RaftMessage { entries, ..good.clone() }
    };
    let cases = [
        (RaftMessage { r#type: 0, ..good.clone() }, MessageError::Type),
        (RaftMessage { r#type: 99, ..good.clone() }, MessageError::Type),
        (RaftMessage { from_replica: 0, ..good.clone() }, MessageError::Sender),
        (RaftMessage { term: 0, ..good.clone() }, MessageError::Term),
        (gap, MessageError::Entries),
        (RaftMessage { index: u64::MAX, ..good.clone() }, MessageError::Entries),
        (message(RaftMessageType::Snapshot, 2, 2), MessageError::Snapshot),
        (snapshot(2, 2, LogPoint { index: 5, term: 1 }, vec![]), MessageError::Snapshot),
        (snapshot(2, 2, LogPoint { index: 0, term: 1 }, voters(1..=3)), MessageError::Snapshot),
    ];
    let mut lone = LoneReplica::new(3);
    for (message, error) in cases {
        assert_eq!(from_wire(message.clone()), Err(error));
        let mut effects = lone.receive(message);
        // The snapshot data arrives before its message, so it is reported for removal even if the message is
        // malformed.
        effects.retain(|effect| !matches!(effect, Effect::SnapshotUnused { .. }));
        assert!(effects.is_empty(), "{effects:?}");
    }
    assert_eq!(lone.status().term, 1);
    assert!(from_wire(good).is_ok());
}

#[test]
fn extreme_message_values_fail_at_most_the_target_replica() {
    // The Raft worker must survive any message from a peer, so try every type with impossible values.
    for mut message in messages() {
        for extreme in [0, 1, u64::MAX] {
            message.commit = extreme;
            message.log_term = extreme;
            message.reject_hint = extreme;
            message.term = extreme.max(1);
            let mut lone = LoneReplica::new(3);
            lone.step_and_persist(vec![Input::Message(message.clone())]);
            lone.ticks(3);
            assert!(lone.raft_worker.status(GROUP).is_some());
        }
    }
}
