//! Tests of searching, shrinking and saved scripts.

mod auction;
mod plugin;
mod reach;

use super::{Application, Config, Group, Report, Simulation, SimulationError, format::inline, texts::Texts};
use crate::{CaseFailure, PluginPath, PluginUnderTest, Script, ViolationKind, run, typed::Json};
use plugin::Tickets;
use quorate_replica::ports::{GroupLimits, Plugin};
use quorate_types::PluginDigest;
use serde_json::json;
use std::{collections::BTreeMap, num::NonZeroUsize, sync::Arc};

const INVARIANT: &str = "invariant = [{ method = 'once', args.rows.table = 'uses' }]";
const SEEDS: u64 = 12;

fn application<P: Plugin + 'static>(current: P, previous: P) -> Application {
    let [new, old] = [("new", current), ("old", previous)].map(|(name, plugin)| {
        let digest = PluginDigest::of(name.as_bytes());
        (
            PluginPath::Source(name.into()),
            PluginUnderTest { plugin: Arc::new(plugin), digest, limits: GroupLimits::default() },
        )
    });
    let group = Group {
        plugin: new.0.clone(),
        previous: Some(old.0.clone()),
        partitioning: None,
        limits: BTreeMap::new(),
    };
    Application {
        tenant: "show".into(),
        groups: [("tickets".into(), group)].into(),
        checker: None,
        plugins: [new, old].into(),
    }
}

fn simulation(current: Tickets, config: &str) -> Result<Simulation, SimulationError> {
    Simulation::new(application(current, Tickets::Correct), Config::parse(config)?)
}

fn search(simulation: &Simulation, threads: usize) -> Report {
    simulation.search(1..=SEEDS, NonZeroUsize::new(threads).unwrap(), &mut |_| {}).unwrap()
}

fn run_script<P: Plugin + 'static>(text: &str, current: P, previous: P) -> Option<CaseFailure> {
    let mut script = Script::parse(text).unwrap();
    script.plugins = application(current, previous).plugins;
    run(script.plugins.values().next().unwrap(), &script).err()?.pop()
}

#[test]
fn results_depend_only_on_the_seeds() {
    for current in [Tickets::Correct, Tickets::RedeemsTwice] {
        let [first, second] = [(); 2].map(|()| simulation(current, INVARIANT).unwrap());
        assert_eq!(search(&first, 1), search(&second, 3));
        assert_eq!(first.trace(1).unwrap(), second.trace(1).unwrap());
        assert_ne!(first.trace(1).unwrap(), first.trace(3).unwrap());
    }
}

#[test]
fn report_counts_outcomes_and_names_methods_that_never_succeeded() {
    let responses = "[{ status = 201 }, { status = 402, path = '/p' }, { status = 404, method = 'GET' }]";
    let config = format!(
        "{INVARIANT}\nendpoints.bank.responses = {responses}\nendpoints.bnak.responses = {responses}"
    );
    let report = search(&simulation(Tickets::Correct, &config).unwrap(), 2);
    assert_eq!((report.failure, report.calls, report.steps["upgrade"]), (None, 100 * SEEDS, SEEDS / 2));
    assert_eq!(report.never_succeeded, ["tickets.closed", "endpoint:bnak"]);
    assert_eq!(Vec::from_iter(report.outcomes["tickets.redeem"].keys()), ["NO", "ok"]);
    assert_eq!(Vec::from_iter(report.outcomes["endpoint:bank"].keys()), ["201", "402", "unknown"]);
}

#[test]
fn each_flaw_shrinks_to_a_script_that_fails_alike_until_it_is_fixed() {
    let default = "weights.once = 0";
    for (flaw, config, kind, steps) in [
        (Tickets::RedeemsTwice, INVARIANT, ViolationKind::Invariant, 4),
        (Tickets::Traps, default, ViolationKind::Trap, 1),
        (Tickets::MisspellsGroup, default, ViolationKind::StuckMessage, 2),
        (Tickets::Loops, "calls = 3", ViolationKind::StuckMessage, 2),
        (Tickets::FailsOnUnknown, default, ViolationKind::StuckMessage, 2),
        (Tickets::LeavesFailingCall, default, ViolationKind::StuckCall, 2),
        (Tickets::RenamesTag, default, ViolationKind::StuckMessage, 3),
    ] {
        let found = search(&simulation(flaw, config).unwrap(), 1)
            .failure
            .unwrap_or_else(|| panic!("{flaw:?} passed"));
        assert_eq!((found.violation.kind, found.steps.len()), (kind, steps), "{flaw:?}: {}", found.script);
        let Some(CaseFailure::StepMismatch { step, reason, .. }) =
            run_script(&found.script, flaw, Tickets::Correct)
        else {
            panic!("{flaw:?}: {}", found.script)
        };
        assert_eq!((step, reason), (steps, found.violation.message));
        assert!(run_script(&found.script, Tickets::Correct, Tickets::Correct).is_none(), "{}", found.script);
    }
}

