//! Runs a script on one range and on ranges that split and merge at random, and compares the two.

mod differences;
mod messages;

use crate::{Case, CaseFailure, GroupSetup, PluginUnderTest, ReshardingError, Script, ScriptGroups, Step};
use crate::{
    data::DisplayBytes,
    groups::WHOLE_STATE_BYTES,
    runner::{describe_checkpoint_failure, describe_step},
};
use bytes::Bytes;
use differences::{compare_calls, compare_timers};
use quorate_replica::ports::{Call, GroupLimits, Outcome};
use quorate_replica::{CheckpointResult, Random, ReplicaFault};
use quorate_schema::{DESCRIBE_QUERY, Description, request::routing_key};
use quorate_types::{Caller, Partitioning};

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
/// of moved slices. Groups that run other plugins stay unsharded.
///
/// # Errors
/// Returns a failure for each case in which a slice could not be moved, or resharding changed an outcome,
/// an event or a message.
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
            .map(|(partitioning, seed)| run(&subject, script, case, partitioning, seed))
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
    script: &Script,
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
    let mut setups = script.setups(subject).map_err(host_failure)?;
    for (setup, declared) in setups.iter_mut().zip(&script.groups) {
        setup.partitioning = declared.plugin.is_none().then_some(partitioning);
    }
    let mut comparison = Comparison::new(&setups, partitioning, seed).map_err(host_failure)?;
    for (index, (step, _)) in case.steps.iter().enumerate() {
        comparison.user = case.users.get(&index).cloned();
        let result = comparison
            .run_step(
                case.groups.get(&index).copied().unwrap_or_default(),
                step,
                case.routing_keys.get(&index),
            )
            .and_then(|()| comparison.for_sharded_groups(Comparison::reshard_randomly));
        result.map_err(|error| {
            to_failure(format!("step {} ({})", index + 1, describe_step(&setups, case, index)), error)
        })?;
    }
    comparison.finish().map_err(|error| to_failure("after the last step".into(), error))?;
    Ok(comparison.sharded.moved_slices())
}

#[derive(Clone, PartialEq)]
struct Request {
    group: usize,
    bytes: Bytes,
    key: Option<Bytes>,
    caller: Option<Caller>,
    is_query: bool,
}

impl Request {
    fn send(&self, groups: &mut ScriptGroups) -> Result<Vec<Call>, ReplicaFault> {
        let range = groups.owner(self.group, self.key.as_deref().unwrap_or_default());
        range.set_routing_key(self.key.clone());
        range.set_caller(self.caller.clone());
        if self.is_query {
            Ok(vec![range.query(&self.bytes)?])
        } else {
            range.apply_entry(vec![self.bytes.clone()])
        }
    }
}

/// One run of a case, on two copies of its groups.
struct Comparison {
    /// The copy in which each group keeps one range.
    reference: ScriptGroups,
    sharded: ScriptGroups,
    /// The indexes of the groups that run the plugin under test. Only they are sharded.
    sharded_groups: Vec<usize>,
    partitioning: Partitioning,
    random: Random,
    /// The plugin's description, if it is a typed plugin.
    description: Option<Description>,
    caller: Option<Caller>,
    /// The distinct requests sent so far.
    requests: Vec<Request>,
    /// The end user of the current step, who replaces `caller`.
    user: Option<Caller>,
}

impl Comparison {
    fn new(setups: &[GroupSetup], partitioning: Partitioning, seed: u64) -> Result<Self, ReplicaFault> {
        let mut reference = ScriptGroups::new(setups)?;
        let sharded_groups: Vec<_> =
            (0..setups.len()).filter(|&group| setups[group].partitioning.is_some()).collect();
        let described = reference.owner(sharded_groups[0], &[]).query(&Bytes::from_static(DESCRIBE_QUERY))?;
        let description = match described.outcome {
            Outcome::Reply(json) => Description::parse(&json).ok(),
            _ => None,
        };
        Ok(Self {
            reference,
            sharded: ScriptGroups::new(setups)?,
            sharded_groups,
            partitioning,
            random: Random::new(seed),
            description,
            caller: None,
            user: None,
            requests: Vec::new(),
        })
    }

    fn for_sharded_groups(
        &mut self,
        action: fn(&mut Self, usize) -> Result<(), ReshardingError>,
    ) -> Result<(), ReshardingError> {
        self.sharded_groups.clone().into_iter().try_for_each(|group| action(self, group))
    }

    fn run_step(&mut self, group: usize, step: &Step, key: Option<&Bytes>) -> Result<(), ReshardingError> {
        match step {
            Step::Apply(commands) => {
                commands.iter().try_for_each(|command| self.send_request(group, command, key, false))?;
            }
            Step::Query(query) => self.send_request(group, query, key, true)?,
            Step::AdvanceTime(milliseconds) => self.advance_time(*milliseconds)?,
            Step::Caller(caller) => self.caller = Some(caller.clone()),
            Step::Checkpoint | Step::Restart => self.for_sharded_groups(Self::restart)?,
            Step::Answer { message, outcome } => self.answer(group, message, outcome)?,
            Step::Deliver => self.deliver_all()?,
            Step::Action(action) => {
                return Err(ReshardingError::Plugin(format!(
                    "`{action}` cannot be compared with a single range"
                )));
            }
            // These steps do not change the replica's state.
            Step::Lifecycle(_) | Step::Load { .. } | Step::Migrate { .. } => {}
        }
        Ok(())
    }

