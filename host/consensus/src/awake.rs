//! The replicas that do not hibernate, and when each is ticked.
//!
//! Thousands of groups with a command now and then would spend most of a node on ticks and heartbeats. So beyond a
//! number of them they take turns: a replica in which nothing is about to change is given several ticks at once, and
//! sends heartbeats for the last of them. Promises not to vote go by the clock, so this costs no safety.

use crate::{ShardConfig, replica::election_ticks};
use quorate_types::GroupId;
use std::collections::BTreeMap;

/// So many turns and a tick are within an election timeout: a leader that misses one is not taken for dead, and one whose
/// heartbeat is late is not called.
const TURNS_PER_ELECTION_MIN: usize = 3;

/// How the ticks of one replica stand.
#[derive(Default)]
pub(crate) struct Ticks {
    /// The ticks that have passed and that it has not been given.
    owed: usize,
    /// Whether it may wait for its turn.
    pub(crate) is_steady: bool,
}

impl Ticks {
    /// Those that it is owed, which it is given now.
    pub(crate) fn take(&mut self) -> usize {
        std::mem::take(&mut self.owed)
    }
}

#[derive(Default)]
pub(crate) struct Awake {
    replicas: BTreeMap<GroupId, Ticks>,
}

impl Awake {
    pub(crate) fn len(&self) -> usize {
        self.replicas.len()
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.replicas.keys().copied()
    }

    pub(crate) fn insert(&mut self, group: GroupId) {
        self.replicas.entry(group).or_default();
    }

    /// Whether it was awake.
    pub(crate) fn remove(&mut self, group: GroupId) -> bool {
        self.replicas.remove(&group).is_some()
    }

    /// The tick of this number passes: the replicas that are to be given their ticks now.
    pub(crate) fn tick(
        &mut self,
        number: u64,
        config: &ShardConfig,
    ) -> impl Iterator<Item = (GroupId, &mut Ticks)> {
        let period_max = ((election_ticks(config) - 1) / TURNS_PER_ELECTION_MIN).max(1);
        let period = self.len().div_ceil(config.replicas_per_tick).clamp(1, period_max);
        self.replicas.iter_mut().filter_map(move |(group, ticks)| {
            ticks.owed += 1;
            // Groups that were made or woken together have different turns. The period may have changed since the last.
            let has_turn = number.wrapping_add(group.0).is_multiple_of(period as u64) || ticks.owed >= period;
            (has_turn || !ticks.is_steady).then_some((*group, ticks))
        })
    }
}
