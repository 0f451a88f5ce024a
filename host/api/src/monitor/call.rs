//! Runs calls that need other nodes: this node calls them with the client's token, and combines their
//! responses.

use crate::{
    ApiError,
    api::Api,
    api_request::{Action, ApiRequest},
    auth::{AuthContext, FORWARDED_CLIENT_KEY, bearer_token},
    http::Callee,
    validate,
};
use futures::future::{BoxFuture, join_all};
use prost::Message;
use quorate_catalog::{AnyResource, CatalogState, Group};
use quorate_proto::{reason, v1};
use quorate_runtime::{Deadline, ManagementPermit, NodeView, RequestError};
use quorate_types::{GroupId, GroupName, NodeId, TenantShares};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::timeout;
use tonic::{Code, Extensions, Request, Response, Status, metadata::MetadataValue};
use tonic_types::StatusExt;

/// The longest wait for another node.
const NODE_WAIT_MAX: Duration = Duration::from_secs(2);
/// The longest wait for a quorum of the catalog that appears to be reachable.
const CATALOG_WAIT_MAX: Duration = Duration::from_secs(1);

/// A unary method of this node's API.
type Method<Req, Resp> = fn(&Api, Request<Req>) -> BoxFuture<'_, Result<Response<Resp>, Status>>;

/// An authorized call.
pub(crate) struct Call {
    pub(crate) api: Api,
    pub(crate) auth: AuthContext,
    pub(crate) deadline: Deadline,
    pub(crate) token: Option<String>,
    extensions: Extensions,
    /// The tenant or group that the request names.
    subject: String,
    is_stale: bool,
    missing: Vec<v1::MissingNode>,
}

