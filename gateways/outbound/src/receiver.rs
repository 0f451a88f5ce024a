//! Sends signed requests to the URL of a webhook.

use crate::{
    http,
    signature::{SigningSecret, sign},
};
use bytes::Bytes;
use reqwest::{
    Client, Response, Url,
    header::{CONTENT_TYPE, HeaderMap},
};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::timeout;

/// The limits for reading a response's body, which only serves to keep the connection reusable.
const BODY_BYTES_MAX: usize = 64 * 1024;
const BODY_TIMEOUT: Duration = Duration::from_secs(1);

/// The settings of a [`Receiver`].
pub(crate) struct ReceiverOptions {
    pub(crate) url: Url,
    pub(crate) secrets: Vec<SigningSecret>,
    pub(crate) headers: HeaderMap,
    /// The only CA certificates to trust, in DER format, or `None` to trust those of the system.
    pub(crate) authorities: Option<Vec<Vec<u8>>>,
    /// The time limit from the start of a request, including its connection, to the response's status.
    pub(crate) timeout: Duration,
}

/// The HTTP server of a webhook. It has its own connection, so that it cannot delay other webhooks.
pub(crate) struct Receiver {
    http: Client,
    /// Never logged, because its path or query may be a secret.
    url: Url,
    secrets: Vec<SigningSecret>,
    timeout: Duration,
}

/// A request that did not get a 2xx status.
#[derive(Debug)]
pub(crate) struct PostError {
    /// Contains no part of the request or the response except the status.
    pub(crate) message: String,
    pub(crate) retry_after: Option<Duration>,
}

impl Receiver {
    /// Prepares the HTTP client, without connecting. Fails if the CA certificates are unusable.
    pub(crate) fn new(options: ReceiverOptions) -> Result<Self, String> {
        let ReceiverOptions { url, secrets, headers, authorities, timeout } = options;
        Ok(Self { http: http::client(&url, headers, authorities, timeout)?, url, secrets, timeout })
    }

    /// Returns the scheme, host and port of the URL, which are safe to log.
    pub(crate) fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    /// Posts `body` once, with the current time in its signature.
    pub(crate) async fn post(&self, id: &str, body: Bytes) -> Result<(), PostError> {
        let timestamp_seconds = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let request = self
            .http
            .post(self.url.clone())
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", id)
            .header("webhook-timestamp", timestamp_seconds.to_string())
            .header("webhook-signature", sign(&self.secrets, id, timestamp_seconds, &body))
            .body(body);
        let response = request
            .send()
            .await
            .map_err(|error| PostError { message: http::describe(error, self.timeout), retry_after: None })?;
        let status = response.status();
        let retry_after = http::retry_after(&response);
        // The status alone decides the outcome.
        let _ = timeout(BODY_TIMEOUT, discard_body(response)).await;
        if status.is_success() {
            return Ok(());
        }
        let hint =
            if status.is_redirection() { "; redirects are not followed, so update the URL" } else { "" };
        Err(PostError {
            message: format!("the receiver responded with status {}{hint}", status.as_u16()),
            retry_after,
        })
    }
}

async fn discard_body(mut response: Response) {
    let mut bytes = 0;
    while bytes < BODY_BYTES_MAX {
        let Ok(Some(chunk)) = response.chunk().await else { return };
        bytes += chunk.len();
    }
}

#[cfg(test)]
mod tests;
