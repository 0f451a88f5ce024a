//! Runs many seeds in parallel, and searches for seeds that catch planted bugs.

use crate::{Bug, Coverage, Invariant, Outcome, Scenario, Settings, run};
use std::{
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    thread,
};

/// The coverage counters that few seeds increment, and that may therefore stay at zero.
const RARE_COUNTERS: [&str; 18] = [
    "snapshot transfers displaced",
    "snapshots unused",
    "histories undecided",
    "observers that missed a state",
    "entries lost with majorities",
    "lost replicas superseded",
    "recoveries requested for healthy groups",
    "states corrupted",
    "logs damaged",
    "replacements requested",
    "divergences identified",
    "diverged replicas stopped",
    "replicas abandoned",
    "digest comparisons undecided",
    "majorities lost to corruption",
    "joining replicas replaced",
    "membership changes reverted",
    "diverged replicas removed by an operator",
];

/// The combined result of running many seeds.
#[derive(Clone, Debug, Default)]
pub struct Campaign {
    /// The number of seeds that ran.
    pub seeds: u64,
    /// The sum of the coverage of all runs.
    pub coverage: Coverage,
    /// The runs that violated an invariant.
    pub failures: Vec<(Settings, Outcome)>,
}

impl Campaign {
    fn record(&mut self, settings: Settings, outcome: Outcome) {
        self.seeds += 1;
        self.coverage.add(&outcome.coverage);
        if outcome.violation.is_some() {
            self.failures.push((settings, outcome));
        }
    }

    /// Returns the scenario's coverage counters that stayed at zero for all seeds, except for those known to
    /// be rare. These runs prove nothing about the situations that those counters count.
    #[must_use]
    pub fn unreached_counters(&self, scenario: Scenario) -> Vec<&'static str> {
        let counters =
            self.coverage.counters().into_iter().filter(|(name, _)| Scenario::for_counter(name) == scenario);
        counters
            .filter(|(name, count)| *count == 0 && !RARE_COUNTERS.contains(name))
            .map(|(name, _)| name)
            .collect()
    }
}

/// Runs `seeds` seeds, starting at `first`, on `threads` threads. Calls `on_progress` after each seed.
pub fn run_seeds(
    template: &Settings,
    first: u64,
    seeds: u64,
    threads: usize,
    on_progress: &(dyn Fn(&Campaign) + Sync),
) -> Campaign {
    let next = AtomicU64::new(first);
    let campaign = Mutex::new(Campaign::default());
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= first + seeds {
                return;
            }
            let settings = Settings { seed, ..template.clone() };
            let outcome = run(&settings);
            let mut campaign = campaign.lock().unwrap_or_else(PoisonError::into_inner);
            campaign.record(settings, outcome);
            on_progress(&campaign);
        }
    };
    thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(work);
        }
    });
    let mut campaign = campaign.into_inner().unwrap_or_else(PoisonError::into_inner);
    campaign.failures.sort_by_key(|(settings, _)| settings.seed);
    campaign
}

/// Runs one seed after another, until one fails or together they have reached all counters of the scenario.
///
/// Any change to a protocol changes what each seed does, so a fixed handful would often miss a counter.
#[must_use]
pub fn cover(template: &Settings, seeds_max: u64) -> Campaign {
    let mut campaign = Campaign::default();
    while campaign.seeds < seeds_max
        && campaign.failures.is_empty()
        && !campaign.unreached_counters(template.scenario).is_empty()
    {
        let settings = Settings { seed: template.seed + campaign.seeds, ..template.clone() };
        let outcome = run(&settings);
        campaign.record(settings, outcome);
    }
    campaign
}

/// The result of searching for a seed that catches a planted bug.
#[derive(Clone, Debug)]
pub struct BugSearch {
    /// The bug that was planted.
    pub bug: Bug,
    /// The number of seeds tried, and the run that caught the bug. `None` if no seed caught it.
    pub caught_by: Option<(u64, Settings, Outcome)>,
}

impl BugSearch {
    /// Returns the invariant whose violation exposed the bug.
    #[must_use]
    pub fn invariant(&self) -> Option<Invariant> {
        let (_, _, outcome) = self.caught_by.as_ref()?;
        outcome.violation.as_ref().map(|violation| violation.invariant)
    }
}

