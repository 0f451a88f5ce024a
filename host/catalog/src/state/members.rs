//! Applies membership changes and recoveries. A group's desired membership is pending until its leader
//! reports that it is in effect.

use super::{
    CatalogState,
    apply::{Changed, next},
};
use crate::{
    CatalogError, CatalogReply, Group, MembersChange, MembersEdit, ShardedGroup,
    limits::{GROUP_LEARNERS_MAX, GROUP_REPLICAS_MAX},
};
use quorate_types::{GroupId, GroupName, Level, Member, MemberRole, NodeId, ReplicaId};
use std::{collections::BTreeMap, fmt::Write};

/// The number of group, replica and resharding IDs to skip after a recovery of the catalog. It exceeds the
/// number that the lost log entries could have assigned.
const RECOVERY_NUMBERS_SKIPPED: u64 = 1 << 32;

/// The role of each node's replica in a group.
type Roles = BTreeMap<NodeId, MemberRole>;

fn roles(members: &[Member]) -> Roles {
    members.iter().map(|member| (member.node, member.role)).collect()
}

pub(super) fn unfit(cause: impl Into<String>) -> CatalogError {
    CatalogError::InvalidMembership { cause: cause.into() }
}

impl CatalogState {
    /// Requests a membership change. Returns the group, and the audit text if it changed. The nodes in
    /// `draining_allowed` may get a replica even if they are draining.
    pub(super) fn change_members(
        &mut self,
        name: &GroupName,
        edit: &MembersEdit,
        promised: &[NodeId],
        time_ms: u64,
    ) -> Result<(Group, Option<String>), CatalogError> {
        let group = self.known_group_named(name)?;
        let before = roles(group.desired_members());
        let after = edited(name, &before, edit)?;
        if after == before {
            return Ok((group.clone(), None));
        }
        self.check_roles(group, &after, promised)?;

        for member in group.placed_members() {
            let is_witness = member.role.is_witness();
            if after.get(&member.node).is_some_and(|role| role.is_witness() != is_witness) {
                let (node, role) = (member.node, member.role);
                return Err(unfit(format!(
                    "node {node} holds a {role}, which never becomes a replica of another kind: remove it, and add the \
                     other when it is gone"
                )));
            }
        }

        let mut last_replica = self.last_replica;
        let mut wanted = Vec::with_capacity(after.len());
        for (node, role) in &after {
            // An existing replica keeps its ID even if it was about to leave, because it has not been removed
            // yet.
            let replica = match group.replica_on(*node) {
                Some(replica) => replica,
                None => {
                    last_replica = next(last_replica, "replicas")?;
                    ReplicaId(last_replica)
                }
            };
            wanted.push(Member { replica, node: *node, role: *role });
        }
        let stays = |member: &Member| {
            let mut kept = wanted.iter().chain(&group.members);
            kept.any(|kept| kept.replica == member.replica)
        };
        let leaving = group.placed_members().filter(|member| !stays(member)).copied().collect();
        let number = group.membership_changes.saturating_add(1);
        let mut group = group.clone();
        group.membership_changes = number;
        // A pending replacement of a broken replica carries over, unless the edit sets the full membership or
        // adds that node itself.
        let renews = group.pending_change.take().and_then(|change| change.replacement);
        let renews =
            renews.filter(|(node, _)| matches!(edit, MembersEdit::Partial { .. }) && !after.contains_key(node));
        group.pending_change =
            Some(MembersChange { number, desired: wanted, leaving, started_ms: time_ms, replacement: renews, driven: None });
        let change = format!("group {name} is to have {}", members_text(group.desired_members()));
        self.last_replica = last_replica;
        self.put_group(&group);
        Ok((group, Some(change)))
    }

    /// Checks that `roles` is a valid membership for the group.
    fn check_roles(&self, group: &Group, roles: &Roles, promised: &[NodeId]) -> Result<(), CatalogError> {
        let count = |role| roles.values().filter(|held| **held == role).count();
        let learners = count(MemberRole::Learner);
        check_voters(count(MemberRole::Voter), count(MemberRole::Witness))?;
        if learners > GROUP_LEARNERS_MAX {
            return Err(unfit(format!("a group has at most {GROUP_LEARNERS_MAX} learners, not {learners}")));
        }
        for (id, role) in roles.iter().filter(|(node, _)| group.replica_on(**node).is_none()) {
            let node = if promised.contains(id) { self.known_node(*id) } else { self.active_node(*id) }?;
            // A witness runs no plugin, so its engine does not matter.
            if !group.supports_engine(&node.engine_fingerprint) && !role.is_witness() {
                return Err(unfit(format!(
                    "node {id} runs another engine ({}) than the group ({}), on which its plugin may behave \
                    differently",
                    node.engine_fingerprint, group.engine_fingerprint
                )));
            }
        }
        Ok(())
    }

