//! Applies one random log to two store machines, of which one moves its tables to disk. They must agree on everything
//! that a client can observe.

use super::*;
use crate::{
    ConsumerChange, ConsumerCommand, EntryBody, KeyedCommand, Random, Routing,
    in_memory::MemoryDisk,
    ports::Outcome,
    tables::{EventStream, RetainedEvent, StreamError},
};
use quorate_types::{Caller, Cursor, Route};
use std::collections::BTreeSet;

const SEEDS: u64 = 12;
const STEPS: u64 = 250;
const CONSUMERS: [&str; 2] = ["mail", "billing"];

struct Run {
    random: Random,
    memory: Host,
    disk: Host,
    time_ms: u64,
    /// Cursors that were valid once.
    cursors: Vec<Cursor>,
    /// An earlier stream of `disk`, and its events.
    earlier: Option<(EventStream, Vec<RetainedEvent>)>,
    /// The cases that occurred after the move.
    seen: BTreeSet<String>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let [memory, disk] = [(); 2].map(|()| host_with(IN_MEMORY));
        let (cursors, seen) = (vec![memory.events().oldest()], BTreeSet::new());
        Self { random: Random::new(seed), memory, disk, time_ms: 5, cursors, earlier: None, seen }
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.below_usize(choices.len())]
    }

    /// Returns a recent cursor, or sometimes one that differs from it and may never have been valid.
    fn recent_cursor(&mut self) -> Cursor {
        let age = self.random.below_usize(self.cursors.len().min(12));
        let cursor = self.cursors[self.cursors.len() - 1 - age];
        Cursor { number: cursor.number + self.pick(&[0, 0, 0, 1]), ..cursor }
    }

    fn note(&mut self, case: &str) {
        if tables(&self.disk).is_on_disk() {
            self.seen.insert(case.to_owned());
        }
    }

    fn command(&mut self) -> Command {
        let texts =
            ["emit a 90", "emit b 1", "emit a 90", "add a 1", "reply 80", "reject", "clear", "timer 10 50"];
        let route = Route { key: self.pick(&["", "r", "r\0"]).into(), before: self.random.below(4) == 0 };
        let routing = match self.random.below(3) {
            0 => Routing::Unrouted,
            1 => Routing::Key(route),
            _ => Routing::RetainedKey(route),
        };
        match self.random.below(8) {
            0 => {
                let acknowledge = ConsumerChange::Acknowledge(self.recent_cursor());
                let create = ConsumerChange::Create { from_oldest: self.random.below(2) == 0 };
                let change = self.pick(&[create, acknowledge, acknowledge, ConsumerChange::Delete]);
                Command::Consumer(ConsumerCommand { name: self.pick(&CONSUMERS).parse().unwrap(), change })
            }
            1..4 => Command::Apply { bytes: self.pick(&texts).into(), ticket: None, caller: None, routing },
            _ => {
                let key = self.random.below_usize(texts.len());
                let text = if self.random.below(6) == 0 { self.pick(&texts) } else { texts[key] };
                let caller = self.pick(&[None, None, Some("ada"), Some("bob")]);
                Command::ApplyKeyed(Box::new(KeyedCommand {
                    bytes: text.into(),
                    key: key.to_string().parse().unwrap(),
                    routing,
                    caller: caller.map(|name| Caller::new(None, name, "writer")),
                    has_user_share: false,
                }))
            }
        }
    }

    fn append(&mut self, body: EntryBody) {
        let calls = self.memory.append(body.clone()).commands;
        assert_eq!(self.disk.append(body).commands, calls);
        for call in calls {
            match call.outcome {
                _ if call.duplicate_of.is_some() => self.note("repeat"),
                Outcome::Retention(answer) => self.note(&format!("{answer:?}")),
                _ => {}
            }
        }
    }

    fn reconfigure(&mut self, moves: bool) {
        let mut limit = self.pick(&[
            ("event_retention_ms", 0),
            ("event_retention_ms", RETENTION_MS),
            ("event_retention_bytes_max", 1_024),
            ("event_retention_bytes_max", 4_096),
            ("event_retention_bytes_max", 1 << 20),
            ("idempotency_retention_ms", RETENTION_MS),
            ("idempotency_retention_ms", 3 * RETENTION_MS),
            ("idempotency_keys_max", 5),
            ("idempotency_keys_max", 100),
            ("idempotency_bytes_max", 3_000),
            ("idempotency_bytes_max", 1 << 20),
        ]);
        if tables(&self.memory).events.is_none() {
            limit = ("event_retention_ms", 3 * RETENTION_MS);
        }
        // Of two values for one limit, the later one counts.
        let [memory, disk] = if moves { [IN_MEMORY, ON_DISK] } else { [limit; 2] };
        assert_eq!(self.memory.set_limits(&[limit, memory]), self.disk.set_limits(&[limit, disk]));
        if tables(&self.disk).events.is_none() {
            self.note("retention off");
        }
    }

    /// Restarts, crashes or replaces the replica whose tables move. Its applied point must not change.
    fn disrupt(&mut self) {
        let applied = self.disk.replica.applied().clone();
        match self.random.below(4) {
            0 => self.disk.disk.state.flush(),
            1 => drop(self.disk.restart()),
            2 => {
                self.disk.disk.state.crash();
                self.disk.restart();
            }
            _ => {
                self.disk.write_snapshot().unwrap();
                let mut joined = Host::open_with_disk(MachineKind::Store, MemoryDisk::default()).unwrap();
                joined.install_newest(&self.disk.disk.snapshots).unwrap();
                self.disk = joined;
            }
        }
        assert_eq!(*self.disk.replica.applied(), applied);
    }

    fn step(&mut self, must_move: bool) {
        self.time_ms += if self.random.below(30) == 0 { RETENTION_MS } else { self.random.below(40) };
        match self.random.below(12) {
            _ if must_move && !tables(&self.disk).is_on_disk() => self.reconfigure(true),
            0 => self.reconfigure(false),
            1 | 2 => self.disrupt(),
            3 => self.append(EntryBody::Timers { time_ms: self.time_ms }),
            _ => {
                let commands: Vec<_> = (0..self.random.below(10)).map(|_| self.command()).collect();
                self.append(EntryBody::commands(self.time_ms, commands));
            }
        }
        self.compare_totals();
        if tables(&self.memory).events.is_some() {
            self.compare_reads();
        }
        self.read_earlier_stream();
    }

    fn compare_totals(&self) {
        let [memory, disk] = [&self.memory, &self.disk].map(|host| {
            let tables = tables(host);
            let events = tables.events.as_ref().map(|events| {
                let sizes = (events.count(), events.bytes(), events.pending_bytes(), events.oldest_ms());
                (events.oldest(), events.newest(), sizes, events.consumers().collect::<Vec<_>>())
            });
            (tables.keys.count(), tables.keys.bytes(), tables.keys.has_routes(), events, split_pairs(host).1)
        });
        assert_eq!(memory, disk);
        assert!(!tables(&self.memory).is_on_disk() && split_pairs(&self.memory).0.is_empty());
        if tables(&self.disk).is_on_disk() {
            assert_summary_is_exact(&self.disk);
            assert_eq!(tables(&self.disk).rows(), []);
        }
        // The keys on disk have only bounds for these facts.
        let time_ms = self.time_ms + RETENTION_MS / 2;
        let [memory, disk] = [&self.memory, &self.disk].map(|host| {
            let (tables, limits) = (tables(host), host.replica.limits());
            let crowded_until_ms = tables.keys.crowded_until_ms(self.memory.replica.limits());
            [tables.has_expired(time_ms, limits).into(), tables.keys.has_owners().into(), crowded_until_ms]
        });
        assert!(memory.iter().zip(disk).all(|(exact, bound)| *exact <= bound), "{memory:?} {disk:?}");
    }

    fn compare_reads(&mut self) {
        let stream = self.disk.events();
        let events = self.memory.events_after(stream.oldest()).unwrap();
        assert_eq!(self.disk.events_after(stream.oldest()).unwrap(), events);
        if !stream.is_in_memory(stream.oldest()) {
            self.note("read from disk");
        }
        self.cursors.extend(events.get(self.random.below_usize(events.len())).map(|event| event.cursor));
        self.cursors.push(stream.newest());
        for _ in 0..3 {
            let cursor = self.recent_cursor();
            assert_eq!(self.disk.events_after(cursor), self.memory.events_after(cursor));
            let index = self.disk.index().saturating_sub(self.random.below(30));
            assert_eq!(self.disk.cursor_at(index), self.memory.cursor_at(index));
        }
        if self.random.below(10) == 0 {
            self.earlier = Some((stream, events));
        }
    }

    /// Checks that a reader of an earlier applied point gets that point's events until it gets `Outdated`.
    fn read_earlier_stream(&mut self) {
        let Some((stream, expected)) = &self.earlier else { return };
        let mut read: Vec<_> = stream.after(stream.oldest(), self.disk.replica.state()).unwrap().collect();
        let is_outdated = read.pop_if(|last| matches!(last, Err(StreamError::Outdated))).is_some();
        let read: Vec<_> = read.into_iter().map(Result::unwrap).collect();
        assert!(expected.starts_with(&read) && is_outdated == (read.len() < expected.len()));
        if is_outdated {
            self.note("outdated");
        }
    }

    fn expire_everything(&mut self) {
        let delete =
            |name: &str| ConsumerCommand { name: name.parse().unwrap(), change: ConsumerChange::Delete };
        self.append(EntryBody::commands(
            self.time_ms + 4 * RETENTION_MS,
            CONSUMERS.map(delete).map(Command::Consumer),
        ));
        self.compare_totals();
        assert_eq!((tables(&self.disk).retained_bytes(), split_pairs(&self.disk).0), (0, Pairs::new()));
    }
}

#[test]
fn tables_on_disk_behave_like_those_in_memory() {
    let mut seen = BTreeSet::new();
    for seed in 0..SEEDS {
        let mut run = Run::new(seed);
        let moves_at = seed * STEPS / SEEDS / 2;
        (0..STEPS).for_each(|step| run.step(step >= moves_at));
        assert!(tables(&run.disk).is_on_disk(), "seed {seed}");
        run.expire_everything();
        seen.append(&mut run.seen);
    }
    let answers = ["Changed", "Unchanged", "KeyReused", "KeysFull", "StreamFull", "CursorUnknown"];
    for case in answers.into_iter().chain(["repeat", "retention off", "read from disk", "outdated"]) {
        assert!(seen.iter().any(|seen| seen.contains(case)), "{case} never occurred");
    }
}
