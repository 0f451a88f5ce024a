//! Streams that carry a group's state or log, and so can outlast any call deadline.

use crate::{ClientError, attempt_error::AttemptError, credentials::AuthenticatedChannel};
use quorate_proto::v1::backups_client::BackupsClient;
use std::time::Duration;
use tonic::{Response, Streaming};

/// The time after which a transfer without progress fails. Keep-alive pings detect a dead node much sooner.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// The maximum size of a response, in bytes. A log entry is never split, and can exceed `answer_bytes_max`.
const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;

pub(crate) fn backups(channel: AuthenticatedChannel) -> BackupsClient<AuthenticatedChannel> {
    BackupsClient::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX)
}

/// A finite stream of responses from one node. Dropping it cancels the call.
#[derive(Debug)]
pub struct ResponseStream<T> {
    address: String,
    messages: Streaming<T>,
}

impl<T> ResponseStream<T> {
    pub(crate) fn new(address: &str, response: Response<Streaming<T>>) -> Self {
        Self { address: address.to_owned(), messages: response.into_inner() }
    }

    /// Waits for the next response. Returns `None` after the last one.
    ///
    /// # Errors
    /// Fails if the node reports an error, the connection breaks, or nothing arrives for five minutes.
    pub async fn next(&mut self) -> Result<Option<T>, ClientError> {
        let message = tokio::time::timeout(IDLE_TIMEOUT, self.messages.message()).await;
        let message = message.map_err(|_| ClientError::timed_out(IDLE_TIMEOUT))?;
        message.map_err(|status| AttemptError::from_status(&self.address, &status).into_error())
    }
}
