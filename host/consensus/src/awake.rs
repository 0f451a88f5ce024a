//! The replicas that do not hibernate, and when each is ticked.
//!
//! Thousands of groups with a command now and then would spend most of a node on ticks and heartbeats. So beyond a
//! number of them they take turns: a replica in which nothing is about to change is given several ticks at once, and
//! sends heartbeats for the last of them. Promises not to vote go by the clock, so this costs no safety.

use crate::{ShardConfig, replica::election_ticks};
use quorate_types::GroupId;
use std::{collections::BTreeMap, mem};

/// So many turns and a tick are within an election timeout: a leader that misses one is not taken for dead, and one whose
/// heartbeat is late is not called.
const TURNS_PER_ELECTION_MIN: usize = 3;

/// How the ticks of one replica stand.
#[derive(Default)]
struct Ticks {
    /// The ticks that have passed and that it has not been given.
    owed: usize,
    /// Whether it may wait for its turn.
    is_steady: bool,
}

#[derive(Default)]
pub(crate) struct Awake {
    replicas: BTreeMap<GroupId, Ticks>,
    /// The ticks so far, which decide whose turn it is.
    passed: u64,
}

impl Awake {
    pub(crate) fn len(&self) -> usize {
        self.replicas.len()
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.replicas.keys().copied()
    }

    /// This replica is awake. Only one that is steady waits for its turn.
    pub(crate) fn note(&mut self, group: GroupId, is_steady: bool) {
        self.replicas.entry(group).or_default().is_steady = is_steady;
    }

    /// Whether it was awake.
    pub(crate) fn remove(&mut self, group: GroupId) -> bool {
        self.replicas.remove(&group).is_some()
    }

    /// Forgets the ticks that any replica is owed beyond so many.
    pub(crate) fn limit_owed(&mut self, owed_max: usize) {
        self.replicas.values_mut().for_each(|ticks| ticks.owed = ticks.owed.min(owed_max));
    }

    /// A tick passes: the replicas that are to be given ticks now, and how many.
    pub(crate) fn tick(&mut self, config: &ShardConfig) -> impl Iterator<Item = (GroupId, usize)> {
        self.passed += 1;
        let number = self.passed;
        let period_max = ((election_ticks(config) - 1) / TURNS_PER_ELECTION_MIN).max(1);
        let period = self.len().div_ceil(config.replicas_per_tick).clamp(1, period_max);
        self.replicas.iter_mut().filter_map(move |(group, ticks)| {
            ticks.owed += 1;
            // Groups that were made or woken together have different turns. The period may have changed since the last.
            let has_turn = number.wrapping_add(group.0).is_multiple_of(period as u64) || ticks.owed >= period;
            (has_turn || !ticks.is_steady).then(|| (*group, mem::take(&mut ticks.owed)))
        })
    }
}
