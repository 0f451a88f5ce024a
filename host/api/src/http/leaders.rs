//! Forwards HTTP requests to the group's leader on behalf of the caller, and retries them where that is safe.

use super::{Http, caller::Caller, raw::Callee, refused::Refused};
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
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(400);
/// No further attempt is made if less than this time remains.
const ATTEMPT_MIN: Duration = Duration::from_millis(50);
/// The maximum number of cached connections to other nodes.
const NODES_MAX: usize = 64;

/// Whether a call may be retried when its outcome is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeat {
    /// Repeating the call is harmless, and it does not matter whether an earlier attempt took effect.
    Harmless,
    /// The call is a command with a ticket or an idempotency key. It takes effect at most once, but an
    /// earlier attempt may have succeeded, which a later error must not hide.
    Deduplicated,
    /// The call may have taken effect, so it must not be repeated.
    Never,
}

/// A cache of connections to other nodes, by node ID and address.
#[derive(Default)]
pub(crate) struct Leaders(Mutex<BTreeMap<Leader, Channel>>);

/// The ID and address of a node to which calls are forwarded.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Leader {
    node: NodeId,
    address: String,
}

impl Leaders {
    /// Returns a cached or new lazy connection to a node. It uses TLS if this node has certificates.
    fn channel(&self, leader: &Leader, own: Option<&Arc<Certificates>>) -> Result<Channel, Error> {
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
        let channel = match own.cloned() {
            Some(own) => endpoint.connect_with_connector_lazy(Connector::to_node(own, leader.node)),
            None => endpoint.connect_lazy(),
        };
        if channels.len() >= NODES_MAX {
            // Entries go stale when nodes change their addresses, so start over.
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
            .channel(&Leader { node, address: address.to_owned() }, self.node.certificates.as_ref())
            .ok()
    }
}

/// The next step after a failed attempt.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    /// Retry on this node, which the error names as the leader.
    At(Leader),
    /// Retry after a backoff, because no node can serve the call yet or the call is safe to repeat.
    Again,
    /// Fail without a retry, because the call may have taken effect.
    Lost,
    /// Return the attempt's error to the client.
    Answer,
}

impl Next {
    fn after(status: &Status, was_here: bool, repeat: Repeat) -> Self {
        let Some(info) = status.get_details_error_info() else {
            return match repeat {
                _ if was_here => Self::Answer,
                _ if never_processed(status) => Self::Again,
                Repeat::Harmless | Repeat::Deduplicated => Self::Again,
                Repeat::Never => Self::Lost,
            };
        };
        let said = |name| info.metadata.get(name);
        let leader = said(reason::metadata::LEADER_NODE).zip(said(reason::metadata::LEADER_ADDRESS));
        let leader = leader.and_then(|(node, address)| {
            Some(Leader { node: NodeId(node.parse().ok()?), address: address.clone() })
        });
        match info.reason.as_str() {
            reason::NOT_LEADER => leader.map_or(Self::Again, Self::At),
            reason::OUTCOME_UNKNOWN if repeat != Repeat::Never => Self::Again,
            // The other node is stopping, so its groups will soon have new leaders.
            reason::SHUTTING_DOWN if !was_here => Self::Again,
            _ => Self::Answer,
        }
    }
}

/// Returns the error to report if a failed attempt may have taken effect, or `None` if it certainly did not.
fn lost(status: &Status) -> Option<Refused> {
    match status.get_details_error_info() {
        Some(info) => (info.reason == reason::OUTCOME_UNKNOWN).then(|| status.clone().into()),
        None if never_processed(status) => None,
        None => Some(ApiError::ResponseLost { why: status.message().to_owned() }.into()),
    }
}

/// Returns the error for a request that ran out of time after the attempt that returned `last`. If the group
/// had no leader for longer than an election takes, `NO_QUORUM` is more informative than `NOT_LEADER`.
fn out_of_time(last: Status, waited: Duration, election: Duration) -> Refused {
    let is_leaderless = last.get_details_error_info().is_some_and(|info| {
        info.reason == reason::NOT_LEADER && !info.metadata.contains_key(reason::metadata::LEADER_NODE)
    });
    if is_leaderless && waited > election { ApiError::NoLeader { waited }.into() } else { last.into() }
}

impl Http {
    /// Makes a unary call on this node, and forwards it to the leader if necessary.
    pub(super) async fn ask(
        &self,
        caller: &Caller,
        repeat: Repeat,
        path: &PathAndQuery,
        message: Bytes,
    ) -> Result<Bytes, Refused> {
        // A stopping node also waits for the requests that it has forwarded.
        let _in_flight = self.api.gate.enter().ok();
        let ask = |callee: Callee, request| callee.ask(request, path.clone());
        self.follow(caller, repeat, message, ask).await
    }

