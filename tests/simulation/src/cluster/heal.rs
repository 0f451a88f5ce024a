//! The healing phase after the faults end. Within a bounded time, every group must serve requests, and its
//! replicas must converge.

use super::Simulation;
use crate::{
    checks::Invariant,
    faults::{FaultKind, Faults},
    node::LocalReplica,
};
use quorate_consensus::{Command, Configuration, Input};
use quorate_types::{GroupId, MemberRole, NodeId};
use std::{collections::BTreeMap, time::Duration};

/// The share of runs whose last fault isolates every node.
const FINAL_ISOLATIONS_PER_MILLE: u64 = 500;
/// How long the final isolation lasts. It is long enough for leaders to step down.
const FINAL_ISOLATION_DURATION: Duration = Duration::from_millis(1_500);
/// The time within which the cluster must heal.
const HEAL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a plugin timer may be overdue. Its entry takes time to commit, and a frozen group fires no
/// timers.
const TIMER_DELAY_MAX: Duration = Duration::from_secs(2);
/// The largest clock drift, in parts per million, at which a correct wall clock is assumed to stay correct.
const STEADY_DRIFT_PPM_MAX: u64 = 300;
/// Wall clocks within `CLOCKS_AGREE_MS` of each other clearly agree. A clock that is off by more than
/// `CLOCK_WRONG_MS` is clearly wrong.
const CLOCKS_AGREE_MS: u64 = 300;
const CLOCK_WRONG_MS: u64 = 1_200;
/// The interval between health checks.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The progress of one group during the healing phase.
#[derive(Debug, Default)]
struct HealProgress {
    /// The number of health checks that found the group healthy, except that it had not yet answered the
    /// command and reads that test it.
    request_polls: u64,
    /// The number of health checks that found the group with a leader.
    polls: u64,
}

impl Simulation {
    /// In some runs, isolates every node for a while as the last fault. No later fault or leader change can
    /// then hide what a leader lost when it stepped down. No other fault is injected in the meantime.
    pub(super) fn run_final_isolation(&mut self) {
        if !self.faults.is_enabled(FaultKind::Partition)
            || !self.random.disruptions.chance(FINAL_ISOLATIONS_PER_MILLE)
        {
            return;
        }
        self.isolate_all_nodes();
        self.in_final_isolation = true;
        let until = self.now + FINAL_ISOLATION_DURATION;
        while self.now < until && self.checks.violation().is_none() && self.run_next_event() {}
        self.last_disruption = self.now;
    }

    /// Stops injecting faults, and starts the nodes that are down.
    pub(crate) fn end_faults(&mut self) {
        self.is_healing = true;
        self.faults = Faults::none();
        self.network.heal();
        for id in self.plan.node_ids() {
            self.start_node(id);
            self.set_at_capacity(id, false);
            self.node(id).stalled_until = self.now;
        }
    }

    pub(super) fn heal(&mut self) {
        let started = self.now;
        self.history.begin_healing();
        let last = self.next_request_id();
        self.end_faults();
        let mut groups: BTreeMap<GroupId, HealProgress> = BTreeMap::new();
        let mut problem = String::new();
        while self.now < started + HEAL_TIMEOUT {
            let until = self.now + POLL_INTERVAL;
            while self.now < until {
                if self.checks.violation().is_some() || !self.run_next_event() {
                    return;
                }
            }
            if !self.plan.catalog_manages_members {
                self.destroy_removed_replicas();
            }
            self.upgrade_outdated_nodes();
            match self.cluster_problem(&mut groups) {
                None => {
                    if let Some(request) = self.history.unanswered_command(last) {
                        let description = format!("the outcome of {request:?} will never be reported");
                        self.checks.violate(Invariant::RequestsComplete, description);
                    }
                    let elapsed = self.now - started;
                    self.coverage.heal_ms += u64::try_from(elapsed.as_millis()).unwrap_or(0);
                    return;
                }
                Some(found) => problem = found,
            }
        }
        self.checks.violate(
            Invariant::Available,
            format!("{} s after the last fault: {problem}", HEAL_TIMEOUT.as_secs()),
        );
    }

