//! Tests of retained events, consumers and idempotency keys in restores, forks and replays.

use super::Fixture;
use quorate_client::{
    ClientConfig, ClientError, Event, GroupHandle, WatchItem, WatchOptions, WatchStart, reason,
};
use quorate_end_to_end::wait;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) fn group_handle(fixture: &Fixture, name: &str) -> GroupHandle {
    fixture.cluster.client(ClientConfig::default()).expect("a client").group(name).with_deadline(TIMEOUT)
}

pub(super) async fn read(
    group: &GroupHandle,
    start: WatchStart,
    count: usize,
) -> Result<Vec<Event>, ClientError> {
    let (mut watch, mut events) = (group.watch(WatchOptions::default().start(start)).await?, Vec::new());
    while events.len() < count {
        match timeout(TIMEOUT, watch.next()).await.expect("an event in time").expect("an open watch")? {
            WatchItem::Event(event) => events.push(event),
            other => panic!("expected an event, got {other:?}"),
        }
    }
    Ok(events)
}

fn after(event: &Event) -> WatchStart {
    WatchStart::After(event.cursor.clone())
}

fn counts(report: &Value) -> [u64; 3] {
    ["retained_events", "consumers", "idempotency_keys"].map(|field| report[field].as_u64().expect(field))
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_rolls_back_events_and_consumers_and_idempotency_keys() {
    let fixture = Fixture::start(3).await.with_groups().await;
    for (name, command) in [("test/pairs", "put color red"), ("test/count", "add 1")] {
        let history = History::record(&fixture, name, command).await;
        history.check_replay();
        history.check_restore_from_base().await;
        history.check_fork_drops_consumers().await;
        history.check_restore_to_index_and_back().await;
    }
    fixture.ok("backup verify ARCHIVE --replay");
}

/// A group with four commands, each with an idempotency key and one event. The first base has two of them,
/// and the consumer acknowledged the first event after that base was taken.
struct History<'a> {
    fixture: &'a Fixture,
    name: &'a str,
    command: &'a str,
    base_index: u64,
    answers: Vec<Value>,
    events: Vec<Event>,
}

impl<'a> History<'a> {
    async fn record(fixture: &'a Fixture, name: &'a str, command: &'a str) -> Self {
        let mut this =
            Self { fixture, name, command, base_index: 0, answers: Vec::new(), events: Vec::new() };
        let group = group_handle(fixture, name);
        fixture.ok(&format!("group keep-events {name} --for 24h"));
        group.create_consumer("billing", true).await.expect("a consumer");
        this.answers = vec![this.submit(name, 0), this.submit(name, 1)];
        fixture.ok(&format!("group snapshot {name}"));
        let bases = fixture.objects("/base/");
        let archiver = fixture.spawn(&format!("backup run ARCHIVE {name} --continuous"));
        this.base_index = wait::until("the group has a base", async || {
            let base = fixture.objects("/base/").into_iter().find(|base| !bases.contains(base));
            let index = base.and_then(|base| base.file_name()?.to_str()?.split('-').next()?.parse().ok());
            index.ok_or_else(|| archiver.log())
        })
        .await;

        let first = read(&group, WatchStart::Oldest, 1).await.expect("an event").remove(0);
        group.acknowledge("billing", &first.cursor).await.expect("an acknowledgement");
        this.answers.extend([this.submit(name, 2), this.submit(name, 3)]);
        this.assert_repeats(name, 3);
        this.events = read(&group, WatchStart::Oldest, 4).await.expect("all events");
        assert_eq!(archiver.terminate().await.code, 0);
        // A second base, which verification must reproduce.
        fixture.ok(&format!("group snapshot {name}"));
        fixture.ok(&format!("backup create ARCHIVE {name} --full"));
        this
    }

    fn submit(&self, group: &str, key: usize) -> Value {
        self.fixture.json(&format!("submit {group} '{}' --idempotency-key order-{key}", self.command))
    }

    #[track_caller]
    fn assert_repeats(&self, group: &str, key: usize) {
        let (first, again) = (&self.answers[key], self.submit(group, key));
        assert_eq!([&again["index"], &again["reply"]], [&first["index"], &first["reply"]]);
    }

    fn index(&self, key: usize) -> u64 {
        self.answers[key]["index"].as_u64().expect("an index")
    }

