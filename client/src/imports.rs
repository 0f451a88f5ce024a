//! The `Imports` service, which creates groups from exported states.

use crate::{
    Client, ClientError, attempt::Attempt, attempt_error::AttemptError, connections::normalize_address,
    retry::RetryPolicy, transfer::IDLE_TIMEOUT,
};
use bytes::Bytes;
use quorate_proto::v1::{
    BeginImportRequest, BeginImportResponse, BeginShardedImportRequest, BeginShardedImportResponse,
    ExportedToken, FinishImportRequest, FinishImportResponse, ImportTokensRequest, UploadStateHeader,
    UploadStateRequest, imports_client::ImportsClient, upload_state_request::Part,
};
use tokio::{sync::mpsc, task::JoinSet, time::timeout};
use tokio_stream::wrappers::ReceiverStream;

/// The maximum size of the state in one message, in bytes.
const CHUNK_BYTES_MAX: usize = 1024 * 1024;
/// The number of messages that may wait for the connection.
const QUEUED_CHUNKS_MAX: usize = 4;

/// The upload of a group's state. If it is dropped before [`StateUpload::finish`], the node discards the state.
#[derive(Debug)]
pub struct StateUpload {
    parts: mpsc::Sender<UploadStateRequest>,
    /// The task that runs the call. The `JoinSet` aborts it on drop.
    call: JoinSet<Result<(), ClientError>>,
    sent_bytes: u64,
}

impl StateUpload {
    /// Sends the next bytes of the encoded events, consumers and idempotency keys, of any length. All of the header's
    /// `tables_bytes` must be sent before the state.
    ///
    /// # Errors
    /// Fails like [`StateUpload::send`].
    pub async fn send_tables(&mut self, tables: Bytes) -> Result<(), ClientError> {
        self.send_chunks(tables, Part::Tables).await
    }

    /// Sends the next bytes of the state, of any length. Waits while the node cannot keep up.
    ///
    /// # Errors
    /// Fails if the node has refused the upload, the connection breaks, or the node accepts nothing for five
    /// minutes.
    pub async fn send(&mut self, state: Bytes) -> Result<(), ClientError> {
        self.sent_bytes += state.len() as u64;
        self.send_chunks(state, Part::State).await
    }

    /// Ends the upload, and waits until the state is durable on the node.
    ///
    /// # Errors
    /// Returns `IMPORT_INVALID` if the state is malformed or exceeds the group's limits.
    pub async fn finish(mut self) -> Result<(), ClientError> {
        self.send_part(Part::End(self.sent_bytes)).await?;
        drop(self.parts);
        call_result(&mut self.call).await
    }

    async fn send_chunks(&mut self, mut bytes: Bytes, part: fn(Bytes) -> Part) -> Result<(), ClientError> {
        while !bytes.is_empty() {
            self.send_part(part(bytes.split_to(bytes.len().min(CHUNK_BYTES_MAX)))).await?;
        }
        Ok(())
    }

    async fn send_part(&mut self, part: Part) -> Result<(), ClientError> {
        tokio::select! {
            biased;
            result = call_result(&mut self.call) => {
                result.and(Err(ClientError::unexpected("the node confirmed an incomplete upload")))
            }
            // If the queue is closed, the call is about to return the reason.
            Ok(()) = self.parts.send(UploadStateRequest { part: Some(part) }) => Ok(()),
        }
    }
}

async fn call_result(call: &mut JoinSet<Result<(), ClientError>>) -> Result<(), ClientError> {
    match timeout(IDLE_TIMEOUT, call.join_next()).await {
        Ok(Some(Ok(result))) => result,
        Ok(Some(Err(_)) | None) => Err(ClientError::invalid("the upload has already failed")),
        Err(_) => Err(ClientError::timed_out(IDLE_TIMEOUT)),
    }
}

impl Client {
    /// Starts an import, and aborts any earlier import to the same name.
    ///
    /// # Errors
    /// Fails like [`Client::create_group`], and with `NOT_FINALIZED` if the cluster's upgrade is not finalized.
    pub async fn begin_import(
        &self,
        request: BeginImportRequest,
    ) -> Result<BeginImportResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { ImportsClient::new(attempt.channel()).begin(request).await }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner())
    }

    /// Starts the import of a sharded group. Upload and finish each range, and then finish the group.
    ///
    /// # Errors
    /// Fails like [`Client::begin_import`], and if the ranges do not cover every key exactly once.
    pub async fn begin_sharded_import(
        &self,
        request: BeginShardedImportRequest,
    ) -> Result<BeginShardedImportResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { ImportsClient::new(attempt.channel()).begin_sharded(request).await }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner())
    }

    /// Starts to upload a state to the node that [`Client::begin_import`] named, at `address`.
    ///
    /// The upload has no deadline. It is never retried: after a failure, begin a new import.
    ///
    /// # Errors
    /// Returns `UNREACHABLE` if the node is down. The methods of [`StateUpload`] return the node's errors.
    pub async fn upload_state_at(
        &self,
        address: &str,
        header: UploadStateHeader,
    ) -> Result<StateUpload, ClientError> {
        let address = normalize_address(address)?;
        let channel = self.connections().for_transfers(&address, self.config()).await?;
        let (parts, queued) = mpsc::channel(QUEUED_CHUNKS_MAX);
        let mut call = JoinSet::new();
        call.spawn(async move {
            let response = ImportsClient::new(channel).upload(ReceiverStream::new(queued)).await;
            response.map(drop).map_err(|status| AttemptError::from_status(&address, &status).into_error())
        });
        let mut upload = StateUpload { parts, call, sent_bytes: 0 };
        upload.send_part(Part::Header(header)).await?;
        Ok(upload)
    }

    /// Gives an imported group its final name, if all its replicas have joined. Repeat the call until `is_finished` is
    /// set. `name` is the group's temporary name, and `address` is the node that received the state.
    ///
    /// # Errors
    /// Returns `IMPORT_INVALID` if the plugin cannot load the state.
    pub async fn finish_import_at(
        &self,
        address: &str,
        name: &str,
    ) -> Result<FinishImportResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(FinishImportRequest { name: name.to_owned() });
            async move { ImportsClient::new(attempt.channel()).finish(request).await }
        };
        Ok(self
            .pinned_to(&normalize_address(address)?)
            .call(self.any_node_call(RetryPolicy::Idempotent), run)
            .await?
            .into_inner())
    }

    /// Restores tokens with their IDs and secrets. Repeating the call has no effect.
    ///
    /// # Errors
    /// Fails if another token was ever created in the cluster, or a token's tenant does not exist.
    pub async fn import_tokens(&self, tokens: Vec<ExportedToken>) -> Result<(), ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(ImportTokensRequest { tokens: tokens.clone() });
            async move { ImportsClient::new(attempt.channel()).import_tokens(request).await }
        };
        self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?;
        Ok(())
    }
}