    /// Runs `attempt` on this node and then follows leader hints, until it gets a final result or the
    /// deadline passes.
    pub(super) async fn follow<T, F: Future<Output = Result<T, Status>>>(
        &self,
        caller: &Caller,
        repeat: Repeat,
        message: Bytes,
        attempt: impl Fn(Callee, Request<Bytes>) -> F,
    ) -> Result<T, Refused> {
        let mut pause = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        // The first leader hint is followed immediately. Later ones back off, because stale hints can form a
        // cycle.
        let mut is_first = true;
        let (mut callee, mut other) = (Callee::Here(self.grpc.clone()), None);
        // The error of an attempt that may have taken effect. It overrides later errors, which do not rule
        // that effect out.
        let mut unknown = None;
        loop {
            let request = match other {
                Some(node) => self.pass_on(caller, node, message.clone()),
                None => caller.call(message.clone()),
            };
            let status = match attempt(callee, request).await {
                Ok(answer) => return Ok(answer),
                Err(status) => status,
            };
            let next = Next::after(&status, other.is_none(), repeat);
            if repeat == Repeat::Deduplicated && next == Next::Again {
                unknown = lost(&status).or(unknown);
            }
            let leader = match next {
                Next::Answer => return Err(unknown.unwrap_or_else(|| status.into())),
                Next::Lost => return Err(ApiError::ResponseLost { why: status.message().to_owned() }.into()),
                Next::At(leader) => match &caller.redirect {
                    Some(asked) => {
                        let scheme = if caller.is_encrypted() { "https" } else { "http" };
                        let address = self.node.nodes.client_address(leader.node).unwrap_or(leader.address);
                        let location = format!("{scheme}://{address}{asked}");
                        return Err(unknown.unwrap_or_else(|| Refused::elsewhere(status, location)));
                    }
                    None => Some(leader),
                },
                Next::Again => None,
            };
            let Some(spare) = caller.deadline.remaining().checked_sub(ATTEMPT_MIN) else {
                let election = self.node.config.current().election_timeout;
                return Err(
                    unknown.unwrap_or_else(|| out_of_time(status, caller.deadline.elapsed(), election))
                );
            };
            if !is_first || leader.is_none() {
                // Leave enough time for the next attempt, which would otherwise report only a timeout.
                tokio::time::sleep(pause.wait().min(spare)).await;
            }
            is_first = false;
            (callee, other) = self.callee(leader);
        }
    }

    /// Returns the target of the next attempt, and its node ID if it is another node.
    fn callee(&self, leader: Option<Leader>) -> (Callee, Option<NodeId>) {
        let leader = leader.filter(|leader| leader.node != self.node.config.current().node);
        let found = leader.and_then(|leader| {
            let channel = self.api.channel_to(leader.node, &leader.address);
            Some((Callee::There(channel?), Some(leader.node)))
        });
        found.unwrap_or_else(|| (Callee::Here(self.grpc.clone()), None))
    }

    /// Builds a request for another node, with the client's address in its metadata.
    fn pass_on(&self, caller: &Caller, to: NodeId, message: Bytes) -> Request<Bytes> {
        let mut request = caller.call(message);
        if let Some(from) = caller.address() {
            let shown = MetadataValue::from_bytes(&self.node.nodes.forwarding_header(to, from));
            request.metadata_mut().insert_bin(FORWARDED_CLIENT_KEY, shown);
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
    async fn a_stream_of_a_node_that_is_gone_without_a_word_ends() {
        // The kernel accepts connections and data for this listener, but nothing ever responds.
        let gone = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = gone.local_addr().expect("an address").to_string();
        let channel = Leaders::default().channel(&Leader { node: NodeId(2), address }, None).expect("valid");
        let path = PathAndQuery::from_static("/quorate.v1.Commands/Watch");
        let watch = Callee::There(channel).watch(Request::new(Bytes::new()), path);
        let patience = 4 * (KEEP_ALIVE_INTERVAL + KEEP_ALIVE_TIMEOUT);
        let ended = tokio::time::timeout(patience, watch).await;
        assert!(ended.is_ok_and(|watch| watch.is_err()));
    }

    #[test]
    fn a_group_that_nobody_leads_for_long_has_no_majority() {
        let (group, election) = (GroupId(7), Duration::from_secs(1));
        let told = |leader, waited| {
            out_of_time(status(RequestError::NotLeader { group, leader }), waited, election).reason()
        };
        let leader = LeaderHint { node: NodeId(2), address: "two:7300".to_owned() };
        assert_eq!(told(None, election * 2), reason::NO_QUORUM);
        assert_eq!(told(None, election / 2), reason::NOT_LEADER, "an election may be in progress");
        assert_eq!(told(Some(leader), election * 2), reason::NOT_LEADER);
        let other = status(RequestError::ShuttingDown);
        assert_eq!(out_of_time(other, election * 2, election).reason(), reason::SHUTTING_DOWN);
    }

    #[test]
    fn only_what_has_no_second_effect_is_asked_again_when_its_answer_is_lost() {
        let group = GroupId(7);
        let leader = LeaderHint { node: NodeId(2), address: "two:7300".to_owned() };
        let not_leader = status(RequestError::NotLeader { group, leader: Some(leader) });
        assert_eq!(
            Next::after(&not_leader, true, Repeat::Never),
            Next::At(Leader { node: NodeId(2), address: "two:7300".to_owned() })
        );
        let nobody = status(RequestError::NotLeader { group, leader: None });
        assert_eq!(Next::after(&nobody, true, Repeat::Never), Next::Again);
        let unknown = status(RequestError::OutcomeUnknown { group, why: "it was lost" });
        assert_eq!(Next::after(&unknown, true, Repeat::Never), Next::Answer);
        assert_eq!(Next::after(&unknown, true, Repeat::Harmless), Next::Again);
        assert_eq!(Next::after(&unknown, true, Repeat::Deduplicated), Next::Again);
        let broken = Status::unavailable("the connection broke");
        assert_eq!(Next::after(&broken, false, Repeat::Never), Next::Lost);
        assert_eq!(Next::after(&broken, false, Repeat::Harmless), Next::Again);
        assert_eq!(Next::after(&broken, false, Repeat::Deduplicated), Next::Again);
        for (status, is_lost) in [(&unknown, true), (&broken, true), (&nobody, false), (&not_leader, false)] {
            assert_eq!(lost(status).is_some_and(|refused| refused.is_unknown()), is_lost, "{status:?}");
        }
        let ending = status(RequestError::ShuttingDown);
        assert_eq!(Next::after(&ending, true, Repeat::Never), Next::Answer);
        assert_eq!(Next::after(&ending, false, Repeat::Never), Next::Again);
    }
}
