//! Cases with a hostile `save` or `load` in background checkpoints. Each case runs on two replicas, of which
//! the second never prepares a checkpoint in advance, and restarts before each step. Neither the timing of a
//! save nor the instance that performs it may affect the results.

use super::{ENDLESS_LOOP, TRAP_ON_X, UNIT_OK, snapshots::counter};
use crate::{
    Case,
    case::{
        Step, background_checkpoint, callback, command, contained, contained_within, query, replies_anything,
        replies_number, small_limits, traps,
    },
};
use quorate_guests::Guest;
use quorate_replica::ports::{
    GroupLimits, LifecycleEvent,
    TrapKind::{Instruction, OutOfFuel, OutOfMemory},
};

/// Returns a case in which this guest's checkpoints fail with `reason`, and commands continue as if none had
/// been attempted.
fn failing_checkpoint_case(name: &'static str, guest: &Guest, reason: &'static str) -> Case {
    contained(
        name,
        guest,
        vec![
            command("", replies_number(1)),
            background_checkpoint([("", replies_number(2))], Err(reason)),
            command("", replies_number(3)),
            Step::Restart,
            background_checkpoint([], Err(reason)),
            command("", replies_number(4)),
        ],
    )
}

pub(super) fn cases() -> Vec<Case> {
    let write = "(call $write (i32.const 64) (i32.const 8))";
    let grow = "(if (local.get $len) (then (if (i32.eq (memory.grow (i32.const 100)) (i32.const -1)) (then unreachable))))";
    let increment = "(i64.store (i32.const 64) (i64.add (i64.load (i32.const 64)) (i64.const 1))) (call $ok (i32.const 64) (i32.const 8))";
    vec![
        failing_checkpoint_case(
            "a background save that never ends",
            &counter().save(ENDLESS_LOOP),
            "out of fuel",
        ),
        failing_checkpoint_case(
            "a background save that traps",
            &counter().save("unreachable"),
            "unreachable",
        ),
        failing_checkpoint_case(
            "a background load that never ends",
            &counter_with_load(ENDLESS_LOOP),
            "out of fuel",
        ),
        failing_checkpoint_case(
            "a background load that traps",
            &counter_with_load("unreachable"),
            "unreachable",
        ),
        failing_checkpoint_case(
            "a background load that returns an error",
            &counter_with_load("(return (call $answer (i32.const 1) (i32.const 0) (i32.const 0)))"),
            "refused",
        ),
        failing_checkpoint_case(
            "a background load that exhausts memory",
            &counter_with_load(
                "(loop $l (br_if $l (i32.ne (memory.grow (i32.const 1)) (i32.const -1)))) unreachable",
            ),
            "out of memory",
        ),
        failing_checkpoint_case(
            "an oversized chunk in a background save",
            &counter().pages(20).save(&format!("(call $write (i32.const 0) (i32.const 1048577)) {UNIT_OK}")),
            "1048576",
        ),
        contained_within(
            "an unbounded background snapshot",
            &counter()
                .pages(20)
                .save("(loop $l (call $write (i32.const 0) (i32.const 1048576)) (br $l)) unreachable"),
            GroupLimits { snapshot_bytes_max: 8 << 20, ..small_limits() },
            vec![
                background_checkpoint([("", replies_number(1))], Err("8388608")),
                command("", replies_number(2)),
            ],
        ),
        contained(
            "a background save that modifies the state",
            &counter().save(&format!("{write} (i64.store (i32.const 64) (i64.const 99)) {UNIT_OK}")),
            vec![
                command("", replies_number(1)),
                background_checkpoint([("", replies_number(2))], Ok(())),
                command("", replies_number(3)),
                Step::Restart,
                command("", replies_number(4)),
            ],
        ),
        contained(
            "a background snapshot that uses random numbers",
            &counter().load(&format!("(i64.store (i32.const 64) (call $random)) {UNIT_OK}")),
            vec![
                background_checkpoint([("", replies_anything())], Ok(())),
                command("", replies_anything()),
                Step::Restart,
                command("", replies_anything()),
            ],
        ),
        contained(
            "a query, a callback and traps around a background checkpoint",
            &counter()
                .lifecycle("(i64.store (i32.const 64) (i64.const 1000))")
                .apply(&format!("{TRAP_ON_X} {increment}"))
                .query("(i64.store (i32.const 64) (i64.const 1000)) (call $ok (i32.const 64) (i32.const 8))"),
            vec![
                command("", replies_number(1)),
                query("", replies_number(1_000)),
                callback(LifecycleEvent::LeaderStart { term: 2 }, 0),
                background_checkpoint(
                    [("x", traps(Instruction)), ("", replies_number(2)), ("x", traps(Instruction))],
                    Ok(()),
                ),
                query("", replies_number(1_000)),
                command("", replies_number(3)),
            ],
        ),
        contained(
            "memory allocated before and after a background checkpoint",
            // The plugin instance that replaces the running one after the checkpoint does not inherit the
            // memory allocated before the checkpoint, but repeats the allocations of the commands since then.
            &counter().apply(&format!("{grow} {increment}")),
            vec![
                command("x", replies_number(1)),
                background_checkpoint([("x", replies_number(2)), ("x", traps(OutOfMemory))], Ok(())),
                command("x", replies_number(3)),
                command("x", traps(OutOfMemory)),
            ],
        ),
        contained(
            "endless commands around a background checkpoint",
            &counter().apply(&format!("(if (local.get $len) (then {ENDLESS_LOOP})) {increment}")),
            vec![
                background_checkpoint(
                    [("x", traps(OutOfFuel)), ("", replies_number(1)), ("x", traps(OutOfFuel))],
                    Ok(()),
                ),
                command("x", traps(OutOfFuel)),
                command("", replies_number(2)),
            ],
        ),
    ]
}

/// Returns a counter whose `load` runs these instructions.
fn counter_with_load(load: &str) -> Guest {
    counter().load(&format!("{load} {UNIT_OK}"))
}
