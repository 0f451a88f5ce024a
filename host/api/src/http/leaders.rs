//! Calls that only another node can answer are made there, in the caller's name.

use super::{Http, caller::Caller, raw::Callee, refused::Refused};
use crate::{ApiError, api::Api, asker::CALLED_FROM};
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

/// How long another node may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a silent connection is probed, and how long a probe may stay unanswered: a node whose machine is gone
/// does not hang up, and whoever watches by way of it would never be told.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// The pauses before a call is made again that nobody could answer.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(400);
/// With less time than this no other attempt is made.
const ATTEMPT_MIN: Duration = Duration::from_millis(50);
/// Nodes to which connections are kept.
const NODES_MAX: usize = 64;

/// Whether a call may be made again when its answer is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeat {
    /// It has no second effect, and nobody asks for the first.
    Harmless,
    /// It is a command with a ticket or an idempotency key: it has no second effect, but may have had its first.
    Deduplicated,
    /// It may have been done.
    Never,
}

/// Connections to other nodes, by their addresses.
#[derive(Default)]
pub(crate) struct Leaders(Mutex<BTreeMap<Leader, Channel>>);

/// A node that leads a group, and where it is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Leader {
    node: NodeId,
    address: String,
}

impl Leaders {
    /// A connection to a node, over TLS if this one speaks it.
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
            // Nodes that have moved leave theirs behind.
            channels.clear();
        }
        channels.insert(leader.clone(), channel.clone());
        Ok(channel)
    }
}

impl Api {
    /// The shared connection to another node's API; `None` if the address is invalid.
    pub(crate) fn channel_to(&self, node: NodeId, address: &str) -> Option<Channel> {
        self.leaders
            .channel(&Leader { node, address: address.to_owned() }, self.node.certificates.as_ref())
            .ok()
    }
}

/// What may come after an attempt that failed.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    /// That node knows better.
    At(Leader),
    /// Nobody could answer yet, and nothing was done.
    Again,
    /// It is not known whether anything was done.
    Lost,
    /// This is the answer.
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
            // Others lead soon what that node led.
            reason::SHUTTING_DOWN if !was_here => Self::Again,
            _ => Self::Answer,
        }
    }
}

/// What a caller is told whose command may have been done by an attempt that failed so; none: it did nothing.
fn lost(status: &Status) -> Option<Refused> {
    match status.get_details_error_info() {
        Some(info) => (info.reason == reason::OUTCOME_UNKNOWN).then(|| status.clone().into()),
        None if never_processed(status) => None,
        None => Some(ApiError::AnswerLost { why: status.message().to_owned() }.into()),
    }
}

/// What a caller is told whose time is over behind this answer. That nobody leads for longer than an election
/// takes says more than who does not.
fn out_of_time(last: Status, waited: Duration, election: Duration) -> Refused {
    let is_leaderless = last.get_details_error_info().is_some_and(|info| {
        info.reason == reason::NOT_LEADER && !info.metadata.contains_key(reason::metadata::LEADER_NODE)
    });
    if is_leaderless && waited > election { ApiError::NoLeader { waited }.into() } else { last.into() }
}

impl Http {
    /// Makes a call at the node that can answer it, wherever that is.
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

    /// Makes attempts at one node after the other, until there is an answer or the time is over.
    pub(super) async fn follow<T, F: Future<Output = Result<T, Status>>>(
        &self,
        caller: &Caller,
        repeat: Repeat,
        message: Bytes,
        attempt: impl Fn(Callee, Request<Bytes>) -> F,
    ) -> Result<T, Refused> {
        let mut pause = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        // The first word on who leads is followed at once; later ones may send a call in circles.
        let mut is_first = true;
        let (mut callee, mut other) = (Callee::Here(self.grpc.clone()), None);
        // That a later attempt did nothing says nothing of this one.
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
                Next::Lost => return Err(ApiError::AnswerLost { why: status.message().to_owned() }.into()),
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
                    unknown.unwrap_or_else(|| out_of_time(status, caller.deadline.waited(), election))
                );
            };
            if !is_first || leader.is_none() {
                // What is left is enough for an attempt: one without time would say only that it had none.
                tokio::time::sleep(pause.wait().min(spare)).await;
            }
            is_first = false;
            (callee, other) = self.callee(leader);
        }
    }

    /// Where to ask next, and which other node that is.
    fn callee(&self, leader: Option<Leader>) -> (Callee, Option<NodeId>) {
        let leader = leader.filter(|leader| leader.node != self.node.config.current().node);
        let found = leader.and_then(|leader| {
            let channel = self.api.channel_to(leader.node, &leader.address);
            Some((Callee::There(channel?), Some(leader.node)))
        });
        found.unwrap_or_else(|| (Callee::Here(self.grpc.clone()), None))
    }

    /// A call for another node, which is shown where the caller is.
    fn pass_on(&self, caller: &Caller, to: NodeId, message: Bytes) -> Request<Bytes> {
        let mut request = caller.call(message);
        if let Some(from) = caller.address() {
            let shown = MetadataValue::from_bytes(&self.node.nodes.pass_on(to, from));
            request.metadata_mut().insert_bin(CALLED_FROM, shown);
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
        // The system takes connections and what is sent, and nobody answers.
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
        assert_eq!(told(None, election / 2), reason::NOT_LEADER, "one may just be elected");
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
