//! Tests of replaying a recorded log, importing the resulting state, and comparing candidate plugins.

use super::*;
use crate::{
    Activation, Command, ConsumerChange, ConsumerCommand, Order,
    in_memory::{self, InMemoryReplica, MemoryDisk},
    ports::{GroupLimits, Outcome, Snapshots},
    testing::NativePlugin,
};
use quorate_types::{GroupSettings, PluginDigest, SettingsEdit};

const KINDS: [MachineKind; 2] = [MachineKind::Memory, MachineKind::Store];
const TIME_MS: u64 = 5;

/// Returns the digest of the plugin with this state version. Each migration multiplies all numbers by ten.
fn version(number: u32) -> PluginDigest {
    PluginDigest::of(&number.to_le_bytes())
}

fn commands(lines: &[&'static str]) -> EntryBody {
    EntryBody::commands(TIME_MS, lines.iter().map(|line| Bytes::from(*line)))
}

fn order(order: Order) -> EntryBody {
    EntryBody::Order { time_ms: TIME_MS, order }
}

fn upgrade(to: u32) -> EntryBody {
    order(Order::ActivateWhole(Activation { number: 1, plugin: version(to) }))
}

fn reply(text: &'static str) -> Outcome {
    Outcome::Reply(text.into())
}

fn read_all(mut reader: StateReader) -> Vec<u8> {
    std::iter::from_fn(|| reader.next_chunk().unwrap()).flatten().collect()
}

/// The original group, whose log the tests replay.
struct Source(InMemoryReplica);

impl Source {
    fn new(kind: MachineKind, log: impl IntoIterator<Item = EntryBody>) -> Self {
        let plugin = |number| Arc::new(NativePlugin::with_state_version(kind, number));
        let mut group = InMemoryReplica::open(plugin(0), version(0), GroupLimits::default()).unwrap();
        (0..3).for_each(|number| group.disk.plugins.add(version(number), plugin(number)));
        for body in log {
            group.append(body).unwrap();
        }
        Self(group)
    }

    fn identity(&self) -> ReplayIdentity {
        let initial_settings = GroupSettings::clone(&self.0.start.initial_settings);
        ReplayIdentity { group: in_memory::group(), initial_plugin: version(0), initial_settings }
    }

    fn first_header(&self) -> SnapshotHeader {
        self.0.start.header(self.0.start.initial.clone())
    }

    fn open(&self, header: &SnapshotHeader, state: Option<&mut dyn Read>) -> Result<Replayer, ReplayFault> {
        let MemoryDisk { history, plugins, .. } = self.0.disk.clone();
        let disk = MemoryDisk { history, plugins, ..MemoryDisk::default() };
        Replayer::open(&self.identity(), header, state, ReplayPorts::in_memory(&disk))
    }

    fn replay_to(&self, index: u64) -> Replayer {
        let mut replayer = self.open(&self.first_header(), None).unwrap();
        replayer.run_to(index).unwrap();
        replayer
    }

    fn entry(&self, index: u64) -> CommittedEntry {
        self.0.disk.history.entry(index).unwrap()
    }
}

/// Returns a log with many kinds of entry, at indexes 2 to 12.
fn mixed_log() -> Vec<EntryBody> {
    let edit = SettingsEdit::new(None, [("timers_max", 7)]).unwrap();
    vec![
        commands(&["add x 1", "timer 10 1000"]),
        EntryBody::BackgroundCheckpoint { time_ms: TIME_MS },
        commands(&["add x 2", "trap", "add x 4"]),
        EntryBody::TakeOver { time_ms: TIME_MS, checkpoint: 3 },
        commands(&["add x 8", "trap"]),
        upgrade(1),
        order(Order::Reconfigure { number: 2, edit }),
        order(Order::FreezeAfter { traps: 9 }),
        EntryBody::Checkpoint { time_ms: TIME_MS },
        commands(&["add x 1", "reject", "get-at x"]),
        EntryBody::Empty,
    ]
}

#[test]
fn replayed_state_is_importable_and_matches_original_at_every_index() {
    let query = Bytes::from("get x");
    for kind in KINDS {
        let mut source = Source::new(kind, []);
        for body in mixed_log() {
            let index = source.0.append(body).unwrap().index;
            let point = source.0.replica.applied().clone();
            let (summary, state) = source.replay_to(index).into_state().unwrap();
            assert_eq!(
                (summary.index, summary.digest, &summary.timers),
                (index, point.digest, &point.timers)
            );
            assert_eq!(&summary.settings.limits, source.0.replica.limits());
            assert_eq!(summary.freeze_after, point.poison.freeze_after);

            let StateSummary { plugin, state_version, .. } = summary;
            let header = SnapshotHeader { point, kind, plugin, state_version, tail: None };
            let mut imported = source.open(&header, Some(&mut read_all(state).as_slice())).unwrap();
            let expected = source.0.query(&query).unwrap().outcome;
            assert_eq!(imported.query(&query).unwrap().outcome, expected, "{kind} at {index}");
        }
    }
}

#[test]
fn base_snapshot_that_includes_log_entries_needs_replay_before_import() {
    let source = Source::new(MachineKind::Memory, mixed_log());
    let (header, mut state) = source.0.disk.snapshots.open(5).unwrap();
    assert_eq!(StateSummary::from_base(&source.identity(), &header), None);
    let reproduced = read_all(source.replay_to(5).exported_state().unwrap().unwrap());
    assert_eq!(source.0.disk.snapshots.content(5).unwrap(), reproduced);

    let mut replayer = source.open(&header, Some(&mut state)).unwrap();
    replayer.run_to(12).unwrap();
    replayer.check_digest(source.0.replica.applied().digest).unwrap();
}

#[test]
fn an_altered_command_fails_the_digest_check() {
    let source = Source::new(MachineKind::Store, [commands(&["add x 1"])]);
    let mut replayer = source.replay_to(1);
    replayer.apply(CommittedEntry { body: commands(&["add x 2"]), ..source.entry(2) }).unwrap();
    let checked = replayer.check_digest(source.0.replica.applied().digest);
    assert!(matches!(checked, Err(ReplayFault::Diverged { verified: 1, index: 2 })), "{checked:?}");
}

#[test]
fn malformed_base_snapshots_and_log_entries_are_errors() {
    let source = Source::new(MachineKind::Store, []);
    for (mut state, cause) in [
        (&b"\x01\0\0\0b\0\0\0\0\x01\0\0\0a\0\0\0\0"[..], "ascending"),
        (&b"\x01\0\0\0a"[..], "truncated"),
        (&b"\xff\xff\xff\xff"[..], "too large"),
    ] {
        let fault = source.open(&source.first_header(), Some(&mut state)).err().unwrap();
        assert!(fault.to_string().contains(cause), "{fault}");
    }
    for (index, term, body) in
        [(2, 0, EntryBody::Empty), (3, 1, EntryBody::Empty), (2, 1, EntryBody::Withheld { kind: 1 })]
    {
        source.replay_to(1).apply(CommittedEntry { index, term, body }).unwrap_err();
    }
}

#[test]
fn save_or_load_failure_does_not_fall_back_to_another_state() {
    let source = Source::new(MachineKind::Memory, [commands(&["break-load"])]);
    assert!(matches!(source.replay_to(2).into_state(), Err(ReplayFault::Save { index: 2, .. })));

    let Replayer { replica, ports, .. } = source.replay_to(2);
    replica.write_diagnostic_snapshot().unwrap();
    let (header, mut unloadable) = ports.snapshots.open(2).unwrap();
    let opened = source.open(&header, Some(&mut unloadable));
    assert!(matches!(opened, Err(ReplayFault::Replica(ReplicaFault::Snapshot { index: 2, .. }))));
}

#[test]
fn candidate_plugin_sees_original_log_indexes_and_skips_recorded_upgrades() {
    for kind in KINDS {
        let log = [
            commands(&["add x 1", "trap"]),
            commands(&["get-at y", "get-at x"]),
            upgrade(1),
            commands(&["get-at x"]),
        ];
        let source = Source::new(kind, log);
        let (mut recorded, mut candidate) = (source.replay_to(2), source.replay_to(2));
        candidate.switch_plugin(version(2)).unwrap();
        let mut found = Vec::new();
        for index in 3..=5 {
            let entry = recorded.apply(source.entry(index)).unwrap();
            let differences = entry.differences(&candidate.apply(entry.for_candidate(&candidate)).unwrap());
            found
                .extend(differences.into_iter().map(|it| (index, it.ordinal, it.candidate.unwrap().outcome)));
        }
        assert_eq!(found, [(3, 1, reply("10 at 3"))], "{kind}");
    }
}

#[test]
fn event_consumers_advance_even_if_candidate_plugin_emits_different_events() {
    let consumer = |change| {
        let command = Command::Consumer(ConsumerCommand { name: "billing".parse().unwrap(), change });
        EntryBody::Commands { time_ms: TIME_MS, commands: vec![command] }
    };
    let edit = SettingsEdit::new(None, [("event_retention_ms", 60_000)]).unwrap();
    let log = [
        order(Order::Reconfigure { number: 1, edit }),
        consumer(ConsumerChange::Create { from_oldest: true }),
        commands(&["emit news 1", "emit news 1"]),
    ];
    let mut source = Source::new(MachineKind::Store, log);
    let cursor = source.0.replica.applied().tables.events.as_ref().unwrap().newest();
    source.0.append(consumer(ConsumerChange::Acknowledge(cursor))).unwrap();

    let mut candidate = source.replay_to(3);
    candidate.apply(CommittedEntry { body: commands(&["emit news 1"]), ..source.entry(4) }).unwrap();
    let entry = source.replay_to(4).apply(source.entry(5)).unwrap();
    assert_eq!(entry.differences(&candidate.apply(entry.for_candidate(&candidate)).unwrap()), []);
    assert_eq!(candidate.applied().tables.events.as_ref().unwrap().pending_bytes(), 0);
}

#[test]
fn changed_query_answer_is_attributed_to_individual_calls() {
    for kind in KINDS {
        let log = [
            // Timer 4 cancels timer 5.
            commands(&["add x 1", "timer 4 0", "timer 5 0", "timer 6 0", "timer 7 0"]),
            commands(&["add y 1", "trap", "add x 2", "reject", "add x 4", "add y 1"]),
            EntryBody::Timers { time_ms: 60_000 },
            upgrade(1),
        ];
        let source = Source::new(kind, log);
        let changes = |index: u64, query: &'static str| -> Vec<_> {
            let (mut replayer, query) = (source.replay_to(index - 1), Bytes::from(query));
            let (point, before) = (replayer.read_point().unwrap(), replayer.query(&query).unwrap().outcome);
            let entry = replayer.apply(source.entry(index)).unwrap();
            let after = replayer.query(&query).unwrap().outcome;
            let changes = answer_changes(&point, &entry, &query, (&before, &after), usize::MAX).unwrap();
            changes.into_iter().map(|change| (change.cause.map(|call| call.input), change.after)).collect()
        };
        let command = |line: &'static str| Some(CallInput::Command(Command::new(line)));
        assert_eq!(changes(3, "get x"), [(command("add x 2"), reply("3")), (command("add x 4"), reply("7"))]);
        assert_eq!(changes(3, "trap"), []);
        assert_eq!(changes(4, "get fired-6"), [(Some(CallInput::Timer(6)), reply("1"))]);
        assert_eq!(changes(5, "get x"), [(None, reply("70"))]);
    }
}
