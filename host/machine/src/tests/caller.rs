//! Tests of the `caller` interface.

use super::kit::{Guest, GuestExt as _, apply, expect_reply, position_at, query};
use quorate_replica::{Overlay, ports::Outcome};
use quorate_types::Caller;

#[test]
fn caller_is_visible_for_exactly_one_call() {
    for guest in [Guest::store(), Guest::memory()] {
        let mut instance = guest.caller().timers("(call $with_caller (i32.const 1))").start();
        for call in [apply, query] {
            instance.set_caller(Some(&Caller::new(Some("shop"), "zoë", "write")));
            assert_eq!(expect_reply(call(instance.as_mut(), b"")), "shop/zoë/write");
            assert_eq!(expect_reply(call(instance.as_mut(), b"")), "");
            instance.set_caller(Some(&Caller::new(None, "root", "admin")));
            assert_eq!(expect_reply(call(instance.as_mut(), b"")), "root/admin");
            let (fired, _) = instance.fired(position_at(11), 1, Overlay::empty()).expect("no fault");
            assert_eq!(fired.outcome, Outcome::Rejection("".into()));
        }
    }
}

#[test]
fn reading_the_caller_costs_fuel_per_call_and_per_byte() {
    let guest = Guest::store()
        .caller()
        .apply("(call $caller (i32.const 480)) (call $ok (i32.const 0) (i32.const 0))");
    let fuel = |guest: &Guest, name: Option<&str>| {
        let mut instance = guest.start();
        instance.set_caller(name.map(|name| Caller::new(None, name, "admin")).as_ref());
        apply(instance.as_mut(), b"").fuel
    };
    assert!(fuel(&guest, None) >= fuel(&Guest::store(), None) + 100);
    assert_eq!(fuel(&guest, Some("abcdef")), fuel(&guest, Some("a")) + 5);
    assert_eq!(fuel(&Guest::store(), Some("a")), fuel(&Guest::store(), None));
}
