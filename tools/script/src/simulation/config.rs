//! Parses `simulation.toml`.

use super::SimulationError;
use crate::script::{Endpoint, InvariantTable, StepTable};
use crate::{PluginPath, typed::Json};
use serde::Deserialize;
use serde_json::Value;
use std::{collections::BTreeMap, ops::RangeInclusive, path::PathBuf};

const CALLS: RangeInclusive<u64> = 1..=10_000;
const CALLS_DEFAULT: u64 = 100;
const USERS_DEFAULT: [&str; 2] = ["ada", "bob"];
const DAY_MS: u64 = 86_400_000;
/// The minimum leaves time for the retries that reveal a stuck call.
const SETTLE_MS: RangeInclusive<u64> = 10_000..=366 * DAY_MS;

/// A kind of fault, whose frequency can be configured.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
pub(super) enum Fault {
    LateAnswer,
    LateTimer,
    Unknown,
    FullOutbox,
    Restart,
    Resharding,
}

/// The settings of a simulation. `docs/plugins/simulate.md` describes them.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The plugin that has the invariants, relative to the file.
    pub checker: Option<PluginPath>,
    /// The previous version of the application or plugin, relative to the file.
    pub upgrade_from: Option<PathBuf>,
    calls: Option<u64>,
    settle_ms: Option<u64>,
    /// Whether numbers and times without declared bounds reach the limits of their types.
    pub(super) extremes: bool,
    pub(super) callers: Vec<Json>,
    users: Option<Vec<Json>>,
    pub(super) values: BTreeMap<String, Vec<Json>>,
    pub(super) results: BTreeMap<String, String>,
    pub(super) weights: BTreeMap<String, u16>,
    pub(super) faults: BTreeMap<Fault, u8>,
    // These are copied into scripts as they are written.
    pub(super) setup: Vec<Json>,
    pub(super) endpoints: BTreeMap<String, Json>,
    pub(super) invariant: Vec<Json>,
}

/// The parts that a script interprets.
#[derive(Default, Deserialize)]
#[serde(default)]
#[allow(dead_code, reason = "it is parsed only so that errors show their line")]
struct ScriptParts {
    setup: Vec<StepTable>,
    endpoints: BTreeMap<String, Endpoint>,
    invariant: Vec<InvariantTable>,
}

impl Config {
    /// Parses the settings. The names in them are checked when the simulation is created.
    ///
    /// # Errors
    /// Fails if the text is malformed, or a value is out of range.
    pub fn parse(text: &str) -> Result<Self, SimulationError> {
        let config: Self = toml::from_str(text)?;
        toml::from_str::<ScriptParts>(text)?;
        for (name, value, bounds) in
            [("calls", config.calls(), CALLS), ("settle_ms", config.settle_ms(), SETTLE_MS)]
        {
            if !bounds.contains(&value) {
                let (min, max) = bounds.into_inner();
                return Err(SimulationError::invalid(
                    name,
                    format!("expected {min} to {max}, found {value}"),
                ));
            }
        }
        if let Some((name, _)) = config.values.iter().find(|(_, pool)| pool.is_empty()) {
            return Err(SimulationError::invalid("values", format!("the pool {name:?} is empty")));
        }
        Ok(config)
    }

    /// The number of calls that clients make in each seed.
    pub(super) fn calls(&self) -> u64 {
        self.calls.unwrap_or(CALLS_DEFAULT)
    }

    /// The end users who call the methods that are open to them, as they are written in a step.
    pub(super) fn users(&self) -> Vec<Value> {
        match &self.users {
            Some(users) => users.iter().map(|user| user.0.clone()).collect(),
            None => USERS_DEFAULT.map(Value::from).into(),
        }
    }

    pub(super) fn settle_ms(&self) -> u64 {
        self.settle_ms.unwrap_or(DAY_MS)
    }

    pub(super) fn setup_steps(&self) -> impl Iterator<Item = &Value> {
        self.setup.iter().map(|step| &step.0)
    }
}
