//! Runs stale live queries on an observer, and records what each one reads.

use super::{LiveId, LiveRequest};
use crate::{
    ObserverDriver, QueryOutcome,
    planted::planted,
    quotas::{Lane, Limiter},
};
use quorate_replica::{
    ReadInterval, ReadPoint, ReplicaFault,
    ports::{Call, Outcome},
};
use quorate_types::RangeRefusal;
use std::{collections::VecDeque, sync::Arc, time::Duration};

/// The pause after an observer could not run a query.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Queries to run against one state. The host may stop at any time, and the remaining ones stay due.
pub struct Batch {
    pub(super) lane: Lane,
    pub(super) limiter: Arc<Limiter>,
    pub(super) point: ReadPoint,
    pub(super) queries: VecDeque<(LiveId, Arc<LiveRequest>)>,
}

/// What a batch has done. The default is a batch that ran nothing.
#[derive(Default)]
pub struct BatchReport {
    pub(super) runs: Vec<Run>,
    /// The CPU time that the batch took.
    pub cpu_time: Duration,
    /// The minimum delay before the next batch, as when the tenant has exhausted its fuel.
    pub retry_after: Duration,
}

pub(super) struct Run {
    pub(super) id: LiveId,
    pub(super) request: Arc<LiveRequest>,
    pub(super) call: Call,
    pub(super) reads: Vec<ReadInterval>,
}

impl Batch {
    /// The lane whose observer should run the batch.
    #[must_use]
    pub fn lane(&self) -> Lane {
        self.lane
    }

    /// The applied index of the state that the queries read.
    #[must_use]
    pub fn applied(&self) -> u64 {
        self.point.applied().index
    }

    /// Runs the next query, and adds it to `report`. Returns `None` if none is left, or it cannot run now.
    ///
    /// # Errors
    /// If the observer has failed, and must be replaced.
    pub fn run_next<'a>(
        &mut self,
        now: impl Fn() -> Duration,
        driver: &mut ObserverDriver,
        report: &'a mut BatchReport,
    ) -> Result<Option<&'a Call>, ReplicaFault> {
        let Some((id, request)) = self.queries.pop_front() else { return Ok(None) };
        if let Err(exceeded) = self.limiter.admit_query(&now) {
            report.retry_after = exceeded.retry_after;
            return Ok(None);
        }
        let (started, mut caller) = (now(), request.caller.as_ref());
        if planted!(ShareAnswer)
            && let Some(run) = report.runs.iter().find(|run| run.request.payload == request.payload)
        {
            caller = run.request.caller.as_ref();
        }
        let is_partial = self.point.applied().range.as_ref().is_some_and(|range| !range.bounds.is_all());
        let (outcome, mut reads) = self.point.record_reads(|point| {
            if request.needs_all_keys && is_partial {
                return QueryOutcome::Answered(Call::from_outcome(Outcome::Range(RangeRefusal::KeyRequired)));
            }
            driver.query(point, &request.payload, caller, request.route.as_ref())
        });
        if planted!(ForgetEmptyInterval) {
            reads.retain(|read| read.has_keys);
        }
        match outcome {
            QueryOutcome::Answered(call) => {
                self.limiter.charge_query((caller, &request.payload), &call, started, now);
                report.runs.push(Run { id, request, call, reads });
                Ok(report.runs.last().map(|run| &run.call))
            }
            QueryOutcome::ReadPointMissed | QueryOutcome::NoCapacity | QueryOutcome::Replacing => {
                report.retry_after = RETRY_DELAY;
                Ok(None)
            }
            QueryOutcome::Failed(fault) => Err(fault),
        }
    }
}
