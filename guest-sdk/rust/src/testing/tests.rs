//! Tests of the harnesses, using machines that misbehave on request.

mod caller;
mod event_keys;
mod messages;
mod resharding;
mod timers;

use super::*;
use crate::{
    Callback, Context, Host, Level, Lifecycle, MemoryMachine, Rejection, Reply, SnapshotReader,
    SnapshotWriter, Store, StoreMachine, StoreView,
};
use std::io::{self, Read, Write};

/// A store machine whose behavior is selected by a one-word command.
#[derive(Debug, Default)]
struct ScriptedMachine;

impl StoreMachine for ScriptedMachine {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        store.put("written", command);
        context.emit("seen", command);
        context.info("applied");
        match command {
            b"reject" => Err("no".into()),
            b"panic" => panic!("oh"),
            b"random" => {
                Ok([context.random(), context.random()].map(|word| word.to_string()).join(" ").into())
            }
            b"where" => Ok(format!("{:?} {:?}", context.group(), context.position()).into()),
            _ => Ok(store.get("written").unwrap_or_default().into()),
        }
    }

    fn query(&self, _host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        match request {
            b"write" => {
                Store::new().put("a", "b");
                Ok(Reply::empty())
            }
            b"emit" => {
                Context::new(crate::Position::default()).emit("a", "b");
                Ok(Reply::empty())
            }
            key => store.get(key).map(Reply::from).ok_or_else(|| "absent".into()),
        }
    }
}

impl Lifecycle for ScriptedMachine {
    fn leader_start(&self, callback: &Callback<Self>, term: u64) {
        callback.propose(format!("{} leads {term}", callback.group().name));
    }

    fn configuration_committed(
        &self,
        callback: &Callback<Self>,
        index: u64,
        voters: &[u64],
        learners: &[u64],
    ) {
        callback.propose(format!("{index} {voters:?} {learners:?}"));
    }

    fn shutdown(&self, callback: &Callback<Self>) {
        callback.info(callback.store().get("written").is_some());
    }
}

crate::export_store_machine!(ScriptedMachine, lifecycle);

#[test]
fn rejected_or_panicking_command_is_rolled_back() {
    let mut harness = StoreHarness::<ScriptedMachine>::new();
    assert_eq!(harness.apply("one").reply_text(), "one", "a command reads its own writes");
    assert_eq!(harness.apply("reject").rejection_text(), "no");
    assert_eq!(harness.apply("panic").panic_message(), "oh");
    assert_eq!(harness.query("written").reply_text(), "one");
    let topics: Vec<_> =
        harness.events().iter().map(|event| (event.position.index, event.payload.clone())).collect();
    assert_eq!(topics, [(2, b"one".to_vec())]);
    assert_eq!(harness.logs().len(), 3, "log lines are not part of the state");
    assert_eq!(harness.logs()[0], LogLine { level: Level::Info, message: "applied".into() });
}

#[test]
fn commands_in_one_entry_differ_only_in_ordinal() {
    let mut harness = StoreHarness::<ScriptedMachine>::new().in_group(7, "team/seven");
    let answers: Vec<_> =
        harness.apply_entry(["where", "where"]).into_iter().map(Outcome::reply_text).collect();
    harness.advance_ms(5);
    let later = harness.apply("where").reply_text();
    assert!(answers[0].starts_with("Group { id: 7, name: \"team/seven\" } Position { index: 2, ordinal: 0"));
    assert!(answers[1].contains("index: 2, ordinal: 1, time_ms: 1720000000000"), "{}", answers[1]);
    assert!(later.contains("index: 3, ordinal: 0, time_ms: 1720000000005"), "{later}");
}

#[test]
fn random_numbers_depend_only_on_group_and_position() {
    let draw = |group| {
        let mut harness = StoreHarness::<ScriptedMachine>::new().in_group(group, "a/b");
        harness.apply_entry(["random", "random"]).into_iter().map(Outcome::reply_text).collect::<Vec<_>>()
    };
    assert_eq!(draw(1), draw(1));
    assert_ne!(draw(1), draw(2));
    let drawn = draw(1);
    assert_ne!(drawn[0], drawn[1]);
    let (first, second) = drawn[0].split_once(' ').unwrap();
    assert_ne!(first, second);
}

#[test]
fn query_that_writes_or_emits_traps() {
    let mut harness = StoreHarness::<ScriptedMachine>::new();
    assert!(harness.query("write").panic_message().contains("only while a command is applied"));
    assert!(harness.query("emit").panic_message().contains("only while a command is applied"));
    assert_eq!(harness.query("a").rejection_text(), "absent", "nothing was written");
}

#[test]
fn commands_proposed_by_leader_callbacks_are_queued_until_test_applies_them() {
    let mut harness = StoreHarness::<ScriptedMachine>::new();
    harness.tell(&LifecycleEvent::LeaderStart { term: 3 });
    harness.tell(&LifecycleEvent::ConfigurationCommitted { index: 9, voters: vec![1, 2], learners: vec![3] });
    assert_eq!(harness.proposals(), [b"test/group leads 3".to_vec(), b"9 [1, 2] [3]".to_vec()]);
    let answers: Vec<_> = harness.apply_proposals().into_iter().map(Outcome::reply_text).collect();
    assert_eq!(answers, ["test/group leads 3", "9 [1, 2] [3]"]);
    assert!(harness.proposals().is_empty());
    harness.tell(&LifecycleEvent::Shutdown);
    assert_eq!(harness.logs().last().unwrap().message, "true", "a callback reads the store");
}

