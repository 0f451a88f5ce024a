//! Protobuf conversions for `CatalogError`.

use super::{digest, digest_bytes, malformed, parse};
use crate::CatalogError;
use quorate_proto::catalog::v1;
use quorate_types::{GroupId, NodeId, TokenId};

impl From<&CatalogError> for v1::Refusal {
    fn from(error: &CatalogError) -> Self {
        use v1::refusal::Reason;
        let reason = match error.clone() {
            CatalogError::Malformed { cause } => Reason::Malformed(cause),
            CatalogError::NodeUnknown { node } => Reason::NodeUnknown(node.0),
            CatalogError::NodeDraining { node } => Reason::NodeDraining(node.0),
            CatalogError::DirectoryMismatch { node } => Reason::OtherFolder(node.0),
            CatalogError::NodeRemoved { node } => Reason::NodeRemoved(node.0),
            CatalogError::NodeInUse { node, group } => {
                Reason::NodeInUse(v1::MemberOf { group: group.to_string(), node: node.0 })
            }
            CatalogError::AddressTaken { address, node } => {
                Reason::AddressTaken(v1::NodeAt { node: node.0, address })
            }
            CatalogError::InvalidMembership { cause } => Reason::NodesUnfit(cause),
            CatalogError::PluginUnknown { reference } => Reason::PluginUnknown(reference.to_string()),
            CatalogError::VersionTaken { reference, digest } => Reason::VersionTaken(v1::PluginAt {
                reference: reference.to_string(),
                digest: digest_bytes(digest),
            }),
            CatalogError::PluginInUse { reference, group } => Reason::PluginInUse(v1::PluginIn {
                reference: reference.to_string(),
                group: group.to_string(),
            }),
            CatalogError::GroupUnknown { name } => Reason::GroupUnknown(name.to_string()),
            CatalogError::NameTaken { name, id } => {
                Reason::NameTaken(v1::GroupAt { name: name.to_string(), id: id.0 })
            }
            CatalogError::MemberUnknown { group, node } => {
                Reason::MemberUnknown(v1::MemberOf { group: group.to_string(), node: node.0 })
            }
            CatalogError::GroupIdUnknown { id } => Reason::GroupGone(id.0),
            CatalogError::NoPreviousVersion { name } => Reason::NothingBefore(name.to_string()),
            CatalogError::ChangeInProgress { name } => Reason::ChangeInProgress(name.to_string()),
            CatalogError::NoPendingUpgrade { name } => Reason::NoUpgrade(name.to_string()),
            CatalogError::MachineKindMismatch { group, reference } => Reason::KindChanged(v1::KindChanged {
                group: group.to_string(),
                reference: reference.to_string(),
            }),
            CatalogError::LimitOutOfRange { name, value, min, max } => {
                Reason::LimitOutside(v1::LimitOutside { name, value, min, max })
            }
            CatalogError::TenantUnknown { tenant } => Reason::TenantUnknown(tenant.to_string()),
            CatalogError::TenantInUse { tenant, group } => {
                Reason::TenantInUse(v1::TenantOf { tenant: tenant.to_string(), group: group.to_string() })
            }
            CatalogError::IssuerUnknown { name } => Reason::IssuerUnknown(name.to_string()),
            CatalogError::IssuerExists { name } => Reason::IssuerExists(name.to_string()),
            CatalogError::TokenUnknown { token } => Reason::TokenUnknown(token.0),
            CatalogError::QuotaExceeded { tenant, quota, value, max } => {
                Reason::QuotaExceeded(v1::QuotaExceeded { tenant: tenant.to_string(), quota, value, max })
            }
            CatalogError::NotUndeletable { name } => Reason::NotUndeletable(name.to_string()),
            CatalogError::ImportIncomplete { name } => Reason::ImportIncomplete(name.to_string()),
            CatalogError::TokenConflict { token } => Reason::TokenConflict(token.0),
            CatalogError::InvalidPlacement { cause } => Reason::InvalidPlacement(cause),
            CatalogError::ReshardingRefused { name, cause } => {
                Reason::ReshardingRefused(v1::ReshardingRefused { name: name.to_string(), cause })
            }
            CatalogError::RangeRequired { name } => Reason::RangeRequired(name.to_string()),
            CatalogError::CapacityExceeded { resource, max } => {
                Reason::Full(v1::Full { what: resource, max })
            }
        };
        Self { reason: Some(reason) }
    }
}

