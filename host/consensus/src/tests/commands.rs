//! Tests that commands are packed, limited, timestamped and answered exactly once.

use super::{
    checks::Answer,
    cluster::{Cluster, GROUP},
    lone::{LoneReplica, append, applied, commands, config, message, persists, refusals, sent_types},
};
use crate::{
    Command, Effect, EntryBody, GroupInput, Input, LogEntry, LogPoint, RaftMessage, RaftMessageType,
    RaftState, RaftWorkerConfig, Refusal, Request, RequestId, Ticket,
};
use quorate_types::{GroupId, NodeId, ReplicaId, SessionId};

fn propose(request: u64, bytes: usize) -> Input {
    Input::command(GROUP, RequestId(request), Command::new(vec![7; bytes]))
}

/// Returns the number of commands in each written entry.
fn commands_per_entry(effects: &[Effect]) -> Vec<usize> {
    let entries = persists(effects).flat_map(|persist| &persist.entries);
    let bodies = entries.map(|entry: &LogEntry| EntryBody::decode(&entry.data).expect("a body"));
    let counts = bodies.filter_map(|body| match body {
        EntryBody::Commands { commands, .. } => Some(commands.len()),
        _ => None,
    });
    counts.collect()
}

fn propose_in_session(request: u64, bytes: usize) -> Input {
    let session = SessionId { term: 2, number: 1 };
    let ticket = Ticket { session, sequence: request, answered_below: 0 };
    let command = Command::ticketed(vec![7; bytes], Some(ticket));
    Input::command(GROUP, RequestId(request), command)
}

/// Returns the leader of a single-replica group, with a disk that the test controls.
fn leader(change: impl FnOnce(&mut RaftWorkerConfig)) -> LoneReplica {
    let mut config = config();
    change(&mut config);
    let mut lone = LoneReplica::unopened(config);
    let members = super::cluster::voters([1]);
    let start = RaftState::bootstrap(GROUP, ReplicaId(1), members);
    lone.step_and_persist(vec![Input::Open(Box::new(start))]);
    lone
}

#[test]
fn batched_commands_are_answered_individually() {
    let mut lone = leader(|config| config.command_bytes_max = 10);
    let commands = [1, 11, 2].map(|bytes| Command::new(vec![7; bytes])).to_vec();
    let batch = |first| {
        Input::group(GROUP, GroupInput::Commands { first: RequestId(first), commands: commands.clone() })
    };
    let effects = lone.step_and_persist(vec![batch(5)]);
    assert_eq!(refusals(&effects).len(), 1, "one command is too large");
    assert_eq!(commands_per_entry(&effects), [2], "the others share an entry");
    let answered: Vec<u64> = effects.iter().flat_map(requests_applied).collect();
    assert_eq!(answered, [5, 7]);

    lone.step(vec![Input::Close { group: GROUP }]);
    assert_eq!(refusals(&lone.step(vec![batch(8)])).len(), 3, "a closed replica refuses every command");
}

fn requests_applied(effect: &Effect) -> Vec<u64> {
    let Effect::Apply { entries, .. } = effect else { return Vec::new() };
    entries.iter().flat_map(|(_, requests)| requests).map(|request| request.0).collect()
}

#[test]
fn single_command_is_appended_immediately() {
    let mut lone = leader(|_| {});
    let effects = lone.step(vec![propose(1, 10)]);
    assert_eq!(commands_per_entry(&effects), [1]);
}

#[test]
fn entries_after_importing_another_ranges_state_have_later_timestamps_than_that_state() {
    use quorate_proto::{entry::RangeOrder, log::v1 as wire};
    let released_ms = 1 << 50;
    let slice = Some(wire::Slice { time_ms: released_ms, ..Default::default() });
    let adopt = RangeOrder::Adopt(wire::SlicePart { slice, ..Default::default() }.into());
    let order = Input::request(GROUP, RequestId(1), Request::ProposeOrder(adopt.into()));
    let effects = leader(|_| {}).step(vec![order, propose(2, 10)]);
    let entries = persists(&effects).flat_map(|persist| &persist.entries);
    let timestamps: Vec<_> = entries.filter_map(|entry| EntryBody::peek_time_ms(&entry.data)).collect();
    assert_eq!(timestamps, [released_ms + 1; 2]);
}

#[test]
fn commands_received_in_one_worker_step_share_a_log_entry() {
    let mut lone = leader(|_| {});
    let effects = lone.step((1..=100).map(|request| propose(request, 10)).collect());
    assert_eq!(commands_per_entry(&effects), [100]);
}

