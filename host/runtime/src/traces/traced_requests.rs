//! Maps in-flight Raft requests to their trace contexts.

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
pub(super) struct TracedRequests {
    contexts: Mutex<BTreeMap<RequestId, TraceContext>>,
    /// The number of entries in `contexts`, so that readers can skip the lock when it is empty.
    count: AtomicUsize,
}

impl TracedRequests {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<RequestId, TraceContext>> {
        self.contexts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count.load(Ordering::Relaxed) == 0
    }

    /// Returns the trace context of each request, or an empty vector if no request on this node is traced.
    pub(super) fn contexts(&self, requests: &[RequestId]) -> Vec<Option<TraceContext>> {
        if self.is_empty() || requests.is_empty() {
            return Vec::new();
        }
        let contexts = self.lock();
        requests.iter().map(|request| contexts.get(request).cloned()).collect()
    }
}

/// A guard that associates a request with its trace until it is dropped.
pub(crate) struct TracedRequestGuard {
    traces: Arc<Traces>,
    request: RequestId,
}

impl TracedRequestGuard {
    pub(super) fn register(traces: Arc<Traces>, request: RequestId, context: TraceContext) -> Self {
        traces.traced.lock().insert(request, context);
        traces.traced.count.fetch_add(1, Ordering::Relaxed);
        Self { traces, request }
    }
}

impl Drop for TracedRequestGuard {
    fn drop(&mut self) {
        self.traces.traced.lock().remove(&self.request);
        self.traces.traced.count.fetch_sub(1, Ordering::Relaxed);
    }
}