    fn send_request(
        &mut self,
        group: usize,
        bytes: &Bytes,
        key: Option<&Bytes>,
        is_query: bool,
    ) -> Result<(), ReshardingError> {
        let description = self.description.as_ref().filter(|_| self.sharded_groups.contains(&group));
        let declared_key = || Some(routing_key(description?, bytes).unwrap_or_default().into());
        let key = key.cloned().or_else(declared_key);
        let caller = self.user.as_ref().or(self.caller.as_ref()).cloned();
        let request = Request { group, bytes: bytes.clone(), key, caller, is_query };
        self.compare(&request)?;
        if !self.requests.contains(&request) {
            self.requests.push(request);
        }
        Ok(())
    }

    fn compare(&mut self, request: &Request) -> Result<(), ReshardingError> {
        if request.key.is_none() {
            self.sharded.group(request.group).merge_all()?;
        }
        self.align_logs()?;
        let (expected, actual) = (request.send(&mut self.reference)?, request.send(&mut self.sharded)?);
        compare_calls(&DisplayBytes(&request.bytes).to_string(), &expected, &actual)
    }

    fn advance_time(&mut self, milliseconds: u64) -> Result<(), ReshardingError> {
        self.align_logs()?;
        compare_timers(&self.reference.advance_time(milliseconds)?, &self.sharded.advance_time(milliseconds)?)
    }

    fn restart(&mut self, group: usize) -> Result<(), ReshardingError> {
        for range in self.sharded.group(group).ranges() {
            if !range.restart()? {
                return Err(ReshardingError::Plugin(
                    "a range reached a different state after a restart".into(),
                ));
            }
            if let Some(CheckpointResult::Failed(failure)) = range.checkpoint()? {
                return Err(ReshardingError::Plugin(describe_checkpoint_failure(&failure)));
            }
        }
        Ok(())
    }

    /// Gives all logs of a group the same index and time, so that the next call draws the same random numbers in
    /// each. The two copies of an unsharded group always have the same log.
    fn align_logs(&mut self) -> Result<(), ReplicaFault> {
        for &group in &self.sharded_groups {
            let ranges = self.sharded.group(group).ranges().iter_mut();
            let mut replicas: Vec<_> = ranges.chain(self.reference.group(group).ranges()).collect();
            let points = replicas.iter().map(|range| range.replica().applied());
            let (index, time_ms) =
                points.fold((0, 0), |last, point| (point.index.max(last.0), point.time_ms.max(last.1)));
            replicas.iter_mut().try_for_each(|range| range.skip_to(index + 1, time_ms))?;
        }
        Ok(())
    }

    /// A group does not reshard while a timer is due: a scheduled call that moves just after its dispatch waits for
    /// its retry, which is correct but differs from the reference.
    fn is_timer_due(&mut self, group: usize) -> bool {
        let range = self.reference.owner(group, &[]);
        range.replica().applied().timers.next_ms().is_some_and(|due_ms| due_ms <= range.time_ms)
    }

    /// Performs a random split, merge, border shift or rolled-back release. The border is at the key of an
    /// earlier request, or is determined by the slice size.
    fn reshard_randomly(&mut self, group: usize) -> Result<(), ReshardingError> {
        if self.is_timer_due(group) {
            return Ok(());
        }
        self.align_logs()?;
        let requests: Vec<_> = self.requests.iter().filter(|request| request.group == group).collect();
        let request = requests.get(self.random.below_usize(requests.len()));
        let key = request.and_then(|request| request.key.clone()).unwrap_or_default();
        let position = self.partitioning.position(&key);
        let floor = if self.random.below(2) == 0 { position } else { Bytes::new() };
        let bytes = SLICE_BYTES[self.random.below_usize(SLICE_BYTES.len())];
        let ranges = self.sharded.group(group);
        let (source, count) = (ranges.owner(&key), ranges.ranges().len());
        match self.random.below(5) {
            0 | 1 if source + 1 < count => ranges.shift(source, &floor, bytes),
            0..=3 if count < RANGES_MAX => ranges.split(source, &floor, bytes),
            _ => ranges.release_and_roll_back(source, &floor, bytes),
        }
    }

    /// Moves all state to a new range, and repeats the queries before and after the remaining timers fire.
    fn finish(&mut self) -> Result<(), ReshardingError> {
        self.fire_timers_within(0)?;
        self.for_sharded_groups(Self::move_all_state)?;
        self.repeat_queries()?;
        self.fire_timers_within(u64::MAX)?;
        self.repeat_queries().map_err(|error| match error {
            ReshardingError::Plugin(reason) => {
                ReshardingError::Plugin(format!("after the timers fired, {reason}"))
            }
            host @ ReshardingError::Host(_) => host,
        })
    }

    fn move_all_state(&mut self, group: usize) -> Result<(), ReshardingError> {
        let ranges = self.sharded.group(group);
        ranges.merge_all()?;
        ranges.split(0, &Bytes::new(), 1)?;
        for _ in 0..FINAL_SLICES_MAX {
            if ranges.ranges().len() > 1 {
                ranges.shift(0, &Bytes::new(), 1)?;
            }
        }
        ranges.merge_all()?;
        self.restart(group)
    }

    fn fire_timers_within(&mut self, wait_ms_max: u64) -> Result<(), ReshardingError> {
        for _ in 0..FINAL_TIMER_ROUNDS_MAX {
            let Some(wait_ms) = self.reference.next_timer_ms().filter(|wait_ms| *wait_ms <= wait_ms_max)
            else {
                break;
            };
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
