//! Tests of a group's log time, with which entries are timestamped.

use super::{
    cluster::{Cluster, GROUP},
    lone::{Lone, append, applied, commands},
};
use crate::{Command, EntryBody, Input, LogPoint, RaftState, RequestId};
use quorate_types::{NodeId, ReplicaId};
use std::time::Duration;

const HOUR_MS: i64 = 3_600_000;
/// The tolerance for the latency of a commit and of a message that carries the log time.
const LATE_MS: u64 = 100;

/// Commits a command, and returns its timestamp and the simulated true time, both in milliseconds.
fn stamped(cluster: &mut Cluster) -> (u64, u64) {
    let index = cluster.commit(b"what time is it");
    let (_, body) = &cluster.checks.committed[&GROUP][&index];
    let now = u64::try_from(cluster.now.as_millis()).expect("milliseconds");
    (body.time_ms().expect("a timestamp"), now)
}

/// Asserts that log time has advanced as much as true time between two samples.
#[track_caller]
fn assert_elapsed(before: (u64, u64), after: (u64, u64)) {
    let (stamps, elapsed) = (after.0 - before.0, after.1 - before.1);
    assert!(stamps.abs_diff(elapsed) <= LATE_MS, "true time advanced by {elapsed} ms, but log time by {stamps} ms");
}

/// Transfers leadership to `node`, retrying if necessary.
fn lead_on(cluster: &mut Cluster, node: u64) {
    for _ in 0..20 {
        let leader = cluster.leader();
        if leader == node {
            return;
        }
        let request = cluster.transfer(NodeId(leader), Some(ReplicaId(node)));
        cluster.answer(request);
    }
    panic!("node {node} did not become the leader");
}

#[test]
fn a_leader_whose_wall_clock_is_wrong_changes_nothing_about_the_time() {
    let mut cluster = Cluster::new(3, 1);
    let before = stamped(&mut cluster);
    cluster.run_ms(3_000);
    cluster.wall_offset_ms.extend([(NodeId(1), HOUR_MS), (NodeId(2), -HOUR_MS)]);
    for node in [1, 2, 3, 1] {
        lead_on(&mut cluster, node);
        let after = stamped(&mut cluster);
        assert_elapsed(before, after);
        cluster.run_ms(2_000);
    }
}

#[test]
fn a_leader_that_was_restarted_hears_the_time_from_those_that_elect_it() {
    let mut cluster = Cluster::new(3, 2);
    let before = stamped(&mut cluster);
    cluster.run_ms(3_000);
    cluster.crash(NodeId(3));
    cluster.wall_offset_ms.extend([(NodeId(1), HOUR_MS), (NodeId(2), -HOUR_MS)]);
    cluster.crash(NodeId(1));
    cluster.start(NodeId(1));
    cluster.run_ms(3_000);
    lead_on(&mut cluster, 1);
    let after = stamped(&mut cluster);
    assert_elapsed(before, after);
}

#[test]
fn time_passes_while_no_node_runs_as_most_clocks_say() {
    for (wrong, offset) in [(1, HOUR_MS), (2, HOUR_MS), (3, -HOUR_MS)] {
        let mut cluster = Cluster::new(3, 3);
        let before = stamped(&mut cluster);
        (1..=3).for_each(|node| cluster.crash(NodeId(node)));
        cluster.run(Duration::from_secs(600));
        cluster.wall_offset_ms.insert(NodeId(wrong), offset);
        (1..=3).for_each(|node| cluster.start(NodeId(node)));
        cluster.leader();
        cluster.run_ms(2_000);
        let after = stamped(&mut cluster);
        assert_elapsed(before, after);
    }
}