    /// Describes a problem that keeps the cluster from being healthy, or returns `None` if it has healed.
    fn cluster_problem(&mut self, groups: &mut BTreeMap<GroupId, HealProgress>) -> Option<String> {
        let catalog = self.catalog();
        let mut all: Vec<GroupId> = vec![GroupId::CATALOG];
        all.extend(catalog.groups().map(|group| group.id));
        let mut problem = self.unsettled_lifecycle();
        for group in all {
            if let Some(reason) = self.group_problem(group, groups.entry(group).or_default()) {
                problem = Some(format!("group {group}: {reason}\n{}", self.describe_group(group)));
            }
        }
        problem
            .or_else(|| self.pending_range_work())
            .or_else(|| self.leftover_data().filter(|_| self.plan.catalog_manages_members))
    }

    fn group_problem(&mut self, group: GroupId, progress: &mut HealProgress) -> Option<String> {
        let Some(leader) = self.leader_of(group) else {
            self.recover_without_broken_replica(group);
            return Some("it has no leader".into());
        };
        if !self.local_replica(leader, group).is_some_and(|local| local.is_established) {
            return Some("its leader is not established".into());
        }
        self.unfreeze(group);
        if !self.has_quotas() {
            self.set_group_full(group, false);
        }
        self.unblock_stream(leader, group);
        // Reset priorities of 0 before the other checks, because a node with a wrong clock stays the leader
        // if no other voter is allowed to lead.
        if progress.polls.is_multiple_of(16) {
            self.reset_zero_priorities(group, leader);
        }
        if let Some(reason) =
            self.overdue_timer(leader, group).or_else(|| self.leader_with_wrong_clock(leader, group))
        {
            return Some(reason);
        }
        if !group.is_catalog() && progress.polls.is_multiple_of(16) {
            // The `mend` command undoes injected failures of the plugin's `save` and `load`. Repeat it in
            // case it is lost, because no new replica can join while the plugin cannot save its state.
            let request = self.register_request(leader);
            self.notify_raft(leader, [Input::command(group, request, Command::new("mend"))]);
        }
        progress.polls += 1;
        if let Some(reason) = self.pending_repair(group, leader, progress.polls) {
            return Some(reason);
        }
        let members = self.member_nodes(group);
        let committed = self.checks.commit_index(group);
        for node in &members {
            if self.witness(*node, group).is_some() {
                let raft_workers = self.running(*node).map(|running| &running.raft_workers);
                let witness_commit = raft_workers
                    .and_then(|raft_workers| raft_workers.status(group))
                    .map(|status| status.commit);
                if witness_commit != Some(committed) {
                    return Some(format!(
                        "the witness on node {node} has the commit index {witness_commit:?}, but \
                             {committed} is committed"
                    ));
                }
                continue;
            }
            if self.is_corrupted(*node, group) {
                continue;
            }
            let applied = self.local_replica(*node, group).map(|local| local.applied().index);
            if applied != Some(committed) {
                return Some(format!("node {node} has applied {applied:?}, but {committed} is committed"));
            }
        }
        let joint = self.checks.configuration(group).is_some_and(Configuration::is_joint);
        if joint {
            return Some("its configuration is joint".into());
        }
        if let Some(reason) = self.membership_mismatch(group).or_else(|| self.version_mismatch(group)) {
            return Some(reason);
        }
        if group.is_catalog() || self.has_ranges() {
            return None;
        }
        if let Some(reason) = self.missing_local_snapshot(group) {
            return Some(reason);
        }
        let unresolved = self.retry_unresolved(group, progress.polls % 4 == 1);
        if unresolved > 0 {
            return Some(format!("the outcomes of {unresolved} session commands are unknown"));
        }
        // The group must serve one command at its leader, and one read at each data replica.
        let done = self.history.completed_since_healing(group);
        let members: Vec<NodeId> =
            members.into_iter().filter(|node| self.witness(*node, group).is_none()).collect();
        let wanted = 1 + members.len();
        if done >= wanted {
            return None;
        }
        progress.request_polls += 1;
        if progress.request_polls % 4 == 1 {
            self.submit_add(leader, group);
            for node in members {
                self.start_read(node, group);
            }
        }
        Some(format!("{done} of {wanted} requests were answered"))
    }

