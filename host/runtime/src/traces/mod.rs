//! Follows requests that belong to a trace over this node, and measures those that are to be recorded.
//!
//! What is known of a trace stays on the node that took the request, beside whoever waits for the answer. The
//! log has nothing of it.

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

/// Does something as a part of a trace, if there is one.
pub fn in_trace<W: Future>(context: Option<TraceContext>, work: W) -> impl Future<Output = W::Output> {
    CURRENT.scope(context, work)
}

/// The place in a trace at which this task works.
#[must_use]
pub fn current_trace() -> Option<TraceContext> {
    CURRENT.try_with(Clone::clone).ok().flatten()
}

/// The traces that go over this node.
pub struct Traces {
    /// The way to the collector; none: nothing is recorded.
    outgoing: Option<Outgoing>,
    /// Which requests that belong to no trace begin one.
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

    /// Begins what a client asks for; `parent` is the place that it asks from. None if it belongs to no
    /// trace.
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
            // It is passed on as it came.
            Some(parent) => return Some(Span::unrecorded(self.clone(), parent)),
            None if is_recorded && self.share.is_next() => (span::first()?, None),
            None => return None,
        };
        Some(Span::begin(self.clone(), context, parent, name(), kind, since()))
    }

    /// Has a request that is proposed be known as part of a trace until it is answered: until what is
    /// returned is dropped.
    pub(crate) fn follow(
        self: &Arc<Self>,
        request: RequestId,
        context: Option<TraceContext>,
    ) -> Option<Followed> {
        Some(Followed::begin(self.clone(), request, context?))
    }

    /// Whether any request is followed.
    pub(crate) fn is_following(&self) -> bool {
        !self.followed.is_empty()
    }

    /// Begins the applying of those of these requests that are followed, in their order. None at all if
    /// nobody is.
    pub(crate) fn apply(self: &Arc<Self>, requests: &[RequestId], since: SystemTime) -> Vec<Option<Span>> {
        let apply = |context: Option<TraceContext>| {
            self.begin(|| "apply".to_owned(), SpanKind::Internal, Some(context?), || since)
        };
        self.followed.contexts(requests).into_iter().map(apply).collect()
    }

    /// How many spans the collector has taken, and how many were lost.
    pub(crate) fn told(&self) -> (u64, u64) {
        self.outgoing.as_ref().map(Outgoing::told).unwrap_or_default()
    }
}