impl TryFrom<v1::Refusal> for CatalogError {
    type Error = Self;

    fn try_from(refusal: v1::Refusal) -> Result<Self, Self> {
        use v1::refusal::Reason;
        Ok(match refusal.reason.ok_or_else(|| malformed("the refusal is empty"))? {
            Reason::Malformed(cause) => Self::Malformed { cause },
            Reason::NodeUnknown(node) => Self::NodeUnknown { node: NodeId(node) },
            Reason::NodeDraining(node) => Self::NodeDraining { node: NodeId(node) },
            Reason::OtherFolder(node) => Self::DirectoryMismatch { node: NodeId(node) },
            Reason::NodeRemoved(node) => Self::NodeRemoved { node: NodeId(node) },
            Reason::NodeInUse(details) => {
                Self::NodeInUse { node: NodeId(details.node), group: parse(&details.group)? }
            }
            Reason::AddressTaken(conflict) => {
                Self::AddressTaken { address: conflict.address, node: NodeId(conflict.node) }
            }
            Reason::NodesUnfit(cause) => Self::InvalidMembership { cause },
            Reason::PluginUnknown(reference) => Self::PluginUnknown { reference: parse(&reference)? },
            Reason::VersionTaken(conflict) => Self::VersionTaken {
                reference: parse(&conflict.reference)?,
                digest: digest(&conflict.digest)?,
            },
            Reason::PluginInUse(conflict) => {
                Self::PluginInUse { reference: parse(&conflict.reference)?, group: parse(&conflict.group)? }
            }
            Reason::GroupUnknown(name) => Self::GroupUnknown { name: parse(&name)? },
            Reason::NameTaken(conflict) => {
                Self::NameTaken { name: parse(&conflict.name)?, id: GroupId(conflict.id) }
            }
            Reason::MemberUnknown(details) => {
                Self::MemberUnknown { group: parse(&details.group)?, node: NodeId(details.node) }
            }
            Reason::GroupGone(id) => Self::GroupIdUnknown { id: GroupId(id) },
            Reason::NothingBefore(name) => Self::NoPreviousVersion { name: parse(&name)? },
            Reason::ChangeInProgress(name) => Self::ChangeInProgress { name: parse(&name)? },
            Reason::NoUpgrade(name) => Self::NoPendingUpgrade { name: parse(&name)? },
            Reason::KindChanged(changed) => Self::MachineKindMismatch {
                group: parse(&changed.group)?,
                reference: parse(&changed.reference)?,
            },
            Reason::LimitOutside(limit) => {
                Self::LimitOutOfRange { name: limit.name, value: limit.value, min: limit.min, max: limit.max }
            }
            Reason::TenantUnknown(tenant) => Self::TenantUnknown { tenant: parse(&tenant)? },
            Reason::TenantInUse(details) => {
                Self::TenantInUse { tenant: parse(&details.tenant)?, group: parse(&details.group)? }
            }
            Reason::IssuerUnknown(name) => Self::IssuerUnknown { name: parse(&name)? },
            Reason::IssuerExists(name) => Self::IssuerExists { name: parse(&name)? },
            Reason::TokenUnknown(token) => Self::TokenUnknown { token: TokenId(token) },
            Reason::QuotaExceeded(details) => Self::QuotaExceeded {
                tenant: parse(&details.tenant)?,
                quota: details.quota,
                value: details.value,
                max: details.max,
            },
            Reason::NotUndeletable(name) => Self::NotUndeletable { name: parse(&name)? },
            Reason::ImportIncomplete(name) => Self::ImportIncomplete { name: parse(&name)? },
            Reason::TokenConflict(token) => Self::TokenConflict { token: TokenId(token) },
            Reason::InvalidPlacement(cause) => Self::InvalidPlacement { cause },
            Reason::ReshardingRefused(refused) => {
                Self::ReshardingRefused { name: parse(&refused.name)?, cause: refused.cause }
            }
            Reason::RangeRequired(name) => Self::RangeRequired { name: parse(&name)? },
            Reason::Full(full) => Self::CapacityExceeded { resource: full.what, max: full.max },
        })
    }
}
