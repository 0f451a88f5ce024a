//! Faults are over: within a bounded time every group must serve, and all its replicas must be the same.

use super::Simulation;
use crate::{
    checks::Invariant,
    faults::{FaultKind, Faults},
    node::Local,
};
use quorate_consensus::{Command, Configuration, Input};
use quorate_types::{GroupId, MemberRole, NodeId};
use std::{collections::BTreeMap, time::Duration};

/// So many runs end with every node being alone.
const ENDS_ALONE_PER_MILLE: u64 = 500;
/// For so long: leaders step down within that.
const ALONE: Duration = Duration::from_millis(1_500);
/// The time a cluster has to heal.
const HEAL_MAX: Duration = Duration::from_secs(60);
/// A timer may be late by as much as an entry takes, and a frozen group has none that fires.
const TIMER_LATE: Duration = Duration::from_secs(2);
/// Clocks that drift less stay as right as they are.
const STEADY_PPM_MAX: u64 = 300;
/// Wall clocks that agree without doubt, and one that does not.
const CLOSE_MS: u64 = 300;
const FAR_MS: u64 = 1_200;
/// How often it is looked at.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// What has been seen of a group since faults are over.
#[derive(Debug, Default)]
struct Recovery {
    /// How often it was asked for something.
    asked: u64,
    /// How often it was looked at while it had a leader.
    looks: u64,
}

impl Simulation {
    /// In many runs the last that goes wrong is that nobody hears anybody for a while. What a leader has lost
    /// by that nobody else makes up for any more. Nothing else goes wrong meanwhile.
    pub(super) fn end_alone(&mut self) {
        if !self.faults.has(FaultKind::Partition) || !self.random.upsets.chance(ENDS_ALONE_PER_MILLE) {
            return;
        }
        self.leave_alone();
        self.ends_alone = true;
        let until = self.now + ALONE;
        while self.now < until && self.checks.violation().is_none() && self.next_event() {}
        self.disturbed = self.now;
    }

    /// Stops injecting faults, and starts the nodes that are down.
    pub(crate) fn end_faults(&mut self) {
        self.healing = true;
        self.faults = Faults::calm();
        self.network.heal();
        for id in self.plan.node_ids() {
            self.start(id);
            self.fill(id, false);
            self.node(id).stalled_until = self.now;
        }
    }

    pub(super) fn heal(&mut self) {
        let began = self.now;
        self.history.begin_healing();
        let last = self.number();
        self.end_faults();
        let mut groups: BTreeMap<GroupId, Recovery> = BTreeMap::new();
        let mut sick = String::new();
        while self.now < began + HEAL_MAX {
            let until = self.now + LOOK_EVERY;
            while self.now < until {
                if self.checks.violation().is_some() || !self.next_event() {
                    return;
                }
            }
            if !self.plan.members_by_catalog {
                self.destroy_removed();
            }
            self.upgrade_those_behind();
            match self.sickness(&mut groups) {
                None => {
                    if let Some(request) = self.history.forgotten(last) {
                        let what = format!("nobody will ever say what came of {request:?}");
                        self.checks.violate(Invariant::RequestsEnd, what);
                    }
                    let took = self.now - began;
                    self.coverage.heal_ms += u64::try_from(took.as_millis()).unwrap_or(0);
                    return;
                }
                Some(found) => sick = found,
            }
        }
        self.checks
            .violate(Invariant::Available, format!("{} s after the last fault: {sick}", HEAL_MAX.as_secs()));
    }

    /// What is not yet as it should be.
    fn sickness(&mut self, groups: &mut BTreeMap<GroupId, Recovery>) -> Option<String> {
        let catalog = self.catalog();
        let mut all: Vec<GroupId> = vec![GroupId::CATALOG];
        all.extend(catalog.groups().map(|group| group.id));
        let mut sick = self.unsettled_lifecycle();
        for group in all {
            if let Some(why) = self.sickness_of(group, groups.entry(group).or_default()) {
                sick = Some(format!("group {group}: {why}\n{}", self.describe(group)));
            }
        }
        sick.or_else(|| self.unsettled_ranges())
            .or_else(|| self.leftovers().filter(|_| self.plan.members_by_catalog))
    }

