//! Stores plugins. Each tenant has its own copy of a shared plugin, so that its prefix is self-contained.

use super::{Archive, envelope::corrupt};
use crate::{Result, plan::ObjectName};
use bytes::Bytes;
use quorate_types::{ClusterId, PluginDigest, TenantName};

impl Archive {
    /// Whether the tenant's prefix has the plugin.
    pub async fn has_plugin(
        &self,
        cluster: ClusterId,
        tenant: &TenantName,
        digest: PluginDigest,
    ) -> Result<bool> {
        self.exists(&ObjectName::Plugin(cluster, tenant.clone(), digest)).await
    }

    /// Stores a plugin. Call it before writing any object that refers to the plugin.
    pub async fn write_plugin(
        &self,
        cluster: ClusterId,
        tenant: &TenantName,
        bytes: Bytes,
    ) -> Result<PluginDigest> {
        let digest = PluginDigest::of(&bytes);
        self.put(&ObjectName::Plugin(cluster, tenant.clone(), digest), bytes.into()).await?;
        Ok(digest)
    }

    /// Reads a plugin, and checks its digest.
    pub async fn read_plugin(
        &self,
        cluster: ClusterId,
        tenant: &TenantName,
        digest: PluginDigest,
    ) -> Result<Bytes> {
        let name = ObjectName::Plugin(cluster, tenant.clone(), digest);
        let bytes = self.get(&name).await?;
        if PluginDigest::of(&bytes) != digest {
            return Err(corrupt(&name, "its digest does not match its name"));
        }
        Ok(bytes)
    }
}