#[test]
fn commands_queued_at_the_in_flight_limit_share_an_entry() {
    let mut lone = leader(|config| config.inflight_entries_max = 2);
    let mut effects = Vec::new();
    for request in 1..=10 {
        effects.extend(lone.step(vec![propose(request, 10)]));
    }
    assert_eq!(commands_per_entry(&effects), [1, 1], "the limit on entries in flight is reached");
    let sequence = persists(&effects).last().expect("a write").sequence;
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert_eq!(commands_per_entry(&effects), [8]);
}

#[test]
fn queued_commands_wait_until_they_are_as_many_as_those_in_flight() {
    let mut lone = leader(|config| config.entry_bytes_max = 2_000);
    assert_eq!(commands_per_entry(&lone.step((1..=10).map(|request| propose(request, 10)).collect())), [10]);
    for request in 11..=19 {
        assert_eq!(commands_per_entry(&lone.step(vec![propose(request, 10)])), [0; 0], "command {request}");
    }
    assert_eq!(commands_per_entry(&lone.step(vec![propose(20, 10)])), [10]);
    assert_eq!(commands_per_entry(&lone.step(vec![propose(21, 1_000)])), [0; 0]);
    let effects = lone.step(vec![propose(22, 900)]);
    assert_eq!(commands_per_entry(&effects), [2], "the commands fill an entry, so waiting would not help");

    lone.step(vec![propose(23, 10)]);
    let sequence = persists(&effects).last().expect("a write").sequence;
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert_eq!(commands_per_entry(&effects), [1], "no entry is in flight anymore");
}

#[test]
fn entry_is_bounded_by_count_and_bytes() {
    let mut lone = leader(|config| {
        config.entry_commands_max = 3;
        config.inflight_entries_max = 100;
    });
    let effects = lone.step((1..=8).map(|request| propose(request, 10)).collect());
    assert_eq!(commands_per_entry(&effects), [3, 3, 2]);

    let mut lone = leader(|config| {
        config.entry_bytes_max = 1_000;
        config.inflight_entries_max = 100;
    });
    let effects = lone.step((1..=5).map(|request| propose(request, 400)).collect());
    assert_eq!(commands_per_entry(&effects), [2, 2, 1]);
    for entry in persists(&effects).flat_map(|persist| &persist.entries) {
        assert!(entry.data.len() <= 1_000);
    }
}

#[test]
fn large_command_gets_its_own_entry_up_to_the_limit() {
    let mut lone = leader(|config| {
        config.entry_bytes_max = 1_000;
        config.command_bytes_max = 5_000;
        config.inflight_entries_max = 100;
    });
    let effects = lone.step(vec![propose(1, 10), propose(2, 10), propose(3, 5_000), propose(4, 10)]);
    assert!(refusals(&effects).is_empty(), "{effects:?}");
    assert_eq!(commands_per_entry(&effects), [2, 1, 1]);
    let effects = lone.step(vec![propose(5, 5_001)]);
    let [(5, Refusal::TooLarge { bytes: 5_001, bytes_max: 5_000 })] = refusals(&effects)[..] else {
        panic!("{effects:?}");
    };
}

