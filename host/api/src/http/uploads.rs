//! Uploads a plugin from a raw HTTP body, by translating it into the gRPC upload stream.

use super::{
    HttpApi,
    caller::HttpCaller,
    error::HttpError,
    methods::METHODS,
    raw,
    response::{HttpResponse, json_response},
};
use crate::{ApiError, UPLOAD_CHUNK_BYTES_MAX};
use bytes::Bytes;
use futures::{Stream, StreamExt, future, stream};
use http_body_util::BodyExt;
use prost::Message;
use quorate_proto::v1::{
    UploadPluginHeader, UploadPluginRequest, UploadPluginResponse, upload_plugin_request::Part,
};
use quorate_runtime::RequestError;
use std::time::Duration;
use tonic::{
    body::Body,
    codegen::{
        Body as _,
        http::{StatusCode, request::Parts, uri::PathAndQuery},
    },
};

/// The default timeout of an upload. It is long because a large plugin is validated and compiled before the
/// response.
const UPLOAD_TIMEOUT_DEFAULT: Duration = Duration::from_secs(120);

fn encode_part(part: Part) -> Bytes {
    UploadPluginRequest { part: Some(part) }.encode_to_vec().into()
}

/// Splits a body into chunk messages within the size limit. A read error ends the stream, and the service
/// then detects that the upload is too short.
fn chunks(body: Body) -> impl Stream<Item = Bytes> + Send + 'static {
    let frames = body.into_data_stream().take_while(|data| future::ready(data.is_ok()));
    let split = |data: Bytes| {
        let starts = (0..data.len()).step_by(UPLOAD_CHUNK_BYTES_MAX);
        stream::iter(
            starts.map(move |start| data.slice(start..data.len().min(start + UPLOAD_CHUNK_BYTES_MAX))),
        )
    };
    frames
        .filter_map(|data| future::ready(data.ok()))
        .flat_map(split)
        .map(|chunk| encode_part(Part::Chunk(chunk)))
}

impl HttpApi {
    pub(super) async fn upload(
        &self,
        reference: String,
        parts: &Parts,
        body: Body,
    ) -> Result<HttpResponse, HttpError> {
        let caller = HttpCaller::from_parts(parts, &self.node.config, Some(UPLOAD_TIMEOUT_DEFAULT))?;
        let Some(size_bytes) = body.size_hint().exact() else {
            let detail = "the `Content-Length` header is required";
            return Err(HttpError::invalid(StatusCode::LENGTH_REQUIRED, "the body", detail));
        };
        let header = UploadPluginHeader { reference, size_bytes, digest: Bytes::new() };
        let messages = stream::once(future::ready(encode_part(Part::Header(header)))).chain(chunks(body));
        let path = PathAndQuery::from_static("/quorate.v1.Plugins/Upload");
        let response = raw::client_streaming(self.grpc.clone(), caller.grpc_request(messages), path).await?;
        let published = UploadPluginResponse::decode(response)
            .map_err(|error| ApiError::from(RequestError::Internal { detail: error.to_string() }))?;
        Ok(json_response(
            StatusCode::OK,
            &METHODS.message_to_json("quorate.v1.UploadPluginResponse", &published),
        ))
    }
}
