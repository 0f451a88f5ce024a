//! Runs a script on one range and on ranges that split and merge at random, and compares the two.

mod ranges;

pub use ranges::{ReshardingError, ScriptRanges};

use crate::runner::{describe_outcome, describe_step, format_logs};
use crate::{Case, CaseFailure, PluginUnderTest, Script, ScriptReplica, Step, data::DisplayBytes};
use bytes::Bytes;
use quorate_replica::ports::{Call, GroupLimits, Outcome};
use quorate_replica::{Random, ReplicaFault};
use quorate_schema::{DESCRIBE_QUERY, Description, request::routing_key};
use quorate_types::{Bounds, Caller, Partitioning};
use ranges::WHOLE_STATE_BYTES;

/// The number of runs of a case for each partitioning, each with a different seed.
const SEED_COUNT: u64 = 2;
const RANGES_MAX: usize = 4;
/// The slice sizes to request, which release one position, a few positions, and all of them.
const SLICE_BYTES: [u32; 3] = [1, 64, WHOLE_STATE_BYTES];
/// The maximum number of positions that the final check moves one at a time.
const FINAL_SLICES_MAX: usize = 16;
/// The maximum number of timer rounds in the final check, because timers may set themselves again forever.
const FINAL_TIMER_ROUNDS_MAX: usize = 16;

/// Runs the cases with pseudo-random splits and merges, which are the same in every run. Returns the number
/// of moved slices.
///
/// # Errors
/// Returns a failure for each case in which a slice could not be moved, or resharding changed an outcome or
/// an event.
pub fn run_resharding(
    subject: &PluginUnderTest,
    script: &Script,
    partitionings: &[Partitioning],
) -> Result<usize, Vec<CaseFailure>> {
    // Disable timer delays. A correct `adopt` would otherwise postpone a timer that is almost due, and
    // restart a timer's backoff.
    let limits = GroupLimits { timer_delay_ms_min: 0, timer_retry_ms_max: 0, ..subject.limits.clone() };
    let subject = PluginUnderTest { limits, ..subject.clone() };
    let (mut slices, mut failures) = (0, Vec::new());
    for case in script.cases.iter().filter(|case| case.resharding) {
        let runs = partitionings.iter().flat_map(|&partitioning| (0..SEED_COUNT).map(move |_| partitioning));
        match runs
            .zip(1..)
            .map(|(partitioning, seed)| run(&subject, case, partitioning, seed))
            .sum::<Result<usize, _>>()
        {
            Ok(moved) => slices += moved,
            Err(failure) => failures.push(failure),
        }
    }
    if failures.is_empty() { Ok(slices) } else { Err(failures) }
}

fn run(
    subject: &PluginUnderTest,
    case: &Case,
    partitioning: Partitioning,
    seed: u64,
) -> Result<usize, CaseFailure> {
    let host_failure = |fault| CaseFailure::Host { case: case.name.clone(), fault };
    let to_failure = |stage: String, error| match error {
        ReshardingError::Plugin(reason) => {
            CaseFailure::Resharding { case: case.name.clone(), stage, partitioning, reason }
        }
        ReshardingError::Host(fault) => host_failure(fault),
    };
    let mut comparison = Comparison::new(subject, partitioning, seed).map_err(host_failure)?;
    for (index, (step, _)) in case.steps.iter().enumerate() {
        let result = comparison
            .run_step(step, case.routing_keys.get(&index))
            .and_then(|()| comparison.reshard_randomly());
        result.map_err(|error| to_failure(format!("step {} ({})", index + 1, describe_step(step)), error))?;
    }
    comparison.finish().map_err(|error| to_failure("after the last step".into(), error))?;
    Ok(comparison.sharded.moved_slices())
}

#[derive(Clone, PartialEq)]
struct Request {
    bytes: Bytes,
    key: Option<Bytes>,
    caller: Option<Caller>,
    is_query: bool,
}

impl Request {
    fn send(&self, range: &mut ScriptReplica) -> Result<Vec<Call>, ReplicaFault> {
        range.set_routing_key(self.key.clone());
        range.set_caller(self.caller.clone());
        if self.is_query {
            Ok(vec![range.query(&self.bytes)?])
        } else {
            range.apply_entry(vec![self.bytes.clone()])
        }
    }
}

