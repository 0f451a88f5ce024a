//! Drives each replica's [`LiveQueries`], in place of the runtime.

use crate::{
    checks::Invariant,
    cluster::Simulation,
    node::{ApplyInput, ObserveWork},
    ranges::RangeEvent,
};
use quorate_node::{
    QueryOutcome,
    live::{Batch, BatchReport, LiveId, LiveQueries, LiveRequest, LiveStep},
    quotas::{Lane, UserRequest},
};
use quorate_replica::ports::Outcome;
use quorate_types::{GroupId, NodeId};
use std::{collections::BTreeMap, mem, time::Duration};

/// The longest time from a batch's run to its report. Entries are applied in the meantime.
const REPORT_DELAY_MS_MAX: u64 = 60;
const CPU_MS_MAX: u64 = 10;
/// The share of queries after which the host ends the batch early.
const PREEMPTED_PER_MILLE: u64 = 100;

/// The live queries of one replica. Their streams end when it is dropped.
#[derive(Default)]
pub(crate) struct LiveHost {
    queries: LiveQueries,
    /// All streams, including those that wait for their read barrier.
    streams: BTreeMap<LiveId, Stream>,
    /// The applied index that each lane's running batch reads.
    running: [Option<u64>; 2],
    /// That batch's report, and the virtual time at which it arrives.
    reports: [Option<(Duration, BatchReport)>; 2],
    /// The pending wake-up, in virtual time.
    timer: Option<Duration>,
    /// The applied index at which the answers were last compared with fresh queries.
    checked_index: u64,
}

struct Stream {
    request: LiveRequest,
    last_outcome: Option<Outcome>,
    /// Keeps the user's budget alive, to which the runs are charged.
    _budget: UserRequest,
}

impl LiveHost {
    pub(super) fn accept(&mut self, id: LiveId, request: LiveRequest, budget: UserRequest) {
        self.streams.insert(id, Stream { request, last_outcome: None, _budget: budget });
    }

    /// Starts an accepted stream's query, unless the stream has ended.
    pub(super) fn open(&mut self, id: LiveId) {
        if let Some(stream) = self.streams.get(&id) {
            self.queries.open(id, stream.request.clone());
        }
    }

    pub(super) fn has_stream(&self, id: LiveId) -> bool {
        self.streams.contains_key(&id)
    }

    /// Returns the number of streams that have had an answer.
    pub(crate) fn answered_streams(&self) -> u64 {
        self.streams.values().map(|stream| u64::from(stream.last_outcome.is_some())).sum()
    }

    pub(super) fn close(&mut self, id: LiveId) {
        self.streams.remove(&id);
        self.queries.close(id);
    }

    fn close_all(&mut self) {
        mem::take(&mut self.streams).into_keys().for_each(|id| self.queries.close(id));
    }
}

impl Simulation {
    /// Delivers a report that has arrived, and then starts the queries that are due.
    pub(crate) fn poll_live(&mut self, node: NodeId, group: GroupId) {
        for lane in [Lane::Fast, Lane::Slow] {
            self.finish_live_batch(node, group, lane);
        }
        let clocks = self.clocks(node);
        let Some(local) = self.local_replica(node, group) else { return };
        match local.applier.poll_live(clocks, &mut local.live.queries) {
            None => local.live.close_all(),
            Some(LiveStep::Idle) => self.compare_with_fresh_queries(node, group),
            Some(LiveStep::WakeAt(at)) => {
                self.arm_live_timer(node, group, at.saturating_sub(clocks.monotonic));
            }
            Some(LiveStep::Run(batch)) => {
                local.live.running[batch.lane() as usize] = Some(batch.applied());
                self.enqueue_observe(node, group, ObserveWork::Live(batch));
                self.poll_live(node, group);
            }
        }
    }

