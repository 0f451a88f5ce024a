//! Runs a list of steps until one fails, and records what each did.

use super::{Simulation, SimulationError, is_upgrade};
use crate::scenario::{OK, Observation, Scenario, StepError};
use crate::script::{ParsedStep, StepTable};
use crate::{Violation, runner::run_step};
use serde::Deserialize;
use serde_json::Value;
use std::{mem, slice};

pub(super) struct Run<'a> {
    simulation: &'a Simulation,
    pub(super) scenario: Scenario<'a>,
    /// The steps that ran. The upgrades that had not happened follow them, because they select the initial plugins.
    pub(super) steps: Vec<Value>,
    /// The calls of each step that ran.
    pub(super) observations: Vec<Vec<Observation>>,
    /// The log time that each of them took, in milliseconds.
    pub(super) durations_ms: Vec<u64>,
    pub(super) violation: Option<Violation>,
}

impl<'a> Run<'a> {
    /// Creates the groups. Those that one of `steps` upgrades get their previous plugin.
    pub(super) fn new(simulation: &'a Simulation, steps: &[Value]) -> Result<Self, SimulationError> {
        let Simulation { application, script, .. } = simulation;
        // Every group names its plugin, so any plugin can stand for the one under test.
        let subject = script.plugins.values().next().ok_or(SimulationError::Untyped)?;
        let mut setups = Vec::new();
        for declared in &script.groups {
            let name = declared.info.name.name();
            let initial = application.groups.get(name).map(|group| group.initial_plugin(name, steps));
            setups.push(declared.setup(script.plugin(
                declared,
                initial.or(declared.plugin.as_ref()),
                subject,
            )?));
        }
        let scenario = Scenario::new(script, subject, &setups)?;
        Ok(Self {
            simulation,
            scenario,
            steps: Vec::new(),
            observations: Vec::new(),
            durations_ms: Vec::new(),
            violation: None,
        })
    }

    /// Runs the setup, and then `steps`.
    pub(super) fn replay(simulation: &'a Simulation, steps: &[Value]) -> Result<Self, SimulationError> {
        let mut run = Self::new(simulation, steps)?;
        simulation.config.setup_steps().chain(steps).try_for_each(|step| run.step(step.clone()))?;
        Ok(run)
    }

    /// Runs a step, unless an earlier one has failed.
    pub(super) fn step(&mut self, table: Value) -> Result<(), SimulationError> {
        self.step_of("a generated step", table)
    }

    /// Like [`step`](Self::step). An error blames this part of the configuration.
    pub(super) fn step_of(&mut self, part: &str, table: Value) -> Result<(), SimulationError> {
        if self.violation.is_some() {
            self.steps.extend(Some(table).filter(is_upgrade));
            return Ok(());
        }
        let ParsedStep { step, expected, group, key, user } = StepTable::deserialize(&table)
            .map_err(|error| error.to_string())
            .and_then(|table| table.parse(&self.simulation.script.groups))
            .map_err(|reason| SimulationError::invalid(part, reason))?;
        self.scenario.user = user;
        let start_ms = self.scenario.groups.time_ms();
        match run_step(&mut self.scenario, group.unwrap_or_default(), key.as_ref(), &step, &expected) {
            Ok(()) => {}
            Err(StepError::Violation(violation)) => self.violation = Some(violation),
            Err(StepError::Host(fault)) => return Err(fault.into()),
        }
        self.scenario.output.lines.clear();
        self.steps.push(table);
        self.durations_ms.push(self.scenario.groups.time_ms().saturating_sub(start_ms));
        self.observations.push(mem::take(&mut self.scenario.observations));
        Ok(())
    }

    /// Returns the steps after the setup.
    pub(super) fn generated_steps(&self) -> &[Value] {
        self.steps.get(self.simulation.config.setup.len()..).unwrap_or_default()
    }

    /// Returns up to `count` generated calls in their order, each as a step of its own.
    pub(super) fn latest_successful_calls(&self, count: usize) -> Vec<Value> {
        let steps = self.steps.iter().zip(&self.observations).skip(self.simulation.config.setup.len());
        // Earlier calls may be forbidden to the current caller, or unknown to the current version.
        let steps = Vec::from_iter(
            steps.rev().take_while(|(step, _)| step.get("caller").is_none() && !is_upgrade(step)),
        );
        let calls = steps.into_iter().rev().filter_map(|(step, observations)| {
            let call = step.get("call")?;
            let calls = call.as_array().map_or(slice::from_ref(call), Vec::as_slice);
            let successful =
                calls.iter().zip(observations).filter(|(_, observation)| observation.outcome == OK);
            Some(successful.map(move |(call, _)| (step, call)))
        });
        let alone = |(step, call): (&Value, &Value)| {
            let mut step = step.clone();
            step["call"] = call.clone();
            step
        };
        let mut latest = Vec::from_iter(calls.flatten().rev().take(count).map(alone));
        latest.reverse();
        latest
    }

    /// Whether the run failed while a group had its previous version, and also fails if no group is upgraded.
    pub(super) fn is_failure_of_previous_version(&self) -> Result<bool, SimulationError> {
        if self.steps.len() == self.observations.len() {
            return Ok(false);
        }
        let mut steps = self.generated_steps().to_vec();
        steps.sort_by_key(is_upgrade);
        Ok(Self::replay(self.simulation, &steps)?.has_failed_before_upgrade())
    }

    /// Whether the run failed before its first upgrade, which no change to the current version could fix.
    pub(super) fn has_failed_before_upgrade(&self) -> bool {
        self.steps.iter().position(is_upgrade).is_some_and(|first| first >= self.observations.len())
    }
}
