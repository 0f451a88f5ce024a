//! Tests of the values, moments and sequences that generated calls reach, and of how a report shows them.

use super::{Config, Report, Simulation, application, auction::Auction, run_script};
use crate::{CaseFailure, simulation::Counterexample};
use serde_json::{Value, json};
use std::{collections::BTreeSet, num::NonZeroUsize};

const CONFIG: &str = "weights.note = 0\ninvariant = [{ method = 'intact', args.rows.table = 'lots' }]";
const ONLY_NOTES: &str =
    "weights = { open = 0, bid = 0, close = 0, pay = 0, ship = 0, refund = 0, intact = 0 }";
const SEEDS: u64 = 30;

fn simulation(plugin: Auction, config: &str) -> Simulation {
    let mut application = application(plugin, plugin);
    application.groups.values_mut().for_each(|group| group.previous = None);
    Simulation::new(application, Config::parse(config).unwrap()).unwrap()
}

fn search(plugin: Auction) -> Report {
    simulation(plugin, CONFIG).search(1..=SEEDS, NonZeroUsize::MIN, &mut |_| {}).unwrap()
}

/// Requires that the flaw shrinks to a script which fails alike, and passes without the flaw.
fn find(flaw: Auction, steps_max: usize) -> Counterexample {
    let found = search(flaw).failure.expect("the flaw is found");
    assert!(found.steps.len() <= steps_max, "{}", found.script);
    let Some(CaseFailure::StepMismatch { step, reason, .. }) = run_script(&found.script, flaw, flaw) else {
        panic!("{}", found.script)
    };
    assert_eq!((step, &reason), (found.steps.len(), &found.violation.message));
    assert!(run_script(&found.script, Auction::Correct, flaw).is_none(), "{}", found.script);
    found
}

/// Returns the arguments of all calls of `note`.
fn notes(config: &str, seeds: u64) -> Vec<Value> {
    let simulation = simulation(Auction::Correct, &format!("{config}\n{ONLY_NOTES}"));
    let runs = (1..=seeds).map(|seed| simulation.run_seed(seed).unwrap());
    runs.flat_map(|run| run.scenario.calls).map(|call| call.record["args"].clone()).collect()
}

fn integers(notes: &[Value], field: &str) -> BTreeSet<i128> {
    notes.iter().map(|args| args[field].to_string().trim_matches('"').parse().unwrap()).collect()
}

fn ends<T: Copy + Ord>(set: &BTreeSet<T>) -> (T, T) {
    (*set.first().unwrap(), *set.last().unwrap())
}

#[test]
fn rounding_flaw_is_found_and_its_arguments_shrink() {
    let script = find(Auction::Rounds, 2).script;
    assert!(script.contains("args = { length = 1, price = 13 }"), "{script}");
}

#[test]
fn bid_of_exactly_the_current_price_is_found_and_both_shrink_together() {
    let script = find(Auction::AcceptsEqualBid, 4).script;
    assert_eq!(script.matches(" = 1001").count(), 2, "{script}");
}

#[test]
fn call_at_exactly_a_stored_time_is_found() {
    find(Auction::AcceptsLateBid, 4);
}

#[test]
fn call_at_exactly_the_due_time_of_a_scheduled_call_is_found() {
    find(Auction::RacesWithReminder, 4);
}

#[test]
fn call_that_overtakes_a_message_is_found() {
    find(Auction::ShipsUnpaid, 7);
}

#[test]
fn flaw_behind_five_checks_is_found() {
    find(Auction::RefundsWrongly, 9);
}

#[test]
fn flaw_that_needs_the_same_call_many_times_is_found() {
    find(Auction::MiscountsCopies, 9);
}

#[test]
fn most_calls_succeed_and_each_check_still_rejects_some() {
    let Report { failure, calls, outcomes, .. } = search(Auction::Correct);
    assert_eq!(failure, None);
    let rejected =
        ["bid", "close", "pay", "ship", "refund"].map(|name| outcomes[&format!("tickets.{name}")]["NO"]);
    assert!(2 * rejected.iter().sum::<u64>() < calls, "{outcomes:?}");
}

