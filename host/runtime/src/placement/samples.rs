//! Samples the size and load of the groups that this node leads.

use crate::replicas::{Registry, ReplicaShared};
use quorate_consensus::Role;
use quorate_node::{
    LeadingReplica,
    placement::{GroupSample, priorities, range_report},
};
use quorate_types::GroupId;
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
    let (applied, size, can_reshard, keys_crowded_until_ms) = {
        let progress = replica.progress();
        (progress.applied.clone(), progress.size, progress.can_reshard, progress.keys_crowded_until_ms)
    };
    Some(GroupSample {
        group: replica.group,
        term: raft_role.term,
        bytes: size.for_display().total_bytes(),
        command_time,
        query_time,
        priorities: priorities(&applied.configuration),
        range: LeadingReplica::new(replica.group, raft_role, applied).and_then(|leader| {
            range_report(&leader, size, &replica.key_sample(), can_reshard, keys_crowded_until_ms)
        }),
    })
}
