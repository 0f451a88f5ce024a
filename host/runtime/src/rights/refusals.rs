//! Writes this node's audit log: denied calls, failed logins, and administrative actions that no catalog
//! entry records.
//!
//! Requests never wait for these writes. While the disk is unavailable, records that exceed a small buffer
//! are lost, and counted.

use crate::{RequestError, blocking::run_blocking, clock, counters::Metrics};
use quorate_catalog::{Act, Caller, CatalogState, Denied, Of, Who};
use quorate_node::Refusals;
use quorate_proto::reason;
use quorate_storage::{DataFolder, RefusalsOf};
use quorate_types::Refusal;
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
const WRITE_INTERVAL: Duration = Duration::from_secs(5);
/// The number of records that a subscriber may lag behind.
const TOLD_MAX: usize = 512;
/// Records whose write takes longer than this count as lost.
const WRITE_PATIENCE: Duration = Duration::from_secs(1);

/// The audit log of one node.
pub struct RefusalTrail {
    folder: Arc<DataFolder>,
    metrics: Arc<Metrics>,
    known: Mutex<Refusals>,
    unknown: Mutex<Refusals>,
    allowed: Mutex<Refusals>,
    /// Broadcasts each flushed record to the subscribers.
    told: broadcast::Sender<Refusal>,
    /// Allows one write at a time, so that no further write starts while one hangs.
    writing: Arc<Semaphore>,
    /// Held during a flush and while listing, because records that are being flushed are neither in memory
    /// nor on disk.
    handing_over: tokio::sync::Mutex<()>,
}

/// The audit record of an authorized action in progress. It is added to the log when dropped, however the
/// action ends.
pub struct ActNote {
    trail: Arc<RefusalTrail>,
    act: Option<Refusal>,
    is_in_catalog: bool,
}

impl ActNote {
    /// Marks the action as one that a catalog entry records, so that it is logged here only if it fails.
    #[must_use]
    pub fn unless_in_catalog(mut self) -> Self {
        self.is_in_catalog = true;
        self
    }

    /// Records that the action has succeeded, or has failed with the reason `failure`.
    pub fn end(mut self, failed: Option<&'static str>) {
        // After `NOT_LEADER`, the client retries at the leader, which records the action.
        let is_told_elsewhere = failed.map_or(self.is_in_catalog, |why| why == reason::NOT_LEADER);
        if is_told_elsewhere {
            self.act = None;
        }
        if let Some(act) = &mut self.act {
            act.reason = failed.unwrap_or_default().to_owned();
        }
    }
}

impl Drop for ActNote {
    fn drop(&mut self) {
        if let Some(act) = self.act.take() {
            self.trail.add(RefusalsOf::Allowed, act);
        }
    }
}

impl RefusalTrail {
    pub(crate) fn new(folder: Arc<DataFolder>, metrics: Arc<Metrics>) -> Self {
        let [known, unknown, allowed] = [(); 3].map(|()| Mutex::default());
        let (told, writing) = (broadcast::Sender::new(TOLD_MAX), Arc::new(Semaphore::new(1)));
        let handing_over = tokio::sync::Mutex::default();
        Self { folder, metrics, known, unknown, allowed, told, writing, handing_over }
    }

    fn waiting(&self, of: RefusalsOf) -> &Mutex<Refusals> {
        match of {
            RefusalsOf::Known => &self.known,
            RefusalsOf::Unknown => &self.unknown,
            RefusalsOf::Allowed => &self.allowed,
        }
    }

    /// Records a denied call.
    pub(super) fn note(&self, state: &CatalogState, caller: &Caller, act: Act, on: Of<'_>, denied: &Denied) {
        // A caller that finds a group paused does have the permission, so this is not a denial.
        if matches!(denied, Denied::Paused { .. }) {
            return;
        }
        let reason = RequestError::from(denied.clone()).reason().to_owned();
        let refusal = Refusal { reason, ..by(state, caller, act, on) };
        self.add(if refusal.token.is_some() { RefusalsOf::Known } else { RefusalsOf::Unknown }, refusal);
    }

