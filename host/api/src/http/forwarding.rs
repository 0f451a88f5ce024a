//! Forwards HTTP requests to the group's leader on behalf of the caller, and retries them where that is safe.

use super::{HttpApi, caller::HttpCaller, error::HttpError, raw::Callee};
use crate::{ApiError, api::Api, auth::FORWARDED_CLIENT_KEY};
use bytes::Bytes;
use quorate_client::never_processed;
use quorate_proto::reason;
use quorate_tls::{Certificates, Connector};
use quorate_types::{Backoff, NodeId};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tonic::{
    Request, Status,
    codegen::http::uri::PathAndQuery,
    metadata::MetadataValue,
    transport::{Channel, Endpoint, Error},
};
use tonic_types::StatusExt;

/// The timeout for connecting to another node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The interval of keep-alive pings on an idle connection. `KEEP_ALIVE_TIMEOUT` limits the wait for each
/// reply. A machine that dies does not close its connections, so without pings a forwarded watch would hang
/// forever.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// The bounds of the backoff before a retry.
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_millis(400);
/// No further attempt is made if less than this time remains.
const ATTEMPT_TIME_MIN: Duration = Duration::from_millis(50);
/// The maximum number of cached connections to other nodes.
const CHANNELS_MAX: usize = 64;

/// Whether a call may be retried when its outcome is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RetryPolicy {
    /// Repeating the call is harmless, and it does not matter whether an earlier attempt took effect.
    Idempotent,
    /// The call is a command with a ticket or an idempotency key. It takes effect at most once, but an
    /// earlier attempt may have succeeded, which a later error must not hide.
    Deduplicated,
    /// The call may have taken effect, so it must not be repeated.
    Never,
}

/// A cache of connections to other nodes, by node ID and address.
#[derive(Default)]
pub(crate) struct PeerChannels(Mutex<BTreeMap<PeerAddress, Channel>>);

/// The ID and address of a node to which calls are forwarded.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PeerAddress {
    node: NodeId,
    address: String,
}

impl PeerChannels {
    /// Returns a cached or new lazy connection to a node. It uses TLS if this node has certificates.
    fn channel(
        &self,
        leader: &PeerAddress,
        certificates: Option<&Arc<Certificates>>,
    ) -> Result<Channel, Error> {
        let mut channels = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(channel) = channels.get(leader) {
            return Ok(channel.clone());
        }
        let endpoint = Endpoint::from_shared(format!("http://{}", leader.address))?;
        let endpoint = endpoint
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_nodelay(true)
            .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
            .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
            .keep_alive_while_idle(true);
        let channel = match certificates.cloned() {
            Some(certificates) => {
                endpoint.connect_with_connector_lazy(Connector::to_node(certificates, leader.node))
            }
            None => endpoint.connect_lazy(),
        };
        if channels.len() >= CHANNELS_MAX {
            // The cache is full. Clear it, because entries go stale when nodes change their addresses.
            channels.clear();
        }
        channels.insert(leader.clone(), channel.clone());
        Ok(channel)
    }
}

impl Api {
    /// The shared connection to another node's API; `None` if the address is invalid.
    pub(crate) fn channel_to(&self, node: NodeId, address: &str) -> Option<Channel> {
        self.peer_channels
            .channel(&PeerAddress { node, address: address.to_owned() }, self.node.certificates.as_ref())
            .ok()
    }
}

/// The next step after a failed attempt.
#[derive(Debug, PartialEq, Eq)]
enum NextStep {
    /// Retry on the given node, which the error names as the leader.
    RetryAt(PeerAddress),
    /// Retry after a backoff, because no node can serve the call yet or the call is safe to repeat.
    Retry,
    /// Fail without a retry, because the call may have taken effect.
    OutcomeUnknown,
    /// Return the attempt's error to the client.
    ReturnError,
}

impl NextStep {
    fn after(status: &Status, was_local: bool, retry: RetryPolicy) -> Self {
        let Some(info) = status.get_details_error_info() else {
            return match retry {
                _ if was_local => Self::ReturnError,
                _ if never_processed(status) => Self::Retry,
                RetryPolicy::Idempotent | RetryPolicy::Deduplicated => Self::Retry,
                RetryPolicy::Never => Self::OutcomeUnknown,
            };
        };
        let metadata = |name| info.metadata.get(name);
        let leader = metadata(reason::metadata::LEADER_NODE).zip(metadata(reason::metadata::LEADER_ADDRESS));
        let leader = leader.and_then(|(node, address)| {
            Some(PeerAddress { node: NodeId(node.parse().ok()?), address: address.clone() })
        });
        match info.reason.as_str() {
            reason::NOT_LEADER => leader.map_or(Self::Retry, Self::RetryAt),
            reason::OUTCOME_UNKNOWN if retry != RetryPolicy::Never => Self::Retry,
            // The other node is stopping, so its groups will soon have new leaders.
            reason::SHUTTING_DOWN if !was_local => Self::Retry,
            _ => Self::ReturnError,
        }
    }
}

