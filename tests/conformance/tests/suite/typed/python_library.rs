//! The parts of Python's standard library that normally load files at run time, and its tracebacks.

use super::probe::{Probe, request};
use quorate_replica::ports::Outcome;
use serde_json::{Value, json};

fn trap_message(probe: &mut Probe, method: &str, args: &Value) -> String {
    let call = probe.replica.query(&request(method, args)).unwrap();
    let Outcome::Trapped(trap) = call.outcome else { panic!("{call:?}") };
    trap.message
}

#[test]
fn times_are_parsed_and_time_zones_are_embedded() {
    let Some(mut probe) = Probe::start("python") else { return };
    let local = |text, zone| json!({"text": text, "zone": zone});
    for (text, utc) in [
        ("28 March 2026 12:00", "2026-03-28T11:00:00.000Z"),
        ("29 March 2026 12:00", "2026-03-29T10:00:00.000Z"),
    ] {
        assert_eq!(probe.query("local_time", &local(text, "Europe/Berlin")), utc);
    }
    assert_eq!(probe.query("has_zone", &json!({"zone": "Asia/Kolkata"})), true);
    let message = trap_message(&mut probe, "local_time", &local("1 May 2026 12:00", "Europe/Atlantis"));
    assert!(message.contains("ZoneInfoNotFoundError"), "{message}");
    assert_eq!(probe.query("has_one_clock", &json!({})), true);
}

#[test]
fn codecs_and_lazily_imported_modules_are_embedded() {
    let Some(mut probe) = Probe::start("python") else { return };
    for (text, codec, hex) in [
        ("€", "cp1252", "80"),
        ("a", "utf-8-sig", "efbbbf61"),
        ("あ", "shift_jis", "82a0"),
        ("ü", "idna", "786e2d2d746461"),
    ] {
        assert_eq!(probe.query("encode", &json!({"text": text, "codec": codec})), hex);
    }
    let expected = json!(["b", "886313e1-3b8a-5372-9b90-0c9aee199e5d", "Subject: tea"]);
    assert_eq!(probe.query("lazy_imports", &json!({})), expected);
}

#[test]
fn traceback_shows_only_user_frames_and_ends_with_suggested_fix() {
    let Some(mut probe) = Probe::start("python") else { return };
    let message = trap_message(&mut probe, "load", &json!({"module": "colorsys"}));
    assert!(message.contains("File \"library.py\", line ") && !message.contains("quorate"), "{message}");
    assert!(message.ends_with("import it at the top of machine.py"), "{message}");
    let message = trap_message(&mut probe, "raise_group", &json!({}));
    assert!(message.contains("ValueError: no number") && message.contains("KeyError: 'holder'"), "{message}");
}