    /// Records a login with an invalid token.
    pub(super) fn note_login(&self, from: Option<SocketAddr>, act: Act, error: &RequestError) {
        if let RequestError::Denied(_) = error {
            let refusal = Refusal {
                from: address(from),
                method: act.method().to_owned(),
                reason: error.reason().to_owned(),
                ..Refusal::default()
            };
            self.add(RefusalsOf::Unknown, refusal);
        }
    }

    /// Starts the record of an authorized action.
    pub(crate) fn note_act(
        self: &Arc<Self>,
        state: &CatalogState,
        caller: &Caller,
        act: Act,
        on: Of<'_>,
    ) -> ActNote {
        // The default, unless `PendingAuditRecord::finish` reports the outcome.
        let reason = reason::OUTCOME_UNKNOWN.to_owned();
        let act = Refusal { reason, tenant: tenant_of(on), ..by(state, caller, act, on) };
        ActNote { trail: self.clone(), act: Some(act), is_in_catalog: false }
    }

    fn add(&self, of: RefusalsOf, refusal: Refusal) {
        let mut waiting = self.waiting(of).lock().unwrap_or_else(PoisonError::into_inner);
        if !waiting.note(clock::now(), refusal) {
            self.metrics.audit_records_lost.add(1);
        }
    }

    /// Flushes the records periodically, and once more when the node stops.
    pub(crate) async fn keep(self: Arc<Self>, stopping: CancellationToken) {
        let folder = self.folder.clone();
        if let Err(error) = run_blocking(move || folder.mend_refusals()).await {
            tracing::warn!(error, "failed to read earlier audit records");
        }
        let keep = async {
            loop {
                tokio::time::sleep(WRITE_INTERVAL).await;
                self.write(clock::monotonic()).await;
            }
        };
        stopping.run_until_cancelled(keep).await;
        self.write(Duration::MAX).await;
    }

    /// Writes the records that are due at `now`.
    async fn write(&self, now: Duration) {
        // Use a timeout, so that a reader that is stuck on the disk delays a flush no longer than the disk
        // itself would.
        let _turn = timeout(WRITE_PATIENCE, self.handing_over.lock()).await;
        for of in RefusalsOf::ALL {
            let due = self.waiting(of).lock().unwrap_or_else(PoisonError::into_inner).take_due(now);
            if due.is_empty() {
                continue;
            }
            for refusal in &due {
                // Usually there is no subscriber.
                let _ = self.told.send(refusal.clone());
            }
            let count = due.len();
            let Err(why) = self.append(of, due).await else { continue };
            self.metrics.audit_records_lost.add(u64::try_from(count).unwrap_or(u64::MAX));
            tracing::warn!(count, why, "failed to write audit records");
        }
    }

    /// Subscribes to the records that are flushed from now on.
    #[must_use]
    pub fn subscribe(&self) -> broadcast::Receiver<Refusal> {
        self.told.subscribe()
    }

    async fn append(&self, of: RefusalsOf, due: Vec<Refusal>) -> Result<(), String> {
        let (folder, writing) = (self.folder.clone(), self.writing.clone());
        let write = async move {
            // At shutdown, an earlier write may still be in progress, and will finish shortly.
            let permit = writing.acquire_owned().await.map_err(|error| error.to_string())?;
            let append = move || {
                let _permit = permit;
                folder.append_refusals(of, &due)
            };
            run_blocking(append).await
        };
        timeout(WRITE_PATIENCE, write).await.unwrap_or_else(|_| Err("the disk write timed out".to_owned()))
    }

