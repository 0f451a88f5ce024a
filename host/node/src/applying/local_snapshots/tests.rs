//! Tests of the local snapshot policy, and of the state flushes (syncs) and size measurements that replace
//! snapshots.

use super::*;
use crate::applying::{Applier, ApplyEffect, ApplyInput, ApplyPolicy, ReplicaLocation};
use quorate_consensus::{Command, EntryBody, GroupInput, LogPoint, Now, Order};
use quorate_replica::{
    CheckpointPolicy, Replica, ReplicaFault, ReplicaStart,
    in_memory::{MemoryDisk, MemoryStore},
    ports::{AppliedPoint, GroupLimits},
};
use quorate_replica_testing::NativePlugin;
use quorate_types::{GroupId, MachineKind, Member, NodeId, PluginDigest, ReplicaId};
use std::{collections::VecDeque, sync::Arc};

const AUTO: LocalSnapshotPolicy =
    LocalSnapshotPolicy { mode: LocalSnapshots::Auto, bytes_max: 0, level: Level::SYNCED_STATE };
const LOCATION: ReplicaLocation =
    ReplicaLocation { group: GroupId(7), replica: ReplicaId(1), node: NodeId(1) };
/// The number of entries between syncs. For any state, measurements are `STRETCH` times as far apart.
const ENTRIES: u64 = 10;
const STRETCH: u64 = 4;

/// One letter per member: `v` for a data voter, `w` for a witness, `l` for a learner.
fn members(roles: &str) -> Configuration {
    let member = |(id, letter)| {
        let role = match letter {
            'v' => MemberRole::Voter,
            'w' => MemberRole::Witness,
            _ => MemberRole::Learner,
        };
        Member { replica: ReplicaId(id), node: NodeId(id), role }
    };
    Configuration::new((1..).zip(roles.chars()).map(member).collect())
}

/// An applier whose background work runs only when the test triggers it.
struct Host {
    disk: MemoryDisk,
    start: ReplicaStart,
    applier: Applier<()>,
    background: VecDeque<ApplyEffect<()>>,
    compacted: u64,
    saves: usize,
    answers: usize,
}

impl Host {
    fn new() -> Self {
        let (disk, plugin) = (MemoryDisk::default(), Arc::new(NativePlugin::new(MachineKind::Store)));
        let start = ReplicaStart {
            initial: AppliedPoint::initial(members("vvv")),
            checkpoint_policy: CheckpointPolicy {
                entries_max: ENTRIES,
                scale_max: STRETCH,
                bytes_percent_of_state: u64::MAX,
                ..CheckpointPolicy::default()
            },
            ..disk.start(plugin, PluginDigest::of(b""), GroupLimits::default())
        };
        Self::open(disk, start)
    }

    fn open(disk: MemoryDisk, start: ReplicaStart) -> Self {
        let applier = Applier::new(
            LOCATION,
            ApplyPolicy::default(),
            Replica::open(start.clone()).expect("opens"),
            Arc::default(),
        );
        let mut host =
            Self { disk, start, applier, background: VecDeque::new(), compacted: 0, saves: 0, answers: 0 };
        host.handle(ApplyInput::LocalSnapshots(AUTO));
        host
    }

    /// Creates a replica whose first snapshot has shown that its state is large.
    fn large() -> Self {
        let mut host = Self::new();
        host.write(ENTRIES).finish();
        assert_eq!((host.saves, host.snapshots()), (1, vec![]));
        host
    }

    fn after_power_failure(self) -> Self {
        self.disk.state.crash();
        Self::open(self.disk, self.start)
    }

    fn replica(&self) -> &Replica {
        self.applier.replica().expect("runs")
    }

    fn applied(&self) -> u64 {
        self.replica().applied().index
    }

    fn snapshots(&self) -> Vec<u64> {
        self.disk.snapshots.indexes()
    }

    fn handle(&mut self, input: ApplyInput<()>) -> &mut Self {
        let mut effects = Vec::new();
        self.applier.handle(Now::default(), input, &mut effects);
        while self.applier.advance(Now::default(), &mut effects) {}
        for effect in effects {
            match effect {
                ApplyEffect::SaveSnapshot(_) | ApplyEffect::Sync(_) | ApplyEffect::Measure(_) => {
                    self.background.push_back(effect);
                }
                ApplyEffect::NotifyRaft(GroupInput::SnapshotTaken(point)) => {
                    self.compacted = point.index;
                    self.disk.history.compact_through(point.index);
                }
                ApplyEffect::SnapshotTaken { .. } => self.answers += 1,
                _ => {}
            }
        }
        self
    }

