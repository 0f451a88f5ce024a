//! Tests of groups that freeze after too many consecutive traps.

use super::harness::{Host, KINDS, reply_text, trap_kind};
use crate::{
    Activation, EntryBody, Order,
    ports::{Call, Outcome, TrapKind},
    testing::NativePlugin,
};
use quorate_types::PluginDigest;
use std::sync::Arc;

fn apply_order(host: &mut Host, order: Order) {
    host.append(EntryBody::Order { time_ms: 7, order });
}

fn is_frozen(call: &Call) -> bool {
    call.outcome == Outcome::Frozen
}

#[test]
fn group_freezes_mid_entry_and_resumes_after_unfreeze() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        apply_order(&mut host, Order::FreezeAfter { traps: 2 });
        let calls = host.apply(&["add a 1", "trap", "add a 1", "trap", "trap", "add a 1", "trap"]);
        assert_eq!(reply_text(&calls[2]), "2", "only two consecutive traps freeze the group");
        assert_eq!(trap_kind(&calls[4]), Some(TrapKind::Instruction));
        assert!(calls[5..].iter().all(is_frozen), "{calls:?}");
        let frozen_at = host.replica.applied().poison.frozen_at;
        assert_eq!(frozen_at, Some(host.replica.applied().index));
        assert!(is_frozen(&host.apply_one("add a 1")));
        assert_eq!(host.get("a"), "2", "a frozen group still answers queries");
        let before = host.replica.applied().clone();
        host.restart();
        assert_eq!(*host.replica.applied(), before);
        assert!(is_frozen(&host.apply_one("add a 1")));

        apply_order(&mut host, Order::Unfreeze);
        assert_eq!(reply_text(&host.apply_one("add a 1")), "3");
        let calls = host.apply(&["trap", "add a 1"]);
        assert_eq!(reply_text(&calls[1]), "4", "unfreezing resets the trap count");
        host.restart();
        assert_eq!(host.get("a"), "4");
    }
}

#[test]
fn timers_wait_while_a_group_is_frozen() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        apply_order(&mut host, Order::FreezeAfter { traps: 1 });
        host.apply(&["timer 20 50", "timer 30 60", "trap"]);
        assert_eq!(host.fire_timers(1_000), []);
        assert_eq!(host.replica.applied().timers.len(), 2);
        apply_order(&mut host, Order::Unfreeze);
        // This command makes a memory machine rebuild its instance. The replay must not fire timers for the
        // timer entry that was applied while the group was frozen.
        host.apply(&["add a 1"]);
        assert_eq!(host.fire_timers(1_000).len(), 2);
        assert_eq!(host.get("fired-20"), "1");
        host.restart();
        assert_eq!(host.get("fired-30"), "1");
    }
}

#[test]
fn trapped_timer_counts_toward_freezing() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        apply_order(&mut host, Order::FreezeAfter { traps: 1 });
        host.apply(&["timer 12 50", "timer 13 60"]);
        assert_eq!(host.fire_timers(1_000).len(), 1, "the second timer must not fire");
        assert!(host.replica.applied().poison.is_frozen());
    }
}

#[test]
fn successful_upgrade_unfreezes_the_group() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let digest = PluginDigest::of(b"next");
        host.disk.plugins.add(digest, Arc::new(NativePlugin::with_state_version(kind, 1)));
        apply_order(&mut host, Order::FreezeAfter { traps: 1 });
        host.apply(&["refuse-migrate", "trap"]);
        apply_order(&mut host, Order::Activate(Activation { number: 1, plugin: digest }));
        assert!(is_frozen(&host.apply_one("add a 1")), "a failed upgrade does not unfreeze the group");
        apply_order(&mut host, Order::Unfreeze);
        host.apply(&["remove refuse-migrate", "trap"]);
        apply_order(&mut host, Order::Activate(Activation { number: 2, plugin: digest }));
        assert_eq!(reply_text(&host.apply_one("add a 1")), "1");
        assert_eq!(host.replica.applied().poison.freeze_after, 1, "an upgrade keeps the freeze threshold");
    }
}

#[test]
fn freezing_does_not_depend_on_batching() {
    for kind in KINDS {
        let commands = ["trap", "add a 1", "trap", "trap", "add a 1"];
        let (mut batched, mut unbatched) = (Host::new(kind), Host::new(kind));
        apply_order(&mut batched, Order::FreezeAfter { traps: 2 });
        apply_order(&mut unbatched, Order::FreezeAfter { traps: 2 });
        let outcomes =
            |calls: Vec<Call>| -> Vec<Outcome> { calls.into_iter().map(|call| call.outcome).collect() };
        let together = outcomes(batched.apply(&commands));
        let apart =
            commands.iter().flat_map(|command| outcomes(unbatched.apply(&[command]))).collect::<Vec<_>>();
        assert_eq!(together, apart);
    }
}
