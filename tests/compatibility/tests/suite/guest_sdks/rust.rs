//! Plugins written against the released Rust SDK, which use every public item of the SDK and of its test
//! harness.

use quorate_guest::{
    Callback, Context, Group, Host, Level, Lifecycle, MemoryMachine, MemoryTimers, MemoryUpgrade, Pair,
    Position, Range, Rejection, Reply, SnapshotReader, SnapshotWriter, Store, StoreMachine, StoreTimers,
    StoreUpgrade, StoreView,
    testing::{Event, LifecycleEvent, LogLine, MemoryHarness, Outcome, StoreHarness},
};
use std::io::{self, BufRead, Read, Write};

/// A store machine that saves its last command in the store.
#[derive(Default)]
struct StorePlugin;

impl StoreMachine for StorePlugin {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let Position { index, ordinal, time_ms, .. } = context.position();
        assert_eq!((context.time_ms(), ordinal), (time_ms, 0));
        if command.is_empty() {
            return Err("nothing to keep".into());
        }
        for key in ["a", "b", "c", "d/1", "d/2"] {
            store.put(key, command);
        }
        store.delete("a");
        store.delete_range("b", Some(b"c"));
        store.delete_prefix("d/");
        context.emit("kept", index.to_string());
        context.set_timer(1, time_ms + 1000);
        context.set_timer(2, time_ms + 1000);
        context.cancel_timer(2);
        Ok(Reply::empty())
    }

    fn query(&self, host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        let Group { id, name, .. } = host.group();
        host.log(Level::Trace, id);
        host.debug(host.random());
        host.info(&name);
        host.warn("a warning");
        host.error("an error");
        let all: Range<'_> = store.range("", None).reversed().page(2);
        let pairs: Vec<Pair> = all.collect();
        assert_eq!(pairs.len(), store.prefix("").count());
        assert!(store.contains(&pairs[0].key));
        store.get(request).map(Reply::from).ok_or_else(|| Rejection::from(format!("{name} has none")))
    }
}

impl StoreTimers for StorePlugin {
    fn fired(&self, _: &Context, store: &mut Store, id: u64) -> Result<(), Rejection> {
        store.put("fired", id.to_be_bytes());
        Ok(())
    }
}

impl StoreUpgrade for StorePlugin {
    const STATE_VERSION: u32 = 2;

    fn migrate(&self, store: &mut Store, from: u32) -> Result<(), String> {
        store.put("from", from.to_be_bytes());
        Ok(())
    }
}

impl Lifecycle for StorePlugin {
    fn leader_start(&self, callback: &Callback<Self>, term: u64) {
        callback.info(callback.store().contains("c"));
        callback.propose(format!("leads in {term}"));
    }
    fn leader_stop(&self, _: &Callback<Self>, _term: u64) {}
    fn start_following(&self, _: &Callback<Self>, _leader: u64, _term: u64) {}
    fn stop_following(&self, _: &Callback<Self>, _leader: u64, _term: u64) {}
    fn configuration_committed(&self, _: &Callback<Self>, _index: u64, _voters: &[u64], _learners: &[u64]) {}
    fn error(&self, _: &Callback<Self>, _message: &str) {}
    fn shutdown(&self, _: &Callback<Self>) {}
}

quorate_guest::export_store_machine!(StorePlugin, lifecycle, timers, upgrade);

/// A memory machine that holds its last command in a field.
struct MemoryPlugin(Vec<u8>);

impl MemoryMachine for MemoryPlugin {
    fn new() -> Self {
        Self(Vec::new())
    }

    fn apply(&mut self, context: &Context, command: &[u8]) -> Result<Reply, Rejection> {
        context.set_timer(1, context.time_ms() + 1000);
        self.0 = command.to_vec();
        Ok(command.into())
    }

    fn query(&self, _: &Host, _request: &[u8]) -> Result<Reply, Rejection> {
        Ok(self.0.clone().into())
    }

