//! Manages group leadership: transfers on request or at shutdown, and leader priorities.

mod hand_over;
mod priorities;

use crate::{
    Deadline, NodeConfig, RequestError,
    catalog::Catalog,
    clock,
    cluster::Cluster,
    inbox::ShardInbox,
    replicas::{LocalReplica, Registry},
    requests::{Requests, Router},
    view::LeadershipMoved,
    waiters::{Waiter, Waiters},
};
use quorate_consensus::{Input, ReadMode, Refusal, Request};
use quorate_node::{control::member_facts, requests::Unanswered};
use quorate_placement::MemberFacts;
use quorate_types::{GroupId, GroupName, LeaderTransfer, Member, MemberRole, NodeId, ReplicaId};
use std::sync::{Arc, atomic::AtomicBool};
use tokio::{sync::oneshot, time::timeout};

/// The time limit for a transfer, in election timeouts. Raft abandons a transfer after one, and the request
/// may first wait in the Raft inbox.
const ELECTIONS_MAX: u32 = 2;

/// Handles API requests for leadership transfers and leader priorities.
#[derive(Clone)]
pub struct Leadership {
    pub(crate) config: Arc<NodeConfig>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) router: Arc<Router>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) inbox: Arc<ShardInbox>,
    pub(crate) waiters: Arc<Waiters>,
    /// Whether the placement driver must keep leaders away from this node.
    pub(crate) is_yielding: Arc<AtomicBool>,
}

impl Leadership {
    /// Transfers a group's leadership to another node, and returns once that node leads. Must be called on
    /// the group's leader.
    ///
    /// # Errors
    /// If this node does not lead the group, or the transfer fails.
    pub async fn transfer(
        &self,
        name: &GroupName,
        to: Option<NodeId>,
        deadline: Deadline,
    ) -> Result<LeadershipMoved, RequestError> {
        let group = self.catalog.find_any(name, deadline).await?;
        let replica = self.router.leading_replica(group)?;
        self.cluster.reporter().note_manual_transfer(clock::monotonic(), group);
        self.transfer_from(&replica, name, to, deadline).await
    }

    /// Executes a transfer of the placement driver, unless the group has had an election since it was planned.
    pub(crate) async fn transfer_for_driver(
        &self,
        transfer: LeaderTransfer,
    ) -> Result<LeadershipMoved, RequestError> {
        let replica = self.router.leading_replica(transfer.group)?;
        let name = &replica.shared.info.name;
        if replica.shared.lead().term != transfer.term {
            return Err(still_leads(name, "the transfer was planned in an earlier term"));
        }
        // Allow one more election timeout for the target to respond.
        let deadline = Deadline::after(self.config.election_timeout * (ELECTIONS_MAX + 1));
        self.transfer_from(&replica, name, Some(transfer.to), deadline).await
    }

    async fn transfer_from(
        &self,
        replica: &LocalReplica,
        name: &GroupName,
        to: Option<NodeId>,
        deadline: Deadline,
    ) -> Result<LeadershipMoved, RequestError> {
        let group = replica.shared.group;
        let lead = replica.shared.lead();
        let from = self.cluster.node();
        if to == Some(from) {
            return Ok(LeadershipMoved { from, to: from, term: lead.term });
        }
        let successor = self.successor(group, name, to, deadline).await?;
        let (reply, answer) = oneshot::channel();
        let waiting = self.waiters.wait(Waiter::Transfer(reply));
        self.inbox.feedback([Input::request(
            group,
            waiting.request(),
            Request::TransferLeader { to: Some(successor.replica) },
        )]);
        let taken_over = deadline.at_most(self.config.election_timeout * ELECTIONS_MAX);
        let answer = timeout(taken_over.remaining(), answer).await;
        let moved = self.moved(group, replica, lead.term);
        match (answer, moved) {
            (Ok(Ok(Ok(leader))), Some(moved)) => Ok(LeadershipMoved { to: leader.node, ..moved }),
            // The request named no target, so any new leader counts as success.
            (_, Some(moved)) if to.is_none() => Ok(moved),
            (Ok(Ok(Err(Unanswered::Refused(Refusal::NotTransferred { cause })))), None) => {
                Err(still_leads(name, cause))
            }
            (_, Some(moved)) => {
                Err(still_leads(name, format!("node {} became the leader instead", moved.to)))
            }
            (Ok(Ok(Err(unanswered))), None) => Err(self.router.unanswered(group, 0, unanswered)),
            (Ok(Ok(Ok(_))), None) => Err(RequestError::Internal {
                why: "this node is still the leader after the leadership transfer".to_owned(),
            }),
            (Ok(Err(_)), None) => Err(RequestError::ShuttingDown),
            (Err(_), None) => {
                let why = format!(
                    "node {} did not become the leader within {:.1?}",
                    successor.node,
                    taken_over.waited()
                );
                Err(still_leads(name, why))
            }
        }
    }

