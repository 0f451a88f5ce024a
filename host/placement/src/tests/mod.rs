//! Tests of the planner's public functions, on a mock cluster that executes the plans.

mod balance;
mod catalog;
mod cluster;
mod convergence;
mod creation;
mod evacuation;
mod explanations;
mod leaders;
mod spread;

use crate::*;
use cluster::Cluster;
use quorate_types::{GroupId, GroupPlacement, MemberRole, NodeId, PlacementAction, PlacementRule};

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
const DRAIN: NodeIntent = NodeIntent::Drain { concurrent_moves_max: 4 };

/// A SplitMix64 random number generator.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % limit
    }

    fn percent(&mut self, chance: u64) -> bool {
        self.below(100) < chance
    }

    /// Returns `count` distinct numbers from 1 to `max`.
    fn distinct(&mut self, count: u64, max: u64) -> Vec<u64> {
        let mut numbers = Vec::new();
        while (numbers.len() as u64) < count {
            let number = 1 + self.below(max);
            if !numbers.contains(&number) {
                numbers.push(number);
            }
        }
        numbers
    }
}

fn ids(numbers: &[u64]) -> Vec<NodeId> {
    numbers.iter().copied().map(NodeId).collect()
}

/// Returns a disk of 100 GiB with the given usage.
fn disk(used_percent: u64) -> Option<DiskFacts> {
    Some(DiskFacts { capacity_bytes: 100 * GIB, used_bytes: used_percent * GIB })
}

fn prefer_leader(label: &str) -> GroupPlacement {
    GroupPlacement { leader_label: Some(label.parse().unwrap()), ..GroupPlacement::default() }
}

fn spread_over(keys: &[&str]) -> GroupPlacement {
    GroupPlacement {
        spread: Some(keys.iter().map(|key| key.parse().unwrap()).collect()),
        ..GroupPlacement::default()
    }
}

fn names(problems: &[Problem]) -> Vec<&'static str> {
    problems.iter().map(Problem::name).collect()
}

#[track_caller]
fn assert_near_mean(values: &[u64]) {
    let mean = values.iter().sum::<u64>() as f64 / values.len() as f64;
    assert!(values.iter().all(|value| (*value as f64 - mean).abs() <= mean / 10.0), "{values:?}");
}