    /// Returns all retained records, oldest first.
    ///
    /// # Errors
    /// If the disk cannot be read.
    pub async fn list(&self) -> Result<Vec<Refusal>, RequestError> {
        let _turn = self.handing_over.lock().await;
        let folder = self.folder.clone();
        let read = run_blocking(move || {
            let read = RefusalsOf::ALL.map(|of| folder.refusals(of));
            read.into_iter().collect::<Result<Vec<_>, _>>()
        });
        let mut refusals = read.await.map_err(|why| RequestError::Internal { why })?.concat();
        for of in RefusalsOf::ALL {
            refusals.extend(self.waiting(of).lock().unwrap_or_else(PoisonError::into_inner).waiting());
        }
        refusals.sort_by_key(|refusal| refusal.time_ms);
        Ok(refusals)
    }
}

/// Builds a record with the caller, the action and its target.
fn by(state: &CatalogState, caller: &Caller, act: Act, on: Of<'_>) -> Refusal {
    let token = match caller.who {
        Who::Token(id) => state.access().token(id),
        Who::Anyone | Who::Local => None,
    };
    Refusal {
        actor: token.map(|token| token.name.clone()).unwrap_or_default(),
        token: token.map(|token| token.id),
        from: address(caller.from),
        tenant: token.and_then(|token| token.grant.tenant()).map(ToString::to_string).unwrap_or_default(),
        method: act.method().to_owned(),
        on: about(on),
        ..Refusal::default()
    }
}

fn address(from: Option<SocketAddr>) -> String {
    from.map(|from| from.ip().to_string()).unwrap_or_default()
}

fn about(on: Of<'_>) -> String {
    match on {
        Of::Anybody => String::new(),
        Of::Tenant(tenant) => tenant.to_owned(),
        Of::Group(name) => name.to_string(),
        Of::Cluster => "the cluster".to_owned(),
    }
}

fn tenant_of(on: Of<'_>) -> String {
    match on {
        Of::Anybody | Of::Cluster => String::new(),
        Of::Tenant(tenant) => tenant.to_owned(),
        Of::Group(name) => name.tenant().to_owned(),
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use quorate_storage::NodeIdentity;
    use quorate_types::NodeId;
    use rustix::fs::{CWD, Mode, mkfifoat};
    use std::{fs, path::Path};

    fn trail(data: &Path) -> (RefusalTrail, Arc<Metrics>) {
        let identity = NodeIdentity { cluster: "test".to_owned(), node: NodeId(1) };
        let folder = Arc::new(DataFolder::open(data, identity).expect("opened"));
        let metrics = Arc::new(Metrics::new(true));
        (RefusalTrail::new(folder, metrics.clone()), metrics)
    }

    #[tokio::test]
    async fn what_is_left_when_a_node_ends_in_the_midst_of_a_write_is_written_behind_that() {
        let disk = tempfile::tempdir().expect("a temporary directory");
        let (trail, metrics) = trail(&disk.path().join("data"));
        let under_way = trail.writing.clone().try_acquire_owned().expect("no write is in progress");
        trail.note_login(None, Act::Submit, &RequestError::from(Denied::TokenMissing));
        tokio::join!(trail.write(Duration::MAX), async { drop(under_way) });
        assert_eq!(metrics.audit_records_lost.get(), 0);
        assert_eq!(trail.list().await.expect("the disk is read").len(), 1);
    }

    #[tokio::test]
    async fn what_is_being_written_down_is_listed() {
        let disk = tempfile::tempdir().expect("a temporary directory");
        let (trail, _) = trail(&disk.path().join("data"));
        let under_way = trail.writing.clone().try_acquire_owned().expect("no write is in progress");
        trail.note_login(None, Act::Submit, &RequestError::from(Denied::TokenMissing));
        let ((), listed, ()) =
            tokio::join!(trail.write(Duration::MAX), trail.list(), async { drop(under_way) });
        assert_eq!(listed.expect("the disk is read").len(), 1);
    }

    #[tokio::test]
    async fn what_the_disk_refuses_or_never_takes_is_counted_and_holds_up_nobody() {
        let disk = tempfile::tempdir().expect("a temporary directory");
        let data = disk.path().join("data");
        let (trail, metrics) = trail(&data);
        let lost = async || {
            trail.note_login(None, Act::Submit, &RequestError::from(Denied::TokenMissing));
            trail.write(Duration::MAX).await;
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
