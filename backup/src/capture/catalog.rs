//! Archives plugins and the catalog.

use super::{
    Capture, TransferError,
    view::{malformed, parse},
};
use crate::{BackupError, archive::tenant_prefix, plan::Scope};
use quorate_proto::v1::{ExportCatalogResponse, Plugin, PluginIdentity};
use quorate_types::{PluginDigest, TenantName};

impl Capture {
    /// Archives the catalog after its plugins. The plugins in `archived` are known to be stored already. For
    /// a group scope, no plugins are stored here, because a group needs only the plugins that it has run.
    pub(super) async fn store_catalog(
        &self,
        catalog: &ExportCatalogResponse,
        archived: &[Plugin],
    ) -> Result<(), BackupError> {
        for plugin in catalog.plugins.iter().filter(|_| !matches!(self.scope, Scope::Group(_))) {
            if !archived.contains(plugin) {
                let tenant = parse(tenant_prefix(&plugin.reference))?;
                let stored = self.store_plugin(None, &tenant, &plugin.digest).await;
                stored.map_err(|fault| {
                    BackupError::from(fault).context(format!("plugin {}", plugin.reference))
                })?;
            }
        }
        self.archive.write_catalog(&self.scope, catalog).await
    }

    /// Archives the plugins that the node at `address` listed, downloading them from that node. It may be the
    /// only node that still has a removed version.
    pub(super) async fn store_plugins(
        &self,
        address: &str,
        tenant: &TenantName,
        plugins: &[PluginIdentity],
    ) -> Result<(), TransferError> {
        for plugin in plugins {
            self.store_plugin(Some(address), tenant, &plugin.digest).await?;
        }
        Ok(())
    }

    async fn store_plugin(
        &self,
        address: Option<&str>,
        tenant: &TenantName,
        digest: &[u8],
    ) -> Result<(), TransferError> {
        let parsed = PluginDigest::try_from(digest).map_err(|error| TransferError::Node(malformed(error)))?;
        let (mut uploaded, key) = (self.uploaded_plugins.lock().await, (tenant.clone(), parsed));
        let must_rewrite = self.rewrites_plugins && !uploaded.contains(&key);
        if !must_rewrite
            && self.archive.has_plugin(self.cluster, tenant, parsed).await.map_err(TransferError::Archive)?
        {
            return Ok(());
        }
        let downloaded = match address {
            Some(address) => self.client.download_plugin_at(address, tenant.as_str(), digest).await,
            None => self.client.download_plugin(tenant.as_str(), digest).await,
        };
        let plugin = downloaded.map_err(TransferError::node)?;
        self.archive.write_plugin(self.cluster, tenant, plugin).await.map_err(TransferError::Archive)?;
        uploaded.insert(key);
        Ok(())
    }
}
