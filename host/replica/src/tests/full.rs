//! Tests of full groups, whose tenant has reached its storage quota.

use super::harness::{Host, reply_text};
use crate::{
    EntryBody, Order,
    ports::{Call, Outcome},
};
use quorate_types::MachineKind;

fn apply_order(host: &mut Host, order: Order) {
    host.append(EntryBody::Order { time_ms: 7, order });
}

fn is_full(call: &Call) -> bool {
    call.outcome == Outcome::Full
}

#[test]
fn full_group_refuses_growth_until_space_is_freed() {
    let mut host = Host::new(MachineKind::Store);
    host.apply(&["add a 1", "add b 1", "add c 1"]);
    apply_order(&mut host, Order::Full { bytes: 100, covers_messages: false });
    let calls = host.apply(&["add d 1", "add a 1", "remove b", "add d 1", "add c 99"]);
    assert!(is_full(&calls[0]) && is_full(&calls[3]), "{calls:?}");
    assert!(calls[0].fuel > 0 && calls[0].events.is_empty());
    assert_eq!((reply_text(&calls[1]), reply_text(&calls[4])), ("2".to_owned(), "100".to_owned()));
    assert_eq!([host.get("b"), host.get("d")], ["0", "0"]);
    let before = host.replica.applied().clone();
    assert_eq!(
        before.full.expect("the group is full").growth_bytes,
        0,
        "two bytes were removed and two were added"
    );
    host.restart();
    assert_eq!(*host.replica.applied(), before);
    assert!(is_full(&host.apply_one("add d 1")));

    assert!(!is_full(&host.apply_one("clear")), "clearing the whole state is allowed");
    assert!(host.replica.applied().full.expect("the group is full").growth_bytes < 0);
    apply_order(&mut host, Order::Room);
    assert_eq!(reply_text(&host.apply_one("add d 1")), "1");
}

#[test]
fn full_group_outcomes_do_not_depend_on_batching() {
    let commands = ["add b 1", "remove a", "add b 1", "add a 1", "add a 1"];
    let (mut batched, mut unbatched) = (Host::new(MachineKind::Store), Host::new(MachineKind::Store));
    for host in [&mut batched, &mut unbatched] {
        host.apply(&["add a 1"]);
        apply_order(host, Order::Full { bytes: 0, covers_messages: false });
    }
    let outcomes = |calls: Vec<Call>| calls.into_iter().map(|call| call.outcome).collect::<Vec<_>>();
    let together = outcomes(batched.apply(&commands));
    let apart = commands.iter().flat_map(|command| outcomes(unbatched.apply(&[command]))).collect::<Vec<_>>();
    assert_eq!(together, apart);
    assert_eq!(batched.replica.applied().full, unbatched.replica.applied().full);
}

#[test]
fn timers_fire_in_a_full_group() {
    let mut host = Host::new(MachineKind::Store);
    host.apply(&["timer 20 50"]);
    apply_order(&mut host, Order::Full { bytes: 0, covers_messages: false });
    assert_eq!(host.fire_timers(1_000).len(), 1);
    assert_eq!(host.get("fired-20"), "1");
    assert!(host.replica.applied().full.expect("the group is full").growth_bytes > 0);
}

#[test]
fn a_full_memory_machine_reuses_its_memory_and_does_not_grow() {
    let mut host = Host::new(MachineKind::Memory);
    host.apply(&["add a 1", "add b 1"]);
    apply_order(&mut host, Order::Full { bytes: 100, covers_messages: false });
    let calls = host.apply(&["add c 1", "add a 1", "remove b", "add d 1", "add e 1"]);
    assert_eq!(calls.iter().map(is_full).collect::<Vec<_>>(), [true, false, false, false, true]);
    // Restart first from the log, and then from a checkpoint.
    for _ in 0..2 {
        let before = host.replica.applied().clone();
        host.restart();
        assert_eq!(*host.replica.applied(), before);
        assert!(is_full(&host.apply_one("add c 1")));
        assert_eq!(["a", "b", "c", "d", "e"].map(|name| host.get(name)), ["2", "0", "0", "1", "0"]);
        host.checkpoint();
    }
    apply_order(&mut host, Order::Room);
    assert_eq!(reply_text(&host.apply_one("add c 1")), "1");
}

