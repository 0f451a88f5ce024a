//! Implements [`Link`] with a Quorate client.

use super::submit::Submitter;
use crate::environment::{Answered, Cause, Event, Events, Failure, Link, Retries};
use crate::guarded::Guarded;
use crate::refusal::{Refusal, RefusalKind};
use bytes::Bytes;
use nacos_rules::changes::TOPIC;
use quorate_client::{Client, ClientError, Consistency, Token, Watch, Watched, reason};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tonic::Code;

const MISSING_GROUP_REMEDY: &str =
    "undelete or restore it; to start over with an empty one instead, restart a gateway";

/// Returns whether a request failed for lack of a reachable node or a quorum.
pub(crate) fn is_outage(error: &ClientError) -> bool {
    match error.reason.as_str() {
        reason::PAUSED | reason::GROUP_FROZEN => false,
        reason::NOT_LEADER | reason::NO_QUORUM => true,
        _ => matches!(error.code, Code::Unavailable | Code::DeadlineExceeded),
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let cause = match error.code {
            _ if is_outage(&error) => Cause::Outage,
            Code::NotFound => {
                let text = format!("{}; {MISSING_GROUP_REMEDY}", error.message);
                return Self {
                    refusal: RefusalKind::Unavailable.with_message(&*text),
                    cause: Cause::Refused(text),
                };
            }
            _ if error.code == Code::ResourceExhausted
                || [reason::PAUSED, reason::GROUP_FROZEN].contains(&error.reason.as_str()) =>
            {
                Cause::Refused(format!("{}; {}", error.message, error.cure))
            }
            _ => Cause::Other,
        };
        Self { cause, refusal: error.into() }
    }
}

#[derive(Debug)]
pub(super) struct NodeLink {
    client: Client,
    /// By the name of their group.
    submitters: Guarded<HashMap<String, Arc<Submitter>>>,
}

impl NodeLink {
    pub(super) fn new(client: Client) -> Self {
        Self { client, submitters: Guarded::default() }
    }

    fn client(&self, timeout: Option<Duration>) -> Client {
        timeout.map_or_else(|| self.client.clone(), |timeout| self.client.with_deadline(timeout))
    }
}

#[tonic::async_trait]
impl Link for NodeLink {
    async fn query(
        &self,
        group: &str,
        request: Bytes,
        consistency: Consistency,
        timeout: Option<Duration>,
    ) -> Result<Answered, Failure> {
        let queried = self.client(timeout).query(group, request, consistency).await?;
        Ok(Answered { outcome: queried.outcome, index: queried.applied })
    }

    async fn submit(&self, group: &str, command: Bytes, retries: Retries) -> Result<Answered, Refusal> {
        let new = || Arc::new(Submitter::new(&self.client, group));
        let submitter = self.submitters.lock().entry(group.to_owned()).or_insert_with(new).clone();
        let submitted = if retries.uses_key {
            Box::pin(submitter.submit_with_key(command)).await?
        } else {
            submitter.submit(command, retries.is_idempotent).await?
        };
        Ok(Answered { outcome: submitted.outcome, index: submitted.position.index })
    }

    async fn watch(&self, group: &str) -> Result<Box<dyn Events>, Failure> {
        Ok(Box::new(self.client.watch(group, [TOPIC]).await?))
    }

    async fn incarnation(&self, group: &str, timeout: Duration) -> Result<(u64, u64), Failure> {
        let described = self.client(Some(timeout)).describe_group(group).await?;
        Ok(described.group.map_or_default(|group| (group.id, group.epoch)))
    }

    async fn caller(&self, timeout: Option<Duration>) -> Result<Option<Token>, Failure> {
        Ok(self.client(timeout).caller().await?)
    }
}

#[tonic::async_trait]
impl Events for Watch {
    async fn next(&mut self) -> Option<Event> {
        Some(match Self::next(self).await?.ok()? {
            Watched::Event(event) => {
                Event::Changed { index: event.position.unwrap_or_default().index, payload: event.payload }
            }
            Watched::Missed(_) => Event::Missed,
        })
    }
}
