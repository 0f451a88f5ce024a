//! Converts between the catalog's types and the protobuf messages in its log, replies and snapshots.

mod access;
mod errors;
mod issuers;
mod lifecycle;
mod members;
pub(crate) mod placement;
mod ranges;
mod records;
mod upgrades;

use crate::{CatalogCommand, CatalogError, CatalogReply, Change, NodeStatus, PluginToPublish};
use quorate_proto::catalog::v1;
use quorate_types::{
    CheckpointMode, ClusterId, Declarations, DirectoryId, ExecutionVersion, GroupId, Level, MachineKind,
    NodeId, PlacementMode, PluginDigest, ReplicaId, TokenId,
};
use std::{fmt::Display, str::FromStr};

/// The format version of commands and snapshots.
pub(crate) const FORMAT_VERSION: u32 = 1;

pub(crate) fn decode_error(error: prost::DecodeError) -> CatalogError {
    malformed(error)
}

fn malformed(cause: impl Display) -> CatalogError {
    CatalogError::Malformed { cause: cause.to_string() }
}

pub(crate) fn check_format(format: u32) -> Result<(), CatalogError> {
    if format == FORMAT_VERSION {
        return Ok(());
    }
    Err(malformed(format_args!(
        "it has format {format}, and this version of Quorate reads format {FORMAT_VERSION}"
    )))
}

pub(crate) fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T, CatalogError> {
    text.parse().map_err(malformed)
}

/// Decodes an optional message.
fn optional<Wire, T: TryFrom<Wire, Error: Display>>(
    message: Option<Wire>,
) -> Result<Option<T>, CatalogError> {
    message.map(T::try_from).transpose().map_err(malformed)
}

fn execution(number: u32) -> Result<ExecutionVersion, CatalogError> {
    ExecutionVersion::from_wire(number).map_err(malformed)
}

fn digest(bytes: &[u8]) -> Result<PluginDigest, CatalogError> {
    PluginDigest::try_from(bytes).map_err(malformed)
}

fn digest_bytes(digest: PluginDigest) -> bytes::Bytes {
    bytes::Bytes::copy_from_slice(digest.as_bytes())
}

pub(crate) fn cluster(bytes: &[u8]) -> Result<ClusterId, CatalogError> {
    ClusterId::try_from(bytes).map_err(malformed)
}

pub(crate) fn cluster_bytes(cluster: ClusterId) -> bytes::Bytes {
    bytes::Bytes::copy_from_slice(cluster.as_bytes())
}

fn kind(kind: v1::MachineKind) -> Result<MachineKind, CatalogError> {
    match kind {
        v1::MachineKind::Memory => Ok(MachineKind::Memory),
        v1::MachineKind::Store => Ok(MachineKind::Store),
        v1::MachineKind::Unspecified => Err(malformed("it does not say which kind of machine the plugin is")),
    }
}

fn wire_kind(kind: MachineKind) -> i32 {
    match kind {
        MachineKind::Memory => v1::MachineKind::Memory.into(),
        MachineKind::Store => v1::MachineKind::Store.into(),
    }
}

fn declarations(v1::Declarations { enforces_namespaces, holds_leases }: v1::Declarations) -> Declarations {
    Declarations { enforces_namespaces, holds_leases }
}

fn wire_declarations(Declarations { enforces_namespaces, holds_leases }: Declarations) -> v1::Declarations {
    v1::Declarations { enforces_namespaces, holds_leases }
}

fn checkpoints(mode: v1::CheckpointMode) -> CheckpointMode {
    match mode {
        v1::CheckpointMode::Background => CheckpointMode::Background,
        v1::CheckpointMode::Unspecified | v1::CheckpointMode::Inline => CheckpointMode::Inline,
    }
}

fn wire_checkpoints(mode: CheckpointMode) -> i32 {
    match mode {
        CheckpointMode::Inline => v1::CheckpointMode::Inline.into(),
        CheckpointMode::Background => v1::CheckpointMode::Background.into(),
    }
}

fn status(status: v1::NodeStatus) -> Result<NodeStatus, CatalogError> {
    match status {
        v1::NodeStatus::Active => Ok(NodeStatus::Active),
        v1::NodeStatus::Draining => Ok(NodeStatus::Draining),
        v1::NodeStatus::Unspecified => Err(malformed("it does not say what the node is to be used for")),
    }
}

