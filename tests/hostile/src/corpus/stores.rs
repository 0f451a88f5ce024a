//! Cases that flood the store with writes and reads, or use it where that is not allowed.

use super::{OK, TRAP_ON_X, repeat_forever};
use crate::{
    Case,
    case::{
        Step, command, contained, contained_within, entry, query, rejects, replies, replies_number,
        small_limits, traps,
    },
};
use quorate_guests::Guest;
use quorate_replica::ports::{
    GroupLimits,
    TrapKind::{Instruction, LimitExceeded, NotAllowed, OutOfFuel, OutOfMemory},
};

/// Instructions that produce a new key each time: they increment `$n`, and store it as eight bytes at address
/// 64.
const NEXT_KEY: &str =
    "(local.set $n (i64.add (local.get $n) (i64.const 1))) (i64.store (i32.const 64) (local.get $n))";

/// A `query` body that scans the whole store, and replies with the number of pairs that one scan call
/// returns.
const COUNT_PAIRS: &str =
    "(call $scan (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const -1)
    (i32.const 0) (i32.const 128)) (call $ok_u64 (i64.extend_i32_u (i32.load (i32.const 132))))";

pub(super) fn cases() -> Vec<Case> {
    let put = |key: u32, value: u32| {
        format!("(call $put (i32.const 0) (i32.const {key}) (i32.const 0) (i32.const {value})) {OK}")
    };
    let put_command = "(call $put (local.get $ptr) (local.get $len) (local.get $ptr) (local.get $len))";
    let remove_all =
        "(call $delete-range (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0))";
    let scan_all =
        "(call $scan (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const -1)
        (i32.const 0) (i32.const 128))";
    let high_fuel_limits = GroupLimits { fuel_per_command: 50_000_000, ..small_limits() };
    vec![
        contained("a key that is too long", &Guest::store().apply(&put(4_097, 0)), vec![
            command("", traps(LimitExceeded)),
            query("still", replies(b"still")),
        ]),
        contained_within(
            "a value that is too long",
            &Guest::store().pages(100).apply(&put(1, 4_194_305)),
            high_fuel_limits.clone(),
            vec![command("", traps(LimitExceeded))],
        ),
        contained("a value beyond the end of memory", &Guest::store().apply(&put(1, 70_000)), vec![command("", traps(Instruction),
        )]),
        contained(
            "endless writes of new keys",
            &Guest::store().query(COUNT_PAIRS).apply(&repeat_forever(&format!(
                "{NEXT_KEY} (call $put (i32.const 64) (i32.const 8) (i32.const 64) (i32.const 8))"
            ))),
            vec![command("", traps(OutOfFuel)), query("", replies_number(0))],
        ),
        contained_within(
            "a write set over the limit",
            &Guest::store().query(COUNT_PAIRS).apply(&repeat_forever(&format!(
                "{NEXT_KEY} (call $put (i32.const 64) (i32.const 8) (i32.const 0) (i32.const 60000))"
            ))),
            GroupLimits { changed_bytes_per_command_max: 1 << 20, ..high_fuel_limits.clone() },
            vec![command("", traps(LimitExceeded)), query("", replies_number(0))],
        ),
        contained(
            "endless range deletions",
            &Guest::store().apply(&repeat_forever(&format!(
                "{NEXT_KEY} (call $delete-range (i32.const 64) (i32.const 8) (i32.const 1) (i32.const 64) \
                (i32.const 9))"
            ))),
            vec![command("", traps(OutOfFuel))],
        ),
        contained(
            "a range whose end is before its start",
            &Guest::store().query(COUNT_PAIRS).apply(&format!(
                "{put_command} (call $delete-range (i32.const 64) (i32.const 8) (i32.const 1) (i32.const 64) \
                (i32.const 0)) {OK}"
            )),
            vec![command("a", replies(b"")), query("", replies_number(1))],
        ),
        contained(
            "endless scans",
            &Guest::store().apply(&repeat_forever(scan_all)),
            vec![command("", traps(OutOfFuel))],
        ),
        contained(
            "scans of a full page until memory is full",
            &Guest::store().apply(&format!(
                "(if (local.get $len) (then {put_command} (return {OK}))) (loop $for-ever {scan_all} (br \
                $for-ever)) unreachable"
            )),
            vec![command("a", replies(b"")), command("b", replies(b"")), command("", traps(OutOfFuel))],
        ),
        contained_within(
            "scans over thousands of keys that the command removed",
            &Guest::store().apply(&format!(
                "(local.set $i (i32.const 10000))
                (loop $l {NEXT_KEY} (call $delete (i32.const 64) (i32.const 8))
                    (br_if $l (local.tee $i (i32.sub (local.get $i) (i32.const 1)))))
                (loop $for-ever
                    (call $scan (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 1)
                        (i32.const 0) (i32.const 128))
                    (br $for-ever)) unreachable"
            )),
            GroupLimits { fuel_per_command: 200_000_000, ..small_limits() },
            vec![command("", traps(OutOfFuel))],
        ),
        contained_within(
            "a large value read until memory is exhausted",
            &Guest::store().pages(20).apply(&format!(
                "(call $put (i32.const 0) (i32.const 1) (i32.const 0) (i32.const 1000000))
                {}", repeat_forever("(call $get (i32.const 0) (i32.const 1) (i32.const 64))"))),
            high_fuel_limits.clone(),
            vec![command("", traps(OutOfMemory))],
        ),
        contained("a write in a query", &Guest::store().query(&format!("{put_command} {OK}")), vec![
            query("a", traps(NotAllowed)),
            command("still", replies(b"still")),
        ]),
        contained("a deletion in a query", &Guest::store().query(&format!("{remove_all} {OK}")), vec![query("a", traps(NotAllowed),
        )]),
        contained(
            "writes before a trap",
            &Guest::store().query(COUNT_PAIRS).apply(&format!("{put_command} {TRAP_ON_X} {OK}")),
            vec![
                entry([("a", replies(b"")), ("x", traps(Instruction)), ("b", replies(b""))]),
                query("", replies_number(2)),
            ],
        ),
        contained(
            "everything removed before a rejection",
            &Guest::store().query(COUNT_PAIRS).apply(&format!(
                "(if (local.get $len) (then {put_command} (return {OK}))) {remove_all} (call $err (i32.const \
                0) (i32.const 0))"
            )),
            vec![
                entry([("a", replies(b"")), ("", rejects(b"")), ("b", replies(b""))]),
                query("", replies_number(2)),
            ],
        ),
        contained(
            "memory kept from command to command",
            &Guest::store().apply(
                "(i64.store (i32.const 256) (i64.add (i64.load (i32.const 256)) (i64.const 1)))
                (call $ok (i32.const 256) (i32.const 8))",
            ),
            // The commands of one entry share an instance. The next entry gets a fresh instance, whether or
            // not the replica has restarted.
            vec![
                entry([("a", replies_number(1)), ("b", replies_number(2))]),
                Step::Restart,
                command("c", replies_number(1)),
            ],
        ),
    ]
}
