//! Writes this node's audit log: denied calls, failed logins, and administrative actions that no catalog
//! entry records.
//!
//! Requests never wait for these writes. While the disk is unavailable, records that exceed a small buffer
//! are lost, and counted.

use crate::{RequestError, blocking::run_blocking, clock, counters::Metrics};
use quorate_catalog::{Action, Caller, CatalogState, Denied, Principal, ResourceScope};
use quorate_node::RefusalBuffer;
use quorate_proto::reason;
use quorate_storage::{AuditCategory, DataDirectory};
use quorate_types::LocalAuditRecord;
use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::{
    sync::{Semaphore, broadcast},
    time::timeout,
};
use tokio_util::sync::CancellationToken;

/// The interval at which buffered records are flushed.
const FLUSH_INTERVAL: Duration = Duration::from_secs(5);
/// The number of records that a subscriber may lag behind.
const SUBSCRIBER_LAG_MAX: usize = 512;
/// Records whose write takes longer than this count as lost.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

/// The audit log of one node.
pub struct AuditLog {
    directory: Arc<DataDirectory>,
    metrics: Arc<Metrics>,
    denied_with_token: Mutex<RefusalBuffer>,
    denied_without_token: Mutex<RefusalBuffer>,
    allowed: Mutex<RefusalBuffer>,
    /// Broadcasts each flushed record to the subscribers.
    subscribers: broadcast::Sender<LocalAuditRecord>,
    /// Allows one write at a time, so that no further write starts while one hangs.
    write_permit: Arc<Semaphore>,
    /// Held during a flush and while listing, because records that are being flushed are neither in memory
    /// nor on disk.
    flush_lock: tokio::sync::Mutex<()>,
}

/// The audit record of an authorized action in progress. It is added to the log when dropped, however the
/// action ends.
pub struct PendingAuditRecord {
    audit_log: Arc<AuditLog>,
    record: Option<LocalAuditRecord>,
    is_in_catalog: bool,
}

impl PendingAuditRecord {
    /// Marks the action as one whose success is already recorded by an entry in the catalog's log, so that it
    /// is logged here only if it fails.
    #[must_use]
    pub fn only_on_failure(mut self) -> Self {
        self.is_in_catalog = true;
        self
    }

    /// Records that the action has succeeded, or has failed with the reason `failure`.
    pub fn finish(mut self, failure: Option<&'static str>) {
        // After `NOT_LEADER`, the client retries at the leader, which records the action.
        let is_recorded_elsewhere = failure.map_or(self.is_in_catalog, |code| code == reason::NOT_LEADER);
        if is_recorded_elsewhere {
            self.record = None;
        }
        if let Some(record) = &mut self.record {
            record.reason = failure.unwrap_or_default().to_owned();
        }
    }
}

impl Drop for PendingAuditRecord {
    fn drop(&mut self) {
        if let Some(record) = self.record.take() {
            self.audit_log.add(AuditCategory::Allowed, record);
        }
    }
}

impl AuditLog {
    pub(crate) fn new(directory: Arc<DataDirectory>, metrics: Arc<Metrics>) -> Self {
        let [denied_with_token, denied_without_token, allowed] = [(); 3].map(|()| Mutex::default());
        let (subscribers, write_permit) =
            (broadcast::Sender::new(SUBSCRIBER_LAG_MAX), Arc::new(Semaphore::new(1)));
        let flush_lock = tokio::sync::Mutex::default();
        Self {
            directory,
            metrics,
            denied_with_token,
            denied_without_token,
            allowed,
            subscribers,
            write_permit,
            flush_lock,
        }
    }

    fn buffer(&self, category: AuditCategory) -> &Mutex<RefusalBuffer> {
        match category {
            AuditCategory::Authenticated => &self.denied_with_token,
            AuditCategory::Unauthenticated => &self.denied_without_token,
            AuditCategory::Allowed => &self.allowed,
        }
    }

    /// Records a denied call.
    pub(super) fn record_denial(
        &self,
        state: &CatalogState,
        caller: &Caller,
        action: Action,
        target: ResourceScope<'_>,
        denied: &Denied,
    ) {
        // A request that is refused because its group is paused is not audited as a denial, since the caller
        // does have the permission. End users are so many that their denials would displace all others. Clients
        // routinely try a session or a batch before they fall back to single calls.
        if matches!(denied, Denied::Paused { .. } | Denied::SessionsClosedToNamespaceTokens)
            || caller.principal.is_user()
        {
            return;
        }
        let reason = RequestError::from(denied.clone()).reason().to_owned();
        let refusal = LocalAuditRecord { reason, ..new_record(state, caller, action, target) };
        self.add(
            if refusal.token.is_some() || matches!(caller.principal, Principal::Operator(_)) {
                AuditCategory::Authenticated
            } else {
                AuditCategory::Unauthenticated
            },
            refusal,
        );
    }

