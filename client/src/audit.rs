use crate::{AuditRecord, Client, ClientError, Refusal, attempt::Attempt, failed::Failed};
use quorate_proto::v1::{WatchAuditRequest, WatchAuditResponse, watch_audit_response::Message};
use tonic::{Request, Status, Streaming};

/// Something that has happened in a cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum Audited {
    /// The catalog was changed.
    Changed(AuditRecord),
    /// The watched node has refused something, or did something of which no entry of the catalog tells.
    Refused(Refusal),
    /// The watcher was too slow: this many refusals were dropped. 0: changes that are no longer retained were skipped.
    Missed(u64),
}

/// What one node tells of what is changed and refused, until it stops or the token is of no use any more.
#[derive(Debug)]
pub struct AuditWatch {
    address: String,
    messages: Streaming<WatchAuditResponse>,
}

impl Client {
    /// Watches what is changed in the cluster and refused by the node at this address, of one tenant or of all:
    /// from now on, or behind the last change that is known.
    ///
    /// # Errors
    /// When that node does not begin in time.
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
            // Without a deadline of its own, which would be the whole stream's.
            let request = Request::new(request.clone());
            async move {
                let mut messages = attempt.access().watch_audit(request).await?.into_inner();
                match messages.message().await? {
                    Some(WatchAuditResponse { message: None }) => Ok(messages),
                    _ => Err(Status::internal("the watch did not begin as it should")),
                }
            }
        };
        Ok(AuditWatch { messages: self.call_at(address, run).await?, address: address.to_owned() })
    }
}

impl AuditWatch {
    /// What happens next.
    ///
    /// # Errors
    /// When nothing more will come.
    pub async fn next(&mut self) -> Result<Audited, ClientError> {
        loop {
            let next = self.messages.message().await;
            let next = next.map_err(|status| Failed::of(&self.address, &status).error())?;
            let next = next.ok_or_else(|| ClientError::unreachable(&self.address, "it ended the watch"))?;
            match next.message {
                Some(Message::Change(record)) => return Ok(Audited::Changed(record)),
                Some(Message::Refusal(refusal)) => return Ok(Audited::Refused(refusal)),
                Some(Message::Missed(missed)) => return Ok(Audited::Missed(missed.count)),
                // This version does not know it.
                None => {}
            }
        }
    }
}
