//! Tests of logs that exceed the entry cache.

use super::{
    cluster::{Cluster, GROUP, voters},
    lone::{LoneReplica, applied, commands, config, message, persists, sent, sent_types},
};
use crate::{
    Command, Effect, EntryBody, GroupInput, Input, LogEntry, LogIndex, RaftMessage, RaftMessageType,
    RaftState, RequestId,
};
use bytes::Bytes;
use quorate_types::{NodeId, ReplicaId};

fn entries(range: std::ops::RangeInclusive<u64>) -> Vec<LogEntry> {
    range.map(|index| LogEntry { index, term: 1, data: commands(index, &[b"0123456789"]).encode() }).collect()
}

/// Opens a replica with the committed entries 2 to 100 on disk, of which the newest ten are cached.
fn restarted_replica() -> (LoneReplica, Vec<Effect>) {
    let all = entries(2..=100);
    let mut start = RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3));
    start.hard_state.commit = 100;
    start.log = LogIndex::from_entries(&all).expect("an index");
    start.entries = all[89..].to_vec();
    let mut lone = LoneReplica::unopened(config());
    let effects = lone.open(start);
    (lone, effects)
}

fn fetches(effects: &[Effect]) -> Vec<(u64, u64)> {
    let fetches = effects.iter().filter_map(|effect| match effect {
        Effect::Fetch { first, last, .. } => Some((*first, *last)),
        _ => None,
    });
    fetches.collect()
}

fn fetched(first: u64, entries: Vec<LogEntry>) -> Input {
    Input::group(GROUP, GroupInput::Fetched { first, entries })
}

#[test]
fn uncached_entries_are_fetched_for_apply() {
    let (mut lone, effects) = restarted_replica();
    assert_eq!(fetches(&effects), [(2, 90)]);
    assert!(applied(&effects).is_empty());
    // The entries are fetched in two parts and applied in order. The newest come from the cache.
    let effects = lone.step(vec![fetched(2, entries(2..=50))]);
    assert_eq!(applied(&effects).len(), 49);
    assert_eq!(fetches(&effects), [(51, 90)]);
    let effects = lone.step(vec![fetched(51, entries(51..=90))]);
    let indexes: Vec<u64> = applied(&effects).iter().map(|(index, _)| *index).collect();
    assert_eq!(indexes, (51..=100).collect::<Vec<_>>());
}

#[test]
fn unreadable_entries_stop_the_replica() {
    let (mut lone, _) = restarted_replica();
    let effects = lone.step(vec![fetched(2, vec![])]);
    let failed = effects.iter().any(
        |effect| matches!(effect, Effect::ReplicaFailed { cause, .. } if cause.contains("failed to read")),
    );
    assert!(failed, "{effects:?}");
}

#[test]
fn stale_fetched_entries_are_fetched_again() {
    let (mut lone, _) = restarted_replica();
    let mut wrong = entries(2..=9);
    wrong[3].term = 9;
    let effects = lone.step(vec![fetched(2, wrong)]);
    assert_eq!(applied(&effects).len(), 3);
    assert_eq!(fetches(&effects), [(5, 90)]);
}

#[test]
fn slow_follower_gets_entries_from_disk() {
    let mut cluster = Cluster::with_config(3, 1, |config| {
        config.log_cache_bytes_max = 500;
        config.append_bytes_max = 300;
        config.log_margin_entries = 10_000;
    });
    let leader = cluster.wait_for_leader();
    let slow = 1 + leader % 3;
    cluster.isolate(&[slow]);
    for _ in 0..60 {
        cluster.commit(b"many bytes that do not fit into memory");
    }
    cluster.records_effects = true;
    cluster.heal();
    let index = cluster.checks.committed_up_to(GROUP);
    let before = cluster.now;
    cluster.wait_for_applied([slow], index);
    assert!(cluster.now - before < std::time::Duration::from_secs(2), "{:?}", cluster.now - before);
    let fetched = cluster
        .effects
        .iter()
        .any(|(node, effect)| *node == NodeId(leader) && matches!(effect, Effect::Fetch { .. }));
    assert!(fetched);
    assert_eq!(cluster.machine(slow), cluster.machine(leader));
}

