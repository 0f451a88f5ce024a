//! Creates groups, and maintains the mapping from names to groups.

use super::{
    CatalogState,
    apply::{ChangeResult, check_capacity, next_id},
    lookup::check_not_range,
    members::{check_voters, invalid_membership},
    placement::invalid_placement,
};
use crate::{CatalogError, CatalogReply, Group, NewGroup, Node, Phase, catalog_group, limits::GROUPS_MAX};
use quorate_types::{
    ExecutionVersion, GroupId, GroupName, GroupPlacement, Member, MemberRole, NodeId, ReplicaId,
};

impl CatalogState {
    pub(super) fn create_group(&mut self, new: &NewGroup, time_ms: u64) -> ChangeResult {
        self.check_name_is_free(&new.name)?;
        let group = self.build_group(new, Some(0), time_ms)?;
        self.add_group(&group);
        let evicted = self.evict_for_group_quota(new.name.tenant(), time_ms);
        let audit_text =
            format!("group {} created as number {}, running {}{evicted}", new.name, group.id, new.plugin);
        Ok((CatalogReply::Group(group), Some(audit_text)))
    }

    pub(super) fn check_name_is_free(&self, name: &GroupName) -> Result<(), CatalogError> {
        let existing = self.record_named(name).map(|group| group.id);
        match existing.or_else(|| (*name == catalog_group().name).then_some(GroupId::CATALOG)) {
            Some(id) => Err(CatalogError::NameTaken { name: name.clone(), id }),
            None => Ok(()),
        }
    }

    /// Validates a new group, and returns its record without storing it. `replaced` is the number of groups
    /// that it replaces in its tenant's quota; `None` exempts it from the quotas.
    pub(super) fn build_group(
        &self,
        new: &NewGroup,
        replaced: Option<usize>,
        time_ms: u64,
    ) -> Result<Group, CatalogError> {
        let NewGroup { name, nodes, witnesses, limits, .. } = new;
        if name.detached_id().is_some() {
            return Err(CatalogError::Malformed {
                cause: "the name of a new group must not contain '~'".into(),
            });
        }
        check_not_range(name)?;
        let published = self.require_plugin(&new.plugin)?;
        limits.validate_for(published.kind, self.level)?;
        // Ignore the placement preferences until placement is enabled: earlier releases ignore them, and all
        // replicas must reach the same state.
        let placement =
            if self.is_placement_enabled() { new.placement.clone() } else { GroupPlacement::default() };
        placement.validate().map_err(invalid_placement)?;
        check_capacity("groups", self.groups.len(), GROUPS_MAX)?;
        replaced.map_or(Ok(()), |replaced| self.check_group_quotas(name, limits, replaced))?;
        check_voters(nodes.len(), witnesses.len())?;
        let engine_fingerprint = self.check_data_nodes(nodes, new.execution)?;
        self.check_witnesses(nodes, witnesses)?;

        let id = GroupId(next_id(self.last_group_id, "groups")?);
        let mut last_replica = self.last_replica_id;
        let mut members = Vec::with_capacity(nodes.len() + witnesses.len());
        let voters = nodes.iter().map(|node| (*node, MemberRole::Voter));
        for (node, role) in voters.chain(witnesses.iter().map(|node| (*node, MemberRole::Witness))) {
            last_replica = next_id(last_replica, "replicas")?;
            members.push(Member { replica: ReplicaId(last_replica), node, role });
        }
        Ok(Group {
            id,
            name: name.clone(),
            // Clone the published reference, so that all groups that run the plugin share its strings.
            plugin: published.reference.clone(),
            digest: published.digest,
            kind: published.kind,
            engine_fingerprint,
            initial_members: members.clone(),
            members,
            membership_changes: 0,
            pending_change: None,
            epoch: 0,
            initial_plugin: published.digest,
            upgrades_requested: 0,
            upgrades: Vec::new(),
            freeze_after_traps: new.freeze_after_traps,
            alarms: Vec::new(),
            execution: new.execution,
            limits: limits.clone(),
            initial_settings: None,
            checkpoints: new.checkpoints,
            created_ms: time_ms,
            phase: Phase::Active,
            origin: None,
            placement,
            moved_ms: 0,
            range: None,
        })
    }