#[test]
fn full_queue_refuses_commands_immediately() {
    let mut lone = leader(|config| {
        config.entry_bytes_max = 10_000;
        config.waiting_bytes_max = 10_000;
    });
    let effects = lone.step((1..=20).map(|request| propose(request, 1_000)).collect());
    let refused = refusals(&effects);
    assert_eq!(refused.len(), 20 - 10_000 / 1_064);
    assert!(matches!(refused[0].1, Refusal::Overloaded { waiting_bytes_max: 10_000, .. }));
    assert!(lone.status().waiting_bytes <= 10_000);
    // Committing entries frees capacity.
    let sequence = persists(&effects).last().expect("a write").sequence;
    lone.step_and_persist(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
    assert_eq!(lone.status().waiting_bytes, 0);
    assert!(refusals(&lone.step(vec![propose(21, 1_000)])).is_empty());
}

#[test]
fn empty_commands_count_toward_the_queue_limit() {
    let mut lone = leader(|config| {
        config.entry_bytes_max = 1_000;
        config.waiting_bytes_max = 1_000;
    });
    let effects = lone.step((1..=100).map(|request| propose(request, 0)).collect());
    assert!(refusals(&effects).len() > 80);
}

#[test]
fn slow_apply_queues_and_then_refuses_commands() {
    let mut lone = leader(|config| {
        config.entry_bytes_max = 2_000;
        config.applying_bytes_max = 1_000;
        config.waiting_bytes_max = 4_000;
    });
    let mut refused = 0;
    let mut dispatched = Vec::new();
    for request in 1..=20 {
        let effects = lone.step_and_persist(vec![propose(request, 500)]);
        refused += refusals(&effects).len();
        dispatched.extend(applied(&effects));
    }
    assert_eq!(dispatched.len(), 2, "{dispatched:?}");
    assert!(refused >= 10, "{refused}");
    let index = dispatched.last().expect("an entry").0;
    let effects = lone.step(vec![Input::group(GROUP, GroupInput::Applied { index })]);
    let [(_, EntryBody::Commands { commands, .. })] = &applied(&effects)[..] else { panic!("{effects:?}") };
    assert_eq!(commands.len(), 2, "there is capacity for two more, which share an entry");
}

#[test]
fn request_ids_match_their_commands() {
    let mut lone = leader(|_| {});
    let effects = lone.step_and_persist(vec![propose(5, 1), propose(6, 2), propose(7, 3)]);
    let entry = effects.iter().find_map(|effect| match effect {
        Effect::Apply { entries, .. } => entries.iter().find(|(_, requests)| !requests.is_empty()),
        _ => None,
    });
    let (entry, requests) = entry.expect("an entry with requests");
    assert_eq!(*requests, [RequestId(5), RequestId(6), RequestId(7)]);
    let EntryBody::Commands { commands, .. } = &entry.body else { panic!("commands") };
    assert_eq!(commands.iter().map(Command::size).collect::<Vec<_>>(), [1, 2, 3]);
}

#[test]
fn commands_with_and_without_sessions_share_an_entry_in_submission_order() {
    let mut lone = leader(|_| {});
    let effects = lone.step_and_persist(vec![propose(5, 1), propose_in_session(6, 2), propose(7, 3)]);
    let entry = effects.iter().find_map(|effect| match effect {
        Effect::Apply { entries, .. } => entries.iter().find(|(_, requests)| !requests.is_empty()),
        _ => None,
    });
    let (entry, requests) = entry.expect("an entry with requests");
    assert_eq!(*requests, [RequestId(5), RequestId(6), RequestId(7)]);
    let EntryBody::Commands { commands, .. } = &entry.body else { panic!("{:?}", entry.body) };
    assert_eq!(commands.iter().map(Command::size).collect::<Vec<_>>(), [1, 2, 3]);
    assert_eq!(commands.iter().map(Command::has_session).collect::<Vec<_>>(), [false, true, false]);
}

#[test]
fn session_commands_respect_entry_limits() {
    let mut lone = leader(|config| config.entry_bytes_max = 1_000);
    let effects = lone.step_and_persist((1..=20).map(|request| propose_in_session(request, 100)).collect());
    let mut entries = persists(&effects).flat_map(|persist| &persist.entries);
    assert!(entries.all(|entry| entry.data.len() <= 1_000), "{:?}", commands_per_entry(&effects));
    assert_eq!(commands_per_entry(&effects).iter().sum::<usize>(), 20);
    let effects = lone.step_and_persist(vec![propose_in_session(30, config().command_bytes_max + 1)]);
    assert!(matches!(refusals(&effects)[..], [(30, Refusal::TooLarge { .. })]));
}

#[test]
fn follower_refuses_commands_with_a_leader_hint() {
    let mut cluster = Cluster::new(3, 1);
    let leader = cluster.wait_for_leader();
    cluster.run_ms(500);
    let follower = 1 + leader % 3;
    let request = cluster.propose(follower, b"here");
    let Answer::Refused(Refusal::NotLeader { leader: Some(member) }) = cluster.wait_for_answer(request)
    else {
        panic!("the command was not refused");
    };
    assert_eq!(member.node, NodeId(leader));
}

#[test]
fn commands_without_a_local_replica_are_refused() {
    let mut lone = LoneReplica::unopened(config());
    assert_eq!(refusals(&lone.step(vec![propose(1, 1)])), [(1, Refusal::NoLocalReplica)]);
}

#[test]
fn leadership_loss_refuses_queued_commands_as_not_appended() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    let mut effects = Vec::new();
    for request in 1..=6 {
        effects.extend(lone.step(vec![propose(request, 1)]));
    }
    assert_eq!(commands_per_entry(&effects), [1, 1, 2], "two commands wait");
    let term = lone.status().term + 1;
    let effects = lone.step_and_persist(vec![Input::Message(message(RaftMessageType::Heartbeat, 2, term))]);
    let refused = refusals(&effects);
    assert_eq!(refused.iter().map(|(request, _)| *request).collect::<Vec<_>>(), [5, 6]);
    assert!(refused.iter().all(|(_, reason)| matches!(reason, Refusal::NotLeader { leader: Some(_) })));

    // Appended entries may still commit. Once they are overwritten, this replica cannot know their outcome.
    let status = lone.status();
    let before = LogPoint { index: 2, term: 2 };
    let other = append(2, term, before, &[EntryBody::Empty], 2);
    let effects = lone.step_and_persist(vec![Input::Message(other)]);
    let lost: Vec<_> = (1..=4).map(|request| (request, Refusal::LeadershipLost)).collect();
    assert_eq!(refusals(&effects), lost, "{status:?}");
}

