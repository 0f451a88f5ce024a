//! The depth at which recursion traps, for frames of different shapes.

use crate::{record::Results, subject::Subject};
use quorate_guests::Guest;
use quorate_types::ExecutionVersion;

/// The name of each shape, its locals, and the instructions that make the recursive call with `$rest`.
fn shapes() -> [(&'static str, String, String); 6] {
    let call = "(call $down (local.get $rest) (local.get $host))";
    // Values that are loaded before the call and stored after it, so that they occupy the native frame.
    let live = |kind: &str, count: u32| {
        let each = |text: &dyn Fn(u32) -> String| (0..count).map(text).collect::<String>();
        let loads = each(&|n| format!("(local.set $v{n} ({kind}.load offset={} (local.get $host)))", 16 * n));
        let stores =
            each(&|n| format!("({kind}.store offset={} (i32.const 8192) (local.get $v{n}))", 16 * n));
        (each(&|n| format!("(local $v{n} {kind})")), format!("{loads} {call} {stores}"))
    };
    let ((integers, with_integers), (vectors, with_vectors)) = (live("i64", 100), live("v128", 100));
    let operands: String =
        (0..100).map(|n| format!("(i64.load offset={} (local.get $host))", 8 * n)).collect();
    [
        ("small frames", String::new(), call.to_owned()),
        (
            "indirect calls",
            String::new(),
            "(call_indirect (param i32 i32) (local.get $rest) (local.get $host) (i32.const 0))".to_owned(),
        ),
        ("100 integer locals", integers, with_integers),
        ("100 vector locals", vectors, with_vectors),
        (
            "100 operands",
            String::new(),
            format!("(i32.const 8192) {operands} {call} {} i64.store", "i64.xor ".repeat(99)),
        ),
        (
            "a tail call in every level",
            String::new(),
            "(call $jump (local.get $rest) (local.get $host))".to_owned(),
        ),
    ]
}

#[test]
fn recursion_traps_at_the_depth_recorded_in_golden_file() {
    let mut results = Results::default();
    for (name, locals, call) in shapes() {
        let guest = Guest::store()
            .module(&format!(
                "(table funcref (elem $down))
                 (func $jump (param i32 i32) (drop (call $ok (i32.const 0) (i32.const 0))) (return_call $down (local.get 0) (local.get 1)))
                 (func $down (param $depth i32) (param $host i32) (local $rest i32) {locals}
                    (if (i32.eqz (local.get $depth)) (then (if (local.get $host) (then (drop (call $random)))) (return)))
                    (local.set $rest (i32.sub (local.get $depth) (i32.const 1))) {call})"
            ))
            .apply("(call $down (i32.load (local.get $ptr)) (i32.load offset=8 (local.get $ptr))) (call $ok (i32.const 0) (i32.const 0))");
        let subject = Subject::compile(&guest.bytes(), ExecutionVersion::V2);
        let depth =
            |host: u64| subject.least_trapping_depth(|depth| [depth, host].map(u64::to_le_bytes).concat());
        results.add(name, format!("traps at {}, and with a host call at {}", depth(0), depth(1)));
    }
    results.check("depth", ExecutionVersion::V2);
}
