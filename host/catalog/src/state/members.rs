//! Applies membership changes and recoveries. A group's desired membership is pending until its leader
//! reports that it is in effect.

use super::{
    CatalogState,
    apply::{ChangeResult, next_id},
};
use crate::{
    CatalogError, CatalogReply, Group, MembersChange, MembersEdit, ShardedGroup,
    limits::{GROUP_LEARNERS_MAX, GROUP_REPLICAS_MAX},
};
use quorate_types::{GroupId, GroupName, Level, Member, MemberRole, NodeId, ReplicaId};
use std::{collections::BTreeMap, fmt::Write};

/// The number of group, replica and resharding IDs to skip after a recovery of the catalog. It exceeds the
/// number that the lost log entries could have assigned.
const RECOVERY_IDS_SKIPPED: u64 = 1 << 32;

/// The role of each node's replica in a group.
type Roles = BTreeMap<NodeId, MemberRole>;

fn roles(members: &[Member]) -> Roles {
    members.iter().map(|member| (member.node, member.role)).collect()
}

pub(super) fn invalid_membership(cause: impl Into<String>) -> CatalogError {
    CatalogError::InvalidMembership { cause: cause.into() }
}

impl CatalogState {
    /// Requests a membership change. Returns the group, and the audit text if it changed. The nodes in
    /// `draining_allowed` may get a replica even if they are draining.
    pub(super) fn change_members(
        &mut self,
        name: &GroupName,
        edit: &MembersEdit,
        draining_allowed: &[NodeId],
        time_ms: u64,
    ) -> Result<(Group, Option<String>), CatalogError> {
        let group = self.require_group_named(name)?;
        let before = roles(group.desired_members());
        let after = apply_edit(name, &before, edit)?;
        if after == before {
            return Ok((group.clone(), None));
        }
        self.check_roles(group, &after, draining_allowed)?;

        for member in group.placed_members() {
            let is_witness = member.role.is_witness();
            if after.get(&member.node).is_some_and(|role| role.is_witness() != is_witness) {
                let (node, role) = (member.node, member.role);
                return Err(invalid_membership(format!(
                    "node {node} holds a {role}, which never becomes a replica of another kind: remove it, and add the \
                     other when it is gone"
                )));
            }
        }

        let mut last_replica = self.last_replica_id;
        let mut desired = Vec::with_capacity(after.len());
        for (node, role) in &after {
            // An existing replica keeps its ID even if it was about to leave, because it has not been removed
            // yet.
            let replica = match group.replica_on(*node) {
                Some(replica) => replica,
                None => {
                    last_replica = next_id(last_replica, "replicas")?;
                    ReplicaId(last_replica)
                }
            };
            desired.push(Member { replica, node: *node, role: *role });
        }
        let stays = |member: &Member| {
            let mut remaining = desired.iter().chain(&group.members);
            remaining.any(|remaining| remaining.replica == member.replica)
        };
        let leaving = group.placed_members().filter(|member| !stays(member)).copied().collect();
        let number = group.membership_changes.saturating_add(1);
        let mut group = group.clone();
        group.membership_changes = number;
        // A pending replacement of a broken replica carries over, unless the edit sets the full membership or
        // adds that node itself.
        let replacement = group.pending_change.take().and_then(|change| change.replacement);
        let replacement = replacement
            .filter(|(node, _)| matches!(edit, MembersEdit::Partial { .. }) && !after.contains_key(node));
        group.pending_change =
            Some(MembersChange { number, desired, leaving, started_ms: time_ms, replacement, driven: None });
        let change = format!("group {name} is to have {}", describe_members(group.desired_members()));
        self.last_replica_id = last_replica;
        self.put_group(&group);
        Ok((group, Some(change)))
    }

    /// Checks that `roles` is a valid membership for the group.
    fn check_roles(
        &self,
        group: &Group,
        roles: &Roles,
        draining_allowed: &[NodeId],
    ) -> Result<(), CatalogError> {
        let count = |role| roles.values().filter(|current| **current == role).count();
        let learners = count(MemberRole::Learner);
        check_voters(count(MemberRole::Voter), count(MemberRole::Witness))?;
        if learners > GROUP_LEARNERS_MAX {
            return Err(invalid_membership(format!(
                "a group has at most {GROUP_LEARNERS_MAX} learners, not {learners}"
            )));
        }
        for (id, role) in roles.iter().filter(|(node, _)| group.replica_on(**node).is_none()) {
            let node = if draining_allowed.contains(id) {
                self.require_node(*id)
            } else {
                self.require_active_node(*id)
            }?;
            // A witness runs no plugin, so its node's WebAssembly engine does not matter.
            if !group.supports_engine(&node.engine_fingerprint) && !role.is_witness() {
                return Err(invalid_membership(format!(
                    "node {id} runs another engine ({}) than the group ({}), on which its plugin may behave \
                    differently",
                    node.engine_fingerprint, group.engine_fingerprint
                )));
            }
        }
        Ok(())
    }