    fn restore(&self, index: u64, options: &str) -> Value {
        self.fixture.json(&format!("backup restore ARCHIVE {} --index {index} {options}", self.name))["groups"][0].take()
    }

    fn check_replay(&self) {
        let line = format!("replay ARCHIVE {} --from {}", self.name, self.base_index + 1);
        let (text, cursor) = (self.fixture.ok(&line), &self.events[0].cursor);
        for expected in [
            &format!("consumer billing: acknowledge {cursor}\n  applied"),
            &format!("command (idempotency key \"order-2\"): {}", self.command),
            "retry: not executed again",
        ] {
            assert!(text.contains(expected), "{expected} is not in {text}");
        }
        let text = self.fixture.ok(&format!("{line} --output json"));
        let calls = super::replay::records(&text, "call");
        assert_eq!(
            calls[0]["consumer"],
            json!({"name": "billing", "action": "acknowledge", "cursor": cursor})
        );
        assert!(
            calls.iter().any(|call| call["idempotency_key"] == "order-3" && call["repeated"] == true),
            "{text}"
        );
    }

    async fn check_restore_from_base(&self) {
        let name = format!("{}-base", self.name);
        assert_eq!(counts(&self.restore(self.base_index, &format!("--as {name} --replicas 1"))), [2, 1, 2]);
        let pending =
            read(&group_handle(self.fixture, &name), WatchStart::Consumer("billing".into()), 2).await;
        assert_eq!(pending.expect("events"), self.events[..2]);
        self.assert_repeats(&name, 1);
    }

    async fn check_fork_drops_consumers(&self) {
        let name = format!("{}-fork", self.name);
        let report = self.fixture.json(&format!("group fork {} {name} --replicas 1", self.name));
        assert_eq!(counts(&report), [4, 0, 4]);
        assert!(report["warnings"].to_string().contains("billing"), "{report}");
        let fork = group_handle(self.fixture, &name);
        assert_eq!(fork.list_consumers().await.expect("a list").consumers, []);
        assert_eq!(read(&fork, WatchStart::Oldest, 4).await.expect("events"), self.events);
        self.assert_repeats(&name, 3);
    }

