//! Runs the cases of a script, and compares each step's results with the expected ones.

mod states;

use crate::checks::{
    CheckResult, check_calls, check_effects, check_list, check_logs, check_outcomes, format_logs,
};
use crate::data::DisplayBytes;
use crate::scenario::{Scenario, StepError};
use crate::{
    Case, CaseFailure, Expected, GroupSetup, MessageError, PreviousState, Script, ScriptGroups, Step,
    StepLog, Violation, ViolationKind,
};
use bytes::Bytes;
use quorate_replica::ports::{Call, CallFailure, GroupLimits, LogLine, Plugin};
use quorate_replica::{CheckpointResult, ReplicaFault};
use quorate_types::{Caller, MachineKind, PluginDigest};
use states::{load, migrate};
use std::{fmt, slice, sync::Arc};

/// The plugin that a script runs against, with its group's settings.
#[derive(Clone)]
pub struct PluginUnderTest {
    pub plugin: Arc<dyn Plugin>,
    /// The hash that identifies the plugin.
    pub digest: PluginDigest,
    /// The limits of the plugin's group.
    pub limits: GroupLimits,
}

impl fmt::Debug for PluginUnderTest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("PluginUnderTest").field("digest", &self.digest).finish_non_exhaustive()
    }
}

/// The totals of a script that passed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The number of cases.
    pub cases: usize,
    /// The number of steps in all cases.
    pub steps: usize,
    /// The fuel consumed by all commands, timers and messages.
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
        match run_case(subject, script, case, on_log) {
            Ok(fuel) => summary.fuel = summary.fuel.saturating_add(fuel),
            Err(failure) => failures.push(failure),
        }
    }
    if failures.is_empty() { Ok(summary) } else { Err(failures) }
}

/// Runs one case, and returns the fuel that it consumed.
fn run_case(
    subject: &PluginUnderTest,
    script: &Script,
    case: &Case,
    on_log: &mut dyn FnMut(StepLog),
) -> Result<u64, CaseFailure> {
    let mut setups =
        script.setups(subject).map_err(|fault| CaseFailure::Host { case: case.name.clone(), fault })?;
    let fuel = run_steps(subject, script, &setups, case, on_log)?;
    // Run the case again with checkpoints. The final restart replays the commands, so it cannot detect state that
    // `save` omits.
    for setup in &mut setups {
        setup.takes_checkpoints = setup.subject.plugin.kind() == MachineKind::Memory;
    }
    if setups.iter().any(|setup| setup.takes_checkpoints) {
        run_steps(subject, script, &setups, case, &mut |_| {}).map_err(CaseFailure::after_checkpoints)?;
    }
    Ok(fuel)
}

fn run_steps(
    subject: &PluginUnderTest,
    script: &Script,
    setups: &[GroupSetup],
    case: &Case,
    on_log: &mut dyn FnMut(StepLog),
) -> Result<u64, CaseFailure> {
    let mut report_lines = |step, action, lines: Vec<LogLine>| {
        if !lines.is_empty() {
            on_log(StepLog { case: case.name.clone(), step, action, lines });
        }
    };
    let host_failure = |fault| CaseFailure::Host { case: case.name.clone(), fault };
    let mut scenario = Scenario::new(script, subject, setups).map_err(host_failure)?;
    for (index, (step, expected)) in case.steps.iter().enumerate() {
        let group = case.groups.get(&index).copied().unwrap_or_default();
        scenario.user = case.users.get(&index).cloned();
        let result = run_step(&mut scenario, group, case.routing_keys.get(&index), step, expected);
        // The `load` lines come first, because an instance that trapped is recreated from the saved state
        // before the step runs.
        let mut lines: Vec<_> = scenario.groups.replicas().flat_map(|replica| replica.take_logs()).collect();
        lines.append(&mut scenario.output.lines);
        let action = describe_step(setups, case, index);
        report_lines(Some(index + 1), action.clone(), lines);
        result.map_err(|error| match error {
            StepError::Host(fault) => host_failure(fault),
            StepError::Violation(Violation { message: reason, .. }) => {
                CaseFailure::StepMismatch { case: case.name.clone(), step: index + 1, action, reason }
            }
        })?;
        if let Some(failure) =
            scenario.groups.replicas().find_map(|replica| replica.checkpoint_failure.take())
        {
            let (action, reason) =
                (describe_step(setups, case, index), describe_checkpoint_failure(&failure));
            return Err(CaseFailure::StepMismatch {
                case: case.name.clone(),
                step: index + 1,
                action,
                reason,
            });
        }
    }
    for replica in scenario.groups.replicas() {
        let is_state_equal = replica.restart();
        report_lines(None, describe_action(&Step::Restart), replica.take_logs());
        if !is_state_equal.map_err(host_failure)? {
            return Err(CaseFailure::ReplayDiverged { case: case.name.clone() });
        }
    }
    Ok(scenario.output.fuel)
}

/// The fuel and log lines that steps produce, collected for reporting.
#[derive(Default)]
pub(crate) struct StepOutput {
    /// The fuel consumed by all commands, timers and messages of the case.
    fuel: u64,
    /// The lines that the plugin logged in the latest step.
    pub(crate) lines: Vec<LogLine>,
}

