//! Holds the host-side state of an instance and of its current call.

use crate::{
    byte_arena::ByteArena, call_log::CallLog, diagnostics::CallTrace, labels::ScheduledCall,
    memory::MemoryLimiter, random::RandomStream,
};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{
        Event, GroupInfo, GroupLimits, HostFault, LogLevel, LogLine, SentMessage, TimerChanges, Trap,
        TrapKind,
    },
};
use quorate_types::{Caller, Position, RangeState};
use std::{
    io::{Read, Write},
    sync::{Arc, atomic::AtomicU64},
};
use wasmtime::Error;

/// The kind of call that is running, which determines the host functions that the plugin may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The plugin is being instantiated.
    Start,
    /// The plugin applies a command or handles a fired timer.
    Apply,
    /// The plugin handles the outcome of a message. It may do what a command may, except send.
    Answer,
    Query,
    Save,
    Load,
    /// The plugin reports the version of its state format.
    StateVersion,
    /// The plugin migrates state that another version of the plugin wrote.
    Migrate(MigrationSource),
    /// During a range split or merge, the plugin writes out the part of its state that moves to another key
    /// range.
    Release,
    /// During a range split or merge, the plugin reads in state that another key range has given up.
    Adopt,
    /// A lifecycle callback, and whether it may propose commands.
    Lifecycle {
        may_propose: bool,
    },
}

/// The location of the state that is being migrated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MigrationSource {
    /// The store of a store machine.
    Store,
    /// The saved snapshot of a memory machine.
    Memory,
}

impl Phase {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Start => "instance initialization",
            Self::Apply => "apply",
            Self::Answer => "answered",
            Self::Query => "query",
            Self::Save => "save",
            Self::Load => "load",
            Self::StateVersion => "state-version",
            Self::Migrate(_) => "migrate",
            Self::Release => "release",
            Self::Adopt => "adopt",
            Self::Lifecycle { .. } => "a lifecycle callback",
        }
    }
}

/// The data of a wasmtime `Store`: the host's state for one instance and its current call.
pub(crate) struct HostState {
    group: Arc<GroupInfo>,
    /// Whether the plugin has received a value that depends on which group it runs in.
    pub(crate) has_read_group: bool,
    /// Whether the plugin has received or dropped a resource handle, which resetting the instance for reuse
    /// cannot undo.
    pub(crate) has_changed_handles: bool,
    pub(crate) limits: Arc<GroupLimits>,
    pub(crate) memory: MemoryLimiter,
    pub(crate) phase: Phase,
    pub(crate) position: Position,
    /// The identity of the client that requested the call in progress.
    pub(crate) caller: Option<Caller>,
    /// The client identity for the next call. Taken when a call begins, so that no call inherits the identity
    /// of an earlier one.
    pub(crate) next_caller: Option<Caller>,
    /// The routing key of the call in progress.
    pub(crate) routing_key: Option<Bytes>,
    /// The routing key for the next call. Taken when a call begins, like `next_caller`.
    pub(crate) next_routing_key: Option<Bytes>,
    /// The key range that this group serves. `None` in an unsharded group.
    pub(crate) range: Option<Arc<RangeState>>,
    pub(crate) random: Option<RandomStream>,
    pub(crate) log: CallLog,
    pub(crate) events: Vec<Event>,
    pub(crate) event_key: Option<Bytes>,
    /// The topic of the last event, cached because the next event usually has the same one.
    pub(crate) last_topic: Option<Arc<str>>,
    pub(crate) arena: ByteArena,
    pub(crate) timers: TimerChanges,
    pub(crate) messages: Vec<SentMessage>,
    pub(crate) proposals: Vec<Bytes>,
    pub(crate) store: Option<Overlay>,
    pub(crate) sink: Option<Box<dyn Write + Send>>,
    /// The number of bytes that the current call has written to `sink`.
    pub(crate) snapshot_bytes: u64,
    pub(crate) source: Option<Box<dyn Read + Send>>,
    /// The name of the group's limit that has aborted the current call.
    pub(crate) exceeded_limit: Option<&'static str>,
    /// How often the current call has read a clock.
    pub(crate) clock_reads: u64,
    /// Set while a timer runs, if the engine has labels.
    pub(crate) scheduled: Option<ScheduledCall>,
    /// `None` unless the engine has diagnostics.
    pub(crate) trace: Option<Box<CallTrace>>,
    /// Set if a host function aborted the current call.
    abort_reason: Option<AbortReason>,
}

/// The reason that a host function aborted a call.
pub(crate) enum AbortReason {
    /// The plugin is at fault.
    Trap(Trap),
    /// The host failed.
    Fault(HostFault),
}

impl HostState {
    /// Creates the state of a new instance, whose memory is also charged to `tenant_bytes`.
    pub(crate) fn new(group: Arc<GroupInfo>, limits: Arc<GroupLimits>, tenant_bytes: Arc<AtomicU64>) -> Self {
        let memory = MemoryLimiter::new(&limits, tenant_bytes);
        Self::with_memory(group, limits, memory)
    }

