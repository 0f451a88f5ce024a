//! Tests of snapshots and log compaction.

use super::{
    cluster::{Cluster, GROUP, voters},
    lone::{LoneReplica, apply_reports, message, persists, snapshot},
};
use crate::{Command, Effect, GroupInput, Input, LogPoint, RaftMessage, RaftMessageType, RaftState};
use quorate_types::{NodeId, ReplicaId};

fn compactions(effects: &[Effect]) -> Vec<LogPoint> {
    let compactions = effects.iter().filter_map(|effect| match effect {
        Effect::CompactLog { truncated, .. } => Some(*truncated),
        _ => None,
    });
    compactions.collect()
}

/// Creates a single voter that has applied 100 commands in term 2, and retains `margin` entries before a
/// snapshot.
fn replica_with_commands(margin: u64) -> LoneReplica {
    let mut config = super::lone::config();
    config.log_margin_entries = margin;
    let mut lone = LoneReplica::unopened(config);
    let start = RaftState::bootstrap(GROUP, ReplicaId(1), voters([1]));
    lone.step_and_persist(vec![Input::Open(Box::new(start))]);
    for request in 1..=100 {
        let command = Command::new("x");
        let effects = lone.step_and_persist(vec![Input::command(GROUP, crate::RequestId(request), command)]);
        lone.step(apply_reports(&effects));
    }
    lone
}

fn snapshot_taken(index: u64, term: u64) -> Input {
    Input::group(GROUP, GroupInput::SnapshotTaken(LogPoint { index, term }))
}

#[test]
fn compaction_keeps_a_margin_of_entries_before_the_snapshot() {
    let mut lone = replica_with_commands(30);
    let effects = lone.step(vec![snapshot_taken(90, 2)]);
    assert_eq!(compactions(&effects), [LogPoint { index: 60, term: 2 }]);
    let status = lone.status();
    assert_eq!((status.truncated.index, status.snapshot), (60, Some(LogPoint { index: 90, term: 2 })));
    assert!(compactions(&lone.step(vec![snapshot_taken(90, 2)])).is_empty(), "once");
    assert!(
        compactions(&lone.step(vec![snapshot_taken(80, 2)])).is_empty(),
        "an older snapshot causes no compaction"
    );
}

#[test]
fn compaction_margin_is_also_limited_in_bytes() {
    let mut config = super::lone::config();
    config.log_margin_bytes_max = 4 << 20;
    let mut lone = LoneReplica::unopened(config);
    let start = RaftState::bootstrap(GROUP, ReplicaId(1), voters([1]));
    lone.step_and_persist(vec![Input::Open(Box::new(start))]);
    for request in 1..=20 {
        let command = Command::new(vec![7; 1 << 20]);
        lone.step_and_persist(vec![Input::command(GROUP, crate::RequestId(request), command)]);
        lone.step(vec![Input::group(GROUP, GroupInput::Applied { index: 2 + request })]);
    }
    let [compacted] = compactions(&lone.step(vec![snapshot_taken(22, 2)]))[..] else {
        panic!("the log was not compacted")
    };
    assert_eq!(compacted.index, 18, "four entries of 1 MiB each are retained");
}

#[test]
fn log_shorter_than_the_compaction_margin_is_not_compacted() {
    let mut lone = replica_with_commands(1_000);
    assert!(compactions(&lone.step(vec![snapshot_taken(90, 2)])).is_empty());
}

#[test]
fn snapshot_with_wrong_term_or_unapplied_index_is_ignored() {
    let mut lone = replica_with_commands(0);
    assert!(
        compactions(&lone.step(vec![snapshot_taken(90, 1)])).is_empty(),
        "the entry at this index has another term"
    );
    assert!(compactions(&lone.step(vec![snapshot_taken(103, 2)])).is_empty(), "not applied");
    assert_eq!(lone.status().snapshot, None);
}

#[test]
fn log_can_be_compacted_up_to_its_last_entry() {
    let mut lone = replica_with_commands(0);
    assert_eq!(compactions(&lone.step(vec![snapshot_taken(102, 2)])), [LogPoint { index: 102, term: 2 }]);
    assert_eq!(lone.status().last, LogPoint { index: 102, term: 2 });
    let effects = lone.propose(500, b"next");
    assert_eq!(persists(&effects).next().expect("a write").entries[0].index, 103);
}

