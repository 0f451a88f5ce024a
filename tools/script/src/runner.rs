//! Runs the cases of a script, and compares each step's results with the expected ones.

use crate::data::DisplayBytes;
use crate::replica::{INITIAL_TIME_MS, ScriptReplica};
use crate::script::ExpectedOutcome;
use crate::{Case, CaseFailure, Expected, PreviousState, Script, Step, StepLog, typed};
use bytes::Bytes;
use quorate_replica::in_memory::{MemoryDisk, MemoryLog, MemoryStore, group};
use quorate_replica::ports::{
    AppliedPoint, Call, CallFailure, EmptyView, GroupLimits, HostFault, LogLine, Outcome, Plugin, StateStore,
};
use quorate_replica::{
    CheckpointResult, Configuration, Overlay, ReplicaFault, ReplicaStart, fire_upgrade_timer,
};
use quorate_types::{Caller, MachineKind, PluginDigest, Position};
use std::fmt::Write as _;
use std::io::Cursor;
use std::sync::Arc;

/// The plugin that a script runs against, with its group's settings.
#[derive(Clone)]
pub struct PluginUnderTest {
    pub plugin: Arc<dyn Plugin>,
    /// The hash that identifies the plugin.
    pub digest: PluginDigest,
    /// The limits of the plugin's group.
    pub limits: GroupLimits,
}

/// The totals of a script that passed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The number of cases.
    pub cases: usize,
    /// The number of steps in all cases.
    pub steps: usize,
    /// The fuel consumed by all commands and timers.
    pub fuel: u64,
}

/// Runs all cases.
///
/// # Errors
/// Returns the failure of each failed case. A failure does not stop the remaining cases.
pub fn run(subject: &PluginUnderTest, script: &Script) -> Result<Summary, Vec<CaseFailure>> {
    run_and_log(subject, script, &mut |_| {})
}

/// Runs all cases. After each step in which the plugin printed or logged something, passes the lines to
/// `on_log`, even if the step failed.
///
/// # Errors
/// As [`run`].
pub fn run_and_log(
    subject: &PluginUnderTest,
    script: &Script,
    on_log: &mut dyn FnMut(StepLog),
) -> Result<Summary, Vec<CaseFailure>> {
    let mut summary = Summary { cases: script.cases.len(), ..Summary::default() };
    let mut failures = Vec::new();
    for case in &script.cases {
        summary.steps += case.steps.len();
        match run_case_and_log(subject, case, on_log) {
            Ok(fuel) => summary.fuel = summary.fuel.saturating_add(fuel),
            Err(failure) => failures.push(failure),
        }
    }
    if failures.is_empty() { Ok(summary) } else { Err(failures) }
}

/// Runs one case, and returns the fuel that its commands and timers consumed.
///
/// # Errors
/// Returns the case's first failure.
pub fn run_case(subject: &PluginUnderTest, case: &Case) -> Result<u64, CaseFailure> {
    run_case_and_log(subject, case, &mut |_| {})
}

fn run_case_and_log(
    subject: &PluginUnderTest,
    case: &Case,
    on_log: &mut dyn FnMut(StepLog),
) -> Result<u64, CaseFailure> {
    let host_failure = |fault| CaseFailure::Host { case: case.name.clone(), fault };
    let PluginUnderTest { plugin, digest, limits } = subject;
    let replica = ScriptReplica::new(plugin.clone(), *digest, limits.clone()).map_err(host_failure)?;
    let fuel = run_steps(replica, subject, case, on_log)?;
    if plugin.kind() == MachineKind::Memory {
        // Run the case again with checkpoints. The final restart replays the commands, so it cannot detect
        // state that `save` omits.
        let replica =
            ScriptReplica::with_checkpoints(plugin.clone(), *digest, limits.clone()).map_err(host_failure)?;
        run_steps(replica, subject, case, &mut |_| {}).map_err(CaseFailure::after_checkpoints)?;
    }
    Ok(fuel)
}

