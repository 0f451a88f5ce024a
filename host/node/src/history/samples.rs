//! Keeps a node's recent samples, and combines them into longer steps.

use quorate_proto::{reason, v1::HistorySample};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::RangeInclusive,
};

/// The interval between samples.
pub const SAMPLE_MS: u64 = 5_000;
/// The samples of 30 hours. The limit is a count, so that neither downtime nor a wrong clock erases any.
pub const SAMPLES_MAX: usize = 21_600;

/// The newest [`SAMPLES_MAX`] samples, in the order of recording.
#[derive(Debug, Default)]
pub struct Samples(VecDeque<HistorySample>);

impl Samples {
    pub fn push(&mut self, sample: HistorySample) {
        if self.0.len() == SAMPLES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(sample);
    }

    pub fn iter(&self) -> impl Iterator<Item = &HistorySample> {
        self.0.iter()
    }

    /// Returns one sample for each step that starts in `period` and has data, oldest first. Steps start at multiples
    /// of `step_ms`, which must not be 0, so those of different nodes line up.
    #[must_use]
    pub fn steps(&self, period: &RangeInclusive<u64>, step_ms: u64) -> Vec<HistorySample> {
        let mut steps = BTreeMap::new();
        for sample in &self.0 {
            let time_ms = sample.time_ms - sample.time_ms % step_ms;
            if period.contains(&time_ms) {
                add(steps.entry(time_ms).or_insert(HistorySample { time_ms, ..Default::default() }), sample);
            }
        }
        steps.into_values().collect()
    }
}

/// The shortest multiple of [`SAMPLE_MS`] that divides a period into at most `count` steps. Neither may be 0.
#[must_use]
pub fn step_ms(period_ms: u64, count: usize) -> u64 {
    period_ms.div_ceil(count as u64).div_ceil(SAMPLE_MS).saturating_mul(SAMPLE_MS)
}

/// Returns whether an error only routes its request. Without a quorum, `NOT_LEADER` is all that most clients receive.
#[must_use]
pub fn is_redirect(error_reason: &str, names_reachable_node: bool) -> bool {
    match error_reason {
        reason::NOT_LEADER => names_reachable_node,
        reason::WRONG_RANGE | reason::RANGE_MOVING => true,
        _ => false,
    }
}

/// Turns two readings of a node's cumulative counters into the sample of the time between them.
#[must_use]
pub fn increase(before: &HistorySample, after: &HistorySample) -> HistorySample {
    let buckets = |before: &[u64], after: &[u64]| {
        let pairs = || before.iter().zip(after);
        let length = pairs().rposition(|(before, after)| after > before).map_or(0, |last| last + 1);
        pairs().take(length).map(|(before, after)| after.saturating_sub(*before)).collect()
    };
    HistorySample {
        time_ms: before.time_ms,
        duration_ms: after.duration_ms.saturating_sub(before.duration_ms),
        commands: after.commands.saturating_sub(before.commands),
        queries: after.queries.saturating_sub(before.queries),
        errors: after.errors.saturating_sub(before.errors),
        traps: after.traps.saturating_sub(before.traps),
        cpu_ms: after.cpu_ms.saturating_sub(before.cpu_ms),
        command_latency: buckets(&before.command_latency, &after.command_latency),
        query_latency: buckets(&before.query_latency, &after.query_latency),
        ..*after
    }
}

/// Adds the counts, and keeps the worst value of each gauge.
fn add(total: &mut HistorySample, part: &HistorySample) {
    total.duration_ms += part.duration_ms;
    total.commands += part.commands;
    total.queries += part.queries;
    total.errors += part.errors;
    total.traps += part.traps;
    total.cpu_ms += part.cpu_ms;
    total.memory_bytes = total.memory_bytes.max(part.memory_bytes);
    if part.disk_bytes > 0 && (total.disk_bytes == 0 || part.disk_free_bytes < total.disk_free_bytes) {
        (total.disk_free_bytes, total.disk_bytes) = (part.disk_free_bytes, part.disk_bytes);
    }
    for (total, part) in
        [(&mut total.command_latency, &part.command_latency), (&mut total.query_latency, &part.query_latency)]
    {
        total.resize(total.len().max(part.len()), 0);
        total.iter_mut().zip(part).for_each(|(total, part)| *total += part);
    }
}
