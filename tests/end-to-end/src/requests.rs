//! Sends the requests of tests to a cluster over raw gRPC. It avoids the Rust client, so that the two
//! implementations check each other.

use crate::{Cluster, component, wait};
use quorate_proto::{
    reason,
    v1::{
        Consistency, CreateGroupRequest, DescribeGroupRequest, GroupLimits, OpenSessionRequest, Outcome,
        QueryRequest, QueryResponse, ReplicaState, ReplicaStatus, SubmitRequest, SubmitResponse, Ticket,
        UploadPluginHeader, UploadPluginRequest, commands_client::CommandsClient,
        groups_client::GroupsClient, outcome, plugins_client::PluginsClient, upload_plugin_request::Part,
    },
};
use std::{fs, time::Duration};
use tonic::{Code, Request, Status};
use tonic_types::StatusExt;

/// The size of each chunk of a plugin upload.
const CHUNK_BYTES: usize = 64 * 1024;

/// How long a node may take to compile a plugin, or a new group to elect a leader, before the request is
/// retried.
const SETUP_TIMEOUT: Duration = Duration::from_secs(30);

/// How long to wait for a command to be applied. After that, its outcome is unknown.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// The idle timeout of a session, which is longer than any command is retried.
const SESSION_TIMEOUT_MS: u64 = 300_000;

/// The number of commands after which to stop waiting for a log compaction. Tests configure compaction far
/// sooner.
const COMMANDS_UNTIL_COMPACTION_MAX: u64 = 2_000;

/// Returns the reason in an error's `google.rpc.ErrorInfo`, or an empty string if there is none.
#[must_use]
pub fn reason_of(status: &Status) -> String {
    status.get_details_error_info().map_or_default(|info| info.reason)
}