#[test]
fn follower_behind_the_compacted_log_receives_a_snapshot() {
    let mut cluster = Cluster::new(3, 1);
    let leader = cluster.wait_for_leader();
    let slow = 1 + leader % 3;
    cluster.isolate(&[slow]);
    for _ in 0..30 {
        cluster.commit(b"missed");
    }
    cluster.snapshot(NodeId(leader), GROUP);
    assert!(cluster.status(leader).truncated.index > 10);
    cluster.records_effects = true;
    cluster.heal();
    let index = cluster.commit(b"after");
    cluster.wait_for_applied([slow], index);
    assert_eq!(cluster.machine(slow), cluster.machine(leader));
    let restores = cluster.effects.iter().filter(|(_, effect)| matches!(effect, Effect::Restore { .. }));
    assert_eq!(restores.count(), 1);
    assert!(cluster.status(slow).snapshot.is_some(), "the follower can send the snapshot to others");
}

#[test]
fn follower_lagging_less_than_the_compaction_margin_receives_entries_instead_of_a_snapshot() {
    let mut cluster = Cluster::with_config(3, 2, |config| config.log_margin_entries = 100);
    let leader = cluster.wait_for_leader();
    let slow = 1 + leader % 3;
    cluster.isolate(&[slow]);
    for _ in 0..30 {
        cluster.commit(b"missed");
    }
    cluster.snapshot(NodeId(leader), GROUP);
    cluster.records_effects = true;
    cluster.heal();
    let index = cluster.commit(b"after");
    cluster.wait_for_applied([slow], index);
    assert!(!cluster.effects.iter().any(|(_, effect)| matches!(effect, Effect::SendSnapshot { .. })));
}

#[test]
fn leader_requests_a_missing_snapshot_at_a_limited_rate() {
    let mut lone = LoneReplica::new(3);
    lone.become_leader();
    lone.step(vec![Input::group(GROUP, GroupInput::Applied { index: 2 })]);
    let term = lone.status().term;
    // Simulate a follower with an empty log, which lacks even the bootstrap entry.
    let rejected = |index| RaftMessage {
        index,
        reject: true,
        reject_hint: 0,
        ..message(RaftMessageType::AppendResponse, 3, term)
    };
    let heartbeat_response = || Input::Message(message(RaftMessageType::HeartbeatResponse, 3, term));
    let mut effects = lone.step(vec![Input::Unreachable { node: NodeId(3) }, heartbeat_response()]);
    effects.extend(lone.receive(rejected(2)));
    effects.extend(lone.receive(rejected(1)));
    for _ in 0..8 {
        effects.extend(lone.tick());
        effects.extend(lone.step(vec![
            heartbeat_response(),
            Input::Message(message(RaftMessageType::HeartbeatResponse, 2, term)),
        ]));
    }
    let wanted: Vec<_> =
        effects.iter().filter(|effect| matches!(effect, Effect::SnapshotWanted { .. })).collect();
    assert_eq!(wanted, [&Effect::SnapshotWanted { group: GROUP, index_min: 1 }], "{effects:?}");

    lone.propose(1, b"something to catch up with");
    let mut effects = lone.step(vec![snapshot_taken(2, term)]);
    effects.extend(lone.tick());
    effects.extend(lone.step(vec![heartbeat_response()]));
    let sent = effects.iter().find_map(|effect| match effect {
        Effect::SendSnapshot { id, node, message } => Some((id.to, *node, message.clone())),
        _ => None,
    });
    let (to, node, message) = sent.expect("a snapshot");
    assert_eq!((to, node), (ReplicaId(3), NodeId(3)));
    let point = message.snapshot.expect("a snapshot point");
    assert_eq!((point.index, point.term), (2, term));
    assert_eq!(point.configuration.expect("members").members.len(), 3);
}