#[test]
fn workload_respects_access_and_users_survive_shrinking() {
    let simulation = |config: &str| {
        Simulation::new(application(Tickets::ForUsers, Tickets::ForUsers), Config::parse(config).unwrap())
            .unwrap()
    };
    for (config, method, expected) in [
        ("", "ticket", [true, true]),
        ("", "redeem", [false, true]),
        ("", "pay", [true, false]),
        ("", "closed", [false, false]),
        ("weights.closed = 10", "closed", [true, false]),
        ("users = []", "redeem", [false, false]),
    ] {
        let (simulation, name) = (simulation(config), format!(r#""method":"{method}""#));
        let mut steps = simulation.run_seed(1).unwrap().steps;
        steps.retain(|step| step.to_string().contains(&name));
        let callers =
            [false, true].map(|is_user| steps.iter().any(|step| step.get("user").is_some() == is_user));
        assert_eq!(callers, expected, "{config}: {method}");
    }
    let user = r#"{ claims = { org = "a" }, subject = "cy" }"#;
    let script = search(&simulation(&format!("{INVARIANT}\nusers = [{user}]")), 1).failure.unwrap().script;
    assert_eq!(
        script.matches(&format!(r#"user = {user}, call = {{ method = "redeem""#)).count(),
        2,
        "{script}"
    );
    assert!(matches!(
        run_script(&script, Tickets::ForUsers, Tickets::Correct),
        Some(CaseFailure::StepMismatch { step: 4, .. })
    ));
}

#[test]
fn configuration_excludes_faults_methods_and_values() {
    for (flaw, config) in [
        (Tickets::FailsOnUnknown, "faults.unknown = 0"),
        (Tickets::Traps, "weights.pay = 0"),
        (Tickets::Traps, "values.'pay.note' = ['a']"),
    ] {
        assert_eq!(search(&simulation(flaw, config).unwrap(), 2).failure, None, "{config}");
    }
}

#[test]
fn flaw_that_the_upgrade_fixes_is_not_reported() {
    let simulation =
        Simulation::new(application(Tickets::Correct, Tickets::Traps), Config::default()).unwrap();
    assert_eq!(search(&simulation, 2).failure, None);
}

#[test]
fn invalid_configuration_is_refused_before_the_search() {
    for (config, expected) in [
        ("seeds = 1", "unknown field `seeds`"),
        ("calls = 0", "calls: expected 1 to 10000"),
        ("faults.fire = 1", "unknown variant `fire`"),
        ("values.seat = []", "is empty"),
        ("values.sit = ['a']", "no method has an argument \"sit\""),
        ("values.'closed.note' = ['a']", "closed has no argument"),
        ("results.ticket = 'other.ticket'", "unknown group \"other\""),
        ("weights.reedem = 1", "did you mean redeem?"),
        ("weights = { ticket = 0, redeem = 0, pay = 0, closed = 0, once = 0 }", "no method is left"),
        ("callers = [{ name = 'a' }]", "callers: missing field `role`"),
        ("setup = [{ call.method = 'closed' }]", "setup, step 1: tickets.closed gave NO"),
        ("users = ['']", "users: a user needs a subject"),
        ("users = [{ subject = 'a', claim = {} }]", "users: expected a subject"),
        ("users = [{ subject = 'a', claims = 1 }]", "users: `claims` must be a table"),
        ("setup = [{ user = 'a', restart = true }]", "`user` is only for"),
        ("setup = [{ user = 'a', call.method = 'pay' }]", "tickets.pay gave FORBIDDEN"),
        ("setup = [{}]", "setup, step 1: the step has no action"),
        ("endpoints.bank.responses = [{ status = 503 }]", "never sees the status 503"),
        ("invariant = [{ method = 'pay' }]", "must be a query"),
        ("invariant = [{ method = 'once' }]", "lacks \"rows\""),
        ("invariant = [{ method = 'once', args.row.table = 'uses' }]", "no argument \"row\""),
        ("invariant = [{ method = 'once', args.rows.table = 'use' }]", "no such table"),
        ("invariant = [{ method = 'once', args.rows.calls = 'pai' }]", "unknown method"),
        ("invariant = [{ method = 'once', args.rows.events = 'a' }]", "no event"),
        ("invariant = [{ method = 'once', args.rows.endpoint = 'a' }]", "[endpoints.a]"),
    ] {
        let error = simulation(Tickets::Correct, config).err().expect(config).to_string();
        assert!(error.contains(expected), "{config}: {error}");
    }
}

#[test]
fn generated_strings_satisfy_their_constraints() {
    let text = |constraints| Texts::default().nth(1, &serde_json::from_value(constraints).unwrap());
    assert_eq!(text(json!({"minLength": 3})), "b00");
    assert_eq!(text(json!({"pattern": "^(ab)+-$", "minLength": 5, "maxLength": 6})), "abab-");
    assert!(text(json!({"pattern": r"^\d{3}$"})).parse::<u16>().is_ok());
    assert_eq!(text(json!({"pattern": "(?=unsupported)"})), "b");
    assert!(text(json!({"pattern": "((a{1000}){1000}){1000}"})).len() <= 1024);
}

#[test]
fn any_text_survives_being_saved() {
    let value = json!({"": ["\"\\\n\0\u{7f}é", -1, 1e21, {}], "a.b": {"$null": true}});
    let parsed: Json = toml::from_str(&format!("value = {}", inline(&value))).unwrap();
    assert_eq!(parsed.0["value"], value);
}
