//! Tests of the encoding of log entries.

use super::{encoding::KIND_COMMANDS, *};
use quorate_types::{Cursor, Member, MemberRole, NodeId, PluginDigest, ReplicaId, SessionId};

fn member(replica: u64, role: MemberRole) -> Member {
    Member { replica: ReplicaId(replica), node: NodeId(replica + 100), role }
}

fn ticketed(ticket: Ticket, bytes: impl Into<Bytes>) -> Command {
    Command::ticketed(bytes, Some(ticket))
}

fn consumer(change: ConsumerChange) -> Command {
    Command::Consumer(ConsumerCommand { name: "c".repeat(63).parse().unwrap(), change })
}

fn session_commands() -> Vec<Command> {
    let session = SessionId { term: u64::MAX, number: u64::MAX };
    let ticket = Ticket { session, sequence: u64::MAX, answered_below: u64::MAX };
    vec![
        Command::new("one"),
        ticketed(ticket, vec![7; 300]),
        ticketed(Ticket { session: SessionId { term: 1, number: 2 }, sequence: 1, answered_below: 0 }, ""),
        Command::OpenSession { timeout_ms: 60_000, scope: u32::MAX },
        Command::KeepSession { session, answered_below: 9 },
        Command::CloseSession { session },
        Command::keyed("one", "k".repeat(255).parse().unwrap()),
        consumer(ConsumerChange::Create { from_oldest: true }),
        consumer(ConsumerChange::Acknowledge(Cursor { stream: 1, number: u64::MAX, stamp: 2 })),
        consumer(ConsumerChange::Delete),
    ]
}

fn sample_bodies() -> Vec<EntryBody> {
    let commands = vec![Bytes::from_static(b"one"), Bytes::new(), Bytes::from(vec![7; 300])];
    let members = vec![
        member(2, MemberRole::Learner),
        member(1, MemberRole::Voter),
        member(4, MemberRole::Witness),
        member(5, MemberRole::WitnessLearner),
    ];
    vec![
        EntryBody::Empty,
        EntryBody::commands(1_700_000_000_000, commands.clone()),
        EntryBody::commands(0, commands),
        EntryBody::commands(1_700_000_000_000, session_commands()),
        EntryBody::commands(0, vec![Command::OpenSession { timeout_ms: 0, scope: 0 }]),
        EntryBody::Checkpoint { time_ms: u64::MAX },
        EntryBody::Checkpoint { time_ms: 0 },
        EntryBody::Timers { time_ms: 1_700_000_000_000 },
        EntryBody::Timers { time_ms: 0 },
        EntryBody::Order {
            time_ms: 7,
            order: Order::Activate(Activation { number: 3, plugin: PluginDigest::of(b"plugin") }),
        },
        EntryBody::Order {
            time_ms: 9,
            order: Order::ActivateWhole(Activation { number: 3, plugin: PluginDigest::of(b"plugin") }),
        },
        EntryBody::Order { time_ms: 0, order: Order::Unfreeze },
        EntryBody::Order { time_ms: u64::MAX, order: Order::FreezeAfter { traps: 5 } },
        EntryBody::Withheld { kind: KIND_COMMANDS },
        EntryBody::BackgroundCheckpoint { time_ms: 1_700_000_000_000 },
        EntryBody::BackgroundCheckpoint { time_ms: 0 },
        EntryBody::TakeOver { time_ms: 1_700_000_000_000, checkpoint: 300 },
        EntryBody::TakeOver { time_ms: 0, checkpoint: u64::MAX },
        EntryBody::ComputeDigest { time_ms: 1_700_000_000_000 },
        EntryBody::ComputeDigest { time_ms: 0 },
        EntryBody::VerifyDigest { time_ms: 1_700_000_000_000, index: 9, digest: [7; 32], agreed: 4 },
        EntryBody::VerifyDigest { time_ms: 0, index: u64::MAX, digest: [0; 32], agreed: 0 },
        EntryBody::Configuration(Configuration::new(members.clone())),
        EntryBody::Configuration(Configuration {
            members,
            outgoing: vec![member(3, MemberRole::Voter)],
            priorities: [(ReplicaId(1), 0), (ReplicaId(2), 7)].into(),
            reserved_priority: Some((NodeId(9), 0)),
            epoch: 3,
        }),
    ]
}

#[test]
fn every_entry_body_round_trips() {
    for body in sample_bodies() {
        let data = body.encode();
        assert_eq!(EntryBody::decode(&data), Ok(body.clone()));
        assert_eq!(EntryBody::is_configuration(&data), matches!(body, EntryBody::Configuration(_)));
        assert_eq!(EntryBody::peek_time_ms(&data), body.time_ms(), "{body:?}");
        let stamped = body.clone().stamped(7);
        assert_eq!(stamped.time_ms(), body.time_ms().map(|_| 7), "{body:?}");
        assert_eq!(stamped.stamped(body.time_ms().unwrap_or(0)), body);
    }
}

