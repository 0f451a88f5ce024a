//! Polls all nodes for the applied positions of their replicas. A poll also renews the log holds, which keep
//! unarchived entries from being compacted.

use super::{Capture, from_wire, to_wire, view::SourceGroup};
use crate::{
    BackupError,
    plan::follow::{Poll, Position, PositionReport},
};
use futures::future::join_all;
use quorate_client::{Client, ClientError};
use quorate_proto::{
    errors,
    v1::{FollowCursor, FollowGap, FollowRequest, FollowResponse, follow_response::Part},
};
use quorate_types::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::timeout;

/// The maximum number of cursors that the API accepts in one request.
const CURSORS_MAX: usize = 10_000;
/// How long an unresponsive node can delay the archiving of all groups.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

impl Capture {
    /// Returns one poll for each group, in order. A node that fails is omitted. Hibernating groups are not
    /// woken.
    pub(super) async fn poll(&self, groups: &[(&SourceGroup, Option<Position>)], holder: &str) -> Vec<Poll> {
        let mut requests: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (SourceGroup { history, replicas, .. }, cursor) in groups {
            for (&node, address) in replicas {
                let stored = cursor.map(|cursor| to_wire(history.epoch, cursor));
                let cursor = FollowCursor { group: history.group.0, stored, wants_entries: false };
                requests.entry((node, address.as_str())).or_default().push(cursor);
            }
        }
        let mut calls = Vec::new();
        for ((node, address), cursors) in requests {
            calls.push(async move { (node, poll_node(&self.client, address, &cursors, holder).await) });
        }
        let (mut responses, mut unresponsive) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
        for (node, result) in join_all(calls).await {
            match result {
                Ok(node_responses) => {
                    node_responses.into_iter().for_each(|response| {
                        responses.entry(response.group).or_default().push((node, response));
                    });
                }
                Err(error) => {
                    if !self.unresponsive.borrow().contains(&node) {
                        tracing::info!(%node, "cannot poll the node: {}", error.message);
                    }
                    unresponsive.insert(node);
                }
            }
        }
        self.unresponsive.send_replace(unresponsive);
        let polls = groups.iter().enumerate().map(|(index, (group, _))| {
            let mut responses = responses.remove(&group.history.group.0).unwrap_or_default();
            // Spreads the groups over equally suitable replicas.
            let first = index % responses.len().max(1);
            responses.rotate_left(first);
            build_poll(group.history.epoch, responses)
        });
        polls.collect()
    }
}

/// Returns one node's response for each cursor. No cursor may request entries.
pub(crate) async fn poll_node(
    client: &Client,
    address: &str,
    cursors: &[FollowCursor],
    holder: &str,
) -> Result<Vec<FollowResponse>, BackupError> {
    let mut responses = Vec::with_capacity(cursors.len());
    for cursors in cursors.chunks(CURSORS_MAX) {
        let request = FollowRequest { holder: holder.to_owned(), cursors: cursors.to_vec() };
        let mut stream = with_timeout(client.follow_logs_at(address, request)).await?;
        for _ in cursors {
            responses.extend(with_timeout(stream.next()).await?);
        }
    }
    Ok(responses)
}

fn build_poll(epoch: u64, responses: Vec<(NodeId, FollowResponse)>) -> Poll {
    let mut poll = Poll::new(epoch);
    for (node, FollowResponse { part, is_current, is_leader, uses_messages, .. }) in responses {
        poll.uses_messages |= uses_messages;
        match part {
            Some(Part::Applied(applied)) => {
                poll.add(PositionReport {
                    node,
                    epoch: applied.epoch,
                    applied: from_wire(&applied),
                    is_current,
                    is_leader,
                });
            }
            Some(Part::Gap(gap)) if is_permanent_gap(gap) => poll.add_gap(node),
            _ => {}
        }
    }
    poll
}

/// Whether `gap` means that the replica will never be able to serve the entries after the cursor.
pub(super) fn is_permanent_gap(gap: i32) -> bool {
    matches!(FollowGap::try_from(gap), Ok(FollowGap::Compacted | FollowGap::HistoryChanged))
}

async fn with_timeout<T>(call: impl Future<Output = Result<T, ClientError>>) -> Result<T, BackupError> {
    let timed_out = |_| {
        BackupError::new(
            errors::DEADLINE_EXCEEDED,
            format!("the node did not respond within {RESPONSE_TIMEOUT:?}"),
        )
    };
    Ok(timeout(RESPONSE_TIMEOUT, call).await.map_err(timed_out)??)
}