    /// Records a login with an invalid token.
    pub(super) fn record_failed_login(&self, from: Option<SocketAddr>, action: Action, error: &RequestError) {
        if let RequestError::Denied(_) = error {
            let refusal = LocalAuditRecord {
                client_ip: address(from),
                method: action.method().to_owned(),
                reason: error.reason().to_owned(),
                ..LocalAuditRecord::default()
            };
            self.add(AuditCategory::Unauthenticated, refusal);
        }
    }

    /// Starts the record of an authorized action.
    pub(crate) fn start_action(
        self: &Arc<Self>,
        state: &CatalogState,
        caller: &Caller,
        action: Action,
        target: ResourceScope<'_>,
    ) -> PendingAuditRecord {
        // The default, unless `PendingAuditRecord::finish` reports the outcome.
        let reason = reason::OUTCOME_UNKNOWN.to_owned();
        let action = LocalAuditRecord {
            reason,
            tenant: tenant_of(target),
            ..new_record(state, caller, action, target)
        };
        PendingAuditRecord { audit_log: self.clone(), record: Some(action), is_in_catalog: false }
    }

    fn add(&self, category: AuditCategory, refusal: LocalAuditRecord) {
        let mut buffered = self.buffer(category).lock().unwrap_or_else(PoisonError::into_inner);
        if !buffered.record(clock::now(), refusal) {
            self.metrics.audit_records_lost.add(1);
        }
    }

    /// Flushes the records periodically, and once more when the node stops.
    pub(crate) async fn run_flush_loop(self: Arc<Self>, stopping: CancellationToken) {
        let directory = self.directory.clone();
        if let Err(error) = run_blocking(move || directory.repair_audit_log()).await {
            tracing::warn!(error, "failed to read earlier audit records");
        }
        let flush_loop = async {
            loop {
                tokio::time::sleep(FLUSH_INTERVAL).await;
                self.flush(clock::monotonic()).await;
            }
        };
        stopping.run_until_cancelled(flush_loop).await;
        self.flush(Duration::MAX).await;
    }

    /// Writes the records that are due at `now`.
    async fn flush(&self, now: Duration) {
        // Use a timeout, so that a reader that is stuck on the disk delays a flush no longer than the disk
        // itself would.
        let _guard = timeout(WRITE_TIMEOUT, self.flush_lock.lock()).await;
        for category in AuditCategory::ALL {
            let due = self.buffer(category).lock().unwrap_or_else(PoisonError::into_inner).take_due(now);
            if due.is_empty() {
                continue;
            }
            for refusal in &due {
                // Usually there is no subscriber.
                let _ = self.subscribers.send(refusal.clone());
            }
            let count = due.len();
            let Err(error) = self.append(category, due).await else { continue };
            self.metrics.audit_records_lost.add(u64::try_from(count).unwrap_or(u64::MAX));
            tracing::warn!(count, why = error, "failed to write audit records");
        }
    }

    /// Subscribes to the records that are flushed from now on.
    #[must_use]
    pub fn subscribe(&self) -> broadcast::Receiver<LocalAuditRecord> {
        self.subscribers.subscribe()
    }

    async fn append(&self, category: AuditCategory, due: Vec<LocalAuditRecord>) -> Result<(), String> {
        let (directory, write_permit) = (self.directory.clone(), self.write_permit.clone());
        let write = async move {
            // At shutdown, an earlier write may still be in progress, and will finish shortly.
            let permit = write_permit.acquire_owned().await.map_err(|error| error.to_string())?;
            let append = move || {
                let _permit = permit;
                directory.append_audit_records(category, &due)
            };
            run_blocking(append).await
        };
        timeout(WRITE_TIMEOUT, write).await.unwrap_or_else(|_| Err("the disk write timed out".to_owned()))
    }

    /// Returns all retained records, oldest first.
    ///
    /// # Errors
    /// If the disk cannot be read.
    pub async fn list(&self) -> Result<Vec<LocalAuditRecord>, RequestError> {
        let _guard = self.flush_lock.lock().await;
        let directory = self.directory.clone();
        let read = run_blocking(move || {
            let read = AuditCategory::ALL.map(|category| directory.audit_records(category));
            read.into_iter().collect::<Result<Vec<_>, _>>()
        });
        let mut refusals = read.await.map_err(|detail| RequestError::Internal { detail })?.concat();
        for category in AuditCategory::ALL {
            refusals.extend(self.buffer(category).lock().unwrap_or_else(PoisonError::into_inner).pending());
        }
        refusals.sort_by_key(|refusal| refusal.time_ms);
        Ok(refusals)
    }
}

