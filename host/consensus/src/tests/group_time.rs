//! Tests of a group's log time, with which entries are timestamped.

use super::{
    cluster::{Cluster, GROUP},
    lone::{LoneReplica, append, applied, commands},
};
use crate::{Command, EntryBody, Input, LogPoint, RaftState, RequestId};
use quorate_types::{NodeId, ReplicaId};
use std::time::Duration;

const HOUR_MS: i64 = 3_600_000;
/// The tolerance for the latency of a commit and of a message that carries the log time.
const TOLERANCE_MS: u64 = 100;

/// Commits a command, and returns its timestamp and the simulated true time, both in milliseconds.
fn sample_times(cluster: &mut Cluster) -> (u64, u64) {
    let index = cluster.commit(b"what time is it");
    let (_, body) = &cluster.checks.committed[&GROUP][&index];
    let now = u64::try_from(cluster.now.as_millis()).expect("milliseconds");
    (body.time_ms().expect("a timestamp"), now)
}

/// Asserts that log time has advanced as much as true time between two samples.
#[track_caller]
fn assert_elapsed(before: (u64, u64), after: (u64, u64)) {
    let (log_elapsed, elapsed) = (after.0 - before.0, after.1 - before.1);
    assert!(
        log_elapsed.abs_diff(elapsed) <= TOLERANCE_MS,
        "true time advanced by {elapsed} ms, but log time by {log_elapsed} ms"
    );
}

/// Transfers leadership to `node`, retrying if necessary.
fn move_leader_to(cluster: &mut Cluster, node: u64) {
    for _ in 0..20 {
        let leader = cluster.wait_for_leader();
        if leader == node {
            return;
        }
        let request = cluster.transfer(NodeId(leader), Some(ReplicaId(node)));
        cluster.wait_for_answer(request);
    }
    panic!("node {node} did not become the leader");
}

#[test]
fn leaders_wrong_wall_clock_does_not_affect_log_time() {
    let mut cluster = Cluster::new(3, 1);
    let before = sample_times(&mut cluster);
    cluster.run_ms(3_000);
    cluster.wall_offset_ms.extend([(NodeId(1), HOUR_MS), (NodeId(2), -HOUR_MS)]);
    for node in [1, 2, 3, 1] {
        move_leader_to(&mut cluster, node);
        let after = sample_times(&mut cluster);
        assert_elapsed(before, after);
        cluster.run_ms(2_000);
    }
}

#[test]
fn restarted_leader_learns_log_time_from_its_voters() {
    let mut cluster = Cluster::new(3, 2);
    let before = sample_times(&mut cluster);
    cluster.run_ms(3_000);
    cluster.crash(NodeId(3));
    cluster.wall_offset_ms.extend([(NodeId(1), HOUR_MS), (NodeId(2), -HOUR_MS)]);
    cluster.crash(NodeId(1));
    cluster.start(NodeId(1));
    cluster.run_ms(3_000);
    move_leader_to(&mut cluster, 1);
    let after = sample_times(&mut cluster);
    assert_elapsed(before, after);
}

#[test]
fn log_time_follows_the_majority_of_wall_clocks_after_a_full_outage() {
    for (wrong, offset) in [(1, HOUR_MS), (2, HOUR_MS), (3, -HOUR_MS)] {
        let mut cluster = Cluster::new(3, 3);
        let before = sample_times(&mut cluster);
        (1..=3).for_each(|node| cluster.crash(NodeId(node)));
        cluster.run(Duration::from_secs(600));
        cluster.wall_offset_ms.insert(NodeId(wrong), offset);
        (1..=3).for_each(|node| cluster.start(NodeId(node)));
        cluster.wait_for_leader();
        cluster.run_ms(2_000);
        let after = sample_times(&mut cluster);
        assert_elapsed(before, after);
    }
}

#[test]
fn log_time_follows_the_earlier_of_two_wall_clocks_after_a_full_outage() {
    let mut cluster = Cluster::new(3, 4);
    let before = sample_times(&mut cluster);
    (1..=3).for_each(|node| cluster.crash(NodeId(node)));
    cluster.run(Duration::from_secs(600));
    cluster.wall_offset_ms.insert(NodeId(2), HOUR_MS);
    (1..=2).for_each(|node| cluster.start(NodeId(node)));
    cluster.run_ms(3_000);
    move_leader_to(&mut cluster, 2);
    let after = sample_times(&mut cluster);
    assert_elapsed(before, after);
}

