//! Cases with hostile timers.

use super::{ENDLESS_LOOP, OK, UNIT_OK, repeat_forever};
use crate::{
    Case,
    case::{Step, command, contained, contained_within, fire_timers, query, replies, small_limits, traps},
};
use quorate_guests::Guest;
use quorate_replica::ports::{
    GroupLimits,
    TrapKind::{Instruction, LimitExceeded, NotAllowed, OutOfFuel, OutOfMemory},
};

/// Instructions that set timer 1 to a time that has already passed.
const SET_TIMER: &str = "(call $set-timer (i64.const 1) (i64.const 0))";

/// Returns an `apply` body that sets `count` timers.
fn set_timers(count: u32) -> String {
    format!(
        "(local.set $i (i32.const {count}))
        (loop $l (call $set-timer (i64.extend_i32_u (local.get $i)) (i64.const 0))
            (br_if $l (local.tee $i (i32.sub (local.get $i) (i32.const 1))))) {OK}"
    )
}

/// Returns two cases, for a store machine and a memory machine, whose timer runs `body`.
fn cases_for_both_kinds(name: [&'static str; 2], body: &str, steps: fn() -> Vec<Step>) -> [Case; 2] {
    let apply = format!("{SET_TIMER} {OK}");
    [Guest::store(), Guest::memory()]
        .map(|guest| guest.apply(&apply).timers(body))
        .into_iter()
        .zip(name)
        .map(|(guest, name)| contained(name, &guest, steps()))
        .collect::<Vec<_>>()
        .try_into()
        .unwrap_or_else(|_| unreachable!("there are two kinds of machine"))
}

pub(super) fn cases() -> Vec<Case> {
    let set = || command("", replies(b""));
    let mut cases = vec![
        contained(
            "timers up to the limit",
            &Guest::store().apply(&set_timers(256)).timers(UNIT_OK),
            vec![set(), fire_timers((0..256).map(|_| replies(b""))), fire_timers([])],
        ),
        contained(
            "one timer over the limit",
            &Guest::store().apply(&set_timers(257)).timers(UNIT_OK),
            vec![command("", traps(LimitExceeded)), fire_timers([])],
        ),
        contained(
            "timers set in an endless loop",
            &Guest::memory().apply(&repeat_forever(SET_TIMER)).timers(UNIT_OK),
            vec![command("", traps(OutOfFuel)), fire_timers([])],
        ),
        contained_within(
            "a timer where none is allowed",
            &Guest::store().apply(&format!("{SET_TIMER} {OK}")).timers(UNIT_OK),
            GroupLimits { timers_max: 0, ..small_limits() },
            vec![command("", traps(LimitExceeded)), fire_timers([])],
        ),
        contained(
            "a timer at the maximum timestamp",
            &Guest::store()
                .apply(&format!("(call $set-timer (i64.const -1) (i64.const -1)) {OK}"))
                .timers("unreachable"),
            vec![set(), fire_timers([])],
        ),
        contained(
            "timers of a plugin that does not export `timers`",
            &Guest::store().apply(&format!("{SET_TIMER} {OK}")),
            vec![command("", traps(NotAllowed)), fire_timers([])],
        ),
        contained(
            "timers set and cancelled by a query",
            &Guest::memory().query(&format!("{SET_TIMER} {OK}")).timers(UNIT_OK),
            vec![query("", traps(NotAllowed)), fire_timers([])],
        ),
        contained(
            "a timer set by a rejected command",
            &Guest::store()
                .apply(&format!("{SET_TIMER} (call $err (i32.const 0) (i32.const 0))"))
                .timers("unreachable"),
            vec![command("", crate::case::rejects(b"")), fire_timers([])],
        ),
    ];
    cases.extend(cases_for_both_kinds(
        ["a timer that sets itself again", "a timer of a memory machine that sets itself again"],
        &format!("{SET_TIMER} {UNIT_OK}"),
        || {
            vec![
                command("", replies(b"")),
                fire_timers([replies(b"")]),
                fire_timers([replies(b"")]),
                Step::Restart,
                fire_timers([replies(b"")]),
            ]
        },
    ));
    cases.extend(cases_for_both_kinds(
        ["a timer that traps", "a timer of a memory machine that traps"],
        &format!("{SET_TIMER} unreachable"),
        || {
            vec![
                command("", replies(b"")),
                fire_timers([traps(Instruction)]),
                fire_timers([]),
                command("", replies(b"")),
            ]
        },
    ));
    cases.extend(cases_for_both_kinds(
        ["a timer that never ends", "a timer of a memory machine that never ends"],
        ENDLESS_LOOP,
        || {
            vec![
                command("", replies(b"")),
                fire_timers([traps(OutOfFuel)]),
                fire_timers([]),
                command("", replies(b"")),
            ]
        },
    ));
    cases.extend(cases_for_both_kinds(
        ["a timer that exhausts memory", "a timer of a memory machine that exhausts memory"],
        "(loop $grow (br_if $grow (i32.ne (memory.grow (i32.const 1)) (i32.const -1)))) unreachable",
        || {
            vec![
                command("", replies(b"")),
                fire_timers([traps(OutOfMemory)]),
                fire_timers([]),
                command("", replies(b"")),
            ]
        },
    ));
    cases.extend(cases_for_both_kinds(
        [
            "a timer whose rejection is out of bounds",
            "a timer of a memory machine whose rejection is out of bounds",
        ],
        "(call $err (i32.const 0) (i32.const 100000))",
        || vec![command("", replies(b"")), fire_timers([traps(Instruction)]), fire_timers([])],
    ));
    cases.extend(cases_for_both_kinds(
        [
            "a timer that returns an invalid result",
            "a timer of a memory machine that returns an invalid result",
        ],
        "(call $answer (i32.const 9) (i32.const 0) (i32.const 0))",
        || vec![command("", replies(b"")), fire_timers([traps(Instruction)]), fire_timers([])],
    ));
    cases
}
