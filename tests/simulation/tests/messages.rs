//! Short runs of the messages scenario. `cargo xtask endurance tests simulator` runs many seeds and plants every bug.

use quorate_simulation::{Bug, Invariant, Scenario, Settings, catch, cover, run};

const STEPS: u64 = 10_000;
const SEEDS_MAX: u64 = 20;
const SEEDS_PER_BUG: u64 = 20;

fn settings(steps: u64) -> Settings {
    Settings { scenario: Scenario::Messages, ..Settings::new(1, steps) }
}

#[test]
fn transfers_violate_no_invariant_and_reach_all_coverage_counters() {
    let campaign = cover(&settings(STEPS), SEEDS_MAX);
    for (settings, outcome) in &campaign.failures {
        assert_eq!(outcome.violation, None, "{}", settings.command());
    }
    assert_eq!(campaign.unreached_counters(Scenario::Messages), [""; 0]);
}

#[test]
fn messages_scenario_is_deterministic() {
    let settings = Settings { seed: 3, ..settings(STEPS / 4) };
    let outcome = run(&settings);
    assert_eq!(outcome.violation, None);
    assert!(outcome.coverage.transfers_confirmed > 0);
    assert_eq!(outcome.trace_hash, run(&settings).trace_hash);
}

#[test]
fn planted_message_bugs_violate_their_invariants() {
    for (bug, invariant, steps) in [
        (Bug::DeliveryWithoutAfter, Invariant::MessagesOrdered, STEPS),
        (Bug::RefuseOnTimeout, Invariant::OneTrueOutcome, STEPS),
        (Bug::ActDuringReplay, Invariant::OnlyPendingSent, STEPS),
        (Bug::CallWithoutQuorum, Invariant::OnlyPendingSent, STEPS),
        (Bug::ForgetInheritedCalls, Invariant::RepeatsDeclared, STEPS),
        (Bug::DropMissesSlice, Invariant::OutboxChangesComplete, STEPS),
        // These show only at the end of a run.
        (Bug::CutIgnoresAnswers, Invariant::CutConsistent, STEPS / 4),
        (Bug::ForkDelivers, Invariant::ForksIsolated, STEPS / 4),
        (Bug::WaitForOutboxSpace, Invariant::OutboxesDrain, STEPS / 4),
        (Bug::BudgetBlocksOldest, Invariant::OutboxesDrain, STEPS / 4),
    ] {
        assert_eq!(catch(bug, 1, SEEDS_PER_BUG, steps).invariant(), Some(invariant), "{bug}");
    }
}
