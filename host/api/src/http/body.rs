//! Reads request bodies within size and time limits.

use super::error::HttpError;
use crate::{ApiError, MESSAGE_BYTES_MAX};
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use quorate_runtime::{Deadline, RequestError};
use std::time::Duration;
use tokio::time::timeout;
use tonic::{body::Body, codegen::Body as _};

/// Reads the body of a command or query, which must fit into a gRPC message and arrive before the deadline.
pub(super) async fn read_message(body: Body, is_query: bool, deadline: Deadline) -> Result<Bytes, HttpError> {
    let too_large = || HttpError::from(ApiError::MessageTooLarge { is_query, bytes_max: MESSAGE_BYTES_MAX });
    read(body, MESSAGE_BYTES_MAX, deadline, too_large).await
}

/// Reads a whole body. Fails if it exceeds `bytes_max` or does not arrive before the deadline.
pub(super) async fn read(
    body: Body,
    bytes_max: usize,
    deadline: Deadline,
    too_large: impl Fn() -> HttpError,
) -> Result<Bytes, HttpError> {
    match timeout(deadline.remaining(), receive(body, bytes_max, too_large)).await {
        Ok(received) => received,
        Err(_) => {
            let waited =
                Duration::from_millis(u64::try_from(deadline.elapsed().as_millis()).unwrap_or(u64::MAX));
            let waiting_for = "the request body".to_owned();
            Err(ApiError::from(RequestError::DeadlineExceeded { waiting_for, waited }).into())
        }
    }
}

async fn receive(
    mut body: Body,
    bytes_max: usize,
    too_large: impl Fn() -> HttpError,
) -> Result<Bytes, HttpError> {
    let content_length = usize::try_from(body.size_hint().exact().unwrap_or_default()).unwrap_or(usize::MAX);
    if content_length > bytes_max {
        return Err(too_large());
    }
    let mut bytes = BytesMut::with_capacity(content_length);
    while let Some(frame) = body.frame().await.transpose()? {
        let Ok(data) = frame.into_data() else { continue };
        if bytes.len() + data.len() > bytes_max {
            return Err(too_large());
        }
        bytes.extend_from_slice(&data);
    }
    Ok(bytes.freeze())
}