fn run_steps(
    mut replica: ScriptReplica,
    subject: &PluginUnderTest,
    case: &Case,
    on_log: &mut dyn FnMut(StepLog),
) -> Result<u64, CaseFailure> {
    let mut report_lines = |step, action, lines: Vec<LogLine>| {
        if !lines.is_empty() {
            on_log(StepLog { case: case.name.clone(), step, action, lines });
        }
    };
    let host_failure = |fault| CaseFailure::Host { case: case.name.clone(), fault };
    let mut output = StepOutput::default();
    for (index, (step, expected)) in case.steps.iter().enumerate() {
        replica.set_routing_key(case.routing_keys.get(&index).cloned());
        let result = run_step(subject, &mut replica, step, expected, &mut output);
        // The `load` lines come first, because an instance that trapped is recreated from the saved state
        // before the step runs.
        let mut lines = replica.take_logs();
        lines.append(&mut output.lines);
        report_lines(Some(index + 1), describe_step(step), lines);
        result.map_err(host_failure)?.map_err(|reason| CaseFailure::StepMismatch {
            case: case.name.clone(),
            step: index + 1,
            action: describe_step(step),
            reason,
        })?;
    }
    let is_state_equal = replica.restart();
    report_lines(None, describe_step(&Step::Restart), replica.take_logs());
    if is_state_equal.map_err(host_failure)? {
        Ok(output.fuel)
    } else {
        Err(CaseFailure::ReplayDiverged { case: case.name.clone() })
    }
}

type CheckResult = Result<(), String>;

/// The fuel and log lines that steps produce, collected for reporting.
#[derive(Default)]
struct StepOutput {
    /// The fuel consumed by all commands and timers of the case.
    fuel: u64,
    /// The lines that the plugin logged in the latest step.
    lines: Vec<LogLine>,
}

impl StepOutput {
    /// Adds the fuel and log lines of an entry's calls.
    fn add(&mut self, calls: &[Call]) {
        for call in calls {
            self.fuel = self.fuel.saturating_add(call.fuel);
            self.lines.extend_from_slice(&call.logs);
        }
    }
}

fn run_step(
    subject: &PluginUnderTest,
    replica: &mut ScriptReplica,
    step: &Step,
    expected: &Expected,
    output: &mut StepOutput,
) -> Result<CheckResult, ReplicaFault> {
    Ok(match step {
        Step::Apply(commands) => {
            let calls = replica.apply_entry(commands.clone())?;
            output.add(&calls);
            check_calls(expected, &calls)
        }
        Step::AdvanceTime(milliseconds) => {
            let calls = replica.advance_time(*milliseconds)?;
            output.add(&calls);
            check_calls(expected, &calls)
        }
        Step::Query(request) => {
            let call = replica.query(request)?;
            output.lines.extend_from_slice(&call.logs);
            check_calls(expected, &[call])
        }
        Step::Caller(caller) => {
            replica.set_caller(Some(caller.clone()));
            Ok(())
        }
        Step::Lifecycle(event) => {
            let callback = replica.run_callback(event)?;
            output.lines.extend_from_slice(&callback.logs);
            match &callback.failure {
                Some(trap) => Err(format!("the callback trapped: {trap}{}", format_logs(&callback.logs))),
                None => check_logs(expected, callback.logs.iter()).and_then(|()| {
                    check_list("proposes", expected.proposals.as_deref(), &callback.proposals)
                }),
            }
        }
        Step::Checkpoint => match replica.checkpoint()? {
            Some(CheckpointResult::Failed(failure)) => {
                Err(format!("failed to save or load the state: {failure}"))
            }
            Some(CheckpointResult::Taken(_)) => {
                let saved = replica.saved_state().unwrap_or_default();
                match &expected.saved {
                    // The snapshot starts with the host's own data, so compare only its end.
                    Some(expected_state) if !saved.ends_with(expected_state) => Err(format!(
                        "expected the saved state {}, found {}",
                        DisplayBytes(expected_state),
                        DisplayBytes(&saved)
                    )),
                    _ => Ok(()),
                }
            }
            Some(CheckpointResult::InProgress { .. }) => {
                Err("the checkpoint did not complete synchronously".into())
            }
            None => Err("a store machine has no checkpoints".into()),
        },
        Step::Restart => {
            if replica.restart()? {
                Ok(())
            } else {
                Err("the replica reached a different state after the restart".into())
            }
        }
        Step::Load { state, query } => {
            let call = load(subject, state, query.as_ref(), replica.caller(), &mut output.lines)
                .map_err(|fault| ReplicaFault::Host { operation: "loading a state", fault })?;
            output.lines.extend_from_slice(&call.logs);
            check_calls(expected, &[call])
        }
        Step::Migrate { state, from, query } => {
            let call = migrate(subject, state, *from, query.as_ref(), replica.caller(), &mut output.lines)
                .map_err(|fault| ReplicaFault::Host { operation: "migrating a state", fault })?;
            output.lines.extend_from_slice(&call.logs);
            check_calls(expected, &[call])
        }
    })
}

