//! Defines the groups of a mixed run, and the clients that write to them and consume their events.

use super::{
    MixedRun,
    model::{Delivery, Model, Write},
};
use crate::wait;
use fastrand::Rng;
use quorate_client::{
    ClientError, Consistency, Event, GroupHandle, Outcome, Submitted, WatchItem, WatchOptions, WatchStart,
};
use quorate_proto::reason;
use serde_json::{Value, json};
use std::{
    cell::{Cell, RefCell},
    ops::Range,
    time::{Duration, SystemTime},
};
use tokio::{
    sync::{RwLock, RwLockWriteGuard},
    time::{sleep, timeout},
};

pub(super) const CONSUMER: &str = "billing";
/// The delay between a writer's operations, in milliseconds. It keeps the load low enough for a machine with
/// two cores.
const WRITE_INTERVAL_MS: Range<u64> = 50..700;
const CONSUME_INTERVAL_MS: Range<u64> = 200..2_000;
const TIMER_DELAY_MS: Range<u64> = 1..3_000;
/// How long a watch waits for its first event before it ends.
const FIRST_EVENT_WAIT: Duration = Duration::from_secs(1);
const NEXT_EVENT_WAIT: Duration = Duration::from_millis(150);
/// The delay between the requests of a wait that takes seconds.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(300);
const DELIVERY_EVENTS_MAX: usize = 500;
/// The size of a `kv` value. The values of all keys together exceed the split size.
const VALUE_BYTES: usize = 5_000;
/// The group whose limits keep its events and idempotency keys in memory, until the operator raises one. The other
/// store machines have them on disk from the start.
pub(super) const MOVING_GROUP: &str = "test/plain";
const IN_MEMORY_OPTIONS: &str = "--limit idempotency_keys_max=100000 --limit idempotency_bytes_max=67108864 \
    --limit event_retention_bytes_max=67108864";
/// The keys of `kv`'s counters and of all timers, which are also the boundaries of manual splits.
pub(super) const KEYS: [&str; 5] = ["b", "g", "m", "r", "w"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Plugin {
    /// A raw store machine.
    Kv,
    /// A raw memory machine, which cannot split.
    Counter,
    /// The typed Rust test plugin `probe-rust`.
    Typed,
}

impl Plugin {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Kv => "kv",
            Self::Counter => "counter",
            Self::Typed => "probe-rust",
        }
    }

    /// Returns the command that increments a key, emits one event, and replies with the new value.
    fn increment(self, key: &str) -> String {
        match self {
            Self::Kv => format!("batch allocate {key} 1 ; put {key} {}", "x".repeat(VALUE_BYTES)),
            Self::Counter => "add 1".to_owned(),
            Self::Typed => json!({"method": "add", "args": {"name": "n", "amount": 1}}).to_string(),
        }
    }

    /// The name of the timer that emitted an event.
    pub(super) fn timer_of(self, event: &Event) -> Option<String> {
        match (self, event.topic.as_str()) {
            // Setting a deadline emits an event too. The empty name makes the model ignore it, because no
            // timer has that name.
            (Self::Kv, "put") if event.payload.len() > 1 => Some(String::new()),
            (Self::Kv, "expired") => Some(String::from_utf8_lossy(&event.payload).into_owned()),
            (Self::Typed, "ran") => {
                Some(serde_json::from_slice::<Value>(&event.payload).ok()?["id"].as_str()?.to_owned())
            }
            _ => None,
        }
    }
}

/// A group name under test, and the model of the group that currently has that name.
pub(super) struct TrackedGroup {
    pub(super) name: &'static str,
    pub(super) plugin: Plugin,
    /// The options of `group create`.
    pub(super) options: &'static str,
    pub(super) keys: &'static [&'static str],
    /// The group's ID, and when it got the name, in milliseconds since the Unix epoch.
    pub(super) identity: Cell<(u64, u64)>,
    /// When the operator first asked to split the group that has the name now, on the same clock.
    pub(super) first_split_ms: Cell<Option<u64>>,
    pub(super) model: RefCell<Model>,
    /// Clients hold this lock in shared mode during each operation, so locking it exclusively pauses them.
    pub(super) gate: RwLock<()>,
}

