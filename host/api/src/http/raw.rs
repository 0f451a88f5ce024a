//! Makes gRPC calls with messages that are already encoded, on this node or on another.

use super::counted::Counted;
use crate::MESSAGE_BYTES_MAX;
use bytes::{Buf, BufMut, Bytes};
use futures::Stream;
use tonic::{
    Request, Status, Streaming,
    body::Body,
    client::{Grpc, GrpcService},
    codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    codegen::{Body as HttpBody, StdError, http::uri::PathAndQuery},
    transport::Channel,
};

/// A generous allowance for the fields around the largest response payload.
const FRAME_BYTES: usize = 1024 * 1024;
/// The initial size of a call's buffers. tonic's default of 8 KiB is too large for the allocator's fast path.
const BUFFER_BYTES: usize = 512;
/// Encoded messages of a stream are sent once they reach this size, which is tonic's default.
const YIELD_BYTES: usize = 32 * 1024;

/// A codec that passes encoded messages through unchanged.
#[derive(Clone, Copy)]
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        *self
    }

    fn decoder(&mut self) -> Self {
        *self
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, YIELD_BYTES)
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, YIELD_BYTES)
    }
}

/// The target of a gRPC call.
#[derive(Clone)]
pub(crate) enum Callee {
    /// This node's services, called in-process.
    Here(Counted),
    /// Another node, called over the network.
    There(Channel),
}

impl Callee {
    /// Makes a unary call.
    pub(crate) async fn ask(self, request: Request<Bytes>, path: PathAndQuery) -> Result<Bytes, Status> {
        match self {
            Self::Here(service) => ask(service, request, path).await,
            Self::There(channel) => Box::pin(ask(channel, request, path)).await,
        }
    }

    /// Makes a server-streaming call.
    pub(super) async fn watch(
        self,
        request: Request<Bytes>,
        path: PathAndQuery,
    ) -> Result<Streaming<Bytes>, Status> {
        match self {
            Self::Here(service) => watch(service, request, path).await,
            Self::There(channel) => watch(channel, request, path).await,
        }
    }
}

async fn ready<S>(service: S) -> Result<Grpc<S>, Status>
where
    S: GrpcService<Body>,
{
    let mut grpc = Grpc::new(service).max_decoding_message_size(MESSAGE_BYTES_MAX + FRAME_BYTES);
    grpc.ready().await.map_err(|error| Status::from_error(error.into()))?;
    Ok(grpc)
}

async fn ask<S>(service: S, request: Request<Bytes>, path: PathAndQuery) -> Result<Bytes, Status>
where
    S: GrpcService<Body>,
    S::ResponseBody: HttpBody + Send + 'static,
    <S::ResponseBody as HttpBody>::Error: Into<StdError>,
{
    Ok(ready(service).await?.unary(request, path, Raw).await?.into_inner())
}

async fn watch<S>(service: S, request: Request<Bytes>, path: PathAndQuery) -> Result<Streaming<Bytes>, Status>
where
    S: GrpcService<Body>,
    S::ResponseBody: HttpBody + Send + 'static,
    <S::ResponseBody as HttpBody>::Error: Into<StdError>,
{
    Ok(ready(service).await?.server_streaming(request, path, Raw).await?.into_inner())
}

/// Makes a client-streaming call to this node's services.
pub(super) async fn send(
    service: Counted,
    request: Request<impl Stream<Item = Bytes> + Send + 'static>,
    path: PathAndQuery,
) -> Result<Bytes, Status> {
    Ok(ready(service).await?.client_streaming(request, path, Raw).await?.into_inner())
}
