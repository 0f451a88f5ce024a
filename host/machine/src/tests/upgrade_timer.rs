//! Tests of the custom section that requests the upgrade timer.

use super::kit::{Guest, GuestExt as _, engine};
use crate::PluginRefusal;
use quorate_replica::{
    Activation, EntryBody, Order,
    in_memory::InMemoryReplica,
    ports::{GroupLimits, Plugin as _},
};
use quorate_types::ExecutionVersion;

const SECTION: &str = r#"(@custom "quorate:upgrade-timer" "")"#;
const OK: &str = "(call $answer (i32.const 0) (i32.const 0) (i32.const 0))";

#[test]
fn section_is_found_in_the_component_or_in_a_module() {
    let guest = Guest::store().timers(OK);
    for (guest, expected) in [
        (guest.clone().component_items(SECTION), true),
        (guest.clone().module(SECTION), true),
        (guest.clone().component_items(r#"(@custom "quorate:retry-timers" "")"#), false),
        (guest, false),
    ] {
        assert_eq!(guest.compile().requests_upgrade_timer(), expected, "{}", guest.text());
    }
}

#[test]
fn unusable_request_is_refused_at_upload_and_ignored_once_published() {
    for (guest, problem) in
        [(Guest::store(), "does not export `timers`"), (Guest::memory().timers(OK), "is a memory machine")]
    {
        let bytes = guest.component_items(SECTION).bytes();
        assert_eq!(engine().check(&bytes), Err(PluginRefusal::UnusableUpgradeTimer { problem }));
        let published = engine().load(&bytes, ExecutionVersion::LATEST).expect("it loads");
        assert!(!published.requests_upgrade_timer(), "{problem}");
    }
}

#[test]
fn upgrade_calls_the_component_with_the_id_and_the_log_time() {
    // `quorate plugin build` appends this import together with the section.
    let items = format!(r#"{SECTION} (import "quorate:machine/event-key@0.1.0" (instance))"#);
    let sets_timer = format!(
        "(call $set-timer (i64.sub (local.get $id) (i64.const 1)) (i64.add (local.get $time) (i64.const 5000))) {OK}"
    );
    let (first, next) =
        (Guest::store().compile(), Guest::store().timers(&sets_timer).component_items(&items).compile());
    let (first_digest, next_digest) = (first.digest(), next.digest());
    let mut group = InMemoryReplica::open(first, first_digest, GroupLimits::default()).expect("it opens");
    group.disk.plugins.add(next_digest, next);
    let order = Order::ActivateWhole(Activation { number: 1, plugin: next_digest });
    let result = group.append(EntryBody::Order { time_ms: 1_000, order }).expect("no fault");
    assert_eq!(result.activation.expect("an outcome").failure, None);
    assert_eq!(group.replica.applied().timers.iter().collect::<Vec<_>>(), [(0x7FFF_FFFD, 6_000)]);
}
