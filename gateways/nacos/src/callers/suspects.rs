//! Notices when a node refuses a trusted token, so that it is revalidated at once.

use crate::environment::{Answered, Events, Failure, Link, Retries};
use crate::refusal::{Refusal, RefusalKind};
use crate::watched::Watched;
use bytes::Bytes;
use quorate_client::{Consistency, Token};
use quorate_nacos_decisions::token_digest::SecretDigest;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The tokens that a node has refused since they were last revalidated.
pub(super) type Suspects = Arc<Watched<BTreeSet<SecretDigest>>>;

/// The link of one token, which reports its refusals.
#[derive(Debug)]
pub(super) struct ReportingLink {
    pub(super) link: Arc<dyn Link>,
    pub(super) digest: SecretDigest,
    pub(super) suspects: Suspects,
}

impl ReportingLink {
    fn report(&self, refusal: &Refusal) {
        if refusal.kind == RefusalKind::Forbidden {
            self.suspects.update(|suspects| suspects.insert(self.digest));
        }
    }
}

#[tonic::async_trait]
impl Link for ReportingLink {
    async fn query(
        &self,
        group: &str,
        request: Bytes,
        consistency: Consistency,
        timeout: Option<Duration>,
    ) -> Result<Answered, Failure> {
        self.link
            .query(group, request, consistency, timeout)
            .await
            .inspect_err(|failure| self.report(&failure.refusal))
    }

    async fn submit(&self, group: &str, command: Bytes, retries: Retries) -> Result<Answered, Refusal> {
        self.link.submit(group, command, retries).await.inspect_err(|refusal| self.report(refusal))
    }

    async fn watch(&self, group: &str) -> Result<Box<dyn Events>, Failure> {
        self.link.watch(group).await
    }

    async fn incarnation(&self, group: &str, timeout: Duration) -> Result<(u64, u64), Failure> {
        self.link.incarnation(group, timeout).await
    }

    async fn caller(&self, timeout: Option<Duration>) -> Result<Option<Token>, Failure> {
        self.link.caller(timeout).await
    }
}