    pub(super) fn complete_members_change(&mut self, id: GroupId, number: u64, time_ms: u64) -> ChangeResult {
        let group = self.require_group(id)?;
        let mut group = group.clone();
        // Ignore a duplicate report, or one for a superseded change.
        let Some(change) = group.pending_change.take_if(|change| change.number == number) else {
            return Ok((CatalogReply::Group(group), None));
        };
        let mut audit_text = format!("group {} has {}", group.name, describe_members(&change.desired));
        group.members = change.desired;
        if change.driven.is_some() {
            group.moved_ms = time_ms;
        }
        for alarm in group.alarms.iter_mut().filter(|alarm| alarm.ended_ms == 0) {
            // End the alarm once the broken replica has left, unless its replacement has yet to be added.
            if !group.members.iter().any(|member| member.replica == alarm.replica)
                && change.replacement.is_none()
            {
                alarm.ended_ms = time_ms.max(1);
            }
        }
        self.put_group(&group);
        if let Some(replacement) = change.replacement {
            let edit =
                MembersEdit::Partial { add: vec![replacement], remove: Vec::new(), promote: Vec::new() };
            // Allow the replacement even on a draining node, from which the placement driver will then move
            // it. If it were omitted, the driver would add the missing replica only for a group with a
            // configured replica count.
            let node = self.is_placement_enabled().then_some(replacement.0);
            // If the node cannot host the replacement, the group continues without it.
            audit_text = match self.change_members(&group.name, &edit, node.as_slice(), time_ms) {
                Ok((_, Some(addition))) => format!("{audit_text}; {addition}"),
                Ok((_, None)) => audit_text,
                Err(error) => {
                    format!("{audit_text}; it gets no new replica on node {}: {error}", replacement.0)
                }
            };
            group = self.require_group(id)?.clone();
        }
        Ok((CatalogReply::Group(group), Some(audit_text)))
    }

    /// Records a recovery of the catalog itself. The most recently assigned IDs may have been lost with the
    /// log, yet still be in use, so a large block of IDs is skipped.
    fn record_catalog_recovery(&mut self, epoch: u64, survivors: &[Member]) -> ChangeResult {
        if epoch <= self.epoch {
            return Ok((CatalogReply::Recovered { epoch: self.epoch }, None));
        }
        self.last_group_id = self.last_group_id.saturating_add(RECOVERY_IDS_SKIPPED);
        self.last_replica_id = self.last_replica_id.saturating_add(RECOVERY_IDS_SKIPPED);
        if self.level >= Level::RANGES {
            self.sharded.last_resharding = self.last_resharding().saturating_add(RECOVERY_IDS_SKIPPED);
        }
        self.epoch = epoch;
        self.retain_catalog_survivors(survivors);
        let audit_text =
            format!("the catalog is recovered in epoch {epoch}, with {}", describe_members(survivors));
        Ok((CatalogReply::Recovered { epoch }, Some(audit_text)))
    }

    /// Records a recovery from quorum loss. The membership in the group's own log is authoritative, and
    /// overrides any pending change.
    pub(super) fn record_recovery(&mut self, id: GroupId, epoch: u64, survivors: &[Member]) -> ChangeResult {
        if id.is_catalog() {
            return self.record_catalog_recovery(epoch, survivors);
        }
        let group = self.require_group(id)?;
        if epoch <= group.epoch {
            return Ok((CatalogReply::Group(group.clone()), None));
        }
        let is_member = |survivor: &Member| {
            group
                .placed_members()
                .any(|member| (member.replica, member.node) == (survivor.replica, survivor.node))
        };
        if survivors.is_empty() || !survivors.iter().all(is_member) {
            return Err(CatalogError::Malformed { cause: "a survivor is no member of its group".into() });
        }
        let lost = |member: &&Member| !survivors.iter().any(|survivor| survivor.replica == member.replica);
        let lost: Vec<String> =
            group.placed_members().filter(lost).map(|member| member.node.to_string()).collect();
        let mut group = group.clone();
        if self.level >= Level::RELEASE_0_4 && !group.placement.is_pinned {
            // Set the group's target replica count, so that the placement driver restores the group's size.
            // The driver adds no witnesses, so voters with data replace lost witnesses.
            let voters = group.desired_members().iter().filter(|member| member.role.is_voting()).count();
            let witnesses = survivors.iter().filter(|member| member.role.is_witness()).count();
            let replicas = u32::try_from(voters.saturating_sub(witnesses)).ok();
            group.placement.replicas = group.placement.replicas.max(replicas);
        }
        group.members = survivors.to_vec();
        group.members.sort_unstable_by_key(|member| member.node);
        // Advance the change number, so that a leader cannot complete the change that was pending.
        group.membership_changes = group.membership_changes.saturating_add(1);
        group.pending_change = None;
        group.epoch = epoch;
        let audit_text = format!(
            "group {} is recovered in epoch {epoch}, with {}; lost are its replicas on {}",
            group.name,
            describe_members(&group.members),
            lost.join(", ")
        );
        self.put_group(&group);
        Ok((CatalogReply::Group(group), Some(audit_text)))
    }

