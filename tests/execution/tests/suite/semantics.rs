//! Control flow, tables, growth, host calls and the canonical ABI: the behavior that engines tend to change.

use crate::{record::Results, subject::Subject};
use bytes::Bytes;
use quorate_guests::Guest;
use quorate_replica::{Command, EntryBody, Ticket, ports::GroupLimits};
use quorate_types::{ExecutionVersion, SessionId};

/// Definitions that the cases share.
const MODULE: &str = r#"
    (type $unary (func (param i64) (result i64)))
    (table $table 4 funcref) (memory $second 1)
    (global $global (mut i64) (i64.add (i64.const 3) (i64.const 4)))
    (elem (table $table) (i32.const 0) func $double) (elem $functions func $double $halve)
    (data (i32.const 600) "hello") (data $passive "passive data")
    (func $double (type $unary) (i64.shl (local.get 0) (i64.const 1)))
    (func $halve (type $unary) (return (i64.shr_u (call $double (local.get 0)) (i64.const 2))))
    (func $tail (type $unary) (return_call $double (call $halve (local.get 0))))
    (func $tail-indirect (type $unary) (return_call_indirect $table (type $unary) (call $halve (local.get 0)) (i32.const 0)))
    (func $pair (param i64) (result i64 i64) (call $double (local.get 0)) (i64.const 1) (br_if 0 (i32.const 1)))
    (func $begin (i64.store (i32.const 640) (call $double (i64.const 21)))) (start $begin)"#;

/// The name of each case, and instructions that leave its result in `$n`.
const CASES: &[(&str, &str)] = &[
    ("empty", "nop"),
    ("constants", "(drop (f32.const 1)) (drop (f64.const 1)) (drop (v128.const i64x2 1 2)) (local.set $n (i64.const 1))"),
    ("loop", "(loop $again (br_if $again (i64.lt_u (local.tee $n (i64.add (local.get $n) (i64.const 1))) (i64.const 1000))))"),
    ("branches", "(block $a (block $b (br_table $a $b (i32.const 1))) (if (local.get $len) (then (br $a)) (else unreachable)))"),
    ("select", "(local.set $n (select (select (result i64) (i64.const 1) (i64.const 2) (i32.const 0)) (i64.const 3) (i32.const 1)))"),
    ("globals", "(global.set $global (i64.mul (global.get $global) (i64.const 6))) (local.set $n (global.get $global))"),
    ("start function", "(local.set $n (i64.load (i32.const 640)))"),
    ("calls", "(local.set $n (call_indirect $table (type $unary) (call $halve (i64.const 8)) (i32.const 0)))"),
    ("tail calls", "(local.set $n (call $tail (call $tail-indirect (i64.const 8))))"),
    ("several results", "(local.set $n (i64.add (call $pair (i64.const 8))))"),
    ("call of null", "(drop (call_indirect $table (type $unary) (i64.const 8) (i32.const 1)))"),
    ("call with another type", "(call_indirect $table (i32.const 0))"),
    ("unreachable", "unreachable"),
    ("endless loop", "(loop $again (br $again))"),
    (
        "tables",
        "(table.init $table $functions (i32.const 1) (i32.const 0) (i32.const 2)) (elem.drop $functions)
         (table.copy $table $table (i32.const 0) (i32.const 1) (i32.const 2)) (table.set $table (i32.const 3) (ref.func $double))
         (table.fill $table (i32.const 2) (ref.null func) (local.get $len))
         (local.set $n (i64.extend_i32_u (i32.add (table.size $table) (ref.is_null (table.get $table (i32.const 2))))))",
    ),
    ("table growth", "(local.set $n (i64.extend_i32_s (table.grow $table (ref.null func) (i32.const 5000))))"),
    ("table growth past the limit", "(local.set $n (i64.extend_i32_s (table.grow $table (ref.null func) (i32.const 500000))))"),
    ("table growth past the fuel", "(local.set $n (i64.extend_i32_s (table.grow $table (ref.null func) (i32.const -2))))"),
    ("table fill out of bounds", "(table.fill $table (i32.const 0) (ref.null func) (i32.const -1))"),
    ("memory growth", "(local.set $n (i64.extend_i32_s (memory.grow (i32.const 100))))"),
    ("memory growth past the limit", "(local.set $n (i64.extend_i32_s (memory.grow (i32.const 5000))))"),
    ("memory growth past 4 GiB", "(local.set $n (i64.extend_i32_s (memory.grow (i32.const -1))))"),
    ("trap after refused growth", "(drop (memory.grow (i32.const 5000))) unreachable"),
    (
        "data segments",
        "(memory.init $second $passive (i32.const 0) (i32.const 0) (i32.const 12)) (data.drop $passive)
         (memory.copy 0 $second (i32.const 700) (i32.const 0) (i32.const 8)) (local.set $n (i64.load (i32.const 700)))",
    ),
    ("large fill", "(memory.fill $second (i32.const 0) (i32.const 7) (i32.mul (local.get $len) (i32.const 60000)))"),
    ("large fill of a constant length", "(memory.fill $second (i32.const 0) (i32.const 7) (i32.const 60000))"),
    ("huge fill out of bounds", "(memory.fill (i32.const 0) (i32.const 7) (i32.sub (i32.const 0) (local.get $len)))"),
    (
        "host effects",
        "(call $log (i32.const 2) (i32.const 600) (i32.const 5)) (call $emit (i32.const 600) (i32.const 5) (i32.const 600) (i32.const 5))
         (call $group (i32.const 64)) (call $set-timer (i64.const 7) (i64.const 5000)) (local.set $n (call $random))",
    ),
    (
        "store",
        "(call $put (i32.const 600) (i32.const 5) (i32.const 600) (i32.const 5)) (call $get (i32.const 600) (i32.const 5) (i32.const 64))
         (call $scan (i32.const 600) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 10) (i32.const 0) (i32.const 64))
         (call $delete (i32.const 600) (i32.const 4)) (local.set $n (i64.load32_u (i32.const 68)))",
    ),
    ("host call not allowed", "(call $propose (i32.const 600) (i32.const 5))"),
    ("invalid UTF-8", "(i32.store8 (i32.const 600) (i32.const 255)) (call $log (i32.const 2) (i32.const 600) (i32.const 5))"),
    ("list out of bounds", "(call $put (i32.const 600) (i32.const 5) (i32.const 65000) (i32.const 5000))"),
    ("rejection", "(return (call $err (i32.const 600) (i32.const 5)))"),
    ("reply too large", "(drop (memory.grow (i32.const 80))) (return (call $ok (i32.const 0) (i32.const 5000000)))"),
    ("copy limit of a host call", "(drop (memory.grow (i32.const 600))) (call $log (i32.const 2) (i32.const 0) (i32.const 39000000))"),
];

