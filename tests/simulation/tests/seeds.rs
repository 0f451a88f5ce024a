//! Tests of the simulator with a few seeds. `cargo xtask endurance tests simulator` runs many seeds and
//! plants every bug, with an optimized build.

use quorate_simulation::{
    Bug, Invariant, Scenario, Settings, catch, cover,
    large_cluster::{Measurements, measure},
    run, run_seeds, shrink,
};

/// The same number of steps as `cargo xtask sim` runs, because rare states take long to reach.
const STEPS: u64 = 10_000;
const SEEDS: u64 = 20;
const SEEDS_PER_BUG: u64 = 80;

fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

#[test]
fn simulation_runs_with_many_seeds_violate_no_invariant() {
    let campaign = run_seeds(&Settings::new(0, STEPS), 1, SEEDS, threads(), &|_| {});
    let failures: Vec<String> = campaign
        .failures
        .iter()
        .map(|(settings, outcome)| format!("{}: {:?}", settings.command(), outcome.violation))
        .collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    let coverage = campaign.coverage;
    assert!(coverage.summaries_checked > 0 && coverage.disk_reads > 0, "no tables were on disk:\n{coverage}");
}

#[test]
fn upgrade_finishes_under_a_leader_that_was_added_directly_through_raft() {
    assert_eq!(run(&Settings::new(1453, STEPS)).violation, None);
}

#[test]
fn same_seed_gives_same_trace() {
    for seed in 1..=2 {
        let hash = |seed| run(&Settings::new(seed, STEPS)).trace_hash;
        let first = hash(seed);
        assert_eq!(first, hash(seed), "the run of seed {seed} is not deterministic");
        assert_ne!(first, hash(seed + 100));
    }
}

#[test]
fn recording_trace_does_not_change_run() {
    let settings = Settings::new(3, STEPS);
    let traced = run(&Settings { keeps_trace: true, ..settings.clone() });
    assert!(!traced.trace.is_empty());
    assert_eq!(traced.trace_hash, run(&settings).trace_hash);
}

#[test]
fn minimized_failing_run_violates_same_invariant_as_original() {
    let (_, settings, outcome) =
        catch(Bug::FollowerUsesOwnClock, 1, SEEDS_PER_BUG, STEPS).caught_by.expect("the bug is caught");
    let violation = outcome.violation.expect("the failing run has a violation");
    let (smaller, smaller_violation) = shrink(&settings, &violation);
    assert_eq!(smaller_violation.invariant, violation.invariant);
    assert!(smaller.steps <= settings.steps && smaller.disabled_faults.len() > 3, "{}", smaller.command());
    assert_eq!(run(&smaller).violation.as_ref(), Some(&smaller_violation));
}

#[test]
fn placement_scenario_is_deterministic() {
    let settings = Settings { scenario: Scenario::Placement, ..Settings::new(1, STEPS / 4) };
    let outcome = run(&settings);
    assert_eq!(outcome.violation, None);
    assert!(outcome.coverage.balancing_transfers > 0);
    assert_eq!(outcome.trace_hash, run(&settings).trace_hash);
}

#[test]
fn ranges_scenario_is_deterministic() {
    let settings = Settings { scenario: Scenario::Ranges, ..Settings::new(3, STEPS / 4) };
    let outcome = run(&settings);
    assert_eq!(outcome.violation, None);
    assert!(outcome.coverage.slices_adopted > 0);
    assert_eq!(outcome.trace_hash, run(&settings).trace_hash);
}

#[test]
fn live_scenario_violates_no_invariant_and_reaches_its_coverage_counters() {
    let settings = Settings { scenario: Scenario::Live, ..Settings::new(7, STEPS) };
    let campaign = cover(&settings, 50);
    for (settings, outcome) in &campaign.failures {
        assert_eq!(outcome.violation, None, "{}", settings.command());
    }
    assert_eq!(campaign.unreached_counters(Scenario::Live), [""; 0]);
}

#[test]
fn live_scenario_is_deterministic() {
    let settings = Settings { scenario: Scenario::Live, ..Settings::new(3, STEPS / 4) };
    let outcome = run(&settings);
    assert_eq!(outcome.violation, None);
    assert!(outcome.coverage.live_reruns > 0);
    assert_eq!(outcome.trace_hash, run(&settings).trace_hash);
}

#[test]
fn live_scenario_catches_its_planted_bugs() {
    for (bug, invariant) in [
        (Bug::ForgetEmptyInterval, Invariant::LiveAnswersCurrent),
        (Bug::MissChangeDuringRerun, Invariant::LiveAnswersCurrent),
        (Bug::LiveStaysAfterSplit, Invariant::LiveAnswersCurrent),
        (Bug::ShareAnswer, Invariant::UsersIsolated),
        (Bug::KeyWithoutUser, Invariant::UsersIsolated),
        (Bug::CheckOnlyAtOpen, Invariant::RevokedStreamsEnd),
        (Bug::RefuseJwtWhileLagging, Invariant::NewUsersAccepted),
    ] {
        assert_eq!(catch(bug, 1, SEEDS_PER_BUG, STEPS / 2).invariant(), Some(invariant), "{bug}");
    }
}

#[test]
fn quotas_scenario_is_deterministic() {
    let settings = Settings { scenario: Scenario::Quotas, ..Settings::new(1, STEPS / 4) };
    let outcome = run(&settings);
    assert_eq!(outcome.violation, None);
    assert!(outcome.coverage.driver_splits > 0 && outcome.coverage.reserves_exhausted > 0);
    assert_eq!(outcome.trace_hash, run(&settings).trace_hash);
}

#[test]
fn planted_quota_and_consumer_bugs_violate_their_invariants() {
    for (bug, invariant, steps) in [
        (Bug::TimerGrowthUncounted, Invariant::SizesCounted, STEPS / 4),
        (Bug::TimersIgnoreRateLimit, Invariant::RatesLimited, STEPS / 4),
        (Bug::DeleteConsumerOnce, Invariant::ConsumersComplete, STEPS),
    ] {
        assert_eq!(catch(bug, 1, SEEDS_PER_BUG, steps).invariant(), Some(invariant), "{bug}");
    }
}

#[test]
fn joining_node_gets_fair_share_of_replicas_and_leaders_with_few_replica_moves() {
    let Measurements { timings, join } = measure(31, 1_500).expect("the model converges");
    let has_work: Vec<bool> = timings.iter().map(|timing| timing.decisions > 0).collect();
    assert_eq!(has_work, [false, true, true, true], "{timings:?}");
    assert!(join.moves * 10 <= join.moves_min * 12, "{join:?}");
    assert!(join.replica_deviation_percent <= 10.0 && join.leader_deviation_percent <= 10.0, "{join:?}");
}
