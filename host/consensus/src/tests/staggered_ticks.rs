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
    let mut cluster = Cluster::without_groups(3, seed);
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
    cluster.run_until("leaders", |cluster| groups().all(|group| cluster.leader_of(group) == Some(LEADER)));
    cluster.run_ms(1_000);
    cluster.records_effects = true;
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
fn wake_and_pre_vote_counts(cluster: &Cluster) -> [u64; 2] {
    [RaftMessageType::Wake, RaftMessageType::RequestPreVote].map(|kind| count(cluster, kind))
}

#[test]
fn heartbeat_rate_falls_with_more_groups_but_not_below_three_per_election_timeout() {
    for (replicas_per_tick, period) in [(12, 1), (6, 2), (4, 3), (1, 3)] {
        let mut cluster = cluster(replicas_per_tick, 1, |_| {});
        cluster.run(cluster.config.heartbeat_interval * 60);
        let per_follower = count(&cluster, RaftMessageType::Heartbeat) / (2 * GROUPS);
        assert!(
            per_follower.abs_diff(60 / period) <= 1,
            "{per_follower} heartbeats in 60 ticks with {replicas_per_tick} replicas per tick"
        );
        let batch_max = sent(&cluster).map(|message| message.merged.len() as u64).max();
        assert_eq!(batch_max, Some(GROUPS / period), "the heartbeats are spread evenly over the ticks");
    }
}

#[test]
fn staggered_heartbeats_do_not_make_followers_time_out() {
    for (seed, election_ticks) in (0..).zip([9, 10, 12, 30].repeat(5)) {
        let mut cluster =
            cluster(1, seed, |config| config.election_timeout = config.heartbeat_interval * election_ticks);
        // With this delay, a heartbeat may arrive either before or after the follower's tick.
        cluster.faults.message_delay_us_max = 90_000;
        cluster.run_ms(20_000);
        assert_eq!(
            wake_and_pre_vote_counts(&cluster),
            [0, 0],
            "an election timeout of {election_ticks} ticks"
        );
    }
}

#[test]
fn leader_does_not_stagger_ticks_if_a_follower_has_a_shorter_timeout() {
    let mut cluster = cluster(1, 4, |config| config.election_timeout = Duration::from_secs(5));
    cluster.config.election_timeout = Duration::from_millis(500);
    cluster.crash(NodeId(3));
    cluster.start(NodeId(3));
    cluster.run_ms(3_000);
    cluster.effects.clear();
    cluster.run_ms(10_000);
    assert_eq!(wake_and_pre_vote_counts(&cluster), [0, 0]);
}

#[test]
fn leader_does_not_step_down_after_two_consecutive_delays_of_its_worker() {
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
fn staggered_ticks_do_not_delay_failover() {
    // Compare medians, because a vote is occasionally split.
    let [unstaggered, staggered] = [12, 1].map(|replicas_per_tick| {
        let mut failover_times = Vec::new();
        for seed in 0..20 {
            let mut cluster = cluster(replicas_per_tick, seed, |_| {});
            cluster.crash(LEADER);
            let (crashed, mut leaderless) = (cluster.now, groups().collect::<Vec<_>>());
            while !leaderless.is_empty() {
                cluster.run_ms(10);
                let reelected = leaderless.extract_if(.., |group| cluster.leader_of(*group).is_some());
                failover_times.extend(reelected.map(|_| cluster.now - crashed));
            }
        }
        failover_times.sort_unstable();
        failover_times[failover_times.len() / 2]
    });
    assert!(staggered <= unstaggered, "{staggered:?} with staggering, compared with {unstaggered:?} without");
}

#[test]
fn staggered_groups_hibernate_on_time() {
    let mut cluster = cluster(1, 2, |config| config.hibernate_after = Some(Duration::from_secs(5)));
    cluster.run_ms(5_000);
    let hibernates = |group| cluster.status_of(LEADER, group).is_some_and(|status| status.is_hibernating);
    assert!(groups().all(hibernates));
}

#[test]
fn disk_stall_is_reported_once_with_staggered_ticks() {
    let mut cluster = cluster(1, 3, |config| config.disk_stall_timeout = Duration::from_millis(300));
    cluster.stuck_disks.insert(NodeId(2));
    cluster.propose_to(LEADER, GroupId(1), b"never written");
    cluster.run_ms(3_000);
    let stall_reports = cluster.effects.iter().filter(|(_, effect)| matches!(effect, Effect::DiskStalled(_)));
    assert!(matches!(stall_reports.collect::<Vec<_>>()[..], [(NodeId(2), Effect::DiskStalled(true))]));
}

#[test]
fn with_staggered_ticks_new_groups_hibernate_early_but_woken_groups_do_not() {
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