/// Plants a bug, and runs seeds starting at `first` until a seed catches it.
#[must_use]
pub fn catch(bug: Bug, first: u64, seeds_max: u64, steps: u64) -> BugSearch {
    let seeds = first..first + seeds_max;
    let known = known_seed(bug).filter(|seed| seeds.contains(seed));
    for (tried, seed) in (1..).zip(known.into_iter().chain(seeds)) {
        let settings = Settings { bug: Some(bug), scenario: bug.scenario(), ..Settings::new(seed, steps) };
        let outcome = run(&settings);
        if outcome.violation.is_some() {
            return BugSearch { bug, caught_by: Some((tried, settings, outcome)) };
        }
    }
    BugSearch { bug, caught_by: None }
}

/// Returns a seed that has caught this rare bug before. Trying it first saves minutes. If it is outdated, the
/// search still finds another seed.
fn known_seed(bug: Bug) -> Option<u64> {
    match bug {
        Bug::FollowAcrossRecovery => Some(2_528),
        Bug::IneligibleSuccessor => Some(1_269),
        Bug::RefuseNeedlessSnapshot => Some(660),
        Bug::StaleTransferReport => Some(296),
        Bug::ImportWithoutEvents => Some(283),
        Bug::RecreateRemovedReplica => Some(206),
        Bug::SuspensionUndetected => Some(145),
        Bug::DropBrokenReplica => Some(126),
        Bug::GapUnreported => Some(103),
        Bug::IgnoreFailedSync => Some(97),
        Bug::ImportWithTail => Some(92),
        Bug::RecoverAsUnsharded => Some(77),
        Bug::MonotonicClockJumps => Some(76),
        Bug::CompileWithoutBackoff => Some(68),
        Bug::FreshBeforeApplied => Some(64),
        Bug::RecoveredKeepsBounds => Some(57),
        Bug::UseTornWrite => Some(51),
        Bug::IsolatedWatch | Bug::ReadBeforeFirstCommit => Some(43),
        Bug::HideRecovery | Bug::RefuseAppendedCommand => Some(39),
        Bug::UnscopedSession | Bug::WatchRepeatsEntry => Some(35),
        Bug::ForgetVote => Some(34),
        Bug::PruneNeededBase => Some(33),
        Bug::LeaseOutlivesTimeout | Bug::IgnorePriorities => Some(28),
        Bug::TrimPastConsumer => Some(27),
        Bug::SkipTornCommit => Some(26),
        Bug::FinalizeWithoutOperator | Bug::AuditByName => Some(20),
        Bug::DeleteConsumerOnce | Bug::CallWithoutQuorum => Some(11),
        Bug::BoundsBeforeSession => Some(10),
        Bug::ReleaseAfterClose => Some(8),
        Bug::RedirectNotStored => Some(7),
        Bug::AdoptWithoutHostPairs | Bug::NoBalancingTolerance => Some(6),
        Bug::WaitForOutboxSpace | Bug::BudgetBlocksOldest => Some(5),
        Bug::SliceWithoutLastNumber
        | Bug::BoundsBeforeReadIndex
        | Bug::ReclaimSliceOnTimeout
        | Bug::IgnorePeerContact => Some(4),
        Bug::KeyWithoutUser
        | Bug::ShareAnswer
        | Bug::LiveStaysAfterSplit
        | Bug::MissChangeDuringRerun
        | Bug::CutIgnoresFloors
        | Bug::CutIgnoresAnswers
        | Bug::AnswerTwice
        | Bug::MergeEventsOutOfOrder
        | Bug::AdoptTwice
        | Bug::BoundsAtProposalOnly
        | Bug::CountDriverStall
        | Bug::DropMissesSlice => Some(3),
        Bug::CheckOnlyAtOpen
        | Bug::SliceWithoutOutbox
        | Bug::SliceWithoutRecords
        | Bug::AdoptWithoutAdvancingTime
        | Bug::DeleteRangeWithSessions
        | Bug::SliceWithoutFloors
        | Bug::FloorWithOldBounds => Some(2),
        _ => None,
    }
}
