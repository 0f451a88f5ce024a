//! Requests membership and priority changes, as an operator would.

use crate::{cluster::Simulation, control::ReplicaOperation, disk::lock, events::Event};
use quorate_catalog::{Change, MembersEdit};
use quorate_consensus::{Configuration, Input, RaftState, Request};
use quorate_types::{GroupId, Member, MemberRole, NodeId, ReplicaId};
use std::{collections::BTreeMap, time::Duration};

impl Simulation {
    /// Returns the group's newest committed configuration, or its members in the catalog if none has been
    /// committed.
    pub(super) fn configuration(&self, group: GroupId) -> Option<Configuration> {
        let committed = self.checks.configuration(group).cloned();
        committed.or_else(|| Some(Configuration::new(self.catalog().group(group)?.members.clone())))
    }

    /// Requests a random membership directly from Raft. New members may be on nodes that have no replica yet.
    pub(super) fn change_members_via_raft(&mut self, group: GroupId) {
        let Some(leader) = self.leader_of(group).filter(|_| !group.is_catalog()) else { return };
        let Some(current) = self.configuration(group).filter(|current| !current.is_joint()) else { return };
        let mut members = Vec::new();
        let promote_when_caught_up = self.random.disruptions.chance(600);
        for node in self.plan.node_ids() {
            let is_chosen = self.random.disruptions.chance(650);
            let votes = self.random.disruptions.chance(800);
            if !is_chosen {
                continue;
            }
            let as_witness = self.random.disruptions.chance(250);
            if let Some((replica, is_witness)) =
                self.find_or_create_replica(node, group, &current, as_witness)
            {
                // A new voter with an empty log could keep its group from committing the entries that the
                // voter needs to catch up.
                let may_vote = promote_when_caught_up || current.member(replica).is_some();
                let role = match (votes && may_vote, is_witness) {
                    (true, false) => MemberRole::Voter,
                    (false, false) => MemberRole::Learner,
                    (true, true) => MemberRole::Witness,
                    (false, true) => MemberRole::WitnessLearner,
                };
                members.push(Member { replica, node, role });
            }
        }
        self.coverage.member_changes += 1;
        let request = self.register_request(leader);
        let change = Input::request(
            group,
            request,
            Request::ChangeMembers { members, promote_when_caught_up, replacing: None },
        );
        self.notify_raft(leader, [change]);
    }

    /// Returns the node's replica of the group and whether it is a witness. Creates a joining replica if the
    /// node has none.
    fn find_or_create_replica(
        &mut self,
        id: NodeId,
        group: GroupId,
        current: &Configuration,
        as_witness: bool,
    ) -> Option<(ReplicaId, bool)> {
        let next_replica_id = self.last_replica_id + 1;
        let node = self.node(id);
        let running = node.running.as_ref()?;
        // A node cannot open a replica of a group that is not in its copy of the catalog.
        running.catalog.state().group(group)?;
        if let Some(log) = node.disk.log(group) {
            let log = lock(log);
            // The replica of a former member is about to be destroyed, so it cannot be reused.
            let is_new = log.last().index == 0;
            return (is_new || current.member(log.replica).is_some())
                .then_some((log.replica, log.is_witness));
        }
        if running.busy_groups.contains(&group) {
            return None;
        }
        // The node is about to create this member's replica itself.
        if current.members.iter().any(|member| member.node == id) {
            return None;
        }
        let replica = ReplicaId(next_replica_id);
        let joining = RaftState::joining(group, replica);
        if !node.disk.create(&RaftState { is_witness: as_witness, ..joining }) {
            return None;
        }
        self.last_replica_id = next_replica_id;
        let catalog = self.node_catalog(id);
        if let Some(record) = catalog.group(group) {
            self.schedule_replica_operation(id, record.clone(), replica, ReplicaOperation::Open(None));
        }
        Some((replica, as_witness))
    }

