//! Requests that are on their way through raft, and the traces that they belong to.

use super::Traces;
use quorate_consensus::RequestId;
use quorate_types::TraceContext;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

#[derive(Default)]
pub(super) struct FollowedRequests {
    contexts: Mutex<BTreeMap<RequestId, TraceContext>>,
    /// As many as there are above, for those who need not lock it if there is none.
    count: AtomicUsize,
}

impl FollowedRequests {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<RequestId, TraceContext>> {
        self.contexts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count.load(Ordering::Relaxed) == 0
    }

    /// The trace of each of these requests; nothing at all if none is followed.
    pub(super) fn contexts(&self, requests: &[RequestId]) -> Vec<Option<TraceContext>> {
        if self.is_empty() || requests.is_empty() {
            return Vec::new();
        }
        let contexts = self.lock();
        requests.iter().map(|request| contexts.get(request).cloned()).collect()
    }
}

/// A request that is known as part of a trace until this is dropped.
pub(crate) struct Followed {
    traces: Arc<Traces>,
    request: RequestId,
}

impl Followed {
    pub(super) fn begin(traces: Arc<Traces>, request: RequestId, context: TraceContext) -> Self {
        traces.followed.lock().insert(request, context);
        traces.followed.count.fetch_add(1, Ordering::Relaxed);
        Self { traces, request }
    }
}

impl Drop for Followed {
    fn drop(&mut self) {
        self.traces.followed.lock().remove(&self.request);
        self.traces.followed.count.fetch_sub(1, Ordering::Relaxed);
    }
}
