//! Tests of the `caller` and `user` interfaces.

use super::kit::{Guest, GuestExt as _, apply, expect_reply, position_at, query};
use crate::{PluginLimits, PluginRefusal, check::check};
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

#[test]
fn claims_are_visible_only_in_the_users_call() {
    for guest in [Guest::store(), Guest::memory()] {
        let mut instance = guest.user().start();
        for call in [apply, query] {
            instance.set_caller(Some(&Caller::user("shop", "login", "ada", r#"{"org":"é"}"#)));
            assert_eq!(expect_reply(call(instance.as_mut(), b"")), r#"shop/user:login:ada/user/{"org":"é"}"#);
            assert_eq!(expect_reply(call(instance.as_mut(), b"")), "");
            instance.set_caller(Some(&Caller::new(None, "root", "admin")));
            assert_eq!(expect_reply(call(instance.as_mut(), b"")), "root/admin");
        }
    }
}

#[test]
fn claims_cost_fuel_only_when_they_are_read() {
    for (function, extra_fuel) in [("$claims", 5), ("$caller", 0)] {
        let body = format!("(call {function} (i32.const 480)) (call $ok (i32.const 0) (i32.const 0))");
        let [short, long] = ["{}", r#"{"a":1}"#].map(|claims| {
            let mut instance = Guest::store().user().apply(&body).start();
            instance.set_caller(Some(&Caller::user("shop", "login", "ada", claims)));
            apply(instance.as_mut(), b"").fuel
        });
        assert_eq!(long, short + extra_fuel, "{function}");
    }
}

#[test]
fn user_is_detected_and_requires_caller() {
    let imports_user =
        |guest: Guest| check(&guest.bytes(), &PluginLimits::default()).map(|plugin| plugin.imports_user);
    assert_eq!(imports_user(Guest::store().user()), Ok(true));
    assert_eq!(imports_user(Guest::store().caller()), Ok(false));
    let alone = Guest::store().component_items(r#"(import "quorate:machine/user@0.1.0" (instance))"#);
    assert_eq!(imports_user(alone), Err(PluginRefusal::UserWithoutCaller));
}
