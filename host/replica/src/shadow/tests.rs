//! Tests of shadow runs, which compare a candidate plugin with the running one.

use super::{ShadowFailure, ShadowLimits, ShadowReport, ShadowRun};
use crate::{
    Command, ConsumerChange, ConsumerCommand, EntryBody, Order, Ticket,
    in_memory::InMemoryReplica,
    ports::{GroupLimits, Outcome, Plugin, Snapshots},
    testing::NativePlugin,
};
use quorate_proto::entry::Activation;
use quorate_types::{MachineKind, PluginDigest, SessionId, SettingsEdit};
use std::sync::Arc;

const LIMITS: ShadowLimits =
    ShadowLimits { entries_max: 1_000, bytes_max: 1 << 20, fuel_max: u64::MAX, differences_max: 2 };
const KINDS: [MachineKind; 2] = [MachineKind::Memory, MachineKind::Store];

struct Group(InMemoryReplica);

impl Group {
    fn new(kind: MachineKind) -> Self {
        let (plugin, digest) = (Arc::new(NativePlugin::new(kind)), PluginDigest::of(b"native"));
        Self(InMemoryReplica::open(plugin, digest, GroupLimits::default()).expect("an empty disk opens"))
    }

    /// Applies an entry, and returns its index.
    fn append(&mut self, body: EntryBody) -> u64 {
        self.0.append(body).expect("no fault").index
    }

    fn apply(&mut self, commands: &[&str]) -> u64 {
        let commands = commands.iter().map(|command| Command::new(command.as_bytes().to_vec()));
        self.append(EntryBody::commands(5, commands))
    }

    fn snapshot(&mut self) -> u64 {
        match self.0.write_snapshot().expect("no fault") {
            Some(info) => info.header.point.index,
            None => self.append(EntryBody::Checkpoint { time_ms: 5 }),
        }
    }

    fn shadow(&self, next: NativePlugin, limits: ShadowLimits) -> Result<ShadowReport, ShadowFailure> {
        self.shadow_skipping(next, limits, None)
    }

    fn shadow_skipping(
        &self,
        next: NativePlugin,
        limits: ShadowLimits,
        ineffective_from: Option<u64>,
    ) -> Result<ShadowReport, ShadowFailure> {
        let run = ShadowRun {
            start: self.0.start.clone(),
            base: self.0.disk.snapshots.newest().expect("no fault"),
            candidate: Arc::new(next) as Arc<dyn Plugin>,
            candidate_digest: PluginDigest::of(b"next"),
            last_index: self.0.index(),
            ineffective_from,
        };
        run.run(limits, &mut || true)
    }
}

#[test]
fn identical_plugin_shows_no_differences_starting_from_log_start_or_snapshot() {
    for kind in KINDS {
        let mut group = Group::new(kind);
        group.apply(&["add a 1", "trap", "add a 2"]);
        group.append(EntryBody::ComputeDigest { time_ms: 6 });
        group.apply(&["get a", "add a 1"]);
        let report = group.shadow(NativePlugin::new(kind), LIMITS).expect("no failure");
        assert_eq!((report.from, report.entries, report.commands, report.differing), (1, 3, 5, 0));
        let from = group.snapshot();
        let last = group.apply(&["add a 1", "trap", "add a 1"]);
        let digest = group.0.replica.applied().digest;
        let report = group.shadow(NativePlugin::new(kind), LIMITS).expect("no failure");
        assert_eq!((report.from, report.through, report.entries), (from, last, 1));
        assert_eq!((report.commands, report.differing), (3, 0));
        assert_eq!(group.0.replica.applied().digest, digest, "a shadow run must not change the group");
    }
}

#[test]
fn upgrade_timer_fires_in_the_copy_and_the_timer_that_it_sets_is_no_difference() {
    let candidate = NativePlugin::new(MachineKind::Store).with_upgrade_timer();
    let mut group = Group::new(MachineKind::Store);
    group.append(EntryBody::Timers { time_ms: 60_000 });
    let report = group.shadow(candidate, LIMITS).expect("no failure");
    assert_eq!((report.entries, report.commands, report.differing), (1, 0, 0), "{report:?}");

    group.apply(&["add fired-7 0"]);
    let report = group.shadow(candidate, LIMITS).expect("no failure");
    let outcomes: Vec<_> = report.differences.into_iter().map(|difference| difference.after).collect();
    assert_eq!(outcomes, [Some(Outcome::Reply("1".into()))], "the timer has fired in the copy");
}

#[test]
fn shadow_run_deduplicates_retried_session_commands() {
    for kind in KINDS {
        let mut group = Group::new(kind);
        let session = SessionId { term: 1, number: 1 };
        let later = SessionId { number: 2, ..session };
        let ticketed = |session, sequence| Command::Apply {
            bytes: "add a 1".into(),
            ticket: Some(Ticket { session, sequence, answered_below: 0 }),
            caller: None,
            routing: crate::Routing::Unrouted,
        };
        let open = || Command::OpenSession { timeout_ms: 60_000, scope: 0 };
        let append = |group: &mut Group, commands| {
            group.append(EntryBody::Commands { time_ms: 5, commands });
        };
        append(&mut group, vec![open(), ticketed(session, 1)]);
        group.snapshot();
        // Use one session that is in the snapshot, and one that is opened after it.
        append(&mut group, vec![ticketed(session, 1), open(), ticketed(later, 1)]);
        append(&mut group, vec![ticketed(later, 1), ticketed(session, 2)]);
        let report = group.shadow(NativePlugin::new(kind), LIMITS).expect("the shadow run succeeds");
        assert_eq!((report.commands, report.differing), (4, 0), "{report:?}");
        // The candidate's migration multiplies the stored numbers by ten, so all replies differ except one:
        // that to the retried command, whose reply is cached in the snapshot.
        let report =
            group.shadow(NativePlugin::with_state_version(kind, 1), LIMITS).expect("the shadow run succeeds");
        let first =
            report.differences.first().map(|difference| (difference.ordinal, difference.command.clone()));
        assert_eq!(first, Some((2, Some(b"add a 1".as_slice().into()))), "{report:?}");
        assert_eq!(report.differing, 3, "{report:?}");
    }
}

