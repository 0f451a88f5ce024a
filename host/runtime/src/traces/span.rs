//! Builds trace spans, and queues them for export when they end.

use super::Traces;
use bytes::Bytes;
use quorate_proto::traces::{self as wire, KeyValue, SpanKind, Status, StatusCode, any_value::Value};
use quorate_types::TraceContext;
use std::{
    fmt,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

/// A timed operation within a trace. The span ends when it is dropped.
pub struct Span {
    traces: Arc<Traces>,
    context: TraceContext,
    /// The data to export, or `None` if the span is not recorded.
    recorded: Option<Box<wire::Span>>,
}

impl fmt::Debug for Span {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Span({})", self.context)
    }
}

/// Returns a random nonzero ID, or `None` if the system provides no randomness. The span is then not
/// recorded.
pub(super) fn random_id() -> Option<u64> {
    getrandom::u64().ok().map(|number| number.max(1))
}

/// Creates the root context of a new trace.
pub(super) fn new_root_context() -> Option<TraceContext> {
    let trace = u128::from(random_id()?) << u64::BITS | u128::from(random_id()?);
    Some(TraceContext::root(trace, random_id()?))
}

fn unix_nanos(time: SystemTime) -> u64 {
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_epoch.as_nanos()).unwrap_or(u64::MAX)
}

/// Builds a string attribute of a span or a resource.
pub(super) fn string_attribute(key: &str, value: impl Into<String>) -> KeyValue {
    let value = wire::AnyValue { value: Some(Value::StringValue(value.into())) };
    KeyValue { key: key.to_owned(), value: Some(value) }
}

impl Span {
    /// Creates a span that only propagates its context, and is not exported.
    pub(super) fn unrecorded(traces: Arc<Traces>, context: TraceContext) -> Self {
        Self { traces, context, recorded: None }
    }

    pub(super) fn start(
        traces: Arc<Traces>,
        context: TraceContext,
        parent: Option<u64>,
        name: String,
        kind: SpanKind,
        start_time: SystemTime,
    ) -> Self {
        let id = |span: u64| Bytes::copy_from_slice(&span.to_be_bytes());
        let recorded = wire::Span {
            trace_id: Bytes::copy_from_slice(&context.trace_id().to_be_bytes()),
            span_id: id(context.span_id()),
            trace_state: context.state().to_owned(),
            parent_span_id: parent.map_or_default(id),
            name,
            kind: kind.into(),
            start_time_unix_nano: unix_nanos(start_time),
            ..wire::Span::default()
        };
        Self { traces, context, recorded: Some(Box::new(recorded)) }
    }

    /// This span's context, which is the parent of the operations that it causes.
    #[must_use]
    pub fn context(&self) -> &TraceContext {
        &self.context
    }

    /// Adds an attribute to the span.
    pub fn set_attribute(&mut self, key: &str, value: impl fmt::Display) {
        if let Some(recorded) = &mut self.recorded {
            recorded.attributes.push(string_attribute(key, value.to_string()));
        }
    }

    /// Sets the span's status to an error with this message.
    pub fn set_error(&mut self, message: &str) {
        if let Some(recorded) = &mut self.recorded {
            recorded.status = Some(Status { message: message.to_owned(), code: StatusCode::Error.into() });
        }
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        if let (Some(mut recorded), Some(outgoing)) = (self.recorded.take(), &self.traces.sender) {
            recorded.end_time_unix_nano = unix_nanos(SystemTime::now());
            outgoing.send(*recorded);
        }
    }
}
