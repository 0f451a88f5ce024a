//! Validates a plugin before it is published. Uploads and `quorate plugin check` run the same checks.

use crate::RequestError;
use bytes::Bytes;
use quorate_machine::{CheckedPlugin, Engine};
use quorate_proto::errors;
use quorate_replica::{
    determinism::{DeterminismFailure, DeterminismReport, check_determinism_and_log, derived_commands},
    ports::LogLine,
};
use quorate_types::ExecutionVersion;

/// The results for a plugin that passed validation.
pub struct ValidatedPlugin {
    /// The result of the static checks of its bytes.
    pub checked: CheckedPlugin,
    /// The result of its determinism check.
    pub determinism: DeterminismReport,
}

/// Checks and compiles a plugin, and runs a trial with `commands`, or with generated commands if that is
/// empty. Takes seconds, so it must not run on a latency-sensitive thread.
///
/// # Errors
/// The reason why the plugin must not be published.
pub fn validate(engine: &Engine, bytes: &[u8], commands: &[Bytes]) -> Result<ValidatedPlugin, RequestError> {
    validate_and_log(engine, bytes, ExecutionVersion::LATEST, commands, &mut |_| {})
}

/// Like [`validate`], but passes the plugin's output and log lines to `on_log` even if it fails, as
/// [`check_determinism_and_log`] does. The trial run uses at most version `newest` of the deterministic
/// execution rules.
///
/// # Errors
/// The same as [`validate`].
pub fn validate_and_log(
    engine: &Engine,
    bytes: &[u8],
    newest: ExecutionVersion,
    commands: &[Bytes],
    on_log: &mut dyn FnMut(&[LogLine]),
) -> Result<ValidatedPlugin, RequestError> {
    let plugin = engine.for_trials().compile_up_to(bytes, newest)?;
    let checked = plugin.checked().clone();
    let derived = if commands.is_empty() { derived_commands() } else { Vec::new() };
    let commands = if commands.is_empty() { &derived } else { commands };
    let determinism = check_determinism_and_log(plugin, checked.digest, commands, on_log)?;
    match unusable_reason(&determinism) {
        None => Ok(ValidatedPlugin { checked, determinism }),
        Some((detail, remedy)) => {
            Err(RequestError::PluginRefused { kind: errors::PLUGIN_DOES_NOT_RUN, detail, remedy })
        }
    }
}

/// Returns the reason why a deterministic plugin is still unusable in any group, and the remedy, if it is.
fn unusable_reason(determinism: &DeterminismReport) -> Option<(String, &'static str)> {
    if let Some(Err(detail)) = &determinism.snapshot {
        let remedy = "make `save` succeed after any command, and `load` read all that it writes; `quorate plugin check` runs \
            the same checks as a node";
        return Some((format!("the plugin failed to resume from its own saved state: {detail}"), remedy));
    }
    let trap = determinism.first_trap.as_ref().filter(|_| determinism.trapped == determinism.commands)?;
    let detail = format!("the plugin trapped on all {} test commands: {trap}", determinism.commands);
    Some((detail, errors::PLUGIN_DOES_NOT_RUN.remedy))
}

impl From<DeterminismFailure> for RequestError {
    fn from(failure: DeterminismFailure) -> Self {
        match failure {
            DeterminismFailure::NotDeterministic(_) => Self::PluginRefused {
                kind: errors::PLUGIN_NOT_DETERMINISTIC,
                detail: failure.to_string(),
                remedy: errors::PLUGIN_NOT_DETERMINISTIC.remedy,
            },
            DeterminismFailure::Host(fault) => {
                Self::Internal { detail: format!("failed to check the plugin: {fault}") }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_guests::Guest;
    use quorate_machine::EngineConfig;

    fn engine() -> Engine {
        Engine::new(&EngineConfig { instances_max: 16, ..EngineConfig::default() })
            .expect("the engine starts")
    }

    /// WAT that increments a counter in linear memory and replies with its value.
    const COUNT: &str = "(i64.store (i32.const 256) (i64.add (i64.load (i32.const 256)) (i64.const 1)))
        (call $ok (i32.const 256) (i32.const 8))";

    #[test]
    fn deterministic_plugins_pass() {
        let engine = engine();
        let counter = Guest::memory()
            .apply(COUNT)
            .save(
                "(call $write (i32.const 256) (i32.const 8)) (call $answer (i32.const 0) (i32.const 0) (i32.const 0))",
            )
            .load(
                "(call $read (i32.const 8) (i32.const 80))
                (i64.store (i32.const 256) (i64.load (i32.load (i32.const 80))))
                (call $answer (i32.const 0) (i32.const 0) (i32.const 0))",
            )
            .lifecycle("(i64.store (i32.const 256) (i64.const 77))")
            .query("(i64.store (i32.const 256) (i64.const 99)) (call $ok (i32.const 0) (i32.const 0))");
        let lossy = Guest::memory().apply(COUNT);
        let random = Guest::store().apply("(call $ok_u64 (call $random))");
        let trapping = Guest::memory()
            .apply("(if (local.get $len) (then unreachable)) (call $ok (i32.const 0) (i32.const 0))");
        for guest in [counter, lossy, random, trapping, Guest::store()] {
            let validated =
                validate(&engine, &guest.bytes(), &[]).unwrap_or_else(|detail| panic!("{detail}"));
            assert!(validated.determinism.commands > 10, "{:?}", validated.determinism);
        }
    }

    #[test]
    fn plugin_that_always_traps_or_cannot_load_is_refused() {
        let engine = engine();
        for (guest, expected) in [
            (Guest::store().apply("unreachable"), "trapped on all"),
            (Guest::memory().load("unreachable"), "failed to resume from its own saved state"),
        ] {
            let Err(error) = validate(&engine, &guest.bytes(), &[]) else {
                panic!("the plugin passed validation")
            };
            assert_eq!(error.kind(), errors::PLUGIN_DOES_NOT_RUN);
            assert!(error.to_string().contains(expected), "{error}");
        }
    }

    #[test]
    fn store_machine_keeping_memory_between_commands_is_refused() {
        let size = "(drop (memory.grow (i32.const 1))) (call $ok_u64 (i64.extend_i32_u (memory.size)))";
        for apply in [COUNT, size] {
            let commands = [Bytes::from("one"), Bytes::from("two"), Bytes::from("three\u{1b}")];
            let refused = validate(&engine(), &Guest::store().apply(apply).bytes(), &commands);
            let Err(error) = refused else { panic!("{apply} passed") };
            assert_eq!(error.kind(), errors::PLUGIN_NOT_DETERMINISTIC);
            assert!(error.to_string().contains("at command 3 (\"three\\x1b\")"), "{error}");
        }
    }
}
