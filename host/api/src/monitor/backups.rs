//! Records completed backups, and lists their ages.

use super::{Call, paging::page};
use crate::{ApiError, BACKUP_TIME_MS_MAX, access::matches_tenant, validate};
use quorate_catalog::{BackupRecord, BackupScope, CatalogState};
use quorate_proto::v1;

/// The default age at which a backup is overdue. It allows a daily backup to fail once.
const OVERDUE_AFTER_MS_DEFAULT: u64 = 48 * 3_600_000;

/// The backups that cover any part of `tenant`, or all backups if it is empty.
fn visible<'a>(state: &'a CatalogState, tenant: &'a str) -> impl Iterator<Item = &'a BackupRecord> {
    state
        .backups()
        .filter(move |record| record.scope.tenant().is_none_or(|owner| matches_tenant(owner, tenant)))
}

pub(super) async fn list(
    mut call: Call,
    request: v1::ListBackupsRequest,
) -> Result<v1::ListBackupsResponse, ApiError> {
    let (state, coverage) = (call.catalog().await?, call.coverage());
    let _permit = call.admit().await?;
    let backups = visible(&state, &request.tenant).map(|record| v1::BackupStatus {
        scope: record.scope.to_string(),
        archived_until_ms: record.archived_until_ms,
        continuous: record.is_continuous,
        stale: state.is_backup_overdue(&record.scope, coverage.time_ms),
    });
    // Prefix each key with a slash, because the cluster's scope is empty, which is not a valid page token.
    let keyed = backups.map(|backup| (format!("/{}", backup.scope), backup));
    let (backups, next_page_token, total) = page(keyed, request.page_size, &request.page_token)?;
    Ok(v1::ListBackupsResponse { backups, next_page_token, total, coverage: Some(coverage) })
}

pub(super) async fn record(
    mut call: Call,
    request: v1::RecordBackupRequest,
) -> Result<v1::RecordBackupResponse, ApiError> {
    let scope = call.auth.authorize(validate::name::<BackupScope>("scope", &request.scope)?)?.get().clone();
    for (field, value) in
        [("archived_until_ms", request.archived_until_ms), ("overdue_after_ms", request.overdue_after_ms)]
    {
        if value > BACKUP_TIME_MS_MAX {
            return Err(validate::invalid(field, format!("must be at most {BACKUP_TIME_MS_MAX}")));
        }
    }
    // A one-off backup must not hide a dead backup service, or shorten the interval that a live one has
    // announced.
    let is_single = request.archived_until_ms > 0 && request.overdue_after_ms == 0 && !request.continuous;
    let is_from_service = |known: &BackupRecord| {
        known.scope == scope && (known.is_continuous || known.overdue_after_ms != OVERDUE_AFTER_MS_DEFAULT)
    };
    if is_single && call.catalog().await?.backups().any(is_from_service) {
        return Ok(v1::RecordBackupResponse {});
    }
    let record = BackupRecord {
        scope,
        archived_until_ms: request.archived_until_ms,
        overdue_after_ms: if request.overdue_after_ms == 0 {
            OVERDUE_AFTER_MS_DEFAULT
        } else {
            request.overdue_after_ms
        },
        is_continuous: request.continuous,
    };
    // Removing a record silences its warning, so it is audited.
    let audit = (record.archived_until_ms == 0).then(|| call.auth.audit(&record.scope));
    let result = call.api.node.monitor.record_backup(record, call.deadline).await.map_err(ApiError::from);
    if let Some(audit) = audit {
        audit.finish(result.as_ref().err().map(ApiError::reason));
    }
    result.map(|()| v1::RecordBackupResponse {})
}
