//! Keeps a full tenant from gaining storage through the reserves of new groups and ranges.

use super::TenantQuotas;
use crate::{Deadline, RequestError};
use quorate_replica::ports::QuotaFull;

impl TenantQuotas {
    /// Checks whether a tenant may add a group or a range. Its deleted groups count until they are purged, because it
    /// could otherwise fill one reserve after another.
    ///
    /// # Errors
    /// If it has used up both its storage quota and the reserve.
    pub async fn admit_reserve(&self, tenant: &str, deadline: Deadline) -> Result<(), RequestError> {
        let Some(max) = self.cluster.catalog_state().storage_quota(tenant) else { return Ok(()) };
        let shares = self.cluster_usage(deadline).await.unwrap_or_default();
        let bytes = shares.get(tenant).map_or(0, |share| share.stored.with_leaders());
        if !QuotaFull::exceeds_reserve(bytes, max) {
            return Ok(());
        }
        let detail = format!(
            "tenant {tenant} has used up its quota of {max} for stored_bytes and the reserve: it stores {bytes}"
        );
        Err(RequestError::QuotaExceeded { quota: "stored_bytes".to_owned(), max: Some(max), detail })
    }
}
