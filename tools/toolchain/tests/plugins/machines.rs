//! Tests of the commands, queries, snapshots and callbacks of well-behaved plugins.

use crate::replica::{TestReplica, rejection, reply};
use quorate_replica::CheckpointResult;
use quorate_replica::ports::LifecycleEvent;

#[test]
fn counter_returns_replies_events_and_rejections() {
    let mut counter = TestReplica::start("plugins/counter");
    let calls = counter.apply_entry(["add 5", "subtract 9", "add 2"]);
    assert_eq!(reply(&calls[0]), "5");
    assert!(rejection(&calls[1]).starts_with("cannot subtract 9"));
    assert_eq!(reply(&calls[2]), "7");
    assert_eq!(&*calls[2].events[0].topic, "changed");
    assert_eq!(calls[2].events[0].payload, "7");
    assert!(calls.iter().all(|call| call.fuel > 0));
    assert_eq!(reply(&counter.query("get")), "7");
}

#[test]
fn counter_state_survives_checkpoint_and_restart() {
    let mut counter = TestReplica::start("plugins/counter");
    counter.apply("add 40");
    assert!(matches!(counter.checkpoint(), CheckpointResult::Taken(_)));
    let saved = counter.saved_state();
    assert!(saved.windows(4).any(|window| window == b"QCNT"), "the plugin's own bytes are in the snapshot");
    counter.apply("add 2");
    let mut counter = counter.restart();
    assert_eq!(reply(&counter.query("get")), "42");
    assert_eq!(reply(&counter.apply("add 1")), "43");
}

#[test]
fn counter_proposes_command_that_records_term_when_it_becomes_leader() {
    let mut counter = TestReplica::start("plugins/counter");
    let callback = counter.run_callback(&LifecycleEvent::LeaderStart { term: 6 });
    assert_eq!(callback.failure, None);
    assert_eq!(callback.proposals, ["note-leader 6"]);
    assert_eq!(callback.logs[0].message, "became leader in term 6");
    counter.apply(callback.proposals[0].clone());
    assert_eq!(reply(&counter.query("leaders")), "term 6 at index 2");
}

#[test]
fn kv_stores_values_and_discards_rejected_writes() {
    let mut kv = TestReplica::start("plugins/kv");
    let calls = kv.apply_entry(["put a 1", "create a 2", "cas a 1 \"two words\"", "put b 3"]);
    assert_eq!(rejection(&calls[1]), "a has a value");
    assert_eq!(reply(&calls[2]), "ok");
    assert_eq!(reply(&kv.query("get a")), "two words");
    assert_eq!(reply(&kv.query("scan \"\"")), "a \"two words\"\nb 3");
    assert_eq!(reply(&kv.query("scan \"\" 1")), "a \"two words\"\n# more: scan \"\" 1 a");
    assert_eq!(reply(&kv.query("scan \"\" 1 a")), "b 3");
    kv.apply("delete a");
    let mut kv = kv.restart();
    assert_eq!(rejection(&kv.query("get a")), "a has no value");
    assert_eq!(reply(&kv.query("get b")), "3");
}

#[test]
fn kv_scan_paginates_large_values() {
    let mut kv = TestReplica::start("plugins/kv");
    let value = "v".repeat(600 << 10);
    for key in ["a", "b", "c"] {
        assert_eq!(reply(&kv.apply(format!("put {key} {value}"))), "ok");
    }
    let page = kv.query("scan \"\"");
    let lines: Vec<_> = reply(&page).lines().map(|line| &line[..line.len().min(20)]).collect();
    assert_eq!(lines, ["a vvvvvvvvvvvvvvvvvv", "# more: scan \"\" 100 "]);
}

#[test]
fn kv_batch_is_atomic() {
    let mut kv = TestReplica::start("plugins/kv");
    let calls = kv.apply_entry([
        "batch put a 1 ; swap a 2 ; allocate ids 5 ; merge a 3 ,",
        "batch put a 9 ; delete-range \"\" \"\" ; create b 1 ; cas b 2 3",
    ]);
    assert_eq!(reply(&calls[0]), "ok\n1\n1 5\nok");
    assert_eq!(calls[0].events.len(), 3);
    assert_eq!(rejection(&calls[1]), "command 4 of the batch: b is 1");
    assert_eq!(reply(&kv.query("multi-get a b")), "a 2,3\nb");
    assert_eq!(reply(&kv.query("sequence ids")), "5");
}

#[test]
fn kv_proposes_command_that_records_term_when_it_becomes_leader() {
    let mut kv = TestReplica::start("plugins/kv");
    let callback = kv.run_callback(&LifecycleEvent::LeaderStart { term: 6 });
    assert_eq!((callback.failure, callback.proposals.len()), (None, 1));
    kv.apply(callback.proposals[0].clone());
    assert_eq!(reply(&kv.query("leaders")), "term 6 at index 2");
}

#[test]
fn greeter_counts_greetings() {
    let mut greeter = TestReplica::start("examples/plugins/greeter");
    assert_eq!(reply(&greeter.apply("Ada")), "Hello, Ada! Greeted 1 times.");
    assert_eq!(reply(&greeter.apply("Ada")), "Hello, Ada! Greeted 2 times.");
    assert_eq!(reply(&greeter.query("Ada")), "2");
    assert!(rejection(&greeter.apply(" ")).starts_with("the command must be a name"));
}
