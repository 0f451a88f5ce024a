//! Tests of request validation and pagination.

use crate::{ApiError, PAGE_SIZE_MAX, tenancy, validate, watch};
use quorate_proto::{reason, v1};
use quorate_runtime::Consistency;
use quorate_types::NodeId;
use std::time::Duration;

fn create_request() -> v1::CreateGroupRequest {
    v1::CreateGroupRequest {
        name: "acme/users".to_owned(),
        plugin: "acme/kv@1".to_owned(),
        ..v1::CreateGroupRequest::default()
    }
}

fn expect_refusal(request: &v1::CreateGroupRequest) -> (&'static str, String) {
    let error = validate::create_group(request).expect_err("refused");
    (error.reason(), error.to_string())
}

#[test]
fn omitted_group_fields_get_defaults() {
    let group = validate::create_group(&create_request()).expect("a valid request");
    assert_eq!((group.replicas, group.nodes.len()), (None, 0));
    assert_eq!(group.limits, quorate_replica::ports::GroupLimits::default());

    let limits = v1::GroupLimits { events_per_command_max: Some(0), ..v1::GroupLimits::default() };
    let request = v1::CreateGroupRequest { nodes: vec![3, 1], limits: Some(limits), ..create_request() };
    let group = validate::create_group(&request).expect("a valid request");
    assert_eq!((group.replicas, group.nodes), (Some(2), vec![NodeId(1), NodeId(3)]));
    assert_eq!(group.limits.events_per_command_max, 0);
    let omitted = ["events_per_command_max", "timers_max"].map(|name| group.omitted_limits.contains(&name));
    assert_eq!(omitted, [false, true]);
}

#[test]
fn invalid_group_error_names_the_field() {
    let limits = v1::GroupLimits { memory_bytes_max: Some(1), ..v1::GroupLimits::default() };
    let tables = v1::GroupLimits { table_elements_max: Some(100_001), ..v1::GroupLimits::default() };
    for (request, field) in [
        (v1::CreateGroupRequest { nodes: vec![1, 1], ..create_request() }, "nodes"),
        (v1::CreateGroupRequest { nodes: vec![0], ..create_request() }, "nodes"),
        (v1::CreateGroupRequest { nodes: vec![1, 2], replicas: 3, ..create_request() }, "nodes"),
        (v1::CreateGroupRequest { replicas: 8, ..create_request() }, "replicas"),
        (v1::CreateGroupRequest { limits: Some(limits), ..create_request() }, "memory_bytes_max"),
        (v1::CreateGroupRequest { checkpoints: 9, ..create_request() }, "checkpoints"),
        (v1::CreateGroupRequest { limits: Some(tables), ..create_request() }, "table_elements_max"),
    ] {
        let (code, text) = expect_refusal(&request);
        assert_eq!(code, reason::INVALID_ARGUMENT, "{text}");
        assert!(text.contains(field), "{text}");
    }
    for request in [
        v1::CreateGroupRequest { name: "Users".to_owned(), ..create_request() },
        v1::CreateGroupRequest { plugin: "acme/kv".to_owned(), ..create_request() },
    ] {
        assert_eq!(expect_refusal(&request).0, reason::INVALID_NAME);
    }
}

#[test]
fn pages_have_no_gaps_or_duplicates() {
    let all = || vec!["c", "a", "e", "b", "d"];
    let name = |item: &&str| (*item).to_owned();
    let (first, token) = validate::page(all(), name, 2, "").expect("a valid page");
    assert_eq!((first, token.as_str()), (vec!["a", "b"], "b"));
    let (second, token) = validate::page(all(), name, 2, &token).expect("a valid page");
    assert_eq!((second, token.as_str()), (vec!["c", "d"], "d"));
    let (last, token) = validate::page(all(), name, 2, &token).expect("a valid page");
    assert_eq!((last, token.as_str()), (vec!["e"], ""));
    let (exact, token) = validate::page(all(), name, 5, "").expect("a valid page");
    assert_eq!((exact.len(), token.as_str()), (5, ""));
    let size = u32::try_from(PAGE_SIZE_MAX).expect("small") + 1;
    assert!(validate::page(all(), name, size, "").is_err());
}

#[test]
fn tenant_filter_must_be_empty_or_a_valid_name_without_slash() {
    assert_eq!(validate::tenant("").expect("an empty filter is valid"), None);
    assert_eq!(validate::tenant("acme").expect("a valid tenant"), Some("acme"));
    assert!(matches!(validate::tenant("a/b"), Err(ApiError::InvalidName { field: "tenant", .. })));
}

#[test]
fn quota_that_caps_group_limit_below_its_minimum_value_is_refused() {
    let quotas = |max| v1::Quotas {
        limits_max: vec![v1::LimitMax { name: "memory_bytes_max".to_owned(), max }],
        ..v1::Quotas::default()
    };
    let message = tenancy::quotas(quotas(65_535)).expect_err("no group could be created").to_string();
    assert!(message.contains("65535 is too low for memory_bytes_max: the minimum is 65536"), "{message}");
    assert_eq!(
        tenancy::quotas(quotas(65_536)).expect("a valid quota").limits_max["memory_bytes_max"],
        65_536
    );
}

#[test]
fn watch_topic_count_is_limited() {
    assert!(watch::topics(Vec::new()).expect("an empty filter is valid").matches("any"));
    assert!(watch::topics(vec!["t".to_owned(); 64]).is_ok());
    assert!(watch::topics(vec!["t".to_owned(); 65]).is_err());
}

#[test]
fn max_staleness_is_valid_only_with_bounded_consistency() {
    use v1::Consistency as Wire;
    let bounded = Consistency::Bounded { max_staleness: Duration::from_millis(250) };
    for (requested, staleness_ms, expected) in [
        (Wire::Unspecified, 0, Consistency::Linearizable),
        (Wire::Linearizable, 0, Consistency::Linearizable),
        (Wire::Lease, 0, Consistency::Lease),
        (Wire::Local, 0, Consistency::Local),
        (Wire::Bounded, 250, bounded),
    ] {
        assert_eq!(
            validate::consistency(requested.into(), staleness_ms).expect("a valid combination"),
            expected
        );
    }
    for (requested, staleness_ms) in [(Wire::Bounded, 0), (Wire::Bounded, 3_600_001), (Wire::Local, 1)] {
        assert!(
            validate::consistency(requested.into(), staleness_ms).is_err(),
            "{requested:?} {staleness_ms}"
        );
    }
}
