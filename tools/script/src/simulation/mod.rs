//! Searches for an application's bugs, with scripts that are generated from seeds.
//!
//! A step is generated as the table that a script would contain, and goes through the script's parser and runner. A
//! saved failure therefore behaves in `quorate plugin test` as it did here.

mod calls;
mod choose;
mod config;
mod facts;
mod format;
mod generator;
mod moments;
mod numbers;
mod report;
mod run;
mod search;
mod shrink;
#[cfg(test)]
mod tests;
mod texts;
mod trace;
mod values;
mod workload;

pub use config::Config;
pub use report::{Counterexample, Report};
pub use search::Progress;
pub use trace::{TraceRow, TraceStep};

use crate::scenario::{OK, StepError};
use crate::script::{CHECKER_GROUP, ScriptFile};
use crate::{PluginPath, PluginUnderTest, Script, ScriptError};
use choose::Choose;
use quorate_replica::{ReplicaFault, ports::GroupLimits};
use quorate_types::Partitioning;
use run::Run;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use workload::Workload;

/// The checker's fuel, as a multiple of a query's default. Its arguments can be whole tables.
const CHECKER_FUEL_FACTOR: u64 = 25;

/// The groups and plugins to simulate. Paths only identify plugins, and are copied into the saved script.
#[derive(Clone, Debug, Default)]
pub struct Application {
    pub tenant: String,
    /// The groups by name, without the tenant.
    pub groups: BTreeMap<String, Group>,
    pub checker: Option<PluginPath>,
    /// All plugins that the other fields name.
    pub plugins: BTreeMap<PluginPath, PluginUnderTest>,
}

/// A group of an [`Application`].
#[derive(Clone, Debug)]
pub struct Group {
    pub plugin: PluginPath,
    /// The plugin from which the group upgrades in half of the seeds.
    pub previous: Option<PluginPath>,
    /// `None` for an unsharded group.
    pub partitioning: Option<Partitioning>,
    /// The limits that differ from the plugin's defaults.
    pub limits: BTreeMap<&'static str, u64>,
}