    /// Chooses the transfer target. A leader that was just elected, or whose group has just woken, learns its
    /// followers' progress only from the next heartbeats, so this waits briefly for followers on reachable
    /// nodes.
    async fn successor(
        &self,
        group: GroupId,
        name: &GroupName,
        to: Option<NodeId>,
        deadline: Deadline,
    ) -> Result<Member, RequestError> {
        let patience = deadline.at_most(self.config.election_timeout);
        loop {
            let mut statuses = self.requests.statuses_of([group]).await?;
            let status =
                statuses.remove(&group).ok_or_else(|| still_leads(name, "the replica was closed"))?;
            let reachable = self.cluster.reachable();
            let will_be_heard = status.progress.iter().any(|progress| {
                (!progress.recently_active || progress.is_apply_lagging)
                    && reachable.contains(&progress.member.node)
            });
            let members = member_facts(&status, &reachable, 0);
            let is_right = |facts: &&MemberFacts| !self.cluster.clocks.borrow().is_wrong(facts.member.node);
            let right: Vec<MemberFacts> = members.iter().filter(is_right).copied().collect();
            // A node with a skewed wall clock is chosen only if no other can lead, or if the request names
            // it. In the latter case it leads only temporarily.
            let successor = successor(name, status.replica, &right, to)
                .or_else(|_| successor(name, status.replica, &members, to));
            if successor.is_ok() || !will_be_heard || patience.remaining() <= self.config.heartbeat_interval {
                return successor;
            }
            self.keep_awake(group);
            tokio::time::sleep(self.config.heartbeat_interval).await;
        }
    }

    /// Wakes the group with a read whose result is ignored. A hibernating leader does not learn its
    /// followers' progress.
    fn keep_awake(&self, group: GroupId) {
        let (request, mode) = (self.waiters.number(), ReadMode::Linearizable);
        self.inbox.feedback([Input::request(group, request, Request::Read(mode))]);
    }

    /// Returns the new leader, once this node knows that another node leads in a term after `term`.
    fn moved(&self, group: GroupId, replica: &LocalReplica, term: u64) -> Option<LeadershipMoved> {
        // The replica may have been reopened in the meantime.
        let lead = self.registry.get(group).map_or_else(|| replica.shared.lead(), |now| now.shared.lead());
        let leader = lead.leader.filter(|leader| lead.term > term && leader.node != self.cluster.node())?;
        Some(LeadershipMoved { from: self.cluster.node(), to: leader.node, term: lead.term })
    }
}

fn still_leads(name: &GroupName, why: impl Into<String>) -> RequestError {
    RequestError::TransferFailed { name: name.clone(), why: why.into() }
}

