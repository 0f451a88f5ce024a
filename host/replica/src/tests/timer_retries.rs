//! Tests of trapped timers: how they are reported, and how they are retried with backoff.

use super::{
    activation::assert_reproducible,
    harness::{Host, KINDS, reply_text},
};
use crate::{Activation, EntryBody, Order, testing::NativePlugin};
use quorate_types::{MachineKind, PluginDigest, SettingsEdit};
use std::sync::Arc;

fn set_backoff(host: &mut Host, number: u64, time_ms: u64, backoff_ms: u64) {
    let edit = SettingsEdit::new(None, [("timer_retry_ms_max", backoff_ms)]).unwrap();
    host.append(EntryBody::Order { time_ms, order: Order::Reconfigure { number, edit } });
}

/// Creates a group with timer retries enabled, whose timer 9000 has trapped at 100 ms. The timer traps until
/// `strength` reaches 10.
fn host_with_trapped_timer(kind: MachineKind) -> Host {
    let mut host = Host::new(kind);
    host.disk.plugins.add(PluginDigest::of(b"native"), Arc::new(NativePlugin::new(kind)));
    set_backoff(&mut host, 1, 5, 5_000);
    host.apply(&["add strength 1", "timer 9000 95"]);
    host.fire_timers(100);
    host
}

/// Returns the ID, trap count and retry time of each reported timer.
fn reported(host: &Host) -> Vec<(u64, u32, Option<u64>)> {
    let report = host.replica.timer_traps().report(&host.replica.applied().timers, 0);
    report.into_iter().map(|timer| (timer.id, timer.traps, timer.retry_ms)).collect()
}

#[test]
fn trapped_timer_is_dropped_and_reported_by_default() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        // Timer 24 cancels 25, so the second call belongs to 32.
        host.apply(&["timer 24 20", "timer 25 30", "timer 32 40"]);
        host.fire_timers(100);
        host.apply(&["add a 1", "timer-and-reject 32"]);
        assert_eq!(reported(&host), [(32, 1, None)], "{kind}");
        assert!(host.replica.applied().timers.is_empty(), "{kind}");
        host.apply(&["timer 32 500"]);
        assert_eq!(reported(&host), [(32, 1, Some(505))], "{kind}");
        host.apply(&["cancel 32"]);
        assert_eq!(reported(&host), [], "{kind}");
    }
}

#[test]
fn the_backoff_doubles_up_to_the_limit_and_survives_restarts_and_snapshots() {
    for kind in KINDS {
        let mut host = host_with_trapped_timer(kind);
        for (traps, due_ms) in (1..).zip([1_100, 3_100, 7_100, 12_100, 17_100]) {
            host.restart();
            assert_eq!(reported(&host), [(9000, traps, Some(due_ms))], "{kind}");
            assert_eq!(
                (host.fire_timers(due_ms - 1).len(), host.fire_timers(due_ms).len()),
                (0, 1),
                "{kind}"
            );
        }
        if kind == MachineKind::Memory {
            host.checkpoint();
        }
        assert_reproducible(&mut host);
    }
}

#[test]
fn successful_timer_retry_takes_effect_exactly_once_even_when_replayed() {
    for kind in KINDS {
        let mut host = host_with_trapped_timer(kind);
        host.fire_timers(1_100);
        host.apply(&["add strength 9"]);
        assert_eq!((host.fire_timers(3_100).len(), host.fire_timers(60_000).len()), (1, 0), "{kind}");
        assert_eq!(reported(&host), [], "{kind}");
        assert_eq!(host.get("fired-9000"), "1", "{kind}: in the observer");
        assert_eq!(
            reply_text(&host.apply(&["trap", "add fired-9000 0"])[1]),
            "1",
            "{kind}: in a rebuilt instance"
        );
    }
}

#[test]
fn upgrade_retries_trapped_timers_immediately() {
    for kind in KINDS {
        let mut host = host_with_trapped_timer(kind);
        // The migration multiplies `strength` by ten.
        let plugin = PluginDigest::of(b"fixed");
        host.disk.plugins.add(plugin, Arc::new(NativePlugin::with_state_version(kind, 1)));
        host.append(EntryBody::Order {
            time_ms: 200,
            order: Order::Activate(Activation { number: 2, plugin }),
        });
        assert_eq!(reported(&host), [(9000, 1, Some(200))], "{kind}");
        host.fire_timers(200);
        assert_eq!((host.get("fired-9000").as_str(), reported(&host)), ("1", vec![]), "{kind}");
    }
}

#[test]
fn setting_or_canceling_a_timer_replaces_its_retry() {
    for kind in KINDS {
        let mut host = host_with_trapped_timer(kind);
        host.apply(&["timer 9000 195"]);
        assert_eq!(reported(&host), [(9000, 1, Some(200))], "{kind}");
        host.fire_timers(200);
        assert_eq!(reported(&host), [(9000, 2, Some(1_200))], "{kind}");
        // Timer 1 is rejected, which is a deliberate answer and so is not retried.
        host.apply(&["cancel 9000", "timer 1 295"]);
        assert_eq!((host.fire_timers(2_000).len(), host.fire_timers(60_000).len()), (1, 0), "{kind}");
        assert_eq!(reported(&host), [], "{kind}");
    }
}

#[test]
fn disabling_retries_allows_one_last_attempt() {
    for kind in KINDS {
        let mut host = host_with_trapped_timer(kind);
        set_backoff(&mut host, 2, 200, 0);
        assert_eq!((host.fire_timers(200).len(), host.fire_timers(60_000).len()), (1, 0), "{kind}");
        assert_eq!(reported(&host), [(9000, 2, None)], "{kind}");
    }
}