/// One run of a case, on both a reference range and a sharded group.
struct Comparison {
    /// A range that owns all positions, and never reshards.
    reference: ScriptReplica,
    sharded: ScriptRanges,
    random: Random,
    /// The plugin's description, if it is a typed plugin.
    description: Option<Description>,
    caller: Option<Caller>,
    /// The distinct requests sent so far.
    requests: Vec<Request>,
}

impl Comparison {
    fn new(subject: &PluginUnderTest, partitioning: Partitioning, seed: u64) -> Result<Self, ReplicaFault> {
        let mut reference = ranges::open(subject, partitioning, Bounds::all())?;
        let description = match reference.query(&Bytes::from_static(DESCRIBE_QUERY))?.outcome {
            Outcome::Reply(json) => Description::parse(&json).ok(),
            _ => None,
        };
        let sharded = ScriptRanges::new(subject, partitioning)?;
        Ok(Self {
            reference,
            sharded,
            random: Random::new(seed),
            description,
            caller: None,
            requests: Vec::new(),
        })
    }

    fn run_step(&mut self, step: &Step, key: Option<&Bytes>) -> Result<(), ReshardingError> {
        match step {
            Step::Apply(commands) => {
                commands.iter().try_for_each(|command| self.send_request(command, key, false))?;
            }
            Step::Query(query) => self.send_request(query, key, true)?,
            Step::AdvanceTime(milliseconds) => self.advance_time(*milliseconds)?,
            Step::Caller(caller) => self.caller = Some(caller.clone()),
            Step::Checkpoint | Step::Restart => self.restart()?,
            // These steps do not change the replica's state.
            Step::Lifecycle(_) | Step::Load { .. } | Step::Migrate { .. } => {}
        }
        Ok(())
    }

    fn send_request(
        &mut self,
        bytes: &Bytes,
        key: Option<&Bytes>,
        is_query: bool,
    ) -> Result<(), ReshardingError> {
        let declared_key = || Some(routing_key(self.description.as_ref()?, bytes).unwrap_or_default().into());
        let key = key.cloned().or_else(declared_key);
        let request = Request { bytes: bytes.clone(), key, caller: self.caller.clone(), is_query };
        self.compare(&request)?;
        if !self.requests.contains(&request) {
            self.requests.push(request);
        }
        Ok(())
    }

    fn compare(&mut self, request: &Request) -> Result<(), ReshardingError> {
        if request.key.is_none() {
            self.sharded.merge_all()?;
        }
        self.align_logs()?;
        let owner = self.sharded.owner(request.key.as_deref().unwrap_or_default());
        let (expected, actual) =
            (request.send(&mut self.reference)?, request.send(&mut self.sharded.ranges()[owner])?);
        for (expected, actual) in expected.iter().zip(&actual) {
            if expected.outcome != actual.outcome && !(has_trapped(expected) && has_trapped(actual)) {
                return Err(ReshardingError::Plugin(format!(
                    "{} gave {} without resharding, but {} with it{}",
                    DisplayBytes(&request.bytes),
                    describe_outcome(&expected.outcome),
                    describe_outcome(&actual.outcome),
                    format_logs(&actual.logs)
                )));
            }
        }
        compare_events("the command", &expected, &actual)
    }

    fn advance_time(&mut self, milliseconds: u64) -> Result<(), ReshardingError> {
        self.align_logs()?;
        let (expected, mut actual) = (self.reference.advance_time(milliseconds)?, Vec::new());
        for range in self.sharded.ranges() {
            actual.extend(range.advance_time(milliseconds)?);
        }
        if let Some(trap) = actual.iter().find(|call| has_trapped(call))
            && !expected.iter().any(has_trapped)
        {
            return Err(ReshardingError::Plugin(format!(
                "a timer gave {} only with resharding",
                describe_outcome(&trap.outcome)
            )));
        }
        compare_events("timers", &expected, &actual)
    }

    fn restart(&mut self) -> Result<(), ReshardingError> {
        for range in self.sharded.ranges() {
            if !range.restart()? {
                return Err(ReshardingError::Plugin(
                    "a range reached a different state after a restart".into(),
                ));
            }
            range.checkpoint()?;
        }
        Ok(())
    }