impl Call {
    /// Authorizes a request, and passes it to `handler`.
    pub(crate) fn serve<'a, Req, Resp, Fut>(
        api: &'a Api,
        request: Request<Req>,
        handler: fn(Self, Req) -> Fut,
    ) -> BoxFuture<'a, Result<Response<Resp>, Status>>
    where
        Req: ApiRequest + Send + 'a,
        Resp: Send + 'a,
        Fut: Future<Output = Result<Resp, ApiError>> + Send + 'a,
    {
        let (token, extensions) =
            (bearer_token(request.metadata().as_ref()).map(str::to_owned), request.extensions().clone());
        api.handle_with_auth(request, move |message, deadline, auth| {
            let (subject, is_stale) =
                (message.subject().to_owned(), !api.node.nodes.reaches_catalog_leader());
            let api = api.clone();
            handler(
                Self { api, auth, deadline, token, extensions, subject, is_stale, missing: Vec::new() },
                message,
            )
        })
    }

    /// This node's ID.
    pub(crate) fn local_node(&self) -> NodeId {
        self.api.node.config.current().node
    }

    /// Returns the current catalog. If no quorum confirms it, returns this node's copy and marks the response
    /// as stale.
    pub(super) async fn catalog(&mut self) -> Result<Arc<CatalogState>, ApiError> {
        let deadline = self.step_deadline(CATALOG_WAIT_MAX);
        self.is_stale = self.is_stale || self.api.node.tenants.state(deadline).await.is_err();
        self.local_catalog()
    }

    /// This node's copy of the catalog.
    pub(super) fn local_catalog(&self) -> Result<Arc<CatalogState>, ApiError> {
        let state = self.api.node.tenants.local_state();
        // In a newer state than the one that authorized the call, the caller's tenant may have been deleted
        // and its name reused.
        self.auth.authorize(AnyResource)?;
        Ok(state)
    }

    /// The named group, or the ranges of a sharded one.
    pub(super) async fn groups_named(&mut self, name: &str) -> Result<Vec<Group>, ApiError> {
        let name: GroupName = validate::name("name", name)?;
        let find = |state: Arc<CatalogState>| match state.sharded_named(&name) {
            Some(sharded) => Some(sharded.groups().filter_map(|id| state.group(id)).cloned().collect()),
            None => state.group_named(&name).map(|group| vec![group.clone()]),
        };
        let found = match find(self.local_catalog()?) {
            None => find(self.catalog().await?),
            found => found,
        };
        let missing = || {
            if self.is_stale {
                let detail = "this node's copy lacks the group, and no majority confirmed that";
                RequestError::NoQuorum { group: GroupId::CATALOG, detail, waited: CATALOG_WAIT_MAX }
            } else {
                RequestError::GroupNotFound { name: name.to_string() }
            }
        };
        Ok(found.ok_or_else(missing)?)
    }

    /// The tenants' usage, which the catalog's leader tracks.
    pub(super) async fn usage(&self) -> Option<TenantShares> {
        if self.is_stale {
            None
        } else {
            self.api.node.quotas.cluster_usage(self.step_deadline(CATALOG_WAIT_MAX)).await
        }
    }

    /// Charges the local work to the caller's tenant, and returns a permit. It must not be held while other
    /// nodes are called, because two nodes could deadlock on each other's permits.
    pub(super) async fn admit(&self) -> Result<Option<ManagementPermit<'_>>, ApiError> {
        self.api.admit_management(Action::NodeReport, &self.subject, &self.auth, self.deadline).await
    }

    pub(super) fn coverage(&self) -> v1::Coverage {
        let time_ms = self.api.node.authorizer.time_ms();
        v1::Coverage {
            node: self.local_node().0,
            time_ms,
            stale: self.is_stale,
            missing: self.missing.clone(),
        }
    }

    /// The node with this ID or, for 0, the nodes that hold one of `groups`. Without groups, 0 selects all nodes.
    pub(crate) fn nodes(&self, id: u64, groups: &[Group]) -> Result<Vec<NodeView>, ApiError> {
        let mut nodes = self.api.node.nodes.list();
        nodes.retain(|node| match id {
            0 => groups.is_empty() || groups.iter().any(|group| group.replica_on(node.id).is_some()),
            _ => node.id.0 == id,
        });
        if id != 0 && nodes.is_empty() {
            return Err(RequestError::NodeNotFound { node: NodeId(id) }.into());
        }
        Ok(nodes)
    }

    /// Calls all `nodes` concurrently, and records those that fail as missing. `local` serves this node's request.
    pub(super) async fn fan_out<Req: ApiRequest + Message, Resp: Message + Default>(
        &mut self,
        nodes: &[NodeView],
        message: impl Fn(NodeId) -> Req,
        local: Method<Req, Resp>,
    ) -> BTreeMap<NodeId, Resp> {
        let (call, wait) = (&*self, self.step_deadline(NODE_WAIT_MAX).remaining());
        let mut calls = Vec::new();
        for node in nodes {
            let message = message(node.id);
            calls.push(timeout(wait, async move {
                if node.id != call.local_node() {
                    return call.forward(node, &message, wait).await;
                }
                let mut request = call.request(message, wait);
                *request.extensions_mut() = call.extensions.clone();
                local(&call.api, request).await.map(Response::into_inner)
            }));
        }
        let (results, mut responses) = (join_all(calls).await, BTreeMap::new());
        for (node, result) in nodes.iter().zip(results) {
            match result.unwrap_or_else(|_| Err(Status::deadline_exceeded(""))) {
                Ok(response) => _ = responses.insert(node.id, response),
                Err(status) => self.missing.push(missing(node.id, &status)),
            }
        }
        responses
    }

    /// Calls another node on behalf of the client.
    pub(crate) async fn forward<Req: ApiRequest + Message, Resp: Message + Default>(
        &self,
        node: &NodeView,
        message: &Req,
        wait: Duration,
    ) -> Result<Resp, Status> {
        let channel = self.api.channel_to(node.id, &node.address).filter(|_| node.reachable);
        let channel = channel.ok_or_else(|| Status::unavailable("the node is unreachable"))?;
        let mut request = self.request(message.encode_to_vec().into(), wait);
        if let Some(from) = self.auth.caller().address {
            let origin = MetadataValue::from_bytes(&self.api.node.nodes.forwarding_header(node.id, from));
            request.metadata_mut().insert_bin(FORWARDED_CLIENT_KEY, origin);
        }
        let path = format!("/{}", Req::ACTION.method()).parse().expect("a method's name is a valid path");
        let response = Callee::Remote(channel).unary(request, path).await?;
        Resp::decode(response).map_err(|error| Status::internal(error.to_string()))
    }

    fn request<T>(&self, message: T, wait: Duration) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(wait);
        if let Some(value) = self.token.as_ref().and_then(|token| format!("Bearer {token}").parse().ok()) {
            request.metadata_mut().insert("authorization", value);
        }
        request
    }

    /// Returns the deadline of one step: at most `max`, and at most half of the remaining time, so that a
    /// partial response still arrives.
    fn step_deadline(&self, max: Duration) -> Deadline {
        Deadline::after(max.min(self.deadline.remaining() / 2))
    }
}

fn missing(node: NodeId, status: &Status) -> v1::MissingNode {
    let info = status.get_details_error_info();
    let (reason, message) = match (&info, status.code()) {
        (_, Code::Unimplemented) => (reason::NODE_OUTDATED, "the node runs an earlier release"),
        (Some(info), _) => (info.reason.as_str(), status.message()),
        (None, Code::DeadlineExceeded | Code::Cancelled) => {
            (reason::DEADLINE_EXCEEDED, "the node did not respond in time")
        }
        (None, _) => (reason::UNREACHABLE, "the node is unreachable"),
    };
    v1::MissingNode { node: node.0, reason: reason.to_owned(), message: message.to_owned() }
}
