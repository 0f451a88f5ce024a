//! Cases in which a plugin's new version rejects the previous state, or misbehaves while it migrates that
//! state.

use super::{ENDLESS_LOOP, UNIT_OK, repeat_forever, snapshots};
use crate::{
    Case,
    case::{
        Step, command, contained, contained_within, fire_timers, query, replies, replies_anything,
        replies_number, small_limits, traps, upgrade,
    },
    refused,
};
use quorate_guests::Guest;
use quorate_replica::ports::{GroupLimits, TrapKind::Instruction};

const STATE_VERSION_2: &str = "(i32.const 2)";
const EXHAUST_MEMORY: &str =
    "(loop $l (br_if $l (i32.ne (memory.grow (i32.const 1)) (i32.const -1)))) unreachable";
const REMOVE_ALL: &str =
    "(call $delete-range (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0))";

/// Returns a store machine that stores each command with itself as the key, and answers a query with the
/// value of that key.
fn echo_store() -> Guest {
    Guest::store()
        .apply(
            "(call $put (local.get $ptr) (local.get $len) (local.get $ptr) (local.get $len))
            (call $ok (local.get $ptr) (local.get $len))",
        )
        .query(
            "(call $get (local.get $ptr) (local.get $len) (i32.const 64))
            (call $ok (i32.load (i32.const 68)) (i32.load (i32.const 72)))",
        )
}

/// Returns a case in which a store machine's migration runs `migrate` and fails with `reason`, which leaves
/// the group unchanged.
fn failing_store_migration(name: &'static str, migrate: &str, reason: &'static str) -> Case {
    store_upgrade_case(name, &echo_store().upgrade(STATE_VERSION_2, migrate), Err(reason))
}

fn store_upgrade_case(name: &'static str, new_version: &Guest, expected: Result<(), &'static str>) -> Case {
    contained(
        name,
        &echo_store(),
        vec![
            command("a", replies(b"a")),
            upgrade(new_version, expected),
            query("a", replies(b"a")),
            Step::Restart,
            command("b", replies(b"b")),
            query("a", replies(b"a")),
        ],
    )
}

/// Returns a case in which upgrading a counting memory machine to `new_version` fails with `reason`, which
/// leaves the group unchanged.
fn failing_memory_upgrade(name: &'static str, new_version: &Guest, reason: &'static str) -> Case {
    contained(
        name,
        &snapshots::counter(),
        vec![
            command("", replies_number(1)),
            upgrade(new_version, Err(reason)),
            query("", replies_number(1)),
            command("", replies_number(2)),
            Step::Restart,
            command("", replies_number(3)),
            Step::Checkpoint(Ok(())),
            command("", replies_number(4)),
        ],
    )
}

fn counter_with_migration(migrate: &str) -> Guest {
    snapshots::counter().upgrade(STATE_VERSION_2, migrate)
}