/// Returns the reply in `outcome` as text.
///
/// # Panics
/// If the outcome is not a reply.
#[must_use]
pub fn reply(outcome: Option<&Outcome>) -> String {
    match outcome.and_then(|outcome| outcome.result.as_ref()) {
        Some(outcome::Result::Reply(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
        other => panic!("a reply was expected: {other:?}"),
    }
}

fn new_submit_request(group: &str, command: &str) -> SubmitRequest {
    let command = command.as_bytes().to_vec().into();
    SubmitRequest { group: format!("test/{group}"), command, ..Default::default() }
}

/// Returns whether a failed request had no effect and never will, so that it is safe to retry.
fn had_no_effect(status: &Status) -> bool {
    [
        reason::NOT_LEADER,
        reason::GROUP_NOT_READY,
        reason::OVERLOADED,
        reason::GROUP_NOT_FOUND,
        reason::NO_QUORUM,
        reason::REPLICA_FAILED,
        reason::RIGHTS_OUTDATED,
        reason::SHUTTING_DOWN,
        reason::STORAGE_FAILED,
        reason::STORAGE_FULL,
        reason::STORAGE_STALLED,
    ]
    .contains(&reason_of(status).as_str())
}

/// Returns whether the outcome of a failed request is unknown, because the leader was lost before it answered
/// or was too slow.
fn is_outcome_unknown(status: &Status) -> bool {
    let is_timeout = [Code::Cancelled, Code::DeadlineExceeded].contains(&status.code());
    is_timeout || reason_of(status) == reason::OUTCOME_UNKNOWN
}

/// Returns whether an idempotent catalog change may be retried: the catalog had no leader, the response was
/// lost, or the node does not know enough other nodes yet.
fn is_retryable(status: &Status) -> bool {
    had_no_effect(status) || is_outcome_unknown(status) || reason_of(status) == reason::NOT_ENOUGH_NODES
}

impl Cluster {
    /// Uploads a component to `node`.
    ///
    /// # Errors
    /// Returns the node's error status.
    pub async fn upload_bytes(&self, node: u64, reference: &str, bytes: &[u8]) -> Result<(), Box<Status>> {
        let header = UploadPluginHeader {
            reference: reference.to_owned(),
            size_bytes: bytes.len() as u64,
            ..Default::default()
        };
        let mut parts = vec![UploadPluginRequest { part: Some(Part::Header(header)) }];
        parts.extend(
            bytes
                .chunks(CHUNK_BYTES)
                .map(|chunk| UploadPluginRequest { part: Some(Part::Chunk(chunk.to_vec().into())) }),
        );
        let mut request = Request::new(tokio_stream::iter(parts));
        // An upload waits for the compilation, which is slow on a busy machine.
        request.set_timeout(wait::WAIT_TIMEOUT);
        let mut client = PluginsClient::new(self.channel(node).await);
        client.upload(request).await.map(|_| ()).map_err(Box::new)
    }

    /// Uploads one of the repository's plugins as `test/NAME@1`.
    ///
    /// # Panics
    /// If the upload is refused.
    pub async fn upload(&self, name: &str) {
        let bytes = fs::read(component(name)).expect("the component can be read");
        let reference = format!("test/{name}@1");
        wait::until(&format!("{reference} is published"), async || {
            match self.upload_bytes(1, &reference, &bytes).await {
                Ok(()) => Ok(()),
                Err(status) if is_retryable(&status) => Err(status.to_string()),
                Err(status) => panic!("{reference}: {status:?}"),
            }
        })
        .await;
    }

    /// Creates the group `test/GROUP`, which runs `test/PLUGIN@1`, with a replica on every node.
    ///
    /// # Panics
    /// If the request is refused.
    pub async fn create(&self, group: &str, plugin: &str) {
        self.create_with(group, plugin, GroupLimits::default()).await;
    }

    /// Creates the group `test/GROUP`, which runs `test/PLUGIN@1`, with the given limits.
    ///
    /// # Panics
    /// If the request is refused.
    pub async fn create_with(&self, group: &str, plugin: &str, limits: GroupLimits) {
        let request = CreateGroupRequest {
            name: format!("test/{group}"),
            plugin: format!("test/{plugin}@1"),
            limits: Some(limits),
            ..Default::default()
        };
        self.create_group(request).await;
    }

    /// Creates the group `test/GROUP` with replicas only on `nodes`.
    ///
    /// # Panics
    /// If the request is refused.
    pub async fn create_on(&self, group: &str, plugin: &str, nodes: &[u64]) {
        let request = CreateGroupRequest {
            name: format!("test/{group}"),
            plugin: format!("test/{plugin}@1"),
            nodes: nodes.to_vec(),
            ..Default::default()
        };
        self.create_group(request).await;
    }

    /// Creates a group through node 1, with retries. Repeating the same request is idempotent.
    async fn create_group(&self, group: CreateGroupRequest) {
        wait::until(&format!("{} is created", group.name), async || {
            let mut request = Request::new(group.clone());
            request.set_timeout(SETUP_TIMEOUT);
            match GroupsClient::new(self.channel(1).await).create(request).await {
                Ok(_) => Ok(()),
                Err(status) if is_retryable(&status) => Err(status.to_string()),
                Err(status) => panic!("{}: {status:?}", group.name),
            }
        })
        .await;
    }

    /// Submits a command to one node, without retries.
    ///
    /// # Errors
    /// Returns the node's error status.
    pub async fn submit_to(
        &self,
        node: u64,
        group: &str,
        command: &str,
    ) -> Result<SubmitResponse, Box<Status>> {
        self.submit_request(node, Request::new(new_submit_request(group, command))).await
    }

    async fn submit_request(
        &self,
        node: u64,
        request: Request<SubmitRequest>,
    ) -> Result<SubmitResponse, Box<Status>> {
        let mut client = CommandsClient::new(self.channel(node).await);
        client.submit(request).await.map(tonic::Response::into_inner).map_err(Box::new)
    }

    /// Submits a command to the group's leader, and waits until it is applied. In a cluster of several nodes,
    /// the leader may change before it answers, so the command is sent in a session, which deduplicates
    /// retries.
    ///
    /// # Panics
    /// If the command is refused with a permanent error.
    pub async fn submit(&self, group: &str, command: &str) -> SubmitResponse {
        let in_session = self.nodes().len() > 1;
        let mut ticket = if in_session { self.idle_sessions.take(group) } else { None };
        let mut may_be_applied = false;
        let submitted = wait::until(&format!("{command:?} is applied"), async || {
            if in_session && ticket.is_none() {
                ticket = Some(self.open_session(group).await?);
            }
            let mut reasons = String::new();
            for node in self.nodes().iter().filter(|node| node.is_running()) {
                let mut request =
                    Request::new(SubmitRequest { ticket, ..new_submit_request(group, command) });
                request.set_timeout(COMMAND_TIMEOUT);
                let status = match self.submit_request(node.id(), request).await {
                    Ok(response) => return Ok(response),
                    Err(status) => status,
                };
                if in_session && is_outcome_unknown(&status) {
                    may_be_applied = true;
                } else if !may_be_applied && reason_of(&status) == reason::SESSION_EXPIRED {
                    // The session was idle for too long, or a recovery of the group lost it.
                    ticket = None;
                    return Err(status.to_string());
                } else {
                    assert!(had_no_effect(&status), "{command:?} at node {}: {status:?}", node.id());
                }
                reasons.push_str(status.message());
            }
            Err(reasons)
        })
        .await;
        if let Some(answered) = ticket {
            self.idle_sessions.put_back(group, answered);
        }
        submitted
    }

    /// Opens a session in a group, and returns the ticket (session ID and sequence number) for its first
    /// command. If a leader change loses the response, the orphaned session expires by itself.
    async fn open_session(&self, group: &str) -> Result<Ticket, String> {
        let request = OpenSessionRequest { group: format!("test/{group}"), timeout_ms: SESSION_TIMEOUT_MS };
        let mut reasons = String::new();
        for node in self.nodes().iter().filter(|node| node.is_running()) {
            let mut client = CommandsClient::new(self.channel(node.id()).await);
            match client.open_session(request.clone()).await {
                Ok(opened) => {
                    let session = opened.into_inner().session;
                    return Ok(Ticket { session, sequence: 1, answered_below: 1 });
                }
                Err(status) => reasons.push_str(status.message()),
            }
        }
        Err(reasons)
    }

    /// Submits a command and returns its reply.
    ///
    /// # Panics
    /// If the outcome is not a reply.
    pub async fn submit_reply(&self, group: &str, command: &str) -> String {
        reply(self.submit(group, command).await.outcome.as_ref())
    }

    /// Sends a query to one node, without retries.
    ///
    /// # Errors
    /// Returns the node's error status.
    pub async fn query_at(
        &self,
        node: u64,
        group: &str,
        request: &str,
        consistency: Consistency,
    ) -> Result<QueryResponse, Box<Status>> {
        let request = QueryRequest {
            group: format!("test/{group}"),
            request: request.as_bytes().to_vec().into(),
            consistency: consistency.into(),
            max_staleness_ms: 0,
            route: None,
        };
        let mut client = CommandsClient::new(self.channel(node).await);
        client.query(request).await.map(tonic::Response::into_inner).map_err(Box::new)
    }

    /// Runs a linearizable query on any running node, with retries, and returns the reply.
    pub async fn query_reply(&self, group: &str, request: &str) -> String {
        wait::until(&format!("{request:?} is answered"), || async {
            let mut reasons = String::new();
            for node in self.nodes().iter().filter(|node| node.is_running()) {
                match self.query_at(node.id(), group, request, Consistency::Linearizable).await {
                    Ok(response) => return Ok(reply(response.outcome.as_ref())),
                    Err(status) => reasons.push_str(status.message()),
                }
            }
            Err(reasons)
        })
        .await
    }

    /// Returns the status of the group's replica on `node`, as that node reports it.
    ///
    /// # Errors
    /// If the request fails, or the node has no replica of the group.
    pub async fn replica(&self, node: u64, group: &str) -> Result<ReplicaStatus, String> {
        let request = DescribeGroupRequest { name: format!("test/{group}") };
        let mut client = GroupsClient::new(self.channel(node).await);
        let described = client.describe(request).await.map_err(|status| status.to_string())?.into_inner();
        described.replica.ok_or_else(|| format!("node {node} holds no replica of {group}"))
    }

    /// Waits until the group has a running leader, and returns its node ID.
    pub async fn leader(&self, group: &str) -> u64 {
        wait::until(&format!("{group} has a leader that a running node knows"), || async {
            for node in self.nodes().iter().filter(|node| node.is_running()) {
                if let Ok(replica) = self.replica(node.id(), group).await
                    && replica.leader_node != 0
                    && self.node(replica.leader_node).is_running()
                {
                    return Ok(replica.leader_node);
                }
            }
            Err("no leader is known".to_owned())
        })
        .await
    }

    /// Submits `command(1)`, `command(2)` and so on, until every running node has compacted the entry after
    /// `last`. Any leader must then send a snapshot to a replica whose log ends at `last`. Returns the number
    /// of commands submitted.
    ///
    /// # Panics
    /// If the logs are never compacted.
    pub async fn submit_until_compacted(
        &self,
        group: &str,
        last: u64,
        command: impl Fn(u64) -> String,
    ) -> u64 {
        for number in 1..=COMMANDS_UNTIL_COMPACTION_MAX {
            self.submit(group, &command(number)).await;
            let mut is_compacted = true;
            for node in self.nodes().iter().filter(|node| node.is_running()) {
                is_compacted &= self.replica(node.id(), group).await.expect("a replica").log_first > last + 1;
            }
            if is_compacted {
                return number;
            }
        }
        panic!("the logs of {group} are never compacted")
    }

    /// Waits until a group with a replica on every node has applied the same index on all of them, and
    /// returns that index.
    ///
    /// # Panics
    /// If the replicas' digests differ.
    pub async fn assert_replicas_converge(&self, group: &str) -> u64 {
        let nodes: Vec<u64> = self.nodes().iter().map(crate::Node::id).collect();
        self.assert_replicas_converge_on(group, &nodes).await
    }

    /// Waits until the group's replicas on `nodes` have applied the same index, and returns that index.
    ///
    /// # Panics
    /// If the replicas' digests differ.
    pub async fn assert_replicas_converge_on(&self, group: &str, nodes: &[u64]) -> u64 {
        let replicas = wait::until(&format!("every replica of {group} has caught up"), || async {
            let mut replicas = Vec::new();
            for node in nodes {
                let replica = self.replica(*node, group).await?;
                if replica.state() != ReplicaState::Running {
                    return Err(format!("node {node}: {:?} {}", replica.state(), replica.state_reason));
                }
                replicas.push(replica);
            }
            let is_lagging = replicas
                .iter()
                .any(|replica| replica.applied != replicas[0].applied || replica.applied != replica.log_last);
            if is_lagging { Err(format!("{replicas:?}")) } else { Ok(replicas) }
        })
        .await;
        for replica in &replicas {
            assert_eq!(replica.digest, replicas[0].digest, "replicas differ: {replicas:?}");
            assert!(!replica.digest.is_empty());
        }
        replicas[0].applied
    }
}
