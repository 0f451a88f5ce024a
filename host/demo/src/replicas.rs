//! Fetches the status of a group's replica from each node, and waits for the replicas to converge.

use crate::queries::{self, NotedLeader};
use bytes::Bytes;
use futures::future::try_join_all;
use quorate_client::{Client, LeaderSeen, ReplicaRole, ReplicaState, ReplicaStatus};
use quorate_cluster::{ClusterError, wait};
use std::time::Duration;

/// How long replicas may take to catch up after the load has stopped.
const SETTLE_PATIENCE: Duration = Duration::from_secs(60);

/// How long to wait for a group to have a leader.
const LEADER_PATIENCE: Duration = Duration::from_secs(30);

/// The status of a replica, as reported by its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Replica {
    pub(crate) node: u64,
    pub(crate) runs: bool,
    pub(crate) leads: bool,
    pub(crate) term: u64,
    pub(crate) applied: u64,
    pub(crate) log_last: u64,
    pub(crate) digest: Bytes,
    pub(crate) leaders_seen: Vec<LeaderSeen>,
}

impl Replica {
    fn new(node: u64, status: ReplicaStatus) -> Self {
        Self {
            node,
            runs: status.state() == ReplicaState::Running,
            leads: status.role() == ReplicaRole::Leader,
            term: status.term,
            applied: status.applied,
            log_last: status.log_last,
            digest: status.digest,
            leaders_seen: status.leaders_seen,
        }
    }
}

/// Returns whether all replicas are running, have applied their whole log, and have the same index and
/// digest.
pub(crate) fn equal(replicas: &[Replica]) -> bool {
    let Some(one) = replicas.first() else { return false };
    !one.digest.is_empty()
        && replicas.iter().all(|other| {
            other.runs
                && other.applied == other.log_last
                && (other.applied, &other.digest) == (one.applied, &one.digest)
        })
}

/// The state of a group after the load has stopped.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settled {
    pub(crate) replicas: Vec<Replica>,
    /// The leader changes that the plugin recorded.
    pub(crate) leaders: Vec<NotedLeader>,
}

impl Settled {
    /// Returns whether the last leader that the plugin recorded is that of the current term.
    pub(crate) fn leader_is_noted(&self) -> bool {
        let term = self.replicas.iter().map(|replica| replica.term).max();
        term.is_some() && term == self.leaders.last().map(|leader| leader.term)
    }

    fn is(&self) -> bool {
        equal(&self.replicas) && self.leader_is_noted()
    }
}

/// Waits until the replicas are equal and the plugin has recorded the current leader. On a timeout, returns
/// the last observed state, so that the checks report the difference.
pub(crate) async fn settled(each: &[(u64, Client)], client: &Client, group: &str) -> Settled {
    let mut last = Settled::default();
    let waited = wait::until("the replicas are equal", SETTLE_PATIENCE, async || {
        last.replicas = asked(each, group).await?;
        last.leaders = queries::leaders(client, group).await.map_err(|error| error.to_string())?;
        if last.is() { Ok(()) } else { Err("the replicas differ".to_owned()) }
    });
    let _ = waited.await;
    last
}

/// Waits for the group to have a leader, and returns that replica.
pub(crate) async fn leader(each: &[(u64, Client)], group: &str) -> Result<Replica, ClusterError> {
    let what = format!("{group} has a leader");
    let leader = wait::until(&what, LEADER_PATIENCE, async || {
        let leading = asked(each, group).await?.into_iter().filter(|replica| replica.leads);
        // A deposed leader may not yet know about its successor.
        leading.max_by_key(|replica| replica.term).ok_or_else(|| "no replica is the leader".to_owned())
    });
    Ok(leader.await?)
}

async fn asked(each: &[(u64, Client)], group: &str) -> Result<Vec<Replica>, String> {
    let asked = each.iter().map(async |(node, client)| {
        let described =
            client.describe_group(group).await.map_err(|error| format!("node {node}: {}", error.message))?;
        let replica = described.replica.ok_or_else(|| format!("node {node} holds no replica"))?;
        Ok(Replica::new(*node, replica))
    });
    try_join_all(asked).await
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn replica(node: u64) -> Replica {
        Replica {
            node,
            runs: true,
            leads: node == 2,
            term: 4,
            applied: 70,
            log_last: 70,
            digest: Bytes::from_static(&[0xab; 16]),
            leaders_seen: vec![LeaderSeen { term: 2, node: 1 }, LeaderSeen { term: 4, node: 2 }],
        }
    }

    #[test]
    fn replicas_that_run_and_applied_the_same_are_equal() {
        let all = || vec![replica(1), replica(2), replica(3)];
        assert!(equal(&all()));
        assert!(!equal(&[]));
        let spoilt: [fn(&mut Replica); 4] = [
            |replica| replica.runs = false,
            |replica| replica.applied = 69,
            |replica| replica.log_last = 71,
            |replica| replica.digest = Bytes::from_static(&[0xac; 16]),
        ];
        for spoil in spoilt {
            for place in 0..3 {
                let mut replicas = all();
                spoil(&mut replicas[place]);
                assert!(!equal(&replicas), "{replicas:?}");
            }
        }
        let mut without = all();
        without.iter_mut().for_each(|replica| replica.digest.clear());
        assert!(!equal(&without), "empty digests cannot be compared");
    }

    #[test]
    fn the_leader_of_the_last_term_must_be_noted() {
        let noted = |term| NotedLeader { term, index: 9 };
        let settled = |leaders| Settled { replicas: vec![replica(1), replica(2)], leaders };
        assert!(settled(vec![noted(2), noted(4)]).leader_is_noted());
        assert!(!settled(vec![noted(2)]).leader_is_noted());
        assert!(!settled(Vec::new()).leader_is_noted());
        assert!(!Settled::default().leader_is_noted());
    }
}
