//! Samples the size and load of the groups that this node leads.

use crate::replicas::{Registry, ReplicaShared};
use quorate_consensus::Role;
use quorate_node::placement::{GroupSample, priorities};
use quorate_types::{GroupId, RangeReport};
use std::collections::BTreeMap;

/// The latest sample of each led group. Sampling never involves Raft, so it wakes no hibernating group.
#[derive(Default)]
pub(super) struct Samples(BTreeMap<GroupId, GroupSample>);

impl Samples {
    /// Samples the replicas that were active since the last call, and returns the samples of all led groups.
    pub(super) fn refresh(&mut self, registry: &Registry) -> impl Iterator<Item = GroupSample> {
        let active = registry.active.take().unwrap_or_else(|| {
            self.0.clear();
            registry.groups()
        });
        for group in active {
            match registry.get(group).and_then(|replica| sample(&replica.shared)) {
                Some(sample) => self.0.insert(group, sample),
                None => self.0.remove(&group),
            };
        }
        self.0.values().cloned()
    }
}

fn sample(replica: &ReplicaShared) -> Option<GroupSample> {
    // Read the activity first, so that a concurrent change marks the replica as active again.
    let (command_time, query_time) = replica.activity.read();
    let raft_role = replica.raft_role();
    if raft_role.role != Role::Leader || replica.failure().is_some() {
        return None;
    }
    let (applied, size) = {
        let progress = replica.progress();
        (progress.applied.clone(), progress.size)
    };
    Some(GroupSample {
        group: replica.group,
        term: raft_role.term,
        bytes: size.for_display().total_bytes(),
        command_time,
        query_time,
        priorities: priorities(&applied.configuration),
        range: applied.range.as_ref().and_then(|_| range_report(replica)),
    })
}

/// Returns `None` while the measured size predates the current bounds, or the range does not serve its keys.
fn range_report(replica: &ReplicaShared) -> Option<Box<RangeReport>> {
    let point = replica.leading()?.applied;
    let (median, is_ascending) = point.range.as_ref().map(|range| {
        let sample = replica.key_sample();
        (sample.median(range), sample.is_ascending(range))
    })?;
    let progress = replica.progress();
    let (range, size) = (progress.applied.range.as_ref()?, progress.size);
    let is_settled = range.closed_through >= range.newest_resharding()
        && !size.is_outdated
        && !progress.applied.is_fenced()
        && !progress.applied.poison.is_frozen();
    is_settled.then(|| {
        Box::new(RangeReport {
            bounds: range.bounds.clone(),
            bytes: size.plugin_bytes,
            can_reshard: progress.can_reshard,
            median,
            is_ascending,
            keys_crowded_until_ms: progress.keys_crowded_until_ms,
        })
    })
}