/// Migrates the state of another version in a fresh instance, and then runs `query`, if any. A refused
/// migration counts as a rejection. Appends the migration's log lines to `lines`.
fn migrate(
    subject: &PluginUnderTest,
    state: &PreviousState,
    from: u32,
    query: Option<&Bytes>,
    caller: Option<&Caller>,
    lines: &mut Vec<LogLine>,
) -> Result<Call, HostFault> {
    if !subject.plugin.migrates() {
        return Ok(Call::from_outcome(Outcome::Rejection("the plugin does not export `upgrade`".into())));
    }
    let mut instance = subject.plugin.start(&group(), &subject.limits)?;
    let position = Position { index: 1, ordinal: 0, time_ms: INITIAL_TIME_MS };
    let store = MemoryStore::default();
    let migrated = match state {
        PreviousState::Saved(saved) => {
            let migrated = instance.migrate_memory(position, from, Box::new(Cursor::new(saved.clone())));
            lines.append(&mut instance.take_logs());
            migrated?
        }
        PreviousState::Pairs(pairs) => {
            let point = AppliedPoint::initial(Configuration::default());
            let mut loader = store.begin_load()?;
            loader.put(pairs.clone().into_iter().collect())?;
            loader.finish(&point)?;
            let overlay = match begin_upgrade(subject, &store, lines)? {
                Ok(overlay) => overlay,
                Err(failure) => return Ok(failed_call(failure)),
            };
            let migrated = instance.migrate_store(position, from, overlay);
            lines.append(&mut instance.take_logs());
            let (migrated, mut overlay) = migrated?;
            overlay.commit_command();
            store.commit(overlay.into_changes(), &point)?;
            // Query a fresh instance, as a replica would for the entries after a migration.
            instance = subject.plugin.start(&group(), &subject.limits)?;
            migrated
        }
    };
    instance.set_caller(caller);
    query_after_load(migrated, query, |request| instance.query(position, request, store.view()?))
}

/// Fires the plugin's upgrade timer, if it has one, as after a plugin without one. Returns the overlay for the
/// migration, and appends the timer's log lines to `lines`.
fn begin_upgrade(
    subject: &PluginUnderTest,
    store: &MemoryStore,
    lines: &mut Vec<LogLine>,
) -> Result<Result<Overlay, CallFailure>, HostFault> {
    let log = MemoryLog::default();
    let start = MemoryDisk::default().start(subject.plugin.clone(), subject.digest, subject.limits.clone());
    let start = ReplicaStart { log_sink: Arc::new(log.clone()), ..start };
    let mut point = AppliedPoint { time_ms: INITIAL_TIME_MS, ..start.initial.clone() };
    let fired = fire_upgrade_timer(&start, false, &mut point, store.view()?);
    lines.append(&mut log.take());
    fired.map_err(|fault| HostFault::from_message(fault.to_string()))
}

