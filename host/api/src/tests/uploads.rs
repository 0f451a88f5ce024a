//! Tests of receiving and validating plugin uploads.

use crate::{UPLOAD_CHUNK_BYTES_MAX, upload};
use bytes::Bytes;
use quorate_proto::{
    reason,
    v1::{UploadPluginHeader, UploadPluginRequest, upload_plugin_request::Part},
};
use quorate_types::PluginDigest;
use std::{iter, pin::pin};
use tonic::Status;
use tonic_types::StatusExt;

fn header(size_bytes: u64, digest: &[u8]) -> Part {
    let digest = Bytes::copy_from_slice(digest);
    Part::Header(UploadPluginHeader { reference: "acme/kv@1".to_owned(), size_bytes, digest })
}

fn chunk(bytes: &'static [u8]) -> Part {
    Part::Chunk(Bytes::from_static(bytes))
}

async fn receive(parts: Vec<Part>) -> Result<Bytes, Status> {
    let messages = parts.into_iter().map(|part| Ok(UploadPluginRequest { part: Some(part) }));
    let received = upload::receive(futures::stream::iter(messages), 1024 * 1024 * 2, |_| Ok(()));
    received.await.map(|received| received.1)
}

async fn expect_refusal(parts: Vec<Part>) -> (String, String) {
    let status = receive(parts).await.expect_err("refused");
    let reason = status.get_details_error_info().expect("an ErrorInfo").reason;
    (reason, status.message().to_owned())
}

#[tokio::test]
async fn chunks_are_joined_in_order() {
    let digest = PluginDigest::of(b"abcdef");
    let bytes = receive(vec![header(6, digest.as_bytes()), chunk(b"abc"), chunk(b"def")])
        .await
        .expect("a valid upload");
    assert_eq!(bytes, "abcdef");
    assert_eq!(receive(vec![header(0, b"")]).await.expect("an empty upload is well-formed"), "");
}

#[tokio::test]
async fn upload_that_contradicts_its_header_is_refused() {
    for parts in [
        vec![],
        vec![chunk(b"abc")],
        vec![header(3, b""), header(3, b"")],
        vec![header(3, b""), chunk(b"ab")],
        vec![header(3, b""), chunk(b"ab"), chunk(b"cd")],
        vec![header(3, b""), chunk(b""), chunk(b"abc")],
        vec![header(3, PluginDigest::of(b"abd").as_bytes()), chunk(b"abc")],
    ] {
        let description = format!("{parts:?}");
        assert_eq!(expect_refusal(parts).await.0, reason::UPLOAD_BROKEN, "{description}");
    }
    let large = Part::Chunk(vec![0; UPLOAD_CHUNK_BYTES_MAX + 1].into());
    assert_eq!(expect_refusal(vec![header(2_000_000, b""), large]).await.0, reason::UPLOAD_BROKEN);
    assert_eq!(expect_refusal(vec![header(3, b"short")]).await.0, reason::INVALID_ARGUMENT);
}

#[tokio::test]
async fn plugin_is_hashed_off_the_async_thread() {
    const CHUNKS: usize = 8;
    let full_chunk = Bytes::from(vec![7; UPLOAD_CHUNK_BYTES_MAX]);
    let plugin = full_chunk.repeat(CHUNKS);
    let size_bytes = u64::try_from(plugin.len()).expect("the size fits in u64");
    let first = header(size_bytes, PluginDigest::of(&plugin).as_bytes());
    let parts = iter::once(first).chain(iter::repeat_n(Part::Chunk(full_chunk), CHUNKS));
    let messages = parts.map(|part| Ok(UploadPluginRequest { part: Some(part) }));
    let mut receiving = pin!(upload::receive(futures::stream::iter(messages), plugin.len(), |_| Ok(())));
    // All chunks are available, so only the hashing can still be pending.
    assert!(futures::poll!(receiving.as_mut()).is_pending());
    receiving.await.expect("a valid upload");
}

#[tokio::test]
async fn oversized_upload_is_refused_from_its_header() {
    let (code, text) = expect_refusal(vec![header(u64::MAX, b"")]).await;
    assert_eq!(code, reason::PLUGIN_TOO_LARGE);
    assert!(text.contains("2097152"), "{text}");
}