    /// Gives all logs the same index and time, so that the next call draws the same random numbers in each.
    fn align_logs(&mut self) -> Result<(), ReplicaFault> {
        let mut replicas: Vec<_> = self.sharded.ranges().iter_mut().chain([&mut self.reference]).collect();
        let points = replicas.iter().map(|range| range.replica().applied());
        let (index, time_ms) =
            points.fold((0, 0), |last, point| (point.index.max(last.0), point.time_ms.max(last.1)));
        replicas.iter_mut().try_for_each(|range| range.skip_to(index + 1, time_ms))
    }

    /// Returns the milliseconds until the next timer is due.
    fn next_timer_ms(&self) -> Option<u64> {
        let point = self.reference.replica().applied();
        Some(point.timers.next_ms()?.saturating_sub(point.time_ms))
    }

    /// Performs a random split, merge, border shift or rolled-back release. The border is at the key of an
    /// earlier request, or is determined by the slice size.
    fn reshard_randomly(&mut self) -> Result<(), ReshardingError> {
        // Skip resharding while a timer is due: a scheduled call that moves just after its dispatch waits for
        // its retry, which is correct but differs from the reference.
        if self.next_timer_ms() == Some(0) {
            return Ok(());
        }
        self.align_logs()?;
        let request = self.requests.get(self.random.below_usize(self.requests.len()));
        let key = request.and_then(|request| request.key.clone()).unwrap_or_default();
        let position = self.reference.range().partitioning.position(&key);
        let floor = if self.random.below(2) == 0 { position } else { Bytes::new() };
        let bytes = SLICE_BYTES[self.random.below_usize(SLICE_BYTES.len())];
        let (source, count) = (self.sharded.owner(&key), self.sharded.ranges().len());
        match self.random.below(5) {
            0 | 1 if source + 1 < count => self.sharded.shift(source, &floor, bytes),
            0..=3 if count < RANGES_MAX => self.sharded.split(source, &floor, bytes),
            _ => self.sharded.release_and_roll_back(source, &floor, bytes),
        }
    }

    /// Moves all state to a new range, and repeats the queries before and after the remaining timers fire.
    fn finish(&mut self) -> Result<(), ReshardingError> {
        self.fire_timers_within(0)?;
        self.sharded.merge_all()?;
        self.sharded.split(0, &Bytes::new(), 1)?;
        for _ in 0..FINAL_SLICES_MAX {
            if self.sharded.ranges().len() > 1 {
                self.sharded.shift(0, &Bytes::new(), 1)?;
            }
        }
        self.sharded.merge_all()?;
        self.restart()?;
        self.repeat_queries()?;
        self.fire_timers_within(u64::MAX)?;
        self.repeat_queries().map_err(|error| match error {
            ReshardingError::Plugin(reason) => {
                ReshardingError::Plugin(format!("after the timers fired, {reason}"))
            }
            host @ ReshardingError::Host(_) => host,
        })
    }

    fn fire_timers_within(&mut self, wait_ms_max: u64) -> Result<(), ReshardingError> {
        for _ in 0..FINAL_TIMER_ROUNDS_MAX {
            let Some(wait_ms) = self.next_timer_ms().filter(|wait_ms| *wait_ms <= wait_ms_max) else { break };
            self.advance_time(wait_ms)?;
        }
        Ok(self.align_logs()?)
    }

    fn repeat_queries(&mut self) -> Result<(), ReshardingError> {
        self.requests
            .clone()
            .iter()
            .filter(|request| request.is_query)
            .try_for_each(|query| self.compare(query))
    }
}

fn has_trapped(call: &Call) -> bool {
    matches!(call.outcome, Outcome::Trapped(_))
}

/// Compares the emitted events, ignoring their order, because events of different ranges are unordered.
fn compare_events(source: &str, expected: &[Call], actual: &[Call]) -> Result<(), ReshardingError> {
    let sorted = [expected, actual].map(|calls| {
        let events = calls.iter().flat_map(|call| &call.events);
        let mut events: Vec<_> =
            events.map(|event| [event.topic.as_bytes(), b" ", &event.payload].concat()).collect();
        events.sort_unstable();
        events
    });
    if sorted[0] == sorted[1] {
        return Ok(());
    }
    let [expected, actual] = sorted.map(|events| {
        events.iter().map(|event| DisplayBytes(event).to_string()).collect::<Vec<_>>().join(", ")
    });
    Err(ReshardingError::Plugin(format!(
        "{source} emitted [{expected}] without resharding, but [{actual}] with it"
    )))
}
