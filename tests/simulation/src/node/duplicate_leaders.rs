//! Implements `Bug::WokenTwice`, in which a hibernating leader is woken twice. The original replica
//! continues, and a duplicate is loaded from the disk. The duplicate takes the leadership without a real
//! election.

use crate::{cluster::Simulation, disk::lock, planted::Bug};
use quorate_consensus::{
    Effect, GroupInput, Input, Now, RaftMessage, RaftMessageType, RaftState, RaftWorker,
};
use quorate_types::{GroupId, Member, NodeId};
use std::collections::BTreeSet;

/// The duplicate replicas on a node, and the Raft worker that runs them.
pub(crate) struct DuplicateReplicas {
    raft_worker: RaftWorker,
    groups: BTreeSet<GroupId>,
}

impl Simulation {
    /// Returns the hibernating groups that this node leads. The result is empty unless the bug is planted.
    pub(super) fn hibernating_leaders(&mut self, id: NodeId) -> Vec<GroupId> {
        if self.settings.bug != Some(Bug::WokenTwice) {
            return Vec::new();
        }
        let Some(running) = self.running(id) else { return Vec::new() };
        let led = running.replicas.iter().filter(|(_, local)| local.is_leader()).map(|(group, _)| *group);
        let hibernating = led
            .filter(|group| running.raft_workers.status(*group).is_some_and(|status| status.is_hibernating));
        hibernating.collect()
    }

    /// Passes the relevant inputs to the duplicate replicas, and returns their effects.
    pub(super) fn step_duplicates(&mut self, id: NodeId, now: Now, inbox: &[Input]) -> Vec<Effect> {
        let Some(duplicates) = self.running(id).and_then(|running| running.duplicates.as_mut()) else {
            return Vec::new();
        };
        let is_relevant = |input: &&Input| match input {
            Input::Tick => true,
            Input::Message(message) => duplicates.groups.contains(&GroupId(message.group)),
            Input::Group { group, event: GroupInput::Persisted { .. } } => duplicates.groups.contains(group),
            _ => false,
        };
        let mut inputs: Vec<Input> = inbox.iter().filter(is_relevant).cloned().collect();
        let mut effects = Vec::new();
        duplicates.raft_worker.step(now, &mut inputs, &mut effects);
        effects
    }

    /// Creates a duplicate replica for each group in `hibernating` that has woken.
    pub(super) fn create_duplicates(&mut self, id: NodeId, now: Now, hibernating: Vec<GroupId>) {
        for group in hibernating {
            let status = self.status(id, group).filter(|status| !status.is_hibernating);
            let log = self.node(id).disk.log(group).cloned();
            let (Some(status), Some(log)) = (status, log) else { continue };
            let config = self.plan.raft_worker(id, self.nodes[&id].incarnation);
            let Some(running) = self.running(id) else { return };
            if running.duplicates.is_none() {
                let Ok(raft_worker) = RaftWorker::new(config) else { return };
                running.duplicates = Some(DuplicateReplicas { raft_worker, groups: BTreeSet::new() });
            }
            let Some(duplicates) =
                running.duplicates.as_mut().filter(|duplicates| !duplicates.groups.contains(&group))
            else {
                continue;
            };
            duplicates.groups.insert(group);
            let applied = status.applied;
            let start = RaftState { applied, ..lock(&log).load(group, applied, None) };
            let term = start.hard_state.term.max(status.last.term);
            let others = status.configuration.members.iter().filter(|member| member.node != id);
            let voters: Vec<Member> = others.filter(|member| member.role.is_voting()).copied().collect();
            let forge_message = |from: &Member, kind: RaftMessageType, term: u64| {
                let mut message = RaftMessage {
                    group: group.0,
                    from_replica: from.replica.0,
                    to_replica: status.replica.0,
                    from_node: from.node.0,
                    to_node: id.0,
                    term,
                    epoch: status.configuration.epoch,
                    ..RaftMessage::default()
                };
                message.set_type(kind);
                Input::Message(message)
            };
            let mut inputs = vec![Input::Open(Box::new(start))];
            inputs
                .extend(voters.first().map(|voter| forge_message(voter, RaftMessageType::TimeoutNow, term)));
            let votes = voters
                .iter()
                .map(|voter| forge_message(voter, RaftMessageType::RequestVoteResponse, term + 1));
            inputs.extend(votes);
            let mut effects = Vec::new();
            duplicates.raft_worker.step(now, &mut inputs, &mut effects);
            for effect in effects {
                self.execute_raft_effect(id, effect);
            }
        }
    }
}
