//! Tests of timers in the store and memory harnesses.

use super::super::*;
use crate::{
    Context, Host, MemoryMachine, MemoryTimers, Rejection, Reply, SnapshotReader, SnapshotWriter, Store,
    StoreMachine, StoreTimers, StoreView,
};
use std::io::{self, Read, Write};

/// Runs a test command that sets or cancels timers. Both test machines share it.
fn run_command(context: &Context, command: &[u8]) -> Result<Reply, Rejection> {
    match command {
        b"two" => {
            context.set_timer(1, context.time_ms() + 200);
            context.set_timer(2, context.time_ms() + 100);
        }
        b"cancel" => context.cancel_timer(2),
        b"at once" => context.set_timer(1, 0),
        b"reject" => {
            context.set_timer(3, context.time_ms() + 100);
            context.cancel_timer(1);
            return Err("no".into());
        }
        b"panic" => {
            context.set_timer(3, 0);
            panic!("oh");
        }
        b"many" => (0..1_000).for_each(|id| context.set_timer(id, 0)),
        _ => return Err("unknown".into()),
    }
    Ok(Reply::empty())
}

/// Emits a `fired` event for timer `id`. Timer 3 then rejects, and timer 4 panics.
fn on_timer(context: &Context, id: u64) -> Result<(), Rejection> {
    context.emit("fired", id.to_string());
    match id {
        3 => Err("no".into()),
        4 => panic!("oh"),
        _ => Ok(()),
    }
}

#[derive(Debug, Default)]
struct TimerStoreMachine;

impl StoreMachine for TimerStoreMachine {
    fn apply(&self, context: &Context, store: &mut Store, bytes: &[u8]) -> Result<Reply, Rejection> {
        if let [b'=', digit] = bytes {
            context.set_timer(u64::from(digit - b'0'), context.time_ms() + 100);
            return Ok(Reply::empty());
        }
        store.put("last", bytes);
        run_command(context, bytes)
    }

    fn query(&self, _host: &Host, store: &StoreView, _request: &[u8]) -> Result<Reply, Rejection> {
        Ok(store.get("fired").unwrap_or_default().into())
    }
}

impl StoreTimers for TimerStoreMachine {
    fn fired(&self, context: &Context, store: &mut Store, id: u64) -> Result<(), Rejection> {
        store.put("fired", id.to_string());
        if id == 5 {
            context.set_timer(5, 0);
        }
        on_timer(context, id)
    }
}

crate::export_store_machine!(TimerStoreMachine, timers);

#[derive(Debug)]
struct TimerMemoryMachine(Vec<u8>);

impl MemoryMachine for TimerMemoryMachine {
    fn new() -> Self {
        Self(Vec::new())
    }

    fn apply(&mut self, context: &Context, bytes: &[u8]) -> Result<Reply, Rejection> {
        run_command(context, bytes)
    }

    fn query(&self, _host: &Host, _request: &[u8]) -> Result<Reply, Rejection> {
        Ok(self.0.as_slice().into())
    }

    fn save(&self, snapshot: &mut SnapshotWriter) -> io::Result<()> {
        snapshot.write_all(&self.0)
    }

    fn load(snapshot: &mut SnapshotReader) -> io::Result<Self> {
        let mut bytes = Vec::new();
        snapshot.read_to_end(&mut bytes)?;
        Ok(Self(bytes))
    }
}

impl MemoryTimers for TimerMemoryMachine {
    fn fired(&mut self, context: &Context, id: u64) -> Result<(), Rejection> {
        self.0.extend(id.to_string().bytes());
        on_timer(context, id)
    }
}

crate::export_memory_machine!(TimerMemoryMachine, timers);

fn timer_ids(fired: &[(u64, Outcome)]) -> Vec<u64> {
    fired.iter().map(|(id, _)| *id).collect()
}

#[test]
fn due_timers_fire_in_deadline_order() {
    let mut store_harness = StoreHarness::<TimerStoreMachine>::new();
    let mut memory_harness = MemoryHarness::<TimerMemoryMachine>::new();
    store_harness.apply("two").reply();
    memory_harness.apply("two").reply();
    assert!(store_harness.fire_timers().is_empty() && memory_harness.fire_timers().is_empty());
    for (elapsed_ms, expected) in [(99, vec![]), (1, vec![2]), (100, vec![1])] {
        store_harness.advance_ms(elapsed_ms);
        memory_harness.advance_ms(elapsed_ms);
        assert_eq!(timer_ids(&store_harness.fire_timers()), expected);
        assert_eq!(timer_ids(&memory_harness.fire_timers()), expected);
    }
    assert_eq!(store_harness.query("").reply_text(), "1");
    assert_eq!(memory_harness.query("").reply_text(), "21");
    let positions: Vec<_> = store_harness.events().iter().map(|event| event.position.index).collect();
    assert_eq!(positions, [3, 4], "each firing has its own log entry");
    assert!(store_harness.timers().is_empty());
}

#[test]
fn rejected_or_panicking_command_leaves_timers_unchanged() {
    let mut store_harness = StoreHarness::<TimerStoreMachine>::new();
    store_harness.apply("two").reply();
    let _ = (store_harness.apply("reject"), store_harness.apply("panic"));
    assert!(store_harness.apply("many").panic_message().contains("a group allows 256 timers"));
    assert_eq!(store_harness.timers().len(), 2);
    store_harness.apply("cancel").reply();
    assert_eq!(store_harness.timers().len(), 1);
}

#[test]
fn fired_timer_is_removed_regardless_of_outcome() {
    let mut store_harness = StoreHarness::<TimerStoreMachine>::new();
    for command in ["=3", "=4", "=5"] {
        store_harness.apply(command).reply();
    }
    store_harness.advance_ms(100);
    let fired = store_harness.fire_timers();
    assert!(matches!(fired[0], (3, Outcome::Rejection(_))));
    assert!(matches!(fired[1], (4, Outcome::Trapped(_))));
    assert!(matches!(fired[2], (5, Outcome::Reply(_))));
    assert_eq!(store_harness.events().len(), 1);
    assert_eq!(
        store_harness.timers(),
        [(5, store_harness.position().time_ms + 10)],
        "timer 5 set itself again, and is due after the minimum delay"
    );
}

#[test]
fn timer_set_in_the_past_fires_after_minimum_delay() {
    let mut memory_harness = MemoryHarness::<TimerMemoryMachine>::new();
    memory_harness.apply("at once").reply();
    assert!(memory_harness.fire_timers().is_empty());
    memory_harness.advance_ms(10);
    assert_eq!(timer_ids(&memory_harness.fire_timers()), [1]);
    memory_harness.save_and_load();
}

#[test]
fn query_cannot_set_a_timer() {
    let mut host = host::MemoryHost::default();
    let set = || host::run_with_host(&mut host, host::Phase::Query, || host::set_timer(1, 1));
    assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(set)).is_err());
}