fn wire_status(status: NodeStatus) -> i32 {
    match status {
        NodeStatus::Active => v1::NodeStatus::Active.into(),
        NodeStatus::Draining => v1::NodeStatus::Draining.into(),
    }
}

fn nodes(ids: Vec<u64>) -> Vec<NodeId> {
    ids.into_iter().map(NodeId).collect()
}

fn wire_nodes(nodes: &[NodeId]) -> Vec<u64> {
    nodes.iter().map(|node| node.0).collect()
}

impl From<&CatalogCommand> for v1::Command {
    fn from(command: &CatalogCommand) -> Self {
        Self {
            format: FORMAT_VERSION,
            actor: command.actor.clone(),
            change: Some((&command.change).into()),
            requester: command.requester.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<v1::Command> for CatalogCommand {
    type Error = CatalogError;

    fn try_from(command: v1::Command) -> Result<Self, CatalogError> {
        check_format(command.format)?;
        let change = command.change.ok_or_else(|| malformed("it does not say what is to change"))?;
        Ok(Self {
            actor: command.actor,
            change: change.try_into()?,
            requester: command.requester.map(TryInto::try_into).transpose()?,
        })
    }
}

impl From<&Change> for v1::command::Change {
    fn from(change: &Change) -> Self {
        match change {
            Change::RegisterNode { node, address, engine_fingerprint, directory } => {
                Self::RegisterNode(v1::RegisterNode {
                    node: node.0,
                    address: address.clone(),
                    engine_fingerprint: engine_fingerprint.clone(),
                    folder: directory.0,
                })
            }
            Change::SetNodeStatus { node, status } => {
                Self::SetNodeStatus(v1::SetNodeStatus { node: node.0, status: wire_status(*status) })
            }
            Change::PublishPlugin(plugin) => Self::PublishPlugin(v1::PublishPlugin {
                reference: plugin.reference.to_string(),
                digest: digest_bytes(plugin.digest),
                bytes: plugin.bytes,
                kind: wire_kind(plugin.kind),
                has_lifecycle: plugin.has_lifecycle,
                has_timers: plugin.has_timers,
                declarations: plugin.declarations.map(wire_declarations),
                contract_version: plugin.contract_version.clone(),
                held_by: wire_nodes(&plugin.stored_on),
            }),
            Change::RemovePlugin { reference } => {
                Self::RemovePlugin(v1::RemovePlugin { reference: reference.to_string() })
            }
            Change::CreateGroup(new) => Self::CreateGroup(new.into()),
            Change::Lifecycle(change) => Self::ChangeLifecycle(change.into()),
            Change::SetCheckpoints { name, checkpoints } => Self::SetCheckpoints(v1::SetCheckpoints {
                name: name.to_string(),
                checkpoints: wire_checkpoints(*checkpoints),
            }),
            Change::UpgradeGroup { name, plugin } => Self::UpgradeGroup(v1::UpgradeGroup {
                name: name.to_string(),
                plugin: plugin.as_ref().map_or_default(ToString::to_string),
            }),
            Change::RecordPrepared { group, number, node, failure } => Self::NotePrepared(v1::NotePrepared {
                group: group.0,
                number: *number,
                node: node.0,
                failure: failure.clone().unwrap_or_default(),
            }),
            Change::ReconfigureGroup { name, edit } => Self::ReconfigureGroup(v1::ReconfigureGroup {
                name: name.to_string(),
                edit: Some(edit.into()),
            }),
            Change::RecordActivation { group, record, settings } => {
                Self::NoteActivation(upgrades::wire_activation(*group, record, settings.as_deref()))
            }
            Change::CancelUpgrade { name } => {
                Self::CancelUpgrade(v1::CancelUpgrade { name: name.to_string() })
            }
            Change::ChangeMembers { name, edit } => Self::ChangeMembers(members::wire_change(name, edit)),
            Change::CompleteMembersChange { group, number } => {
                Self::CompleteMembersChange(v1::CompleteMembersChange { group: group.0, number: *number })
            }
            Change::RecordBrokenReplica { group, node, replica, description, replace } => {
                Self::NoteBroken(v1::NoteBroken {
                    group: group.0,
                    node: node.0,
                    replica: replica.0,
                    what: description.clone(),
                    renew: *replace,
                })
            }
            Change::RecordRecovery { group, epoch, survivors } => Self::NoteRecovery(v1::NoteRecovery {
                group: group.0,
                epoch: *epoch,
                survivors: members::wire_members(survivors),
            }),
            Change::ChangeCatalogVoters { voters, changes } => {
                Self::ChangeOwnVoters(v1::ChangeOwnVoters { voters: wire_nodes(voters), changes: *changes })
            }
            Change::DeleteGroup { name } => Self::DeleteGroup(v1::DeleteGroup { name: name.to_string() }),
            Change::RemoveNode { node } => Self::RemoveNode(v1::RemoveNode { node: node.0 }),
            Change::RaiseLevel { level, cluster, supported_by, is_new_cluster, placement_mode } => {
                Self::RaiseLevel(v1::RaiseLevel {
                    level: level.0,
                    cluster_id: cluster_bytes(*cluster),
                    readers: wire_nodes(supported_by),
                    is_new: *is_new_cluster,
                    placement_acts: *placement_mode == PlacementMode::Act,
                })
            }
            Change::Access(change) => Self::ChangeAccess(change.into()),
            Change::Placement(change) => Self::ChangePlacement(change.into()),
            Change::Ranges(change) => Self::ChangeRanges(change.into()),
        }
    }
}

impl TryFrom<v1::command::Change> for Change {
    type Error = CatalogError;

    fn try_from(change: v1::command::Change) -> Result<Self, CatalogError> {
        use v1::command::Change as Wire;
        Ok(match change {
            Wire::RegisterNode(register) => Self::RegisterNode {
                node: NodeId(register.node),
                address: register.address,
                engine_fingerprint: register.engine_fingerprint,
                directory: DirectoryId(register.folder),
            },
            Wire::SetNodeStatus(set) => {
                Self::SetNodeStatus { node: NodeId(set.node), status: status(set.status())? }
            }
            Wire::PublishPlugin(publish) => Self::PublishPlugin(PluginToPublish {
                reference: parse(&publish.reference)?,
                digest: digest(&publish.digest)?,
                bytes: publish.bytes,
                kind: kind(publish.kind())?,
                has_lifecycle: publish.has_lifecycle,
                has_timers: publish.has_timers,
                declarations: publish.declarations.map(declarations),
                contract_version: publish.contract_version,
                stored_on: nodes(publish.held_by),
            }),
            Wire::RemovePlugin(remove) => Self::RemovePlugin { reference: parse(&remove.reference)? },
            Wire::CreateGroup(new) => Self::CreateGroup(new.try_into()?),
            Wire::ChangeLifecycle(change) => Self::Lifecycle(change.try_into()?),
            Wire::SetCheckpoints(set) => {
                Self::SetCheckpoints { checkpoints: checkpoints(set.checkpoints()), name: parse(&set.name)? }
            }
            Wire::UpgradeGroup(upgrade) => Self::UpgradeGroup {
                name: parse(&upgrade.name)?,
                plugin: if upgrade.plugin.is_empty() { None } else { Some(parse(&upgrade.plugin)?) },
            },
            Wire::NotePrepared(report) => Self::RecordPrepared {
                group: GroupId(report.group),
                number: report.number,
                node: NodeId(report.node),
                failure: upgrades::non_empty(report.failure),
            },
            Wire::ReconfigureGroup(reconfigure) => Self::ReconfigureGroup {
                name: parse(&reconfigure.name)?,
                edit: optional(reconfigure.edit)?.unwrap_or_default(),
            },
            Wire::NoteActivation(report) => upgrades::activation(report)?,
            Wire::CancelUpgrade(cancel) => Self::CancelUpgrade { name: parse(&cancel.name)? },
            Wire::ChangeMembers(change) => members::change(change)?,
            Wire::CompleteMembersChange(complete) => {
                Self::CompleteMembersChange { group: GroupId(complete.group), number: complete.number }
            }
            Wire::NoteBroken(report) => Self::RecordBrokenReplica {
                group: GroupId(report.group),
                node: NodeId(report.node),
                replica: ReplicaId(report.replica),
                description: report.what,
                replace: report.renew,
            },
            Wire::NoteRecovery(report) => Self::RecordRecovery {
                group: GroupId(report.group),
                epoch: report.epoch,
                survivors: members::decode_members(&report.survivors),
            },
            Wire::ChangeOwnVoters(change) => {
                Self::ChangeCatalogVoters { voters: nodes(change.voters), changes: change.changes }
            }
            Wire::DeleteGroup(delete) => Self::DeleteGroup { name: parse(&delete.name)? },
            Wire::RemoveNode(remove) => Self::RemoveNode { node: NodeId(remove.node) },
            Wire::RaiseLevel(raise) => Self::RaiseLevel {
                level: Level(raise.level),
                cluster: cluster(&raise.cluster_id)?,
                supported_by: nodes(raise.readers),
                is_new_cluster: raise.is_new,
                placement_mode: placement::mode(raise.placement_acts),
            },
            Wire::ChangeAccess(change) => Self::Access(change.try_into()?),
            Wire::ChangePlacement(change) => Self::Placement(change.try_into()?),
            Wire::ChangeRanges(change) => Self::Ranges(change.try_into()?),
        })
    }
}

impl From<&CatalogReply> for v1::Reply {
    fn from(reply: &CatalogReply) -> Self {
        use v1::reply::Done;
        let result = match reply {
            CatalogReply::Node(node) => Done::Node(node.into()),
            CatalogReply::Plugin(plugin) => Done::Plugin(plugin.into()),
            CatalogReply::PluginRemoved(reference) => Done::PluginRemoved(reference.to_string()),
            CatalogReply::Group(group) => Done::Group(group.into()),
            CatalogReply::CatalogMembers(members) => Done::OwnMembers(members.into()),
            CatalogReply::Recovered { epoch } => Done::Recovered(*epoch),
            CatalogReply::Acknowledged => Done::Acknowledged(true),
            CatalogReply::Decided { accepted } => Done::Decided(v1::Decided { accepted: accepted.clone() }),
            CatalogReply::Reshardings(all) => {
                Done::Reshardings(v1::ReshardingList { reshardings: all.iter().map(Into::into).collect() })
            }
            CatalogReply::Level(level) => Done::Level(level.0),
            CatalogReply::NodeRemoved(node) => Done::NodeRemoved(node.0),
            CatalogReply::GroupDeleted(tombstone) => Done::GroupDeleted(tombstone.into()),
            CatalogReply::Tenant(tenant) => Done::Tenant(tenant.into()),
            CatalogReply::TenantDeleted(name) => Done::TenantDeleted(name.to_string()),
            CatalogReply::GroupPaused(name) => Done::GroupPaused(name.to_string()),
            CatalogReply::Token(token) => Done::Token(token.into()),
            CatalogReply::Issuer(issuer) => Done::Issuer(issuer.as_ref().into()),
            CatalogReply::TokenRevoked(token) => Done::TokenRevoked(token.0),
            CatalogReply::Security(security) => Done::Security(access::wire_security(*security)),
        };
        Self { done: Some(result) }
    }
}

impl TryFrom<v1::Reply> for CatalogReply {
    type Error = CatalogError;

    fn try_from(reply: v1::Reply) -> Result<Self, CatalogError> {
        use v1::reply::Done;
        Ok(match reply.done.ok_or_else(|| malformed("the answer is empty"))? {
            Done::Node(node) => Self::Node(node.try_into()?),
            Done::Plugin(plugin) => Self::Plugin(plugin.try_into()?),
            Done::PluginRemoved(reference) => Self::PluginRemoved(parse(&reference)?),
            Done::Group(group) => Self::Group(group.try_into()?),
            Done::GroupDeleted(tombstone) => Self::GroupDeleted(tombstone.try_into()?),
            Done::OwnMembers(members) => Self::CatalogMembers(members.into()),
            Done::Recovered(epoch) => Self::Recovered { epoch },
            Done::Acknowledged(_) => Self::Acknowledged,
            Done::Decided(decided) => Self::Decided { accepted: decided.accepted },
            Done::Reshardings(list) => {
                Self::Reshardings(list.reshardings.into_iter().map(Into::into).collect())
            }
            Done::Level(level) => Self::Level(Level(level)),
            Done::NodeRemoved(node) => Self::NodeRemoved(NodeId(node)),
            Done::Tenant(tenant) => Self::Tenant(tenant.try_into()?),
            Done::TenantDeleted(name) => Self::TenantDeleted(parse(&name)?),
            Done::GroupPaused(name) => Self::GroupPaused(parse(&name)?),
            Done::Token(token) => Self::Token(token.try_into()?),
            Done::Issuer(issuer) => Self::Issuer(crate::Issuer::try_from(issuer)?.into()),
            Done::TokenRevoked(token) => Self::TokenRevoked(TokenId(token)),
            Done::Security(security) => Self::Security(access::security(&security)),
        })
    }
}
