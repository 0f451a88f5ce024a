//! Implements `CheckRows`, which compares a group's migrated rows with the description of a new version.

use crate::{ApiError, verification::description};
use bytes::Bytes;
use quorate_proto::v1;
use quorate_replica::ports::{HostFault, KeyRange, SCAN_BYTES_MAX, ScanRange};
use quorate_runtime::{Deadline, MigratedStore, RequestError, Versions, spawn_blocking};
use quorate_schema::{
    DESCRIBE_QUERY, Description,
    browse::{RowCheck, RowProblem, RowProblemKind},
};
use quorate_types::{GroupName, PluginReference};

/// The number of pairs that are read at once.
const BATCH_PAIRS: usize = 256;
/// The maximum number of problems in a response, as documented in `groups.proto`.
const PROBLEMS_MAX: usize = 100;

pub(super) async fn check(
    versions: &Versions,
    name: &GroupName,
    plugin: &PluginReference,
    deadline: Deadline,
) -> Result<v1::CheckRowsResponse, ApiError> {
    let probe = Bytes::from_static(DESCRIBE_QUERY);
    let Some(trial) = versions.begin_trial(name, plugin, probe, deadline).await? else {
        return Ok(v1::CheckRowsResponse::default());
    };
    let replies = trial.probe_replies.clone();
    // A description can be several megabytes.
    let parsed = spawn_blocking(move || descriptions_at_risk(replies)).await;
    let at_risk = parsed.unwrap_or_else(|error| Err(error.to_string())).map_err(|detail| {
        RequestError::UpgradeUnverified { name: name.clone(), reference: plugin.to_string(), detail }
    })?;
    let Some([old, new]) = at_risk else { return Ok(v1::CheckRowsResponse::default()) };
    let migrates = old.state_version != new.state_version;
    let read = versions.run_trial(trial, deadline, move |store| read(&old, &new, &store)).await?;
    let failed = |failure| v1::CheckRowsResponse { migration_failure: Some(failure), ..Default::default() };
    Ok(v1::CheckRowsResponse { migrates, ..read.unwrap_or_else(failed) })
}

/// Returns the descriptions of both versions, if they are typed and a table is at risk.
fn descriptions_at_risk(
    [current, candidate]: [Option<Bytes>; 2],
) -> Result<Option<[Description; 2]>, String> {
    let Some(old) = description("current", current)? else { return Ok(None) };
    let new = description("new", candidate)?.filter(|new| RowCheck::is_needed(&old, new));
    Ok(new.map(|new| [old, new]))
}

fn read(
    old: &Description,
    new: &Description,
    migrated: &MigratedStore<'_>,
) -> Result<v1::CheckRowsResponse, HostFault> {
    let mut check = RowCheck::new(old, new);
    check.set_bounds(&migrated.bounds.start, migrated.bounds.end.as_deref());
    let scan_migrated = |range: &ScanRange| {
        migrated.store.continue_scan(range).map_err(|error| HostFault::from_message(error.to_string()))
    };
    let mut is_complete = visit_all(&mut check, migrated, scan_migrated)?;
    if is_complete && check.begin_stored_rows() {
        is_complete = visit_all(&mut check, migrated, |range| migrated.original.scan(range))?;
    }
    let (rows, mut problems) = check.finish();
    // A loss is inferred from all rows of a table, so a part of them proves nothing.
    problems.retain(|problem| is_complete || problem.kind != RowProblemKind::ErasedField);
    let problems = problems.into_iter().take(PROBLEMS_MAX).map(to_wire).collect();
    Ok(v1::CheckRowsResponse { rows, problems, stopped: !is_complete, ..Default::default() })
}

/// Returns `false` if the time ran out first.
fn visit_all(
    check: &mut RowCheck<'_>,
    migrated: &MigratedStore<'_>,
    scan: impl Fn(&ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault>,
) -> Result<bool, HostFault> {
    let all = RowCheck::keys();
    let mut keys = KeyRange { start: all.start.into(), end: Some(all.end.into()) };
    loop {
        let pairs = scan(&ScanRange {
            keys: keys.clone(),
            limit: BATCH_PAIRS,
            bytes_max: SCAN_BYTES_MAX,
            reverse: false,
        })?;
        let Some((last, _)) = pairs.last() else { return Ok(true) };
        if !(migrated.should_continue)() {
            return Ok(false);
        }
        for (key, value) in &pairs {
            check.visit(key, value, migrated.hash_bytes);
        }
        keys.start = check.resume_after(last).into();
    }
}

fn to_wire(RowProblem { kind, table, rows, row, path, message }: RowProblem) -> v1::RowProblem {
    let kind = match kind {
        RowProblemKind::Misfit => v1::RowProblemKind::Misfit,
        RowProblemKind::LeftBehind => v1::RowProblemKind::LeftBehind,
        RowProblemKind::Unindexed => v1::RowProblemKind::Unindexed,
        RowProblemKind::UnknownField => v1::RowProblemKind::UnknownField,
        RowProblemKind::ErasedField => v1::RowProblemKind::ErasedField,
    };
    v1::RowProblem { kind: kind.into(), table, rows, row, path, message }
}
