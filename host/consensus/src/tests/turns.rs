//! Tests of staggered ticks: a Raft worker with many awake groups ticks only some of them in each heartbeat
//! interval.

use super::cluster::{Cluster, voters};
use crate::{Effect, RaftMessage, RaftMessageType, RaftWorkerConfig};
use quorate_types::{GroupId, NodeId};
use std::time::Duration;

const GROUPS: u64 = 12;
const LEADER: NodeId = NodeId(1);

fn groups() -> impl Iterator<Item = GroupId> {
    (1..=GROUPS).map(GroupId)
}

/// Creates groups that are all led by one node and do not hibernate. Each tick covers `replicas_per_tick` of
/// them.
fn cluster(replicas_per_tick: usize, seed: u64, change: impl FnOnce(&mut RaftWorkerConfig)) -> Cluster {
    let mut cluster = Cluster::empty(3, seed);
    cluster.config = RaftWorkerConfig {
        replicas_per_tick,
        hibernate_after: Some(Duration::from_secs(3_600)),
        ..cluster.config.clone()
    };
    change(&mut cluster.config);
    for node in (1..=3).map(NodeId) {
        cluster.crash(node);
        cluster.start(node);
    }
    groups().for_each(|group| cluster.create(group, &voters(1..=3)));
    cluster.until("leaders", |cluster| groups().all(|group| cluster.leader_of(group) == Some(LEADER)));
    cluster.run_ms(1_000);
    cluster.records = true;
    cluster
}

fn sent(cluster: &Cluster) -> impl Iterator<Item = &RaftMessage> {
    let messages = cluster.effects.iter().filter_map(|(_, effect)| match effect {
        Effect::Send(message) => Some(message),
        _ => None,
    });
    messages.flat_map(|message| message.merged.iter().chain([message]))
}

fn count(cluster: &Cluster, kind: RaftMessageType) -> u64 {
    sent(cluster).filter(|message| message.r#type() == kind).map(|_| 1).sum()
}

/// Returns the number of `Wake` and pre-vote messages, which followers send when they stop receiving
/// heartbeats.
fn doubts(cluster: &Cluster) -> [u64; 2] {
    [RaftMessageType::Wake, RaftMessageType::RequestPreVote].map(|kind| count(cluster, kind))
}

#[test]
fn the_more_groups_are_awake_the_fewer_heartbeats_each_has_down_to_three_in_an_election_timeout() {
    for (replicas_per_tick, period) in [(12, 1), (6, 2), (4, 3), (1, 3)] {
        let mut cluster = cluster(replicas_per_tick, 1, |_| {});
        cluster.run(cluster.config.heartbeat_interval * 60);
        let each = count(&cluster, RaftMessageType::Heartbeat) / (2 * GROUPS);
        assert!(each.abs_diff(60 / period) <= 1, "{each} heartbeats in 60 ticks with {replicas_per_tick} replicas per tick");
        let at_once = sent(&cluster).map(|message| message.merged.len() as u64).max();
        assert_eq!(at_once, Some(GROUPS / period), "the heartbeats are spread evenly over the ticks");
    }
}

#[test]
fn no_follower_misses_a_leader_that_takes_turns() {
    for (seed, election_ticks) in (0..).zip([9, 10, 12, 30].repeat(5)) {
        let mut cluster =
            cluster(1, seed, |config| config.election_timeout = config.heartbeat_interval * election_ticks);
        // With this delay, a heartbeat may arrive either before or after the follower's tick.
        cluster.faults.message_delay_us_max = 90_000;
        cluster.run_ms(20_000);
        assert_eq!(doubts(&cluster), [0, 0], "an election timeout of {election_ticks} ticks");
    }
}

#[test]
fn a_leader_takes_no_turns_while_a_follower_has_a_shorter_election_timeout() {
    let mut cluster = cluster(1, 4, |config| config.election_timeout = Duration::from_secs(5));
    cluster.config.election_timeout = Duration::from_millis(500);
    cluster.crash(NodeId(3));
    cluster.start(NodeId(3));
    cluster.run_ms(3_000);
    cluster.effects.clear();
    cluster.run_ms(10_000);
    assert_eq!(doubts(&cluster), [0, 0]);
}

#[test]
fn a_shard_that_was_kept_from_running_gives_no_replica_a_whole_election_timeout_in_two_steps() {
    for ticks_before in 0..30 {
        let mut cluster = cluster(1, 5, |_| {});
        cluster.run(cluster.config.heartbeat_interval * ticks_before);
        for _ in 0..2 {
            cluster.now += cluster.config.election_timeout / 2;
            cluster.step(LEADER, Vec::new());
        }
        assert!(groups().all(|group| cluster.leader_of(group) == Some(LEADER)), "after {ticks_before} ticks");
    }
}

#[test]
fn a_dead_leader_is_replaced_as_soon_as_without_turns() {
    // Compare medians, because a vote is occasionally split.
    let [without, with] = [12, 1].map(|replicas_per_tick| {
        let mut took = Vec::new();
        for seed in 0..20 {
            let mut cluster = cluster(replicas_per_tick, seed, |_| {});
            cluster.crash(LEADER);
            let (crashed, mut leaderless) = (cluster.now, groups().collect::<Vec<_>>());
            while !leaderless.is_empty() {
                cluster.run_ms(10);
                let led = leaderless.extract_if(.., |group| cluster.leader_of(*group).is_some());
                took.extend(led.map(|_| cluster.now - crashed));
            }
        }
        took.sort_unstable();
        took[took.len() / 2]
    });
    assert!(with <= without, "{with:?} with staggering, compared with {without:?} without");
}

#[test]
fn groups_that_take_turns_hibernate_in_time() {
    let mut cluster = cluster(1, 2, |config| config.hibernate_after = Some(Duration::from_secs(5)));
    cluster.run_ms(5_000);
    let hibernates = |group| cluster.status_of(LEADER, group).is_some_and(|status| status.is_hibernating);
    assert!(groups().all(hibernates));
}

#[test]
fn a_disk_that_hangs_is_noticed_and_stays_so_between_turns() {
    let mut cluster = cluster(1, 3, |config| config.disk_stall_timeout = Duration::from_millis(300));
    cluster.stuck_disks.insert(NodeId(2));
    cluster.propose_to(LEADER, GroupId(1), b"never written");
    cluster.run_ms(3_000);
    let told = cluster.effects.iter().filter(|(_, effect)| matches!(effect, Effect::DiskStalled(_)));
    assert!(matches!(told.collect::<Vec<_>>()[..], [(NodeId(2), Effect::DiskStalled(true))]));
}

#[test]
fn new_groups_on_a_crowded_shard_hibernate_early_but_only_once() {
    let hibernating = |cluster: &Cluster| {
        groups()
            .filter_map(|group| cluster.status_of(LEADER, group))
            .filter(|status| status.is_hibernating)
            .count() as u64
    };
    for (replicas_per_tick, expected) in [(1, GROUPS), (12, 0)] {
        let mut cluster =
            cluster(replicas_per_tick, 1, |config| config.hibernate_after = Some(Duration::from_secs(10)));
        cluster.run_ms(3_000);
        assert_eq!(hibernating(&cluster), expected);
        groups().for_each(|group| _ = cluster.propose_to(LEADER, group, b"wake"));
        cluster.run_ms(5_000);
        assert_eq!(hibernating(&cluster), 0);
    }
}