impl TrackedGroup {
    pub(super) fn all() -> Vec<Self> {
        let new = |name, plugin, options, keys| Self {
            name,
            plugin,
            options,
            keys,
            identity: Cell::default(),
            first_split_ms: Cell::default(),
            model: RefCell::default(),
            gate: RwLock::default(),
        };
        vec![
            new("test/ranges", Plugin::Kv, "--ordered --split-size 16KiB --merge-after 10s", &KEYS[..]),
            new(MOVING_GROUP, Plugin::Kv, IN_MEMORY_OPTIONS, &KEYS[1..3]),
            // The `add` method of `probe-rust` has no routing key, and so uses the empty key.
            new("test/typed", Plugin::Typed, "--hashed 2", &[""]),
            new("test/memory", Plugin::Counter, "", &["n"]),
        ]
    }

    /// Records that the group which a command's `report` describes has taken over the name.
    pub(super) fn set_identity(&self, report: &Value) {
        self.identity.set((report["id"].as_u64().expect("an ID"), now_ms()));
        self.first_split_ms.set(None);
    }
}

pub(super) fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |elapsed| elapsed.as_millis().try_into().unwrap_or(u64::MAX))
}

pub(super) fn format_time(time_ms: u64) -> String {
    humantime::format_rfc3339_millis(SystemTime::UNIX_EPOCH + Duration::from_millis(time_ms)).to_string()
}

/// Retries a call until it succeeds, as long as it fails because of a fault or a paused group.
pub(super) async fn retry<T>(description: &str, call: impl AsyncFnMut() -> Result<T, ClientError>) -> T {
    retry_if(description, is_retryable, call).await
}

pub(super) async fn retry_if<T>(
    description: &str,
    is_retryable: fn(&ClientError) -> bool,
    mut call: impl AsyncFnMut() -> Result<T, ClientError>,
) -> T {
    wait::until(description, async || match call().await {
        Ok(answer) => Ok(answer),
        Err(error) if is_retryable(&error) => Err(error.to_string()),
        Err(error) => panic!("{description}: {error:?}"),
    })
    .await
}

pub(super) fn is_retryable(error: &ClientError) -> bool {
    error.is_transient() || error.outcome_unknown() || error.reason == reason::PAUSED
}

/// Panics unless the outcome is a reply.
pub(super) fn reply_text(outcome: &Outcome) -> String {
    let Outcome::Reply(reply) = outcome else { panic!("expected a reply: {outcome:?}") };
    String::from_utf8_lossy(reply).into_owned()
}

/// Parses the first number in a reply.
fn parse_number(outcome: &Outcome) -> usize {
    let text = reply_text(outcome);
    let digits = text.split(|letter: char| !letter.is_ascii_digit()).find(|digits| !digits.is_empty());
    digits.and_then(|digits| digits.parse().ok()).unwrap_or_else(|| panic!("expected a number: {text}"))
}

impl MixedRun {
    /// Returns a group, with the token of its tenant's application.
    pub(super) fn group(&self, name: &str) -> GroupHandle {
        self.clients[name.split_once('/').expect("a tenant").0].group(name)
    }

    /// Runs the writer of one key until the run ends.
    pub(super) async fn write(&self, tracked: &TrackedGroup, key: usize, mut random: Rng) {
        while !self.is_ending.get() {
            sleep(Duration::from_millis(random.u64(WRITE_INTERVAL_MS))).await;
            let _shared = tracked.gate.read().await;
            let value = tracked.model.borrow().writes(key).len();
            match random.u8(..10) {
                0 if value > 0 => self.resend(tracked, tracked.name, key, random.usize(..value)).await,
                1 if tracked.plugin != Plugin::Counter => self.set_timer(tracked, &mut random).await,
                2 | 3 if tracked.plugin == Plugin::Typed => self.change_order(tracked, &mut random).await,
                2 | 3 => {
                    assert_eq!(
                        self.read(tracked, tracked.name, key).await,
                        value,
                        "{}, key {key}",
                        tracked.name
                    );
                }
                _ => self.increment(tracked, key).await,
            }
        }
    }