/// Loads `state` in a fresh instance, and then runs `query`, if any. A refused state counts as a rejection.
/// Appends the lines logged during the load to `lines`.
fn load(
    subject: &PluginUnderTest,
    state: &Bytes,
    query: Option<&Bytes>,
    caller: Option<&Caller>,
    lines: &mut Vec<LogLine>,
) -> Result<Call, HostFault> {
    let mut instance = subject.plugin.start(&group(), &subject.limits)?;
    let position = Position { index: 1, ordinal: 0, time_ms: INITIAL_TIME_MS };
    let loaded = instance.load(position, Box::new(Cursor::new(state.clone())));
    lines.append(&mut instance.take_logs());
    instance.set_caller(caller);
    query_after_load(loaded?, query, |request| instance.query(position, request, Arc::new(EmptyView)))
}

fn query_after_load(
    load_result: Result<(), CallFailure>,
    query: Option<&Bytes>,
    run_query: impl FnOnce(&Bytes) -> Result<Call, HostFault>,
) -> Result<Call, HostFault> {
    match (load_result, query) {
        (Ok(()), Some(request)) => run_query(request),
        (Ok(()), None) => Ok(Call::from_outcome(Outcome::Reply(Bytes::new()))),
        (Err(failure), _) => Ok(failed_call(failure)),
    }
}

fn failed_call(failure: CallFailure) -> Call {
    Call::from_outcome(match failure {
        CallFailure::Refused(reason) => Outcome::Rejection(reason.into()),
        CallFailure::Trapped(trap) => Outcome::Trapped(trap),
    })
}

fn check_calls(expected: &Expected, calls: &[Call]) -> CheckResult {
    if let Some(outcomes) = &expected.outcomes {
        if outcomes.len() != calls.len() {
            return Err(format!("expected {} answers, found {}", outcomes.len(), calls.len()));
        }
        for (index, (outcome, call)) in outcomes.iter().zip(calls).enumerate() {
            let prefix = if calls.len() == 1 { String::new() } else { format!("call {}: ", index + 1) };
            check_outcome(outcome, call).map_err(|reason| format!("{prefix}{reason}"))?;
        }
    } else if let Some(call) = calls.iter().find(|call| matches!(call.outcome, Outcome::Trapped(_))) {
        // A trap fails the step unless the script explicitly expects it.
        return Err(format!("found {}{}", describe_outcome(&call.outcome), format_logs(&call.logs)));
    }
    let events: Vec<Bytes> = calls
        .iter()
        .flat_map(|call| &call.events)
        .map(|event| [event.topic.as_bytes(), b" ", &event.payload].concat().into())
        .collect();
    check_list("emits", expected.events.as_deref(), &events)?;
    check_logs(expected, calls.iter().flat_map(|call| &call.logs))
}

fn check_outcome(expected_outcome: &ExpectedOutcome, call: &Call) -> CheckResult {
    let is_match = match (expected_outcome, &call.outcome) {
        (ExpectedOutcome::Reply(expected), Outcome::Reply(actual))
        | (ExpectedOutcome::Rejected(expected), Outcome::Rejection(actual)) => expected == actual,
        (ExpectedOutcome::Result(expected), Outcome::Reply(actual)) => typed::has_result(actual, expected),
        (ExpectedOutcome::Code(expected), Outcome::Rejection(actual)) => typed::has_code(actual, expected),
        (ExpectedOutcome::Trapped(text), Outcome::Trapped(trap)) => {
            trap.to_string().contains(text) || call.logs.iter().any(|line| line.message.contains(text))
        }
        _ => false,
    };
    if is_match {
        return Ok(());
    }
    let expected = match expected_outcome {
        ExpectedOutcome::Reply(bytes) => format!("the reply {}", DisplayBytes(bytes)),
        ExpectedOutcome::Rejected(bytes) => format!("the rejection {}", DisplayBytes(bytes)),
        ExpectedOutcome::Result(value) => {
            format!("the result {}", DisplayBytes(value.to_string().as_bytes()))
        }
        ExpectedOutcome::Code(code) => format!("a rejection with the code {code:?}"),
        ExpectedOutcome::Trapped(text) => format!("a trap containing {text:?}"),
    };
    Err(format!("expected {expected}, found {}{}", describe_outcome(&call.outcome), format_logs(&call.logs)))
}

