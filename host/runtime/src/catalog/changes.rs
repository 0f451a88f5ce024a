//! Submits catalog changes: forwards them to the catalog's leader, retries while there is none, and waits
//! until they are applied locally.

use super::{Catalog, response};
use crate::{Deadline, LeaderHint, RequestError, clock, replicas::Registry, requester::current_requester};
use bytes::Bytes;
use quorate_catalog::{
    AuthContext, CatalogCommand, CatalogError, CatalogReply, Change, Denied, Principal, Requester, wording,
};
use quorate_consensus::Role;
use quorate_proto::reason;
use quorate_replica::ports::Outcome;
use quorate_transport::{CallError, CatalogResponse};
use quorate_types::{GroupId, Level, NodeId, Position};
use std::time::Duration;

/// The backoff before a retry when the catalog's leader is unknown.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// The failure of one attempt to submit a change.
enum AttemptError {
    /// The change was definitely not applied, and can be retried. Holds a hint for the current leader.
    Retry(Option<NodeId>),
    /// The change must not be retried.
    Fatal(RequestError),
}

impl Catalog {
    /// Submits a change, and waits until this node has applied it too, or until the deadline.
    pub(crate) async fn change(
        &self,
        change: Change,
        deadline: Deadline,
    ) -> Result<CatalogReply, RequestError> {
        self.requests.router.wait_for_membership(deadline).await?;
        // Older nodes cannot parse the name of a key range or of a detached group (one that is deleted but
        // retained, or still being imported), and would apply the change with a different outcome.
        let is_detached = self
            .cluster
            .catalog_state()
            .group_name_in(&change)
            .is_some_and(|name| name.detached_id().is_some());
        if is_detached {
            self.require_finalized(Level::BACKUPS, "retaining deleted groups", deadline).await?;
        }
        if self.cluster.catalog_state().group_name_in(&change).is_some_and(|name| name.range_id().is_some()) {
            self.require_ranges(deadline).await?;
        }
        let command = self.command_for(change).encode();
        let mut hinted_leader = None;
        // Try the connected peers too, because nodes in the configuration may have been replaced by others.
        let connected = || self.cluster.reachable().into_iter().filter(|node| *node != self.cluster.node());
        let known_peers = || self.cluster.configured_nodes().into_iter().chain(connected());
        let mut fallback_nodes = std::iter::repeat_with(known_peers).flatten();
        loop {
            let leader = hinted_leader.take().or_else(|| self.leader());
            // A joining node learns of no leader until it has joined, so it tries its known peers in turn.
            let leader = leader.or_else(|| if self.is_joining() { fallback_nodes.next() } else { None });
            let attempt = match leader {
                Some(node) if node == self.cluster.node() => {
                    self.propose_locally(command.clone(), deadline).await
                }
                Some(node) => self.forward_change(node, command.clone(), deadline).await,
                None => Err(AttemptError::Retry(None)),
            };
            match attempt {
                Ok((index, outcome)) => {
                    wait_applied(&self.registry, index, deadline).await;
                    return CatalogReply::from_outcome(&outcome).map_err(catalog_error);
                }
                Err(AttemptError::Fatal(error)) => return Err(error),
                Err(AttemptError::Retry(other)) => hinted_leader = other.filter(|node| leader != Some(*node)),
            }
            if deadline.remaining() <= RETRY_BACKOFF {
                let detail = "no catalog leader was found";
                return Err(RequestError::NoQuorum {
                    group: GroupId::CATALOG,
                    detail,
                    waited: deadline.elapsed(),
                });
            }
            if hinted_leader.is_none() {
                tokio::select! {
                    () = self.stopping.cancelled() => return Err(RequestError::ShuttingDown),
                    () = tokio::time::sleep(RETRY_BACKOFF) => {}
                }
            }
        }
    }

    /// Like [`change`](Self::change), but fails unless this node leads the catalog.
    pub(crate) async fn change_as_leader(
        &self,
        change: Change,
        deadline: Deadline,
    ) -> Result<CatalogReply, RequestError> {
        let command = self.command_for(change).encode();
        let submitted = self.requests.propose(GroupId::CATALOG, command.into(), deadline).await?;
        wait_applied(&self.registry, submitted.position.index, deadline).await;
        CatalogReply::from_outcome(&submitted.outcome).map_err(catalog_error)
    }

    /// Fails if the catalog would currently refuse the change. Call this before preparations that a later
    /// refusal would not undo.
    pub(crate) async fn check(&self, change: &Change, deadline: Deadline) -> Result<(), RequestError> {
        let command = self.command_for(change.clone());
        if self.dry_run(&command).is_ok() {
            return Ok(());
        }
        // The local catalog may be stale, for example if quota has been freed since.
        self.requests.barrier(GroupId::CATALOG, deadline).await?;
        self.dry_run(&command).map(drop).map_err(catalog_error)
    }

    /// Applies a command to a copy of the local catalog state, and returns the result. Changes nothing.
    pub(crate) fn dry_run(&self, command: &CatalogCommand) -> Result<CatalogReply, CatalogError> {
        self.cluster.catalog_state().as_ref().clone().apply(Position::default(), command)
    }