#[test]
fn applied_entry_stays_cached_until_all_followers_have_it() {
    let mut lone = LoneReplica::unopened(config());
    lone.open(RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3)));
    lone.become_leader();
    let term = lone.status().term;
    let command = Command::new(vec![1; 100]);
    let effects = lone.step_and_persist(vec![Input::command(GROUP, RequestId(1), command)]);
    let entry = persists(&effects).last().and_then(|write| write.entries.last()).expect("an entry").clone();
    drop(effects);
    let acknowledged =
        |from| RaftMessage { index: entry.index, ..message(RaftMessageType::AppendResponse, from, term) };
    lone.receive(acknowledged(2));
    assert!(!entry.data.is_unique());
    lone.receive(acknowledged(3));
    assert!(entry.data.is_unique());
}

#[test]
fn followers_missing_the_same_entries_share_one_log_fetch() {
    let (mut lone, _) = restarted_replica();
    lone.step(vec![fetched(2, entries(2..=90))]);
    lone.become_leader();
    let term = lone.status().term;
    let rejected = |from, index| RaftMessage {
        index,
        reject: true,
        reject_hint: 5,
        log_term: 1,
        ..message(RaftMessageType::AppendResponse, from, term)
    };
    // Both followers lack the same entries. They have acknowledged the whole log, so both must first return
    // to probing.
    let mut leader = lone;
    leader.step(vec![Input::Unreachable { node: NodeId(2) }, Input::Unreachable { node: NodeId(3) }]);
    let effects = leader.step(vec![Input::Message(rejected(2, 101)), Input::Message(rejected(3, 101))]);
    assert!(fetches(&effects).len() <= 1, "{effects:?}");
}

#[test]
fn entry_is_not_evicted_before_it_is_durable() {
    let mut config = config();
    config.log_cache_bytes_max = 1;
    config.applying_bytes_max = 1;
    let mut lone = LoneReplica::unopened(config);
    lone.open(RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=3)));
    lone.become_leader();
    let mut effects = Vec::new();
    for request in 1..=3 {
        let command = Command::new(vec![1; 1_000]);
        effects.extend(lone.step(vec![Input::command(GROUP, RequestId(request), command)]));
    }
    // The entries are not yet on the local disk, and one follower has them all. They can be resent to the
    // other follower without a fetch.
    let term = lone.status().term;
    effects
        .extend(lone.receive(RaftMessage { index: 5, ..message(RaftMessageType::AppendResponse, 2, term) }));
    effects.extend(lone.step(vec![Input::Unreachable { node: NodeId(3) }]));
    effects.extend(lone.receive(message(RaftMessageType::HeartbeatResponse, 3, term)));
    assert!(fetches(&effects).is_empty(), "{effects:?}");
    let resent = sent(&effects).filter(|message| message.to_replica == 3 && !message.entries.is_empty());
    assert!(resent.count() > 1);
}

#[test]
fn appends_are_bounded_by_bytes() {
    let mut cluster = Cluster::with_config(3, 4, |config| config.append_bytes_max = 400);
    let leader = cluster.wait_for_leader();
    let slow = 1 + leader % 3;
    cluster.isolate(&[slow]);
    for _ in 0..40 {
        cluster.commit(&[1; 100]);
    }
    cluster.records_effects = true;
    cluster.heal();
    let index = cluster.checks.committed_up_to(GROUP);
    cluster.wait_for_applied([slow], index);
    for (_, effect) in &cluster.effects {
        if let Effect::Send(message) = effect {
            let bytes: usize = message.entries.iter().map(|entry| entry.data.len()).sum();
            assert!(message.entries.len() < 2 || bytes <= 400, "{bytes} bytes");
        }
    }
}

#[test]
fn entry_of_unknown_format_stops_the_replica() {
    let mut lone = LoneReplica::new(3);
    let mut message = super::lone::append(2, 2, RaftState::BOOTSTRAP, &[EntryBody::Empty], 2);
    let entry = LogEntry { index: 2, term: 2, data: Bytes::from_static(&[9, 1, 1]) };
    message.entries[0].checksum = entry.checksum();
    message.entries[0].data = entry.data;
    let effects = lone.step_and_persist(vec![Input::Message(message)]);
    let failed = effects
        .iter()
        .any(|effect| matches!(effect, Effect::ReplicaFailed { cause, .. } if cause.contains("format 9")));
    assert!(failed, "{effects:?}");
    assert!(sent_types(&lone.ticks(30)).is_empty());
}
