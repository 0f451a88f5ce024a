//! Defines the errors with which the catalog refuses a change.

use crate::IssuerName;
use bytes::Bytes;
use prost::Message;
use quorate_proto::catalog::v1;
use quorate_replica::ports::LimitError;
use quorate_types::{GroupId, GroupName, NodeId, PluginDigest, PluginReference, TenantName, TokenId};

/// The reason why the catalog refused a change. A refused change leaves the state unmodified.
///
/// The fields are replicated, and an audit record stores the message of a failed membership change, so neither
/// may be reworded. Show an error to users with [`wording::error`](crate::wording::error).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CatalogError {
    /// A command or reply cannot be decoded, or contains an invalid value.
    #[error("invalid catalog change: {cause}")]
    Malformed { cause: String },
    /// No node has this ID.
    #[error("there is no node {node}: `quorate node list` shows those there are")]
    NodeUnknown { node: NodeId },
    /// The node is draining, and accepts no new replicas.
    #[error("node {node} is draining and is given no new replicas: choose another, or make it active again")]
    NodeDraining { node: NodeId },
    /// Another node is registered with this address.
    #[error("address {address} is already used by node {node}: each node needs a unique address")]
    AddressTaken {
        address: String,
        /// The node that uses the address.
        node: NodeId,
    },
    /// The requested nodes and roles do not form a valid membership.
    #[error("the nodes do not fit: {cause}")]
    InvalidMembership { cause: String },
    /// No plugin is published under this reference.
    #[error("plugin {reference} is not published: upload it, or choose one from `quorate plugin list`")]
    PluginUnknown { reference: PluginReference },
    /// The version is already published with a different digest.
    #[error(
        "{reference} is already published with digest {digest}: versions are immutable, so publish under a new \
        version"
    )]
    VersionTaken {
        reference: PluginReference,
        /// The digest of the published version.
        digest: PluginDigest,
    },
    /// A group runs the plugin, or needs it for an upgrade or a rollback.
    #[error("{reference} is in use by group {group}: delete the groups that run it first")]
    PluginInUse {
        reference: PluginReference,
        /// One of the groups that need the plugin.
        group: GroupName,
    },
    /// No group has this name.
    #[error("there is no group {name}: run `quorate group list` to see the groups")]
    GroupUnknown { name: GroupName },
    /// Another group already has this name.
    #[error("group {name} already exists with ID {id}: choose another name, or delete that group first")]
    NameTaken {
        name: GroupName,
        /// The ID of the existing group.
        id: GroupId,
    },
    /// The node is not in the group's desired membership.
    #[error(
        "node {node} has no replica of group {group}: run `quorate group members list` to see its replicas"
    )]
    MemberUnknown { group: GroupName, node: NodeId },
    /// No group has this ID: it was deleted, or has not been created yet.
    #[error("there is no group with ID {id}")]
    GroupIdUnknown { id: GroupId },
    /// The group has no previous plugin version to roll back to.
    #[error("group {name} has no previous plugin version to roll back to")]
    NoPreviousVersion { name: GroupName },
    /// The group has no upgrade in progress.
    #[error(
        "no upgrade of group {name} is in progress: run `quorate group history {name}` to see past upgrades"
    )]
    NoPendingUpgrade { name: GroupName },
    /// A reconfiguration would overlap with another upgrade or reconfiguration.
    #[error("another upgrade or reconfiguration of group {name} is in progress")]
    ChangeInProgress { name: GroupName },
    /// An upgrade would switch between a memory machine and a store machine.
    #[error(
        "{reference} is a different kind of machine than group {group} runs, and cannot use its state: create a \
        new group for this plugin"
    )]
    MachineKindMismatch { group: GroupName, reference: PluginReference },
    /// A limit is outside its valid range.
    #[error("the limit {name} is {value}, and must be from {min} to {max}")]
    LimitOutOfRange {
        name: String,
        /// The requested value.
        value: u64,
        /// The lowest valid value.
        min: u64,
        /// The highest valid value.
        max: u64,
    },
    /// The node ID is registered with a different data directory.
    #[error(
        "node {node} is registered with a different data directory: start it with its original directory; a node \
        that lost its data has lost its Raft votes and log, and must not rejoin with the same ID"
    )]
    DirectoryMismatch { node: NodeId },
    /// The node ID belongs to a removed node, and cannot be reused.
    #[error("node {node} was removed, and its ID cannot be reused: choose a new node ID")]
    NodeRemoved { node: NodeId },
    /// The node cannot be removed, because it still hosts a replica.
    #[error(
        "node {node} still has a replica of group {group}: run `quorate node drain {node}` to move its replicas"
    )]
    NodeInUse { node: NodeId, group: GroupName },
    /// No tenant has this name.
    #[error("there is no tenant {tenant}: run `quorate tenant list` to see the tenants")]
    TenantUnknown { tenant: TenantName },
    /// The tenant still has a group, or another tenant's group needs one of its plugins.
    #[error("tenant {tenant} is in use by group {group}: delete the groups that depend on it first")]
    TenantInUse { tenant: TenantName, group: GroupName },
    /// No token has this ID: it was revoked, or has not been created yet.
    #[error("there is no token {token}: run `quorate token list` to see the tokens")]
    TokenUnknown { token: TokenId },
    /// No issuer has this name, or it has another URL than the change requires.
    #[error("there is no issuer {name}")]
    IssuerUnknown { name: IssuerName },
    /// An issuer of this name exists with other settings.
    #[error("issuer {name} already exists with other settings")]
    IssuerExists { name: IssuerName },
    /// The change would exceed one of the tenant's quotas.
    #[error("tenant {tenant} would exceed its quota: {quota} would be {value}, and the limit is {max}")]
    QuotaExceeded {
        tenant: TenantName,
        quota: String,
        /// The usage that the change would result in.
        value: u64,
        max: u64,
    },
    /// A deleted group cannot be undeleted, because its name has been reused since the deletion.
    #[error("the name of group {name} has been used since its deletion")]
    NotUndeletable { name: GroupName },
    /// A group's import is not finished: its state has not arrived yet, or some of its replicas are missing.
    #[error(
        "the import of group {name} is incomplete: wait for it, or abort it with `quorate group delete {name}`"
    )]
    ImportIncomplete { name: GroupName },
    /// The ID of an imported token is not available.
    #[error("token ID {token} is not available: restore tokens before any token is created in the cluster")]
    TokenConflict { token: TokenId },
    /// Placement settings, preferences or labels are invalid.
    #[error("invalid placement request: {cause}")]
    InvalidPlacement { cause: String },
    /// A range cannot be split, merged or replaced.
    #[error("cannot reshard {name}: {cause}")]
    ReshardingRefused { name: GroupName, cause: String },
    /// The change must name a single range (shard), but it names a whole sharded group.
    #[error("group {name} is sharded: name one of the ranges that `quorate group ranges {name}` lists")]
    RangeRequired { name: GroupName },
    /// One of the catalog's fixed capacity limits has been reached.
    #[error("the catalog holds {max} {resource}, which is as many as it may: remove some first")]
    CapacityExceeded { resource: String, max: u64 },
}

impl CatalogError {
    /// Encodes the error as the payload of an `Outcome::Rejection`.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        v1::Refusal::from(self).encode_to_vec().into()
    }

    /// Decodes the output of [`CatalogError::encode`]. Returns [`CatalogError::Malformed`] for invalid bytes.
    #[must_use]
    pub fn decode(bytes: &Bytes) -> Self {
        match v1::Refusal::decode(bytes.clone()).map_err(crate::wire::decode_error).and_then(Self::try_from) {
            Ok(error) | Err(error) => error,
        }
    }
}

impl From<LimitError> for CatalogError {
    fn from(error: LimitError) -> Self {
        let LimitError { name, value, min, max } = error;
        Self::LimitOutOfRange { name: name.to_owned(), value, min, max }
    }
}
