//! Serves the requests of peers to push and fetch plugins.

use super::buffer::PluginBuffer;
use crate::{PeerInbound, PluginUpload, UploadRefusal};
use bytes::Bytes;
use quorate_proto::peer::v1::{PluginBegin, PluginFrame, plugin_frame::Frame};
use quorate_types::{NodeId, PluginDigest};
use std::sync::Arc;
use tonic::{Status, Streaming};

/// The size of the chunks that plugins are sent in.
const CHUNK_BYTES: usize = 256 * 1024;

/// Splits a plugin into frames, without copying its bytes.
pub(super) fn frames(begin: PluginBegin, plugin: Bytes) -> impl Iterator<Item = PluginFrame> {
    let begin = PluginFrame { frame: Some(Frame::Begin(begin)) };
    let offsets = (0..plugin.len()).step_by(CHUNK_BYTES);
    let chunks = offsets.map(move |start| {
        let end = plugin.len().min(start.saturating_add(CHUNK_BYTES));
        PluginFrame { frame: Some(Frame::Chunk(plugin.slice(start..end))) }
    });
    std::iter::once(begin).chain(chunks)
}

/// Receives the chunks of a plugin that a peer pushes, then verifies and stores the plugin.
pub(crate) async fn push(
    inbound: &dyn PeerInbound,
    from: NodeId,
    begin: PluginBegin,
    frames: &mut Streaming<PluginFrame>,
    bytes_max: usize,
) -> Result<Result<(), UploadRefusal>, Status> {
    let mut buffer = match PluginBuffer::new(&begin.digest, begin.total_bytes, bytes_max) {
        Ok(buffer) => buffer,
        Err(refusal) => return Ok(Err(refusal)),
    };
    while let Some(frame) = frames.message().await? {
        let added = match frame.frame {
            Some(Frame::Chunk(chunk)) => buffer.add(&chunk),
            Some(Frame::Begin(_)) | None => Err(UploadRefusal::Protocol("unexpected frame".to_owned())),
        };
        if let Err(refusal) = added {
            return Ok(Err(refusal));
        }
    }
    let digest = buffer.digest();
    let bytes = match buffer.verify_async().await {
        Ok(bytes) => bytes,
        Err(refusal) => return Ok(Err(refusal)),
    };
    let plugin = PluginUpload { digest, reference: begin.reference, bytes };
    Ok(inbound.store_plugin(from, plugin).await)
}

/// Returns the frames of a plugin that a peer requests.
pub(crate) async fn fetch(
    inbound: &Arc<dyn PeerInbound>,
    digest: &[u8],
) -> Result<impl Iterator<Item = PluginFrame> + use<>, Status> {
    let digest =
        PluginDigest::try_from(digest).map_err(|error| Status::invalid_argument(error.to_string()))?;
    let bytes = inbound
        .load_plugin(digest)
        .await
        .map_err(Status::internal)?
        .ok_or_else(|| Status::not_found("this node does not have the plugin"))?;
    let begin = PluginBegin {
        hello: None,
        digest: Bytes::copy_from_slice(digest.as_bytes()),
        reference: String::new(),
        total_bytes: u64::try_from(bytes.len()).unwrap_or(u64::MAX),
    };
    Ok(frames(begin, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_contain_every_byte_in_order() {
        for bytes in [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES] {
            let plugin: Vec<u8> = (0..=250).cycle().take(bytes).collect();
            let mut reassembled = Vec::new();
            for (number, frame) in frames(PluginBegin::default(), plugin.clone().into()).enumerate() {
                match frame.frame {
                    Some(Frame::Begin(_)) => assert_eq!(number, 0),
                    Some(Frame::Chunk(chunk)) => {
                        assert!(!chunk.is_empty() && chunk.len() <= CHUNK_BYTES);
                        reassembled.extend_from_slice(&chunk);
                    }
                    None => panic!("an empty frame"),
                }
            }
            assert!(reassembled == plugin, "{bytes} bytes");
        }
    }
}