    pub(super) async fn submit(
        &self,
        group: &str,
        key: &str,
        idempotency_key: &str,
        command: &str,
    ) -> Submitted {
        let range = self.group(group).for_key(key.to_owned());
        let description = format!("{group} applies {idempotency_key}");
        retry(&description, async || range.submit_with_key(idempotency_key, command.to_owned()).await).await
    }

    /// Returns a name that no other command of the run has.
    pub(super) fn unique_name(&self, prefix: &str) -> String {
        let commands = &mut self.totals.borrow_mut().commands;
        *commands += 1;
        format!("{prefix}-{commands}")
    }

    async fn increment(&self, tracked: &TrackedGroup, key: usize) {
        let (name, idempotency_key) = (tracked.keys[key], self.unique_name("write"));
        let answer = self.submit(tracked.name, name, &idempotency_key, &tracked.plugin.increment(name)).await;
        let mut model = tracked.model.borrow_mut();
        model.add_write(key, Write { idempotency_key, position: answer.position, acknowledged_ms: now_ms() });
        assert_eq!(
            parse_number(&answer.outcome),
            model.writes(key).len(),
            "{}, key {name:?}: {answer:?}",
            tracked.name
        );
    }

    /// Resends an acknowledged command, to the tracked group or to a copy, and expects its original outcome.
    pub(super) async fn resend(&self, tracked: &TrackedGroup, group: &str, key: usize, index: usize) {
        let (name, first) = (tracked.keys[key], tracked.model.borrow().writes(key)[index].clone());
        let answer = self.submit(group, name, &first.idempotency_key, &tracked.plugin.increment(name)).await;
        let expected = (true, index + 1, first.position);
        assert_eq!(
            (answer.repeated, parse_number(&answer.outcome), answer.position),
            expected,
            "{group}: {first:?}"
        );
    }

    /// Reads a key's value from the tracked group or from a copy.
    pub(super) async fn read(&self, tracked: &TrackedGroup, group: &str, key: usize) -> usize {
        let name = tracked.keys[key];
        let request = match tracked.plugin {
            Plugin::Kv => format!("sequence {name}"),
            Plugin::Counter => "get".to_owned(),
            // `probe-rust` has no query for its counters, so send a command that it rejects. The rejection
            // reports the total, and has no effect.
            Plugin::Typed => {
                const BELOW: i64 = 1 << 40;
                let command = json!({"method": "add", "args": {"name": "n", "amount": -BELOW}}).to_string();
                let outcome = self.submit(group, name, &self.unique_name("read"), &command).await.outcome;
                let Outcome::Rejection(text) = outcome else { panic!("expected a rejection: {outcome:?}") };
                let rejection: Value = serde_json::from_slice(&text).expect("JSON");
                let total =
                    rejection["data"]["total"].as_i64().and_then(|total| (total + BELOW).try_into().ok());
                return total.unwrap_or_else(|| panic!("expected a total: {rejection}"));
            }
        };
        parse_number(&self.query(group, name, &request).await)
    }

    pub(super) async fn query(&self, group: &str, key: &str, request: &str) -> Outcome {
        let range = self.group(group).for_key(key.to_owned());
        let query = async || range.query(request.to_owned(), Consistency::Linearizable).await;
        retry(&format!("{group} answers {request}"), query).await.outcome
    }

    async fn set_timer(&self, tracked: &TrackedGroup, random: &mut Rng) {
        let (route, delay_ms) = (KEYS[random.usize(..KEYS.len())], random.u64(TIMER_DELAY_MS));
        let name = self.unique_name(route);
        let (key, command, event_key) = if tracked.plugin == Plugin::Typed {
            let arguments = json!({"route": route, "id": name, "at": format_time(now_ms() + delay_ms)});
            (route, json!({"method": "plan", "args": arguments}).to_string(), Some(route))
        } else {
            (&*name, format!("put-expiring {name} x {delay_ms}"), None)
        };
        let answer = self.submit(tracked.name, key, &name, &command).await;
        assert!(matches!(answer.outcome, Outcome::Reply(_)), "{command}: {answer:?}");
        tracked.model.borrow_mut().add_timer(name, event_key);
    }

