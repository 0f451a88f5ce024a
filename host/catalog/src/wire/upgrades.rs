//! Protobuf conversions for upgrades and their activations.

use super::{digest, digest_bytes, nodes, optional, parse, wire_nodes};
use crate::{CatalogError, Change, Upgrade, UpgradeOutcome};
use quorate_proto::catalog::v1;
use quorate_replica::ports::ActivationRecord;
use quorate_types::{GroupId, GroupSettings};
use std::sync::Arc;

/// Maps an empty string to `None`.
pub(super) fn non_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

pub(super) fn wire_activation(
    group: GroupId,
    record: &ActivationRecord,
    settings: Option<&GroupSettings>,
) -> v1::NoteActivation {
    v1::NoteActivation {
        edit: record.edit.as_ref().map(Into::into),
        settings: settings.map(Into::into),
        group: group.0,
        number: record.number,
        digest: digest_bytes(record.plugin),
        index: record.index,
        time_ms: record.time_ms,
        failure: record.failure.clone().unwrap_or_default(),
    }
}

pub(super) fn activation(report: v1::NoteActivation) -> Result<Change, CatalogError> {
    let v1::NoteActivation { group, number, digest: plugin, index, time_ms, failure, edit, settings } =
        report;
    let plugin = digest(&plugin)?;
    let record = ActivationRecord {
        number,
        plugin,
        edit: optional(edit)?,
        index,
        time_ms,
        failure: non_empty(failure),
    };
    Ok(Change::RecordActivation {
        group: GroupId(group),
        record,
        settings: optional(settings)?.map(Arc::new),
    })
}

impl From<&Upgrade> for v1::Upgrade {
    fn from(upgrade: &Upgrade) -> Self {
        Self {
            number: upgrade.number,
            from: upgrade.from.to_string(),
            to: upgrade.to.to_string(),
            digest: digest_bytes(upgrade.digest),
            is_rollback: upgrade.is_rollback,
            edit: upgrade.edit.as_ref().map(Into::into),
            actor: upgrade.actor.clone(),
            asked_ms: upgrade.requested_ms,
            prepared: wire_nodes(&upgrade.prepared),
            outcome: upgrade.outcome.as_ref().map(|outcome| v1::UpgradeOutcome {
                index: outcome.index.unwrap_or_default(),
                time_ms: outcome.time_ms,
                failure: outcome.failure.clone().unwrap_or_default(),
            }),
        }
    }
}

impl TryFrom<v1::Upgrade> for Upgrade {
    type Error = CatalogError;

    fn try_from(upgrade: v1::Upgrade) -> Result<Self, CatalogError> {
        Ok(Self {
            number: upgrade.number,
            from: parse(&upgrade.from)?,
            to: parse(&upgrade.to)?,
            digest: digest(&upgrade.digest)?,
            is_rollback: upgrade.is_rollback,
            edit: optional(upgrade.edit)?,
            actor: upgrade.actor,
            requested_ms: upgrade.asked_ms,
            prepared: nodes(upgrade.prepared),
            outcome: upgrade.outcome.map(|outcome| UpgradeOutcome {
                index: Some(outcome.index).filter(|index| *index > 0),
                time_ms: outcome.time_ms,
                failure: non_empty(outcome.failure),
            }),
        })
    }
}
