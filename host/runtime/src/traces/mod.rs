//! Propagates trace contexts through this node, and records spans for sampled requests.
//!
//! A request's trace context stays in memory on the node that received the request. It is never written to
//! the Raft log.

mod export;
mod retry;
mod sampler;
mod span;
mod traced_requests;

pub use span::Span;

pub(crate) use export::Exporter;
pub(crate) use traced_requests::TracedRequestGuard;

use export::SpanSender;
use quorate_consensus::RequestId;
use quorate_proto::traces::SpanKind;
use quorate_types::TraceContext;
use sampler::Sampler;
use std::{sync::Arc, time::SystemTime};
use traced_requests::TracedRequests;

tokio::task_local! {
    static CURRENT: Option<TraceContext>;
}

/// Runs a future with `context` as the task's current trace context.
pub fn in_trace<W: Future>(context: Option<TraceContext>, work: W) -> impl Future<Output = W::Output> {
    CURRENT.scope(context, work)
}

/// Returns this task's current trace context.
#[must_use]
pub fn current_trace() -> Option<TraceContext> {
    CURRENT.try_with(Clone::clone).ok().flatten()
}

/// The node's distributed tracing state: sampling, traced requests and the export queue.
pub struct Traces {
    /// The queue to the exporter, or `None` if spans are not recorded.
    sender: Option<SpanSender>,
    /// Selects which requests without a trace context start a new trace.
    sampler: Sampler,
    traced: TracedRequests,
}

impl Traces {
    pub(crate) fn new(sender: Option<SpanSender>, samples_per_million: u32) -> Self {
        Self { sender, sampler: Sampler::per_million(samples_per_million), traced: TracedRequests::default() }
    }

    /// Starts the server span of a client request, whose trace context is `parent`. Returns `None` if the
    /// request has no context and is not sampled.
    pub fn start_server_span(
        self: &Arc<Self>,
        name: impl FnOnce() -> String,
        parent: Option<TraceContext>,
    ) -> Option<Span> {
        self.start_span(name, SpanKind::Server, parent, SystemTime::now)
    }

    fn start_span(
        self: &Arc<Self>,
        name: impl FnOnce() -> String,
        kind: SpanKind,
        parent: Option<TraceContext>,
        start_time: impl FnOnce() -> SystemTime,
    ) -> Option<Span> {
        let is_recorded = self.sender.is_some();
        let (context, parent) = match parent {
            Some(parent) if is_recorded && parent.is_sampled() => {
                (parent.with_span(span::random_id()?), Some(parent.span_id()))
            }
            // Propagate the context unchanged.
            Some(parent) => return Some(Span::unrecorded(self.clone(), parent)),
            None if is_recorded && self.sampler.should_sample() => (span::new_root_context()?, None),
            None => return None,
        };
        Some(Span::start(self.clone(), context, parent, name(), kind, start_time()))
    }

    /// Associates a proposed request with its trace until the returned guard is dropped, normally when the
    /// request is answered.
    pub(crate) fn register_request(
        self: &Arc<Self>,
        request: RequestId,
        context: Option<TraceContext>,
    ) -> Option<TracedRequestGuard> {
        Some(TracedRequestGuard::register(self.clone(), request, context?))
    }

    /// Whether any in-flight request is traced.
    pub(crate) fn has_traced_requests(&self) -> bool {
        !self.traced.is_empty()
    }

    /// Starts an `apply` span for each traced request, in the order of `requests`. Returns an empty vector if
    /// no request on this node is traced.
    pub(crate) fn start_apply_spans(
        self: &Arc<Self>,
        requests: &[RequestId],
        start_time: SystemTime,
    ) -> Vec<Option<Span>> {
        let apply = |context: Option<TraceContext>| {
            self.start_span(|| "apply".to_owned(), SpanKind::Internal, Some(context?), || start_time)
        };
        self.traced.contexts(requests).into_iter().map(apply).collect()
    }

    /// Returns the numbers of exported and of dropped spans.
    pub(crate) fn export_counts(&self) -> (u64, u64) {
        self.sender.as_ref().map_or_default(SpanSender::counters)
    }
}