    pub(super) fn complete_members_change(&mut self, id: GroupId, number: u64, time_ms: u64) -> Changed {
        let group = self.known_group(id)?;
        let mut group = group.clone();
        // Ignore a duplicate report, or one for a superseded change.
        let Some(change) = group.pending_change.take_if(|change| change.number == number) else {
            return Ok((CatalogReply::Group(group), None));
        };
        let mut text = format!("group {} has {}", group.name, members_text(&change.desired));
        group.members = change.desired;
        if change.driven.is_some() {
            group.moved_ms = time_ms;
        }
        for alarm in group.alarms.iter_mut().filter(|alarm| alarm.ended_ms == 0) {
            // End the alarm once the broken replica has left, unless its replacement has yet to be added.
            if !group.members.iter().any(|member| member.replica == alarm.replica) && change.replacement.is_none()
            {
                alarm.ended_ms = time_ms.max(1);
            }
        }
        self.put_group(&group);
        if let Some(renewed) = change.replacement {
            let edit = MembersEdit::Partial { add: vec![renewed], remove: Vec::new(), promote: Vec::new() };
            // The driver moves replicas but never adds one, so a draining node must take its replica back first.
            let node = self.has_placement().then_some(renewed.0);
            // If the node cannot host the replacement, the group continues without it.
            text = match self.change_members(&group.name, &edit, node.as_slice(), time_ms) {
                Ok((_, Some(more))) => format!("{text}; {more}"),
                Ok((_, None)) => text,
                Err(error) => format!("{text}; it gets no new replica on node {}: {error}", renewed.0),
            };
            group = self.known_group(id)?.clone();
        }
        Ok((CatalogReply::Group(group), Some(text)))
    }

    /// Records a recovery of the catalog itself. The most recently assigned IDs may have been lost with the
    /// log, yet still be in use, so a large block of IDs is skipped.
    fn note_own_recovery(&mut self, epoch: u64, survivors: &[Member]) -> Changed {
        if epoch <= self.epoch {
            return Ok((CatalogReply::Recovered { epoch: self.epoch }, None));
        }
        self.last_group = self.last_group.saturating_add(RECOVERY_NUMBERS_SKIPPED);
        self.last_replica = self.last_replica.saturating_add(RECOVERY_NUMBERS_SKIPPED);
        if self.level >= Level::RANGES {
            self.sharded.last_resharding = self.last_resharding().saturating_add(RECOVERY_NUMBERS_SKIPPED);
        }
        self.epoch = epoch;
        self.keep_own_survivors(survivors);
        let text = format!("the catalog is recovered in epoch {epoch}, with {}", members_text(survivors));
        Ok((CatalogReply::Recovered { epoch }, Some(text)))
    }

    /// Records a recovery from quorum loss. The membership in the group's own log is authoritative, and
    /// overrides any pending change.
    pub(super) fn note_recovery(&mut self, id: GroupId, epoch: u64, survivors: &[Member]) -> Changed {
        if id.is_catalog() {
            return self.note_own_recovery(epoch, survivors);
        }
        let group = self.known_group(id)?;
        if epoch <= group.epoch {
            return Ok((CatalogReply::Group(group.clone()), None));
        }
        let known = |survivor: &Member| {
            group.placed_members().any(|member| (member.replica, member.node) == (survivor.replica, survivor.node))
        };
        if survivors.is_empty() || !survivors.iter().all(known) {
            return Err(CatalogError::Malformed { cause: "a survivor is no member of its group".into() });
        }
        let lost = |member: &&Member| !survivors.iter().any(|survivor| survivor.replica == member.replica);
        let lost: Vec<String> = group.placed_members().filter(lost).map(|member| member.node.to_string()).collect();
        let mut group = group.clone();
        if self.level >= Level::RELEASE_0_4 && !group.placement.is_pinned {
            // The driver regrows the group. It adds no witnesses, so voters with data take the place of lost ones.
            let voters = group.desired_members().iter().filter(|member| member.role.votes()).count();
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
        let text = format!(
            "group {} is recovered in epoch {epoch}, with {}; lost are its replicas on {}",
            group.name,
            members_text(&group.members),
            lost.join(", ")
        );
        self.put_group(&group);
        Ok((CatalogReply::Group(group), Some(text)))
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
pub(super) fn check_voters(data: usize, witnesses: usize) -> Result<(), CatalogError> {
    if data == 0 {
        return Err(unfit("a group has at least one voter that holds data"));
    }
    if data + witnesses > GROUP_REPLICAS_MAX {
        let voters = data + witnesses;
        return Err(unfit(format!("a group has at most {GROUP_REPLICAS_MAX} voters, not {voters}")));
    }
    if witnesses >= data {
        return Err(unfit(format!(
            "a group has fewer witnesses than voters that hold data: not {witnesses} and {data}"
        )));
    }
    Ok(())
}

/// Returns the roles that result from applying `edit` to `before`.
fn edited(name: &GroupName, before: &Roles, edit: &MembersEdit) -> Result<Roles, CatalogError> {
    let mut after = Roles::new();
    match edit {
        MembersEdit::Full(all) => {
            for (node, role) in all {
                if after.insert(*node, *role).is_some() {
                    return Err(unfit(format!("node {node} is named twice")));
                }
            }
        }
        MembersEdit::Partial { add, remove, promote } => {
            let named = add.iter().map(|(node, _)| node).chain(remove).chain(promote);
            let mut seen = Vec::new();
            for node in named {
                if seen.contains(&node) {
                    return Err(unfit(format!("node {node} is named twice")));
                }
                seen.push(node);
            }
            after.clone_from(before);
            for (node, role) in add {
                match before.get(node) {
                    Some(held) if held != role => {
                        return Err(unfit(format!("node {node} holds a {held} already, and not a {role}")));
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
                    return Err(unfit(format!(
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
pub(super) fn members_text(members: &[Member]) -> String {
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
            let and = if text.is_empty() { "" } else { " and " };
            // Writing to a `String` cannot fail.
            let _ = write!(text, "{and}{plural} on {}", nodes.join(", "));
        }
    }
    text
}
