//! Runs seeds on several threads, and combines their results in the order of the seeds.

use super::{Counterexample, Report, Simulation, SimulationError, TraceStep, format, header, shrink::shrink};
use crate::scenario::OK;
use quorate_replica::{ReplicaFault, ports::HostFault};
use std::{num::NonZeroUsize, ops::RangeInclusive, sync::mpsc, thread};

/// The number of seeds by which a thread can be ahead of the slowest one.
const SEEDS_AHEAD_MAX: usize = 64;
/// Exceeds the stack that the engine reserves for a plugin, so that calls need no temporary one. It is address space.
const STACK_BYTES: usize = 40 << 20;

/// The state of a [search](Simulation::search).
#[derive(Clone, Copy, Debug)]
pub enum Progress {
    /// This many seeds have passed.
    Searching { seeds: u64 },
    /// A failure has been reduced to this many steps so far.
    Shrinking { steps: usize },
}

impl Simulation {
    /// Runs seeds until one fails, and shrinks the lowest one that does.
    ///
    /// # Errors
    /// Fails on a host fault, or if a failure cannot be repeated.
    pub fn search(
        &self,
        seeds: RangeInclusive<u64>,
        threads: NonZeroUsize,
        on_progress: &mut dyn FnMut(Progress),
    ) -> Result<Report, SimulationError> {
        let mut report = Report::default();
        let failed_seed = thread::scope(|scope| -> Result<_, SimulationError> {
            let mut receivers = Vec::new();
            for offset in 0..threads.get() {
                let (sender, receiver) = mpsc::sync_channel(SEEDS_AHEAD_MAX);
                let share = seeds.clone().skip(offset).step_by(threads.get());
                let work = move || {
                    for seed in share {
                        let result = self.run_seed(seed).map(|run| (run.totals(), run.violation.is_some()));
                        // The receiver is dropped when the search ends.
                        if sender.send(result).is_err() {
                            break;
                        }
                    }
                };
                thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work).map_err(
                    |error| ReplicaFault::Host {
                        operation: "starting a thread",
                        fault: HostFault::from_message(error.to_string()),
                    },
                )?;
                receivers.push(receiver);
            }
            for (seed, receiver) in seeds.zip(receivers.iter().cycle()) {
                // If a thread has panicked, so does the scope.
                let Ok(result) = receiver.recv() else { break };
                let (totals, has_failed) = result?;
                report.add(totals);
                if has_failed {
                    return Ok(Some(seed));
                }
                on_progress(Progress::Searching { seeds: report.seeds });
            }
            Ok(None)
        })?;
        let has_succeeded =
            |subject: &String| report.outcomes.get(subject).is_some_and(|counts| counts.contains_key(OK));
        report.never_succeeded =
            self.workload.subjects.iter().filter(|subject| !has_succeeded(subject)).cloned().collect();
        let endpoints = self.config.endpoints.keys().map(|name| format!("endpoint:{name}"));
        report.never_succeeded.extend(endpoints.filter(|subject| !report.outcomes.contains_key(subject)));
        report.failure = failed_seed.map(|seed| self.counterexample(seed, on_progress)).transpose()?;
        Ok(report)
    }

    /// Returns all steps of a seed, without shrinking.
    ///
    /// # Errors
    /// Fails on a host fault.
    pub fn trace(&self, seed: u64) -> Result<Vec<TraceStep>, SimulationError> {
        let steps = self.run_seed(seed)?.generated_steps().to_vec();
        Ok(self.replay_traced(&steps)?.1)
    }

    fn counterexample(
        &self,
        seed: u64,
        on_progress: &mut dyn FnMut(Progress),
    ) -> Result<Counterexample, SimulationError> {
        let run = self.run_seed(seed)?;
        let violation = run.violation.clone().ok_or(SimulationError::Unrepeatable(seed))?;
        let (original_steps, steps) = (run.observations.len(), run.generated_steps().to_vec());
        // Frees its plugin instances.
        drop(run);
        let steps = shrink(self, &steps, &violation, on_progress)?;
        let (run, trace) = self.replay_traced(&steps)?;
        Ok(Counterexample {
            seed,
            original_steps,
            steps: trace,
            script: format::script(&header(&self.application, &self.config, &steps), seed, &run.steps),
            violation: run.violation.ok_or(SimulationError::Unrepeatable(seed))?,
        })
    }
}
