//! Client calls that upload, list and remove plugins.

use crate::{
    Client, ClientError, Plugin,
    attempt::{Attempt, Call},
    groups::PAGE_SIZE,
    retry::RetryPolicy,
};
use bytes::Bytes;
use quorate_proto::v1::{
    ListPluginsRequest, RemovePluginRequest, UploadPluginHeader, UploadPluginRequest,
    upload_plugin_request::Part,
};
use sha2::{Digest, Sha256};
use std::sync::Arc;

/// The size of each chunk of a plugin upload, in bytes.
const CHUNK_BYTES: usize = 256 * 1024;

/// The progress of a plugin upload, reported by [`Client::upload_plugin`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UploadProgress {
    /// The number of bytes passed to the connection. The count restarts if the upload is retried.
    ///
    /// Reaching `total_bytes` does not complete the upload: the nodes must still validate, compile and replicate the
    /// plugin.
    pub sent_bytes: u64,
    /// The size of the plugin, in bytes.
    pub total_bytes: u64,
}

type OnProgress = Arc<dyn Fn(UploadProgress) + Send + Sync>;

impl Client {
    /// Uploads a plugin as `reference` (`tenant/name@version`), and waits until it is validated, published and stored
    /// on a majority of the nodes.
    ///
    /// Uploading the same bytes under the same reference again succeeds. `on_progress` is called for each chunk sent.
    ///
    /// # Errors
    /// Fails if the cluster refuses the plugin, or the upload does not complete within the configured
    /// `upload_deadline`.
    pub async fn upload_plugin(
        &self,
        reference: &str,
        plugin: impl Into<Bytes>,
        on_progress: impl Fn(UploadProgress) + Send + Sync + 'static,
    ) -> Result<Plugin, ClientError> {
        let plugin = plugin.into();
        let hashed = plugin.clone();
        let digest = tokio::task::spawn_blocking(move || Sha256::digest(&hashed))
            .await
            .map_err(|error| ClientError::unexpected(&format!("failed to hash the plugin: {error}")))?;
        let header = UploadPluginHeader {
            reference: reference.to_owned(),
            size_bytes: len_u64(&plugin),
            digest: Bytes::copy_from_slice(&digest),
        };
        let on_progress: OnProgress = Arc::new(on_progress);
        let run = |attempt: Attempt| {
            let parts = parts(header.clone(), plugin.clone(), on_progress.clone());
            let request = attempt.request(futures::stream::iter(parts));
            async move { attempt.plugins().upload(request).await }
        };
        let call =
            Call { deadline: self.config().upload_deadline, ..self.any_node_call(RetryPolicy::Idempotent) };
        let response = self.call(call, run).await?.into_inner();
        response.plugin.ok_or_else(|| ClientError::unexpected("the node's response contains no plugin"))
    }

    /// Removes a published plugin version (`tenant/name@version`).
    ///
    /// # Errors
    /// Returns `PLUGIN_NOT_FOUND` if the version is not published, and `PLUGIN_IN_USE` while a group runs it, is being
    /// upgraded to it or can be rolled back to it. If the response is lost, the call returns `OUTCOME_UNKNOWN` and is
    /// not retried.
    pub async fn remove_plugin(&self, reference: &str) -> Result<(), ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(RemovePluginRequest { reference: reference.to_owned() });
            async move { attempt.plugins().remove(request).await }
        };
        self.call(self.any_node_call(RetryPolicy::AtMostOnce), run).await?;
        Ok(())
    }

    /// Lists all published plugins, or only those of `tenant`, sorted by reference.
    ///
    /// The client fetches all pages. The deadline applies to each page separately.
    ///
    /// # Errors
    /// Fails if no node can respond before the deadline.
    pub async fn list_plugins(&self, tenant: Option<&str>) -> Result<Vec<Plugin>, ClientError> {
        let mut plugins = Vec::new();
        let mut page_token = String::new();
        loop {
            let tenant = tenant.unwrap_or_default().to_owned();
            let request = ListPluginsRequest { tenant, page_size: PAGE_SIZE, page_token: page_token.clone() };
            let run = |attempt: Attempt| {
                let request = attempt.request(request.clone());
                async move { attempt.plugins().list(request).await }
            };
            let page = self.call(self.any_node_call(RetryPolicy::Read), run).await?.into_inner();
            plugins.extend(page.plugins);
            // Stop if the page token repeats, which would otherwise loop forever.
            if page.next_page_token.is_empty() || page.next_page_token == page_token {
                return Ok(plugins);
            }
            page_token = page.next_page_token;
        }
    }
}

fn len_u64(bytes: &Bytes) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}

/// Returns the messages of an upload: the header, and then the chunks, which share the plugin's buffer.
fn parts(
    header: UploadPluginHeader,
    plugin: Bytes,
    on_progress: OnProgress,
) -> impl Iterator<Item = UploadPluginRequest> + Send + 'static {
    let total_bytes = len_u64(&plugin);
    let mut sent_bytes = 0;
    let chunks = (0..plugin.len()).step_by(CHUNK_BYTES).map(move |start| {
        let chunk = plugin.slice(start..plugin.len().min(start.saturating_add(CHUNK_BYTES)));
        sent_bytes += len_u64(&chunk);
        on_progress(UploadProgress { sent_bytes, total_bytes });
        Part::Chunk(chunk)
    });
    let parts = std::iter::once(Part::Header(header)).chain(chunks);
    parts.map(|part| UploadPluginRequest { part: Some(part) })
}
