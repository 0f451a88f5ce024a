//! Makes gRPC calls with messages that are already encoded, on this node or on another.

use super::metered::MeteredRoutes;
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
const RESPONSE_OVERHEAD_BYTES: usize = 1024 * 1024;
/// The initial size of a call's buffers. tonic's default of 8 KiB is too large for the allocator's fast path.
const BUFFER_BYTES: usize = 512;
/// Encoded messages of a stream are sent once they reach this size, which is tonic's default.
const YIELD_BYTES: usize = 32 * 1024;

/// A codec that passes encoded messages through unchanged.
#[derive(Clone, Copy)]
struct RawCodec;

impl Codec for RawCodec {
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

impl Encoder for RawCodec {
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

impl Decoder for RawCodec {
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
    Local(MeteredRoutes),
    /// Another node, called over the network.
    Remote(Channel),
}

impl Callee {
    /// Makes a unary call.
    pub(crate) async fn unary(self, request: Request<Bytes>, path: PathAndQuery) -> Result<Bytes, Status> {
        match self {
            Self::Local(service) => unary(service, request, path).await,
            Self::Remote(channel) => Box::pin(unary(channel, request, path)).await,
        }
    }

    /// Makes a server-streaming call.
    pub(super) async fn server_streaming(
        self,
        request: Request<Bytes>,
        path: PathAndQuery,
    ) -> Result<Streaming<Bytes>, Status> {
        match self {
            Self::Local(service) => server_streaming(service, request, path).await,
            Self::Remote(channel) => server_streaming(channel, request, path).await,
        }
    }
}

async fn ready_client<S>(service: S) -> Result<Grpc<S>, Status>
where
    S: GrpcService<Body>,
{
    let mut grpc = Grpc::new(service).max_decoding_message_size(MESSAGE_BYTES_MAX + RESPONSE_OVERHEAD_BYTES);
    grpc.ready().await.map_err(|error| Status::from_error(error.into()))?;
    Ok(grpc)
}

async fn unary<S>(service: S, request: Request<Bytes>, path: PathAndQuery) -> Result<Bytes, Status>
where
    S: GrpcService<Body>,
    S::ResponseBody: HttpBody + Send + 'static,
    <S::ResponseBody as HttpBody>::Error: Into<StdError>,
{
    Ok(ready_client(service).await?.unary(request, path, RawCodec).await?.into_inner())
}

async fn server_streaming<S>(
    service: S,
    request: Request<Bytes>,
    path: PathAndQuery,
) -> Result<Streaming<Bytes>, Status>
where
    S: GrpcService<Body>,
    S::ResponseBody: HttpBody + Send + 'static,
    <S::ResponseBody as HttpBody>::Error: Into<StdError>,
{
    Ok(ready_client(service).await?.server_streaming(request, path, RawCodec).await?.into_inner())
}

/// Makes a client-streaming call to this node's services.
pub(super) async fn client_streaming(
    service: MeteredRoutes,
    request: Request<impl Stream<Item = Bytes> + Send + 'static>,
    path: PathAndQuery,
) -> Result<Bytes, Status> {
    Ok(ready_client(service).await?.client_streaming(request, path, RawCodec).await?.into_inner())
}
