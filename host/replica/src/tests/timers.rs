//! Tests of setting, canceling and firing timers, for both kinds of machine.

use super::harness::{FUEL, Host, KINDS, reply_text, trap_kind};
use crate::{
    EntryBody,
    ports::{Outcome, TrapKind},
};
use bytes::Bytes;

// `Host::apply` stamps its commands with a log time of 5 ms.

fn pending(host: &Host) -> Vec<(u64, u64)> {
    host.replica.applied().timers.iter().collect()
}

fn fire_count(host: &mut Host, id: u64) -> String {
    host.get(&format!("fired-{id}"))
}

#[test]
fn timer_fires_once_at_first_timer_log_entry_after_due_time() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["timer 10 95"]);
        assert_eq!(host.replica.applied().timers.next_ms(), Some(100), "{kind}");
        assert!(host.fire_timers(99).is_empty(), "{kind}");
        let calls = host.fire_timers(100);
        assert_eq!(calls.len(), 1, "{kind}");
        assert_eq!(calls[0].events[0].payload, Bytes::from_static(b"10"), "{kind}");
        assert_eq!(fire_count(&mut host, 10), "1", "{kind}");
        assert!(host.fire_timers(200).is_empty(), "{kind}: the timer has already fired");
        assert_eq!(host.replica.applied().timers.next_ms(), None, "{kind}");
    }
}

#[test]
fn canceled_or_rescheduled_timer_skips_its_old_time() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["timer 10 95", "timer 20 95", "cancel 10", "timer 20 195"]);
        assert!(host.fire_timers(150).is_empty(), "{kind}");
        assert_eq!(host.fire_timers(200).len(), 1, "{kind}");
        assert_eq!(
            (fire_count(&mut host, 10), fire_count(&mut host, 20)),
            ("0".into(), "1".into()),
            "{kind}"
        );
    }
}

#[test]
fn rejected_or_trapped_command_changes_no_timers() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["timer 10 95", "timer-and-reject 10", "timer-and-reject 20", "trap"]);
        assert_eq!(pending(&host), [(10, 100)], "{kind}");
    }
}

#[test]
fn timers_fire_in_due_order_within_one_entry() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["timer 10 300", "timer 30 200", "timer 20 200"]);
        let calls = host.fire_timers(1_000);
        let order: Vec<_> = calls.iter().map(|call| call.events[0].payload.clone()).collect();
        assert_eq!(order, ["20", "30", "10"], "{kind}");
    }
}

#[test]
fn timer_canceled_by_an_earlier_timer_does_not_fire() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["timer 24 20", "timer 25 30", "timer 26 40"]);
        let calls = host.fire_timers(1_000);
        assert_eq!(calls.len(), 2, "{kind}: 24 cancels 25");
        assert_eq!(
            (fire_count(&mut host, 25), fire_count(&mut host, 26)),
            ("0".into(), "1".into()),
            "{kind}"
        );
    }
}

#[test]
fn timer_can_reschedule_itself() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["timer 3 20"]);
        assert_eq!(host.fire_timers(1_000).len(), 1, "{kind}");
        assert_eq!(pending(&host), [(3, 1_100)], "{kind}");
        assert_eq!((host.fire_timers(1_099).len(), host.fire_timers(1_100).len()), (0, 1), "{kind}");
        assert_eq!(fire_count(&mut host, 3), "2", "{kind}");
    }
}