/// Returns the error to report if a failed attempt may have taken effect, or `None` if it certainly did not.
fn unknown_outcome_error(status: &Status) -> Option<HttpError> {
    match status.get_details_error_info() {
        Some(info) => (info.reason == reason::OUTCOME_UNKNOWN).then(|| status.clone().into()),
        None if never_processed(status) => None,
        None => Some(ApiError::ResponseLost { detail: status.message().to_owned() }.into()),
    }
}

/// Returns the error for a request that ran out of time after the attempt that returned `last`. If the group
/// had no leader for longer than an election takes, `NO_QUORUM` is more informative than `NOT_LEADER`.
fn deadline_error(last: Status, waited: Duration, election_timeout: Duration) -> HttpError {
    let is_leaderless = last.get_details_error_info().is_some_and(|info| {
        info.reason == reason::NOT_LEADER && !info.metadata.contains_key(reason::metadata::LEADER_NODE)
    });
    if is_leaderless && waited > election_timeout {
        ApiError::NoLeader { waited }.into()
    } else {
        last.into()
    }
}

impl HttpApi {
    /// Makes a unary call on this node, and forwards it to the leader if necessary.
    pub(super) async fn call_leader(
        &self,
        caller: &HttpCaller,
        retry: RetryPolicy,
        path: &PathAndQuery,
        message: Bytes,
    ) -> Result<Bytes, HttpError> {
        // A stopping node also waits for the requests that it has forwarded.
        let _in_flight = self.api.gate.enter().ok();
        let attempt = |callee: Callee, request| callee.unary(request, path.clone());
        self.follow_leader(caller, retry, message, attempt).await
    }

    /// Runs `attempt` on this node and then follows leader hints, until it gets a final result or the
    /// deadline passes.
    pub(super) async fn follow_leader<T, F: Future<Output = Result<T, Status>>>(
        &self,
        caller: &HttpCaller,
        retry: RetryPolicy,
        message: Bytes,
        attempt: impl Fn(Callee, Request<Bytes>) -> F,
    ) -> Result<T, HttpError> {
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
        // The first leader hint is followed immediately. Later ones back off, because stale hints can form a
        // cycle.
        let mut is_first = true;
        let (mut callee, mut remote_node) = (Callee::Local(self.grpc.clone()), None);
        // The error of an attempt that may have taken effect. It overrides later errors, which do not rule
        // that effect out.
        let mut unknown = None;
        loop {
            let request = match remote_node {
                Some(node) => self.forwarded_request(caller, node, message.clone()),
                None => caller.grpc_request(message.clone()),
            };
            let status = match attempt(callee, request).await {
                Ok(response) => return Ok(response),
                Err(status) => status,
            };
            let next = NextStep::after(&status, remote_node.is_none(), retry);
            if retry == RetryPolicy::Deduplicated && next == NextStep::Retry {
                unknown = unknown_outcome_error(&status).or(unknown);
            }
            let leader = match next {
                NextStep::ReturnError => return Err(unknown.unwrap_or_else(|| status.into())),
                NextStep::OutcomeUnknown => {
                    return Err(ApiError::ResponseLost { detail: status.message().to_owned() }.into());
                }
                NextStep::RetryAt(leader) => match &caller.redirect_path {
                    Some(path) => {
                        let scheme = if caller.is_encrypted() { "https" } else { "http" };
                        let address = self.node.nodes.client_address(leader.node).unwrap_or(leader.address);
                        let location = format!("{scheme}://{address}{path}");
                        return Err(unknown.unwrap_or_else(|| HttpError::redirect(status, location)));
                    }
                    None => Some(leader),
                },
                NextStep::Retry => None,
            };
            let Some(spare) = caller.deadline.remaining().checked_sub(ATTEMPT_TIME_MIN) else {
                let election_timeout = self.node.config.current().election_timeout;
                return Err(unknown
                    .unwrap_or_else(|| deadline_error(status, caller.deadline.elapsed(), election_timeout)));
            };
            if !is_first || leader.is_none() {
                // Leave enough time for the next attempt, which would otherwise report only a timeout.
                tokio::time::sleep(backoff.next_delay().min(spare)).await;
            }
            is_first = false;
            (callee, remote_node) = self.next_callee(leader);
        }
    }

    /// Returns the target of the next attempt, and its node ID if it is another node.
    fn next_callee(&self, leader: Option<PeerAddress>) -> (Callee, Option<NodeId>) {
        let leader = leader.filter(|leader| leader.node != self.node.config.current().node);
        let found = leader.and_then(|leader| {
            let channel = self.api.channel_to(leader.node, &leader.address);
            Some((Callee::Remote(channel?), Some(leader.node)))
        });
        found.unwrap_or_else(|| (Callee::Local(self.grpc.clone()), None))
    }

