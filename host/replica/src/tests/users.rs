//! Tests of end users: closed plugins, idempotency keys and traps.

use super::{
    activation::assert_reproducible,
    harness::{Host, KINDS, reply_text},
    on_disk::assert_summary_is_exact,
};
use crate::{
    Activation, Command, EntryBody, Order, Ticket,
    portable::exceeded_limits,
    ports::Outcome,
    tables::{RetentionAnswer, RetentionRefusal, SessionAnswer, SessionRefusal, Tables},
    testing::NativePlugin,
};
use quorate_types::{Caller, MachineKind, PluginDigest, Route};
use std::sync::Arc;

pub(super) fn user(subject: &str) -> Caller {
    Caller::user("shop", "login", subject, "{}")
}

/// Returns a token that has the name of the user `ada`.
fn namesake() -> Caller {
    Caller::new(Some("shop"), user("ada").name(), "write")
}

fn keyed(key: &str, caller: Caller) -> Command {
    Command::keyed("add a 1", key.parse().unwrap()).with_caller(Some(caller))
}

/// Returns both kinds of machine with their keys in memory, and one with its keys on disk.
pub(super) fn hosts() -> [Host; 3] {
    let on_disk = Host::with_limits(MachineKind::Store, &[("idempotency_keys_max", 1 << 30)]);
    [Host::new(MachineKind::Memory), Host::new(MachineKind::Store), on_disk]
}

#[test]
fn closed_plugin_never_runs_a_users_call() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let (open, closed) = (host.replica.plugin_digest(), PluginDigest::of(b"closed"));
        host.disk.plugins.add(open, Arc::new(NativePlugin::new(kind)));
        host.disk.plugins.add(closed, Arc::new(NativePlugin::new(kind).closed_to_users()));
        let activate = |number, plugin| EntryBody::Order {
            time_ms: 5,
            order: Order::Activate(Activation { number, plugin }),
        };
        host.append(activate(1, closed));
        assert!(host.apply_at(5, keyed("1", user("ada"))).outcome.is_closed_to_users());
        assert!(host.query_as(&"get a".into(), Some(&user("ada"))).unwrap().outcome.is_closed_to_users());
        // A memory machine replays the log after the trap, and again for the query.
        host.apply(&["trap"]);
        assert_eq!(reply_text(&host.apply_at(5, keyed("1", namesake()))), "1");
        assert_eq!(host.get("a"), "1");
        assert_reproducible(&mut host);
        host.append(activate(2, open));
        assert_eq!(reply_text(&host.apply_at(5, keyed("1", user("ada")))), "2");
    }
}

#[test]
fn keys_belong_to_their_user_for_five_minutes() {
    for route in [None, Some(Route::to("route"))] {
        for mut host in hosts() {
            let replies = |host: &mut Host, time_ms| {
                let with_new_claims = Caller::user("shop", "login", "ada", r#"{"org":1}"#);
                [namesake(), user("ada"), user("bob"), with_new_claims].map(|caller| {
                    reply_text(&host.apply_at(time_ms, keyed("1", caller).with_route(route.clone())))
                })
            };
            assert_eq!(replies(&mut host, 5), ["1", "2", "3", "2"]);
            host.append(EntryBody::Checkpoint { time_ms: 5 });
            assert_reproducible(&mut host);
            assert_eq!(replies(&mut host, 300_005), ["1", "2", "3", "2"]);
            assert_eq!(replies(&mut host, 300_006), ["1", "4", "5", "4"]);
        }
    }
}

#[test]
fn raised_retention_applies_to_the_new_keys_of_users() {
    for mut host in hosts() {
        host.apply_at(5, keyed("old", user("ada")));
        assert_eq!(host.set_limits(&[("user_idempotency_retention_ms", 3_600_000)]), None);
        host.apply_at(5, keyed("new", user("ada")));
        assert_reproducible(&mut host);
        for (time_ms, key, sum) in
            [(360_000, "new", "2"), (360_000, "old", "3"), (3_600_005, "new", "2"), (3_600_006, "new", "4")]
        {
            assert_eq!(reply_text(&host.apply_at(time_ms, keyed(key, user("ada")))), sum);
        }
    }
}

#[test]
fn users_and_tokens_have_separate_budgets() {
    for limit in ["idempotency_keys_max", "idempotency_bytes_max"] {
        for mut host in hosts() {
            assert_eq!(host.set_limits(&[(limit, 1)]), None);
            for (time_ms, key, caller, is_full) in [
                (5, "1", user("ada"), false),
                (5, "2", user("bob"), true),
                (5, "3", namesake(), false),
                (300_006, "4", namesake(), true),
                (300_006, "5", user("bob"), false),
            ] {
                let outcome = host.apply_at(time_ms, keyed(key, caller)).outcome;
                let is_refused = matches!(
                    outcome,
                    Outcome::Retention(RetentionAnswer::Refused(RetentionRefusal::KeysFull { keys: 1, .. }))
                );
                assert_eq!(is_refused, is_full, "{limit}, key {key}");
            }
            let (tables, limits) = (&host.replica.applied().tables, host.replica.limits());
            assert_eq!((tables.keys.count(), tables.keys.unexpired(0).0), (2, 1));
            assert_eq!(Tables::import(tables.export(true), 100, limits).unwrap().keys, tables.keys);
            assert!(exceeded_limits(tables, limits).is_empty());
            if host.kind == MachineKind::Store {
                host.set_limits(&[("idempotency_keys_max", 1 << 30)]);
                assert_summary_is_exact(&host);
            }
        }
    }
}

#[test]
fn user_does_not_own_the_cached_reply_of_a_namesake() {
    let mut host = Host::new(MachineKind::Store);
    let opened = host.apply_at(5, Command::OpenSession { timeout_ms: 60_000, scope: 0 }).outcome;
    let Outcome::Session(SessionAnswer::Opened(opened)) = opened else { panic!("{opened:?}") };
    let ticket = Some(Ticket { session: opened.session, sequence: 1, answered_below: 1 });
    let [_, repeated] = [namesake(), user("ada")]
        .map(|caller| host.apply_at(5, Command::ticketed("add a 1", ticket).with_caller(Some(caller))));
    assert_eq!(repeated.outcome, Outcome::Session(SessionAnswer::Refused(SessionRefusal::OtherCommand)));
}

#[test]
fn traps_of_users_do_not_count_toward_freezing() {
    let mut host = Host::new(MachineKind::Store);
    for (command, caller, traps) in
        [("trap", namesake(), 1), ("trap", user("ada"), 1), ("add a 1", user("ada"), 0)]
    {
        host.apply_at(5, Command::new(command).with_caller(Some(caller)));
        assert_eq!(host.replica.applied().poison.traps_in_a_row, traps);
    }
}