#[test]
fn report_lists_first_differences_and_counts_all() {
    for kind in KINDS {
        let mut group = Group::new(kind);
        group.apply(&["add a 1"]);
        group.snapshot();
        // The candidate's migration multiplies the existing numbers by ten.
        let index = group.apply(&["add b 1", "add a 1"]);
        group.apply(&["add a 1", "add a 1"]);
        let report = group.shadow(NativePlugin::with_state_version(kind, 2), LIMITS).expect("no failure");
        assert_eq!((report.commands, report.differing, report.differences.len()), (4, 3, 2), "{report:?}");
        let first = &report.differences[0];
        assert_eq!((first.index, first.ordinal), (index, 1));
        assert_eq!(first.command.as_deref(), Some(b"add a 1".as_slice()));
        assert_eq!(first.before, Some(Outcome::Reply("2".into())));
        assert_eq!(first.after, Some(Outcome::Reply("11".into())));
    }
}

#[test]
fn current_and_candidate_plugins_both_see_original_log_indexes() {
    for kind in KINDS {
        let mut group = Group::new(kind);
        group.apply(&["add a 1"]);
        group.snapshot();
        // After the trap, a memory machine is rebuilt from the migrated snapshot.
        let index = group.apply(&["trap", "get-at a"]);
        let report = group.shadow(NativePlugin::with_state_version(kind, 2), LIMITS).expect("no failure");
        let reply = |value| Some(Outcome::Reply(format!("{value} at {index}").into()));
        let difference = &report.differences[0];
        assert_eq!((&difference.before, &difference.after), (&reply(1), &reply(10)), "{kind}");
    }
}

#[test]
fn failed_migration_is_reported() {
    for kind in KINDS {
        let mut group = Group::new(kind);
        group.apply(&["add a 1", "break-migrate"]);
        group.snapshot();
        group.apply(&["add a 1"]);
        let report = group.shadow(NativePlugin::with_state_version(kind, 2), LIMITS).expect("no failure");
        assert!(report.activation_failure.expect("the migration fails").contains("broken as asked"));
        assert_eq!(report.entries, 0);
    }
}

#[test]
fn shadow_run_stops_at_limits_and_fails_if_log_contains_upgrade() {
    let mut group = Group::new(MachineKind::Store);
    for _ in 0..3 {
        group.apply(&["add a 1"]);
    }
    let next = || NativePlugin::new(MachineKind::Store);
    for limits in [
        ShadowLimits { entries_max: 2, ..LIMITS },
        ShadowLimits { bytes_max: 30, ..LIMITS },
        ShadowLimits { fuel_max: 1, ..LIMITS },
    ] {
        let report = group.shadow(next(), limits).expect("no failure");
        assert!(report.stop_reason.is_some() && (1..3).contains(&report.entries), "{report:?}");
    }
    let plugin = PluginDigest::of(b"native");
    let order = Order::Activate(Activation { number: 1, plugin });
    let index = group.append(EntryBody::Order { time_ms: 5, order });
    let failure = group.shadow(next(), LIMITS).expect_err("the log contains an upgrade");
    assert!(matches!(failure, ShadowFailure::Activated { index: at } if at == index), "{failure}");
    let duplicate = group
        .append(EntryBody::Order { time_ms: 5, order: Order::Activate(Activation { number: 1, plugin }) });
    assert!(group.shadow_skipping(next(), LIMITS, Some(index)).is_ok());
    assert!(group.shadow_skipping(next(), LIMITS, Some(duplicate)).is_err());
}

#[test]
fn extra_events_from_candidate_plugin_do_not_make_consumer_acknowledgment_differ() {
    let consumer = |change| {
        EntryBody::commands(
            5,
            [Command::Consumer(ConsumerCommand { name: "billing".parse().unwrap(), change })],
        )
    };
    let mut group = Group::new(MachineKind::Store);
    let edit = SettingsEdit::new(None, [("event_retention_ms", 60_000)]).unwrap();
    group.append(EntryBody::Order { time_ms: 5, order: Order::Reconfigure { number: 1, edit } });
    group.append(consumer(ConsumerChange::Create { from_oldest: true }));
    group.apply(&["add a 1"]);
    group.snapshot();
    // The migration multiplies `a` by ten.
    (0..2).for_each(|_| _ = group.apply(&["emit-times a"]));
    let cursor = group.0.replica.applied().tables.events.as_ref().unwrap().newest();
    group.append(consumer(ConsumerChange::Acknowledge(cursor)));
    let report = group
        .shadow(NativePlugin::with_state_version(MachineKind::Store, 1), LIMITS)
        .expect("the shadow run succeeds");
    assert_eq!((report.entries, report.commands, report.differences), (3, 2, Vec::new()));
}