#[test]
fn entries_for_a_witness_are_stripped_of_all_content_except_membership_changes() {
    for body in sample_bodies() {
        let withheld = EntryBody::withhold(&body.encode()).expect("the header is valid");
        let decoded = EntryBody::decode(&withheld).expect("the witness's entry decodes");
        match &body {
            EntryBody::Empty | EntryBody::Configuration(_) | EntryBody::Withheld { .. } => {
                assert_eq!(decoded, body);
            }
            EntryBody::Commands { .. }
            | EntryBody::Checkpoint { .. }
            | EntryBody::BackgroundCheckpoint { .. }
            | EntryBody::TakeOver { .. }
            | EntryBody::ComputeDigest { .. }
            | EntryBody::VerifyDigest { .. }
            | EntryBody::Timers { .. }
            | EntryBody::Order { .. } => {
                assert!(EntryBody::is_withheld(&withheld) && withheld.len() <= 4, "{body:?}: {withheld:?}");
            }
        }
    }
}

#[test]
fn entry_encoding_is_stable() {
    // Every later version must be able to read entries that are already on disk.
    let body = EntryBody::commands(300, [Command::new("ab")]);
    assert_eq!(body.encode().as_ref(), [1, 1, 8, 0xac, 2, 0x12, 2, b'a', b'b']);
    let session = SessionId { term: 2, number: 3 };
    let ticket = Ticket { session, sequence: 5, answered_below: 4 };
    let body = EntryBody::commands(1, [ticketed(ticket, "ab")]);
    let ticket = [0x0a, 4, 8, 2, 16, 3, 16, 5, 24, 4, 0x22, 2, b'a', b'b'];
    assert_eq!(body.encode().as_ref(), [&[1, 11, 8, 1, 0x12, 16, 0x12, 14][..], &ticket].concat());
    let mixed = [
        Command::new("a"),
        Command::OpenSession { timeout_ms: 5, scope: 0 },
        Command::KeepSession { session, answered_below: 4 },
        Command::CloseSession { session },
    ];
    let [plain, open] = [[0x12, 3, 0x0a, 1, b'a'].as_slice(), &[0x12, 4, 0x1a, 2, 8, 5]];
    let keep = [0x12, 10, 0x22, 8, 0x0a, 4, 8, 2, 16, 3, 16, 4].as_slice();
    let close = [0x12, 8, 0x2a, 6, 0x0a, 4, 8, 2, 16, 3].as_slice();
    let bytes = [&[1, 11, 8, 1], plain, open, keep, close].concat();
    assert_eq!(EntryBody::commands(1, mixed).encode().as_ref(), bytes);
    assert_eq!(EntryBody::Checkpoint { time_ms: 1 }.encode().as_ref(), [1, 2, 8, 1]);
    assert_eq!(EntryBody::Timers { time_ms: 1 }.encode().as_ref(), [1, 4, 8, 1]);
    assert_eq!(EntryBody::BackgroundCheckpoint { time_ms: 1 }.encode().as_ref(), [1, 6, 8, 1]);
    assert_eq!(EntryBody::ComputeDigest { time_ms: 1 }.encode().as_ref(), [1, 8, 8, 1]);
    let body = EntryBody::VerifyDigest { time_ms: 1, index: 9, digest: [7; 32], agreed: 4 };
    let bytes = [&[1, 9, 8, 1, 16, 9, 0x1a, 32][..], &[7; 32], &[32, 4]].concat();
    assert_eq!(body.encode().as_ref(), bytes);
    assert!(matches!(
        EntryBody::decode(&Bytes::from_static(&[1, 9, 8, 1, 0x1a, 1, 7])),
        Err(EntryError::Damaged { .. })
    ));
    let body = EntryBody::TakeOver { time_ms: 1, checkpoint: 9 };
    assert_eq!(body.encode().as_ref(), [1, 7, 8, 1, 16, 9]);
    let body = EntryBody::Order { time_ms: 1, order: Order::Unfreeze };
    assert_eq!(body.encode().as_ref(), [1, 10, 8, 1, 0x1a, 0]);
    let body = EntryBody::Order { time_ms: 1, order: Order::FreezeAfter { traps: 3 } };
    assert_eq!(body.encode().as_ref(), [1, 10, 8, 1, 0x22, 2, 8, 3]);
    let body = EntryBody::Configuration(Configuration::new(vec![member(1, MemberRole::Voter)]));
    assert_eq!(body.encode().as_ref(), [1, 3, 0x0a, 6, 8, 1, 0x10, 101, 0x18, 1]);
    let mut configuration = Configuration::new(vec![member(1, MemberRole::Voter)]);
    (configuration.priorities, configuration.epoch) = ([(ReplicaId(1), 0)].into(), 2);
    let bytes = EntryBody::Configuration(configuration).encode();
    assert_eq!(bytes.as_ref(), [1, 3, 0x0a, 8, 8, 1, 0x10, 101, 0x18, 1, 0x20, 0, 0x18, 2]);
}

