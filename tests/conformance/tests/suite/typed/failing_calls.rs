//! Tests how upgrades and operators retry and cancel failing calls.

use super::{
    orders::{edit_with, editor_with_upgrade_timer, upgrade},
    probe::{Probe, events, rejection, request},
};
use quorate_guests::typed_store::scheduled_call;
use quorate_replica::ports::{GroupLimits, Outcome};
use quorate_script::ScriptReplica;
use quorate_types::Caller;
use serde_json::json;

/// Stores calls, each given by its ID, method and attempts, that are due in half an hour. Then upgrades to the probe.
fn upgrade_with(probe: &mut Probe, calls: &[(String, &str, u32)]) {
    let edits = calls.iter().flat_map(|(id, method, attempts)| {
        scheduled_call(b"r", id, 1_800_000, *attempts, &request(method, &json!({"id": id})))
    });
    edit_with(&mut probe.replica, &editor_with_upgrade_timer(), edits.collect());
    upgrade(&mut probe.replica, &probe.subject);
}

/// Advances by 200 ms. Returns the attempt of each call that succeeded, and the number of those that failed.
fn run(probe: &mut Probe) -> (Vec<u64>, usize) {
    let calls: Vec<_> = (0..20).flat_map(|_| probe.replica.advance_time(10).unwrap()).collect();
    let attempts = calls.iter().flat_map(events).map(|event| event[1]["attempt"].as_u64().unwrap());
    (attempts.collect(), calls.iter().filter(|call| !matches!(call.outcome, Outcome::Reply(_))).count())
}

pub(super) fn upgrade_retries_each_failing_call_once(probe: &mut Probe) {
    let kinds = [("run", 12), ("missing", 12), ("run", 0)].into_iter().cycle();
    let calls: Vec<_> =
        (0..120).zip(kinds).map(|(id, (method, attempts))| (id.to_string(), method, attempts)).collect();
    upgrade_with(probe, &calls);
    assert!(probe.replica.restart().unwrap());
    assert_eq!(run(probe), (vec![12; 40], 40));
    assert_eq!(probe.replica.replica().applied().timers.iter().collect::<Vec<_>>(), [(32, 1_800_000)]);
    assert!(!probe.replica.pairs().contains_key(&b"\xfe\x06"[..]));

    // All calls become due before the sweep's first step.
    upgrade_with(probe, &[("late".to_owned(), "run", 0)]);
    let fired = probe.replica.advance_time(7_200_000).unwrap();
    assert!(fired.iter().all(|call| matches!(call.outcome, Outcome::Reply(_))), "{fired:?}");
    assert_eq!(run(probe), (vec![1; 41], 40));
}

pub(super) fn sweep_needs_no_further_timer(probe: &mut Probe) {
    let limits = GroupLimits { timers_max: 33, ..probe.subject.limits.clone() };
    probe.replica = ScriptReplica::new(probe.subject.plugin.clone(), probe.subject.digest, limits).unwrap();
    // Each batch fills the slots, and its failures leave them filled.
    upgrade_with(probe, &Vec::from_iter((0..96).map(|id| (id.to_string(), "missing", 12))));
    assert_eq!(run(probe), (vec![], 96));

    upgrade(&mut probe.replica, &probe.subject);
    let fills_all_slots = (0..5).any(|_| {
        probe.replica.advance_time(10).unwrap();
        probe.replica.replica().applied().timers.len() == 33
    });
    assert!(fills_all_slots);
    upgrade(&mut probe.replica, &probe.subject);
    // The interrupted sweep has retried two batches, and the new one retries all calls.
    assert_eq!(run(probe), (vec![], 64 + 96));
    assert_eq!(probe.replica.replica().applied().timers.len(), 1);
}

pub(super) fn only_operators_retry_and_cancel_a_failing_call(probe: &mut Probe) {
    upgrade_with(probe, &[("stuck".to_owned(), "missing", 12), ("healthy".to_owned(), "run", 0)]);
    run(probe);
    let (stuck, before) = (json!({"key": "r", "id": "stuck"}), probe.replica.pairs());
    let token = |role| Caller::new(Some("acme"), "ada", role);
    for method in ["$retry", "$cancel"] {
        for caller in [Caller::user("acme", "login", "admin", "{}"), token("group"), token("write")] {
            probe.replica.set_caller(Some(caller));
            assert_eq!(rejection(&probe.apply(request(method, &stuck)))["code"], "FORBIDDEN");
        }
        probe.replica.set_caller(Some(token("publish")));
        assert_eq!(
            rejection(&probe.replica.query(&request(method, &stuck)).unwrap())["code"],
            "UNKNOWN_METHOD"
        );
        for args in [
            json!({"id": "stuck"}),
            json!({"key": "r", "id": 1}),
            json!({"key": "r", "id": "stuck", "all": true}),
        ] {
            assert_eq!(rejection(&probe.apply(request(method, &args)))["code"], "INVALID_ARGUMENTS");
        }
        for args in [json!({"key": "r", "id": "healthy"}), json!({"key": "", "id": "stuck"})] {
            assert_eq!(probe.command(method, &args), false);
        }
    }
    assert_eq!(probe.replica.pairs(), before);

    for caller in [Some(token("publish")), Some(token("admin")), None] {
        probe.replica.set_caller(caller);
        assert_eq!(probe.command("$retry", &stuck), true);
        assert_eq!(run(probe), (vec![], 1));
    }
    assert_eq!(probe.command("$cancel", &stuck), true);
    probe.replica.advance_time(7_200_000).unwrap();
    assert_eq!(run(probe), (vec![1], 0));
}