#[test]
fn former_leader_answers_commands_that_still_commit() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    lone.step_and_persist(vec![propose(1, 1)]);
    let last = lone.status().last;
    let term = last.term + 1;
    // The new leader also has the entry with the command, and commits it.
    let more = append(2, term, last, &[EntryBody::Empty], last.index + 1);
    let effects = lone.step_and_persist(vec![Input::Message(more)]);
    let requests = effects.iter().filter_map(|effect| match effect {
        Effect::Apply { entries, .. } => Some(entries.iter().flat_map(|(_, requests)| requests.clone())),
        _ => None,
    });
    assert_eq!(requests.into_iter().flatten().collect::<Vec<_>>(), [RequestId(1)]);
    assert!(refusals(&effects).is_empty());
}

#[test]
fn commands_covered_by_a_snapshot_have_an_unknown_outcome() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    lone.step_and_persist(vec![propose(1, 1)]);
    // The state machine has applied all dispatched entries, so the snapshot is not deferred.
    lone.step(vec![Input::group(GROUP, GroupInput::Applied { index: 2 })]);
    let term = lone.status().term + 1;
    let point = LogPoint { index: 90, term };
    let snapshot = super::lone::snapshot(2, term, point, super::cluster::voters(1..=3));
    let effects = lone.receive(snapshot);
    assert_eq!(refusals(&effects), [(1, Refusal::LeadershipLost)]);
    assert_eq!(lone.status().waiting_bytes, 0);
}

#[test]
fn close_refuses_all_requests_and_reports_which_were_appended() {
    let mut lone = leader(|config| config.inflight_entries_max = 1);
    lone.step(vec![propose(1, 1)]);
    lone.step(vec![propose(2, 1)]);
    let mut effects = lone.step(vec![Input::Close { group: GROUP }]);
    let refused = refusals(&effects);
    let expected = [(1, Refusal::Closed { appended: true }), (2, Refusal::Closed { appended: false })];
    assert_eq!(refused, expected);
    assert_eq!(lone.raft_worker.status(GROUP), None);
    // Late completions for a closed replica are ignored.
    effects = lone.step(vec![
        Input::group(GROUP, GroupInput::Persisted { sequence: 3 }),
        Input::group(GROUP, GroupInput::Applied { index: 3 }),
        Input::group(GROUP, GroupInput::Fetched { first: 2, entries: vec![] }),
    ]);
    assert!(effects.is_empty());
}

#[test]
fn timestamps_do_not_decrease_after_a_restart() {
    let start = |applied_time_ms, entries: Vec<LogEntry>| {
        let members = super::cluster::voters([1]);
        RaftState { applied_time_ms, entries, ..RaftState::bootstrap(GROUP, ReplicaId(1), members) }
    };
    let entry = LogEntry { index: 2, term: 1, data: commands(80_000, &[b"logged"]).encode() };
    for (start, expected) in [(start(70_000, vec![]), 70_000), (start(70_000, vec![entry]), 80_000)] {
        let mut lone = LoneReplica::unopened(config());
        lone.step_and_persist(vec![Input::Open(Box::new(start))]);
        let effects = lone.step_and_persist(vec![propose(1, 1)]);
        assert_eq!(applied(&effects).last().expect("an entry").1.time_ms(), Some(expected));
    }
}

