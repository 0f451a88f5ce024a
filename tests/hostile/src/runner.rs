//! Runs a case on the real engine, and checks its results and those of its healthy neighbors.

use crate::{
    Case,
    case::{Answer, Expectation, Expected, Step},
    group::Group,
    neighbor,
};
use bytes::Bytes;
use quorate_machine::{Engine, EngineConfig};
use quorate_replica::{
    CheckpointResult,
    ports::{Call, GroupLimits, LogLine, Outcome},
};
use std::{sync::OnceLock, thread};

/// The ID of the hostile group.
pub const HOSTILE_GROUP_ID: u64 = 7;

/// The maximum length of an error message. A longer one would be unreadable, and would let a plugin flood the
/// log.
const MESSAGE_BYTES_MAX: usize = 2_000;

/// Returns the engine that all cases share.
fn engine() -> &'static Engine {
    static ENGINE: OnceLock<Engine> = OnceLock::new();
    ENGINE.get_or_init(|| {
        let config = EngineConfig { instances_max: 256, verify_rewinds: true, ..EngineConfig::default() };
        Engine::new(&config).expect("the engine starts")
    })
}

/// Runs a case concurrently with healthy neighbors, and then runs the neighbors once more.
///
/// # Errors
/// Describes how the case or a neighbor differed from its expected behavior.
pub fn run(case: &Case) -> Result<(), String> {
    let engine = engine();
    thread::scope(|scope| {
        let neighbor_thread = scope.spawn(|| neighbor::run(engine));
        let case_result = match &case.expectation {
            Expectation::Refused { is_expected, message_contains } => {
                check_refused(engine, &case.component, *is_expected, message_contains)
            }
            Expectation::Contained { limits, steps } => {
                check_contained(engine, &case.component, limits, steps)
            }
        };
        let neighbor_result =
            neighbor_thread.join().map_err(|_| "the neighbor's thread panicked".to_owned())?;
        case_result.and(neighbor_result).and_then(|()| neighbor::run(engine))
    })
}

fn check_refused(
    engine: &Engine,
    component: &[u8],
    is_expected: fn(&quorate_machine::PluginRefusal) -> bool,
    message_contains: &str,
) -> Result<(), String> {
    let Err(refusal) = engine.compile(component) else { return Err("the component was accepted".into()) };
    let message = refusal.to_string();
    check_message(&message)?;
    if !is_expected(&refusal) {
        return Err(format!("the component was refused with {refusal:?}"));
    }
    if message.contains(message_contains) {
        Ok(())
    } else {
        Err(format!("\"{message}\" does not contain \"{message_contains}\""))
    }
}

/// Runs the steps on two replicas, and checks that they agree. The second, the twin, restarts before each
/// step.
fn check_contained(
    engine: &Engine,
    component: &[u8],
    limits: &GroupLimits,
    steps: &[Step],
) -> Result<(), String> {
    let plugin =
        engine.compile(component).map_err(|refusal| format!("the component was refused: {refusal}"))?;
    let digest = plugin.digest();
    let mut first = Group::open(HOSTILE_GROUP_ID, plugin.clone(), digest, limits)?;
    let mut twin = Group::open(HOSTILE_GROUP_ID, plugin, digest, limits)?;
    for (index, step) in steps.iter().enumerate() {
        let in_step = |error: String| format!("in step {}: {error}", index + 1);
        twin.restart().map_err(in_step)?;
        run_step(step, &mut first, &mut twin).map_err(in_step)?;
        if first.applied() != twin.applied() {
            return Err(in_step(format!(
                "one replica has applied {:?}, its twin {:?}",
                first.applied(),
                twin.applied()
            )));
        }
        if first.pairs() != twin.pairs() {
            return Err(in_step("the stores of the replicas differ".into()));
        }
    }
    Ok(())
}

fn run_step(step: &Step, first: &mut Group, twin: &mut Group) -> Result<(), String> {
    match step {
        Step::Entry(commands) => run_entry(commands, first, twin),
        Step::Timers(expected) => {
            let (result, twin_result) = (first.fire_timers()?, twin.fire_timers()?);
            if result != twin_result {
                return Err(format!("one replica returned {result:?}, its twin {twin_result:?}"));
            }
            if result.commands.len() != expected.len() {
                return Err(format!("{} timers fired", result.commands.len()));
            }
            result.commands.iter().zip(expected).try_for_each(|(call, expected)| check_call(call, expected))
        }
        Step::Query(request, expected) => check_call(&first.query(request)?, expected),
        Step::Callback(event, expected) => {
            let callback = first.run_callback(event)?;
            check_logs(&callback.logs)?;
            let found = match &callback.failure {
                None => Ok(callback.proposals.len()),
                Some(trap) => {
                    check_message(&trap.message)?;
                    Err(trap.kind)
                }
            };
            if found == *expected { Ok(()) } else { Err(format!("the callback ended with {callback:?}")) }
        }
        Step::Checkpoint(expected) => {
            let (result, twin_result) = (first.checkpoint()?, twin.checkpoint()?);
            if result != twin_result {
                return Err(format!("one replica returned {result:?}, its twin {twin_result:?}"));
            }
            check_checkpoint(result, *expected)
        }
        Step::BackgroundCheckpoint(commands, expected) => {
            let (checkpoint, twin_result) = (first.begin_checkpoint()?, twin.begin_checkpoint()?);
            if checkpoint != twin_result {
                return Err(format!(
                    "one replica began a checkpoint at {checkpoint}, its twin at {twin_result}"
                ));
            }
            // The first replica prepares the checkpoint in advance. The second (`twin`) does so only when it
            // must switch to the plugin instance that loads the checkpoint.
            run_entry(commands, first, twin)?;
            first.prepare_checkpoint()?;
            let (result, twin_result) = (first.take_over(checkpoint)?, twin.take_over(checkpoint)?);
            if result != twin_result {
                return Err(format!("one replica returned {result:?}, its twin {twin_result:?}"));
            }
            check_checkpoint(result, *expected)
        }
        Step::Upgrade(component, expected) => {
            let next = engine()
                .compile(component)
                .map_err(|refusal| format!("the component was refused: {refusal}"))?;
            let digest = next.digest();
            let (result, twin_result) = (first.upgrade(next.clone(), digest)?, twin.upgrade(next, digest)?);
            if result != twin_result {
                return Err(format!("one replica returned {result:?}, its twin {twin_result:?}"));
            }
            let failure = result.activation.as_ref().and_then(|record| record.failure.as_deref());
            check_failure(failure, *expected)
        }
        Step::Restart => first.restart(),
    }
}