#[test]
fn numbers_cover_their_declared_ranges() {
    let notes = notes("", SEEDS);
    let bounded = integers(&notes, "bounded");
    assert_eq!(ends(&bounded), (-7, 3_000_000_000));
    assert!([-6, 0, 2_999_999_999].iter().all(|number| bounded.contains(number)));
    assert_eq!(BTreeSet::from_iter(bounded.iter().filter_map(|number| number.checked_ilog10())).len(), 10);
    let even = integers(&notes, "even");
    assert!(ends(&even) == (4, 998) && even.len() > 100 && even.iter().all(|number| number % 2 == 0));

    let decimals = BTreeSet::from_iter(notes.iter().map(|args| args["decimal"].as_str().unwrap()));
    let cents = decimals.iter().filter_map(|text| text.split_once('.')).map(|(_, digits)| digits);
    assert!(BTreeSet::from_iter(cents.filter(|digits| digits.len() == 2)).len() > 90);
    assert!(decimals.iter().all(|text| (0.5..=5000.0).contains(&text.parse::<f64>().unwrap())));
    assert!(decimals.contains("0.50") && decimals.contains("5000.00"));

    let floats = Vec::from_iter(notes.iter().map(|args| args["float"].as_f64().unwrap()));
    assert!(floats.iter().all(|float| *float > 0.0 && *float <= 0.001));
    assert!(floats.contains(&0.001) && floats.iter().any(|float| *float < 1e-8));
}

#[test]
fn numbers_without_bounds_leave_room_for_sums() {
    let notes = notes("", SEEDS);
    for (field, reached, limit) in [("unbounded", 40, 53), ("int64", 54, 63), ("uint64", 54, 64)] {
        let (min, max) = ends(&integers(&notes, field));
        assert!(max > 1 << reached && 100 * max.max(-min) < 1 << limit, "{field}: {min} to {max}");
    }
}

#[test]
fn extremes_are_the_limits_of_the_types() {
    let notes = notes("extremes = true", SEEDS);
    assert_eq!(ends(&integers(&notes, "unbounded")), (1 - (1 << 53), (1 << 53) - 1));
    assert_eq!(ends(&integers(&notes, "int64")), (i64::MIN.into(), i64::MAX.into()));
    assert_eq!(ends(&integers(&notes, "uint64")), (0, u64::MAX.into()));
    let times = BTreeSet::from_iter(notes.iter().map(|args| args["time"].as_str().unwrap()));
    assert_eq!(ends(&times), ("0001-01-01T00:00:00.000Z", "9999-12-31T23:59:59.999Z"));
}

#[test]
fn texts_and_lists_reach_their_lengths_and_texts_still_collide() {
    // Most texts are taken from earlier calls, so a particular unusual one occurs about once in 20 seeds.
    let notes = notes("", 4 * SEEDS);
    let texts = Vec::from_iter(notes.iter().map(|args| args["text"].as_str().unwrap()));
    assert_eq!(ends(&texts.iter().map(|text| text.chars().count()).collect()), (0, 50));
    assert!(texts.iter().any(|text| !text.is_ascii()) && texts.contains(&"A"));
    assert!(10 * BTreeSet::from_iter(&texts).len() < texts.len());
    let lists = Vec::from_iter(notes.iter().map(|args| args["list"].as_array().unwrap()));
    assert_eq!(ends(&lists.iter().map(|list| list.len()).collect()), (0, 30));
    assert!(lists.iter().all(|list| BTreeSet::from_iter(list.iter().map(Value::as_u64)).len() == list.len()));
}

#[test]
fn report_shows_the_time_result_and_changed_rows_of_each_step() {
    let config = r#"setup = [
        { call = { method = "open", args = { price = 5, length = 1 } } },
        { run-ms = 50 },
        { call = { method = "bid", args = { lot = "2.0", amount = 6 } } },
    ]"#;
    let steps = json!(simulation(Auction::Correct, config).trace(1).unwrap());
    assert_eq!([0, 1, 2].map(|index| steps[index]["time_ms"].as_u64()), [1001, 1051, 1052].map(Some));
    assert_eq!(steps[0]["effects"], json!([r#"tickets.open: ok "2.0""#]));
    assert_eq!(steps[0]["rows"][1]["value"]["due_ms"], 1778);
    assert_eq!(steps[1]["rows"], json!([]));
    let value = json!({"state": "wanted", "price": 6, "endsAt": 2014, "broken": false});
    let row = json!({"table": "tickets.lots", "routing_key": "", "key": "2.0", "value": value});
    assert_eq!(steps[2]["rows"], json!([row]));
    assert!(steps.to_string().contains("tickets.bid: NO (no)"));
}