pub(super) fn cases() -> Vec<Case> {
    let put_pair = "(call $put (i32.const 512) (i32.const 8) (i32.const 512) (i32.const 4096))";
    let next_key = "(i32.store (i32.const 512) (i32.add (i32.load (i32.const 512)) (i32.const 1)))";
    let recurse =
        "(func $deeper (param i32) (result i32) (i32.add (i32.const 1) (call $deeper (local.get 0))))";
    let escapes = r#"(data (i32.const 512) "no\0athanks\1b[31m")"#;
    let random = "(i64.store (i32.const 64) (call $random))";
    let put_random = "(call $put (i32.const 64) (i32.const 8) (i32.const 64) (i32.const 8))";
    let mut cases = state_version_cases();
    cases.extend([
        failing_store_migration("a migration that never ends", ENDLESS_LOOP, "out of fuel"),
        failing_store_migration("a migration that traps", "unreachable", "unreachable"),
        failing_store_migration("a migration that exhausts memory", EXHAUST_MEMORY, "out of memory"),
        failing_store_migration("a migration that removes everything and traps", &format!("{REMOVE_ALL} unreachable"), "unreachable"),
        failing_store_migration(
            "a migration that removes everything and returns an error",
            &format!("{REMOVE_ALL} (call $answer (i32.const 1) (i32.const 0) (i32.const 0))"),
            "refused",
        ),
        failing_store_migration(
            "a migration that writes the same pair endlessly",
            &repeat_forever(put_pair),
            "out of fuel",
        ),
        failing_store_migration(
            "a migration that scans endlessly",
            &repeat_forever(
                "(call $scan (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 0) (i32.const 10) (i32.const 0)
                    (i32.const 64))",
            ),
            "out of",
        ),
        failing_store_migration(
            "a migration that logs endlessly",
            &repeat_forever("(call $log (i32.const 2) (i32.const 512) (i32.const 16))"),
            "out of fuel",
        ),
        failing_store_migration(
            "a migration that emits",
            &format!("(call $emit (i32.const 512) (i32.const 4) (i32.const 512) (i32.const 4)) {UNIT_OK}"),
            "only in apply",
        ),
        failing_store_migration(
            "a migration that proposes",
            &format!("(call $propose (i32.const 0) (i32.const 1)) {UNIT_OK}"),
            "only in a lifecycle callback",
        ),
        failing_store_migration(
            "a migration that sets a timer",
            &format!("(call $set-timer (i64.const 1) (i64.const 100000)) {UNIT_OK}"),
            "only in apply",
        ),
        failing_store_migration(
            "a migration that returns an invalid result",
            "(call $answer (i32.const 9) (i32.const 0) (i32.const 0))",
            "component ABI",
        ),
        failing_store_migration(
            "a migration whose error is beyond the end of memory",
            "(call $answer (i32.const 1) (i32.const 0) (i32.const 100000))",
            "component ABI",
        ),
        store_upgrade_case(
            "a migration that recurses endlessly",
            &echo_store().module(recurse).upgrade(STATE_VERSION_2, "(call $deeper (i32.const 0))"),
            Err("stack overflow"),
        ),
        store_upgrade_case(
            "a migration whose error has control characters",
            &echo_store().module(escapes).upgrade(STATE_VERSION_2, "(call $answer (i32.const 1) (i32.const 512) (i32.const 14))"),
            Err("no\\nthanks\\u{1b}[31m"),
        ),
        store_upgrade_case(
            "a migration that returns a multi-megabyte error",
            &echo_store().pages(100).upgrade(STATE_VERSION_2, "(call $answer (i32.const 1) (i32.const 2048) (i32.const 4000000))"),
            Err("refused"),
        ),
        store_upgrade_case(
            "a new version that fails to start only in a real group",
            &echo_store()
                .module(
                    "(func $begin (call $group (i32.const 64))
                        (if (i64.eq (i64.load (i32.const 64)) (i64.const 7)) (then unreachable))) (start $begin)",
                )
                .upgrade(STATE_VERSION_2, UNIT_OK),
            Err("unreachable"),
        ),
        contained_within(
            "a migration that exceeds the write limit",
            &echo_store(),
            GroupLimits { changed_bytes_per_migration_max: 10_000, ..small_limits() },
            vec![
                command("a", replies(b"a")),
                upgrade(
                    &echo_store().upgrade(STATE_VERSION_2, &repeat_forever(&format!("{next_key} {put_pair}"))),
                    Err("10000"),
                ),
                query("a", replies(b"a")),
            ],
        ),
        contained(
            "a migration that uses random numbers",
            &echo_store(),
            // The result is the same on all replicas, whose stores are compared after each step.
            vec![
                command("a", replies(b"a")),
                upgrade(&echo_store().upgrade(STATE_VERSION_2, &format!("{random} {put_random} {random} {put_random} {UNIT_OK}")), Ok(())),
                query("a", replies(b"a")),
            ],
        ),
        contained(
            "a migration that removes everything and reports success",
            &echo_store(),
            vec![
                command("a", replies(b"a")),
                upgrade(&echo_store().upgrade(STATE_VERSION_2, &format!("{REMOVE_ALL} {UNIT_OK}")), Ok(())),
                command("b", replies(b"b")),
                Step::Restart,
                query("b", replies(b"b")),
            ],
        ),
        contained(
            "a new version that inherits timers but does not export `timers`",
            &echo_store()
                .apply(&format!("(call $set-timer (i64.const 1) (i64.add (local.get $time) (i64.const 10))) {}", super::OK))
                .timers(UNIT_OK),
            vec![
                command("", replies(b"")),
                upgrade(&echo_store(), Ok(())),
                fire_timers([traps(quorate_replica::ports::TrapKind::NotAllowed)]),
                command("a", replies(b"a")),
            ],
        ),
    ]);
    cases.extend(memory_machine_cases());
    cases
}