    async fn check_restore_to_index_and_back(&self) {
        let Self { fixture, name, events, .. } = self;
        let (report, group) = (self.restore(self.index(2), "--replace"), group_handle(fixture, name));
        assert_eq!(counts(&report), [3, 1, 3]);
        self.assert_repeats(name, 2);
        // The undone command runs again, and its event reuses the sequence number of the lost event.
        assert!(self.submit(name, 3)["index"].as_u64() > report["start_index"].as_u64());
        let resumed = read(&group, after(&events[0]), 3).await.expect("events");
        assert_eq!(resumed[..2], events[1..3]);
        assert_eq!(read(&group, WatchStart::Consumer("billing".into()), 3).await.expect("events"), resumed);
        for (start, expected) in [
            (after(&events[3]), reason::CURSOR_UNKNOWN),
            (WatchStart::AfterIndex(self.index(3)), reason::EVENTS_GONE),
        ] {
            assert_eq!(read(&group, start, 1).await.expect_err(expected).reason, expected);
        }
        let refused = group.acknowledge("billing", &events[3].cursor).await.expect_err("a lost cursor");
        assert_eq!(refused.reason, reason::CURSOR_UNKNOWN);

        fixture.ok(&format!("group fork {} {name} --replace", report["replaced"].as_str().expect("a name")));
        self.assert_repeats(name, 3);
        assert_eq!(
            read(&group, WatchStart::Consumer("billing".into()), 3).await.expect("events"),
            events[1..]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_tables_in_memory_are_restored_within_the_limits_or_refused() {
    restore_large_tables(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_tables_on_disk_are_restored_within_the_limits_or_refused() {
    restore_large_tables(true).await;
}

async fn restore_large_tables(is_on_disk: bool) {
    // The events exceed the size of a gRPC message, and the state is large enough for table files.
    const EVENTS: usize = 6_000;
    const IN_MEMORY: &str = " --limit event_retention_bytes_max=67108864 --limit idempotency_keys_max=100000 \
        --limit idempotency_bytes_max=67108864";
    let limits = if is_on_disk { "" } else { IN_MEMORY };
    let mut fixture = Fixture::start(1).await;
    fixture.cluster.upload("kv").await;
    fixture.ok(&format!(
        "group create test/pairs --plugin test/kv@1 --limit event_retention_ms=86400000{limits}"
    ));
    let lines: Vec<_> = (0..EVENTS).map(|number| format!("put {:01000} x", number % 2_000)).collect();
    assert_eq!(fixture.run_with_input("submit test/pairs --lines -", &lines.join("\n")).code, 0);
    for key in 0..8 {
        fixture.ok(&format!("submit test/pairs 'put color red' --idempotency-key order-{key}"));
    }
    let events =
        read(&group_handle(&fixture, "test/pairs"), WatchStart::Oldest, EVENTS).await.expect("events");
    // A lowered limit evicts no key, and must not make the backup unusable.
    fixture.ok("group set test/pairs --limit idempotency_keys_max=2");
    fixture.ok("backup create ARCHIVE test/pairs");

    let restore = "backup restore ARCHIVE test/pairs --as test/copy";
    for (limit, value) in [
        ("event_retention_bytes_max", "1024 --limit events_per_command_max=1"),
        ("event_bytes_max", "100"),
        ("idempotency_keys_max", "7"),
        ("idempotency_bytes_max", "1 --limit reply_bytes_max=100"),
    ] {
        // The summary of the events on disk does not have the size of the largest one.
        if is_on_disk && limit == "event_bytes_max" {
            continue;
        }
        let error = fixture.fails(&format!("{restore} --limit {limit}={value}"), reason::IMPORT_INVALID);
        assert!(error.contains(limit), "{error}");
    }
    // The quota holds the state or the events, but not both.
    fixture.ok("tenant create small");
    fixture.ok("tenant quota small --stored-bytes 7500000");
    let restore_small = "backup restore ARCHIVE test/pairs --as small/copy";
    fixture.fails(restore_small, reason::QUOTA_EXCEEDED);
    let report =
        fixture.json(&format!("{restore_small} --limit event_retention_ms=0 --limit idempotency_keys_max=0"));
    assert_eq!(counts(&report["groups"][0]), [0, 0, 0]);
    assert_eq!(report["groups"][0]["warnings"].to_string().matches("were not copied").count(), 2, "{report}");

    let output = fixture.run(restore);
    assert!(output.stdout.contains("retained events, 0 consumers, 8 idempotency keys"), "{output:?}");
    assert!(output.stderr.contains("idempotency_keys_max was raised to 8"), "{output:?}");
    fixture.cluster.node_mut(1).kill();
    fixture.cluster.node_mut(1).start();
    assert!(
        read(&group_handle(&fixture, "test/copy"), WatchStart::Oldest, EVENTS).await.expect("events")
            == events
    );
    fixture
        .fails("submit test/copy 'put color blue' --idempotency-key order-7", reason::IDEMPOTENCY_KEY_REUSED);
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_of_tables_on_disk_omits_only_the_events_or_only_the_keys() {
    let fixture = Fixture::start(1).await.with_groups().await;
    let submit = |group: &str| fixture.json(&format!("submit {group} 'put list x' --idempotency-key once"));
    fixture.ok("group keep-events test/pairs --for 24h");
    submit("test/pairs");
    let events = read(&group_handle(&fixture, "test/pairs"), WatchStart::Oldest, 1).await.expect("an event");
    fixture.ok("backup create ARCHIVE test/pairs");

    for (limit, keeps_events) in [("event_retention_ms", false), ("idempotency_keys_max", true)] {
        let [restored, fork] = ["restored", "fork"].map(|kind| format!("test/{kind}-{keeps_events}"));
        let restore = format!("backup restore ARCHIVE test/pairs --as {restored} --limit {limit}=0");
        for (name, report) in [
            (&restored, fixture.json(&restore)["groups"][0].take()),
            (&fork, fixture.json(&format!("group fork test/pairs {fork} --limit {limit}=0"))),
        ] {
            assert_eq!(counts(&report), [u64::from(keeps_events), 0, u64::from(!keeps_events)]);
            // Rows that the copy had wrongly kept would reappear now.
            fixture.ok(&format!("group set {name} --limit {limit}=3600000"));
            assert_eq!(submit(name)["repeated"] == true, !keeps_events);
            fixture.ok(&format!("submit {name} 'put later x'"));
            let oldest = read(&group_handle(&fixture, name), WatchStart::Oldest, 1).await.expect("an event");
            assert_eq!(oldest == events, keeps_events);
            assert_eq!(oldest[0].payload, if keeps_events { "list" } else { "later" });
        }
    }
}
