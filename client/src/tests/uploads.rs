//! Tests of plugin uploads: chunking, progress reports and retries.

use super::support::{FakeNode, client, node_error, wait_for};
use crate::{Plugin, UploadProgress, reason};
use bytes::Bytes;
use futures::FutureExt;
use quorate_proto::v1::{UploadPluginHeader, UploadPluginResponse, upload_plugin_request::Part};
use sha2::{Digest, Sha256};
use std::sync::{Arc, Mutex};
use tonic::{Code, Status, Streaming};

/// The size of the test plugin: three full chunks and a partial one.
const PLUGIN_BYTES: usize = 3 * 256 * 1024 + 10;

fn plugin() -> Bytes {
    (0..PLUGIN_BYTES).map(|index| u8::try_from(index * 31 % 251).expect("below 251")).collect()
}

type Upload = Streaming<quorate_proto::v1::UploadPluginRequest>;

/// Receives an upload as a node does, and returns its header and bytes.
async fn receive_upload(mut parts: Upload) -> Result<(UploadPluginHeader, Vec<u8>), Status> {
    let first = parts.message().await?.and_then(|part| part.part);
    let Some(Part::Header(header)) = first else { return Err(Status::invalid_argument("no header")) };
    let mut bytes = Vec::new();
    while let Some(part) = parts.message().await? {
        let Some(Part::Chunk(chunk)) = part.part else { return Err(Status::invalid_argument("no chunk")) };
        assert!(!chunk.is_empty() && chunk.len() <= 1024 * 1024);
        bytes.extend_from_slice(&chunk);
    }
    Ok((header, bytes))
}

fn upload_response(header: &UploadPluginHeader) -> UploadPluginResponse {
    let plugin = Plugin {
        reference: header.reference.clone(),
        digest: header.digest.clone(),
        size_bytes: header.size_bytes,
        ..Plugin::default()
    };
    UploadPluginResponse { plugin: Some(plugin) }
}

fn accept_uploads(node: &FakeNode) {
    node.upload.set_handler(Box::new(|parts| {
        async move {
            let (header, bytes) = receive_upload(parts).await?;
            assert!(bytes == plugin());
            Ok(upload_response(&header))
        }
        .boxed()
    }));
}

#[tokio::test]
async fn plugin_is_uploaded_with_length_and_digest() {
    let node = FakeNode::start().await;
    accept_uploads(&node);
    let published = client([&node]).upload_plugin("acme/kv@1", plugin(), |_| {}).await.expect("published");
    assert_eq!((published.reference.as_str(), published.size_bytes), ("acme/kv@1", PLUGIN_BYTES as u64));
    assert_eq!(published.digest, Sha256::digest(plugin()).as_slice());
}

#[tokio::test]
async fn progress_is_reported_up_to_total_size() {
    let node = FakeNode::start().await;
    accept_uploads(&node);
    let reports = Arc::new(Mutex::new(Vec::new()));
    let recorder = reports.clone();
    let on_progress = move |progress: UploadProgress| recorder.lock().expect("no panic").push(progress);
    client([&node]).upload_plugin("acme/kv@1", plugin(), on_progress).await.expect("published");
    let reports = reports.lock().expect("no panic");
    assert!(reports.len() >= 4 && reports.is_sorted_by_key(|progress| progress.sent_bytes), "{reports:?}");
    let total = PLUGIN_BYTES as u64;
    assert_eq!(reports.last(), Some(&UploadProgress { sent_bytes: total, total_bytes: total }));
}

#[tokio::test]
async fn early_refusal_returns_the_nodes_reason() {
    let node = FakeNode::start().await;
    node.upload.respond_with(|_| Err(node_error(Code::InvalidArgument, reason::PLUGIN_TOO_LARGE, &[])));
    let error = client([&node]).upload_plugin("acme/kv@1", plugin(), |_| {}).await.expect_err("refused");
    assert_eq!(error.reason, reason::PLUGIN_TOO_LARGE);
    assert_eq!(node.upload.call_count(), 1);
}

#[tokio::test]
async fn upload_is_retried_after_lost_response() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    one.upload.respond_with(|_| Err(Status::unavailable("a proxy says so")));
    accept_uploads(&two);
    let client = client([&one, &two]);
    let published = client.upload_plugin("acme/kv@1", plugin(), |_| {});
    wait_for("published", published).await.expect("published");
    assert_eq!((one.upload.call_count(), two.upload.call_count()), (1, 1));
}

#[tokio::test]
async fn empty_plugin_is_sent_and_refused_by_node() {
    let node = FakeNode::start().await;
    node.upload.set_handler(Box::new(|parts| {
        async move {
            let (header, bytes) = receive_upload(parts).await?;
            assert_eq!((header.size_bytes, bytes.len()), (0, 0));
            Err(node_error(Code::InvalidArgument, reason::PLUGIN_NOT_WASM, &[]))
        }
        .boxed()
    }));
    let error = client([&node]).upload_plugin("acme/kv@1", "", |_| {}).await.expect_err("refused");
    assert_eq!(error.reason, reason::PLUGIN_NOT_WASM);
}