    /// Builds a request for another node, with the client's address in its metadata.
    fn forwarded_request(&self, caller: &HttpCaller, to: NodeId, message: Bytes) -> Request<Bytes> {
        let mut request = caller.grpc_request(message);
        if let Some(from) = caller.address() {
            let value = MetadataValue::from_bytes(&self.node.nodes.forwarding_header(to, from));
            request.metadata_mut().insert_bin(FORWARDED_CLIENT_KEY, value);
        }
        request
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_runtime::{LeaderHint, RequestError};
    use quorate_types::GroupId;
    use std::net::TcpListener;

    fn status(error: RequestError) -> Status {
        ApiError::from(error).into()
    }

    #[tokio::test]
    async fn forwarded_stream_ends_when_node_stops_responding() {
        // The kernel accepts connections and data for this listener, but nothing ever responds.
        let unresponsive = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = unresponsive.local_addr().expect("an address").to_string();
        let channel =
            PeerChannels::default().channel(&PeerAddress { node: NodeId(2), address }, None).expect("valid");
        let path = PathAndQuery::from_static("/quorate.v1.Commands/Watch");
        let watch = Callee::Remote(channel).server_streaming(Request::new(Bytes::new()), path);
        let limit = 4 * (KEEP_ALIVE_INTERVAL + KEEP_ALIVE_TIMEOUT);
        let ended = tokio::time::timeout(limit, watch).await;
        assert!(ended.is_ok_and(|watch| watch.is_err()));
    }

    #[test]
    fn prolonged_leaderless_wait_is_reported_as_no_quorum() {
        let (group, election_timeout) = (GroupId(7), Duration::from_secs(1));
        let reason_after = |leader, waited| {
            deadline_error(status(RequestError::NotLeader { group, leader }), waited, election_timeout)
                .reason()
        };
        let leader = LeaderHint { node: NodeId(2), address: "two:7300".to_owned() };
        assert_eq!(reason_after(None, election_timeout * 2), reason::NO_QUORUM);
        assert_eq!(
            reason_after(None, election_timeout / 2),
            reason::NOT_LEADER,
            "an election may be in progress"
        );
        assert_eq!(reason_after(Some(leader), election_timeout * 2), reason::NOT_LEADER);
        let other = status(RequestError::ShuttingDown);
        assert_eq!(
            deadline_error(other, election_timeout * 2, election_timeout).reason(),
            reason::SHUTTING_DOWN
        );
    }

    #[test]
    fn only_idempotent_or_deduplicated_calls_are_retried_after_unknown_outcome() {
        let group = GroupId(7);
        let leader = LeaderHint { node: NodeId(2), address: "two:7300".to_owned() };
        let not_leader = status(RequestError::NotLeader { group, leader: Some(leader) });
        assert_eq!(
            NextStep::after(&not_leader, true, RetryPolicy::Never),
            NextStep::RetryAt(PeerAddress { node: NodeId(2), address: "two:7300".to_owned() })
        );
        let no_leader = status(RequestError::NotLeader { group, leader: None });
        assert_eq!(NextStep::after(&no_leader, true, RetryPolicy::Never), NextStep::Retry);
        let unknown = status(RequestError::OutcomeUnknown { group, detail: "it was lost" });
        assert_eq!(NextStep::after(&unknown, true, RetryPolicy::Never), NextStep::ReturnError);
        assert_eq!(NextStep::after(&unknown, true, RetryPolicy::Idempotent), NextStep::Retry);
        assert_eq!(NextStep::after(&unknown, true, RetryPolicy::Deduplicated), NextStep::Retry);
        let broken = Status::unavailable("the connection broke");
        assert_eq!(NextStep::after(&broken, false, RetryPolicy::Never), NextStep::OutcomeUnknown);
        assert_eq!(NextStep::after(&broken, false, RetryPolicy::Idempotent), NextStep::Retry);
        assert_eq!(NextStep::after(&broken, false, RetryPolicy::Deduplicated), NextStep::Retry);
        for (status, is_lost) in
            [(&unknown, true), (&broken, true), (&no_leader, false), (&not_leader, false)]
        {
            assert_eq!(
                unknown_outcome_error(status).is_some_and(|refused| refused.is_outcome_unknown()),
                is_lost,
                "{status:?}"
            );
        }
        let shutting_down = status(RequestError::ShuttingDown);
        assert_eq!(NextStep::after(&shutting_down, true, RetryPolicy::Never), NextStep::ReturnError);
        assert_eq!(NextStep::after(&shutting_down, false, RetryPolicy::Never), NextStep::Retry);
    }
}