/// Returns each input that asks a leader for a host-generated entry, with the expected entry.
fn host_proposals() -> [(Input, EntryBody); 6] {
    let host_entry =
        |body: EntryBody| (Input::group(GROUP, GroupInput::ProposeEntry(body.clone())), body.stamped(1_000));
    [
        host_entry(EntryBody::BackgroundCheckpoint { time_ms: 0 }),
        host_entry(EntryBody::TakeOver { time_ms: 0, checkpoint: 7 }),
        host_entry(EntryBody::ComputeDigest { time_ms: 0 }),
        host_entry(EntryBody::VerifyDigest { time_ms: 0, index: 2, digest: [7; 32], agreed: 0 }),
        (Input::group(GROUP, GroupInput::ProposeCheckpoint), EntryBody::Checkpoint { time_ms: 1_000 }),
        (Input::group(GROUP, GroupInput::ProposeTimers), EntryBody::Timers { time_ms: 1_000 }),
    ]
}

#[test]
fn host_generated_entries_are_not_appended_again_while_in_flight() {
    for (input, entry) in host_proposals() {
        let mut lone = leader(|_| {});
        let effects = lone.step(vec![input.clone(), input.clone(), propose(1, 1), input.clone()]);
        let bodies: Vec<_> = persists(&effects).flat_map(|persist| persist.entries.clone()).collect();
        assert_eq!(bodies.len(), 2, "the host-generated entry and one command");
        assert_eq!(EntryBody::decode(&bodies[0].data), Ok(entry));
        // No second entry is appended while the first is in flight.
        assert!(lone.step(vec![input.clone()]).is_empty(), "{input:?}");
        let sequence = persists(&effects).last().expect("a write").sequence;
        lone.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]);
        assert_eq!(persists(&lone.step(vec![input])).count(), 1);
    }
}

#[test]
fn follower_ignores_proposals_of_host_generated_entries() {
    for (input, _) in host_proposals() {
        let mut lone = LoneReplica::new(3);
        assert!(lone.step(vec![input]).is_empty());
        lone.become_leader();
        assert_eq!(lone.status().last.index, 2, "the proposal is not appended after a later election either");
    }
}

#[test]
fn commands_wait_during_a_leadership_transfer() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    let effects = lone.step(vec![Input::request(
        GROUP,
        RequestId(90),
        Request::TransferLeader { to: Some(ReplicaId(2)) },
    )]);
    assert_eq!(sent_types(&effects), [RaftMessageType::TimeoutNow]);
    let effects = lone.step_and_persist(vec![propose(1, 1)]);
    assert!(effects.is_empty(), "{effects:?}");
    // The target of the leadership transfer never becomes the leader, so this leader resumes after an
    // election timeout.
    let mut effects = Vec::new();
    for _ in 0..12 {
        let heartbeat_response = |replica| RaftMessage {
            commit: 2,
            ..message(RaftMessageType::HeartbeatResponse, replica, current_term(&lone))
        };
        let inputs = vec![Input::Message(heartbeat_response(2)), Input::Message(heartbeat_response(3))];
        effects.extend(lone.step(inputs));
        effects.extend(lone.tick());
    }
    assert_eq!(commands_per_entry(&effects), [1]);
}

fn current_term(lone: &LoneReplica) -> u64 {
    lone.status().term
}

#[test]
fn groups_of_one_raft_worker_keep_separate_logs() {
    let mut cluster = Cluster::without_groups(3, 5);
    for group in 1..=20 {
        cluster.create(GroupId(group), &super::cluster::voters(1..=3));
    }
    cluster.run_until("leaders", |cluster| (1..=20).all(|group| cluster.leader_of(GroupId(group)).is_some()));
    for group in 1..=20_u64 {
        let leader = cluster.leader_of(GroupId(group)).expect("a leader");
        for round in 0..3 {
            cluster.propose_to(leader, GroupId(group), &[group.to_be_bytes(), [round; 8]].concat());
        }
    }
    cluster.run_ms(2_000);
    for group in 1..=20_u64 {
        let machine = &cluster.hosted(2, GroupId(group)).machine;
        assert_eq!(machine.commands.len(), 3);
        assert!(machine.commands.iter().all(|command| command[..8] == group.to_be_bytes()));
    }
}

#[test]
fn many_commands_share_each_log_entry_under_load() {
    let mut cluster = Cluster::with_config(3, 8, |config| config.inflight_entries_max = 2);
    let leader = cluster.wait_for_leader();
    for _ in 0..1_000 {
        cluster.propose(leader, b"load");
        cluster.run(std::time::Duration::from_micros(20));
    }
    cluster.run_ms(1_000);
    let counts = cluster.command_counts();
    assert_eq!(counts.iter().sum::<usize>(), 1_000);
    assert!(counts.len() < 200, "{} entries", counts.len());
}
