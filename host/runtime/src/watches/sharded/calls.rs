//! Sends a request to an available replica of a range, on this node or another, with retries.

use super::wire;
use crate::{
    Deadline, RequestError,
    watches::{Watches, watch_ended},
};
use futures::{StreamExt, stream};
use quorate_node::watching::RangeSet;
use quorate_proto::peer::v1::{EventsFailure, EventsRequest, events_reply::Reply, events_request::Request};
use quorate_transport::EventsReplies;
use quorate_types::{Backoff, GroupId, NodeId};
use std::time::Duration;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_stream::wrappers::WatchStream;

/// The timeout for one replica's first reply.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
/// The bounds of the backoff between attempts.
const RETRY_BACKOFF_MIN: Duration = Duration::from_millis(2);
const RETRY_BACKOFF_MAX: Duration = Duration::from_millis(200);

impl Watches {
    /// The ranges of a sharded group in this node's catalog.
    pub(super) fn range_set(&self, group: GroupId) -> Result<RangeSet, RequestError> {
        let catalog = self.requests.router.cluster.catalog_state();
        let sharded = catalog.sharded(group).filter(|sharded| !sharded.record.phase.is_deleted());
        sharded.map(|sharded| RangeSet::from(&**sharded)).ok_or_else(|| watch_ended(group))
    }

    /// Reads the ranges of a sharded group linearizably.
    pub(super) async fn current_ranges(
        &self,
        group: GroupId,
        deadline: Deadline,
    ) -> Result<RangeSet, RequestError> {
        self.requests.barrier(GroupId::CATALOG, deadline).await?;
        self.range_set(group)
    }

    /// Sends an idempotent request to the range's replicas until one accepts it, and then a request for the
    /// next page whenever the merge sends a round number on `rounds`. Returns the first reply and a stream of
    /// the later ones, or `None` if the range has been deleted.
    pub(super) async fn call_range(
        &self,
        range: GroupId,
        request: Request,
        rounds: Option<&watch::Sender<u64>>,
        deadline: Deadline,
    ) -> Result<Option<(Reply, EventsReplies)>, RequestError> {
        let (mut backoff, mut leader, mut attempt_index) =
            (Backoff::new(RETRY_BACKOFF_MIN, RETRY_BACKOFF_MAX), None, 0);
        loop {
            let Some(candidate) = self.pick_node(range, attempt_index) else { return Ok(None) };
            let (node, attempt_timeout) =
                (leader.unwrap_or(candidate), deadline.remaining().min(ATTEMPT_TIMEOUT));
            let timeout_ms = u64::try_from(attempt_timeout.as_millis()).unwrap_or(u64::MAX);
            let first = EventsRequest { range: range.0, timeout_ms, request: Some(request.clone()) };
            let failure = match timeout(attempt_timeout, self.call_node(node, first, rounds)).await {
                Ok(Some((Reply::Failure(failure), _))) => failure,
                Ok(Some(replies)) => return Ok(Some(replies)),
                Ok(None) | Err(_) => {
                    EventsFailure { message: format!("node {node} did not respond"), ..Default::default() }
                }
            };
            if let Some(error) = wire::final_error(&failure) {
                return Err(error);
            }
            if deadline.remaining() <= RETRY_BACKOFF_MAX {
                let detail = format!("no replica of this range is available: {}", failure.message);
                return Err(RequestError::GroupNotReady { group: range, detail });
            }
            // Following one redirect at a time keeps stale ones from forming a cycle.
            leader = (leader.is_none() && failure.leader != 0).then_some(NodeId(failure.leader));
            if leader.is_none() {
                attempt_index += 1;
                sleep(backoff.next_delay()).await;
            }
        }
    }

    /// Picks the node for an attempt, round-robin among the range's data replicas: this node first, and
    /// unreachable nodes last.
    fn pick_node(&self, range: GroupId, attempt_index: usize) -> Option<NodeId> {
        let cluster = &self.requests.router.cluster;
        let catalog = cluster.catalog_state();
        let members = catalog.group(range)?.members.iter().filter(|member| !member.role.is_witness());
        let mut nodes: Vec<NodeId> = members.map(|member| member.node).collect();
        nodes.sort_by_cached_key(|node| (*node != cluster.node(), !cluster.is_reachable(*node)));
        nodes.get(attempt_index.checked_rem(nodes.len())?).copied()
    }

    async fn call_node(
        &self,
        node: NodeId,
        first: EventsRequest,
        rounds: Option<&watch::Sender<u64>>,
    ) -> Option<(Reply, EventsReplies)> {
        let reads =
            stream::iter(rounds.map(|rounds| WatchStream::from_changes(rounds.subscribe()))).flatten();
        let read = |round| EventsRequest { request: Some(Request::ReadRound(round)), ..Default::default() };
        let requests = stream::iter([first]).chain(reads.map(read)).boxed();
        let cluster = &self.requests.router.cluster;
        let mut replies = if node == cluster.node() {
            self.serve(requests)
        } else {
            cluster.peers.open_event_stream(node, requests).await.ok()?
        };
        Some((replies.next().await?.reply?, replies))
    }
}
