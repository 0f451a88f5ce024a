//! Raises alarms for broken replicas, and starts their replacement.

use super::{
    CatalogState,
    apply::{ChangeResult, next_id, truncate_text},
    members::describe_members,
};
use crate::{
    Alarm, CatalogReply, Group, MembersChange, ReplacementPlan,
    limits::{ALARM_BYTES_MAX, GROUP_ALARMS_MAX},
};
use quorate_types::{GroupId, Member, NodeId, ReplicaId};
use std::fmt::Write;

impl CatalogState {
    /// Raises an alarm for a broken replica. If `replace` is set, also replaces it with a new replica on the
    /// same node, where possible.
    pub(super) fn record_broken_replica(
        &mut self,
        id: GroupId,
        (node, replica): (NodeId, ReplicaId),
        description: &str,
        replace: bool,
        time_ms: u64,
    ) -> ChangeResult {
        let mut group = self.require_group(id)?.clone();
        let has_alarm = group.has_alarm(replica);
        let is_current = group.replica_on(node) == Some(replica);
        let plan = group.replacement_plan(replica);
        let needs_action = match plan {
            ReplacementPlan::ReplaceMember => replace,
            // A membership change is waiting for this replica, so it must either get a substitute or be
            // reverted.
            ReplacementPlan::ReplaceJoining => true,
            ReplacementPlan::Defer | ReplacementPlan::Impossible => false,
        };
        if !is_current || (has_alarm && !needs_action) {
            return Ok((CatalogReply::Group(group), None));
        }
        let mut audit_text = format!("group {}: replica {replica} on node {node} is of no use", group.name);
        if !has_alarm {
            let description = truncate_text(description, ALARM_BYTES_MAX);
            let _ = write!(audit_text, ": {description}");
            group.alarms.push(Alarm { node, replica, description, raised_ms: time_ms, ended_ms: 0 });
            let excess = group.alarms.len().saturating_sub(GROUP_ALARMS_MAX);
            group.alarms.drain(..excess);
        }
        match plan {
            ReplacementPlan::ReplaceMember if needs_action => {
                remove_for_replacement(&mut group, replica, time_ms);
                audit_text.push_str("; it is replaced by a new one");
            }
            ReplacementPlan::ReplaceJoining if replace => {
                let new_id = next_id(self.last_replica_id, "replicas")?;
                substitute_joining(&mut group, replica, ReplicaId(new_id));
                self.last_replica_id = new_id;
                audit_text.push_str("; it is replaced by a new one before it was a member");
            }
            ReplacementPlan::ReplaceJoining => {
                revert_change(&mut group, time_ms);
                let members = describe_members(group.desired_members());
                let _ = write!(audit_text, "; the change of members that wanted it is taken back: {members}");
            }
            _ => {}
        }
        self.put_group(&group);
        Ok((CatalogReply::Group(group), Some(audit_text)))
    }
}

/// Requests the removal of a member, to be followed by a new replica on the same node. Reverts any pending
/// membership change.
fn remove_for_replacement(group: &mut Group, replica: ReplicaId, time_ms: u64) {
    let replacement = group.members.iter().find(|member| member.replica == replica);
    let replacement = replacement.map(|member| (member.node, member.role));
    revert_change(group, time_ms);
    if let Some(change) = &mut group.pending_change {
        change.desired.retain(|member| member.replica != replica);
        change.replacement = replacement;
    }
}

/// Reverts the pending membership change: the target becomes the current members, except for one that is
/// being replaced.
fn revert_change(group: &mut Group, time_ms: u64) {
    let is_member = |member: &Member| group.members.iter().any(|known| known.replica == member.replica);
    let leaving = group.placed_members().filter(|member| !is_member(member)).copied().collect();
    let replacement = group.pending_change.as_ref().and_then(|change| change.replacement);
    let stays = |member: &&Member| replacement.is_none_or(|(node, _)| node != member.node);
    let desired = group.members.iter().filter(stays).copied().collect();
    group.membership_changes = group.membership_changes.saturating_add(1);
    let number = group.membership_changes;
    group.pending_change =
        Some(MembersChange { number, desired, leaving, started_ms: time_ms, replacement, driven: None });
}

/// Substitutes a new replica on the same node for one that is still joining.
///
/// The change gets a new number, so that a leader cannot complete the old one. The old replica is destroyed
/// immediately, so it never votes again even if Raft already counts it as a voter.
fn substitute_joining(group: &mut Group, replica: ReplicaId, substitute: ReplicaId) {
    let Some(change) = &mut group.pending_change else { return };
    group.membership_changes = group.membership_changes.saturating_add(1);
    change.number = group.membership_changes;
    for member in change.desired.iter_mut().filter(|member| member.replica == replica) {
        member.replica = substitute;
    }
}