pub(crate) fn describe_outcome(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Reply(bytes) => format!("the reply {}", DisplayBytes(bytes)),
        Outcome::Rejection(bytes) => format!("the rejection {}", DisplayBytes(bytes)),
        Outcome::Trapped(trap) => format!("a trap ({trap})"),
        Outcome::Frozen => "no reply (the group is frozen)".to_owned(),
        Outcome::Message(receipt) => format!("no reply ({receipt:?})"),
        Outcome::Retention(result) => format!("no reply ({result:?})"),
        Outcome::Range(refusal) => format!("no reply ({refusal})"),
        Outcome::Full => "no reply (the group is full)".to_owned(),
        Outcome::Session(_) => "no reply (a session outcome)".to_owned(),
    }
}

/// Formats log lines for a failure message. They usually contain a panic's message.
pub(crate) fn format_logs(logs: &[LogLine]) -> String {
    logs.iter().fold(String::new(), |mut text, line| {
        // Writing to a string cannot fail.
        let _ = write!(text, "\n    {line}");
        text
    })
}

fn check_logs<'a>(expected: &Expected, logs: impl Iterator<Item = &'a LogLine>) -> CheckResult {
    let expected_lines: Option<Vec<Bytes>> =
        expected.logs.as_ref().map(|lines| lines.iter().map(|line| line.clone().into()).collect());
    let actual: Vec<Bytes> = logs.map(|line| line.to_string().into()).collect();
    check_list("logs", expected_lines.as_deref(), &actual)
}

fn check_list(verb: &str, expected: Option<&[Bytes]>, actual: &[Bytes]) -> CheckResult {
    let Some(expected) = expected else { return Ok(()) };
    if expected == actual {
        return Ok(());
    }
    let list = |items: &[Bytes]| {
        let items: Vec<String> = items.iter().map(|bytes| DisplayBytes(bytes).to_string()).collect();
        if items.is_empty() { "nothing".to_owned() } else { items.join(", ") }
    };
    Err(format!("expected that the plugin {verb} {}, found {}", list(expected), list(actual)))
}

pub(crate) fn describe_step(step: &Step) -> String {
    match step {
        Step::Apply(commands) => match commands.as_slice() {
            [command] => format!("apply {}", DisplayBytes(command)),
            commands => format!("an entry of {} commands", commands.len()),
        },
        Step::Query(request) => format!("query {}", DisplayBytes(request)),
        Step::AdvanceTime(milliseconds) => format!("advance time by {milliseconds} ms"),
        Step::Caller(caller) => format!("call as {:?}", caller.name()),
        Step::Lifecycle(event) => format!("tell {event:?}"),
        Step::Checkpoint => "checkpoint".into(),
        Step::Restart => "restart".into(),
        Step::Load { state, .. } => format!("load {}", DisplayBytes(state)),
        Step::Migrate { state: PreviousState::Saved(saved), from, .. } => {
            format!("migrate {} from version {from}", DisplayBytes(saved))
        }
        Step::Migrate { state: PreviousState::Pairs(pairs), from, .. } => {
            format!("migrate a store of {} pairs from version {from}", pairs.len())
        }
    }
}

#[cfg(test)]
mod tests;
