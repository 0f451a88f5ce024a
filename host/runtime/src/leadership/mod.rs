//! Manages group leadership: transfers on request or at shutdown, and leader priorities.

mod hand_over;
mod priorities;

use crate::{
    Deadline, NodeConfig, RequestError,
    catalog::Catalog,
    clock,
    cluster::Cluster,
    inbox::RaftInbox,
    replicas::{LocalReplica, Registry},
    requests::{Requests, Router},
    view::LeadershipTransferResult,
    waiters::{Waiter, Waiters},
};
use quorate_consensus::{Input, ReadMode, Refusal, Request};
use quorate_node::{control::member_facts, requests::Unanswered};
use quorate_placement::MemberFacts;
use quorate_types::{GroupId, GroupName, LeaderTransfer, Member, MemberRole, NodeId, ReplicaId};
use std::sync::{Arc, atomic::AtomicBool};
use tokio::{sync::oneshot, time::timeout};

/// The time limit for a leadership transfer, in election timeouts. Raft abandons a transfer after one
/// election timeout, and the request may first wait in the Raft inbox.
const TRANSFER_ELECTION_TIMEOUTS: u32 = 2;

/// Handles API requests for leadership transfers and leader priorities.
#[derive(Clone)]
pub struct Leadership {
    pub(crate) config: Arc<NodeConfig>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) router: Arc<Router>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) inbox: Arc<RaftInbox>,
    pub(crate) waiters: Arc<Waiters>,
    /// Whether this node is giving up its leaderships, so that the placement driver must not transfer any to
    /// it.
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
    ) -> Result<LeadershipTransferResult, RequestError> {
        let group = self.catalog.find_group_id(name, deadline).await?;
        let replica = self.router.leading_replica(group)?;
        self.cluster.reporter().record_manual_transfer(clock::monotonic(), group);
        self.transfer_from(&replica, name, to, deadline).await
    }

    /// Executes a leadership transfer that the placement driver planned, unless the group has had an election
    /// since.
    pub(crate) async fn transfer_for_driver(
        &self,
        transfer: LeaderTransfer,
    ) -> Result<LeadershipTransferResult, RequestError> {
        let replica = self.router.leading_replica(transfer.group)?;
        let name = &replica.shared.info.name;
        if replica.shared.raft_role().term != transfer.term {
            return Err(transfer_failed(name, "the transfer was planned in an earlier term"));
        }
        // Allow one more election timeout for the target to respond.
        let deadline = Deadline::after(self.config.election_timeout * (TRANSFER_ELECTION_TIMEOUTS + 1));
        self.transfer_from(&replica, name, Some(transfer.to), deadline).await
    }

    async fn transfer_from(
        &self,
        replica: &LocalReplica,
        name: &GroupName,
        to: Option<NodeId>,
        deadline: Deadline,
    ) -> Result<LeadershipTransferResult, RequestError> {
        let group = replica.shared.group;
        let leadership = replica.shared.raft_role();
        let from = self.cluster.node();
        if to == Some(from) {
            return Ok(LeadershipTransferResult { from, to: from, term: leadership.term });
        }
        let successor = self.find_successor(group, name, to, deadline).await?;
        let (reply, answer) = oneshot::channel();
        let registration = self.waiters.register(Waiter::Transfer(reply));
        self.inbox.push_feedback([Input::request(
            group,
            registration.request(),
            Request::TransferLeader { to: Some(successor.replica) },
        )]);
        let transfer_deadline = deadline.at_most(self.config.election_timeout * TRANSFER_ELECTION_TIMEOUTS);
        let answer = timeout(transfer_deadline.remaining(), answer).await;
        let observed = self.observed_transfer(group, replica, leadership.term);
        match (answer, observed) {
            (Ok(Ok(Ok(leader))), Some(observed)) => {
                Ok(LeadershipTransferResult { to: leader.node, ..observed })
            }
            // The request named no target, so any new leader counts as success.
            (_, Some(observed)) if to.is_none() => Ok(observed),
            (Ok(Ok(Err(Unanswered::Refused(Refusal::NotTransferred { cause })))), None) => {
                Err(transfer_failed(name, cause))
            }
            (_, Some(observed)) => {
                Err(transfer_failed(name, format!("node {} became the leader instead", observed.to)))
            }
            (Ok(Ok(Err(unanswered))), None) => Err(self.router.unanswered_error(group, 0, unanswered)),
            (Ok(Ok(Ok(_))), None) => Err(RequestError::Internal {
                detail: "this node is still the leader after the leadership transfer".to_owned(),
            }),
            (Ok(Err(_)), None) => Err(RequestError::ShuttingDown),
            (Err(_), None) => {
                let detail = format!(
                    "node {} did not become the leader within {:.1?}",
                    successor.node,
                    transfer_deadline.elapsed()
                );
                Err(transfer_failed(name, detail))
            }
        }
    }

    /// Chooses the transfer target. A leader that was just elected, or whose group has just woken, learns its
    /// followers' progress only from the next heartbeats, so this waits briefly for followers on reachable
    /// nodes.
    async fn find_successor(
        &self,
        group: GroupId,
        name: &GroupName,
        to: Option<NodeId>,
        deadline: Deadline,
    ) -> Result<Member, RequestError> {
        let wait_deadline = deadline.at_most(self.config.election_timeout);
        loop {
            let mut statuses = self.requests.statuses_of([group]).await?;
            let status =
                statuses.remove(&group).ok_or_else(|| transfer_failed(name, "the replica was closed"))?;
            let reachable = self.cluster.reachable();
            let expects_progress = status.progress.iter().any(|progress| {
                (!progress.recently_active || progress.is_apply_lagging)
                    && reachable.contains(&progress.member.node)
            });
            let members = member_facts(&status, &reachable, 0);
            let has_good_clock =
                |facts: &&MemberFacts| !self.cluster.clocks.borrow().is_wrong(facts.member.node);
            let with_good_clock: Vec<MemberFacts> = members.iter().filter(has_good_clock).copied().collect();
            // A node with a skewed wall clock is chosen only if no other can lead, or if the request names
            // it. In the latter case it leads only temporarily.
            let successor = choose_successor(name, status.replica, &with_good_clock, to)
                .or_else(|_| choose_successor(name, status.replica, &members, to));
            if successor.is_ok()
                || !expects_progress
                || wait_deadline.remaining() <= self.config.heartbeat_interval
            {
                return successor;
            }
            self.keep_awake(group);
            tokio::time::sleep(self.config.heartbeat_interval).await;
        }
    }

    /// Wakes the group with a read whose result is ignored. A hibernating leader does not learn its
    /// followers' progress.
    fn keep_awake(&self, group: GroupId) {
        let (request, mode) = (self.waiters.next_request_id(), ReadMode::Linearizable);
        self.inbox.push_feedback([Input::request(group, request, Request::Read(mode))]);
    }

    /// Returns the new leader, once this node knows that another node leads in a term after `term`.
    fn observed_transfer(
        &self,
        group: GroupId,
        replica: &LocalReplica,
        term: u64,
    ) -> Option<LeadershipTransferResult> {
        // The replica may have been reopened in the meantime.
        let leadership = self
            .registry
            .get(group)
            .map_or_else(|| replica.shared.raft_role(), |current| current.shared.raft_role());
        let leader = leadership
            .leader
            .filter(|leader| leadership.term > term && leader.node != self.cluster.node())?;
        Some(LeadershipTransferResult { from: self.cluster.node(), to: leader.node, term: leadership.term })
    }
}

