//! Repeats the steps of a run, and describes what each did.

use super::{Simulation, SimulationError, format::inline, run::Run};
use crate::scenario::{ChangedRow, Observation, SeenStores};
use serde::Serialize;
use serde_json::Value;

/// A step that ran.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TraceStep {
    /// The step as a script has it.
    pub step: String,
    /// The log time after the step, which is the time that its last command saw.
    pub time_ms: u64,
    /// The calls that it caused, with their outcomes and results.
    pub effects: Vec<String>,
    /// The events that it emitted, each as `GROUP.EVENT PAYLOAD`.
    pub events: Vec<String>,
    /// The rows and scheduled calls of typed plugins that it changed.
    pub rows: Vec<TraceRow>,
}

/// A row as a step has left it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TraceRow {
    /// `GROUP.TABLE`.
    pub table: String,
    pub routing_key: String,
    pub key: Value,
    /// `None` if the step deleted the row.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
}

impl Simulation {
    /// Runs the setup and then `steps`, as [`Run::replay`] does.
    pub(super) fn replay_traced(
        &self,
        steps: &[Value],
    ) -> Result<(Run<'_>, Vec<TraceStep>), SimulationError> {
        let (mut run, mut stores) = (Run::new(self, steps)?, SeenStores::default());
        let (mut trace, mut events_seen) = (Vec::new(), 0);
        for step in self.config.setup_steps().chain(steps) {
            run.step(step.clone())?;
            let Some(observations) = run.observations.get(trace.len()) else { continue };
            let scenario = &mut run.scenario;
            scenario.collect_events();
            let (time_ms, changes) = (scenario.groups.time_ms(), scenario.changed_rows(&mut stores)?);
            let events = scenario.events[events_seen..].iter().map(|(group, event)| {
                format!(
                    "{}.{} {}",
                    scenario.name(*group),
                    event.topic,
                    String::from_utf8_lossy(&event.payload)
                )
            });
            let rows = changes.into_iter().filter(|change| !change.is_callback());
            trace.push(TraceStep {
                step: inline(step),
                time_ms,
                effects: observations.iter().map(|observation| describe(observation, time_ms)).collect(),
                events: events.collect(),
                rows: rows.map(|change| TraceRow::new(scenario.name(change.group), change)).collect(),
            });
            events_seen = scenario.events.len();
        }
        Ok((run, trace))
    }
}

impl TraceRow {
    fn new(group: &str, ChangedRow { table, mut row, is_deleted, .. }: ChangedRow) -> Self {
        Self {
            table: format!("{group}.{table}"),
            routing_key: row["routing_key"].as_str().unwrap_or_default().to_owned(),
            key: row["key"].take(),
            value: (!is_deleted).then(|| row["value"].take()),
        }
    }
}

fn describe(Observation { subject, outcome, detail, time_ms }: &Observation, step_ms: u64) -> String {
    let text = format!("{subject}: {outcome} {detail}").trim_end().to_owned();
    if *time_ms == step_ms { text } else { format!("{text} at {time_ms} ms") }
}