/// All instructions of the cases.
pub(crate) fn source() -> String {
    CASES.iter().fold(MODULE.to_owned(), |source, (_, instructions)| source + " " + instructions)
}

fn limits() -> GroupLimits {
    GroupLimits { fuel_per_command: 10_000_000, ..GroupLimits::default() }
}

fn guest(instructions: &str) -> Vec<u8> {
    let no_op = "(call $answer (i32.const 0) (i32.const 0) (i32.const 0))";
    Guest::store()
        .module(MODULE)
        .timers(no_op)
        .apply(&format!("{instructions} (call $ok_u64 (local.get $n))"))
        .bytes()
}

/// Counts its commands in memory. A command of one byte traps, and one of two bytes runs out of fuel.
fn counter() -> Vec<u8> {
    let done = "(call $answer (i32.const 0) (i32.const 0) (i32.const 0))";
    Guest::memory()
        .apply(
            "(i64.store (i32.const 512) (i64.add (i64.load (i32.const 512)) (i64.const 1)))
             (if (i32.eq (local.get $len) (i32.const 1)) (then unreachable))
             (loop $again (br_if $again (i32.eq (local.get $len) (i32.const 2))))
             (call $ok (i32.const 512) (i32.const 8))",
        )
        .save(&format!("(call $write (i32.const 512) (i32.const 8)) {done}"))
        .load(&format!(
            "(call $read (i32.const 8) (i32.const 64)) (i64.store (i32.const 512) (i64.load (i32.load (i32.const 64)))) {done}"
        ))
        .bytes()
}

/// A log with traps inside and outside of a session, and a checkpoint.
fn log() -> Vec<EntryBody> {
    let commands = ["count", "t", "count", "ff", "count"].map(Bytes::from);
    let in_session = |(sequence, bytes): (u64, Bytes)| {
        let ticket = Ticket { session: SessionId { term: 1, number: 1 }, sequence, answered_below: 1 };
        Command::ticketed(bytes, Some(ticket))
    };
    let once: Vec<Command> = (1..).zip(commands.clone()).map(in_session).collect();
    vec![
        EntryBody::commands(1_000, commands.clone()),
        EntryBody::Commands {
            time_ms: 1_001,
            commands: vec![Command::OpenSession { timeout_ms: 60_000, scope: 0 }],
        },
        EntryBody::Commands { time_ms: 1_002, commands: once.clone() },
        EntryBody::Checkpoint { time_ms: 1_003 },
        EntryBody::Commands { time_ms: 1_004, commands: once },
        EntryBody::commands(1_005, commands),
    ]
}

#[test]
fn outcome_of_every_wasm_semantics_case_matches_golden_file() {
    // Newest first, so that an engine that fails version 1 has been checked against the others.
    for version in ExecutionVersion::ALL.into_iter().rev() {
        let mut results = Results::default();
        for (name, instructions) in CASES {
            results.add(name, Subject::compile(&guest(instructions), version).measure(b"x", &limits()));
        }
        let echo = Subject::compile(&Guest::store().bytes(), version);
        results.add("allocation for a large command", echo.measure(&vec![b'x'; 300_000], &limits()));
        let memory_machine = Subject::compile(&counter(), version);
        results.add("log of a memory machine", format!("digest {}", memory_machine.digest(log(), &limits())));
        results.check("semantics", version);
    }
}