fn transfer_failed(name: &GroupName, detail: impl Into<String>) -> RequestError {
    RequestError::TransferFailed { name: name.clone(), detail: detail.into() }
}

/// Returns the voter on node `to`, or the best candidate if no node is named.
fn choose_successor(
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
            let detail =
                format!("node {} is still applying the log and cannot serve requests yet", member.node);
            return Err(transfer_failed(name, detail));
        }
        Ok(member)
    };
    let Some(node) = to else {
        return quorate_placement::successor(leader, members)
            .ok_or_else(|| {
                let cause = match others.next() {
                    None => "the group has no other voter",
                    Some(_) => "no other eligible voter has responded recently",
                };
                transfer_failed(name, cause)
            })
            .and_then(ready);
    };
    if members.iter().any(|facts| facts.member.node == node && facts.member.role.is_witness()) {
        return Err(transfer_failed(name, format!("node {node} holds a witness, which never leads")));
    }
    let wanted = others.find(|facts| facts.member.node == node);
    let wanted = wanted.ok_or_else(|| RequestError::MemberNotFound {
        name: name.clone(),
        node,
        detail: "holds no voter",
    })?;
    if !wanted.is_live {
        return Err(transfer_failed(name, format!("node {node} has not responded recently")));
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
        let successor = choose_successor(&name, ReplicaId(1), &facts, to.map(NodeId));
        successor.map(|member| member.node.0).map_err(|error| error.reason().to_owned())
    }

    #[test]
    fn most_up_to_date_live_eligible_voter_is_chosen() {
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
    fn leadership_transfer_to_voter_that_lags_in_applying_is_refused() {
        let facts = [1, 2].map(|id| MemberFacts {
            member: Member { replica: ReplicaId(id), node: NodeId(id), role: MemberRole::Voter },
            is_live: true,
            matched: 9,
            is_caught_up: true,
            is_apply_lagging: id == 2,
            may_lead: true,
        });
        for to in [None, Some(NodeId(2))] {
            let refused = choose_successor(&"acme/a".parse().expect("a name"), ReplicaId(1), &facts, to)
                .expect_err("node 2 lags");
            assert!(refused.to_string().contains("node 2 is still applying"), "{refused}");
        }
    }
}