#[test]
fn log_time_keeps_advancing_when_one_node_runs_an_older_release() {
    let mut cluster = Cluster::new(3, 6);
    cluster.nodes_without_log_time.insert(NodeId(2));
    let mut before = sample_times(&mut cluster);
    for node in [2, 1, 2, 3] {
        move_leader_to(&mut cluster, node);
        let after = sample_times(&mut cluster);
        assert_elapsed(before, after);
        cluster.run_ms(2_000);
        before = after;
    }
    // Restart the node of the earlier release with a wrong clock.
    cluster.crash(NodeId(2));
    cluster.wall_offset_ms.insert(NodeId(2), HOUR_MS);
    cluster.start(NodeId(2));
    cluster.run_ms(3_000);
    move_leader_to(&mut cluster, 2);
    let ahead = sample_times(&mut cluster);
    assert!(
        ahead.0 - before.0 >= HOUR_MS.unsigned_abs(),
        "{before:?} {ahead:?}: the earlier release uses its wrong wall clock"
    );
    for node in [3, 1] {
        move_leader_to(&mut cluster, node);
        cluster.run_ms(2_000);
        let after = sample_times(&mut cluster);
        assert_elapsed(ahead, after);
    }
}

/// Commits a command on the leader, and returns its timestamp.
fn next_timestamp(lone: &mut LoneReplica) -> u64 {
    let command = Command::new("x");
    lone.step_and_persist(vec![Input::command(GROUP, RequestId(1), command)]);
    let effects = lone.acknowledge();
    applied(&effects).last().and_then(|(_, body)| body.time_ms()).expect("a timestamp")
}

#[test]
fn overwritten_entrys_timestamp_is_discarded() {
    let mut lone = LoneReplica::new(3);
    let wrong = [EntryBody::Empty, commands(90_000, &[b"of a wrong clock"])];
    lone.step_and_persist(vec![Input::Message(append(2, 2, RaftState::BOOTSTRAP, &wrong, 1))]);
    let before = LogPoint { index: 2, term: 2 };
    lone.step_and_persist(vec![Input::Message(append(3, 3, before, &[EntryBody::Empty], 2))]);
    lone.ticks(11);
    lone.become_leader();
    let timestamp = next_timestamp(&mut lone);
    assert!(timestamp < 90_000, "{timestamp}");
}

#[test]
fn log_time_continues_from_an_earlier_releases_timestamps() {
    let mut lone = LoneReplica::new(3);
    let old_append = append(2, 2, RaftState::BOOTSTRAP, &[EntryBody::Empty, commands(90_000, &[b"old"])], 3);
    lone.step_and_persist(vec![Input::Message(old_append)]);
    let start = lone.now.monotonic;
    lone.ticks(11);
    lone.become_leader();
    let elapsed = u64::try_from((lone.now.monotonic - start).as_millis()).expect("milliseconds");
    let timestamp = next_timestamp(&mut lone);
    assert!(
        timestamp <= 90_000 + elapsed && timestamp + TOLERANCE_MS >= 90_000 + elapsed,
        "{timestamp} after {elapsed}"
    );
}

#[test]
fn log_time_ignores_wall_clock_jumps() {
    let mut cluster = Cluster::new(1, 5);
    cluster.wait_for_leader();
    cluster.run_ms(2_000);
    let before = sample_times(&mut cluster);
    for offset in [HOUR_MS, -HOUR_MS, 0] {
        cluster.wall_offset_ms.insert(NodeId(1), offset);
        cluster.run_ms(5_000);
        let after = sample_times(&mut cluster);
        assert_elapsed(before, after);
    }
}

#[test]
fn log_time_does_not_jump_after_hibernation() {
    for offset in [HOUR_MS, -HOUR_MS] {
        let mut cluster =
            Cluster::with_config(1, 7, |config| config.hibernate_after = Some(Duration::from_secs(3)));
        cluster.wait_for_leader();
        cluster.run_ms(2_000);
        cluster.wall_offset_ms.insert(NodeId(1), offset);
        cluster.run(Duration::from_secs(1_200));
        assert_eq!(cluster.nodes[&NodeId(1)].raft_workers[0].stats().hibernating, 1);
        // Run any tick that is due, so that the command is timestamped before the woken replica's first tick.
        cluster.input(NodeId(1), Input::Tick);
        let before = sample_times(&mut cluster);
        cluster.run_ms(1_000);
        assert_elapsed(before, sample_times(&mut cluster));
    }
}
