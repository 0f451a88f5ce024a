//! Validates the requests of backup clients, and converts the responses.

use crate::{ApiError, convert, ranges, validate};
use bytes::Bytes;
use quorate_catalog::{ReshardingGoal, ShardedGroup};
use quorate_proto::v1;
use quorate_runtime::backups::{
    Cursor, EntryBatch, ExportDescription, ExportPart, FollowCursor, FollowPart, Gap, LogPosition,
    PluginIdentity,
};
use quorate_types::GroupId;
use std::sync::Arc;

/// The maximum length of a follower's name, in bytes.
const HOLDER_BYTES_MAX: usize = 64;
/// The maximum number of cursors in a request.
const CURSORS_MAX: usize = 10_000;

pub(super) fn holder(name: &str) -> Result<Option<Arc<str>>, ApiError> {
    if name.len() > HOLDER_BYTES_MAX {
        return Err(validate::invalid("holder", format!("must be at most {HOLDER_BYTES_MAX} bytes long")));
    }
    Ok((!name.is_empty()).then(|| name.into()))
}

pub(super) fn cursors(cursors: &[v1::FollowCursor]) -> Result<Vec<FollowCursor>, ApiError> {
    if cursors.len() > CURSORS_MAX {
        let detail = format!("got {} cursors, but at most {CURSORS_MAX} are allowed", cursors.len());
        return Err(validate::invalid("cursors", detail));
    }
    cursors.iter().map(cursor).collect()
}

fn cursor(cursor: &v1::FollowCursor) -> Result<FollowCursor, ApiError> {
    let stored = cursor.stored.as_ref().map(|&v1::LogPosition { epoch, index, term, .. }| Cursor {
        epoch,
        index,
        term,
    });
    if cursor.wants_entries && stored.is_none() {
        return Err(validate::invalid("wants_entries", "requires `stored`"));
    }
    Ok(FollowCursor { group: GroupId(cursor.group), stored, wants_entries: cursor.wants_entries })
}

pub(super) fn export_response(part: ExportPart) -> v1::ExportResponse {
    use v1::export_response::Part;
    let part = match part {
        ExportPart::Description(export) => Part::Description(description(*export)),
        ExportPart::Header(bytes) => Part::Header(bytes),
        ExportPart::State(bytes) => Part::State(bytes),
        ExportPart::Entries(batch) => Part::Entries(entries(batch)),
        ExportPart::End(end) => Part::End(position(end)),
    };
    v1::ExportResponse { part: Some(part) }
}

pub(super) fn follow_response((group, part): (GroupId, FollowPart)) -> v1::FollowResponse {
    use v1::follow_response::Part;
    let uses_messages = part.uses_messages();
    let is_current = matches!(part, FollowPart::Applied { is_current: true, .. });
    let is_leader = matches!(part, FollowPart::Applied { is_leader: true, .. });
    let part = match part {
        FollowPart::Entries { batch, .. } => Part::Entries(entries(batch)),
        FollowPart::Applied { position: applied, .. } => Part::Applied(position(applied)),
        FollowPart::Gap(Gap::NoReplica) => Part::Gap(v1::FollowGap::NoReplica.into()),
        FollowPart::Gap(Gap::Compacted) => Part::Gap(v1::FollowGap::Compacted.into()),
        FollowPart::Gap(Gap::HistoryChanged) => Part::Gap(v1::FollowGap::HistoryChanged.into()),
    };
    v1::FollowResponse { group: group.0, part: Some(part), is_current, is_leader, uses_messages }
}

pub(super) fn membership(sharded: &ShardedGroup, range: GroupId) -> v1::RangeMembership {
    let own = sharded.policy;
    // The effective thresholds would turn the defaults into explicit settings of a restored group.
    let policy = v1::ShardingPolicy {
        fixed: Some(own.is_fixed),
        split_bytes: Some(own.split_bytes),
        split_millicores: Some(own.split_load / 1000),
        split_after_ms: Some(own.split_after_ms),
        merge_after_ms: Some(own.merge_after_ms),
    };
    let split = sharded.resharding_of(range).filter(|resharding| resharding.goal != ReshardingGoal::Merge);
    v1::RangeMembership {
        sharded: sharded.record.id.0,
        partitioning: ranges::messages::sharding(sharded).partitioning,
        policy: Some(policy),
        manual: sharded
            .range(range)
            .map_or(split.is_some_and(|split| split.is_manual), |range| range.is_manual),
    }
}

fn description(export: ExportDescription) -> v1::ExportDescription {
    v1::ExportDescription {
        cluster: export.cluster.to_string(),
        level: export.level.0,
        engine: export.engine,
        // The catalog learns of a recovery later than the replica.
        group: Some(v1::Group {
            epoch: export.state.cursor.epoch,
            range: export.sharded.map(|sharded| membership(&sharded, export.group.id)),
            ..convert::group(&export.group)
        }),
        initial_plugin: Bytes::copy_from_slice(export.initial_plugin.as_bytes()),
        initial_execution: export.initial_settings.execution.number(),
        initial_limits: Some((&export.initial_settings.limits).into()),
        state: Some(position(export.state)),
        has_state: export.has_state,
        uses_messages: export.uses_messages,
        state_bytes_estimate: export.state_bytes_estimate,
        plugins: export.plugins.iter().map(plugin).collect(),
    }
}

fn position(LogPosition { cursor, time_ms, digest }: LogPosition) -> v1::LogPosition {
    let Cursor { epoch, index, term } = cursor;
    v1::LogPosition { epoch, index, term, time_ms, digest: Bytes::copy_from_slice(&digest.0) }
}

fn entries(EntryBatch { entries, plugins }: EntryBatch) -> v1::LogEntries {
    v1::LogEntries {
        first: entries.first().map_or(0, |entry| entry.index),
        entries: entries
            .into_iter()
            .map(|entry| v1::ExportedEntry { term: entry.term, data: entry.data })
            .collect(),
        plugins: plugins.iter().map(plugin).collect(),
    }
}

fn plugin(plugin: &PluginIdentity) -> v1::PluginIdentity {
    v1::PluginIdentity {
        digest: Bytes::copy_from_slice(plugin.digest.as_bytes()),
        reference: plugin.reference.as_ref().map_or_default(ToString::to_string),
    }
}
