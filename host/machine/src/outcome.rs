//! Classifies the wasmtime error of a failed call as a trap or a host fault.

use crate::{
    depth,
    state::{AbortReason, HostState},
    text::sanitize,
};
use quorate_replica::ports::{HostFault, LogLevel, LogLine, Trap, TrapKind};
use wasmtime::{Error, OutOfMemory};

/// wasmtime's error message for a host call that copies more than `set_hostcall_fuel` allows. The error type
/// is private, so the text is matched. A test fails if it changes.
const COPY_LIMIT_MESSAGE: &str = "too much data is being copied between the host and the guest";

/// The prefix of wasmtime's error message for a call to an undefined import that is stubbed with a trap. A
/// test fails if it changes.
const UNKNOWN_IMPORT_PREFIX: &str = "unknown import: `";

/// The maximum number of bytes of the plugin's log that a trap message quotes.
const LOG_EXCERPT_BYTES_MAX: usize = 1_000;

/// Appends the plugin's logged warnings and errors to the message of a trap that a WebAssembly instruction
/// raised. The engine knows only that the plugin aborted, while the log says why.
pub(crate) fn with_log_excerpt(trap: Trap, logs: &[LogLine]) -> Trap {
    match log_excerpt(logs).filter(|_| trap.kind == TrapKind::Instruction) {
        Some(excerpt) => Trap { message: format!("{}; the plugin logged: {excerpt}", trap.message), ..trap },
        None => trap,
    }
}

/// Joins the warnings and errors, if there are any.
pub(crate) fn log_excerpt<'a>(logs: impl IntoIterator<Item = &'a LogLine>) -> Option<String> {
    let logged = logs.into_iter().filter(|line| line.level >= LogLevel::Warn && !line.message.is_empty());
    let logged = logged.map(|line| line.message.as_str()).collect::<Vec<_>>().join(" / ");
    (!logged.is_empty()).then(|| truncate_middle(logged))
}

/// Shortens a long text by removing its middle. Plugins log an error with its stack trace: JavaScript and Go
/// put the error first, and Python puts it last.
fn truncate_middle(text: String) -> String {
    if text.len() <= LOG_EXCERPT_BYTES_MAX {
        return text;
    }
    let head = &text[..text.floor_char_boundary(LOG_EXCERPT_BYTES_MAX / 2)];
    let tail = &text[text.ceil_char_boundary(text.len() - LOG_EXCERPT_BYTES_MAX / 2)..];
    format!("{head} … {tail}")
}

/// How a watchdog timeout is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WatchdogAction {
    /// As a host fault, because the call is replicated but only this replica timed out.
    Fault,
    /// As a trap, for a query or callback, which does not affect replicated state.
    Trap,
}

/// Classifies an error as a trap, which the plugin caused, or as a host fault.
///
/// Never reword a message here or in a host function, because a failed upgrade or resharding stores it in the replicated
/// state. Add to it in [`crate::advice`].
pub(crate) fn classify(
    error: &Error,
    state: &mut HostState,
    watchdog: WatchdogAction,
) -> Result<Trap, HostFault> {
    match state.take_abort_reason() {
        Some(AbortReason::Fault(fault)) => return Err(fault),
        Some(AbortReason::Trap(trap)) => return Ok(trap),
        None => {}
    }
    if let Some(error) = error.downcast_ref::<OutOfMemory>() {
        return Err(HostFault::from_message(format!("running a plugin: {error}")));
    }
    let trap = |kind, message: String| Ok(Trap { kind, message });
    match error.downcast_ref::<wasmtime::Trap>() {
        Some(wasmtime::Trap::OutOfFuel) => {
            trap(TrapKind::OutOfFuel, "the call exceeded the group's fuel limit".into())
        }
        Some(wasmtime::Trap::UnreachableCodeReached) if depth::is_exceeded(error) => {
            trap(TrapKind::StackOverflow, "the call exceeded the maximum call depth".into())
        }
        // Where call depth is limited by a counter, only artificially large stack frames can overflow the
        // native stack. Report a trap, because a host fault would stop the group permanently.
        Some(wasmtime::Trap::StackOverflow) => {
            trap(TrapKind::StackOverflow, "the call exceeded the maximum stack size".into())
        }
        Some(wasmtime::Trap::Interrupt) => match watchdog {
            WatchdogAction::Trap => {
                trap(TrapKind::Watchdog, "the call exceeded this node's time limit".into())
            }
            WatchdogAction::Fault => Err(HostFault::from_message(
                "the watchdog interrupted a plugin call that still had fuel: this node is too slow or overloaded",
            )),
        },
        _ if state.memory.growth_denied => trap(
            TrapKind::OutOfMemory,
            format!(
                "the plugin tried to grow its memory beyond the group's limit of {} bytes",
                state.limits.memory_bytes_max
            ),
        ),
        Some(instruction) => {
            trap(TrapKind::Instruction, instruction.to_string().trim_start_matches("wasm trap: ").to_owned())
        }
        None => {
            let cause = error.root_cause().to_string();
            if cause.starts_with(COPY_LIMIT_MESSAGE) {
                let max = state.limits.host_call_bytes_max;
                state.exceeded_limit = Some("host_call_bytes_max");
                return trap(
                    TrapKind::LimitExceeded,
                    format!(
                        "a single call copied more data out of the plugin's memory than the group's limit \
                         of {max} bytes"
                    ),
                );
            }
            if let Some(name) = cause.strip_prefix(UNKNOWN_IMPORT_PREFIX) {
                let name = name.split('`').next().unwrap_or(name);
                return trap(TrapKind::NotAllowed, format!("this host does not provide {}", sanitize(name)));
            }
            trap(
                TrapKind::Instruction,
                format!("the plugin violated the component ABI: {}", sanitize(&cause)),
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trap_message_keeps_both_ends_of_long_stack_trace() {
        let line = |message: String| LogLine { level: LogLevel::Error, message };
        let calls = (0..200).map(|call| line(format!("at é{call}")));
        let logs: Vec<_> = [line("TypeError: no".to_owned())]
            .into_iter()
            .chain(calls)
            .chain([line("ValueError: no".to_owned())])
            .collect();
        let trap = || Trap { kind: TrapKind::Instruction, message: "unreachable".to_owned() };
        let long = with_log_excerpt(trap(), &logs).message;
        assert!(long.starts_with("unreachable; the plugin logged: TypeError: no / at é0 / "), "{long}");
        assert!(
            long.ends_with(" / at é199 / ValueError: no") && long.len() < LOG_EXCERPT_BYTES_MAX + 50,
            "{long}"
        );
        let short = with_log_excerpt(trap(), &logs[..2]).message;
        assert_eq!(short, "unreachable; the plugin logged: TypeError: no / at é0");
    }
}