#[test]
fn joining_replica_receives_snapshot_that_lists_it_as_member() {
    let mut cluster = Cluster::without_groups(4, 3);
    cluster.create(GROUP, &voters(1..=3));
    let leader = cluster.wait_for_leader();
    for _ in 0..20 {
        cluster.commit(b"before");
    }
    // The existing snapshot predates the new replica's membership, so the replica would refuse it.
    cluster.snapshot(NodeId(leader), GROUP);
    cluster.open_replica(NodeId(4), RaftState::joining(GROUP, ReplicaId(4)));
    cluster.change_members(leader, voters(1..=4));
    cluster.run_until("restored", |cluster| cluster.machine(4).applied.index > 20);
    assert_eq!(cluster.status(4).configuration.members.len(), 4);
    let index = cluster.commit(b"after");
    cluster.wait_for_applied([4], index);
    assert_eq!(cluster.machine(4).commands.len(), 21);
}

#[test]
fn joining_replica_can_receive_live_state_as_snapshot() {
    let mut cluster = Cluster::without_groups(4, 3);
    cluster.streams_snapshots = true;
    cluster.create(GROUP, &voters(1..=3));
    let leader = cluster.wait_for_leader();
    for _ in 0..20 {
        cluster.commit(b"before");
    }
    cluster.records_effects = true;
    cluster.open_replica(NodeId(4), RaftState::joining(GROUP, ReplicaId(4)));
    cluster.change_members(leader, voters(1..=4));
    cluster.run_until("restored", |cluster| cluster.machine(4).applied.index > 20);
    let index = cluster.commit(b"after");
    cluster.wait_for_applied([4], index);
    assert_eq!(cluster.machine(4).commands.len(), 21);
    assert_eq!(cluster.status(leader).snapshot, None, "no snapshot was written to disk");
    assert_eq!(cluster.status(leader).truncated.index, RaftState::BOOTSTRAP.index);
}

#[test]
fn snapshot_available_only_for_streaming_is_not_treated_as_durable() {
    let mut lone = replica_with_commands(0);
    let streamable =
        |index, term| Input::group(GROUP, GroupInput::SnapshotStreamable(LogPoint { index, term }));
    assert!(compactions(&lone.step(vec![streamable(100, 2)])).is_empty());
    assert_eq!(lone.status().snapshot, None);
    assert_eq!(compactions(&lone.step(vec![snapshot_taken(90, 2)])), [LogPoint { index: 90, term: 2 }]);
    assert_eq!(lone.status().snapshot, Some(LogPoint { index: 90, term: 2 }));
}

#[test]
fn snapshot_older_than_the_log_is_ignored() {
    let mut lone = LoneReplica::new(3);
    let bodies = vec![crate::EntryBody::Empty; 20];
    let entries = super::lone::append(2, 2, RaftState::BOOTSTRAP, &bodies, 21);
    lone.step_and_persist(vec![Input::Message(entries)]);
    let effects = lone.receive(snapshot(2, 2, LogPoint { index: 10, term: 2 }, voters(1..=3)));
    assert_eq!(persists(&effects).count(), 0);
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Restore { .. })));
    assert_eq!(lone.status().last.index, 21);
}

#[test]
fn unused_snapshot_is_reported_for_removal() {
    let unused = |index| Effect::SnapshotUnused { group: GROUP, point: LogPoint { index, term: 2 } };
    let incoming_snapshot = |term, index| snapshot(2, term, LogPoint { index, term: 2 }, voters(1..=3));
    let mut lone = LoneReplica::new(3);
    let bodies = vec![crate::EntryBody::Empty; 20];
    let entries = super::lone::append(2, 3, RaftState::BOOTSTRAP, &bodies, 21);
    lone.step_and_persist(vec![Input::Message(entries)]);
    lone.step(vec![Input::group(GROUP, GroupInput::Applied { index: 21 })]);
    assert!(
        lone.receive(incoming_snapshot(3, 10)).contains(&unused(10)),
        "the log is already past the snapshot"
    );
    assert!(
        lone.receive(incoming_snapshot(2, 30)).contains(&unused(30)),
        "the sender is no longer the leader"
    );
    let effects = lone.step_and_persist(vec![Input::Message(incoming_snapshot(3, 40))]);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Restore { .. })));
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::SnapshotUnused { .. })));
    assert!(
        lone.receive(incoming_snapshot(3, 40)).contains(&unused(40)),
        "a duplicate arrives during the load"
    );
    assert!(
        lone.receive(incoming_snapshot(3, 50)).contains(&unused(50)),
        "another snapshot arrives during the load"
    );
    lone.step(vec![Input::group(GROUP, GroupInput::Restored { index: 40, time_ms: 0 })]);
    assert!(
        lone.receive(incoming_snapshot(3, 40)).contains(&unused(40)),
        "a duplicate arrives after the load"
    );
}

