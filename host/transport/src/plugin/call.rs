//! Pushes plugins to peers, and fetches plugins from them.

use super::{buffer::PluginBuffer, serve::frames};
use crate::{CallError, PeersHandle, PluginSendError, UploadRefusal, connection::Target};
use bytes::Bytes;
use quorate_proto::peer::v1::{
    FetchPluginRequest, PluginBegin, PushPluginReply, plugin_frame::Frame, push_plugin_reply::Reply,
};
use quorate_types::{NodeId, PluginDigest};
use tonic::Code;

impl PeersHandle {
    /// Sends a plugin to `node`, and returns once the node has stored it. `reference` is only for that node's
    /// logs.
    ///
    /// # Errors
    /// If the node is unreachable, or refuses the plugin.
    pub async fn push_plugin(
        &self,
        node: NodeId,
        digest: PluginDigest,
        reference: &str,
        bytes: Bytes,
    ) -> Result<(), PluginSendError> {
        self.plugin_call(node, |target| self.push_to(target, digest, reference.to_owned(), bytes)).await
    }

    /// Fetches a plugin from `node`, and verifies it against `digest`.
    ///
    /// # Errors
    /// If the node is unreachable, does not have the plugin, or sends bytes that do not match.
    pub async fn fetch_plugin(&self, node: NodeId, digest: PluginDigest) -> Result<Bytes, PluginSendError> {
        self.plugin_call(node, |target| self.fetch_from(target, digest)).await
    }

    async fn plugin_call<T, F: Future<Output = Result<T, PluginSendError>>>(
        &self,
        node: NodeId,
        call: impl FnOnce(Target) -> F,
    ) -> Result<T, PluginSendError> {
        let target = self.inner.target(node)?;
        let waited = self.inner.config.plugin_timeout;
        tokio::select! {
            biased;
            () = self.inner.shutdown.cancelled() => Err(CallError::Closed.into()),
            () = tokio::time::sleep(waited) => Err(CallError::TimedOut { node, waited }.into()),
            response = call(target) => response,
        }
    }

    async fn push_to(
        &self,
        target: Target,
        digest: PluginDigest,
        reference: String,
        bytes: Bytes,
    ) -> Result<(), PluginSendError> {
        let bytes_max = self.inner.config.plugin_bytes_max;
        if bytes.len() > bytes_max {
            return Err(CallError::TooLarge { bytes: bytes.len(), bytes_max }.into());
        }
        let begin = PluginBegin {
            hello: Some(self.inner.identity.hello(target.node)),
            digest: Bytes::copy_from_slice(digest.as_bytes()),
            reference,
            total_bytes: u64::try_from(bytes.len()).unwrap_or(u64::MAX),
        };
        let mut client = target.connect(&self.inner.config).await?;
        let frames = futures::stream::iter(frames(begin, bytes));
        let response = client.push_plugin(frames).await.map_err(|status| target.status_error(&status))?;
        match response.into_inner() {
            PushPluginReply { reply: Some(Reply::Stored(_)) } => Ok(()),
            PushPluginReply { reply: Some(Reply::Refused(refused)) } => {
                Err(UploadRefusal::from_wire(&refused).into())
            }
            PushPluginReply { reply: None } => {
                Err(CallError::InvalidResponse { node: target.node, cause: "empty response".to_owned() }
                    .into())
            }
        }
    }

    async fn fetch_from(&self, target: Target, digest: PluginDigest) -> Result<Bytes, PluginSendError> {
        let node = target.node;
        let request = FetchPluginRequest {
            hello: Some(self.inner.identity.hello(node)),
            digest: Bytes::copy_from_slice(digest.as_bytes()),
        };
        let mut client = target.connect(&self.inner.config).await?;
        let frames = client.fetch_plugin(request).await.map_err(|status| match status.code() {
            Code::NotFound => PluginSendError::NotFound { node },
            _ => target.status_error(&status).into(),
        })?;
        let mut frames = frames.into_inner();
        let mut buffer = None;
        while let Some(frame) = frames.message().await.map_err(|status| target.status_error(&status))? {
            match (frame.frame, &mut buffer) {
                (Some(Frame::Begin(begin)), None) => {
                    let bytes_max = self.inner.config.plugin_bytes_max;
                    buffer = Some(PluginBuffer::new(digest.as_bytes(), begin.total_bytes, bytes_max)?);
                }
                (Some(Frame::Chunk(chunk)), Some(buffer)) => buffer.add(&chunk)?,
                _ => return Err(UploadRefusal::Protocol("unexpected frame".to_owned()).into()),
            }
        }
        let buffer = buffer.ok_or_else(|| UploadRefusal::Protocol("empty stream".to_owned()))?;
        Ok(buffer.verify_async().await?)
    }
}