/// Applies one entry of commands on both replicas, and checks the results.
fn run_entry(commands: &[(Bytes, Expected)], first: &mut Group, twin: &mut Group) -> Result<(), String> {
    let bytes: Vec<Bytes> = commands.iter().map(|(command, _)| command.clone()).collect();
    let result = first.apply_commands(bytes.clone())?;
    let twin_result = twin.apply_commands(bytes)?;
    if result != twin_result {
        return Err(format!("one replica returned {result:?}, its twin {twin_result:?}"));
    }
    result.commands.iter().zip(commands).try_for_each(|(call, (_, expected))| check_call(call, expected))
}

fn check_checkpoint(
    result: Option<CheckpointResult>,
    expected: Result<(), &'static str>,
) -> Result<(), String> {
    match result {
        Some(CheckpointResult::Taken(_)) => check_failure(None, expected),
        Some(CheckpointResult::Failed(failure)) => check_failure(Some(&failure.to_string()), expected),
        other => Err(format!("unexpected checkpoint result: {other:?}")),
    }
}

/// Compares an operation's failure message, if any, with `expected`. `Err` holds text that the message must
/// contain.
fn check_failure(failure: Option<&str>, expected: Result<(), &'static str>) -> Result<(), String> {
    match (failure, expected) {
        (None, Ok(())) => Ok(()),
        (Some(message), Err(reason)) => {
            check_message(message)?;
            if message.contains(reason) {
                Ok(())
            } else {
                Err(format!("the step failed for another reason: {}", truncate(message)))
            }
        }
        (Some(message), Ok(())) => Err(format!("the step failed: {}", truncate(message))),
        (None, Err(reason)) => Err(format!("the step did not fail with \"{reason}\"")),
    }
}

fn check_call(call: &Call, expected: &Expected) -> Result<(), String> {
    check_logs(&call.logs)?;
    if let Outcome::Trapped(trap) = &call.outcome {
        check_message(&trap.message)?;
    }
    let is_match = match (&call.outcome, &expected.answer) {
        (Outcome::Reply(found), Answer::Replies(expected)) => found == expected,
        (Outcome::Reply(_), Answer::RepliesAnything) => true,
        (Outcome::Rejection(found), Answer::Rejects(expected)) => found == expected,
        (Outcome::Trapped(trap), Answer::Traps(kind)) => trap.kind == *kind,
        _ => false,
    };
    if !is_match {
        return Err(format!("unexpected outcome: {}", truncate(&format!("{:?}", call.outcome))));
    }
    let counts = [("events", call.events.len(), expected.events), ("lines", call.logs.len(), expected.logs)];
    for (label, found, expected) in counts {
        if expected.is_some_and(|expected| expected != found) {
            return Err(format!("the call produced {found} {label}"));
        }
    }
    Ok(())
}

fn check_logs(logs: &[LogLine]) -> Result<(), String> {
    match logs.iter().find(|line| line.message.chars().any(is_unsafe)) {
        Some(line) => Err(format!("a log line contains control characters: {:?}", line.message)),
        None => Ok(()),
    }
}

/// Checks that a message is safe to display: not empty, of bounded length, and free of characters that could
/// control a terminal or forge a log line.
fn check_message(message: &str) -> Result<(), String> {
    if message.chars().any(is_unsafe) {
        return Err(format!("a message contains control characters: {message:?}"));
    }
    let bytes = message.len();
    if (1..=MESSAGE_BYTES_MAX).contains(&bytes) {
        Ok(())
    } else {
        Err(format!("a message of {bytes} bytes: {}", truncate(message)))
    }
}

fn is_unsafe(character: char) -> bool {
    (character.is_control() && character != '\t') || ('\u{202a}'..='\u{202e}').contains(&character)
}

fn truncate(text: &str) -> String {
    text.chars().take(300).collect()
}