/// The reason why a simulation could not run. A bug that it finds is a [`Counterexample`] instead.
#[derive(Debug, thiserror::Error)]
pub enum SimulationError {
    /// The configuration is malformed.
    #[error("{0}")]
    Syntax(#[from] toml::de::Error),
    /// A part of the configuration is out of range, or does not fit the application.
    #[error("{part}: {reason}")]
    Invalid { part: String, reason: String },
    /// The groups or invariants do not form a valid script.
    #[error(transparent)]
    Script(#[from] ScriptError),
    #[error("no group runs a typed plugin, so no calls can be generated")]
    Untyped,
    #[error("seed {0} failed, but passed when it was repeated")]
    Unrepeatable(u64),
    #[error("the host failed: {0}")]
    Host(#[from] ReplicaFault),
}

impl SimulationError {
    fn invalid(part: &str, reason: String) -> Self {
        Self::Invalid { part: part.to_owned(), reason }
    }
}

/// An application with a configuration that fits it.
pub struct Simulation {
    application: Application,
    config: Config,
    /// The groups with their current plugins, the endpoints and the invariants. It has no cases.
    script: Script,
    workload: Workload,
}

impl Simulation {
    /// Checks the configuration against the plugins' descriptions, and tries the setup.
    ///
    /// # Errors
    /// Fails if the configuration names something that does not exist, if the setup fails, or on a host fault.
    pub fn new(application: Application, config: Config) -> Result<Self, SimulationError> {
        if application.checker.is_some() && application.groups.contains_key(CHECKER_GROUP) {
            let reason = format!("the application already has a group named {CHECKER_GROUP}");
            return Err(SimulationError::invalid("checker", reason));
        }
        if application.checker.is_some() && config.invariant.is_empty() {
            return Err(SimulationError::invalid("checker", "no [[invariant]] uses it".into()));
        }
        // A path that is not UTF-8 cannot be written in a script.
        let invalid = |error: serde_json::Error| SimulationError::invalid("application", error.to_string());
        serde_json::to_value(Vec::from_iter(application.plugins.keys())).map_err(invalid)?;
        let mut script =
            ScriptFile::deserialize(header(&application, &config, &[])).map_err(invalid)?.into_script()?;
        script.plugins.clone_from(&application.plugins);
        let workload = Workload::new(&application, &config, &script)?;
        let simulation = Self { application, config, script, workload };
        simulation.try_setup(&[], "setup")?;
        simulation.try_setup(&simulation.upgrades(), "setup of the previous version")?;
        simulation.try_invariants_and_callers()?;
        Ok(simulation)
    }

    fn try_setup(&self, upgrades: &[Value], part: &str) -> Result<(), SimulationError> {
        let mut run = Run::new(self, upgrades)?;
        for (index, step) in self.config.setup_steps().enumerate() {
            let part = format!("{part}, step {}", index + 1);
            run.step_of(&part, step.clone())?;
            if let Some(violation) = run.violation.take() {
                return Err(SimulationError::invalid(&part, violation.message));
            }
            if step.get("call").is_some()
                && let Some(call) = run.observations[index].iter().find(|call| call.outcome != OK)
            {
                return Err(SimulationError::invalid(
                    &part,
                    format!("{} gave {}", call.subject, call.outcome),
                ));
            }
        }
        Ok(())
    }

    fn try_invariants_and_callers(&self) -> Result<(), SimulationError> {
        let mut run = Run::new(self, &[])?;
        for invariant in &self.script.invariants {
            run.scenario.invariant_request(invariant).map_err(|error| match error {
                StepError::Violation(violation) => {
                    SimulationError::invalid("[[invariant]]", violation.message)
                }
                StepError::Host(fault) => fault.into(),
            })?;
        }
        for user in self.config.users() {
            run.step_of("users", json!({"group": run.scenario.name(0), "user": user, "entry": []}))?;
        }
        self.config.callers.iter().try_for_each(|caller| run.step_of("callers", json!({"caller": caller.0})))
    }

    /// Returns the steps that upgrade all groups which have a previous version.
    fn upgrades(&self) -> Vec<Value> {
        let groups = self.application.groups.iter().filter(|(_, group)| group.previous.is_some());
        groups.map(|(name, group)| json!({"group": name, "upgrade": group.plugin})).collect()
    }
}

impl Group {
    /// A group starts on its previous version only if a step upgrades it. Shrinking can thus remove an upgrade like
    /// any other step.
    fn initial_plugin(&self, name: &str, steps: &[Value]) -> &PluginPath {
        let is_upgraded = steps.iter().any(|step| is_upgrade(step) && step["group"] == name);
        self.previous.as_ref().filter(|_| is_upgraded).unwrap_or(&self.plugin)
    }
}

fn is_upgrade(step: &Value) -> bool {
    step.get("upgrade").is_some()
}

/// Returns the script for `steps`, without its case.
fn header(application: &Application, config: &Config, steps: &[Value]) -> Value {
    let mut groups = json!({});
    for (name, group) in &application.groups {
        groups[name] = json!(group.initial_plugin(name, steps));
        if let Some(partitioning) = group.partitioning {
            groups[name]["sharding"] = partitioning.to_string().into();
        }
        if !group.limits.is_empty() {
            groups[name]["limits"] = json!(group.limits);
        }
    }
    if let Some(checker) = &application.checker {
        groups[CHECKER_GROUP] = json!(checker);
        groups[CHECKER_GROUP]["limits"]["fuel_per_query"] =
            json!(CHECKER_FUEL_FACTOR * GroupLimits::default().fuel_per_query);
    }
    let endpoints: BTreeMap<_, _> = config.endpoints.iter().map(|(name, table)| (name, &table.0)).collect();
    let invariants: Vec<_> = config.invariant.iter().map(|table| &table.0).collect();
    json!({"tenant": application.tenant, "groups": groups, "endpoints": endpoints, "invariant": invariants})
}