    /// Requests random members for a group, or random voters for the catalog, through the catalog. The
    /// controller on the leader's node carries out the change.
    pub(super) fn change_members_via_catalog(&mut self, group: GroupId) {
        let catalog = self.catalog();
        if group.is_catalog() {
            if self.quorum_loss.is_some() {
                return;
            }
            let nodes: Vec<NodeId> = catalog.nodes().map(|node| node.id).collect();
            let voters: Vec<NodeId> =
                nodes.into_iter().filter(|_| self.random.disruptions.chance(750)).collect();
            let changes = catalog.catalog_members().changes;
            self.coverage.catalog_voter_changes += 1;
            return self.change_catalog(Change::ChangeCatalogVoters { voters, changes });
        }
        let Some(group) = catalog.group(group).filter(|_| !self.has_broken_replica(group)) else { return };
        let mut all = Vec::new();
        for node in self.plan.node_ids() {
            let (is_chosen, votes) =
                (self.random.disruptions.chance(700), self.random.disruptions.chance(800));
            let as_witness = self.random.disruptions.chance(200);
            let existing = group.placed_members().find(|member| member.node == node);
            let is_witness = existing.map_or(as_witness, |member| member.role.is_witness());
            let role = match (is_witness, votes) {
                (true, _) => MemberRole::Witness,
                (false, true) => MemberRole::Voter,
                (false, false) => MemberRole::Learner,
            };
            if is_chosen && !catalog.was_removed(node) {
                all.push((node, role));
            }
        }
        self.coverage.member_changes += 1;
        let edit = match (all.as_slice(), self.random.disruptions.chance(300)) {
            ([first, ..], true) if group.replica_on(first.0).is_none() => {
                MembersEdit::Partial { add: vec![*first], remove: Vec::new(), promote: Vec::new() }
            }
            ([(first, _), ..], true) => {
                MembersEdit::Partial { add: Vec::new(), remove: vec![*first], promote: Vec::new() }
            }
            _ => MembersEdit::Full(all),
        };
        self.change_catalog(Change::ChangeMembers { name: group.name.clone(), edit });
        if self.random.disruptions.chance(400) {
            let after = Duration::from_millis(self.random.disruptions.between(20, 800));
            self.schedule(after, Event::BreakReplicaDuringChange { group: group.id });
        }
    }

    /// Resets every priority of 0 to the default. A membership change cannot finish if none of the new voters
    /// is allowed to lead.
    pub(crate) fn reset_zero_priorities(&mut self, group: GroupId, leader: NodeId) {
        let Some(current) = self.configuration(group).filter(|current| !current.is_joint()) else { return };
        let ineligible = current.priorities.iter().filter(|(_, priority)| **priority == 0);
        let priorities: BTreeMap<ReplicaId, u32> =
            ineligible.map(|(replica, _)| (*replica, Configuration::DEFAULT_PRIORITY)).collect();
        if !priorities.is_empty() {
            let request = self.register_request(leader);
            self.notify_raft(leader, [Input::request(group, request, Request::ChangePriorities(priorities))]);
        }
    }

    /// Assigns random leader priorities to some members of the group.
    pub(crate) fn change_priorities(&mut self, group: GroupId) {
        let Some(leader) = self.leader_of(group) else { return };
        let Some(current) = self.configuration(group).filter(|current| !current.members.is_empty()) else {
            return;
        };
        let mut priorities = BTreeMap::new();
        for member in &current.members {
            if self.random.disruptions.chance(500) {
                let priority = self.random.disruptions.pick(&[0, 1, 50, 100, 200]).unwrap_or(0);
                priorities.insert(member.replica, priority);
            }
        }
        self.coverage.priority_changes += 1;
        let request = self.register_request(leader);
        self.notify_raft(leader, [Input::request(group, request, Request::ChangePriorities(priorities))]);
    }

    /// Returns whether a majority of the voters has durably committed the configuration `current`. Until
    /// then, the vote of a removed replica may still be needed.
    fn is_committed_on_majority(&self, group: GroupId, current: &Configuration) -> bool {
        let voters: Vec<_> = current.members.iter().filter(|member| member.role.is_voting()).collect();
        let has_committed = |member: &&&Member| self.has_committed_configuration(member, group, current);
        voters.iter().filter(has_committed).count() > voters.len() / 2
    }

    /// Destroys replicas that are no longer members of their groups.
    pub(crate) fn destroy_removed_replicas(&mut self) {
        let groups: Vec<GroupId> = self.catalog().groups().map(|group| group.id).collect();
        for group in groups {
            let Some(current) = self.configuration(group).filter(|current| !current.is_joint()) else {
                continue;
            };
            if !self.is_committed_on_majority(group, &current) {
                continue;
            }
            for id in self.plan.node_ids() {
                let Some(log) = self.node(id).disk.log(group) else { continue };
                let (replica, is_new) = {
                    let log = lock(log);
                    (log.replica, log.last().index == 0)
                };
                // A joining replica is not in any configuration yet, and must not be destroyed.
                if !is_new && current.member(replica).is_none() && self.random.actions.chance(300) {
                    self.remove_replica(id, group, replica);
                }
            }
        }
    }
}