    fn with_memory(group: Arc<GroupInfo>, limits: Arc<GroupLimits>, memory: MemoryLimiter) -> Self {
        Self {
            group,
            has_read_group: false,
            has_changed_handles: false,
            limits,
            memory,
            phase: Phase::Start,
            position: Position::default(),
            caller: None,
            next_caller: None,
            routing_key: None,
            next_routing_key: None,
            range: None,
            random: None,
            log: CallLog::default(),
            events: Vec::new(),
            event_key: None,
            last_topic: None,
            arena: ByteArena::default(),
            timers: TimerChanges::new(),
            messages: Vec::new(),
            proposals: Vec::new(),
            store: None,
            sink: None,
            snapshot_bytes: 0,
            source: None,
            exceeded_limit: None,
            clock_reads: 0,
            scheduled: None,
            trace: None,
            abort_reason: None,
        }
    }

    /// Clears all call state of an instance that was reset for reuse, and stops counting its memory as in
    /// use.
    pub(crate) fn suspend(&mut self) {
        *self = Self::with_memory(self.group.clone(), self.limits.clone(), self.memory.suspended());
    }

    /// Assigns a suspended instance to a group of the same tenant.
    pub(crate) fn resume(&mut self, group: &GroupInfo) {
        if *self.group != *group {
            self.group = Arc::new(group.clone());
        }
        self.memory.resume();
    }

    /// The group that the instance belongs to, for the host's own use. Values for the plugin must come from
    /// [`Self::read_group`].
    pub(crate) fn owner(&self) -> &GroupInfo {
        &self.group
    }

    /// Returns the group's identity, for computing a value that is passed to the plugin. Records that the
    /// instance now depends on its group.
    pub(crate) fn read_group(&mut self) -> &Arc<GroupInfo> {
        self.has_read_group = true;
        &self.group
    }

    /// Resets the per-call state for a new call.
    pub(crate) fn begin_call(&mut self, phase: Phase, position: Position) {
        self.phase = phase;
        self.position = position;
        self.caller = self.next_caller.take();
        self.routing_key = self.next_routing_key.take();
        self.random = None;
        self.log.clear();
        self.events.clear();
        self.event_key = None;
        if !self.timers.is_empty() {
            self.timers.clear();
        }
        self.messages.clear();
        self.proposals.clear();
        self.snapshot_bytes = 0;
        self.exceeded_limit = None;
        self.clock_reads = 0;
        self.abort_reason = None;
        self.memory.growth_denied = false;
    }

    /// Logs bytes that the plugin wrote to standard output or standard error.
    pub(crate) fn print(&mut self, level: LogLevel, bytes: &[u8]) {
        self.log.print(level, bytes, &self.limits);
    }

    /// Takes the log lines of the current call, including incomplete lines of output.
    pub(crate) fn take_logs(&mut self) -> Vec<LogLine> {
        self.log.flush(&self.limits);
        std::mem::take(&mut self.log.lines)
    }

    /// Whether the plugin caused the call to fail: a host function trapped, or a growth request was denied.
    pub(crate) fn is_plugin_failure(&self) -> bool {
        self.memory.growth_denied || matches!(self.abort_reason, Some(AbortReason::Trap(_)))
    }

    /// Takes the reason that a host function or the memory limiter aborted the call, if any.
    pub(crate) fn take_abort_reason(&mut self) -> Option<AbortReason> {
        self.memory.fault.take().map(AbortReason::Fault).or_else(|| self.abort_reason.take())
    }

    /// Aborts the call with a trap. The returned error serves only to unwind the plugin.
    pub(crate) fn trap(&mut self, kind: TrapKind, message: String) -> Error {
        let error = Error::msg(message.clone());
        self.abort_reason = Some(AbortReason::Trap(Trap { kind, message }));
        error
    }

    /// Aborts the call with a trap because it has exceeded the group's limit of this name.
    pub(crate) fn exceed(&mut self, limit: &'static str, message: String) -> Error {
        self.exceeded_limit = Some(limit);
        self.trap(TrapKind::LimitExceeded, message)
    }

    /// Aborts the call with a trap because `function` is not allowed in the current phase. `detail` completes
    /// the message.
    pub(crate) fn not_allowed(&mut self, function: &str, detail: &str) -> Error {
        let message = format!("{function} may not be called in {}, {detail}", self.phase.name());
        self.trap(TrapKind::NotAllowed, message)
    }

    /// Aborts the call with a host fault. The returned error serves only to unwind the plugin.
    pub(crate) fn fault(&mut self, fault: HostFault) -> Error {
        let error = Error::msg(fault.to_string());
        self.abort_reason = Some(AbortReason::Fault(fault));
        error
    }

    /// Aborts the call with a trap if the size `found` exceeds `max`. `limit` names the group's limit, unless `max`
    /// is fixed.
    pub(crate) fn check_size(
        &mut self,
        subject: &str,
        found: u64,
        max: u64,
        limit: Option<&'static str>,
    ) -> wasmtime::Result<()> {
        if found <= max {
            return Ok(());
        }
        self.exceeded_limit = limit;
        let message = format!("{subject} is {found} bytes, but the group's limit is {max}");
        Err(self.trap(TrapKind::LimitExceeded, message))
    }

    /// Returns the next number of the call's random stream.
    pub(crate) fn next_random(&mut self) -> u64 {
        let (group, position) = (self.read_group().id, self.position);
        self.random.get_or_insert_with(|| RandomStream::new(group, position)).next()
    }
}