/// Returns the cases that test the version number that a plugin reports for its state format.
fn state_version_cases() -> Vec<Case> {
    vec![
        refused!(
            "a state-version function that never returns",
            Guest::store().upgrade(ENDLESS_LOOP, UNIT_OK).bytes(),
            DoesNotStart { .. },
            "state-version"
        ),
        refused!(
            "a state-version function that traps",
            Guest::store().upgrade("unreachable", UNIT_OK).bytes(),
            DoesNotStart { .. },
            "state-version"
        ),
        refused!(
            "a state-version function that reads the store",
            Guest::store()
                .upgrade("(call $get (i32.const 0) (i32.const 0) (i32.const 64)) (i32.load (i32.const 64))", UNIT_OK)
                .bytes(),
            DoesNotStart { .. },
            "state-version"
        ),
        contained(
            "a state-version function that uses random numbers",
            &echo_store(),
            // These random numbers depend on neither a group nor a log position, so the version is the same
            // on every replica.
            vec![
                upgrade(&echo_store().upgrade("(i32.wrap_i64 (call $random))", UNIT_OK), Ok(())),
                Step::Restart,
                command("a", replies(b"a")),
                upgrade(&echo_store().upgrade("(i32.wrap_i64 (call $random))", "unreachable"), Ok(())),
            ],
        ),
        contained(
            "a state-version function that counts its calls",
            &echo_store(),
            vec![
                upgrade(
                    &echo_store()
                        .upgrade("(i32.store (i32.const 64) (i32.add (i32.load (i32.const 64)) (i32.const 1))) (i32.load (i32.const 64))", UNIT_OK),
                    Ok(()),
                ),
                Step::Restart,
                command("a", replies(b"a")),
            ],
        ),
        store_upgrade_case(
            "a new version of another machine kind",
            &snapshots::counter(),
            Err("it is a memory machine, and the group has the state of a store machine"),
        ),
        contained(
            "a new version that cannot migrate the state",
            &echo_store().upgrade(STATE_VERSION_2, UNIT_OK),
            vec![
                command("a", replies(b"a")),
                upgrade(&echo_store(), Err("does not export `upgrade`")),
                query("a", replies(b"a")),
            ],
        ),
    ]
}

fn memory_machine_cases() -> Vec<Case> {
    let read = "(call $read (i32.const 8) (i32.const 80)) (i64.store (i32.const 64) (i64.load (i32.load (i32.const 80))))";
    vec![
        failing_memory_upgrade(
            "a migration of a memory machine that never ends",
            &counter_with_migration(ENDLESS_LOOP),
            "out of fuel",
        ),
        failing_memory_upgrade(
            "a migration of a memory machine that traps",
            &counter_with_migration("unreachable"),
            "unreachable",
        ),
        failing_memory_upgrade(
            "a migration of a memory machine that exhausts memory",
            &counter_with_migration(EXHAUST_MEMORY),
            "out of memory",
        ),
        failing_memory_upgrade(
            "a migration that keeps reading past the end",
            &counter_with_migration(&repeat_forever("(call $read (i32.const 1) (i32.const 64))")),
            "out of fuel",
        ),
        failing_memory_upgrade(
            "a migration that writes to the snapshot it reads",
            &counter_with_migration(&format!("(call $write (i32.const 0) (i32.const 1)) {UNIT_OK}")),
            "only in save",
        ),
        failing_memory_upgrade(
            "a migration whose state cannot be saved",
            &counter_with_migration(&format!("{read} {UNIT_OK}")).save("unreachable"),
            "unreachable",
        ),
        failing_memory_upgrade(
            "a migration whose state cannot be loaded again",
            &counter_with_migration(&format!("{read} {UNIT_OK}")).load("unreachable"),
            "unreachable",
        ),
        failing_memory_upgrade(
            "a migration whose saved state is unbounded",
            &counter_with_migration(&format!("{read} {UNIT_OK}"))
                .save("(loop $l (call $write (i32.const 0) (i32.const 0)) (br $l)) unreachable"),
            "out of fuel",
        ),
        failing_memory_upgrade(
            "a new version that refuses the state of the same version",
            &snapshots::counter().load("(call $answer (i32.const 1) (i32.const 0) (i32.const 0))"),
            "refused",
        ),
        contained(
            "a migration of a memory machine that lies",
            &snapshots::counter(),
            vec![
                command("", replies_number(1)),
                upgrade(
                    &counter_with_migration(&format!("(i64.store (i32.const 64) (i64.const 41)) {UNIT_OK}")),
                    Ok(()),
                ),
                command("", replies_number(42)),
                Step::Restart,
                command("", replies_number(43)),
            ],
        ),
        contained(
            "a migration of a memory machine that uses random numbers",
            &snapshots::counter(),
            vec![
                upgrade(
                    &counter_with_migration(&format!("(i64.store (i32.const 64) (call $random)) {UNIT_OK}")),
                    Ok(()),
                ),
                command("", replies_anything()),
                Step::Restart,
                command("", replies_anything()),
            ],
        ),
        contained(
            "a new version that traps on every command",
            &snapshots::counter(),
            vec![
                command("", replies_number(1)),
                upgrade(&snapshots::counter().apply("unreachable"), Ok(())),
                command("", traps(Instruction)),
                query("", replies_number(1)),
                // Roll back to the working version.
                upgrade(&snapshots::counter(), Ok(())),
                command("", replies_number(2)),
            ],
        ),
    ]
}
