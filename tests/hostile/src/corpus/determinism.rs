//! Cases for the sources of nondeterminism that could make replicas diverge. Each step runs on a long-lived
//! replica and on one that restarts before every step. The exact expected answers show that no result depends
//! on this machine.

use super::repeat_forever;
use crate::{
    Case,
    case::{Step, command, contained, entry, query, replies, replies_anything, replies_number, traps},
};
use quorate_guests::Guest;
use quorate_replica::ports::TrapKind::{Instruction, OutOfMemory, StackOverflow};

/// The canonical NaN: the only bit pattern that arithmetic may produce for a NaN.
const NAN_64: u64 = 0x7ff8_0000_0000_0000;
const NAN_32: u64 = 0x7fc0_0000;

fn nan_case(name: &'static str, expression: &str, bits: u64) -> Case {
    contained(
        name,
        &Guest::store().apply(&format!("(call $ok_u64 {expression})")),
        vec![command("", replies_number(bits))],
    )
}

pub(super) fn cases() -> Vec<Case> {
    let zero = "(f64.convert_i32_s (local.get $i))";
    let zero_f32 = "(f32.convert_i32_s (local.get $i))";
    let noncanonical_nan =
        "(f64.reinterpret_i64 (i64.or (i64.extend_i32_u (local.get $i)) (i64.const 0xfff0dead00000001)))";
    let increment = "(i64.store (i32.const 256) (i64.add (i64.load (i32.const 256)) (i64.const 1))) (call $ok (i32.const 256) (i32.const 8))";
    vec![
        nan_case("the bits of 0 / 0 as f64", &format!("(i64.reinterpret_f64 (f64.div {zero} {zero}))"), NAN_64),
        nan_case(
            "the bits of the square root of a negative number",
            &format!("(i64.reinterpret_f64 (f64.sqrt (f64.sub {zero} (f64.const 1))))"),
            NAN_64,
        ),
        nan_case(
            "the bits of a NaN after arithmetic",
            &format!("(i64.reinterpret_f64 (f64.add {noncanonical_nan} (f64.const 1)))"),
            NAN_64,
        ),
        nan_case(
            "the bits of 0 / 0 as f32",
            &format!("(i64.extend_i32_u (i32.reinterpret_f32 (f32.div {zero_f32} {zero_f32})))"),
            NAN_32,
        ),
        nan_case(
            "the bits of a NaN demoted to f32",
            &format!("(i64.extend_i32_u (i32.reinterpret_f32 (f32.demote_f64 {noncanonical_nan})))"),
            NAN_32,
        ),
        nan_case(
            "the bits of NaNs in a vector",
            &format!("(i64x2.extract_lane 1 (f64x2.div (f64x2.splat {zero}) (f64x2.splat {zero})))"),
            NAN_64,
        ),
        nan_case(
            "the bits of the minimum of a NaN and a number",
            &format!("(i64.reinterpret_f64 (f64.min {noncanonical_nan} (f64.const 1)))"),
            NAN_64,
        ),
        contained(
            "uninitialized memory",
            &Guest::store().pages(4).apply("(call $ok (i32.const 131072) (i32.const 64))"),
            vec![entry([("", replies(&[0; 64])), ("", replies(&[0; 64]))])],
        ),
        contained(
            "memory that another instance wrote to",
            &Guest::store().pages(4).apply(
                "(i64.store (i32.const 256) (i64.load (i32.const 200000)))
                (memory.fill (i32.const 131072) (i32.const 255) (i32.const 131072)) (call $ok (i32.const 256) (i32.const 8))",
            ),
            vec![command("", replies_number(0)), command("", replies_number(0)), command("", replies_number(0))],
        ),
        contained(
            "the maximum memory size",
            &Guest::store().apply(
                "(loop $l (br_if $l (i32.ne (memory.grow (i32.const 1)) (i32.const -1))))
                (call $ok_u64 (i64.extend_i32_u (memory.size)))",
            ),
            vec![command("", replies_number(256)), entry([("", replies_number(256)), ("", replies_number(256))])],
        ),
        contained(
            "the result of a failed memory.grow",
            &Guest::store().apply("(call $ok_u64 (i64.extend_i32_s (memory.grow (i32.const 60000))))"),
            vec![command("", replies_number(u64::MAX))],
        ),
        contained(
            "a call through an empty table",
            &Guest::store()
                .module("(table 4 funcref) (type $f (func (result i32)))")
                .apply("(call_indirect (type $f) (i32.const 2))"),
            vec![command("", traps(Instruction))],
        ),
        contained(
            "a call through a table of another type",
            &Guest::store()
                .module("(table 1 funcref) (type $f (func (result i32))) (elem (i32.const 0) $random)")
                .apply("(call_indirect (type $f) (i32.const 0))"),
            vec![command("", traps(Instruction))],
        ),
        contained(
            "the maximum stack depth",
            &Guest::store()
                .module(
                    "(func $deeper (i64.store (i32.const 256) (i64.add (i64.load (i32.const 256)) (i64.const 1)))
                        (call $deeper) (i64.store (i32.const 264) (i64.const 1)))",
                )
                .apply("(if (local.get $len) (then (call $deeper))) (call $ok (i32.const 256) (i32.const 8))"),
            // The stack depth that the plugin recorded in its memory is discarded with the trapped instance,
            // so it never reaches a reply.
            vec![entry([("x", traps(StackOverflow)), ("", replies_number(0))])],
        ),
        contained(
            "the address of a command in memory",
            &Guest::memory().apply("(call $ok_u64 (i64.extend_i32_u (local.get $ptr)))"),
            // The address depends on the earlier commands, which are the same on all replicas, and not on
            // restarts or queries.
            vec![
                entry([("one", replies_number(2_048)), ("two", replies_number(2_056))]),
                query("a question in between", replies(b"a question in between")),
                Step::Restart,
                command("three", replies_number(2_064)),
                Step::Checkpoint(Ok(())),
                command("four", replies_number(2_048)),
            ],
        ),
        contained(
            "memory that runs out sooner on an older instance",
            &Guest::memory().apply(&format!(
                "(if (local.get $len) (then (if (i32.eq (memory.grow (i32.const 100)) (i32.const -1)) (then \
                unreachable)))) {increment}"
            )),
            vec![
                command("x", replies_number(1)),
                command("x", replies_number(2)),
                command("x", traps(OutOfMemory)),
                command("", replies_number(3)),
                Step::Restart,
                command("x", traps(OutOfMemory)),
                command("", replies_number(4)),
            ],
        ),
        contained(
            "random numbers in a query, kept in memory",
            &Guest::memory()
                .query("(i64.store (i32.const 256) (call $random)) (call $ok (i32.const 256) (i32.const 8))")
                .apply("(call $ok (i32.const 256) (i32.const 8))"),
            vec![query("", replies_anything()), command("", replies_number(0)), Step::Restart, command("", replies_number(0))],
        ),
        contained(
            "random numbers as replies",
            &Guest::memory().apply("(call $ok_u64 (call $random))"),
            vec![entry([("a", replies_anything()), ("b", replies_anything())]), Step::Checkpoint(Ok(())), command("c", replies_anything())],
        ),
        contained(
            "the time as a reply",
            &Guest::memory().apply("(call $ok_u64 (local.get $time))"),
            vec![command("", replies_number(1_000)), command("", replies_number(2_000))],
        ),
        contained(
            "the amount that a loop allocates before memory runs out",
            &Guest::store().apply(&repeat_forever("(drop (call $realloc (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 70000)))")),
            vec![command("", traps(OutOfMemory)), entry([("", traps(OutOfMemory)), ("", traps(OutOfMemory))])],
        ),
    ]
}