/// Builds a record with the caller, the action and its target.
fn new_record(
    state: &CatalogState,
    caller: &Caller,
    action: Action,
    target: ResourceScope<'_>,
) -> LocalAuditRecord {
    let holder = match &caller.principal {
        Principal::Token(id) => {
            state.access().token(*id).map(|token| (token.name.clone(), Some(*id), token.grant.tenant()))
        }
        Principal::Operator(operator) => Some((operator.actor(), None, operator.grant.tenant())),
        Principal::Anonymous | Principal::Local | Principal::User(_) | Principal::UnverifiedUser => None,
    };
    let (actor, token, tenant) = holder.unwrap_or_default();
    LocalAuditRecord {
        actor,
        token,
        client_ip: address(caller.address),
        tenant: tenant.map_or_default(ToString::to_string),
        method: action.method().to_owned(),
        target: describe_target(target),
        ..LocalAuditRecord::default()
    }
}

fn address(from: Option<SocketAddr>) -> String {
    from.map_or_default(|from| from.ip().to_string())
}

fn describe_target(target: ResourceScope<'_>) -> String {
    match target {
        ResourceScope::Any => String::new(),
        ResourceScope::Tenant(tenant) => tenant.to_owned(),
        ResourceScope::Group(name) => name.to_string(),
        ResourceScope::Cluster => "the cluster".to_owned(),
    }
}

fn tenant_of(target: ResourceScope<'_>) -> String {
    match target {
        ResourceScope::Any | ResourceScope::Cluster => String::new(),
        ResourceScope::Tenant(tenant) => tenant.to_owned(),
        ResourceScope::Group(name) => name.tenant().to_owned(),
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use quorate_storage::NodeIdentity;
    use quorate_types::NodeId;
    use rustix::fs::{CWD, Mode, mkfifoat};
    use std::{fs, path::Path};

    fn audit_log(data: &Path) -> (AuditLog, Arc<Metrics>) {
        let identity = NodeIdentity { cluster: "test".to_owned(), node: NodeId(1) };
        let directory = Arc::new(DataDirectory::open(data, identity).expect("opened"));
        let metrics = Arc::new(Metrics::new(true));
        (AuditLog::new(directory, metrics.clone()), metrics)
    }

    #[tokio::test]
    async fn final_flush_waits_for_write_in_progress() {
        let disk = tempfile::tempdir().expect("a temporary directory");
        let (audit_log, metrics) = audit_log(&disk.path().join("data"));
        let write_in_progress =
            audit_log.write_permit.clone().try_acquire_owned().expect("no write is in progress");
        audit_log.record_failed_login(None, Action::Submit, &RequestError::from(Denied::TokenMissing));
        tokio::join!(audit_log.flush(Duration::MAX), async { drop(write_in_progress) });
        assert_eq!(metrics.audit_records_lost.get(), 0);
        assert_eq!(audit_log.list().await.expect("the disk is read").len(), 1);
    }

    #[tokio::test]
    async fn records_being_flushed_are_listed() {
        let disk = tempfile::tempdir().expect("a temporary directory");
        let (audit_log, _) = audit_log(&disk.path().join("data"));
        let write_in_progress =
            audit_log.write_permit.clone().try_acquire_owned().expect("no write is in progress");
        audit_log.record_failed_login(None, Action::Submit, &RequestError::from(Denied::TokenMissing));
        let ((), listed, ()) =
            tokio::join!(audit_log.flush(Duration::MAX), audit_log.list(), async { drop(write_in_progress) });
        assert_eq!(listed.expect("the disk is read").len(), 1);
    }

    #[tokio::test]
    async fn failed_or_hung_writes_count_as_lost_without_blocking() {
        let disk = tempfile::tempdir().expect("a temporary directory");
        let data = disk.path().join("data");
        let (audit_log, metrics) = audit_log(&data);
        let lost = async || {
            audit_log.record_failed_login(None, Action::Submit, &RequestError::from(Denied::TokenMissing));
            audit_log.flush(Duration::MAX).await;
            metrics.audit_records_lost.get()
        };
        let refusals = data.join("refusals");
        fs::write(&refusals, "").expect("written");
        assert_eq!(lost().await, 1, "a file is in place of the audit directory");

        fs::remove_file(&refusals).expect("removed");
        fs::create_dir(&refusals).expect("created");
        let pipe = refusals.join("unknown");
        mkfifoat(CWD, &pipe, Mode::RUSR | Mode::WUSR).expect("created");
        assert_eq!(lost().await, 2, "the write blocks on a FIFO without a reader");
        assert_eq!(lost().await, 3, "no write starts while another hangs");
        // Unblock the hung write, or the test would wait for it forever.
        assert!(!fs::read(&pipe).expect("the blocked write completes").is_empty());
    }
}