    /// Wraps a change in a command that carries the identity of the current task's requester.
    pub(crate) fn command_for(&self, change: Change) -> CatalogCommand {
        let (state, node) = (self.cluster.catalog_state(), self.cluster.node());
        // Older nodes would mistake an unauthenticated requester for a node's local user.
        let is_supported =
            |principal: Principal| principal != Principal::Anonymous || state.level() >= Level::ROLE_CHANGES;
        let requester = current_requester().filter(|requester| is_supported(requester.principal()));
        let actor = match requester.as_ref().map(Requester::principal) {
            None => format!("node {node}"),
            Some(Principal::Local) => format!("the user of node {node}"),
            Some(Principal::Anonymous | Principal::User(_) | Principal::UnverifiedUser) => {
                wording::ANONYMOUS_ACTOR.to_owned()
            }
            Some(Principal::Operator(operator)) => operator.actor(),
            Some(Principal::Token(id)) => {
                state.access().token(id).map_or_else(|| format!("token {id}"), |token| token.name.clone())
            }
        };
        CatalogCommand { actor, change, requester }
    }

    /// Checks the requester's permissions for a change against the catalog leader's current state.
    fn authorize(&self, command: &Bytes) -> Result<(), RequestError> {
        // The catalog itself refuses a command that cannot be decoded.
        let Ok(command) = CatalogCommand::decode(command) else { return Ok(()) };
        let context = AuthContext { time_ms: clock::now().wall_ms, ..AuthContext::default() };
        Ok(self.cluster.catalog_state().allow_change(&command, &context)?)
    }

    /// Returns the catalog's leader, as far as this node knows.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        let leadership = self.registry.get(GroupId::CATALOG)?.shared.raft_role();
        match leadership.role {
            Role::Leader => Some(self.cluster.node()),
            _ => leadership.leader.map(|leader| leader.node),
        }
    }

    async fn propose_locally(
        &self,
        command: Bytes,
        deadline: Deadline,
    ) -> Result<(u64, Outcome), AttemptError> {
        self.authorize(&command).map_err(AttemptError::Fatal)?;
        match self.requests.propose(GroupId::CATALOG, command.into(), deadline).await {
            Ok(submitted) => Ok((submitted.position.index, submitted.outcome)),
            Err(RequestError::NotLeader { leader, .. }) => {
                Err(AttemptError::Retry(leader.map(|hint| hint.node)))
            }
            Err(RequestError::GroupNotReady { .. } | RequestError::Overloaded { .. }) => {
                Err(AttemptError::Retry(None))
            }
            Err(error) => Err(AttemptError::Fatal(error)),
        }
    }

    async fn forward_change(
        &self,
        node: NodeId,
        command: Bytes,
        deadline: Deadline,
    ) -> Result<(u64, Outcome), AttemptError> {
        let peers = &self.cluster.peers;
        let unknown =
            |detail| AttemptError::Fatal(RequestError::OutcomeUnknown { group: GroupId::CATALOG, detail });
        match peers.change_catalog(node, command, deadline.remaining()).await {
            Ok(CatalogResponse::Changed(answer)) => {
                response::decode(answer).ok_or_else(|| unknown("the catalog leader sent an invalid response"))
            }
            Ok(CatalogResponse::NotLeader { leader }) => {
                if let Some((node, address)) = &leader
                    && self.is_joining()
                    && let Err(error) = peers.add_address(*node, address)
                {
                    tracing::warn!(%node, %error, "invalid address for the catalog leader");
                }
                Err(AttemptError::Retry(leader.map(|leader| leader.0)))
            }
            Ok(CatalogResponse::Refused { outcome_unknown: true, .. }) => {
                Err(unknown("the catalog leader lost leadership before the change was applied"))
            }
            Ok(CatalogResponse::Refused { reason, .. }) if reason == reason::TOKEN_MISSING => {
                Err(AttemptError::Fatal(Denied::TokenMissing.into()))
            }
            Ok(CatalogResponse::Refused { reason, .. })
                if [reason::TOKEN_INVALID, reason::PERMISSION_DENIED].contains(&reason.as_str()) =>
            {
                let detail = "the catalog leader no longer accepts it";
                Err(AttemptError::Fatal(Denied::TokenInvalid { cause: detail }.into()))
            }
            Ok(CatalogResponse::Refused { reason, message, .. }) => {
                tracing::debug!(%node, reason, message, "catalog change refused; retrying");
                Err(AttemptError::Retry(None))
            }
            Err(CallError::Closed) => Err(AttemptError::Fatal(RequestError::ShuttingDown)),
            Err(error) if error.outcome_unknown() => {
                Err(unknown("the connection to the catalog leader was lost before it responded"))
            }
            Err(_) => Err(AttemptError::Retry(None)),
        }
    }

    /// Proposes a change that another node has forwarded, if this node leads the catalog.
    pub(crate) async fn handle_forwarded_change(
        &self,
        command: Bytes,
        deadline: Deadline,
    ) -> CatalogResponse {
        let refused = |error: &RequestError, outcome_unknown| CatalogResponse::Refused {
            reason: error.reason().to_owned(),
            message: error.to_string(),
            outcome_unknown,
        };
        if let Err(error) = self.authorize(&command) {
            return refused(&error, false);
        }
        match self.requests.propose(GroupId::CATALOG, command.into(), deadline).await {
            Ok(submitted) => match response::encode(submitted.position.index, &submitted.outcome) {
                Some(answer) => CatalogResponse::Changed(answer),
                None => refused(&RequestError::Internal { detail: "the catalog trapped".to_owned() }, false),
            },
            Err(RequestError::NotLeader { leader, .. }) => CatalogResponse::NotLeader {
                leader: leader.map(|LeaderHint { node, address }| (node, address)),
            },
            Err(error @ RequestError::OutcomeUnknown { .. }) => refused(&error, true),
            Err(error) => refused(&error, false),
        }
    }
}

