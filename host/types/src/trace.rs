//! Parses and formats the W3C Trace Context, which links a request to its distributed trace.

use std::{fmt, sync::Arc};

/// The HTTP header and gRPC metadata key that carries the IDs of the trace and of the calling span.
pub const TRACEPARENT: &str = "traceparent";
/// The HTTP header and gRPC metadata key that carries vendor-specific trace data.
pub const TRACESTATE: &str = "tracestate";

/// The maximum length of a propagated `tracestate`, in bytes.
const STATE_BYTES_MAX: usize = 512;
/// The trace flag that requests recording.
const SAMPLED: u8 = 1;

/// Identifies a span within a distributed trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceContext {
    trace: u128,
    span: u64,
    flags: u8,
    state: Option<Arc<str>>,
}

/// Parses a number of exactly `digits` lowercase hexadecimal digits.
fn number(text: &str, digits: usize) -> Option<u128> {
    let fits = text.len() == digits && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    fits.then(|| u128::from_str_radix(text, 16).ok()).flatten()
}

impl TraceContext {
    /// Creates the context of a sampled trace's root span. Neither ID may be 0.
    #[must_use]
    pub fn first(trace: u128, span: u64) -> Self {
        Self { trace, span, flags: SAMPLED, state: None }
    }

    /// Parses the values of both headers. Returns `None` if `traceparent` is malformed, and ignores a
    /// malformed `tracestate`.
    #[must_use]
    pub fn read(traceparent: &str, tracestate: &str) -> Option<Self> {
        let mut parts = traceparent.splitn(5, '-');
        let mut next = |digits| number(parts.next()?, digits);
        let (version, trace, span, flags) = (next(2)?, next(32)?, next(16)?, next(2)?);
        // Versions after 0 may append more fields. Version 255 is invalid.
        let is_known = version < 0xff && (version > 0 || parts.next().is_none());
        if !is_known || trace == 0 || span == 0 {
            return None;
        }
        let is_state = (1..=STATE_BYTES_MAX).contains(&tracestate.len())
            && tracestate.bytes().all(|byte| (b' '..=b'~').contains(&byte));
        Some(Self {
            trace,
            span: u64::try_from(span).ok()?,
            flags: u8::try_from(flags).ok()?,
            state: is_state.then(|| tracestate.into()),
        })
    }

    /// Returns the context of another span in the same trace.
    #[must_use]
    pub fn at(&self, span: u64) -> Self {
        Self { span, ..self.clone() }
    }

    #[must_use]
    pub fn trace(&self) -> u128 {
        self.trace
    }

    #[must_use]
    pub fn span(&self) -> u64 {
        self.span
    }

    /// Returns whether the trace's originator requested recording.
    #[must_use]
    pub fn is_sampled(&self) -> bool {
        self.flags & SAMPLED != 0
    }

    /// Returns the `tracestate` as it was received, or an empty string.
    #[must_use]
    pub fn state(&self) -> &str {
        self.state.as_deref().unwrap_or_default()
    }
}

/// Formats the context as the value of [`TRACEPARENT`].
impl fmt::Display for TraceContext {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "00-{:032x}-{:016x}-{:02x}", self.trace, self.span, self.flags)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARENT: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    #[test]
    fn a_context_is_written_as_it_was_read() {
        let context = TraceContext::read(PARENT, "vendor=1").expect("the example from the standard");
        assert_eq!((context.to_string().as_str(), context.state()), (PARENT, "vendor=1"));
        assert!(context.is_sampled());
        let inner = context.at(7);
        assert_eq!((inner.trace(), inner.span(), inner.state()), (context.trace(), 7, "vendor=1"));
        let later = PARENT.replacen("00", "01", 1) + "-more";
        assert_eq!(TraceContext::read(&later, "vendor=1"), Some(context));
        let unsampled = TraceContext::read(&PARENT.replace("-01", "-00"), "\u{7f}").expect("a context");
        assert_eq!((unsampled.is_sampled(), unsampled.state()), (false, ""));
    }

    #[test]
    fn what_is_not_well_formed_is_none() {
        let wrong = [
            String::new(),
            PARENT.to_uppercase(),
            PARENT.replacen("00", "ff", 1),
            format!("{PARENT}-more"),
            PARENT.replace("4bf92f3577b34da6a3ce929d0e0e4736", &"0".repeat(32)),
            PARENT.replace("00f067aa0ba902b7", &"0".repeat(16)),
            PARENT.replace("-01", "-1"),
            PARENT.replace("-01", "-+1"),
        ];
        for text in wrong {
            assert_eq!(TraceContext::read(&text, ""), None, "{text}");
        }
    }
}