#[test]
fn of_two_clocks_after_a_stop_of_all_the_earlier_one_counts() {
    let mut cluster = Cluster::new(3, 4);
    let before = stamped(&mut cluster);
    (1..=3).for_each(|node| cluster.crash(NodeId(node)));
    cluster.run(Duration::from_secs(600));
    cluster.wall_offset_ms.insert(NodeId(2), HOUR_MS);
    (1..=2).for_each(|node| cluster.start(NodeId(node)));
    cluster.run_ms(3_000);
    lead_on(&mut cluster, 2);
    let after = stamped(&mut cluster);
    assert_elapsed(before, after);
}

#[test]
fn time_goes_on_beside_a_node_of_a_release_that_stamps_by_its_wall_clock() {
    let mut cluster = Cluster::new(3, 6);
    cluster.timeless.insert(NodeId(2));
    let mut before = stamped(&mut cluster);
    for node in [2, 1, 2, 3] {
        lead_on(&mut cluster, node);
        let after = stamped(&mut cluster);
        assert_elapsed(before, after);
        cluster.run_ms(2_000);
        before = after;
    }
    // Restart the node of the earlier release with a wrong clock.
    cluster.crash(NodeId(2));
    cluster.wall_offset_ms.insert(NodeId(2), HOUR_MS);
    cluster.start(NodeId(2));
    cluster.run_ms(3_000);
    lead_on(&mut cluster, 2);
    let ahead = stamped(&mut cluster);
    assert!(ahead.0 - before.0 >= HOUR_MS.unsigned_abs(), "{before:?} {ahead:?}: the earlier release uses its wrong wall clock");
    for node in [3, 1] {
        lead_on(&mut cluster, node);
        cluster.run_ms(2_000);
        let after = stamped(&mut cluster);
        assert_elapsed(ahead, after);
    }
}

/// Commits a command on the leader, and returns its timestamp.
fn stamp_of_next(lone: &mut Lone) -> u64 {
    let command = Command::new("x");
    lone.step_and_persist(vec![Input::command(GROUP, RequestId(1), command)]);
    let effects = lone.acknowledge();
    applied(&effects).last().and_then(|(_, body)| body.time_ms()).expect("a timestamp")
}

#[test]
fn the_stamp_of_an_entry_that_is_replaced_goes_with_it() {
    let mut lone = Lone::new(3);
    let wrong = [EntryBody::Empty, commands(90_000, &[b"of a wrong clock"])];
    lone.step_and_persist(vec![Input::Message(append(2, 2, RaftState::BOOTSTRAP, &wrong, 1))]);
    let before = LogPoint { index: 2, term: 2 };
    lone.step_and_persist(vec![Input::Message(append(3, 3, before, &[EntryBody::Empty], 2))]);
    lone.ticks(11);
    lone.lead();
    let stamp = stamp_of_next(&mut lone);
    assert!(stamp < 90_000, "{stamp}");
}

#[test]
fn a_leader_goes_on_from_the_stamps_of_one_that_says_no_time() {
    let mut lone = Lone::new(3);
    let stamped = append(2, 2, RaftState::BOOTSTRAP, &[EntryBody::Empty, commands(90_000, &[b"old"])], 3);
    lone.step_and_persist(vec![Input::Message(stamped)]);
    let began = lone.now.monotonic;
    lone.ticks(11);
    lone.lead();
    let elapsed = u64::try_from((lone.now.monotonic - began).as_millis()).expect("milliseconds");
    let stamp = stamp_of_next(&mut lone);
    assert!(stamp <= 90_000 + elapsed && stamp + LATE_MS >= 90_000 + elapsed, "{stamp} after {elapsed}");
}

#[test]
fn stamps_advance_by_what_elapses_whatever_the_wall_clock_is_set_to() {
    let mut cluster = Cluster::new(1, 5);
    cluster.leader();
    cluster.run_ms(2_000);
    let before = stamped(&mut cluster);
    for offset in [HOUR_MS, -HOUR_MS, 0] {
        cluster.wall_offset_ms.insert(NodeId(1), offset);
        cluster.run_ms(5_000);
        let after = stamped(&mut cluster);
        assert_elapsed(before, after);
    }
}
