//! Replaces broken replicas: each is removed from its group, and added again with a new replica ID. This is
//! as safe as a manual replacement, because a replica that may have lost its vote never votes again.

use super::{BrokenReplica, ChangeId, ControlEffect, Look, Notice, View};
use crate::planted::planted;
use quorate_catalog::{Change, Group, Renewal};
use quorate_types::{GroupId, NodeId, ReplicaId};
use std::collections::BTreeMap;

/// Tracks the broken replicas on a node until they are replaced.
#[derive(Debug, Default)]
pub(super) struct Repair {
    broken: BTreeMap<GroupId, Broken>,
    /// How many times each group's replica has been replaced since the node started.
    replaced: BTreeMap<GroupId, u32>,
}

#[derive(Debug)]
struct Broken {
    /// The replica's ID, once it is known.
    replica: Option<ReplicaId>,
    why: String,
    evidence: Evidence,
    /// Whether the most recently proposed catalog change replaces the replica.
    is_replaced: bool,
}

/// The progress of quarantining a broken replica's data for diagnosis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Evidence {
    /// The data has yet to be quarantined.
    Wanted,
    /// The data is being quarantined.
    Awaited,
    /// The data has been quarantined, or there is none.
    Done,
}

impl Repair {
    pub(super) fn give_up(&mut self, broken: BrokenReplica) {
        let BrokenReplica { group, replica, why, has_evidence } = broken;
        let evidence = if has_evidence { Evidence::Wanted } else { Evidence::Done };
        self.broken.insert(group, Broken { replica, why, evidence, is_replaced: false });
    }

    pub(super) fn evidence_kept(&mut self, group: GroupId) {
        if let Some(broken) = self.broken.get_mut(&group) {
            broken.evidence = Evidence::Done;
        }
    }

    /// Records that the catalog has applied the report of this group's broken replica. Failed reports do not
    /// count as replacements, because the catalog may be unreachable for a long time.
    pub(super) fn noted(&mut self, group: GroupId) {
        if self.broken.get(&group).is_some_and(|broken| broken.is_replaced) {
            *self.replaced.entry(group).or_default() += 1;
        }
    }

    /// Reports broken replicas to the catalog. Each is tracked until it has left its group, because a group
    /// that cannot spare the replica now may be able to later.
    pub(super) fn decide(&mut self, view: &View<'_>, look: &mut Look<'_>) {
        let replaced = &self.replaced;
        self.broken.retain(|id, broken| {
            let group = view.catalog.group(*id);
            let here = group.and_then(|group| Some((group, group.replica_on(view.node)?)));
            match here.filter(|(_, replica)| broken.replica.is_none_or(|known| known == *replica)) {
                Some((group, replica)) => {
                    broken.decide(view, (group, replica), replaced.get(id).copied().unwrap_or(0), look);
                    let is_spared = matches!(group.renewal(replica), Renewal::Member | Renewal::Newcomer);
                    is_spared || !planted!(ForgetBroken)
                }
                // A stale catalog may not list the replica yet.
                None => !look.ensure_fresh(view),
            }
        });
    }
}

impl Broken {
    fn decide(
        &mut self,
        view: &View<'_>,
        (group, replica): (&Group, ReplicaId),
        replaced: u32,
        look: &mut Look<'_>,
    ) {
        let renewal = group.renewal(replica);
        let replaces = matches!(renewal, Renewal::Member | Renewal::Newcomer);
        let breaks_again = replaces && replaced >= look.policy.replaced_per_group_max;
        let renew = look.policy.rebuild_replicas && !breaks_again;
        // A membership change is waiting for a broken new member, so it must continue with a replacement, or
        // be reverted.
        let is_due = renewal == Renewal::Newcomer || (renewal == Renewal::Member && renew);
        let id = ChangeId::Broken(group.id);
        let is_noted = group.has_alarm(replica) && !is_due;
        if is_noted || self.evidence == Evidence::Awaited || !look.may_change(view, id) {
            return;
        }
        self.replica = Some(replica);
        let why = self.why.clone();
        if self.evidence == Evidence::Wanted {
            self.evidence = Evidence::Awaited;
            return look.push(ControlEffect::KeepEvidence { group: group.id, replica, why });
        }
        self.is_replaced = renew && replaces;
        if look.policy.rebuild_replicas && breaks_again {
            look.notice(Notice::BreaksAgain { group: group.id, replica });
        }
        look.notice(Notice::Broken { group: group.id, replica, why: why.clone(), renewal, renew });
        let (node, replica) = blamed(view.node, group, replica);
        look.change(id, Change::NoteBroken { group: group.id, node, replica, what: why, renew });
    }
}

/// Returns the replica to replace, with its node. This is the broken replica, unless a planted bug is
/// enabled.
fn blamed(node: NodeId, group: &Group, broken: ReplicaId) -> (NodeId, ReplicaId) {
    let sound = group.members.iter().find(|member| planted!(ReplaceSound) && member.replica != broken);
    sound.map_or((node, broken), |sound| (sound.node, sound.replica))
}
