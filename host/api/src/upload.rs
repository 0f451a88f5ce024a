//! Receives a plugin upload, and checks it against the size and digest in its header.

use super::{ApiError, UPLOAD_CHUNK_BYTES_MAX, validate};
use bytes::{Bytes, BytesMut};
use futures::{Stream, StreamExt};
use quorate_proto::{errors, v1};
use quorate_runtime::RequestError;
use quorate_types::{PluginDigest, PluginReference};
use std::pin::pin;
use tonic::Status;

/// Reads an upload: a header, followed by exactly the number of bytes that it declares.
///
/// The whole plugin is buffered in memory, so `admit` must accept it before any chunk is read. The value that
/// `admit` returns is passed back with the plugin's reference and bytes.
pub(super) async fn receive<T>(
    messages: impl Stream<Item = Result<v1::UploadPluginRequest, Status>>,
    bytes_max: usize,
    admit: impl FnOnce(&PluginReference) -> Result<T, ApiError>,
) -> Result<(PluginReference, Bytes, T), Status> {
    use v1::upload_plugin_request::Part;
    let mut messages = pin!(messages);
    let first = messages.next().await.transpose()?.and_then(|message| message.part);
    let Some(Part::Header(header)) = first else {
        return Err(upload_broken("the first message must be the header").into());
    };
    let reference = validate::name("reference", &header.reference)?;
    let admitted = admit(&reference)?;
    let digest = match header.digest.len() {
        0 => None,
        _ => Some(
            PluginDigest::try_from(&header.digest[..])
                .map_err(|error| validate::invalid("digest", error.to_string()))?,
        ),
    };
    let size = usize::try_from(header.size_bytes).unwrap_or(usize::MAX);
    if size > bytes_max {
        return Err(too_large(header.size_bytes, bytes_max).into());
    }
    let mut bytes = BytesMut::new();
    while let Some(message) = messages.next().await.transpose()? {
        let Some(Part::Chunk(chunk)) = message.part else {
            return Err(upload_broken("every message after the header must be a chunk").into());
        };
        if chunk.is_empty() || chunk.len() > UPLOAD_CHUNK_BYTES_MAX {
            let cause =
                format!("a chunk has {} bytes, and must have 1 to {UPLOAD_CHUNK_BYTES_MAX}", chunk.len());
            return Err(upload_broken(&cause).into());
        }
        if bytes.len() + chunk.len() > size {
            return Err(upload_broken(&format!(
                "received more than the {size} bytes declared in the header"
            ))
            .into());
        }
        bytes.extend_from_slice(&chunk);
    }
    if bytes.len() < size {
        let cause =
            format!("the stream ended after {} of the {size} bytes declared in the header", bytes.len());
        return Err(upload_broken(&cause).into());
    }
    let bytes = bytes.freeze();
    if let Some(declared) = digest {
        let hashed = bytes.clone();
        // Hashing a large plugin is slow, and would stall the client and peer connections on this thread.
        let actual =
            quorate_runtime::spawn_blocking(move || PluginDigest::of(&hashed)).await.map_err(|error| {
                ApiError::from(RequestError::Internal {
                    detail: format!("failed to hash the plugin: {error}"),
                })
            })?;
        if actual != declared {
            let cause = format!("the received data has digest {actual}, but the header declared {declared}");
            return Err(upload_broken(&cause).into());
        }
    }
    Ok((reference, bytes, admitted))
}

fn upload_broken(cause: &str) -> ApiError {
    ApiError::InvalidUpload { detail: cause.to_owned() }
}

fn too_large(bytes: u64, bytes_max: usize) -> ApiError {
    let refused = RequestError::PluginRefused {
        kind: errors::PLUGIN_TOO_LARGE,
        detail: format!("its size of {bytes} bytes exceeds this node's limit of {bytes_max}"),
        remedy: "build it optimized and without debug information, or raise plugin_bytes_max on all nodes",
    };
    refused.into()
}