/// Waits until this node has applied the catalog up to `index`, or until the deadline.
async fn wait_applied(registry: &Registry, index: u64, deadline: Deadline) {
    let Some(catalog) = registry.get(GroupId::CATALOG) else { return };
    let mut applied = catalog.shared.applied.subscribe();
    drop(catalog);
    // A timeout or a closed replica is not an error, because later reads can catch up with the leader.
    let _ = tokio::time::timeout(deadline.remaining(), applied.wait_for(|applied| *applied >= index)).await;
}

/// Converts a catalog refusal into an API error.
fn catalog_error(error: CatalogError) -> RequestError {
    let detail = wording::error(&error);
    match error {
        CatalogError::NodeUnknown { node } => RequestError::NodeNotFound { node },
        CatalogError::PluginUnknown { reference } => {
            RequestError::PluginNotFound { reference: reference.to_string() }
        }
        CatalogError::VersionTaken { reference, .. } => RequestError::VersionTaken { reference },
        CatalogError::PluginInUse { reference, group } => {
            RequestError::PluginInUse { reference: reference.to_string(), group: group.to_string() }
        }
        CatalogError::GroupUnknown { name } => RequestError::GroupNotFound { name: name.to_string() },
        CatalogError::GroupIdUnknown { id } => RequestError::GroupNotFound { name: id.to_string() },
        CatalogError::MemberUnknown { group, node } => {
            RequestError::MemberNotFound { name: group, node, detail: "holds no replica" }
        }
        CatalogError::NameTaken { name, .. } => RequestError::NameTaken { name },
        CatalogError::NoPreviousVersion { name } => RequestError::NothingToRollBack { name },
        CatalogError::ChangeInProgress { name } => RequestError::ChangeInProgress { name },
        CatalogError::NotUndeletable { name } => RequestError::UndeleteRefused { name },
        CatalogError::RangeRequired { name } => RequestError::RangeRequired { name },
        CatalogError::ReshardingRefused { name, cause } => {
            RequestError::ReshardingRefused { name, detail: wording::cause(&cause) }
        }
        CatalogError::NoPendingUpgrade { name } => RequestError::NoUpgrade { name },
        CatalogError::MachineKindMismatch { group, reference } => RequestError::UpgradeRefused {
            name: group,
            reference: reference.to_string(),
            detail:
                "the plugin is of a different kind, and store machines and memory machines cannot exchange \
                 state"
                    .to_owned(),
        },
        CatalogError::LimitOutOfRange { .. } => {
            RequestError::InvalidArgument { argument: "a limit of the group", detail }
        }
        CatalogError::InvalidPlacement { cause } => RequestError::InvalidArgument {
            argument: "the placement request",
            detail: wording::cause(&cause),
        },
        CatalogError::NodeDraining { node } => RequestError::NodeDraining { node },
        CatalogError::NodeInUse { node, group } => RequestError::NodeInUse { node, group },
        CatalogError::InvalidMembership { cause } => {
            RequestError::InvalidArgument { argument: "the node selection", detail: wording::cause(&cause) }
        }
        CatalogError::TenantUnknown { tenant } => RequestError::TenantNotFound { tenant },
        CatalogError::TenantInUse { tenant, group } => RequestError::TenantInUse { tenant, group },
        CatalogError::IssuerUnknown { name } => RequestError::IssuerNotFound { name },
        CatalogError::IssuerExists { name } => RequestError::IssuerExists { name },
        CatalogError::TokenUnknown { token } => RequestError::TokenNotFound { token },
        CatalogError::QuotaExceeded { quota, max, .. } => {
            RequestError::QuotaExceeded { quota, max: Some(max), detail }
        }
        CatalogError::DirectoryMismatch { .. }
        | CatalogError::ImportIncomplete { .. }
        | CatalogError::TokenConflict { .. }
        | CatalogError::NodeRemoved { .. }
        | CatalogError::Malformed { .. }
        | CatalogError::CapacityExceeded { .. }
        | CatalogError::AddressTaken { .. } => RequestError::CatalogRefused { detail },
    }
}