#[test]
fn decoding_does_not_copy_command_payloads() {
    let data = EntryBody::commands(1, [Command::new(vec![9; 64])]).encode();
    let Ok(EntryBody::Commands { commands, .. }) = EntryBody::decode(&data) else { panic!("commands") };
    let memory = data.as_ptr_range();
    assert!(memory.contains(&commands[0].bytes().expect("bytes").as_ptr()));
}

#[test]
fn unknown_format_is_distinguished_from_corruption() {
    let decode = |bytes: &'static [u8]| EntryBody::decode(&Bytes::from_static(bytes));
    assert_eq!(decode(&[2, 1, 8, 1]), Err(EntryError::Format { format: 2 }));
    assert_eq!(decode(&[1, 99, 8, 1]), Err(EntryError::Kind { kind: 99 }));
    assert!(matches!(decode(&[1]), Err(EntryError::Damaged { .. })));
    assert!(matches!(decode(&[1, 1, 8, 1]), Err(EntryError::Damaged { .. })), "empty command list");
    assert!(matches!(decode(&[1, 11, 8, 1]), Err(EntryError::Damaged { .. })), "empty session command list");
    assert!(matches!(decode(&[1, 11, 0x12, 0]), Err(EntryError::Damaged { .. })), "missing command kind");
    assert!(
        matches!(decode(&[1, 11, 0x12, 2, 0x2a, 0]), Err(EntryError::Damaged { .. })),
        "missing session ID"
    );
    assert!(matches!(decode(&[1, 10, 8, 1]), Err(EntryError::Damaged { .. })), "missing control operation");
    assert!(
        matches!(decode(&[1, 10, 0x12, 3, 0x12, 1, 9]), Err(EntryError::Damaged { .. })),
        "wrong digest length"
    );
    assert!(
        matches!(decode(&[1, 3, 0x0a, 4, 8, 1, 0x18, 9]), Err(EntryError::Damaged { .. })),
        "unknown member role"
    );
}

#[test]
fn decoding_corrupt_bytes_never_panics() {
    for body in sample_bodies() {
        let encoded = body.encode();
        for length in 0..encoded.len() {
            let _ = EntryBody::decode(&encoded.slice(..length));
            let _ = EntryBody::peek_time_ms(&encoded.slice(..length));
        }
        for offset in 0..encoded.len().min(40) {
            for value in [0, 1, 0x7f, 0x80, 0xff] {
                let mut bytes = encoded.to_vec();
                bytes[offset] = value;
                let _ = EntryBody::decode(&bytes.clone().into());
                let _ = EntryBody::peek_time_ms(&bytes.into());
            }
        }
    }
}

#[test]
fn encoded_size_stays_within_upper_bound() {
    for (count, size) in [(1, 0), (1, 1), (3, 127), (3, 128), (2, 1 << 20), (1_000, 5)] {
        let commands = vec![Command::new(vec![1; size]); count];
        let bytes = EntryBody::commands(u64::MAX, commands).encode().len();
        assert!(
            bytes <= EntryBody::commands_bytes_max(count, count * size),
            "{count} commands of {size} bytes encode to {bytes} bytes"
        );
        let session = SessionId { term: u64::MAX, number: u64::MAX };
        let ticket = Ticket { session, sequence: u64::MAX, answered_below: u64::MAX };
        let commands = vec![ticketed(ticket, vec![1; size]); count];
        let bytes = EntryBody::commands(u64::MAX, commands).encode().len();
        assert!(
            bytes <= EntryBody::session_commands_bytes_max(count, count * size),
            "{count} session commands of {size} bytes encode to {bytes} bytes"
        );
    }
    for command in session_commands() {
        let bytes_max = EntryBody::session_commands_bytes_max(10, 10 * command.stored_size());
        assert!(EntryBody::commands(u64::MAX, vec![command; 10]).encode().len() <= bytes_max);
    }
}

#[test]
fn checksum_covers_index_term_and_data() {
    let entry = LogEntry { index: 7, term: 3, data: Bytes::from_static(b"data") };
    let others = [
        LogEntry { index: 8, ..entry.clone() },
        LogEntry { term: 4, ..entry.clone() },
        LogEntry { data: Bytes::from_static(b"dati"), ..entry.clone() },
    ];
    for other in others {
        assert_ne!(entry.checksum(), other.checksum(), "{other:?}");
    }
}

#[test]
fn joint_configuration_lookup_includes_outgoing_members() {
    let joint = Configuration {
        members: vec![member(1, MemberRole::Voter)],
        outgoing: vec![member(1, MemberRole::Voter), member(2, MemberRole::Voter)],
        ..Configuration::default()
    };
    assert!(joint.is_joint());
    assert_eq!(joint.member(ReplicaId(2)).map(|member| member.node), Some(NodeId(102)));
    assert_eq!(joint.member(ReplicaId(3)), None);
    assert_eq!(joint.voters().collect::<Vec<_>>(), [ReplicaId(1)]);
}
