//! Drives membership changes, including those of the catalog group. The catalog records the desired members,
//! and the group's leader moves toward them step by step. Each step is derived from the current state, so a
//! new leader can resume after a crash.

use super::{ChangeId, ControlEffect, Notice, Pass, View};
use crate::{LeadingReplica, planted::planted};
use quorate_catalog::{CatalogState, Change};
use quorate_consensus::{MemberProgress, ReadMode, ReplicaStatus, Request, Role};
use quorate_placement::{MemberFacts, MembersStep, MembersWait, members_step, same_members};
use quorate_types::{GroupId, Level, Member, NodeId, ReplicaId};
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    fmt, mem,
};

/// Tracks the membership changes of the groups that this node leads.
#[derive(Debug, Default)]
pub(super) struct MembershipChanges {
    in_progress: BTreeMap<GroupId, ChangeProgress>,
}

#[derive(Debug, Default)]
struct ChangeProgress {
    /// The change's sequence number within the group.
    number: u64,
    waits_for: Option<ChangeWait>,
    /// Raft's reason for refusing the last step.
    refusal: Option<String>,
    /// Whether that refusal has not been reported to the operator yet.
    is_refusal_new: bool,
    /// The commit index when the group was first seen to have the desired members.
    done_at_index: Option<u64>,
}

/// The condition that a membership change is waiting for.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ChangeWait {
    /// A precondition for the next step of the membership change.
    Placement(MembersWait),
    /// The transfer of leadership to this replica, away from this node.
    LeaderTransfer(ReplicaId, NodeId),
    /// The commit of a proposed step.
    Commit,
    /// The group has the desired members, but a majority of voters has yet to learn that the change is
    /// committed.
    CommitPropagation,
}

impl fmt::Display for ChangeWait {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Placement(wait) => wait.fmt(formatter),
            Self::LeaderTransfer(to, from) => {
                write!(formatter, "replica {to} to take over leadership from node {from}")
            }
            Self::Commit => formatter.write_str("a membership change to be committed"),
            Self::CommitPropagation => formatter.write_str("a majority of voters to learn of the change"),
        }
    }
}

/// The members that a group should have, according to the catalog.
struct DesiredMembers<'a> {
    /// The change's sequence number within the group.
    number: u64,
    members: Cow<'a, [Member]>,
    /// Whether the catalog is waiting for a report that the change is complete.
    awaits_report: bool,
}

impl<'a> DesiredMembers<'a> {
    /// Returns the group's desired members, given its `current` members.
    fn for_group(catalog: &'a CatalogState, group: GroupId, current: &[Member]) -> Option<Self> {
        if group.is_catalog() {
            let (number, members) =
                (catalog.catalog_members().changes, catalog.desired_catalog_members(current));
            return Some(Self { number, members: members.into(), awaits_report: false });
        }
        let group = catalog.group(group)?;
        let (members, awaits_report) = (group.desired_members().into(), group.pending_change.is_some());
        Some(Self { number: group.membership_changes, members, awaits_report })
    }
}

impl MembershipChanges {
    pub(super) fn waits_for(&self, group: GroupId) -> Option<String> {
        let in_progress = self.in_progress.get(&group)?;
        let waits_for = in_progress.waits_for.as_ref()?;
        Some(match &in_progress.refusal {
            Some(reason) if *waits_for == ChangeWait::Commit => {
                format!("{waits_for}, which was refused: {reason}")
            }
            _ => waits_for.to_string(),
        })
    }

    /// Records Raft's answer to a step of this change.
    pub(super) fn on_answered(&mut self, group: GroupId, number: u64, refusal: Option<String>) {
        if let Some(in_progress) = self.in_progress.get_mut(&group).filter(|change| change.number == number) {
            in_progress.is_refusal_new |= refusal.is_some() && in_progress.refusal != refusal;
            in_progress.refusal = refusal;
        }
    }

    pub(super) fn decide(&mut self, view: &View<'_>, pass: &mut Pass<'_>) {
        let pending = view.leading.iter().filter(|replica| is_pending(view.catalog, replica));
        let pending: BTreeSet<GroupId> = pending.map(|replica| replica.group).collect();
        self.in_progress.retain(|group, _| pending.contains(group));
        pass.unsettled.extend(&pending);
        for group in pending {
            // Skip a group whose recovery from quorum loss the catalog has not recorded yet, because the
            // catalog still lists the lost members. Check Raft's epoch (its recovery counter), which changes
            // before the recovery is applied.
            let catalog_epoch = view.catalog.epoch_of(group);
            let is_leader = |status: &&ReplicaStatus| {
                status.role == Role::Leader && Some(status.configuration.epoch) == catalog_epoch
            };
            if let Some(status) = pass.status(view, group).filter(is_leader) {
                self.step(view, status, pass);
            }
        }
    }

