//! Sends operations to the registry.
//!
//! A writer retries a command through any outage, and nothing can recall it. So an operation that says who is alive, or that
//! may conflict with one at another gateway, is *timed*: the registry ignores it after a deadline, or after a later wish.

use super::Naming;
use crate::connections::Connection;
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::Writer;
use nacos_rules::naming::{Answer, Operation, Query};
use nacos_rules::version::TIMED_VERSION;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// As long as an election may take.
const DEADLINE_MS: u64 = 10_000;
/// Short, because the next keep-alive waits for it.
const VERSION_TIMEOUT: Duration = Duration::from_secs(1);

impl Naming {
    /// Waits for the answer, also through an outage.
    pub(super) async fn send(
        &self,
        writer: &Writer,
        operation: &Operation,
        client: Option<&Connection>,
    ) -> Result<Answer, Refusal> {
        let (answer, index) = writer.execute(operation, client.map(Connection::begin_operation)).await?;
        // The event may never arrive, and the gateway must not deny what it has acknowledged.
        if let Some(service) =
            operation.added_service().filter(|_| matches!(answer, Answer::Done | Answer::Registered { .. }))
        {
            self.group.record_change(index);
            if self.known.lock().doubt_absence(service, index, self.group.now()) {
                self.schedule_refresh(service.clone());
            }
        }
        Ok(answer)
    }

    /// Like `send`, but a refusal by the registry is an error.
    pub(super) async fn send_checked(
        &self,
        writer: &Writer,
        operation: &Operation,
    ) -> Result<Answer, Refusal> {
        checked(self.send(writer, operation, None).await?)
    }

    /// Like `send`, for an operation that the gateway accepted at `accepted_ms`. It can be overdue or superseded.
    pub(super) async fn send_timed(
        &self,
        writer: &Writer,
        operation: &Operation,
        client: Option<&Connection>,
        accepted_ms: u64,
    ) -> Result<Answer, Refusal> {
        let (sent_at, mut deadline_ms) =
            (self.group.now(), Some(self.group.environment.unix_ms() + DEADLINE_MS));
        while self.takes_times.load(Ordering::Relaxed) {
            let timed = Operation::Timed { accepted_ms, deadline_ms, operation: operation.clone().into() };
            match self.send(writer, &timed, client).await {
                // The clocks disagree.
                Ok(Answer::Overdue) if self.group.now() < sent_at + Duration::from_millis(DEADLINE_MS) => {
                    deadline_ms = None;
                }
                Err(refusal) if refusal.needs_upgrade() => self.takes_times.store(false, Ordering::Relaxed),
                // A timed deregistration leaves a record, for which a full tenant has no room.
                Err(refusal)
                    if refusal.kind == RefusalKind::OverQuota
                        && matches!(operation, Operation::Deregister { .. }) =>
                {
                    break;
                }
                result => return result,
            }
        }
        self.send(writer, operation, client).await
    }

    /// Asks a plugin that has refused a timed operation whether it has been upgraded since.
    pub(super) async fn notice_upgrade(&self) {
        if !self.takes_times.load(Ordering::Relaxed) {
            let query = self.query::<u32>(&self.gateway_identity, &Query::Version);
            let Some(version) = self.group.environment.timeout(VERSION_TIMEOUT, query).await else { return };
            self.takes_times.store(version.is_ok_and(|version| version >= TIMED_VERSION), Ordering::Relaxed);
        }
    }
}

pub(super) fn checked(answer: Answer) -> Result<Answer, Refusal> {
    match answer {
        Answer::Refused(refused) => Err(refused.into()),
        answer => Ok(answer),
    }
}
