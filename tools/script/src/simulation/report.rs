//! Defines the results of a simulation.

use super::{TraceStep, run::Run};
use crate::{Violation, scenario::Observation};
use quorate_types::PluginDigest;
use serde::Serialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The keys of a generated step that are not its action.
const OPTION_KEYS: [&str; 4] = ["group", "user", "skip", "response"];

/// The totals of all seeds up to the first that failed. They do not depend on the number of threads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Report {
    pub seeds: u64,
    /// The number of calls that clients made, without the setup.
    pub calls: u64,
    /// The number of generated steps, by action.
    pub steps: BTreeMap<String, u64>,
    /// The number of each outcome, by `GROUP.METHOD` or `endpoint:NAME`.
    pub outcomes: BTreeMap<String, BTreeMap<String, u64>>,
    /// The methods, including callbacks and scheduled methods, that no seed ran successfully, and the declared
    /// endpoints that none called.
    pub never_succeeded: Vec<String>,
    /// A hash of all steps and their effects.
    pub digest: String,
    pub failure: Option<Counterexample>,
}

/// A shrunk run that fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Counterexample {
    pub seed: u64,
    #[serde(flatten)]
    pub violation: Violation,
    /// The number of steps before shrinking.
    pub original_steps: usize,
    /// The steps, including the setup. The last one fails.
    pub steps: Vec<TraceStep>,
    /// A test script that fails in the same way.
    #[serde(skip)]
    pub script: String,
}

impl Run<'_> {
    /// Returns the totals of this run alone.
    pub(super) fn totals(&self) -> Report {
        let mut report = Report { seeds: 1, ..Report::default() };
        let mut text: String = self.steps.iter().map(Value::to_string).collect();
        for step in self.generated_steps() {
            report.calls += step.get("call").map_or(0, |calls| calls.as_array().map_or(1, Vec::len)) as u64;
            for action in step
                .as_object()
                .into_iter()
                .flat_map(Map::keys)
                .filter(|key| !OPTION_KEYS.contains(&key.as_str()))
            {
                *report.steps.entry(action.clone()).or_default() += 1;
            }
        }
        for Observation { subject, outcome, detail, .. } in self.observations.iter().flatten() {
            *report.outcomes.entry(subject.clone()).or_default().entry(outcome.clone()).or_default() += 1;
            text.extend([subject, outcome, detail].map(String::as_str));
        }
        report.digest = PluginDigest::of(text.as_bytes()).to_string();
        report
    }
}

impl Report {
    /// Adds the totals of the next seed.
    pub(super) fn add(&mut self, next: Self) {
        let add_counts = |sums: &mut BTreeMap<String, u64>, counts: BTreeMap<String, u64>| {
            counts.into_iter().for_each(|(name, count)| *sums.entry(name).or_default() += count);
        };
        self.seeds += next.seeds;
        self.calls += next.calls;
        add_counts(&mut self.steps, next.steps);
        for (subject, counts) in next.outcomes {
            add_counts(self.outcomes.entry(subject).or_default(), counts);
        }
        self.digest = PluginDigest::of((next.digest + &self.digest).as_bytes()).to_string();
    }
}