    /// Takes the next step toward the desired members.
    fn step(&mut self, view: &View<'_>, status: &ReplicaStatus, pass: &mut Pass<'_>) {
        let (group, configuration) = (status.group, &status.configuration);
        let Some(desired) = DesiredMembers::for_group(view.catalog, group, &configuration.members) else {
            return;
        };
        let number = desired.number;
        if self.in_progress.get(&group).is_none_or(|in_progress| in_progress.number != number) {
            self.in_progress.insert(group, ChangeProgress { number, ..ChangeProgress::default() });
        }
        let Some(in_progress) = self.in_progress.get_mut(&group) else { return };
        if let Some(reason) =
            in_progress.refusal.clone().filter(|_| mem::take(&mut in_progress.is_refusal_new))
        {
            pass.notice(Notice::MembersRefused { group, reason });
        }
        let facts = member_facts(status, view.reachable, pass.policy.catch_up_lag_entries_max);
        let step = members_step(status.replica, &facts, configuration.is_joint(), &desired.members);
        if step != MembersStep::Done {
            in_progress.done_at_index = None;
        }
        let waits_for = match step {
            MembersStep::Done if desired.awaits_report => {
                in_progress.complete(status, pass);
                ChangeWait::CommitPropagation
            }
            MembersStep::Done => return,
            MembersStep::Propose(members) => {
                if in_progress.waits_for != Some(ChangeWait::Commit) {
                    pass.notice(Notice::ChangingMembers { group, members: members.clone() });
                }
                let replacing = node_being_replaced(view.catalog, group);
                pass.push(ControlEffect::ProposeMembers { group, change_number: number, members, replacing });
                ChangeWait::Commit
            }
            MembersStep::TransferLeader(to) => {
                let request = Request::TransferLeader { to: Some(to) };
                pass.push(ControlEffect::Request { group, request });
                ChangeWait::LeaderTransfer(to, view.node)
            }
            MembersStep::Wait(wait) => {
                keep_awake(group, pass);
                ChangeWait::Placement(wait)
            }
        };
        in_progress.waits_for = Some(waits_for);
    }
}

impl ChangeProgress {
    /// Reports the finished change to the catalog, which causes the departed replicas to be destroyed. First
    /// waits until a majority of voters knows that the change is committed, because until then they may need
    /// the vote of a departed member.
    fn complete(&mut self, status: &ReplicaStatus, pass: &mut Pass<'_>) {
        let (group, number) = (status.group, self.number);
        let index = *self.done_at_index.get_or_insert(status.commit);
        if majority_knows_commit(&status.progress, index) {
            pass.propose_change(ChangeId::Members(group), Change::CompleteMembersChange { group, number });
        } else {
            keep_awake(group, pass);
        }
    }
}

/// Returns the node whose broken replica is being replaced, provided that all nodes support keeping that
/// node's leader election priority for the replacement.
fn node_being_replaced(catalog: &CatalogState, group: GroupId) -> Option<NodeId> {
    let (node, _) = catalog.group(group)?.pending_change.as_ref()?.replacement?;
    (catalog.level() >= Level::SAFEGUARDS).then_some(node)
}

/// Returns whether the group has a membership change that is not known to be complete.
fn is_pending(catalog: &CatalogState, replica: &LeadingReplica) -> bool {
    let current = &replica.applied.configuration;
    DesiredMembers::for_group(catalog, replica.group, &current.members).is_some_and(|desired| {
        desired.awaits_report || current.is_joint() || !same_members(&current.members, &desired.members)
    })
}

/// Wakes the group with a read whose result is ignored. The leader of a hibernating group does not learn its
/// members' progress.
fn keep_awake(group: GroupId, pass: &mut Pass<'_>) {
    pass.push(ControlEffect::Request { group, request: Request::Read(ReadMode::Linearizable) });
}

/// Summarizes the leader's knowledge of each member.
///
/// `reachable` lists the nodes with recent contact, which is needed because Raft learns nothing while the
/// group hibernates. A member that lags by at most `lag_max` entries counts as caught up.
#[must_use]
pub fn member_facts(status: &ReplicaStatus, reachable: &BTreeSet<NodeId>, lag_max: u64) -> Vec<MemberFacts> {
    let fact = |member: &Member| {
        let progress = status.progress.iter().find(|progress| progress.member.replica == member.replica);
        let matched = progress.map_or(0, |progress| progress.matched);
        // A match index of 0 means that the member has not responded yet, however short the log is.
        let is_near = matched > 0 && matched.saturating_add(lag_max) >= status.last.index;
        let is_active = progress.is_some_and(|progress| progress.recently_active);
        MemberFacts {
            member: *member,
            is_live: is_active && reachable.contains(&member.node),
            matched,
            is_caught_up: planted!(PromoteEmptyLearner)
                || (is_near && progress.is_some_and(|progress| !progress.awaits_snapshot)),
            is_apply_lagging: progress.is_some_and(|progress| progress.is_apply_lagging),
            may_lead: status.configuration.priority(member.replica) > 0,
        }
    };
    status.configuration.members.iter().map(fact).collect()
}

/// Returns whether a majority of voters knows that `index` is committed.
fn majority_knows_commit(progress: &[MemberProgress], index: u64) -> bool {
    let voters = || progress.iter().filter(|progress| progress.member.role.is_voting());
    voters().filter(|progress| progress.committed >= index).count() * 2 > voters().count()
}