/// Returns the voter on node `to`, or the best candidate if no node is named.
fn successor(
    name: &GroupName,
    leader: ReplicaId,
    members: &[MemberFacts],
    to: Option<NodeId>,
) -> Result<Member, RequestError> {
    let mut others = members
        .iter()
        .filter(|facts| facts.member.replica != leader && facts.member.role == MemberRole::Voter);
    let ready = |member: Member| {
        if members.iter().any(|facts| facts.member == member && facts.is_apply_lagging) {
            let why = format!("node {} is still applying the log and cannot serve requests yet", member.node);
            return Err(still_leads(name, why));
        }
        Ok(member)
    };
    let Some(node) = to else {
        return quorate_placement::successor(leader, members)
            .ok_or_else(|| {
                let none = match others.next() {
                    None => "the group has no other voter",
                    Some(_) => "no other eligible voter has responded recently",
                };
                still_leads(name, none)
            })
            .and_then(ready);
    };
    if members.iter().any(|facts| facts.member.node == node && facts.member.role.is_witness()) {
        return Err(still_leads(name, format!("node {node} holds a witness, which never leads")));
    }
    let wanted = others.find(|facts| facts.member.node == node);
    let wanted = wanted.ok_or_else(|| RequestError::MemberNotFound {
        name: name.clone(),
        node,
        why: "holds no voter",
    })?;
    if !wanted.is_live {
        return Err(still_leads(name, format!("node {node} has not responded recently")));
    }
    ready(wanted.member)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the node of the chosen successor, or the error's reason. Replica n is on node n, and replica 1
    /// leads. Each member is `(role, matched, is_live, may_lead)`.
    fn chosen(members: &[(MemberRole, u64, bool, bool)], to: Option<u64>) -> Result<u64, String> {
        let facts = (1..).zip(members).map(|(number, (role, matched, is_live, may_lead))| MemberFacts {
            member: Member { replica: ReplicaId(number), node: NodeId(number), role: *role },
            is_live: *is_live,
            matched: *matched,
            is_caught_up: true,
            is_apply_lagging: false,
            may_lead: *may_lead,
        });
        let (name, facts) = ("acme/a".parse().expect("a name"), facts.collect::<Vec<_>>());
        let successor = successor(&name, ReplicaId(1), &facts, to.map(NodeId));
        successor.map(|member| member.node.0).map_err(|error| error.reason().to_owned())
    }

    #[test]
    fn the_voter_that_lives_and_may_lead_and_has_come_furthest_follows() {
        use MemberRole::{Learner, Voter};
        let members = [
            (Voter, 9, true, true),
            (Voter, 5, true, true),
            (Voter, 7, true, true),
            (Voter, 9, false, true),
            (Learner, 9, true, true),
            (Voter, 9, true, false),
        ];
        assert_eq!(chosen(&members, None), Ok(3));
        assert_eq!(chosen(&members, Some(2)), Ok(2));
        assert_eq!(chosen(&members, Some(4)), Err("TRANSFER_FAILED".to_owned()), "node 4 is not live");
        assert_eq!(chosen(&members, Some(5)), Err("MEMBER_NOT_FOUND".to_owned()), "learners do not lead");
        assert_eq!(chosen(&members, Some(7)), Err("MEMBER_NOT_FOUND".to_owned()));
        assert_eq!(chosen(&members[..1], None), Err("TRANSFER_FAILED".to_owned()), "there is no other voter");
    }

    #[test]
    fn a_transfer_to_a_voter_that_is_still_applying_is_refused() {
        let facts = [1, 2].map(|id| MemberFacts {
            member: Member { replica: ReplicaId(id), node: NodeId(id), role: MemberRole::Voter },
            is_live: true,
            matched: 9,
            is_caught_up: true,
            is_apply_lagging: id == 2,
            may_lead: true,
        });
        for to in [None, Some(NodeId(2))] {
            let refused = successor(&"acme/a".parse().expect("a name"), ReplicaId(1), &facts, to)
                .expect_err("node 2 lags");
            assert!(refused.to_string().contains("node 2 is still applying"), "{refused}");
        }
    }
}