    pub(super) fn add_group(&mut self, group: &Group) {
        assert!(self.group(group.id).is_none(), "group ID {} is already in use", group.id);
        self.last_group_id = group.id.0;
        self.last_replica_id =
            group.members.iter().map(|member| member.replica.0).fold(self.last_replica_id, u64::max);
        self.put_group(group);
        self.bind_name(group);
    }

    /// Moves a group and its ranges to another phase, and renames them accordingly.
    pub(super) fn enter_phase(&mut self, mut group: Group, phase: Phase) -> Group {
        for range in self.ranges_of(&group) {
            self.enter_phase(range, phase.clone());
        }
        self.names.remove_mut(&group.name);
        group.name = if phase == Phase::Active { group.name.base() } else { group.name.detached(group.id) };
        group.phase = phase;
        self.put_group(&group);
        self.bind_name(&group);
        group
    }

    pub(super) fn bind_name(&mut self, group: &Group) {
        if !group.is_sharded() {
            self.names.insert_mut(group.name.clone(), group.id);
        }
        if group.phase == Phase::Active
            && let Some(mut deleted) = self.undeletable_group(&group.name).cloned()
            && let Phase::Deleted { is_superseded, .. } = &mut deleted.phase
        {
            *is_superseded = true;
            self.put_group(&deleted);
        }
    }

    /// Returns the deleted groups and unfinished imports that have this base name.
    pub(super) fn detached_named(&self, name: &GroupName) -> impl Iterator<Item = &Group> + use<'_> {
        let (base, first) = (name.base(), name.detached(GroupId(0)));
        let has_name = move |group: &&Group| group.name.base() == base;
        let unsharded = self.names.range(first.clone()..).filter_map(|(_, id)| self.group(*id));
        let sharded = self.sharded.by_name.range(first..).map(|(_, sharded)| &sharded.record);
        unsharded.take_while(has_name.clone()).chain(sharded.take_while(has_name))
    }

    /// Checks that these nodes can host a group's data replicas on this execution version, and returns the
    /// first node's engine fingerprint.
    fn check_data_nodes(
        &self,
        nodes: &[NodeId],
        execution: ExecutionVersion,
    ) -> Result<String, CatalogError> {
        let mut first: Option<&Node> = None;
        for (index, id) in nodes.iter().enumerate() {
            let node = self.require_active_node(*id)?;
            if nodes[..index].contains(id) {
                return Err(invalid_membership(format!("node {id} is named twice")));
            }
            let first = *first.get_or_insert(node);
            if execution.depends_on_engine() && node.engine_fingerprint != first.engine_fingerprint {
                let cause = format!(
                    "nodes {} and {id} run different engines ({} and {}), on which a plugin may behave \
                    differently",
                    first.id, first.engine_fingerprint, node.engine_fingerprint
                );
                return Err(invalid_membership(cause));
            }
        }
        first
            .map(|node| node.engine_fingerprint.clone())
            .ok_or_else(|| invalid_membership("a group has at least one replica"))
    }

    /// Checks the witness nodes of a new group whose data replicas are on `nodes`. Witnesses run no plugin,
    /// so their engine does not matter.
    fn check_witnesses(&self, nodes: &[NodeId], witnesses: &[NodeId]) -> Result<(), CatalogError> {
        for (index, id) in witnesses.iter().enumerate() {
            self.require_active_node(*id)?;
            if nodes.contains(id) || witnesses[..index].contains(id) {
                return Err(invalid_membership(format!("node {id} is named twice")));
            }
        }
        Ok(())
    }
}
