//! Implements the timer commands and callbacks of the native plugin.

use super::{CallContext, CallError, Numbers, parse, trap};
use bytes::Bytes;
use quorate_replica::{
    FIRST_UPGRADE_TIMER, REPEATED_UPGRADE_TIMER,
    ports::{Event, LogLevel, LogLine, TrapKind},
};
use quorate_types::Position;

/// The delay of a timer that reschedules itself.
const RESCHEDULE_DELAY_MS: u64 = 100;

/// The ID of a timer that traps until the number `strength` reaches 10.
const FRAGILE_TIMER_ID: u64 = 9_000;

/// The ID of the timer that the upgrade timer sets.
const FOLLOW_UP_TIMER_ID: u64 = 7;

/// Runs a command that sets or cancels a timer.
pub(super) fn run_command(
    context: &mut CallContext<'_>,
    position: Position,
    words: &[&str],
) -> Result<Bytes, CallError> {
    match words {
        ["timer", id, milliseconds] => {
            let deadline_ms = position.time_ms.saturating_add(parse(milliseconds)?);
            context.timers.insert(parse(id)?, Some(deadline_ms));
            Ok(Bytes::new())
        }
        ["timer-and-reject", id] => {
            context.timers.insert(parse(id)?, Some(position.time_ms));
            Err(CallError::Rejected("as asked".into()))
        }
        ["cancel", id] => {
            context.timers.insert(parse(id)?, None);
            Ok(Bytes::new())
        }
        _ => Err(CallError::Rejected("no such command".into())),
    }
}

/// Runs a timer that has fired. The last digit of its ID selects the behavior.
pub(super) fn fired(
    context: &mut CallContext<'_>,
    numbers: &mut Numbers<'_>,
    position: Position,
    id: u64,
) -> Result<Bytes, CallError> {
    context.consume_fuel(0)?;
    if id == FRAGILE_TIMER_ID && numbers.get("strength")? < 10 {
        return Err(trap(TrapKind::Instruction, "too weak"));
    }
    let name = format!("fired-{id}");
    let rejects = id % 10 == 1;
    // The host rolls back a store machine's writes, but a memory machine must not change its state before
    // rejecting.
    if !rejects || matches!(numbers, Numbers::Store(_)) {
        let count = numbers.get(&name)? + 1;
        numbers.set(&name, count)?;
    }
    if matches!(id, FIRST_UPGRADE_TIMER | REPEATED_UPGRADE_TIMER) {
        return upgraded(context, position, numbers.get("upgrade-flaw")?);
    }
    context.events.push(Event { topic: "fired".into(), payload: id.to_string().into() });
    match id % 10 {
        1 => return Err(CallError::Rejected("as asked".into())),
        2 => return Err(trap(TrapKind::Instruction, "unreachable executed")),
        3 => drop(context.timers.insert(id, Some(position.time_ms + RESCHEDULE_DELAY_MS))),
        4 => drop(context.timers.insert(id + 1, None)),
        5 => context.consume_fuel(context.budget)?,
        _ => {}
    }
    Ok(Bytes::new())
}

/// Runs the rest of the upgrade timer.
fn upgraded(context: &mut CallContext<'_>, position: Position, flaw: i64) -> Result<Bytes, CallError> {
    context.logs.push(LogLine { level: LogLevel::Info, message: "upgrading".to_owned() });
    context.timers.insert(FOLLOW_UP_TIMER_ID, Some(position.time_ms + RESCHEDULE_DELAY_MS));
    match flaw {
        1 => return Err(CallError::Rejected("as\nasked".into())),
        2 => return Err(trap(TrapKind::Instruction, "unreachable executed")),
        3 => context.events.push(Event { topic: "upgraded".into(), payload: Bytes::new() }),
        4 => context.timers.extend((100..200).map(|id| (id, Some(position.time_ms)))),
        _ => {}
    }
    Ok(Bytes::new())
}
