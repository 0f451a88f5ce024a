//! The `Backups` service, which reads groups, their logs and the catalog out of a cluster.

use crate::{
    Client, ClientError,
    attempt::Attempt,
    connections::normalize_address,
    retry::RetryPolicy,
    transfer::{ResponseStream, backups},
};
use bytes::Bytes;
use quorate_proto::v1::{
    DownloadPluginRequest, ExportCatalogRequest, ExportCatalogResponse, ExportDescription, ExportRequest,
    ExportResponse, FollowRequest, FollowResponse, LogEntries, LogPosition, export_response::Part,
};
use sha2::{Digest, Sha256};

/// The maximum size of a downloaded plugin, in bytes.
const PLUGIN_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// An export in progress. Dropping it cancels the export.
#[derive(Debug)]
pub struct Export {
    description: ExportDescription,
    responses: ResponseStream<ExportResponse>,
}

/// One part of an [`Export`]. The parts arrive in the order of the variants.
#[derive(Clone, Debug, PartialEq)]
pub enum ExportPart {
    /// The next bytes of the snapshot header.
    Header(Bytes),
    /// The next bytes of the state, at most 1 MiB.
    State(Bytes),
    /// The next entries after the state.
    Entries(LogEntries),
    /// The position after the state and all entries. The export is complete.
    End(LogPosition),
}

impl Export {
    /// Returns the identity and settings of the exported group.
    #[must_use]
    pub fn description(&self) -> &ExportDescription {
        &self.description
    }

    /// Waits for the next part. Call it until it returns [`ExportPart::End`]. The node cancels an export that is not
    /// read for five minutes.
    ///
    /// # Errors
    /// Fails if the node or the connection fails, or the token is revoked. A failed export cannot be resumed.
    pub async fn next(&mut self) -> Result<ExportPart, ClientError> {
        match self.responses.next().await?.and_then(|response| response.part) {
            Some(Part::Header(bytes)) => Ok(ExportPart::Header(bytes)),
            Some(Part::State(bytes)) => Ok(ExportPart::State(bytes)),
            Some(Part::Entries(entries)) => Ok(ExportPart::Entries(entries)),
            Some(Part::End(position)) => Ok(ExportPart::End(position)),
            Some(Part::Description(_)) | None => Err(ClientError::unexpected("the export is incomplete")),
        }
    }
}

impl Client {
    /// Starts to export a group from the replica on the node at `address`.
    ///
    /// The deadline applies only to the start. Exports use a separate connection, so a slow reader delays no other call.
    ///
    /// # Errors
    /// Returns `UNREACHABLE` without retrying if the node is down, so that the caller can try another replica. Returns
    /// `OVERLOADED` if the node runs its maximum number of exports until the deadline. Also fails if the node has no
    /// replica with data, or cannot confirm that it is current.
    pub async fn export_group_at(
        &self,
        address: &str,
        request: ExportRequest,
    ) -> Result<Export, ClientError> {
        let address = &normalize_address(address)?;
        let channel = self.connections().for_transfers(address, self.config()).await?;
        let run = |attempt: Attempt| {
            let (mut service, request) = (backups(channel.clone()), attempt.request(request.clone()));
            async move { service.export(request).await }
        };
        let mut responses = ResponseStream::new(address, self.call_at(address, run).await?);
        match responses.next().await?.and_then(|response| response.part) {
            Some(Part::Description(description)) => Ok(Export { description, responses }),
            _ => Err(ClientError::unexpected("the export does not start with a description")),
        }
    }

    /// Polls the node at `address` for the positions and new entries of groups.
    ///
    /// The stream answers the cursors in order, and then ends. The deadline applies only to its start.
    ///
    /// # Errors
    /// Returns `UNREACHABLE` without retrying if the node is down.
    pub async fn follow_logs_at(
        &self,
        address: &str,
        request: FollowRequest,
    ) -> Result<ResponseStream<FollowResponse>, ClientError> {
        let address = &normalize_address(address)?;
        let channel = self.connections().for_transfers(address, self.config()).await?;
        let run = |attempt: Attempt| {
            let (mut service, request) = (backups(channel.clone()), attempt.request(request.clone()));
            async move { service.follow(request).await }
        };
        Ok(ResponseStream::new(address, self.call_at(address, run).await?))
    }

    /// Returns the catalog records that the caller may back up, all as of one catalog index.
    ///
    /// # Errors
    /// Fails if no node can respond before the deadline.
    pub async fn export_catalog(
        &self,
        request: ExportCatalogRequest,
    ) -> Result<ExportCatalogResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move {
                let mut parts = backups(attempt.channel()).export_catalog(request).await?.into_inner();
                let missing = || tonic::Status::internal("the catalog export is empty");
                // Only the first part has the singular fields.
                let mut catalog = parts.message().await?.ok_or_else(missing)?;
                while let Some(part) = parts.message().await? {
                    catalog.tenants.extend(part.tenants);
                    catalog.plugins.extend(part.plugins);
                    catalog.groups.extend(part.groups);
                    catalog.tokens.extend(part.tokens);
                    catalog.audit.extend(part.audit);
                    catalog.paused_groups.extend(part.paused_groups);
                    catalog.versions.extend(part.versions);
                    catalog.issuers.extend(part.issuers);
                    catalog.message_grants.extend(part.message_grants);
                }
                Ok::<_, tonic::Status>(catalog)
            }
        };
        self.call(self.any_node_call(RetryPolicy::Idempotent), run).await
    }

    /// Downloads a plugin from the node at `address`, and verifies it against its SHA-256 `digest`.
    ///
    /// Use the node whose export named the plugin: a removed version is available only while a replica needs it.
    ///
    /// # Errors
    /// Returns `PLUGIN_NOT_FOUND` if the plugin does not exist or is not visible to `tenant`.
    pub async fn download_plugin_at(
        &self,
        address: &str,
        tenant: &str,
        digest: &[u8],
    ) -> Result<Bytes, ClientError> {
        self.pinned_to(&normalize_address(address)?).download_plugin(tenant, digest).await
    }

    /// Like [`Client::download_plugin_at`], but from any node. The deadline applies only to the start.
    ///
    /// # Errors
    /// Returns `PLUGIN_NOT_FOUND` if the plugin does not exist or is not visible to `tenant`.
    pub async fn download_plugin(&self, tenant: &str, digest: &[u8]) -> Result<Bytes, ClientError> {
        let request =
            DownloadPluginRequest { tenant: tenant.to_owned(), digest: Bytes::copy_from_slice(digest) };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move {
                let response = backups(attempt.channel()).download_plugin(request).await;
                response.map(|response| ResponseStream::new(attempt.address(), response))
            }
        };
        let mut responses = self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?;
        let (mut plugin, mut hash) = (Vec::new(), Sha256::new());
        while let Some(response) = responses.next().await? {
            if plugin.len() + response.chunk.len() > PLUGIN_BYTES_MAX {
                return Err(ClientError::unexpected("the downloaded plugin exceeds the maximum size"));
            }
            hash.update(&response.chunk);
            plugin.extend_from_slice(&response.chunk);
        }
        if hash.finalize()[..] != *digest {
            return Err(ClientError::unexpected("the downloaded plugin does not match its digest"));
        }
        Ok(plugin.into())
    }
}
