//! Raises alarms for broken replicas, and starts their replacement.

use super::{
    CatalogState,
    apply::{Changed, cut, next},
    members::members_text,
};
use crate::{
    Alarm, CatalogReply, Group, MembersChange, Renewal,
    limits::{ALARM_BYTES_MAX, GROUP_ALARMS_MAX},
};
use quorate_types::{GroupId, Member, NodeId, ReplicaId};
use std::fmt::Write;

impl CatalogState {
    /// Raises an alarm for a broken replica. If `replace` is set, also replaces it with a new replica on the
    /// same node, where possible.
    pub(super) fn note_broken(
        &mut self,
        id: GroupId,
        (node, replica): (NodeId, ReplicaId),
        what: &str,
        renew: bool,
        time_ms: u64,
    ) -> Changed {
        let mut group = self.known_group(id)?.clone();
        let is_noted = group.has_alarm(replica);
        let is_known = group.replica_on(node) == Some(replica);
        let renewal = group.renewal(replica);
        let is_due = match renewal {
            Renewal::Member => renew,
            // A membership change is waiting for this replica, so it must either get a substitute or be
            // reverted.
            Renewal::Newcomer => true,
            Renewal::Later | Renewal::Never => false,
        };
        if !is_known || (is_noted && !is_due) {
            return Ok((CatalogReply::Group(group), None));
        }
        let mut text = format!("group {}: replica {replica} on node {node} is of no use", group.name);
        if !is_noted {
            let what = cut(what, ALARM_BYTES_MAX);
            let _ = write!(text, ": {what}");
            group.alarms.push(Alarm { node, replica, description: what, raised_ms: time_ms, ended_ms: 0 });
            let old = group.alarms.len().saturating_sub(GROUP_ALARMS_MAX);
            group.alarms.drain(..old);
        }
        match renewal {
            Renewal::Member if is_due => {
                take_out(&mut group, replica, time_ms);
                text.push_str("; it is replaced by a new one");
            }
            Renewal::Newcomer if renew => {
                let number = next(self.last_replica, "replicas")?;
                exchange(&mut group, replica, ReplicaId(number));
                self.last_replica = number;
                text.push_str("; it is replaced by a new one before it was a member");
            }
            Renewal::Newcomer => {
                take_back(&mut group, time_ms);
                let members = members_text(group.desired_members());
                let _ = write!(text, "; the change of members that wanted it is taken back: {members}");
            }
            _ => {}
        }
        self.put_group(&group);
        Ok((CatalogReply::Group(group), Some(text)))
    }
}

/// Requests the removal of a member, to be followed by a new replica on the same node. Reverts any pending
/// membership change.
fn take_out(group: &mut Group, replica: ReplicaId, time_ms: u64) {
    let renews = group.members.iter().find(|member| member.replica == replica);
    let renews = renews.map(|member| (member.node, member.role));
    take_back(group, time_ms);
    if let Some(change) = &mut group.pending_change {
        change.desired.retain(|member| member.replica != replica);
        change.replacement = renews;
    }
}

/// Reverts the pending membership change: the target becomes the current members, except for one that is
/// being replaced.
fn take_back(group: &mut Group, time_ms: u64) {
    let is_member = |member: &Member| group.members.iter().any(|known| known.replica == member.replica);
    let leaving = group.placed_members().filter(|member| !is_member(member)).copied().collect();
    let renews = group.pending_change.as_ref().and_then(|change| change.replacement);
    let stays = |member: &&Member| renews.is_none_or(|(node, _)| node != member.node);
    let wanted = group.members.iter().filter(stays).copied().collect();
    group.membership_changes = group.membership_changes.saturating_add(1);
    let number = group.membership_changes;
    group.pending_change = Some(MembersChange { number, desired: wanted, leaving, started_ms: time_ms, replacement: renews, driven: None });
}

/// Substitutes a new replica on the same node for one that is still joining.
///
/// The change gets a new number, so that a leader cannot complete the old one. The old replica is destroyed
/// immediately, so it never votes again even if Raft already counts it as a voter.
fn exchange(group: &mut Group, replica: ReplicaId, by: ReplicaId) {
    let Some(change) = &mut group.pending_change else { return };
    group.membership_changes = group.membership_changes.saturating_add(1);
    change.number = group.membership_changes;
    for member in change.desired.iter_mut().filter(|member| member.replica == replica) {
        member.replica = by;
    }
}