#[test]
fn second_snapshot_waits_until_the_first_is_loaded() {
    let mut lone = LoneReplica::new(3);
    lone.step_and_persist(vec![Input::Message(snapshot(
        2,
        2,
        LogPoint { index: 10, term: 2 },
        voters(1..=3),
    ))]);
    let second = || Input::Message(snapshot(2, 2, LogPoint { index: 20, term: 2 }, voters(1..=3)));
    assert_eq!(persists(&lone.step_and_persist(vec![second()])).count(), 0);
    lone.step(vec![Input::group(GROUP, GroupInput::Restored { index: 20, time_ms: 0 })]);
    assert_eq!(lone.status().applied, 1, "no restore was requested for index 20");
    lone.step(vec![Input::group(GROUP, GroupInput::Restored { index: 10, time_ms: 0 })]);
    assert_eq!(lone.status().applied, 10);
    let effects = lone.step_and_persist(vec![second()]);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Restore { .. })));
}

#[test]
fn snapshot_waits_until_delivered_entries_are_applied() {
    let mut lone = LoneReplica::new(3);
    let bodies = vec![crate::EntryBody::Empty; 4];
    let entries = super::lone::append(2, 2, RaftState::BOOTSTRAP, &bodies, 5);
    lone.step_and_persist(vec![Input::Message(entries)]);
    let effects = lone.step_and_persist(vec![Input::Message(snapshot(
        2,
        2,
        LogPoint { index: 10, term: 2 },
        voters(1..=3),
    ))]);
    assert_eq!(persists(&effects).count(), 0, "the apply loop may still read the log");
    assert!(lone.step_and_persist(vec![Input::group(GROUP, GroupInput::Applied { index: 4 })]).is_empty());
    let effects = lone.step_and_persist(vec![Input::group(GROUP, GroupInput::Applied { index: 5 })]);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Restore { .. })));
    assert_eq!(lone.status().truncated.index, 10);
}

#[test]
fn deferred_snapshot_is_reported_unused_only_when_superseded() {
    let unused = |index| Effect::SnapshotUnused { group: GROUP, point: LogPoint { index, term: 2 } };
    let incoming_snapshot = |term, index| snapshot(2, term, LogPoint { index, term: 2 }, voters(1..=3));
    let unused_reports = |effects: &[Effect]| -> Vec<Effect> {
        let unused_reports = effects.iter().filter(|effect| matches!(effect, Effect::SnapshotUnused { .. }));
        unused_reports.cloned().collect()
    };
    let mut lone = LoneReplica::new(3);
    let bodies = vec![crate::EntryBody::Empty; 4];
    let entries = super::lone::append(2, 2, RaftState::BOOTSTRAP, &bodies, 5);
    lone.step_and_persist(vec![Input::Message(entries)]);
    assert_eq!(unused_reports(&lone.receive(incoming_snapshot(2, 10))), []);
    assert_eq!(
        unused_reports(&lone.receive(incoming_snapshot(2, 12))),
        [unused(10)],
        "the newer snapshot replaces the deferred one"
    );
    assert_eq!(
        unused_reports(&lone.receive(incoming_snapshot(2, 12))),
        [unused(12)],
        "every received snapshot except the deferred one is reported once"
    );
    let effects = lone.step_and_persist(vec![Input::group(GROUP, GroupInput::Applied { index: 5 })]);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Restore { .. })));
    assert_eq!(unused_reports(&effects), []);
    lone.step(vec![Input::group(GROUP, GroupInput::Restored { index: 12, time_ms: 0 })]);

    let entries = super::lone::append(2, 2, LogPoint { index: 12, term: 2 }, &bodies, 16);
    lone.step_and_persist(vec![Input::Message(entries)]);
    assert_eq!(unused_reports(&lone.receive(incoming_snapshot(2, 20))), []);
    // The leader changes before the state machine has applied the entries dispatched to it.
    let heartbeat = message(RaftMessageType::Heartbeat, 3, 3);
    lone.step_and_persist(vec![Input::Message(heartbeat)]);
    assert_eq!(
        unused_reports(&lone.step(vec![Input::group(GROUP, GroupInput::Applied { index: 16 })])),
        [unused(20)]
    );
}