    pub(super) fn put_group(&mut self, group: &Group) {
        if !group.is_sharded() {
            self.groups.insert(group.clone());
        } else if let Some(sharded) = self.sharded(group.id) {
            let sharded = ShardedGroup { record: group.clone(), ..ShardedGroup::clone(sharded) };
            self.sharded.insert(sharded);
        }
    }
}

/// Checks the numbers of data voters and witnesses in a group.
///
/// Data voters must outnumber witnesses. Otherwise, a majority could be made up of all the witnesses and at
/// most one data replica.
pub(super) fn check_voters(data_voters: usize, witnesses: usize) -> Result<(), CatalogError> {
    if data_voters == 0 {
        return Err(invalid_membership("a group has at least one voter that holds data"));
    }
    if data_voters + witnesses > GROUP_REPLICAS_MAX {
        let voters = data_voters + witnesses;
        return Err(invalid_membership(format!(
            "a group has at most {GROUP_REPLICAS_MAX} voters, not {voters}"
        )));
    }
    if witnesses >= data_voters {
        return Err(invalid_membership(format!(
            "a group has fewer witnesses than voters that hold data: not {witnesses} and {data_voters}"
        )));
    }
    Ok(())
}

/// Returns the roles that result from applying `edit` to `before`.
fn apply_edit(name: &GroupName, before: &Roles, edit: &MembersEdit) -> Result<Roles, CatalogError> {
    let mut after = Roles::new();
    match edit {
        MembersEdit::Full(all) => {
            for (node, role) in all {
                if after.insert(*node, *role).is_some() {
                    return Err(invalid_membership(format!("node {node} is named twice")));
                }
            }
        }
        MembersEdit::Partial { add, remove, promote } => {
            let listed = add.iter().map(|(node, _)| node).chain(remove).chain(promote);
            let mut seen = Vec::new();
            for node in listed {
                if seen.contains(&node) {
                    return Err(invalid_membership(format!("node {node} is named twice")));
                }
                seen.push(node);
            }
            after.clone_from(before);
            for (node, role) in add {
                match before.get(node) {
                    Some(current) if current != role => {
                        return Err(invalid_membership(format!(
                            "node {node} holds a {current} already, and not a {role}"
                        )));
                    }
                    _ => after.insert(*node, *role),
                };
            }
            let unknown = |node: &NodeId| CatalogError::MemberUnknown { group: name.clone(), node: *node };
            for node in remove {
                after.remove(node).ok_or_else(|| unknown(node))?;
            }
            for node in promote {
                let role = after.get_mut(node).ok_or_else(|| unknown(node))?;
                if role.is_witness() {
                    return Err(invalid_membership(format!(
                        "node {node} holds a witness, which votes already and holds no data"
                    )));
                }
                *role = MemberRole::Voter;
            }
        }
    }
    Ok(after)
}

/// Describes a membership for the audit log, listing the nodes of each role.
pub(super) fn describe_members(members: &[Member]) -> String {
    let mut text = String::new();
    let plurals = [
        (MemberRole::Voter, "voters"),
        (MemberRole::Witness, "witnesses"),
        (MemberRole::Learner, "learners"),
    ];
    for (role, plural) in plurals {
        let nodes: Vec<String> = members
            .iter()
            .filter(|member| member.role == role)
            .map(|member| member.node.to_string())
            .collect();
        if !nodes.is_empty() {
            let separator = if text.is_empty() { "" } else { " and " };
            // Writing to a `String` cannot fail.
            let _ = write!(text, "{separator}{plural} on {}", nodes.join(", "));
        }
    }
    text
}