#[test]
fn full_memory_machine_defers_timers_once_its_growth_allowance_is_used() {
    let mut host = Host::new(MachineKind::Memory);
    apply_order(&mut host, Order::Full { bytes: 0, covers_messages: false });
    for round in 1..=17 {
        host.apply_one(&format!("timer {} 50", round * 10));
        assert_eq!(host.fire_timers(round * 1_000).len(), usize::from(round <= 16), "each timer adds 64 KiB");
    }
    apply_order(&mut host, Order::Room);
    assert_eq!(host.fire_timers(20_000).len(), 1);
}

/// Returns a full memory machine whose state has grown by `bytes` within its linear memory.
fn grown_memory_machine(bytes: usize) -> Host {
    let mut host = Host::with_limits(
        MachineKind::Memory,
        &[("fuel_per_command", 1 << 30), ("command_bytes_max", 4 << 20)],
    );
    host.apply(&["add a 1", "add b 1", "add c 1", "add d 1", "add spare 1"]);
    apply_order(&mut host, Order::Full { bytes: 100, covers_messages: true });
    assert!(!host.apply(&["remove spare", &add_name("x", bytes)]).iter().any(is_full));
    host
}

/// Returns a command that adds a number whose name has this length.
fn add_name(letter: &str, bytes: usize) -> String {
    format!("add {} 1", letter.repeat(bytes))
}

fn has_outgrown(host: &Host) -> bool {
    host.replica.applied().full.is_some_and(|full| full.outgrown.is_some())
}

#[test]
fn memory_machine_stops_growing_once_a_checkpoint_exceeds_the_reserve() {
    let in_place = |host: &mut Host| _ = host.checkpoint();
    let in_background = |host: &mut Host| {
        let checkpoint = host.append(EntryBody::BackgroundCheckpoint { time_ms: 7 }).index;
        assert!(!host.apply(&["remove d", &add_name("d", 1_000)]).iter().any(is_full));
        host.append(EntryBody::TakeOver { time_ms: 7, checkpoint });
    };
    for take_checkpoint in [in_place, in_background] {
        for (bytes, is_measured) in [(1 << 20, false), (2 << 20, true)] {
            let mut host = grown_memory_machine(bytes);
            take_checkpoint(&mut host);
            let calls = host.apply(&["add a 1000", "remove b", &add_name("e", 100), "remove c", "add f 1"]);
            assert_eq!(
                calls.iter().map(is_full).collect::<Vec<_>>(),
                [false, false, is_measured, false, false]
            );
            let before = host.replica.applied().clone();
            host.restart();
            assert_eq!(*host.replica.applied(), before);
            let long = if is_measured { "0" } else { "1" };
            assert_eq!(
                ["a", "b", &"e".repeat(100), "f"].map(|name| host.get(name)),
                ["1001", "0", long, "1"]
            );
        }
    }
}

#[test]
fn outgrown_memory_machine_fires_timers_and_recovers_at_the_checkpoint_after_a_deletion() {
    let mut host = grown_memory_machine(2 << 20);
    host.checkpoint();
    host.apply_one("timer 10 50");
    assert_eq!((host.fire_timers(1_000).len(), has_outgrown(&host)), (1, true));
    assert!(!is_full(&host.apply_one("clear")));
    host.checkpoint();
    assert!(!is_full(&host.apply_one(&add_name("a", 100))) && !has_outgrown(&host));
}

#[test]
fn mark_of_an_earlier_release_ignores_the_size_of_checkpoints() {
    let mut host = grown_memory_machine(2 << 20);
    apply_order(&mut host, Order::Room);
    apply_order(&mut host, Order::Full { bytes: 100, covers_messages: false });
    host.checkpoint();
    assert!(!host.apply(&["remove a", &add_name("a", 100)]).iter().any(is_full));
    assert_eq!(host.replica.applied().full.map(|full| full.saved_bytes), Some(0));
}

#[test]
fn empty_command_makes_the_size_of_a_memory_machine_an_estimate() {
    let mut host = Host::new(MachineKind::Memory);
    host.checkpoint();
    assert_eq!(host.replica.stored_size().changed_memory_bytes(), 0);
    host.apply_one("");
    assert_eq!(host.replica.stored_size().changed_memory_bytes(), 64 << 10);
}