#[test]
fn snapshot_is_reloaded_after_a_crash_during_loading() {
    let mut start = RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3));
    start.truncated = LogPoint { index: 50, term: 3 };
    start.hard_state.term = 3;
    start.hard_state.commit = 50;
    start.applied = 20;
    let mut lone = LoneReplica::unopened(super::lone::config());
    let effects = lone.open(start);
    let configuration = crate::Configuration::new(voters(1..=3));
    let point = LogPoint { index: 50, term: 3 };
    assert!(effects.contains(&Effect::Restore { group: GROUP, point, configuration }));
    let stalled = Effect::ReplicationStalled { group: GROUP, is_stalled: true };
    assert_eq!(lone.ticks(40), [stalled], "the replica must not campaign before the snapshot is loaded");
    lone.step(vec![Input::group(GROUP, GroupInput::Restored { index: 50, time_ms: 9 })]);
    assert_eq!(lone.status().applied, 50);
    lone.campaign();
}

#[test]
fn log_time_never_precedes_the_restored_snapshot() {
    let mut lone = LoneReplica::new(3);
    lone.step_and_persist(vec![Input::Message(snapshot(
        2,
        2,
        LogPoint { index: 10, term: 2 },
        voters(1..=3),
    ))]);
    lone.step(vec![Input::group(GROUP, GroupInput::Restored { index: 10, time_ms: 77_000 })]);
    lone.become_leader();
    lone.propose(1, b"x");
    let effects = lone.acknowledge();
    let applied = super::lone::applied(&effects);
    // The command is in the last entry, whether or not that entry has been persisted yet.
    let entry = lone.status().last.index;
    let last_entries: Vec<_> = applied.iter().filter(|(index, _)| *index == entry).collect();
    assert!(lone.now.wall_ms < 77_000);
    assert!(last_entries.iter().all(|(_, body)| body.time_ms() >= Some(77_000)), "{last_entries:?}");
}

fn hold(after: Option<u64>) -> Input {
    Input::group(GROUP, GroupInput::HoldLog { after })
}

#[test]
fn request_to_keep_log_entries_delays_compaction_until_it_advances_or_ends() {
    let mut lone = replica_with_commands(10);
    let point = |index| LogPoint { index, term: 2 };
    lone.step(vec![hold(Some(20))]);
    assert_eq!(lone.raft_worker.held_logs(), [], "without a snapshot, the log is needed anyway");
    assert_eq!(compactions(&lone.step(vec![snapshot_taken(90, 2)])), [point(20)]);
    assert_eq!(lone.raft_worker.held_logs(), [(GROUP, 1 << 20)]);
    assert_eq!(compactions(&lone.step(vec![hold(Some(50))])), [point(50)]);
    assert_eq!(compactions(&lone.step(vec![hold(None)])), [point(80)]);
    assert_eq!(lone.raft_worker.held_logs(), []);
}

#[test]
fn request_to_keep_log_entries_made_before_opening_overrides_the_compaction_byte_limit() {
    let mut config = super::lone::config();
    config.log_margin_bytes_max = 4 << 20;
    let mut lone = LoneReplica::unopened(config);
    let start = RaftState::bootstrap(GROUP, ReplicaId(1), voters([1]));
    lone.step_and_persist(vec![hold(Some(5)), Input::Open(Box::new(start))]);
    for request in 1..=10 {
        let command = Command::new(vec![7; 1 << 20]);
        lone.step_and_persist(vec![Input::command(GROUP, crate::RequestId(request), command)]);
        lone.step(vec![Input::group(GROUP, GroupInput::Applied { index: 2 + request })]);
    }
    assert_eq!(compactions(&lone.step(vec![snapshot_taken(12, 2)])), [LogPoint { index: 5, term: 2 }]);
    assert_eq!(lone.raft_worker.held_logs(), [(GROUP, 4 << 20)], "entries 6 to 8, rounded up");
}