    /// Describes a plugin timer that is long overdue, if there is one.
    fn overdue_timer(&mut self, leader: NodeId, group: GroupId) -> Option<String> {
        let monotonic = self.clocks(leader).monotonic;
        let local = self.local_replica(leader, group)?;
        let (time_ms, set_at) = local.log_time;
        let next_ms = local.applied().timers.next_ms()?;
        let elapsed = monotonic.saturating_sub(set_at);
        let is_overdue =
            Duration::from_millis(next_ms) + TIMER_DELAY_MAX < Duration::from_millis(time_ms) + elapsed;
        is_overdue
            .then(|| format!("a timer was due at {next_ms}, and the log time was {time_ms} {elapsed:?} ago"))
    }

    /// Describes a leader whose wall clock is wrong although another voter could lead, if there is one.
    fn leader_with_wrong_clock(&mut self, leader: NodeId, group: GroupId) -> Option<String> {
        // With more drift, correct clocks would soon be wrong again.
        if self.drift_ppm_max > STEADY_DRIFT_PPM_MAX {
            return None;
        }
        let ids: Vec<NodeId> = self.plan.node_ids().filter(|id| !self.removed_nodes.contains(id)).collect();
        let wall_clocks: BTreeMap<NodeId, u64> =
            ids.iter().map(|id| (*id, self.clocks(*id).wall_ms)).collect();
        let mut sorted: Vec<u64> = wall_clocks.values().copied().collect();
        sorted.sort_unstable();
        let majority = sorted.len() / 2 + 1;
        let agreeing =
            sorted.windows(majority).find(|clocks| clocks[majority - 1] - clocks[0] <= CLOCKS_AGREE_MS)?;
        let off_ms = |id: &NodeId| wall_clocks[id].abs_diff(agreeing[0]);
        let members = match self.checks.configuration(group) {
            Some(configuration) => configuration.members.clone(),
            None => self.catalog().group(group)?.members.clone(),
        };
        // Two voters cannot determine which of their clocks is wrong.
        if members.iter().filter(|member| member.role.is_voting()).count() < 3 {
            return None;
        }
        let voters = members.iter().filter(|member| member.role == MemberRole::Voter);
        let others: Vec<NodeId> = voters
            .map(|voter| voter.node)
            .filter(|id| *id != leader && off_ms(id) <= CLOCKS_AGREE_MS)
            .collect();
        let could_lead = others
            .into_iter()
            .any(|id| !self.is_corrupted(id, group) && self.local_replica(id, group).is_some());
        (off_ms(&leader) > CLOCK_WRONG_MS && could_lead)
            .then(|| format!("node {leader} leads with a wrong clock; the wall clocks are {wall_clocks:?}"))
    }

    /// Returns the nodes that hold the members of a group.
    pub(crate) fn member_nodes(&self, group: GroupId) -> Vec<NodeId> {
        let configuration = self.checks.configuration(group);
        let members = configuration.map(|configuration| configuration.members.clone());
        let members = members.or_else(|| self.catalog().group(group).map(|group| group.members.clone()));
        let members = members.map(|members| members.iter().map(|member| member.node).collect());
        let catalog = self.catalog();
        members.unwrap_or_else(|| self.plan.node_ids().filter(|id| !catalog.was_removed(*id)).collect())
    }

    pub(crate) fn describe_group(&self, group: GroupId) -> String {
        let line = |id: NodeId, local: &LocalReplica| {
            let status =
                self.nodes[&id].running.as_ref().and_then(|running| running.raft_workers.status(group));
            let applied = local.applied().index;
            let newest = local.snapshots.latest().map(|info| info.header.point.index);
            format!("  node {id}: applied {applied}, snapshot {newest:?}, {status:?}")
        };
        let lines = self.nodes.values().filter_map(|node| {
            let local = node.running.as_ref()?.replicas.get(&group)?;
            Some(line(node.id, local))
        });
        let catalog = self.catalog();
        let in_catalog = catalog.group(group).map(|group| (&group.members, &group.pending_change));
        let on_disk = self.nodes.values().map(|node| {
            (node.id, node.disk.replicas().get(&group).copied(), node.disk.damaged().contains_key(&group))
        });
        let on_disk: Vec<_> = on_disk.collect();
        let lines = lines.collect::<Vec<_>>().join("\n");
        format!("{lines}\n  the catalog: {in_catalog:?}\n  on disk, damaged: {on_disk:?}")
    }
}
