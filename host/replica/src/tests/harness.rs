//! Provides a replica of the native test plugin on an in-memory disk, and helpers for the tests.

use crate::{
    CheckpointResult, Command, CommittedEntry, Configuration, EntryBody, EntryResult, Order, Replica,
    ReplicaFault, ReplicaStart,
    in_memory::{InMemoryReplica, MemoryDisk, MemoryHistory},
    ports::{AppliedPoint, Call, GroupLimits, Outcome, TrapKind},
    tables::{EventStream, RetainedEvent, RetentionRefusal, StreamError},
    testing::NativePlugin,
};
use bytes::Bytes;
use quorate_types::{Cursor, MachineKind, Member, MemberRole, NodeId, PluginDigest, ReplicaId, SettingsEdit};
use std::{
    ops::{Deref, DerefMut},
    sync::Arc,
};

/// Makes `limits` the limits that the group was created with.
pub(super) fn set_initial_limits(start: &mut ReplicaStart, limits: GroupLimits) {
    Arc::make_mut(&mut start.initial_settings).limits = limits;
}

pub(super) const FUEL: u64 = 1_000;
pub(super) const MEMORY_BYTES: u64 = 1_000;

pub(super) fn limits() -> GroupLimits {
    GroupLimits {
        fuel_per_command: FUEL,
        fuel_per_query: FUEL,
        memory_bytes_max: MEMORY_BYTES,
        command_bytes_max: 64,
        reply_bytes_max: 100,
        event_bytes_max: 100,
        timers_max: 3,
        timer_delay_ms_min: 10,
        ..GroupLimits::default()
    }
}

pub(super) fn configuration(replicas: u64) -> Configuration {
    let member = |id| Member { replica: ReplicaId(id), node: NodeId(id), role: MemberRole::Voter };
    Configuration::new((1..=replicas).map(member).collect())
}

/// A replica of the native test plugin, in a group of three voters.
pub(super) struct Host {
    pub(super) kind: MachineKind,
    inner: InMemoryReplica,
}

impl Deref for Host {
    type Target = InMemoryReplica;

    fn deref(&self) -> &InMemoryReplica {
        &self.inner
    }
}

impl DerefMut for Host {
    fn deref_mut(&mut self) -> &mut InMemoryReplica {
        &mut self.inner
    }
}

impl Host {
    pub(super) fn new(kind: MachineKind) -> Self {
        Self::with_history(kind, Arc::default())
    }

    /// Creates a replica that has the log `history`, on an otherwise empty disk.
    pub(super) fn with_history(kind: MachineKind, history: Arc<MemoryHistory>) -> Self {
        Self::open_with_disk(kind, MemoryDisk { history, ..MemoryDisk::default() })
            .expect("an empty disk opens")
    }

    /// Opens a replica on `disk`.
    pub(super) fn open_with_disk(kind: MachineKind, disk: MemoryDisk) -> Result<Self, ReplicaFault> {
        let plugin = Arc::new(NativePlugin::new(kind));
        let start = ReplicaStart {
            initial: AppliedPoint::initial(configuration(3)),
            ..disk.start(plugin, PluginDigest::of(b"native"), limits())
        };
        Ok(Self { kind, inner: InMemoryReplica::open_on(start, disk)? })
    }

    pub(super) fn into_replica(self) -> Replica {
        self.inner.replica
    }

    /// Reopens the replica from its disk, and applies the entries that its state lacks.
    pub(super) fn restart(&mut self) -> Vec<EntryResult> {
        self.reopen().expect("the replica reopens");
        self.catch_up().expect("no fault")
    }

    pub(super) fn append(&mut self, body: EntryBody) -> EntryResult {
        self.inner.append(body).expect("no fault")
    }

    /// Applies these commands as one entry.
    pub(super) fn apply(&mut self, commands: &[&str]) -> Vec<Call> {
        self.append(commands_entry(commands)).commands
    }

