//! Publishes archived plugins in the target cluster.

use super::{Restorer, counters::Probe, group::GroupPlan, messages::can_send};
use crate::{
    BackupError,
    archive::{Archive, RestorePoint},
    plan::restore::RequiredPlugin,
    replay::{self, ImportableState},
};
use bytes::Bytes;
use quorate_client::{Client, Plugin};
use quorate_proto::errors;
use quorate_types::{CodeId, PluginDigest};
use std::collections::{BTreeMap, BTreeSet};

/// The target cluster's plugins.
pub(super) struct Plugins {
    pub(super) published: BTreeMap<String, PluginDigest>,
    /// The versions that this restore published.
    pub(super) uploaded: Vec<String>,
    /// The warning, if any, about each plugin that was probed.
    probed: BTreeMap<PluginDigest, Option<String>>,
    /// The probed plugins that can send messages.
    pub(super) senders: BTreeSet<PluginDigest>,
}

impl Plugins {
    pub(super) fn new(published: &[Plugin]) -> Result<Self, BackupError> {
        let published = published.iter().map(|plugin| Ok((plugin.reference.clone(), digest_of(plugin)?)));
        let published = published.collect::<Result<_, BackupError>>()?;
        Ok(Self { published, uploaded: Vec::new(), probed: BTreeMap::new(), senders: BTreeSet::new() })
    }

    /// Uploads a plugin. `component` is awaited only if the cluster does not have these bytes under this name.
    pub(super) async fn publish(
        &mut self,
        client: &Client,
        reference: &str,
        digest: PluginDigest,
        component: impl Future<Output = Result<Bytes, BackupError>>,
    ) -> Result<(), BackupError> {
        if self.published.get(reference) != Some(&digest) {
            client.upload_plugin(reference, component.await?, |_| {}).await?;
            self.published.insert(reference.to_owned(), digest);
            self.uploaded.push(reference.to_owned());
        }
        Ok(())
    }
}

pub(super) fn digest_of(plugin: &Plugin) -> Result<PluginDigest, BackupError> {
    PluginDigest::try_from(&plugin.digest[..]).map_err(|error| {
        BackupError::new(errors::ARCHIVE_CORRUPT, format!("plugin {:?}: {error}", plugin.reference))
    })
}

impl Restorer {
    /// Ensures that the plugin of `state` is published, and returns its name.
    pub(super) async fn ensure_published(
        &self,
        plugins: &mut Plugins,
        archive: &Archive,
        plan: &GroupPlan,
        point: &RestorePoint,
        state: &ImportableState,
        warnings: &mut Vec<String>,
    ) -> Result<String, BackupError> {
        let (source, digest) = (&point.history.id, state.summary.plugin);
        let source_tenant = source.tenant();
        let component = || archive.read_plugin(source.cluster, &source_tenant, digest);

        let warning = match plugins.probed.get(&digest) {
            Some(warning) => warning.clone(),
            None => {
                let code = CodeId { plugin: digest, execution: state.summary.settings.execution };
                let component = component().await?;
                plugins.senders.extend(can_send(&component).then_some(digest));
                self.probe(archive, point, code, &component).await
            }
        };
        plugins.probed.insert(digest, warning.clone());
        warnings.extend(warning);

        let (original, tenant) = (state.plugin_reference.as_str(), plan.name.tenant());
        let needed = RequiredPlugin { digest, original, source_tenant: source_tenant.as_str(), tenant };
        let reference = needed.reference(&plugins.published);
        if reference != original && !original.is_empty() && tenant == needed.source_tenant {
            warnings.push(format!(
                "plugin {} is missing or different in this cluster, so the archived version is published as {reference}",
                original.escape_debug()
            ));
        }
        plugins.publish(&self.client, &reference, digest, component()).await?;
        Ok(reference)
    }

    /// Returns a warning if the restore rewinds the plugin's counters. A failed probe is only a warning too,
    /// because it must not prevent the restore.
    async fn probe(
        &self,
        archive: &Archive,
        point: &RestorePoint,
        code: CodeId,
        component: &[u8],
    ) -> Option<String> {
        let probe = Probe::for_component(component)?;
        let (history, options) = (&point.history, &self.options.replay);
        let probed =
            replay::run(archive, history, options, &self.progress, move |context| probe.run(context, code));
        probed.await.unwrap_or_else(|error| {
            Some(format!("cannot check whether the plugin repeats fencing tokens or message IDs: {error}"))
        })
    }

    /// Removes the plugins that a failed restore published. The cluster keeps any that a group runs.
    pub(super) async fn remove_published_plugins(&self) {
        for reference in &self.plugins.lock().await.uploaded {
            if let Err(error) = self.client.remove_plugin(reference).await {
                self.progress.warn(format!("plugin {reference} stays published: {error}"));
            }
        }
    }
}
