//! What a request can come to other than an answer. A variant carries the values and the message; all else
//! stands in [the table of errors](quorate_proto::errors).

use quorate_catalog::Denied;
use quorate_machine::PluginRefusal;
use quorate_node::quotas::RateExceeded;
use quorate_proto::errors::{self, ErrorKind};
use quorate_replica::ports::{RetentionRefusal, SessionRefusal};
use quorate_types::{GroupId, GroupName, NodeId, PluginReference, RangeRefusal, TenantName, TokenId};
use std::time::Duration;

/// The leader of a group, as far as the node that was asked knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderHint {
    /// The node that leads.
    pub node: NodeId,
    /// Where it takes requests, as `host:port`.
    pub address: String,
}

/// Why a request was not answered.
///
/// The text says what happened, [`RequestError::cause`] why, [`RequestError::remedy`] what to do, and
/// [`RequestError::reason`] is the code that programs tell them apart by.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RequestError {
    /// This replica does not lead the group, or the node holds none of its replicas.
    #[error("this node is not the leader of group {group}{}", leader_text(.leader.as_ref()))]
    NotLeader {
        /// The group.
        group: GroupId,
        /// Who leads, when that is known.
        leader: Option<LeaderHint>,
    },
    /// No group of that name.
    #[error("group {name:?} not found")]
    GroupNotFound {
        /// What was asked for: a name, or a number.
        name: String,
    },
    /// The group exists, but its replica here cannot take requests.
    #[error("group {group} is not ready on this node: {why}")]
    GroupNotReady {
        /// The group.
        group: GroupId,
        /// What it waits for.
        why: String,
    },
    /// The replica of the group on this node met an error and stopped.
    #[error("the replica of group {group} on this node has stopped: {why}")]
    ReplicaFailed {
        /// The group.
        group: GroupId,
        /// What it met.
        why: String,
    },
    /// No plugin of that name and version.
    #[error("plugin {reference} not found")]
    PluginNotFound {
        /// What was asked for.
        reference: String,
    },
    /// No node of that number.
    #[error("node {node} not found")]
    NodeNotFound {
        /// What was asked for.
        node: NodeId,
    },
    /// The node is being emptied and is given no replica.
    #[error("node {node} is draining and accepts no new replicas")]
    NodeDraining {
        /// Which.
        node: NodeId,
    },
    /// The node holds no replica of the group that can do what is asked.
    #[error("node {node} {why} of group {name}")]
    MemberNotFound {
        /// The group.
        name: GroupName,
        /// What was asked for.
        node: NodeId,
        /// What it is not, such as "holds no voter".
        why: &'static str,
    },
    /// The leadership stays where it is.
    #[error("failed to transfer leadership of group {name}: {why}")]
    TransferFailed {
        /// The group.
        name: GroupName,
        /// What kept it from being handed over.
        why: String,
    },
    /// The group is not recovered.
    #[error("failed to recover group {name}: {why}")]
    RecoveryRefused {
        /// The group.
        name: GroupName,
        /// What speaks against it.
        why: String,
    },
    /// A group of that name exists.
    #[error("group {name} already exists")]
    NameTaken {
        /// The name.
        name: GroupName,
    },
    /// The version of the plugin was published before, with other bytes.
    #[error("{reference} is already published with different contents; published versions are immutable")]
    VersionTaken {
        /// The plugin.
        reference: PluginReference,
    },
    /// The plugin cannot be deleted or changed while groups run it.
    #[error("{reference} is in use by group {group}")]
    PluginInUse {
        /// The plugin.
        reference: String,
        /// One of the groups that run it.
        group: String,
    },
    /// The command is larger than the group takes.
    #[error("the command is {bytes} bytes, but group {group} accepts at most {bytes_max}")]
    CommandTooLarge {
        /// The group.
        group: GroupId,
        /// Its size.
        bytes: usize,
        /// The most there may be.
        bytes_max: usize,
    },
    /// The query's request is larger than the group takes.
    #[error("the request is {bytes} bytes, but group {group} accepts at most {bytes_max}")]
    RequestTooLarge {
        /// The group.
        group: GroupId,
        /// Its size.
        bytes: usize,
        /// The most there may be.
        bytes_max: usize,
    },
    /// The group takes no commands, after too many have trapped.
    #[error("group {name} is frozen: it reached its limit of consecutive traps")]
    GroupFrozen {
        /// The group.
        name: GroupName,
    },
    /// A session does not allow what was asked for. It had no effect.
    #[error("group {group}: {refusal}")]
    SessionRefused {
        /// The group.
        group: GroupId,
        /// Why.
        refusal: SessionRefusal,
    },
    /// A request that involves retained events, a consumer or an idempotency key had no effect.
    #[error("group {name}: {refusal}")]
    RetentionRefused {
        /// The group's name, or its ID if it no longer exists.
        name: String,
        /// The reason.
        refusal: RetentionRefusal,
    },
    /// A range did not pass the request to its plugin.
    #[error("range {name}: {:.200}", .refusal.to_string())]
    RangeRefused {
        /// The range.
        name: GroupName,
        /// The reason.
        refusal: RangeRefusal,
    },
    /// A request to a sharded group has no routing key.
    #[error("group {name} is sharded, so the request needs a routing key or the name of a range")]
    KeyRequired {
        /// The group.
        name: GroupName,
    },
    /// The request applies to one range, but names a sharded group.
    #[error("group {name} is sharded, so the request must name one of its ranges")]
    RangeRequired {
        /// The group.
        name: GroupName,
    },
    /// The request applies only to sharded groups.
    #[error("group {name} is not sharded")]
    NotSharded {
        /// The group.
        name: GroupName,
    },
    /// A split or merge cannot start.
    #[error("cannot reshard group {name}: {why}")]
    ReshardingRefused {
        /// The group.
        name: GroupName,
        /// The cause.
        why: String,
    },
    /// The error of a range that this node contacted for the client.
    #[error("{message}")]
    Relayed {
        /// The row of the error table.
        kind: &'static ErrorKind,
        /// The original message.
        message: String,
    },
    /// There is no older version to roll a group back to.
    #[error("group {name} has no previous version to roll back to")]
    NothingToRollBack {
        /// The group.
        name: GroupName,
    },
    /// A reconfiguration would overlap with another upgrade or reconfiguration.
    #[error("another upgrade or reconfiguration of group {name} is in progress")]
    ChangeInProgress {
        /// The group.
        name: GroupName,
    },
    /// A feature needs a finalized upgrade.
    #[error("{feature} is not available until the cluster's upgrade is finalized")]
    NotFinalized {
        /// The feature.
        feature: &'static str,
    },
    /// Nodes prevent the finalization of an upgrade.
    #[error("the upgrade cannot be finalized: {why}")]
    FinalizationBlocked {
        /// The nodes, each with the cause.
        why: String,
    },
    /// No upgrade of the group is under way.
    #[error("no upgrade of group {name} is in progress")]
    NoUpgrade {
        /// The group.
        name: GroupName,
    },
    /// The name of a deleted group has been used since.
    #[error("cannot undelete group {name}: another group has had its name since")]
    UndeleteRefused {
        /// The deleted group.
        name: GroupName,
    },
    /// The state of an import is not acceptable.
    #[error("cannot import group {name}: {why}")]
    ImportInvalid {
        /// The new group.
        name: GroupName,
        /// The problem.
        why: String,
    },
    /// The state of an import could not be written.
    #[error("node {node} failed to store the imported state: {why}")]
    ImportNotStored {
        /// The node.
        node: NodeId,
        /// The cause.
        why: String,
    },
    /// The plugin cannot take over the group's state.
    #[error("group {name} cannot run {reference}: {why}")]
    UpgradeRefused {
        /// The group.
        name: GroupName,
        /// The plugin.
        reference: String,
        /// What speaks against it.
        why: String,
    },
    /// A version could not be tried in a copy of the group.
    #[error("failed to verify {reference} on a copy of group {name}: {why}")]
    UpgradeUnverified {
        /// The group.
        name: GroupName,
        /// The plugin.
        reference: String,
        /// What speaks against it.
        why: String,
    },
    /// A bounded queue is full.
    #[error("the node is overloaded: {queue} is full")]
    Overloaded {
        /// Which queue.
        queue: &'static str,
    },
    /// A range is far above its split threshold.
    #[error("range {group} is growing faster than it can be split, so its writers are throttled")]
    RangeThrottled {
        /// The range.
        group: GroupId,
    },
    /// A majority of the group did not answer in time; the request certainly had no effect.
    #[error("group {group} has no quorum: {why} within {waited:.1?}")]
    NoQuorum {
        /// The group.
        group: GroupId,
        /// What was waited for in vain.
        why: &'static str,
        /// How long.
        waited: Duration,
    },
    /// The deadline passed; the request certainly had no effect.
    #[error("deadline exceeded after {waited:.1?} while waiting for {what}")]
    DeadlineExceeded {
        /// What was waited for.
        what: String,
        /// How long.
        waited: Duration,
    },
    /// The command may or may not be applied: its answer was lost.
    #[error("the command may or may not have been applied to group {group}: {why}")]
    OutcomeUnknown {
        /// The group.
        group: GroupId,
        /// How the answer was lost.
        why: &'static str,
    },
    /// The bytes are no plugin that this cluster runs.
    #[error("the plugin was refused: {why}")]
    PluginRefused {
        /// The kind of the refusal, such as `PLUGIN_FOREIGN_IMPORT`.
        kind: &'static ErrorKind,
        /// What is wrong with it.
        why: String,
        /// What its author can do.
        remedy: &'static str,
    },
    /// Something in the request is not as it must be.
    #[error("{what} is not valid: {why}")]
    InvalidArgument {
        /// Which part of the request.
        what: &'static str,
        /// What is wrong with it.
        why: String,
    },
    /// Fewer nodes are there than the group is to have replicas.
    #[error("not enough nodes ({wanted} required, {available} available): {why}")]
    NotEnoughNodes {
        /// How many replicas are to be placed.
        wanted: usize,
        /// How many nodes could take one.
        available: usize,
        /// What keeps the others from it.
        why: String,
    },
    /// Fewer nodes can take a replica of a new group than it is to have.
    #[error("failed to create group {name}: {why}")]
    GroupUnplaced {
        /// The group.
        name: GroupName,
        /// What it was to run.
        plugin: PluginReference,
        /// How many nodes could take a replica.
        available: usize,
        /// What keeps the others from it.
        why: String,
    },
    /// The node holds a replica, and is not removed.
    #[error("cannot remove node {node}: it holds a replica of group {group}")]
    NodeInUse {
        /// The node.
        node: NodeId,
        /// One of the groups.
        group: GroupName,
    },
    /// The catalog refused a change for a reason that has no code of its own.
    #[error("the catalog refused the change: {why}")]
    CatalogRefused {
        /// Its reason.
        why: String,
    },
    /// The disk has no room.
    #[error("the disk of node {node} is full: {why}")]
    StorageFull {
        /// The node.
        node: NodeId,
        /// What could not be written.
        why: String,
    },
    /// The disk cannot be written, for another reason than its size.
    #[error("storage failed on node {node}: {why}")]
    StorageFailed {
        /// The node.
        node: NodeId,
        /// What happened.
        why: String,
    },
    /// The disk finishes no write, and fails none either.
    #[error("the disk of node {node} is stalled; the node is unavailable until writes complete again")]
    StorageStalled {
        /// The node.
        node: NodeId,
    },
    /// The node has lost its data folder, and with it what it promised to the others.
    #[error("node {node} is unavailable: its data directory is not the one that node {by} has on record")]
    FolderLost {
        /// The node.
        node: NodeId,
        /// Who knows it with another one.
        by: NodeId,
    },
    /// The node lives in a copy of the data folder of a node that goes on.
    #[error(
        "this process cannot join the cluster: its data directory is a copy, and node {by} is in contact \
         with the original node {node}"
    )]
    FolderRunsTwice {
        /// The node.
        node: NodeId,
        /// Who hears the other one.
        by: NodeId,
    },
    /// The node was removed from the cluster.
    #[error("node {node} is unavailable: node {by} reports that it was removed from the cluster")]
    NodeRemoved {
        /// The node.
        node: NodeId,
        /// Who says so.
        by: NodeId,
    },
    /// The node belongs to no cluster yet.
    #[error("node {node} has not bootstrapped or joined a cluster yet: {why}")]
    NotFounded {
        /// The node.
        node: NodeId,
        /// What it waits for.
        why: String,
    },
    /// Two nodes of clusters with the same name have met.
    #[error("node {node} and node {by} belong to different clusters with the same name")]
    OtherCluster {
        /// The node.
        node: NodeId,
        /// The one that has met it.
        by: NodeId,
    },
    /// The node cannot read what the cluster writes.
    #[error("node {node} runs a release that cannot read this cluster's data formats")]
    NodeOutdated {
        /// The node.
        node: NodeId,
    },
    /// The observer that answers queries met the host's own failure.
    #[error("the query failed on this node: {why}")]
    QueryFailed {
        /// What happened.
        why: String,
    },
    /// No snapshot could be taken.
    #[error("failed to take a snapshot: {why}")]
    SnapshotFailed {
        /// What happened.
        why: String,
    },
    /// Whoever asks may not.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The node has not reached the catalog for so long that it takes no tokens any more.
    #[error(
        "node {node} has outdated permissions: it has not reached the catalog for longer than rights_kept_ms"
    )]
    RightsOutdated {
        /// The node.
        node: NodeId,
    },
    /// There is no such tenant.
    #[error("tenant {tenant} not found")]
    TenantNotFound {
        /// What was asked for.
        tenant: TenantName,
    },
    /// A group needs the tenant.
    #[error("cannot delete tenant {tenant}: group {group} belongs to it or runs one of its plugins")]
    TenantInUse {
        /// The tenant.
        tenant: TenantName,
        /// One of the groups.
        group: GroupName,
    },
    /// There is no such token.
    #[error("token {token} not found")]
    TokenNotFound {
        /// What was asked for.
        token: TokenId,
    },
    /// A tenant would have more than it may.
    #[error("{why}")]
    QuotaExceeded {
        /// The quota, by the name that it has in the catalog.
        quota: String,
        /// What it allows; none: it was lifted just now.
        max: Option<u64>,
        /// The same in words, with how much there would be.
        why: String,
    },
    /// A tenant uses more than it may in a second. The request had no effect.
    #[error(
        "tenant {tenant} has reached its rate limit of {} for {}; retry in {:.1?}",
        .exceeded.max, .exceeded.quota, .exceeded.retry_after
    )]
    RateExceeded {
        /// The tenant.
        tenant: String,
        /// What it may use, and when there is more.
        exceeded: RateExceeded,
    },
    /// The node is shutting down.
    #[error("the node is shutting down")]
    ShuttingDown,
    /// A failure of the host itself.
    #[error("internal error: {why}")]
    Internal {
        /// What is known of it.
        why: String,
    },
}

