//! Prunes an archive once, according to a retention period.

use super::view::{CatalogView, ViewOptions};
use crate::{
    BackupError, Result,
    archive::{Archive, PruneResult, Retention},
    plan::Scope,
};
use quorate_client::Client;
use quorate_proto::errors;

/// Deletes the backups of `scope` that `retention` does not keep. The cluster provides the time and the existing
/// groups. A full archive is pruned without a grace period.
///
/// # Errors
/// Fails if the catalog or the archive is inaccessible, or if the archive has no backup of this cluster.
pub async fn prune(
    client: &Client,
    archive: &Archive,
    scope: &Scope,
    retention: Retention,
) -> Result<PruneResult> {
    let view = CatalogView::read(client, scope, ViewOptions::default()).await?;
    let (archive, catalog) = (archive.for_cluster(view.cluster), view.retention_catalog());
    let inventory = archive.inventory(scope).await?;
    if inventory.histories.is_empty()
        && !inventory.catalogs.keys().any(|(_, catalog_scope)| scope.includes(catalog_scope))
    {
        let message = format!("the archive has no backup of {scope} from cluster {}", view.cluster);
        return Err(BackupError::new(errors::BACKUP_NOT_FOUND, message));
    }
    match archive.prune(scope, retention, &catalog).await {
        Err(error) if error.is_archive_full() => {
            archive.prune(scope, Retention { is_immediate: true, ..retention }, &catalog).await
        }
        pruned => pruned,
    }
}
