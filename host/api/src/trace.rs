//! Reads and writes the W3C trace context of gRPC and HTTP requests.

use quorate_types::{TRACEPARENT, TRACESTATE, TraceContext};
use tonic::{
    codegen::http::{HeaderMap, HeaderValue},
    metadata::MetadataMap,
};

/// Returns the trace context in the metadata of a gRPC call, if it has a valid one.
pub(super) fn from_metadata(metadata: &MetadataMap) -> Option<TraceContext> {
    let value = |name: &'static str| metadata.get(name).and_then(|value| value.to_str().ok());
    TraceContext::parse(value(TRACEPARENT)?, value(TRACESTATE).unwrap_or_default())
}

/// Returns the trace context in the headers of an HTTP request, if it has a valid one.
pub(super) fn from_headers(headers: &HeaderMap) -> Option<TraceContext> {
    let value = |name: &'static str| headers.get(name).and_then(|value| value.to_str().ok());
    TraceContext::parse(value(TRACEPARENT)?, value(TRACESTATE).unwrap_or_default())
}

/// Replaces the trace headers of a request with `context`.
pub(super) fn set_headers(context: &TraceContext, headers: &mut HeaderMap) {
    let values = [(TRACEPARENT, context.to_string()), (TRACESTATE, context.state().to_owned())];
    for (name, value) in values {
        headers.remove(name);
        if let Ok(value) = HeaderValue::try_from(value)
            && !value.is_empty()
        {
            headers.insert(name, value);
        }
    }
}