    fn append(&mut self, body: EntryBody) -> &mut Self {
        self.handle(ApplyInput::Entries(vec![(self.disk.history.push(1, body), Vec::new())]))
    }

    fn write(&mut self, entries: u64) -> &mut Self {
        for _ in 0..entries {
            self.append(EntryBody::commands(1, [Command::new(format!("add k{} 1", self.applied()))]));
        }
        self
    }

    fn finish_one(&mut self) -> bool {
        let input = match self.background.pop_front() {
            Some(ApplyEffect::SaveSnapshot(snapshot)) => {
                self.saves += 1;
                ApplyInput::SnapshotWritten(Ok(Box::new(snapshot.write().expect("writes"))))
            }
            Some(ApplyEffect::Sync(sync)) => {
                ApplyInput::StateSynced(sync.run().map_err(|fault| fault.to_string()))
            }
            Some(ApplyEffect::Measure(state)) => {
                ApplyInput::StateMeasured(Ok(state.measure(|_| {}).expect("reads")))
            }
            _ => return false,
        };
        self.handle(input);
        true
    }

    fn finish(&mut self) {
        assert!((0..10).any(|_| !self.finish_one()), "the background work never ends");
    }
}

#[test]
fn local_snapshot_is_skipped_only_for_large_state_that_other_replicas_can_restore() {
    for (roles, need) in [
        ("v", SnapshotNeed::Immediate),
        ("vll", SnapshotNeed::Immediate),
        ("vv", SnapshotNeed::Periodic),
        ("vvl", SnapshotNeed::Periodic),
        ("vvw", SnapshotNeed::Periodic),
        ("vvvww", SnapshotNeed::Periodic),
        ("vvv", SnapshotNeed::None),
        ("vvvvw", SnapshotNeed::None),
    ] {
        assert_eq!(AUTO.need(&members(roles), 1, false), need, "{roles}");
    }
    assert_eq!(AUTO.need(&members("vvv"), 0, false), SnapshotNeed::Periodic, "small");
    assert_eq!(
        ["vvl", "vvwl"].map(|roles| AUTO.need(&members(roles), 1, true)),
        [SnapshotNeed::None, SnapshotNeed::Periodic]
    );
    let growing = Configuration { outgoing: members("v").members, ..members("vvv") };
    assert_eq!(AUTO.need(&growing, 1, false), SnapshotNeed::Periodic);
}

#[test]
fn snapshot_mode_overrides_state_size_and_membership_but_old_protocol_version_forces_snapshots() {
    let [always, never] =
        [LocalSnapshots::Always, LocalSnapshots::Never].map(|mode| LocalSnapshotPolicy { mode, ..AUTO });
    assert_eq!(always.need(&members("vvv"), 1, false), SnapshotNeed::Immediate);
    assert_eq!(never.need(&members("v"), 0, false), SnapshotNeed::None);
    let unfinalized = LocalSnapshotPolicy { level: Level::CALLERS, ..never };
    assert_eq!(unfinalized.need(&members("vvv"), 1, false), SnapshotNeed::Periodic);
}

#[test]
fn log_is_compacted_only_as_far_as_state_is_flushed_to_disk() {
    let mut host = Host::large();
    let before = host.compacted;
    assert_eq!(host.write(ENTRIES + 3).compacted, before);
    host.finish();
    assert_eq!((host.compacted, host.saves), (before + ENTRIES, 1));
    let (durable, size) = (host.applied(), host.replica().state_size().expect("known"));
    host.write(2);
    let host = host.after_power_failure();
    assert_eq!((host.applied(), host.replica().state_size().expect("known")), (durable, size));
    assert!(host.background.is_empty(), "a restart neither saves nor scans the state");
}

#[test]
fn after_failed_state_flush_the_log_is_kept_until_a_flush_succeeds() {
    let mut host = Host::large();
    let before = host.compacted;
    host.write(ENTRIES).background.clear();
    host.handle(ApplyInput::StateSynced(Err("disk error".to_owned()))).finish();
    assert_eq!(host.compacted, before);
    host.write(ENTRIES).finish();
    assert_eq!(host.compacted, host.applied());
}

