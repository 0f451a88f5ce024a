//! Propagates trace contexts through this node, and records spans for sampled requests.
//!
//! A request's trace context stays in memory on the node that received the request. It is never written to
//! the Raft log.

mod export;
mod followed;
mod retry;
mod share;
mod span;

pub use span::Span;

pub(crate) use export::Exporter;
pub(crate) use followed::Followed;

use export::Outgoing;
use followed::FollowedRequests;
use quorate_consensus::RequestId;
use quorate_proto::traces::SpanKind;
use quorate_types::TraceContext;
use share::Share;
use std::{sync::Arc, time::SystemTime};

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
    outgoing: Option<Outgoing>,
    /// Selects which requests without a trace context start a new trace.
    share: Share,
    followed: FollowedRequests,
}

impl Traces {
    pub(crate) fn new(outgoing: Option<Outgoing>, begun_per_million: u32) -> Self {
        Self {
            outgoing,
            share: Share::of_a_million(begun_per_million),
            followed: FollowedRequests::default(),
        }
    }

    /// Starts the server span of a client request, whose trace context is `parent`. Returns `None` if the
    /// request has no context and is not sampled.
    pub fn serve(
        self: &Arc<Self>,
        name: impl FnOnce() -> String,
        parent: Option<TraceContext>,
    ) -> Option<Span> {
        self.begin(name, SpanKind::Server, parent, SystemTime::now)
    }

    fn begin(
        self: &Arc<Self>,
        name: impl FnOnce() -> String,
        kind: SpanKind,
        parent: Option<TraceContext>,
        since: impl FnOnce() -> SystemTime,
    ) -> Option<Span> {
        let is_recorded = self.outgoing.is_some();
        let (context, parent) = match parent {
            Some(parent) if is_recorded && parent.is_sampled() => {
                (parent.at(span::drawn()?), Some(parent.span()))
            }
            // Propagate the context unchanged.
            Some(parent) => return Some(Span::unrecorded(self.clone(), parent)),
            None if is_recorded && self.share.is_next() => (span::first()?, None),
            None => return None,
        };
        Some(Span::begin(self.clone(), context, parent, name(), kind, since()))
    }

    /// Associates a proposed request with its trace until the returned guard is dropped, normally when the
    /// request is answered.
    pub(crate) fn follow(
        self: &Arc<Self>,
        request: RequestId,
        context: Option<TraceContext>,
    ) -> Option<Followed> {
        Some(Followed::begin(self.clone(), request, context?))
    }

    /// Whether any in-flight request is traced.
    pub(crate) fn is_following(&self) -> bool {
        !self.followed.is_empty()
    }

    /// Starts an `apply` span for each traced request, in the order of `requests`. Returns an empty vector if
    /// no request on this node is traced.
    pub(crate) fn apply(self: &Arc<Self>, requests: &[RequestId], since: SystemTime) -> Vec<Option<Span>> {
        let apply = |context: Option<TraceContext>| {
            self.begin(|| "apply".to_owned(), SpanKind::Internal, Some(context?), || since)
        };
        self.followed.contexts(requests).into_iter().map(apply).collect()
    }

    /// Returns the numbers of exported and of dropped spans.
    pub(crate) fn told(&self) -> (u64, u64) {
        self.outgoing.as_ref().map(Outgoing::told).unwrap_or_default()
    }
}
