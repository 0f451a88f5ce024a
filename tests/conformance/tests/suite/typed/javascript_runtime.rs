//! The globals, npm packages and stack traces of the JavaScript runtime, through the TypeScript probe.

use super::probe::{Probe, assert_invalid, request, result};
use quorate_replica::ports::Outcome;
use serde_json::{from_value, json};
use std::collections::BTreeSet;

const SOURCE: &str = include_str!("../../../../typed/typescript/platform.ts");
const DECLARATIONS: &str = include_str!("../../../../../guest-sdk/js/quorate/globals.d.ts");

/// Applies the methods as one entry on a new replica, and returns the IDs of the last.
fn ids_after(methods: &[&str]) -> Option<Vec<String>> {
    let commands = methods.iter().map(|method| request(method, &json!({}))).collect();
    let calls = Probe::start("typescript")?.replica.apply_entry(commands).unwrap();
    Some(from_value(result(calls.last().unwrap())).unwrap())
}

#[test]
fn random_ids_do_not_depend_on_the_replica_or_on_earlier_calls() {
    assert_eq!(ids_after(&["ids", "ids"]), ids_after(&["sign", "ids"]));
}

#[test]
fn random_ids_are_unique_within_and_across_log_entries() {
    let Some(mut probe) = Probe::start("typescript") else { return };
    let mut seen = BTreeSet::new();
    for _ in 0..2 {
        for call in probe.replica.apply_entry(vec![request("ids", &json!({})); 2]).unwrap() {
            let ids: [String; 5] = from_value(result(&call)).unwrap();
            let [v4, v7, next_v7, nanoid, _] = &ids;
            assert_eq!((v4.len(), &v4[13..15], &v7[13..15], nanoid.len()), (36, "-4", "-7", 21));
            assert!(v7 < next_v7, "{ids:?}");
            seen.extend(ids);
        }
    }
    assert_eq!(seen.len(), 20, "{seen:?}");
}

#[test]
fn web_globals_follow_their_standards() {
    let Some(mut probe) = Probe::start("typescript") else { return };
    assert_eq!(
        probe.query("link", &json!({"url": "https://Bücher.example:443/a/b/c"})),
        "https://xn--bcher-kva.example/a/seats?row=%C3%A9+1"
    );
    assert_invalid(&probe.replica.query(&request("link", &json!({"url": "seats"}))).unwrap(), "url");
    assert_eq!(
        probe.query("conversions", &json!({})),
        json!(["5", "é😀\u{fffd}", "TypeError", "/w==", "false,true,false", "QuotaExceededError"])
    );
}

#[test]
fn every_declared_global_exists() {
    let Some(mut probe) = Probe::start("typescript") else { return };
    let globals: BTreeSet<String> = from_value(probe.query("globals", &json!({}))).unwrap();
    let declared: Vec<&str> = DECLARATIONS
        .lines()
        .filter_map(|line| line.strip_prefix("declare ")?.split([' ', ':', '(', '<']).nth(1))
        .collect();
    assert!(declared.contains(&"crypto"), "{declared:?}");
    for name in declared {
        assert!(globals.contains(name), "{name}");
    }
}

#[test]
fn stack_traces_show_source_lines_and_no_rust_frames() {
    let Some(mut probe) = Probe::start("typescript") else { return };
    let location =
        |text| format!("(platform.ts:{})", SOURCE.lines().position(|line| line.contains(text)).unwrap() + 1);
    let call = probe.apply(request("trace", &json!({})));
    let Outcome::Trapped(trap) = &call.outcome else { panic!("expected a trap: {call:?}") };
    assert!(call.logs[0].message.contains(&location("\"logged\"")), "{call:?}");
    assert!(trap.message.contains(&location("\"thrown\"")), "{call:?}");
    assert!(!["RUST", "panicked"].iter().any(|word| format!("{call:?}").contains(word)), "{call:?}");
}

#[test]
fn locales_and_time_zones_are_refused_instead_of_ignored() {
    let Some(mut probe) = Probe::start("typescript") else { return };
    assert_eq!(probe.query("localeMismatches", &json!({})), json!([]));
    let call = probe.replica.query(&request("ignoredTimeZone", &json!({}))).unwrap();
    let Outcome::Trapped(trap) = &call.outcome else { panic!("expected a trap: {call:?}") };
    assert!(trap.message.contains("a plugin has no Intl"), "{call:?}");
}