    fn arm_live_timer(&mut self, node: NodeId, group: GroupId, after: Duration) {
        // The delay is never zero, because the node's clock is rounded and might not advance.
        let (now, after) = (self.now, self.node(node).clock.true_time(after) + Duration::from_micros(1));
        let Some(local) = self.local_replica(node, group) else { return };
        if local.live.timer.is_none_or(|pending| pending <= now || now + after < pending) {
            local.live.timer = Some(now + after);
            self.push_range_event(after, RangeEvent::PollLive(node, group));
        }
    }

    pub(crate) fn run_live_batch(&mut self, node: NodeId, group: GroupId, mut batch: Batch) {
        let (mut report, clocks) = (BatchReport::default(), self.clocks(node));
        report.cpu_time = Duration::from_millis(self.ranges.random.below(CPU_MS_MAX));
        while let Some(local) = self.local_replica(node, group) {
            let result = batch.run_next(|| clocks.monotonic, &mut local.observer, &mut report);
            let has_run = matches!(result, Ok(Some(_)));
            if let Err(fault) = result {
                local.live.close_all();
                self.enqueue_apply(node, group, ApplyInput::ObserverFailed { slot: 0, fault });
            }
            if !has_run || self.ranges.random.chance(PREEMPTED_PER_MILLE) {
                break;
            }
        }
        let (now, after) = (self.now, Duration::from_millis(self.ranges.random.below(REPORT_DELAY_MS_MAX)));
        let Some(local) = self.local_replica(node, group) else { return };
        local.live.reports[batch.lane() as usize] = Some((now + after, report));
        self.push_range_event(after, RangeEvent::PollLive(node, group));
    }

    fn finish_live_batch(&mut self, node: NodeId, group: GroupId, lane: Lane) {
        let (now, clocks) = (self.now, self.clocks(node));
        let Some(local) = self.local_replica(node, group) else { return };
        let Some((_, report)) = local.live.reports[lane as usize].take_if(|(at, _)| *at <= now) else {
            return;
        };
        let is_overtaken = local.live.running[lane as usize].take() < Some(local.applied().index);
        let answers = local.live.queries.finish(clocks.monotonic, lane, report);
        for answer in &answers {
            let stream = local.live.streams.get_mut(&answer.id).expect("a closed query has no answers");
            stream.last_outcome = Some(answer.outcome.clone());
        }
        let reruns = local.live.queries.take_rerun_count();
        self.coverage.live_reruns += reruns;
        self.coverage.live_batches_overtaken += u64::from(is_overtaken);
        answers.iter().for_each(|answer| self.receive_live_answer(answer, lane));
    }

    /// Checks an idle replica's answers. A check only after healing would miss most bugs, because the next change
    /// usually repairs an outdated answer.
    fn compare_with_fresh_queries(&mut self, node: NodeId, group: GroupId) {
        let Some(local) = self.local_replica(node, group) else { return };
        let index = local.applied().index;
        if local.live.running != [None; 2]
            || local.live.streams.is_empty()
            || local.live.checked_index == index
        {
            return;
        }
        local.live.checked_index = index;
        let Ok(point) = local.replica().read_point() else { return };
        let mut compared = 0;
        for Stream { request, last_outcome, .. } in local.live.streams.values() {
            let Some(last) = last_outcome else { continue };
            match local.observer.query(
                &point,
                &request.payload,
                request.caller.as_ref(),
                request.route.as_ref(),
            ) {
                QueryOutcome::Answered(call) if call.outcome == *last => compared += 1,
                QueryOutcome::Answered(call) => {
                    let description = format!(
                        "node {node}, group {group}, entry {index}: {request:?} stays at {last:?}, but now gives {:?}",
                        call.outcome
                    );
                    return self.checks.violate(Invariant::LiveAnswersCurrent, description);
                }
                QueryOutcome::Failed(fault) => {
                    return self.enqueue_apply(node, group, ApplyInput::ObserverFailed { slot: 0, fault });
                }
                QueryOutcome::ReadPointMissed | QueryOutcome::NoCapacity | QueryOutcome::Replacing => {}
            }
        }
        self.coverage.live_answers_compared += compared;
    }
}