#[test]
fn idle_group_retries_a_failed_state_flush_after_the_snapshot_interval() {
    let mut host = Host::large();
    host.write(ENTRIES).background.clear();
    host.handle(ApplyInput::StateSynced(Err("disk error".to_owned())));
    host.handle(ApplyInput::SnapshotDue).finish();
    assert_eq!(host.compacted, host.applied());
    assert!(host.handle(ApplyInput::SnapshotDue).background.is_empty());
}

#[test]
fn entry_marking_storage_quota_as_exhausted_carries_the_measured_state_size() {
    let (mut host, mut effects) = (Host::large(), Vec::new());
    host.handle(ApplyInput::LeaderEstablished { term: 1 });
    host.applier.handle(Now::default(), ApplyInput::Full(true), &mut effects);
    let [ApplyEffect::NotifyRaft(GroupInput::ProposeEntry(body))] = &effects[..] else {
        panic!("no proposal")
    };
    assert!(matches!(body, EntryBody::Order { order: Order::Full { bytes: 1.., .. }, .. }), "{body:?}");
}

#[test]
fn slow_state_size_measurement_does_not_delay_compaction() {
    let mut host = Host::large();
    host.write(ENTRIES * STRETCH);
    assert!(matches!(host.background.pop_back(), Some(ApplyEffect::Measure(_))));
    for _ in 0..=STRETCH {
        host.write(ENTRIES).finish();
        assert_eq!(host.compacted, host.applied());
    }
}

#[test]
fn measuring_the_state_yields_the_snapshot_size_without_writing_a_snapshot() {
    let mut host = Host::large();
    host.write(3).handle(ApplyInput::MeasurementDue).finish();
    assert_eq!(host.saves, 1);
    let measured = host.replica().state_size().expect("known");
    let written = host.replica().current_state().expect("runs").expect("a store").write().expect("writes");
    assert_eq!(measured, Some((&written).into()));
}

#[test]
fn requested_snapshot_is_kept_until_the_next_periodic_state_flush() {
    let mut host = Host::new();
    host.write(ENTRIES).finish_one();
    host.handle(ApplyInput::SnapshotRequested(())).finish();
    assert_eq!((host.answers, host.snapshots()), (1, vec![host.applied()]));
    host.write(ENTRIES).finish();
    assert!(host.snapshots().is_empty());
}

#[test]
fn received_snapshot_is_deleted_after_restoring_even_if_the_group_is_idle() {
    let (mut sender, mut host) = (Host::large(), Host::new());
    sender.handle(ApplyInput::SnapshotRequested(())).finish();
    let index = host.disk.snapshots.receive_newest(&sender.disk.snapshots).expect("a snapshot");
    host.handle(ApplyInput::Restore(LogPoint { index, term: 1 })).finish();
    assert!(host.snapshots().is_empty());
    assert_eq!(host.after_power_failure().disk.state.pairs(), sender.disk.state.pairs());
}

#[test]
fn last_data_voter_snapshots_immediately_and_retries_if_interrupted() {
    let mut host = Host::large();
    host.append(EntryBody::Configuration(members("v")));
    assert!(matches!(host.background.front(), Some(ApplyEffect::SaveSnapshot(_))));
    host.disk.state.flush();
    let mut host = host.after_power_failure();
    host.finish();
    assert_eq!(host.snapshots(), [host.applied()]);
}

#[test]
fn two_voters_save_a_snapshot_unless_a_third_is_joining() {
    let mut host = Host::large();
    host.append(EntryBody::Configuration(members("vv"))).append(EntryBody::Configuration(members("vvl")));
    host.write(ENTRIES * STRETCH).handle(ApplyInput::SnapshotDue).finish();
    assert_eq!(host.saves, 1);
    host.append(EntryBody::Configuration(members("vv"))).handle(ApplyInput::SnapshotDue).finish();
    assert_eq!(host.snapshots(), [host.applied()]);
}

#[test]
fn lost_state_is_reported_even_if_the_groups_initial_plugin_was_deleted() {
    let state = Arc::new(MemoryStore::default());
    let start = ReplicaStart { state, initial_plugin: PluginDigest::of(b"deleted"), ..Host::large().start };
    assert!(matches!(Replica::open(start), Err(ReplicaFault::StateBehindLog { .. })));
}