    /// Applies one command at a given time.
    pub(super) fn apply_at(&mut self, time_ms: u64, command: Command) -> Call {
        self.append(EntryBody::commands(time_ms, [command])).commands.remove(0)
    }

    /// Creates a replica whose first entry sets these limits.
    pub(super) fn with_limits(kind: MachineKind, limits: &[(&str, u64)]) -> Self {
        let mut host = Self::new(kind);
        assert_eq!(host.set_limits(limits), None);
        host
    }

    /// Reconfigures the group, and returns the reason if that fails.
    pub(super) fn set_limits(&mut self, limits: &[(&str, u64)]) -> Option<String> {
        let edit = SettingsEdit::new(None, limits.iter().copied()).expect("known limits");
        let order = Order::Reconfigure { number: self.replica.applied().index, edit };
        self.append(EntryBody::Order { time_ms: 5, order }).activation.expect("an outcome").failure.clone()
    }

    pub(super) fn events(&self) -> EventStream {
        self.replica.applied().tables.events.clone().expect("the group retains events")
    }

    pub(super) fn events_after(&self, cursor: Cursor) -> Result<Vec<RetainedEvent>, RetentionRefusal> {
        self.events().after(cursor, self.replica.state()).and_then(Iterator::collect).map_err(refusal)
    }

    pub(super) fn check_cursor(&self, cursor: Cursor) -> Result<(), RetentionRefusal> {
        self.events().check(cursor, self.replica.state()).map_err(refusal)
    }

    pub(super) fn cursor_at(&self, index: u64) -> Result<Cursor, RetentionRefusal> {
        self.events().at_index(index, self.replica.state()).map_err(refusal)
    }

    pub(super) fn apply_one(&mut self, command: &str) -> Call {
        let mut calls = self.apply(&[command]);
        calls.pop().expect("one command has one outcome")
    }

    /// Fires the timers that are due at `time_ms`.
    pub(super) fn fire_timers(&mut self, time_ms: u64) -> Vec<Call> {
        self.append(EntryBody::Timers { time_ms }).commands
    }

    pub(super) fn checkpoint(&mut self) -> CheckpointResult {
        let result = self.append(EntryBody::Checkpoint { time_ms: 0 });
        result.checkpoint.expect("a memory machine returns a checkpoint result")
    }

    pub(super) fn query(&mut self, request: &str) -> Call {
        self.inner.query(&Bytes::copy_from_slice(request.as_bytes())).expect("no fault")
    }

    pub(super) fn get(&mut self, name: &str) -> String {
        reply_text(&self.query(&format!("get {name}")))
    }
}

/// Returns the refusal of a read whose stream is as new as its store, so that it cannot fail otherwise.
pub(super) fn refusal(error: StreamError) -> RetentionRefusal {
    match error {
        StreamError::Refused(refusal) => refusal,
        other => panic!("{other:?} is not a refusal"),
    }
}

pub(super) fn commands_entry(commands: &[&str]) -> EntryBody {
    EntryBody::commands(5, commands.iter().map(|command| Bytes::copy_from_slice(command.as_bytes())))
}

pub(super) fn committed(index: u64, body: EntryBody) -> CommittedEntry {
    CommittedEntry { index, term: 1, body }
}

/// Returns the call's reply as text. Panics if the outcome is not a reply.
#[track_caller]
pub(super) fn reply_text(call: &Call) -> String {
    match &call.outcome {
        Outcome::Reply(reply) => String::from_utf8(reply.to_vec()).expect("text"),
        other => panic!("{other:?} is not a reply"),
    }
}

pub(super) fn trap_kind(call: &Call) -> Option<TrapKind> {
    match &call.outcome {
        Outcome::Trapped(trap) => Some(trap.kind),
        _ => None,
    }
}

pub(super) const KINDS: [MachineKind; 2] = [MachineKind::Memory, MachineKind::Store];
