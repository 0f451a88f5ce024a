//! Tests each SDK's resharding helper, and that the script runner detects incorrect resharding
//! implementations.

use crate::components::{component, range_interfaces, script, subject};
use bytes::Bytes;
use quorate_replica::ports::Outcome;
use quorate_script::{PluginUnderTest, Script, ScriptRanges, run, run_resharding};
use quorate_types::Partitioning::{Hashed, Ordered};

#[track_caller]
pub(crate) fn assert_passes(subject: &PluginUnderTest, script: &Script) {
    run(subject, script).unwrap();
    assert!(run_resharding(subject, script, &[Ordered, Hashed]).unwrap() > 0);
}

/// Generates a test of the `notes` example for each language. The Python SDK's own tests cover its example.
macro_rules! notes_tests {
    ($($language:ident)*) => {
        mod notes_survive {$(
            #[test]
            fn $language() {
                super::assert_notes_survive_resharding(stringify!($language));
            }
        )*}
    };
}

notes_tests!(rust c js go);

fn assert_notes_survive_resharding(language: &str) {
    let Some(notes) = subject(language, "notes") else { return };
    assert_eq!(
        range_interfaces(language, "dictionary"),
        (false, false),
        "other plugins still run on older nodes"
    );
    assert_passes(&notes, &script("notes"));

    // One position has more pairs than a scan returns, and more bytes than a chunk of the stream.
    let mut group = ScriptRanges::new(&notes, Ordered).unwrap();
    let whole = &mut group.ranges()[0];
    for (key, count) in [("a", 1), ("b", 130)] {
        whole.set_routing_key(Some(key.into()));
        whole.apply_entry(vec![Bytes::from(vec![7; 9_000]); count]).unwrap();
    }
    let before = whole.pairs();
    group.split(0, &Bytes::new(), 1).unwrap();
    let [lower, upper] = group.ranges() else { panic!("the slice has both positions") };
    assert_eq!((lower.pairs().len(), upper.pairs().len()), (2, 131));
    for (range, foreign) in [(lower, "b"), (upper, "a")] {
        range.set_routing_key(None);
        let outcome = range.query(&foreign.into()).unwrap().outcome;
        assert_eq!(outcome, Outcome::Rejection("the key belongs to another range".into()));
    }
    group.merge_all().unwrap();
    assert!(group.ranges()[0].pairs() == before);
}

/// A script in which `key` lies between other keys. It asserts nothing, and never waits for the timer.
fn ledger_script(key: &str, has_keys: bool) -> Script {
    let step = |action: &str, verb: &str, key: &str, rest: &str| {
        let route = if has_keys { format!(", key = '{key}'") } else { String::new() };
        format!("{{ {action} = '{verb} {key}{rest}'{route} }},")
    };
    let steps = ["!", key, "z"].map(|key| step("apply", "add", key, " 5")).concat()
        + &step("apply", "expire", key, " 60000")
        + &step("query", "get", key, "");
    Script::parse(&format!("[[case]]\nname = 'ledger'\nsteps = [{steps}]")).unwrap()
}

#[test]
fn incorrect_resharding_is_detected_with_and_without_routing_keys() {
    for file in ["ledger-store.wasm", "ledger-memory.wasm"] {
        let ledger = component(file);
        for has_keys in [true, false] {
            assert_passes(&ledger, &ledger_script("correct", has_keys));
            for (key, expected) in [
                ("!lost", r#""5" without resharding, but the reply "0""#),
                ("!twice", r#""5" without resharding, but the reply "#),
                ("!kept", "kept state at or above it"),
                ("!low", "kept state at or above it"),
                ("!high", "the slice has state below it"),
                ("!outside", "border"),
                ("!untimed", r#"timers emitted ["expired !untimed"] without resharding, but []"#),
                ("!trap", "release crashed"),
                ("!refused", "stays in the first range"),
            ] {
                let result = run_resharding(&ledger, &ledger_script(key, has_keys), &[Ordered]);
                let found = result.map_or_else(|failures| failures[0].to_string(), |_| "passed".into());
                assert!(found.contains(expected), "{file}, {key}, keys: {has_keys}: {found}");
            }
        }
    }
}

#[test]
fn script_case_can_opt_out_of_resharding_check() {
    let mut script = ledger_script("!lost", true);
    script.cases[0].resharding = false;
    assert_eq!(run_resharding(&component("ledger-store.wasm"), &script, &[Ordered]).unwrap(), 0);
}
