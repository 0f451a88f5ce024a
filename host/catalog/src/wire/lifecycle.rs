//! Protobuf conversions for creating, importing and deleting groups.

use super::{checkpoints, execution, malformed, nodes, parse, placement, wire_checkpoints, wire_nodes};
use crate::{CatalogError, Import, ImportOrigin, ImportSource, LifecycleChange, NewGroup, NewImport, Phase};
use bytes::Bytes;
use quorate_proto::catalog::v1::{self, change_lifecycle::Change as Wire};
use quorate_replica::ports::StateDigest;
use quorate_types::GroupId;
use std::sync::Arc;

impl From<&NewGroup> for v1::CreateGroup {
    fn from(new: &NewGroup) -> Self {
        Self {
            name: new.name.to_string(),
            plugin: new.plugin.to_string(),
            nodes: wire_nodes(&new.nodes),
            witnesses: wire_nodes(&new.witnesses),
            placement: placement::wire_preferences(&new.placement),
            execution: new.execution.to_wire(),
            limits: Some((&new.limits).into()),
            checkpoints: wire_checkpoints(new.checkpoints),
            freeze_after_traps: new.freeze_after_traps,
        }
    }
}

impl TryFrom<v1::CreateGroup> for NewGroup {
    type Error = CatalogError;

    fn try_from(new: v1::CreateGroup) -> Result<Self, CatalogError> {
        Ok(Self {
            checkpoints: checkpoints(new.checkpoints()),
            name: parse(&new.name)?,
            plugin: parse(&new.plugin)?,
            nodes: nodes(new.nodes),
            witnesses: nodes(new.witnesses),
            placement: placement::preferences(new.placement)?,
            execution: execution(new.execution)?,
            limits: new.limits.ok_or_else(|| malformed("it does not say the limits"))?.into(),
            freeze_after_traps: new.freeze_after_traps,
        })
    }
}

impl From<&ImportSource> for v1::Source {
    fn from(source: &ImportSource) -> Self {
        Self {
            cluster: source.cluster.clone(),
            group: source.group.0,
            name: source.name.to_string(),
            index: source.index,
            term: source.term,
            time_ms: source.time_ms,
            digest: Bytes::copy_from_slice(&source.digest.0),
            previous_plugins: source.previous_plugins.iter().map(ToString::to_string).collect(),
        }
    }
}

impl TryFrom<v1::Source> for ImportSource {
    type Error = CatalogError;

    fn try_from(source: v1::Source) -> Result<Self, CatalogError> {
        let digest = source.digest[..].try_into().map_err(|_| malformed("a digest must have 32 bytes"))?;
        Ok(Self {
            cluster: source.cluster,
            group: GroupId(source.group),
            name: parse(&source.name)?,
            index: source.index,
            term: source.term,
            time_ms: source.time_ms,
            digest: StateDigest(digest),
            previous_plugins: source
                .previous_plugins
                .iter()
                .map(|text| parse(text))
                .collect::<Result<_, _>>()?,
        })
    }
}

impl From<&ImportOrigin> for v1::Origin {
    fn from(origin: &ImportOrigin) -> Self {
        Self {
            source: Some((&origin.source).into()),
            index: origin.index,
            term: origin.term,
            lead_ms: origin.clock_lead_ms,
            replaces: origin.replaces.map_or(0, |group| group.0),
        }
    }
}

impl TryFrom<v1::Origin> for ImportOrigin {
    type Error = CatalogError;

    fn try_from(origin: v1::Origin) -> Result<Self, CatalogError> {
        Ok(Self {
            source: origin.source.unwrap_or_default().try_into()?,
            index: origin.index,
            term: origin.term,
            clock_lead_ms: origin.lead_ms,
            replaces: (origin.replaces > 0).then_some(GroupId(origin.replaces)),
        })
    }
}

pub(super) fn wire_phase(phase: &Phase) -> Option<v1::group::Phase> {
    match *phase {
        Phase::Active => None,
        Phase::Importing(ref import) => Some(v1::group::Phase::Importing(v1::Importing {
            expires_ms: import.expires_ms,
            has_state: import.has_state,
            nodes: wire_nodes(&import.nodes),
            witnesses: wire_nodes(&import.witnesses),
        })),
        Phase::Deleted { expires_ms, is_superseded } => {
            Some(v1::group::Phase::Deleted(v1::Deleted { expires_ms, is_superseded }))
        }
    }
}

pub(super) fn phase(phase: Option<v1::group::Phase>) -> Phase {
    match phase {
        None => Phase::Active,
        Some(v1::group::Phase::Importing(import)) => Phase::Importing(Arc::new(Import {
            expires_ms: import.expires_ms,
            has_state: import.has_state,
            nodes: nodes(import.nodes),
            witnesses: nodes(import.witnesses),
        })),
        Some(v1::group::Phase::Deleted(v1::Deleted { expires_ms, is_superseded })) => {
            Phase::Deleted { expires_ms, is_superseded }
        }
    }
}

impl From<&LifecycleChange> for v1::ChangeLifecycle {
    fn from(change: &LifecycleChange) -> Self {
        let change = match change {
            LifecycleChange::SoftDelete(name) => Wire::SoftDelete(name.to_string()),
            LifecycleChange::Undelete(name) => Wire::Undelete(name.to_string()),
            LifecycleChange::SetRetention { retention_ms } => Wire::SetRetentionMs(*retention_ms),
            LifecycleChange::Expire => Wire::Expire(true),
            LifecycleChange::RecordBackup(record) => Wire::RecordBackup(record.into()),
            LifecycleChange::Evict(name) => Wire::Evict(name.to_string()),
            LifecycleChange::BeginImport(new) => Wire::BeginImport(v1::BeginImport {
                group: Some((&new.group).into()),
                source: Some((&new.source).into()),
                replace: new.replace,
                paused: new.paused,
            }),
            LifecycleChange::RenewImport(name) => Wire::RenewImport(name.to_string()),
            LifecycleChange::StateUploaded(name) => Wire::StateUploaded(name.to_string()),
            LifecycleChange::FinishImport(name) => Wire::FinishImport(name.to_string()),
        };
        Self { change: Some(change) }
    }
}

impl TryFrom<v1::ChangeLifecycle> for LifecycleChange {
    type Error = CatalogError;

    fn try_from(change: v1::ChangeLifecycle) -> Result<Self, CatalogError> {
        Ok(match change.change.ok_or_else(|| malformed("the change is empty"))? {
            Wire::SoftDelete(name) => Self::SoftDelete(parse(&name)?),
            Wire::Undelete(name) => Self::Undelete(parse(&name)?),
            Wire::SetRetentionMs(retention_ms) => Self::SetRetention { retention_ms },
            Wire::Expire(_) => Self::Expire,
            Wire::RecordBackup(record) => Self::RecordBackup(record.try_into()?),
            Wire::Evict(name) => Self::Evict(parse(&name)?),
            Wire::BeginImport(new) => Self::BeginImport(Box::new(NewImport {
                group: new.group.unwrap_or_default().try_into()?,
                source: new.source.unwrap_or_default().try_into()?,
                replace: new.replace,
                paused: new.paused,
            })),
            Wire::RenewImport(name) => Self::RenewImport(parse(&name)?),
            Wire::StateUploaded(name) => Self::StateUploaded(parse(&name)?),
            Wire::FinishImport(name) => Self::FinishImport(parse(&name)?),
        })
    }
}
