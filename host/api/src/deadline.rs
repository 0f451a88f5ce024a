//! Derives the deadline of a request from the caller's timeout and the node's limits.

use quorate_runtime::{Deadline, NodeConfig};
use std::time::Duration;
use tonic::metadata::MetadataMap;

/// A request reserves a tenth of its timeout for delivering the response, up to `RESPONSE_MARGIN_MAX`. The
/// node's timeout error must arrive before the client's own deadline, even between busy machines on a slow
/// network. Otherwise the client never learns the cause.
const RESPONSE_MARGIN_DIVISOR: u32 = 10;
const RESPONSE_MARGIN_MAX: Duration = Duration::from_millis(500);

/// The longest timeout of a plugin upload. Compiling a large plugin can take longer than `request_max_ms`.
pub(crate) const UPLOAD_TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// Returns the deadline of a request: its `grpc-timeout` within the node's limit, or else the node's default.
pub(super) fn for_request(metadata: &MetadataMap, config: &NodeConfig) -> Deadline {
    Deadline::after(timeout_from_header(
        metadata.get("grpc-timeout").and_then(|value| value.to_str().ok()),
        config,
    ))
}

/// Returns the deadline for validating and compiling an upload. The deadline of [`for_request`] applies to
/// receiving it.
pub(super) fn for_upload(metadata: &MetadataMap, config: &NodeConfig) -> Deadline {
    let requested = metadata.get("grpc-timeout").and_then(|value| parse(value.to_str().ok()?));
    Deadline::after(requested.map_or(config.request_timeout_default, |requested| {
        subtract_margin(requested.min(UPLOAD_TIMEOUT_MAX))
    }))
}

/// Returns the timeout of one request in a stream. A `requested_ms` of 0 selects the node's default.
pub(super) fn timeout_from_ms(requested_ms: u32, config: &NodeConfig) -> Duration {
    match requested_ms {
        0 => config.request_timeout_default,
        requested_ms => cap_timeout(Duration::from_millis(requested_ms.into()), config),
    }
}

fn timeout_from_header(header: Option<&str>, config: &NodeConfig) -> Duration {
    header.and_then(parse).map_or(config.request_timeout_default, |requested| cap_timeout(requested, config))
}

/// Limits a requested timeout to the node's maximum, and subtracts the response margin.
fn cap_timeout(requested: Duration, config: &NodeConfig) -> Duration {
    subtract_margin(requested.min(config.request_timeout_max))
}

fn subtract_margin(requested: Duration) -> Duration {
    requested - (requested / RESPONSE_MARGIN_DIVISOR).min(RESPONSE_MARGIN_MAX)
}

/// Parses a `grpc-timeout` value: at most eight digits and a unit, as gRPC over HTTP/2 defines it.
pub(super) fn parse(text: &str) -> Option<Duration> {
    const DIGITS_MAX: usize = 8;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.is_empty() || digits.len() > DIGITS_MAX || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let amount: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(amount * 3600)),
        "M" => Some(Duration::from_secs(amount * 60)),
        "S" => Some(Duration::from_secs(amount)),
        "m" => Some(Duration::from_millis(amount)),
        "u" => Some(Duration::from_micros(amount)),
        "n" => Some(Duration::from_nanos(amount)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::NodeId;

    #[test]
    fn an_upload_may_take_longer_than_other_requests() {
        let (config, mut metadata) =
            (NodeConfig::new("test", NodeId(1), "data".into(), Vec::new()), MetadataMap::new());
        metadata.insert("grpc-timeout", "14M".parse().unwrap());
        assert!(for_request(&metadata, &config).remaining() <= config.request_timeout_max);
        assert!(for_upload(&metadata, &config).remaining() > 2 * config.request_timeout_max);
    }

    #[test]
    fn parses_grpc_timeout_values() {
        assert_eq!(parse("1H"), Some(Duration::from_secs(3600)));
        assert_eq!(parse("2M"), Some(Duration::from_secs(120)));
        assert_eq!(parse("99999999S"), Some(Duration::from_secs(99_999_999)));
        assert_eq!(parse("250m"), Some(Duration::from_millis(250)));
        assert_eq!(parse("5u"), Some(Duration::from_micros(5)));
        assert_eq!(parse("7n"), Some(Duration::from_nanos(7)));
        for text in ["", "S", "1", "-1S", "+1S", "1.5S", "123456789S", "1s", "1é", "é"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn timeout_is_capped_and_leaves_a_response_margin() {
        let mut config = NodeConfig::new("test", NodeId(1), "data".into(), Vec::new());
        config.request_timeout_default = Duration::from_secs(3);
        config.request_timeout_max = Duration::from_secs(20);
        assert_eq!(timeout_from_header(None, &config), Duration::from_secs(3));
        assert_eq!(timeout_from_header(Some("nonsense"), &config), Duration::from_secs(3));
        assert_eq!(timeout_from_header(Some("1H"), &config), Duration::from_millis(19_500));
        assert_eq!(timeout_from_header(Some("2S"), &config), Duration::from_millis(1_800));
        assert_eq!(timeout_from_header(Some("100m"), &config), Duration::from_millis(90));
    }
}
