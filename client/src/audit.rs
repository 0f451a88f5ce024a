//! Streams audit events from a node: catalog changes and denied requests.

use crate::{AuditRecord, Client, ClientError, Refusal, attempt::Attempt, attempt_error::AttemptError};
use quorate_proto::v1::{WatchAuditRequest, WatchAuditResponse, watch_audit_response::Message};
use tonic::{Request, Status, Streaming};

/// An audit event returned by [`AuditWatch::next`].
#[derive(Clone, Debug, PartialEq)]
pub enum Audited {
    /// The catalog was changed.
    Changed(AuditRecord),
    /// The watched node denied a request, or performed an action that the catalog does not record.
    Refused(Refusal),
    /// The consumer fell behind, and this many [`Audited::Refused`] events were dropped. A count of 0 means that
    /// catalog changes were skipped because they are no longer retained.
    Missed(u64),
}

/// A stream of catalog changes and denied requests from one node, opened by [`Client::watch_audit_at`].
///
/// The stream ends when the node stops, the connection breaks or the token becomes invalid.
#[derive(Debug)]
pub struct AuditWatch {
    address: String,
    messages: Streaming<WatchAuditResponse>,
}

impl Client {
    /// Watches the cluster's catalog changes and the requests denied by the node at `address`.
    ///
    /// `tenant` restricts the events to one tenant. Catalog changes resume after the record `known`. If `known` is
    /// `None`, the watch reports only new events.
    ///
    /// # Errors
    /// Fails if the node does not start the watch before the deadline.
    pub async fn watch_audit_at(
        &self,
        address: &str,
        tenant: Option<&str>,
        known: Option<&AuditRecord>,
    ) -> Result<AuditWatch, ClientError> {
        let (after_index, after_ordinal) = known.map_or((0, 0), |record| (record.index, record.ordinal));
        let tenant = tenant.unwrap_or_default().to_owned();
        let request = WatchAuditRequest { tenant, after_index, after_ordinal };
        let run = |attempt: Attempt| {
            // Set no deadline, because it would apply to the whole stream.
            let request = Request::new(request.clone());
            async move {
                let mut messages = attempt.access().watch_audit(request).await?.into_inner();
                match messages.message().await? {
                    Some(WatchAuditResponse { message: None }) => Ok(messages),
                    _ => Err(Status::internal("unexpected first message in the watch stream")),
                }
            }
        };
        Ok(AuditWatch { messages: self.call_at(address, run).await?, address: address.to_owned() })
    }
}

impl AuditWatch {
    /// Waits for the next audit event.
    ///
    /// # Errors
    /// Fails if the stream has ended. No events follow an error.
    pub async fn next(&mut self) -> Result<Audited, ClientError> {
        loop {
            let next = self.messages.message().await;
            let next =
                next.map_err(|status| AttemptError::from_status(&self.address, &status).into_error())?;
            let next =
                next.ok_or_else(|| ClientError::unreachable(&self.address, "the node closed the watch"))?;
            match next.message {
                Some(Message::Change(record)) => return Ok(Audited::Changed(record)),
                Some(Message::Refusal(refusal)) => return Ok(Audited::Refused(refusal)),
                Some(Message::Missed(missed)) => return Ok(Audited::Missed(missed.count)),
                // Skip a message type that this client version does not know.
                None => {}
            }
        }
    }
}