fn leader_text(leader: Option<&LeaderHint>) -> String {
    match leader {
        Some(LeaderHint { node, address }) => format!("; the leader is node {node} at {address}"),
        None => "; the leader is unknown".to_owned(),
    }
}

impl RequestError {
    /// The catalog made a change and replied with what belongs to another one.
    pub(crate) fn unexpected_reply() -> Self {
        Self::Internal { why: "unexpected reply from the catalog".to_owned() }
    }

    /// The row of the table of errors.
    #[must_use]
    pub fn kind(&self) -> &'static ErrorKind {
        match self {
            Self::NotLeader { .. } => errors::NOT_LEADER,
            Self::GroupNotFound { .. } => errors::GROUP_NOT_FOUND,
            Self::GroupNotReady { .. } => errors::GROUP_NOT_READY,
            Self::ReplicaFailed { .. } => errors::REPLICA_FAILED,
            Self::PluginNotFound { .. } => errors::PLUGIN_NOT_FOUND,
            Self::NodeNotFound { .. } => errors::NODE_NOT_FOUND,
            Self::NodeDraining { .. } => errors::NODE_DRAINING,
            Self::MemberNotFound { .. } => errors::MEMBER_NOT_FOUND,
            Self::TransferFailed { .. } => errors::TRANSFER_FAILED,
            Self::RecoveryRefused { .. } => errors::RECOVERY_REFUSED,
            Self::NameTaken { .. } => errors::NAME_TAKEN,
            Self::VersionTaken { .. } => errors::VERSION_TAKEN,
            Self::PluginInUse { .. } => errors::PLUGIN_IN_USE,
            Self::CommandTooLarge { .. } => errors::COMMAND_TOO_LARGE,
            Self::RequestTooLarge { .. } => errors::REQUEST_TOO_LARGE,
            Self::GroupFrozen { .. } => errors::GROUP_FROZEN,
            Self::SessionRefused { refusal, .. } => match refusal {
                SessionRefusal::Unknown { .. } => errors::SESSION_EXPIRED,
                SessionRefusal::TooMany { .. } => errors::SESSIONS_FULL,
                SessionRefusal::Timeout { .. } => errors::INVALID_ARGUMENT,
                SessionRefusal::TooFarAhead { .. } | SessionRefusal::RepliesFull { .. } => {
                    errors::SESSION_WINDOW_FULL
                }
                SessionRefusal::Answered { .. } => errors::SESSION_ANSWERED,
                SessionRefusal::OtherCommand => errors::SEQUENCE_REUSED,
            },
            Self::RetentionRefused { refusal, .. } => match refusal {
                RetentionRefusal::NotRetained => errors::EVENTS_NOT_RETAINED,
                RetentionRefusal::EventsGone => errors::EVENTS_GONE,
                RetentionRefusal::CursorUnknown => errors::CURSOR_UNKNOWN,
                RetentionRefusal::ConsumerNotFound => errors::CONSUMER_NOT_FOUND,
                RetentionRefusal::ConsumersFull => errors::CONSUMERS_FULL,
                RetentionRefusal::StreamFull { .. } => errors::STREAM_FULL,
                RetentionRefusal::KeyReused => errors::IDEMPOTENCY_KEY_REUSED,
                RetentionRefusal::KeysFull { .. } => errors::IDEMPOTENCY_KEYS_FULL,
            },
            Self::NothingToRollBack { .. } => errors::NOTHING_TO_ROLL_BACK,
            Self::ChangeInProgress { .. } => errors::CHANGE_IN_PROGRESS,
            Self::NotFinalized { .. } => errors::NOT_FINALIZED,
            Self::FinalizationBlocked { .. } => errors::FINALIZATION_BLOCKED,
            Self::UndeleteRefused { .. } => errors::UNDELETE_REFUSED,
            Self::ImportInvalid { .. } => errors::IMPORT_INVALID,
            Self::ImportNotStored { .. } => errors::IMPORT_NOT_STORED,
            Self::NoUpgrade { .. } => errors::NO_UPGRADE,
            Self::UpgradeRefused { .. } => errors::UPGRADE_REFUSED,
            Self::UpgradeUnverified { .. } => errors::UPGRADE_UNVERIFIED,
            Self::Overloaded { .. } | Self::RangeThrottled { .. } | Self::RateExceeded { .. } => {
                errors::OVERLOADED
            }
            Self::NoQuorum { .. } => errors::NO_QUORUM,
            Self::DeadlineExceeded { .. } => errors::DEADLINE_EXCEEDED,
            Self::OutcomeUnknown { .. } => errors::OUTCOME_UNKNOWN,
            Self::PluginRefused { kind, .. } | Self::Relayed { kind, .. } => kind,
            Self::RangeRefused { refusal, .. } => match refusal {
                RangeRefusal::KeyRequired => errors::KEY_REQUIRED,
                RangeRefusal::WrongRange(_) => errors::WRONG_RANGE,
                RangeRefusal::Moving | RangeRefusal::Fenced => errors::RANGE_MOVING,
            },
            Self::KeyRequired { .. } => errors::KEY_REQUIRED,
            Self::RangeRequired { .. } => errors::RANGE_REQUIRED,
            Self::NotSharded { .. } => errors::NOT_SHARDED,
            Self::ReshardingRefused { .. } => errors::RESHARDING_REFUSED,
            Self::InvalidArgument { .. } => errors::INVALID_ARGUMENT,
            Self::NotEnoughNodes { .. } | Self::GroupUnplaced { .. } => errors::NOT_ENOUGH_NODES,
            Self::NodeInUse { .. } => errors::NODE_IN_USE,
            Self::CatalogRefused { .. } => errors::CATALOG_REFUSED,
            Self::StorageFull { .. } => errors::STORAGE_FULL,
            Self::StorageFailed { .. } => errors::STORAGE_FAILED,
            Self::StorageStalled { .. } => errors::STORAGE_STALLED,
            Self::FolderLost { .. } => errors::FOLDER_LOST,
            Self::FolderRunsTwice { .. } => errors::FOLDER_RUNS_TWICE,
            Self::NodeRemoved { .. } => errors::NODE_REMOVED,
            Self::NotFounded { .. } => errors::NOT_FOUNDED,
            Self::OtherCluster { .. } => errors::OTHER_CLUSTER,
            Self::NodeOutdated { .. } => errors::NODE_OUTDATED,
            Self::QueryFailed { .. } => errors::QUERY_FAILED,
            Self::SnapshotFailed { .. } => errors::SNAPSHOT_FAILED,
            Self::Denied(Denied::TokenMissing) => errors::TOKEN_MISSING,
            Self::Denied(Denied::TokenInvalid { .. }) => errors::TOKEN_INVALID,
            Self::Denied(Denied::Role { .. } | Denied::OtherTenant { .. } | Denied::OtherPlugin { .. }) => {
                errors::PERMISSION_DENIED
            }
            Self::Denied(Denied::Paused { .. }) => errors::PAUSED,
            Self::RightsOutdated { .. } => errors::RIGHTS_OUTDATED,
            Self::TenantNotFound { .. } => errors::TENANT_NOT_FOUND,
            Self::TenantInUse { .. } => errors::TENANT_IN_USE,
            Self::TokenNotFound { .. } => errors::TOKEN_NOT_FOUND,
            Self::QuotaExceeded { .. } => errors::QUOTA_EXCEEDED,
            Self::ShuttingDown => errors::SHUTTING_DOWN,
            Self::Internal { .. } => errors::INTERNAL,
        }
    }

    /// The code that programs tell errors apart by; `docs/reference/errors.md` explains each.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        self.kind().reason
    }

    /// Why such a thing happens.
    #[must_use]
    pub fn cause(&self) -> &'static str {
        match self {
            Self::SessionRefused { refusal: SessionRefusal::Timeout { .. }, .. } => {
                "session timeouts are limited because a session uses memory until it ends"
            }
            Self::RateExceeded { .. } => "a cluster admin has set a rate limit for the tenant",
            _ => self.kind().cause,
        }
    }

    /// What whoever asked can do about it.
    #[must_use]
    pub fn remedy(&self) -> String {
        let remedy = self.kind().remedy;
        match self {
            Self::NotLeader { leader: Some(LeaderHint { address, .. }), .. } => {
                format!("send the request to {address}")
            }
            Self::SessionRefused { refusal: SessionRefusal::Timeout { .. }, .. } => {
                "request a timeout within the allowed range".to_owned()
            }
            Self::PluginRefused { remedy, .. } => (*remedy).to_owned(),
            Self::Denied(Denied::OtherPlugin { plugin }) => format!(
                "upload the plugin under your own tenant, or ask a cluster admin to share the other \
                 tenant's plugins: `quorate tenant share {}`",
                plugin.name.tenant()
            ),
            Self::RateExceeded { tenant, .. } => format!(
                "retry after the given delay, or ask for a higher quota: `quorate tenant describe {tenant}` \
                 shows usage and quotas"
            ),
            Self::MemberNotFound { name, .. }
            | Self::TransferFailed { name, .. }
            | Self::GroupFrozen { name }
            | Self::NothingToRollBack { name }
            | Self::ChangeInProgress { name }
            | Self::NoUpgrade { name }
            | Self::UpgradeUnverified { name, .. } => remedy.replace("GROUP", &name.to_string()),
            Self::RangeRefused { name, .. }
            | Self::RangeRequired { name }
            | Self::NotSharded { name }
            | Self::ReshardingRefused { name, .. } => remedy.replace("GROUP", &name.logical().to_string()),
            Self::UndeleteRefused { name } => remedy.replace("TENANT/NAME~ID", &name.to_string()),
            Self::PluginInUse { group, .. } => remedy.replace("GROUP", group),
            Self::TenantInUse { group, .. } => remedy.replace("GROUP", &group.to_string()),
            Self::GroupUnplaced { name, plugin, available, .. } if *available > 0 => format!(
                "restore the unavailable nodes, or use fewer replicas: `quorate group create {name} \
                 --plugin {plugin} --replicas {available}`"
            ),
            Self::NodeDraining { node }
            | Self::NodeInUse { node, .. }
            | Self::FolderLost { node, .. }
            | Self::NodeRemoved { node, .. }
            | Self::OtherCluster { node, .. }
            | Self::NodeOutdated { node } => remedy.replace("NODE", &node.to_string()),
            _ => remedy.to_owned(),
        }
    }
}

impl From<PluginRefusal> for RequestError {
    fn from(refusal: PluginRefusal) -> Self {
        Self::PluginRefused { kind: refusal.kind(), why: refusal.to_string(), remedy: refusal.remedy() }
    }
}