#[test]
fn timer_calls_reject_and_trap_like_commands() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["add a 1", "timer 1 20", "timer 2 30", "timer 5 40"]);
        let calls = host.fire_timers(100);
        assert_eq!(calls[0].outcome, Outcome::Rejection(Bytes::from_static(b"as asked")), "{kind}");
        assert_eq!(trap_kind(&calls[1]), Some(TrapKind::Instruction), "{kind}");
        assert_eq!((trap_kind(&calls[2]), calls[2].fuel), (Some(TrapKind::OutOfFuel), FUEL), "{kind}");
        for id in [1, 2, 5] {
            assert_eq!(fire_count(&mut host, id), "0", "{kind}: the timer's changes are discarded");
        }
        assert!(calls.iter().all(|call| call.events.is_empty()), "{kind}");
        assert!(pending(&host).is_empty(), "{kind}: a fired timer is removed, whatever its outcome");
        assert_eq!(reply_text(&host.apply_one("add a 1")), "2", "{kind}: the machine keeps running");
    }
}

#[test]
fn exceeding_the_timer_limit_traps() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let calls = host.apply(&["timer 10 50", "timer 20 50", "timer 30 50", "timer 40 50", "timer 10 60"]);
        let kinds: Vec<_> = calls.iter().map(trap_kind).collect();
        assert_eq!(kinds, [None, None, None, Some(TrapKind::LimitExceeded), None], "{kind}");
        assert_eq!(pending(&host), [(10, 65), (20, 55), (30, 55)], "{kind}");
        assert_eq!(calls[3].timers.len(), 0, "{kind}");
    }
}

#[test]
fn due_time_respects_the_minimum_delay() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["timer 10 0"]);
        assert_eq!(pending(&host), [(10, 15)], "{kind}");
    }
}

#[test]
fn timers_survive_restarts_snapshots_and_loss_of_unflushed_writes() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["timer 10 95", "timer 20 195"]);
        host.disk.state.flush();
        host.fire_timers(100);
        let applied = host.replica.applied().clone();
        host.disk.state.crash();
        host.restart();
        assert_eq!(*host.replica.applied(), applied, "{kind}");
        assert_eq!(fire_count(&mut host, 10), "1", "{kind}: the timer fires exactly once");

        let index = super::snapshots::take_snapshot(&mut host);
        let mut other = Host::new(kind);
        other.disk.snapshots.receive_newest(&host.disk.snapshots);
        other.replica.install_snapshot(index).expect("no fault");
        assert_eq!(pending(&other), [(20, 200)], "{kind}");
        let entry = host.disk.history.push(1, EntryBody::Timers { time_ms: 200 });
        let result = host.replica.apply(&entry).expect("no fault");
        assert_eq!(other.replica.apply(&entry).expect("no fault"), result, "{kind}");
        assert_eq!(result.commands.len(), 1, "{kind}");
        assert_eq!(other.replica.applied(), host.replica.applied(), "{kind}");
    }
}

#[test]
fn rebuild_replays_fired_timers_except_trapped_ones() {
    let mut host = Host::new(quorate_types::MachineKind::Memory);
    host.apply(&["timer 10 20", "timer 2 30", "timer 4 40"]);
    host.checkpoint();
    host.apply(&["cancel 10", "timer 30 20"]);
    let calls = host.fire_timers(100);
    assert_eq!(calls.iter().filter(|call| trap_kind(call).is_some()).count(), 1);
    host.apply(&["timer 3 20", "trap"]);
    host.fire_timers(200);
    let (applied, sum) = (host.replica.applied().clone(), reply_text(&host.query("sum")));
    host.apply(&["trap", "add a 0"]);
    assert_eq!(reply_text(&host.query("sum")), sum);
    host.restart();
    assert_eq!(reply_text(&host.query("sum")), sum);
    assert_eq!(applied.timers, host.replica.applied().timers);
}

#[test]
fn timer_changes_affect_the_digest() {
    for kind in KINDS {
        let digest = |command: &str| {
            let mut host = Host::new(kind);
            host.apply(&[command]);
            host.replica.applied().digest
        };
        let all = ["timer 10 50", "timer 20 50", "timer 10 60", "cancel 10", "cancel 20", "log nothing"];
        let digests: std::collections::BTreeSet<_> = all.map(|command| digest(command).0).into();
        assert_eq!(digests.len(), all.len(), "{kind}");
    }
}