impl StepOutput {
    /// Adds the fuel and log lines of an entry's calls.
    pub(crate) fn add(&mut self, calls: &[Call]) {
        for call in calls {
            self.fuel = self.fuel.saturating_add(call.fuel);
            self.lines.extend_from_slice(&call.logs);
        }
    }
}

/// Runs a step, and checks its assertions. Scripts and simulations both run all their steps here.
pub(crate) fn run_step(
    scenario: &mut Scenario<'_>,
    group: usize,
    key: Option<&Bytes>,
    step: &Step,
    expected: &Expected,
) -> Result<(), StepError> {
    perform(scenario, group, key, step, expected)?
        .map_err(|reason| ViolationKind::Step.error(scenario.name(group), reason))
}

fn perform(
    scenario: &mut Scenario<'_>,
    group: usize,
    key: Option<&Bytes>,
    step: &Step,
    expected: &Expected,
) -> Result<CheckResult, StepError> {
    scenario.collect_events();
    let Scenario { groups, output, .. } = scenario;
    let setup = &groups.setup(group).clone();
    let replica = groups.owner(group, &[]);
    Ok(match step {
        Step::Action(action) => check_calls(expected, &scenario.act(group, action, expected)?),
        Step::Apply(commands) => check_calls(expected, &scenario.apply(group, commands, key)?),
        Step::Query(request) => check_calls(expected, &[scenario.query(group, request, key)?]),
        Step::AdvanceTime(milliseconds) => {
            let calls = groups.advance_time(*milliseconds)?;
            output.add(&calls);
            check_calls(expected, &calls)
        }
        Step::Answer { message, outcome } => {
            let message = groups.find_message(group, message)?;
            let call = groups.answer(&message, outcome)?;
            output.add(call.as_slice());
            if expected.outcomes.is_none() {
                groups.check_answered(&message, call.as_ref())?;
            }
            check_calls(expected, call.as_slice())
        }
        Step::Deliver => deliver_all(groups, expected, output)?,
        Step::Caller(caller) => {
            scenario.caller = Some(caller.clone());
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
            Some(CheckpointResult::Failed(failure)) => Err(describe_checkpoint_failure(&failure)),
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
            let mut ranges = groups.group(group).ranges().iter_mut();
            if ranges.try_fold(true, |all, range| range.restart().map(|is_equal| all && is_equal))? {
                Ok(())
            } else {
                Err("the replica reached a different state after the restart".into())
            }
        }
        Step::Load { state, query } => {
            let call = load(setup, state, query.as_ref(), scenario.caller.as_ref(), &mut output.lines)
                .map_err(|fault| ReplicaFault::Host { operation: "loading a state", fault })?;
            output.lines.extend_from_slice(&call.logs);
            check_calls(expected, &[call])
        }
        Step::Migrate { state, from, query } => {
            let call =
                migrate(setup, state, *from, query.as_ref(), scenario.caller.as_ref(), &mut output.lines)
                    .map_err(|fault| ReplicaFault::Host { operation: "migrating a state", fault })?;
            output.lines.extend_from_slice(&call.logs);
            check_calls(expected, &[call])
        }
    })
}

pub(crate) fn describe_checkpoint_failure(failure: &CallFailure) -> String {
    format!("failed to save or load the state: {failure}")
}

/// Delivers and answers messages, oldest first. The expected outcomes are those at the receivers.
fn deliver_all(
    groups: &mut ScriptGroups,
    expected: &Expected,
    output: &mut StepOutput,
) -> Result<CheckResult, MessageError> {
    let (mut deliveries, mut calls) = (Vec::new(), Vec::new());
    while let Some(message) = groups.next_message(deliveries.len())? {
        let (delivery, outcome) = groups.deliver(&message)?;
        output.add(slice::from_ref(&delivery));
        if expected.outcomes.is_none()
            && let Err(trap) = check_outcomes(expected, slice::from_ref(&delivery))
        {
            return Ok(Err(format!("delivering {}: {trap}", groups.describe(&message))));
        }
        let answer = groups.answer(&message, &outcome)?;
        output.add(answer.as_slice());
        groups.check_answered(&message, answer.as_ref())?;
        calls.push(delivery.clone());
        calls.extend(answer);
        deliveries.push(delivery);
    }
    Ok(check_outcomes(expected, &deliveries).and_then(|()| check_effects(expected, &calls)))
}

/// Describes the step at `index`, with its group if there are several.
pub(crate) fn describe_step(setups: &[GroupSetup], case: &Case, index: usize) -> String {
    let user = case.users.get(&index).map(Caller::name).map(|name| format!(" as {name:?}"));
    let action = describe_action(&case.steps[index].0) + &user.unwrap_or_default();
    match case.groups.get(&index) {
        Some(&group) if setups.len() > 1 => format!("{action} in {}", setups[group].info.name.name()),
        _ => action,
    }
}

fn describe_action(step: &Step) -> String {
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
        Step::Answer { outcome, .. } => format!("answer {}", outcome.kind().name()),
        Step::Deliver => "deliver".into(),
        Step::Action(action) => action.to_string(),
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
