//! A group's recent log lines and traps.

use super::{Call, paging::requested_count};
use crate::ApiError;
use quorate_catalog::Group;
use quorate_proto::v1::{self, monitor_server::Monitor};
use quorate_replica::ports::LogLevel;
use quorate_runtime::monitor::LogRecord;
use quorate_types::NodeId;
use std::collections::HashMap;

pub(super) async fn recent(
    mut call: Call,
    request: v1::GetGroupLogsRequest,
) -> Result<v1::GetGroupLogsResponse, ApiError> {
    let count = requested_count(request.count)?;
    let groups = call.groups_named(&request.name).await?;
    let mut records = if request.node == call.local_node().0 {
        let _permit = call.admit().await?;
        groups.iter().flat_map(|group| local(&call, group, request.traps)).collect()
    } else {
        let nodes = call.nodes(request.node, &groups)?;
        let request = |NodeId(node)| v1::GetGroupLogsRequest { node, ..request.clone() };
        let responses = call.fan_out(&nodes, request, |api, request| api.logs(request)).await;
        merge(responses.into_values().flat_map(|response| response.records))
    };
    records.sort_by_key(|record| (record.time_ms, record.index));
    records.drain(..records.len().saturating_sub(count));
    Ok(v1::GetGroupLogsResponse { records, coverage: Some(call.coverage()) })
}

fn local(call: &Call, group: &Group, only_traps: bool) -> Vec<v1::LogRecord> {
    let (node, records) = (call.local_node().0, call.api.node.monitor.logs(group.id));
    let to_wire = |LogRecord { time_ms, index, level, message }| {
        let level = match level {
            Some(LogLevel::Trace) => "trace",
            Some(LogLevel::Debug) => "debug",
            Some(LogLevel::Info) => "info",
            Some(LogLevel::Warn) => "warn",
            Some(LogLevel::Error) => "error",
            None => "trap",
        };
        v1::LogRecord {
            time_ms,
            node,
            group: group.name.to_string(),
            index,
            level: level.to_owned(),
            message,
        }
    };
    records.into_iter().filter(|record| !only_traps || record.level.is_none()).map(to_wire).collect()
}

/// Every replica runs every command, so this keeps only the earliest copy of each record. Repetitions on one node stay.
fn merge(records: impl IntoIterator<Item = v1::LogRecord>) -> Vec<v1::LogRecord> {
    let (mut merged, mut positions, mut repetitions) =
        (Vec::<v1::LogRecord>::new(), HashMap::new(), HashMap::new());
    for record in records {
        let content = v1::LogRecord { time_ms: 0, node: 0, ..record.clone() };
        let repetition =
            *repetitions.entry((record.node, content.clone())).and_modify(|seen| *seen += 1).or_insert(0);
        let position = *positions.entry((content, repetition)).or_insert(merged.len());
        match merged.get_mut(position) {
            Some(known) if record.time_ms < known.time_ms => *known = record,
            Some(_) => {}
            None => merged.push(record),
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_drops_duplicate_log_records_from_other_replicas_but_keeps_repeats_within_one_replica() {
        let record = |(node, index, time_ms)| v1::LogRecord { node, index, time_ms, ..Default::default() };
        let merged = merge([(1, 7, 90), (1, 7, 90), (2, 7, 10), (2, 7, 10), (2, 8, 11)].map(record));
        assert_eq!(merged, [(2, 7, 10), (2, 7, 10), (2, 8, 11)].map(record));
    }
}
