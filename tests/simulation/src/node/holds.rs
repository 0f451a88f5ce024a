//! A node's log holds, checked against an independent record of what its clients requested.

use crate::{checks::Invariant, cluster::Simulation};
use quorate_consensus::Input;
use quorate_node::backup::{FOLLOWERS_PER_GROUP_MAX, HOLD_TIMEOUT, Holder, LogHolds};
use quorate_types::{GroupId, NodeId};
use std::{collections::BTreeMap, time::Duration};

/// Holds age this much faster, so that they expire after a second.
const TIME_SCALE: u32 = 600;

#[derive(Debug, Default)]
pub(crate) struct Holds {
    table: LogHolds,
    /// The unexpired requests, by group and client.
    requests: BTreeMap<(GroupId, u64), HoldRequest>,
}

#[derive(Debug)]
struct HoldRequest {
    /// The index after which the log is held. `None` while the node need not honor the request.
    after: Option<u64>,
    renewed_at: Duration,
}

impl Holds {
    fn requests_for(&mut self, group: GroupId) -> impl Iterator<Item = &mut HoldRequest> {
        self.requests.range_mut((group, 0)..=(group, u64::MAX)).map(|(_, request)| request)
    }

    fn allow_revocation(&mut self, group: GroupId) {
        self.requests_for(group).for_each(|request| request.after = None);
    }
}

impl Simulation {
    /// Sets or renews a client's hold on the entries after the index `after`.
    pub(crate) fn hold_log(&mut self, id: NodeId, group: GroupId, client: u64, after: u64) {
        let renewed_at = self.clocks(id).monotonic * TIME_SCALE;
        self.change_holds(id, |holds| {
            holds.requests.remove(&(group, client));
            if holds.requests_for(group).count() >= FOLLOWERS_PER_GROUP_MAX {
                holds.allow_revocation(group);
            }
            holds.table.hold(renewed_at, group, Holder::Follower(client.to_string().into()), after)
        });
        // A snapshot that was ahead of the hold in the Raft worker's inbox was still allowed to compact the
        // log.
        if let Some(running) = self.running(id) {
            running.holds.requests.insert((group, client), HoldRequest { after: Some(after), renewed_at });
        }
    }

    /// Enforces the timeout and the byte limit, and checks that the Raft workers then retain no more than
    /// these allow.
    pub(crate) fn limit_holds(&mut self, id: NodeId) {
        let Some(bytes_max) = self.plan.backups.map(|plan| plan.log_hold_bytes_max) else { return };
        let now = self.clocks(id).monotonic * TIME_SCALE;
        self.coverage.holds_expired += self.change_holds(id, |holds| {
            holds.requests.retain(|_, request| now < request.renewed_at + HOLD_TIMEOUT);
            holds.table.expire(now)
        });
        // Each call revokes only the holders that are furthest behind.
        for _ in 0..FOLLOWERS_PER_GROUP_MAX {
            let held = self.held_logs(id);
            let total: u64 = held.iter().map(|(_, bytes)| bytes).sum();
            self.coverage.holds_revoked += self.change_holds(id, |holds| {
                if total > bytes_max {
                    held.iter().for_each(|(group, _)| holds.allow_revocation(*group));
                }
                holds.table.limit(held, bytes_max)
            });
            if total <= bytes_max {
                return self.check_holds_requested(id);
            }
        }
        self.checks.violate(Invariant::Holds, format!("node {id} holds more than {bytes_max} bytes of logs"));
    }

    fn check_holds_requested(&mut self, id: NodeId) {
        for (group, _) in self.held_logs(id) {
            self.coverage.compactions_delayed += 1;
            if self.running(id).is_some_and(|running| running.holds.requests_for(group).next().is_none()) {
                self.checks.violate(
                    Invariant::Holds,
                    format!("node {id}, group {group}: an expired hold retains the log"),
                );
            }
        }
    }

    /// Checks that compacting the log up to the index `through` removes no held entry.
    pub(super) fn check_compaction_honors_holds(&mut self, id: NodeId, group: GroupId, through: u64) {
        let Some(running) = self.running(id).filter(|running| running.replicas.contains_key(&group)) else {
            return;
        };
        let violated = running
            .holds
            .requests_for(group)
            .filter_map(|request| request.after)
            .find(|after| *after < through);
        if let Some(after) = violated {
            let description = format!(
                "node {id}, group {group}: the log is compacted through {through}, but held after {after}"
            );
            self.checks.violate(Invariant::Holds, description);
        }
    }

    /// Returns the node's held logs, except for those of replicas that are loading a snapshot, which replaces
    /// their log.
    fn held_logs(&mut self, id: NodeId) -> Vec<(GroupId, u64)> {
        let mut held = self.running(id).map_or_default(|running| running.raft_workers.held_logs());
        held.retain(|(group, _)| {
            self.status(id, *group).is_some_and(|status| status.applied >= status.truncated.index)
        });
        held
    }

    /// Passes a change to the Raft workers immediately, and returns the number of affected groups.
    fn change_holds<I: IntoIterator<Item = Input>>(
        &mut self,
        id: NodeId,
        change: impl FnOnce(&mut Holds) -> I,
    ) -> u64 {
        let Some(running) = self.running(id) else { return 0 };
        let queued = running.inbox.len();
        running.inbox.extend(change(&mut running.holds));
        let groups = running.inbox.len() - queued;
        if groups > 0 {
            self.step_raft_workers(id);
        }
        groups as u64
    }
}