    /// Runs a consumer that restarts constantly, often before it has acknowledged its events.
    pub(super) async fn consume(&self, tracked: &TrackedGroup, mut random: Rng) {
        while !self.is_ending.get() {
            sleep(Duration::from_millis(random.u64(CONSUME_INTERVAL_MS))).await;
            let _shared = tracked.gate.read().await;
            let key_filter = (random.u8(..4) == 0).then(|| random.usize(..tracked.keys.len()));
            self.deliver(tracked, key_filter, key_filter.is_none() && random.bool()).await;
        }
    }

    async fn deliver(&self, tracked: &TrackedGroup, key_filter: Option<usize>, acknowledges: bool) {
        let (name, group) = (tracked.name, self.group(tracked.name));
        let options = WatchOptions::default().start(WatchStart::Consumer(CONSUMER.to_owned()));
        let options = key_filter.into_iter().fold(options, |options, key| options.key(tracked.keys[key]));
        let events = self.receive(name, options).await.unwrap_or_else(|error| panic!("{name}: {error:?}"));
        let last = events.last().filter(|_| acknowledges);
        if let Some(last) = last {
            let acknowledge = async || group.acknowledge(CONSUMER, &last.cursor).await;
            retry(&format!("{name} accepts an acknowledgment"), acknowledge).await;
        }
        let delivery = Delivery { key_filter, is_acknowledged: last.is_some(), events };
        tracked.model.borrow_mut().deliveries.push(delivery);
    }

    /// Opens a watch, and returns its events until they pause or a fault interrupts it. Fails only on a permanent error.
    pub(super) async fn receive(&self, name: &str, options: WatchOptions) -> Result<Vec<Event>, ClientError> {
        let group = self.group(name);
        let open = async || match group.watch(options.clone()).await {
            Err(error) if is_retryable(&error) => Err(error),
            opened => Ok(opened),
        };
        let mut watch = retry(&format!("{name} is watched"), open).await?;
        let mut events = Vec::new();
        while events.len() < DELIVERY_EVENTS_MAX {
            match timeout(if events.is_empty() { FIRST_EVENT_WAIT } else { NEXT_EVENT_WAIT }, watch.next())
                .await
            {
                Ok(Some(Ok(WatchItem::Event(event)))) => events.push(event),
                Ok(Some(Err(error))) if is_retryable(&error) => break,
                Ok(Some(Err(error))) => return Err(error),
                Ok(other) => panic!("{name}: expected an event: {other:?}"),
                Err(_) => break,
            }
        }
        self.totals.borrow_mut().events += events.len() as u64;
        Ok(events)
    }

    /// Pauses the group's clients until the guard is dropped, and checks the events that they have received.
    pub(super) async fn quiesce<'a>(&self, tracked: &'a TrackedGroup) -> RwLockWriteGuard<'a, ()> {
        let exclusive = tracked.gate.write().await;
        tracked.check_deliveries();
        exclusive
    }

    /// Checks that no value, event, timer or index entry is missing.
    pub(super) async fn audit(&self, tracked: &TrackedGroup) {
        self.check_cursors(tracked).await;
        let _exclusive = self.quiesce(tracked).await;
        self.check_indexes(tracked, tracked.name).await;
        // Write each key once more. The new event shows how far the consumer has come, and the reply shows
        // the key's value.
        for key in 0..tracked.keys.len() {
            self.increment(tracked, key).await;
        }
        wait::until(&format!("a watch of one key of {} gets its event", tracked.name), async || {
            self.deliver(tracked, Some(0), false).await;
            let model = tracked.model.borrow();
            let newest = model.writes(0).last().map(|write| write.position);
            let mut events = model.deliveries.iter().flat_map(|delivery| &delivery.events);
            if events.any(|event| event.position == newest) { Ok(()) } else { Err(format!("not {newest:?}")) }
        })
        .await;
        wait::until(&format!("the consumer of {} has received everything", tracked.name), async || {
            self.deliver(tracked, None, true).await;
            tracked.check_deliveries();
            tracked.model.borrow().check_consumed()
        })
        .await;
    }
}

impl TrackedGroup {
    /// Returns the value of each key after its acknowledged writes.
    pub(super) fn values(&self) -> Vec<usize> {
        (0..self.keys.len()).map(|key| self.model.borrow().writes(key).len()).collect()
    }

    fn check_deliveries(&self) {
        self.model.borrow_mut().check_deliveries(self.name, |event| self.plugin.timer_of(event));
    }
}
