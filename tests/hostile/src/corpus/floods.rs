//! Cases that flood the host with logs, events, replies and host calls.

use super::{OK, repeat_forever};
use crate::{
    Case,
    case::{
        command, contained, contained_within, entry, query, replies, replies_anything, small_limits, traps,
    },
};
use quorate_guests::Guest;
use quorate_replica::ports::{
    GroupLimits,
    TrapKind::{EntryFull, Instruction, LimitExceeded, NotAllowed, OutOfFuel, OutOfMemory},
};

fn repeat_times(count: u32, body: &str) -> String {
    format!(
        "(local.set $i (i32.const {count}))
        (loop $l {body} (br_if $l (local.tee $i (i32.sub (local.get $i) (i32.const 1))))) {OK}"
    )
}

pub(super) fn cases() -> Vec<Case> {
    let log = "(call $log (i32.const 2) (i32.const 512) (i32.const 16))";
    let emit = "(call $emit (i32.const 512) (i32.const 4) (i32.const 512) (i32.const 4))";
    let escapes = r#"(data (i32.const 512) "one\0atwo\1b[2J\0dthree\07\e2\80\ae")"#;
    vec![
        contained(
            "log lines over the limit",
            &Guest::store().apply(&repeat_times(1_000, log)),
            vec![command("", replies(b"").logging(64))],
        ),
        contained(
            "endless log lines",
            &Guest::store().apply(&repeat_forever(log)).query(&repeat_forever(log)),
            vec![command("", traps(OutOfFuel).logging(64)), query("", traps(OutOfFuel).logging(64))],
        ),
        contained(
            "a multi-megabyte log line",
            &Guest::store()
                .pages(40)
                .apply(&format!("(call $log (i32.const 4) (i32.const 4096) (i32.const 2000000)) {OK}")),
            vec![command("", replies(b"").logging(1))],
        ),
        contained(
            "forged log lines with terminal escape sequences",
            &Guest::store()
                .module(escapes)
                .apply(&format!("(call $log (i32.const 4) (i32.const 512) (i32.const 21)) {OK}")),
            vec![command("", replies(b"").logging(1))],
        ),
        contained(
            "a log line that is not UTF-8",
            &Guest::store()
                .module(r#"(data (i32.const 512) "\ff\fe\c0")"#)
                .apply(&format!("(call $log (i32.const 4) (i32.const 512) (i32.const 3)) {OK}")),
            vec![command("", traps(Instruction))],
        ),
        contained(
            "events up to the limit",
            &Guest::store().apply(&repeat_times(256, emit)),
            vec![command("", replies(b"").emitting(256))],
        ),
        contained(
            "one event over the limit",
            &Guest::store().apply(&repeat_times(257, emit)),
            vec![command("", traps(LimitExceeded).emitting(0))],
        ),
        contained(
            "an event that is too large",
            &Guest::store().pages(4).apply(&format!(
                "(call $emit (i32.const 0) (i32.const 1) (i32.const 0) (i32.const 65536)) {OK}"
            )),
            vec![command("", traps(LimitExceeded).emitting(0))],
        ),
        contained(
            "events of a rejected command",
            &Guest::store().apply(&format!("{emit} (call $err (i32.const 0) (i32.const 0))")),
            vec![command("", crate::case::rejects(b"").emitting(0))],
        ),
        contained(
            "an event in a query",
            &Guest::store().query(&format!("{emit} {OK}")),
            vec![query("", traps(NotAllowed))],
        ),
        contained(
            "a proposal in apply",
            &Guest::store().apply(&format!("(call $propose (i32.const 0) (i32.const 1)) {OK}")),
            vec![command("", traps(NotAllowed))],
        ),
        contained(
            "a proposal in a query",
            &Guest::memory().query(&format!("(call $propose (i32.const 0) (i32.const 1)) {OK}")),
            vec![query("", traps(NotAllowed)), command("still", replies(b"still"))],
        ),
        contained(
            "endless requests for random numbers",
            &Guest::store().apply(&repeat_forever("(drop (call $random))")),
            vec![command("", traps(OutOfFuel))],
        ),
        contained(
            "endless requests for the group's name",
            &Guest::store().apply(&repeat_forever("(call $group (i32.const 64))")),
            vec![command("", traps(OutOfFuel))],
        ),
        contained_within(
            "requests for the group's name until memory is exhausted",
            &Guest::store().apply(&repeat_forever("(call $group (i32.const 64))")),
            GroupLimits { memory_bytes_max: 128 << 10, fuel_per_command: 50_000_000, ..small_limits() },
            vec![command("", traps(OutOfMemory))],
        ),
        contained_within(
            "a command that is too large to pass to the plugin",
            &Guest::store(),
            GroupLimits { command_bytes_max: 4, ..small_limits() },
            vec![command("12345", traps(LimitExceeded)), query("12345", traps(LimitExceeded))],
        ),
        contained_within(
            "a call that exceeds the copy limit",
            &Guest::store()
                .pages(40)
                .apply(&format!("(call $log (i32.const 4) (i32.const 4096) (i32.const 2000000)) {OK}")),
            GroupLimits { host_call_bytes_max: 1 << 20, ..small_limits() },
            vec![command("", traps(LimitExceeded))],
        ),
        contained(
            "consecutive large replies within the limit",
            &Guest::store().pages(64).apply("(call $ok (i32.const 0) (i32.const 2000000))"),
            (0..10).map(|_| command("", replies_anything())).collect(),
        ),
        contained_within(
            "an entry whose total output exceeds the limit",
            &Guest::memory().pages(16).apply("(call $ok (i32.const 0) (i32.const 60000))"),
            GroupLimits { entry_output_bytes_max: 64 << 10, ..small_limits() },
            vec![
                entry([
                    ("", replies_anything()),
                    ("", replies_anything()),
                    ("", traps(EntryFull)),
                    ("", traps(EntryFull)),
                ]),
                command("", replies_anything()),
            ],
        ),
    ]
}