#[test]
#[should_panic(expected = "only a leader proposes")]
fn non_leader_cannot_propose() {
    let mut harness = StoreHarness::<ScriptedMachine>::new();
    harness.tell(&LifecycleEvent::LeaderStart { term: 3 });
    harness.tell(&LifecycleEvent::LeaderStop { term: 3 });
    harness.tell(&LifecycleEvent::ConfigurationCommitted { index: 9, voters: vec![], learners: vec![] });
}

#[test]
fn scans_return_each_pair_once_for_any_page_size() {
    let mut harness = StoreHarness::<ScriptedMachine>::new();
    for number in 0..10 {
        harness.put(format!("a/{number}"), number.to_string());
    }
    harness.put("a", "before");
    harness.put("a0", "behind");
    harness.put("b/0", "other");
    let read = |harness: &mut StoreHarness<ScriptedMachine>, scan: fn(&StoreView) -> Vec<crate::Pair>| {
        let pairs = std::cell::RefCell::new(Vec::new());
        let mut host = harness.clone_host();
        host::run_with_host(&mut host, host::Phase::Query, || *pairs.borrow_mut() = scan(&StoreView::new()));
        pairs.into_inner().into_iter().map(|pair| String::from_utf8(pair.key).unwrap()).collect::<Vec<_>>()
    };
    let all_keys: Vec<_> = (0..10).map(|number| format!("a/{number}")).collect();
    assert_eq!(read(&mut harness, |store| store.prefix("a/").collect()), all_keys);
    assert_eq!(read(&mut harness, |store| store.prefix("a/").page(1).collect()), all_keys);
    assert_eq!(read(&mut harness, |store| store.prefix("a/").page(3).collect()), all_keys);
    let backwards: Vec<_> = all_keys.iter().rev().cloned().collect();
    assert_eq!(read(&mut harness, |store| store.prefix("a/").page(3).reversed().collect()), backwards);
    assert_eq!(read(&mut harness, |store| store.range("a/8", Some(b"b")).collect()), ["a/8", "a/9", "a0"]);
    assert_eq!(read(&mut harness, |store| store.range("a/9", None).collect()), ["a/9", "a0", "b/0"]);
    assert!(
        read(&mut harness, |store| store.range("b", Some(b"a")).collect()).is_empty(),
        "a range that ends before its start is empty"
    );
}

impl StoreHarness<ScriptedMachine> {
    fn clone_host(&self) -> host::MemoryHost {
        self.host().clone()
    }
}

/// A memory machine that appends each command to a byte vector.
#[derive(Debug)]
struct AppendMachine(Vec<u8>);

impl MemoryMachine for AppendMachine {
    fn new() -> Self {
        Self(Vec::new())
    }

    fn apply(&mut self, context: &Context, command: &[u8]) -> Result<Reply, Rejection> {
        match command {
            b"reject" => return Err("no".into()),
            b"change and reject" => {
                self.0.push(1);
                return Err("no".into());
            }
            b"change and panic" => {
                self.0.push(1);
                context.emit("half", "done");
                panic!("oh");
            }
            _ => self.0.extend_from_slice(command),
        }
        context.emit("length", self.0.len().to_string());
        Ok(Reply::empty())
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
        if bytes == b"nonsense" {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "no state of this machine"));
        }
        // A deliberate bug, which `save_and_load` must detect.
        bytes.retain(|byte| *byte != b'!');
        Ok(Self(bytes))
    }
}

impl Lifecycle for AppendMachine {}

crate::export_memory_machine!(AppendMachine, lifecycle);

#[test]
fn memory_machine_state_is_restored_after_panic() {
    let mut bytes = MemoryHarness::<AppendMachine>::new();
    assert_eq!(bytes.apply("ab").reply(), b"");
    assert_eq!(bytes.apply("change and panic").panic_message(), "oh");
    assert_eq!(bytes.apply("reject").rejection_text(), "no");
    assert_eq!(bytes.query("").reply_text(), "ab");
    assert_eq!(bytes.events().len(), 1);
}

#[test]
#[should_panic(expected = "rejected \"change and reject\" and still changed its state")]
fn harness_panics_if_rejected_command_changed_state() {
    let _ = MemoryHarness::<AppendMachine>::new().apply("change and reject");
}

#[test]
fn state_larger_than_a_chunk_survives_saving_and_loading() {
    let mut bytes = MemoryHarness::<AppendMachine>::new();
    let large: Vec<u8> = (b'"'..=u8::MAX).cycle().take(700_000).collect();
    let _ = bytes.apply(&large);
    bytes.save_and_load();
    assert_eq!(bytes.machine().0, large);
    assert_eq!(MemoryHarness::<AppendMachine>::loaded(large.clone()).unwrap().save(), large);
}

#[test]
#[should_panic(expected = "the snapshot changed after loading")]
fn harness_panics_if_saving_and_loading_snapshot_loses_state() {
    let mut bytes = MemoryHarness::<AppendMachine>::new();
    let _ = bytes.apply("lost!");
    bytes.save_and_load();
}

#[test]
fn invalid_snapshot_returns_machine_error() {
    let error = MemoryHarness::<AppendMachine>::loaded("nonsense").unwrap_err();
    assert_eq!(error.to_string(), "no state of this machine");
}

#[test]
#[should_panic(expected = "run the machine in a quorate_guest::testing harness")]
fn host_call_outside_harness_panics_with_hint() {
    let _ = Host::new().random();
}
