//! Runs the cases of a script, and compares each step's results with the expected ones.

use crate::data::Shown;
use crate::replica::{ScriptReplica, TIME_MS};
use crate::script::Answer;
use crate::{Case, CaseFailure, Expected, FormerState, Script, Step, StepLog, typed};
use bytes::Bytes;
use quorate_replica::in_memory::{MemoryStore, group};
use quorate_replica::ports::{
    AppliedPoint, Call, CallFailure, EmptyView, GroupLimits, HostFault, LogLine, Outcome, Plugin, StateStore,
};
use quorate_replica::{CheckpointResult, Configuration, Overlay, ReplicaFault};
use quorate_types::{Caller, MachineKind, PluginDigest, Position};
use std::fmt::Write as _;
use std::io::Cursor;
use std::sync::Arc;

/// The plugin that a script runs against, with its group's settings.
#[derive(Clone)]
pub struct Subject {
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
pub fn run(subject: &Subject, script: &Script) -> Result<Summary, Vec<CaseFailure>> {
    run_and_log(subject, script, &mut |_| {})
}

/// Runs all cases. After each step in which the plugin printed or logged something, passes the lines to
/// `on_log`, even if the step failed.
///
/// # Errors
/// As [`run`].
pub fn run_and_log(
    subject: &Subject,
    script: &Script,
    tell: &mut dyn FnMut(StepLog),
) -> Result<Summary, Vec<CaseFailure>> {
    let mut summary = Summary { cases: script.cases.len(), ..Summary::default() };
    let mut failures = Vec::new();
    for case in &script.cases {
        summary.steps += case.steps.len();
        match follow(subject, case, tell) {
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
pub fn run_case(subject: &Subject, case: &Case) -> Result<u64, CaseFailure> {
    follow(subject, case, &mut |_| {})
}

fn follow(subject: &Subject, case: &Case, tell: &mut dyn FnMut(StepLog)) -> Result<u64, CaseFailure> {
    let host = |fault| CaseFailure::Host { case: case.name.clone(), fault };
    let Subject { plugin, digest, limits } = subject;
    let replica = ScriptReplica::new(plugin.clone(), *digest, limits.clone()).map_err(host)?;
    let fuel = follow_on(replica, subject, case, tell)?;
    if plugin.kind() == MachineKind::Memory {
        // Run the case again with checkpoints. The final restart replays the commands, so it cannot detect
        // state that `save` omits.
        let replica =
            ScriptReplica::with_checkpoints(plugin.clone(), *digest, limits.clone()).map_err(host)?;
        follow_on(replica, subject, case, &mut |_| {}).map_err(CaseFailure::after_checkpoints)?;
    }
    Ok(fuel)
}

fn follow_on(
    mut replica: ScriptReplica,
    subject: &Subject,
    case: &Case,
    tell: &mut dyn FnMut(StepLog),
) -> Result<u64, CaseFailure> {
    let mut tell_lines = |step, action, lines: Vec<LogLine>| {
        if !lines.is_empty() {
            tell(StepLog { case: case.name.clone(), step, action, lines });
        }
    };
    let host = |fault| CaseFailure::Host { case: case.name.clone(), fault };
    let mut seen = Seen::default();
    for (place, (step, expected)) in case.steps.iter().enumerate() {
        replica.set_routing_key(case.keys.get(&place).cloned());
        let done = perform(subject, &mut replica, step, expected, &mut seen);
        // The `load` lines come first, because an instance that trapped is recreated from the saved state
        // before the step runs.
        let mut lines = replica.take_logs();
        lines.append(&mut seen.lines);
        tell_lines(Some(place + 1), action(step), lines);
        done.map_err(host)?.map_err(|why| CaseFailure::Differs {
            case: case.name.clone(),
            step: place + 1,
            action: action(step),
            why,
        })?;
    }
    let is_same = replica.restart();
    tell_lines(None, action(&Step::Restart), replica.take_logs());
    if is_same.map_err(host)? {
        Ok(seen.fuel)
    } else {
        Err(CaseFailure::NotTheSameAgain { case: case.name.clone() })
    }
}

type Done = Result<(), String>;

/// The fuel and log lines that steps produce, collected for reporting.
#[derive(Default)]
struct Seen {
    /// The fuel consumed by all commands and timers of the case.
    fuel: u64,
    /// The lines that the plugin logged in the latest step.
    lines: Vec<LogLine>,
}

impl Seen {
    /// Adds the fuel and log lines of an entry's calls.
    fn add(&mut self, calls: &[Call]) {
        for call in calls {
            self.fuel = self.fuel.saturating_add(call.fuel);
            self.lines.extend_from_slice(&call.logs);
        }
    }
}

fn perform(
    subject: &Subject,
    replica: &mut ScriptReplica,
    step: &Step,
    expected: &Expected,
    seen: &mut Seen,
) -> Result<Done, ReplicaFault> {
    Ok(match step {
        Step::Apply(commands) => {
            let calls = replica.entry(commands.clone())?;
            seen.add(&calls);
            compare(expected, &calls)
        }
        Step::Pass(milliseconds) => {
            let calls = replica.pass(*milliseconds)?;
            seen.add(&calls);
            compare(expected, &calls)
        }
        Step::Query(request) => {
            let call = replica.query(request)?;
            seen.lines.extend_from_slice(&call.logs);
            compare(expected, &[call])
        }
        Step::Caller(caller) => {
            replica.set_caller(Some(caller.clone()));
            Ok(())
        }
        Step::Tell(event) => {
            let callback = replica.tell(event)?;
            seen.lines.extend_from_slice(&callback.logs);
            match &callback.failure {
                Some(trap) => Err(format!("the callback trapped: {trap}{}", logged(&callback.logs))),
                None => compare_logs(expected, callback.logs.iter()).and_then(|()| {
                    compare_list("proposes", expected.proposals.as_deref(), &callback.proposals)
                }),
            }
        }
        Step::Checkpoint => match replica.checkpoint()? {
            Some(CheckpointResult::Failed(failure)) => {
                Err(format!("failed to save or load the state: {failure}"))
            }
            Some(CheckpointResult::Taken(_)) => {
                let saved = replica.saved().unwrap_or_default();
                match &expected.saved {
                    // The snapshot starts with the host's own data, so compare only its end.
                    Some(wanted) if !saved.ends_with(wanted) => {
                        Err(format!("expected the saved state {}, found {}", Shown(wanted), Shown(&saved)))
                    }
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
            let call = load(subject, state, query.as_ref(), replica.caller(), &mut seen.lines)
                .map_err(|fault| ReplicaFault::Host { operation: "loading a state", fault })?;
            seen.lines.extend_from_slice(&call.logs);
            compare(expected, &[call])
        }
        Step::Migrate { state, from, query } => {
            let call = migrate(subject, state, *from, query.as_ref(), replica.caller(), &mut seen.lines)
                .map_err(|fault| ReplicaFault::Host { operation: "migrating a state", fault })?;
            seen.lines.extend_from_slice(&call.logs);
            compare(expected, &[call])
        }
    })
}

/// Migrates the state of another version in a fresh instance, and then runs `query`, if any. A refused
/// migration counts as a rejection. Appends the migration's log lines to `lines`.
fn migrate(
    subject: &Subject,
    state: &FormerState,
    from: u32,
    query: Option<&Bytes>,
    caller: Option<&Caller>,
    lines: &mut Vec<LogLine>,
) -> Result<Call, HostFault> {
    if !subject.plugin.migrates() {
        return Ok(Call::from_outcome(Outcome::Rejection("the plugin does not export `upgrade`".into())));
    }
    let mut instance = subject.plugin.start(&group(), &subject.limits)?;
    let at = Position { index: 1, ordinal: 0, time_ms: TIME_MS };
    let store = MemoryStore::default();
    let migrated = match state {
        FormerState::Saved(saved) => {
            let migrated = instance.migrate_memory(at, from, Box::new(Cursor::new(saved.clone())));
            lines.append(&mut instance.take_logs());
            migrated?
        }
        FormerState::Pairs(pairs) => {
            let point = AppliedPoint::initial(Configuration::default());
            let mut loader = store.begin_load()?;
            loader.put(pairs.clone().into_iter().collect())?;
            loader.finish(&point)?;
            let overlay = Overlay::for_migration(store.view()?, &subject.limits);
            let migrated = instance.migrate_store(at, from, overlay);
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
    answered(migrated, query, |request| instance.query(at, request, store.view()?))
}

/// Loads `state` in a fresh instance, and then runs `query`, if any. A refused state counts as a rejection.
/// Appends the lines logged during the load to `lines`.
fn load(
    subject: &Subject,
    state: &Bytes,
    query: Option<&Bytes>,
    caller: Option<&Caller>,
    lines: &mut Vec<LogLine>,
) -> Result<Call, HostFault> {
    let mut instance = subject.plugin.start(&group(), &subject.limits)?;
    let at = Position { index: 1, ordinal: 0, time_ms: TIME_MS };
    let loaded = instance.load(at, Box::new(Cursor::new(state.clone())));
    lines.append(&mut instance.take_logs());
    instance.set_caller(caller);
    answered(loaded?, query, |request| instance.query(at, request, Arc::new(EmptyView)))
}

fn answered(
    taken_over: Result<(), CallFailure>,
    query: Option<&Bytes>,
    ask: impl FnOnce(&Bytes) -> Result<Call, HostFault>,
) -> Result<Call, HostFault> {
    match (taken_over, query) {
        (Ok(()), Some(request)) => ask(request),
        (Ok(()), None) => Ok(Call::from_outcome(Outcome::Reply(Bytes::new()))),
        (Err(CallFailure::Refused(why)), _) => Ok(Call::from_outcome(Outcome::Rejection(why.into()))),
        (Err(CallFailure::Trapped(trap)), _) => Ok(Call::from_outcome(Outcome::Trapped(trap))),
    }
}

fn compare(expected: &Expected, calls: &[Call]) -> Done {
    if let Some(answers) = &expected.answers {
        if answers.len() != calls.len() {
            return Err(format!("expected {} answers, found {}", answers.len(), calls.len()));
        }
        for (place, (answer, call)) in answers.iter().zip(calls).enumerate() {
            let of = if calls.len() == 1 { String::new() } else { format!("call {}: ", place + 1) };
            compare_answer(answer, call).map_err(|why| format!("{of}{why}"))?;
        }
    } else if let Some(call) = calls.iter().find(|call| matches!(call.outcome, Outcome::Trapped(_))) {
        // A trap fails the step unless the script explicitly expects it.
        return Err(format!("found {}{}", shown(&call.outcome), logged(&call.logs)));
    }
    let events: Vec<Bytes> = calls
        .iter()
        .flat_map(|call| &call.events)
        .map(|event| [event.topic.as_bytes(), b" ", &event.payload].concat().into())
        .collect();
    compare_list("emits", expected.events.as_deref(), &events)?;
    compare_logs(expected, calls.iter().flat_map(|call| &call.logs))
}

fn compare_answer(answer: &Answer, call: &Call) -> Done {
    let same = match (answer, &call.outcome) {
        (Answer::Reply(wanted), Outcome::Reply(found))
        | (Answer::Rejected(wanted), Outcome::Rejection(found)) => wanted == found,
        (Answer::Result(wanted), Outcome::Reply(found)) => typed::has_result(found, wanted),
        (Answer::Code(wanted), Outcome::Rejection(found)) => typed::has_code(found, wanted),
        (Answer::Trapped(words), Outcome::Trapped(trap)) => {
            trap.to_string().contains(words) || call.logs.iter().any(|line| line.message.contains(words))
        }
        _ => false,
    };
    if same {
        return Ok(());
    }
    let wanted = match answer {
        Answer::Reply(bytes) => format!("the reply {}", Shown(bytes)),
        Answer::Rejected(bytes) => format!("the rejection {}", Shown(bytes)),
        Answer::Result(value) => format!("the result {}", Shown(value.to_string().as_bytes())),
        Answer::Code(code) => format!("a rejection with the code {code:?}"),
        Answer::Trapped(words) => format!("a trap containing {words:?}"),
    };
    Err(format!("expected {wanted}, found {}{}", shown(&call.outcome), logged(&call.logs)))
}

pub(crate) fn shown(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Reply(bytes) => format!("the reply {}", Shown(bytes)),
        Outcome::Rejection(bytes) => format!("the rejection {}", Shown(bytes)),
        Outcome::Trapped(trap) => format!("a trap ({trap})"),
        Outcome::Frozen => "no reply (the group is frozen)".to_owned(),
        Outcome::Retention(answer) => format!("no reply ({answer:?})"),
        Outcome::Range(refusal) => format!("no reply ({refusal})"),
        Outcome::Full => "no reply (the group is full)".to_owned(),
        Outcome::Session(_) => "no reply (a session outcome)".to_owned(),
    }
}

/// Formats log lines for a failure message. They usually contain a panic's message.
pub(crate) fn logged(logs: &[LogLine]) -> String {
    logs.iter().fold(String::new(), |mut text, line| {
        // Writing to a string cannot fail.
        let _ = write!(text, "\n    {line}");
        text
    })
}

fn compare_logs<'a>(expected: &Expected, logs: impl Iterator<Item = &'a LogLine>) -> Done {
    let wanted: Option<Vec<Bytes>> =
        expected.logs.as_ref().map(|lines| lines.iter().map(|line| line.clone().into()).collect());
    let found: Vec<Bytes> = logs.map(|line| line.to_string().into()).collect();
    compare_list("logs", wanted.as_deref(), &found)
}

fn compare_list(verb: &str, wanted: Option<&[Bytes]>, found: &[Bytes]) -> Done {
    let Some(wanted) = wanted else { return Ok(()) };
    if wanted == found {
        return Ok(());
    }
    let list = |all: &[Bytes]| {
        let all: Vec<String> = all.iter().map(|bytes| Shown(bytes).to_string()).collect();
        if all.is_empty() { "nothing".to_owned() } else { all.join(", ") }
    };
    Err(format!("expected that the plugin {verb} {}, found {}", list(wanted), list(found)))
}

pub(crate) fn action(step: &Step) -> String {
    match step {
        Step::Apply(commands) => match commands.as_slice() {
            [command] => format!("apply {}", Shown(command)),
            commands => format!("an entry of {} commands", commands.len()),
        },
        Step::Query(request) => format!("query {}", Shown(request)),
        Step::Pass(milliseconds) => format!("advance time by {milliseconds} ms"),
        Step::Caller(caller) => format!("call as {:?}", caller.name()),
        Step::Tell(event) => format!("tell {event:?}"),
        Step::Checkpoint => "checkpoint".into(),
        Step::Restart => "restart".into(),
        Step::Load { state, .. } => format!("load {}", Shown(state)),
        Step::Migrate { state: FormerState::Saved(saved), from, .. } => {
            format!("migrate {} from version {from}", Shown(saved))
        }
        Step::Migrate { state: FormerState::Pairs(pairs), from, .. } => {
            format!("migrate a store of {} pairs from version {from}", pairs.len())
        }
    }
}

#[cfg(test)]
mod tests;