    fn save(&self, snapshot: &mut SnapshotWriter) -> io::Result<()> {
        snapshot.write_all(&self.0)
    }

    fn load(snapshot: &mut SnapshotReader) -> io::Result<Self> {
        let mut state = snapshot.fill_buf()?[..1].to_vec();
        snapshot.consume(1);
        snapshot.read_to_end(&mut state)?;
        Ok(Self(state))
    }
}

impl MemoryTimers for MemoryPlugin {
    fn fired(&mut self, _: &Context, id: u64) -> Result<(), Rejection> {
        self.0 = id.to_string().into_bytes();
        Ok(())
    }
}

impl MemoryUpgrade for MemoryPlugin {
    const STATE_VERSION: u32 = 1;

    fn migrate(snapshot: &mut SnapshotReader, _from: u32) -> io::Result<Self> {
        Self::load(snapshot)
    }
}

impl Lifecycle for MemoryPlugin {}

quorate_guest::export_memory_machine!(MemoryPlugin, lifecycle, timers, upgrade);

#[test]
fn store_backed_plugin_written_for_released_sdk_still_works() {
    let mut group = StoreHarness::<StorePlugin>::new().in_group(7, "acme/kept");
    group.put("z", "before");
    let _: Vec<u8> = group.apply("milk").reply();
    assert_eq!(group.apply("").rejection_text(), "nothing to keep");
    assert_eq!(group.query("c").reply_text(), "milk");
    assert_eq!(group.query("a").rejection(), b"acme/kept has none");
    let [Event { topic, payload, position, .. }] = group.events() else { panic!("{:?}", group.events()) };
    assert_eq!((topic.as_str(), payload.as_slice()), ("kept", position.index.to_string().as_bytes()));
    let [LogLine { level: Level::Trace, message, .. }, ..] = group.logs() else {
        panic!("{:?}", group.logs())
    };
    assert_eq!(message, "7");
    assert_eq!(group.timers(), [(1, group.position().time_ms + 1000)]);
    group.advance_ms(1000);
    assert!(matches!(group.fire_timers()[..], [(1, Outcome::Reply(_))]));
    group.tell(&LifecycleEvent::LeaderStart { term: 3 });
    assert_eq!(group.proposals(), [b"leads in 3"]);
    assert_eq!(group.apply_proposals().len(), 1);
    let pairs: Vec<Pair> = group.upgraded::<StorePlugin>(1).expect("the migration succeeds").pairs();
    assert!(pairs.iter().any(|pair| pair.key == b"from" && pair.value == 1_u32.to_be_bytes()));
}

#[test]
fn in_memory_plugin_written_for_released_sdk_still_works() {
    let mut group = MemoryHarness::<MemoryPlugin>::new();
    assert_eq!(group.apply_entry(["milk", "tea"]).len(), 2);
    group.save_and_load();
    assert_eq!(group.machine().0, b"tea");
    for event in [
        LifecycleEvent::LeaderStop { term: 1 },
        LifecycleEvent::StartFollowing { leader: 1, term: 1 },
        LifecycleEvent::StopFollowing { leader: 1, term: 1 },
        LifecycleEvent::ConfigurationCommitted { index: 1, voters: vec![1], learners: vec![] },
        LifecycleEvent::Error { message: "full".into() },
        LifecycleEvent::Shutdown,
    ] {
        group.tell(&event);
    }
    group.advance_ms(1000);
    assert_eq!(group.fire_timers().len(), 1);
    let mut upgraded = group.upgraded::<MemoryPlugin>(0).expect("the migration succeeds");
    let mut loaded = MemoryHarness::<MemoryPlugin>::loaded(upgraded.save()).expect("the snapshot loads");
    assert_eq!(loaded.query("").reply_text(), "1");
}

#[test]
fn the_printing_macros_of_0_2_work() {
    use quorate_guest::print::{dbg, eprintln, println};
    println!("{} pieces", 3);
    eprintln!("{} pieces", 3);
    assert_eq!(dbg!(2 + 1), 3);
}
