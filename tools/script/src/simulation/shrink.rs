//! Removes and simplifies the steps of a failed run, for as long as it fails in the same way.

mod arguments;

use super::{Progress, Simulation, SimulationError, run::Run};
use crate::{Violation, script::RESULT_KEY};
use serde_json::{Value, json};

/// The number of steps and calls that shrinking may replay. A time limit would make the result depend on the machine.
const WORK_MAX: usize = 200_000;
/// The steps that only let time pass.
const WAITS: [&str; 2] = ["run-ms", "stall-ms"];

struct Shrinker<'a> {
    simulation: &'a Simulation,
    violation: &'a Violation,
    steps: Vec<Value>,
    /// The log time that each step takes, in milliseconds.
    durations_ms: Vec<u64>,
    work: usize,
    on_progress: &'a mut dyn FnMut(Progress),
}

/// Returns a short list of steps that causes a violation of the same kind and subject.
pub(super) fn shrink(
    simulation: &Simulation,
    steps: &[Value],
    violation: &Violation,
    on_progress: &mut dyn FnMut(Progress),
) -> Result<Vec<Value>, SimulationError> {
    let mut shrinker = Shrinker {
        simulation,
        violation,
        steps: steps.to_vec(),
        durations_ms: Vec::new(),
        work: 0,
        on_progress,
    };
    shrinker.try_steps(steps)?;
    loop {
        let before = shrinker.steps.clone();
        shrinker.remove_steps()?;
        shrinker.simplify_steps()?;
        // Arguments take many attempts, which are cheapest once few steps are left.
        if shrinker.steps == before {
            shrinker.simplify_arguments()?;
        }
        if shrinker.steps == before {
            break;
        }
    }
    remove_unused_names(&mut shrinker.steps);
    Ok(shrinker.steps)
}

impl Shrinker<'_> {
    /// Replaces up to `count` steps from `start`, and keeps the change if the failure remains.
    fn try_replace(
        &mut self,
        start: usize,
        count: usize,
        replacement: &[Value],
    ) -> Result<bool, SimulationError> {
        if start >= self.steps.len() {
            return Ok(false);
        }
        let rest = self.steps.get(start + count..).unwrap_or_default();
        self.try_steps(&[&self.steps[..start], replacement, rest].concat())
    }

    /// Removes steps. If the failure needs their time to pass, the next or the previous wait takes it over.
    fn try_remove(&mut self, start: usize, end: usize) -> Result<(), SimulationError> {
        let removed_ms: u64 = self.durations_ms.get(start..end).unwrap_or_default().iter().sum();
        if self.try_replace(start, end - start, &[])? || removed_ms == 0 {
            return Ok(());
        }
        let mut steps = self.steps.clone();
        steps.drain(start.min(steps.len())..end.min(steps.len()));
        let is_wait = |index: &usize| WAITS.iter().any(|key| steps[*index].get(key).is_some());
        let waits = [(start..steps.len()).find(is_wait), (0..start.min(steps.len())).rfind(is_wait)];
        for index in waits.into_iter().flatten() {
            let mut longer = steps.clone();
            for key in WAITS {
                if let Some(wait_ms) = longer[index].get_mut(key) {
                    *wait_ms = wait_ms.as_u64().unwrap_or_default().saturating_add(removed_ms).into();
                }
            }
            if self.try_steps(&longer)? {
                break;
            }
        }
        Ok(())
    }

    /// Keeps these steps if the failure remains.
    fn try_steps(&mut self, steps: &[Value]) -> Result<bool, SimulationError> {
        if self.work >= WORK_MAX {
            return Ok(false);
        }
        let run = Run::replay(self.simulation, steps)?;
        self.work += run.observations.iter().map(|calls| 1 + calls.len()).sum::<usize>();
        let is_same =
            |found: &Violation| found.kind == self.violation.kind && found.subject == self.violation.subject;
        let still_fails = run.violation.as_ref().is_some_and(is_same) && !run.has_failed_before_upgrade();
        if still_fails {
            self.steps = run.generated_steps().to_vec();
            self.durations_ms =
                run.durations_ms.into_iter().skip(self.simulation.config.setup.len()).collect();
        }
        (self.on_progress)(Progress::Shrinking { steps: self.steps.len() });
        Ok(still_fails)
    }

    /// Removes ever smaller chunks. It works backwards, because steps depend on earlier ones.
    fn remove_steps(&mut self) -> Result<(), SimulationError> {
        // The last step is usually the check that fails, so it is no part of any chunk.
        self.try_replace(self.steps.len().saturating_sub(1), 1, &[])?;
        let mut size = self.steps.len();
        while size > 1 {
            size = size.min(self.steps.len()).div_ceil(2);
            let mut end = self.steps.len().saturating_sub(1);
            while end > 0 {
                let start = end.saturating_sub(size);
                self.try_remove(start, end)?;
                end = start;
            }
        }
        Ok(())
    }

    fn simplify_steps(&mut self) -> Result<(), SimulationError> {
        for index in (0..self.steps.len()).rev() {
            for replacement in self.steps.get(index).map_or_default(simpler_forms) {
                if self.try_replace(index, 1, &replacement)? {
                    break;
                }
            }
        }
        Ok(())
    }
}

/// Returns lists of steps that could replace a step. No chain of replacements leads back to it.
fn simpler_forms(step: &Value) -> Vec<Vec<Value>> {
    let mut forms = Vec::new();
    if let Some(calls) = step["call"].as_array() {
        let with_calls = |calls: &Value| {
            let mut step = step.clone();
            step["call"] = calls.clone();
            step
        };
        forms.push(calls.iter().map(with_calls).collect());
        forms.extend(
            (0..calls.len())
                .map(|index| vec![with_calls(&[&calls[..index], &calls[index + 1..]].concat().into())]),
        );
    }
    // Without its origin, a step also survives a change of generated keys.
    for (parent, key) in [
        ("", "skip"),
        ("", "response"),
        ("/receive", "origin"),
        ("/complete", "origin"),
        ("/refuse", "origin"),
        ("/abandon", "origin"),
    ] {
        let mut simpler = step.clone();
        if simpler
            .pointer_mut(parent)
            .and_then(Value::as_object_mut)
            .and_then(|table| table.remove(key))
            .is_some()
        {
            forms.push(vec![simpler]);
        }
    }
    if let Some(pattern) = step.get("refuse") {
        forms.push(vec![json!({"group": step["group"], "complete": pattern})]);
    }
    if let Some(milliseconds) = step.get("stall-ms") {
        forms.push(vec![json!({"run-ms": milliseconds})]);
    }
    forms
}

fn remove_unused_names(steps: &mut [Value]) {
    let text = json!(steps).to_string();
    let is_used =
        |name: &str| ['"', '/'].iter().any(|end| text.contains(&format!(r#""{RESULT_KEY}":"{name}{end}"#)));
    for call in steps.iter_mut().filter_map(|step| step.get_mut("call")?.as_object_mut()) {
        call.retain(|key, value| key != "as" || value.as_str().is_some_and(is_used));
    }
}