    fn sickness_of(&mut self, group: GroupId, recovery: &mut Recovery) -> Option<String> {
        let Some(leader) = self.leader_of(group) else {
            self.recover_without_hurt(group);
            return Some("it has no leader".into());
        };
        if !self.local(leader, group).is_some_and(|local| local.established) {
            return Some("its leader is not established".into());
        }
        self.unfreeze(group);
        self.say_full(group, false);
        self.unblock_stream(leader, group);
        // First of all: where nobody else may lead, one whose clock is wrong does.
        if recovery.looks.is_multiple_of(16) {
            self.let_all_lead(group, leader);
        }
        if let Some(why) = self.late_timer(leader, group).or_else(|| self.wrong_clock(leader, group)) {
            return Some(why);
        }
        if !group.is_catalog() && recovery.looks.is_multiple_of(16) {
            // Again, should it be lost: what keeps the machine from being saved keeps others from joining.
            let request = self.request(leader);
            self.tell(leader, [Input::command(group, request, Command::new("mend"))]);
        }
        recovery.looks += 1;
        if let Some(why) = self.hurt(group, leader, recovery.looks) {
            return Some(why);
        }
        let members = self.members_of(group);
        let committed = self.checks.committed_up_to(group);
        for node in &members {
            if self.witness(*node, group).is_some() {
                let shard = self.running(*node).map(|running| &running.shards);
                let known = shard.and_then(|shard| shard.status(group)).map(|status| status.commit);
                if known != Some(committed) {
                    return Some(format!(
                        "the witness on node {node} knows {known:?}, and {committed} is committed"
                    ));
                }
                continue;
            }
            if self.is_corrupted(*node, group) {
                continue;
            }
            let applied = self.local(*node, group).map(|local| local.applied().index);
            if applied != Some(committed) {
                return Some(format!("node {node} has applied {applied:?}, and {committed} is committed"));
            }
        }
        let joint = self.checks.configuration(group).is_some_and(Configuration::is_joint);
        if joint {
            return Some("its configuration is joint".into());
        }
        if let Some(why) = self.unsettled(group).or_else(|| self.unversioned(group)) {
            return Some(why);
        }
        if group.is_catalog() || self.has_ranges() {
            return None;
        }
        if let Some(why) = self.missing_local_snapshot(group) {
            return Some(why);
        }
        let unresolved = self.ask_for_unresolved(group, recovery.looks % 4 == 1);
        if unresolved > 0 {
            return Some(format!("of {unresolved} commands of sessions nobody knows what became of them"));
        }
        // Served: a command at its leader, and reads at all its members.
        let done = self.history.done_since_healing(group);
        let members: Vec<NodeId> =
            members.into_iter().filter(|node| self.witness(*node, group).is_none()).collect();
        let wanted = 1 + members.len();
        if done >= wanted {
            return None;
        }
        recovery.asked += 1;
        if recovery.asked % 4 == 1 {
            self.submit(leader, group);
            for node in members {
                self.ask(node, group);
            }
        }
        Some(format!("{done} of {wanted} requests were answered"))
    }

    /// A timer that should have fired long ago.
    fn late_timer(&mut self, leader: NodeId, group: GroupId) -> Option<String> {
        let monotonic = self.clocks(leader).monotonic;
        let local = self.local(leader, group)?;
        let (time_ms, at) = local.time;
        let next_ms = local.applied().timers.next_ms()?;
        let elapsed = monotonic.saturating_sub(at);
        let is_late = Duration::from_millis(next_ms) + TIMER_LATE < Duration::from_millis(time_ms) + elapsed;
        is_late.then(|| format!("a timer was due at {next_ms}, and {elapsed:?} ago it was {time_ms}"))
    }

    /// A leader whose wall clock is wrong, though another could lead.
    fn wrong_clock(&mut self, leader: NodeId, group: GroupId) -> Option<String> {
        // Else they are wrong again before long.
        if self.drift_ppm_max > STEADY_PPM_MAX {
            return None;
        }
        let ids: Vec<NodeId> = self.plan.node_ids().filter(|id| !self.gone.contains(id)).collect();
        let shown: BTreeMap<NodeId, u64> = ids.iter().map(|id| (*id, self.clocks(*id).wall_ms)).collect();
        let mut sorted: Vec<u64> = shown.values().copied().collect();
        sorted.sort_unstable();
        let majority = sorted.len() / 2 + 1;
        let agreeing =
            sorted.windows(majority).find(|clocks| clocks[majority - 1] - clocks[0] <= CLOSE_MS)?;
        let off_ms = |id: &NodeId| shown[id].abs_diff(agreeing[0]);
        let members = match self.checks.configuration(group) {
            Some(configuration) => configuration.members.clone(),
            None => self.catalog().group(group)?.members.clone(),
        };
        // Of two nodes none can tell who is wrong.
        if members.iter().filter(|member| member.role.votes()).count() < 3 {
            return None;
        }
        let voters = members.iter().filter(|member| member.role == MemberRole::Voter);
        let others: Vec<NodeId> =
            voters.map(|voter| voter.node).filter(|id| *id != leader && off_ms(id) <= CLOSE_MS).collect();
        let could_lead =
            others.into_iter().any(|id| !self.is_corrupted(id, group) && self.local(id, group).is_some());
        (off_ms(&leader) > FAR_MS && could_lead)
            .then(|| format!("node {leader} leads, and clocks show {shown:?}"))
    }

    /// The nodes that hold the members of a group.
    pub(crate) fn members_of(&self, group: GroupId) -> Vec<NodeId> {
        let configuration = self.checks.configuration(group);
        let members = configuration.map(|configuration| configuration.members.clone());
        let members = members.or_else(|| self.catalog().group(group).map(|group| group.members.clone()));
        let members = members.map(|members| members.iter().map(|member| member.node).collect());
        let catalog = self.catalog();
        members.unwrap_or_else(|| self.plan.node_ids().filter(|id| !catalog.was_removed(*id)).collect())
    }

    pub(crate) fn describe(&self, group: GroupId) -> String {
        let line = |id: NodeId, local: &Local| {
            let status = self.nodes[&id].running.as_ref().and_then(|running| running.shards.status(group));
            let applied = local.applied().index;
            let newest = local.snapshots.latest().map(|info| info.header.point.index);
            format!("  node {id}: applied {applied}, snapshot {newest:?}, {status:?}")
        };
        let lines = self.nodes.values().filter_map(|node| {
            let local = node.running.as_ref()?.replicas.get(&group)?;
            Some(line(node.id, local))
        });
        let catalog = self.catalog();
        let known = catalog.group(group).map(|group| (&group.members, &group.change));
        let held = self.nodes.values().map(|node| {
            (node.id, node.disk.replicas().get(&group).copied(), node.disk.damaged().contains_key(&group))
        });
        let held: Vec<_> = held.collect();
        let lines = lines.collect::<Vec<_>>().join("\n");
        format!("{lines}\n  the catalog: {known:?}\n  on disk, damaged: {held:?}")
    }
}
