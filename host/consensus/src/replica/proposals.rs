//! Queues a leader's proposals, packs them into entries, and tracks those entries until they are dispatched
//! to apply.

use super::apply_backlog::ApplyBacklog;
use crate::{Command, Effect, EntryBody, Order, RaftWorkerConfig, Refusal, RequestId};
use quorate_types::{GroupId, Member};
use std::{collections::VecDeque, mem, time::Duration};

/// The overhead charged for each queued command, so that empty commands also count toward the limit.
const COMMAND_OVERHEAD_BYTES: usize = 64;
/// The maximum number of queued control entries (`Order`), which carry administrative operations instead of
/// commands.
const WAITING_ORDERS_MAX: usize = 64;
/// The nominal size of a control entry, for refusals that report bytes.
const ORDER_BYTES: usize = 64;

/// The maximum number of queued host-generated entries.
const HOST_ENTRIES_MAX: usize = 16;

struct QueuedCommand {
    request: RequestId,
    command: Command,
}

impl QueuedCommand {
    fn charged_bytes(&self) -> usize {
        COMMAND_OVERHEAD_BYTES + self.command.stored_size()
    }
}

/// An entry that this replica appended as leader.
struct AppendedEntry {
    index: u64,
    term: u64,
    /// When the entry was appended. Not recorded for configurations.
    appended_at: Option<Duration>,
    requests: Vec<RequestId>,
    bytes: usize,
    is_checkpoint: bool,
    is_timers: bool,
    /// The body without its timestamp, if this is a host-generated entry.
    host_entry: Option<EntryBody>,
}

/// An entry that is ready to be appended, with the requests that it answers.
pub(crate) struct PackedEntry {
    pub(crate) body: EntryBody,
    pub(crate) requests: Vec<RequestId>,
    bytes: usize,
}

#[derive(Default)]
pub(crate) struct Proposals {
    queued: VecDeque<QueuedCommand>,
    appended: VecDeque<AppendedEntry>,
    pub(crate) backlog: ApplyBacklog,
    /// Whether the queued commands have waited since before the last tick.
    is_overdue: bool,
    /// The commit index at the last call of `record_commit`.
    last_seen_commit: u64,
    /// The time from append to commit of the last committed entry.
    commit_latency: Duration,
    /// The network round trip to the nearest quorum.
    pub(crate) round_trip: Duration,
    /// The total size of the queued and the appended commands, including their overhead.
    bytes: usize,
    is_checkpoint_queued: bool,
    are_timers_queued: bool,
    /// Whether a session keep-alive has been queued since the queue was last empty.
    has_keep_alive: bool,
    orders: VecDeque<(RequestId, Order)>,
    /// The queued host-generated entries, without their timestamps.
    host_entries: VecDeque<EntryBody>,
    /// The request of a membership change that is in its joint phase, and needs a second entry to complete.
    pub(crate) joint_change_request: Option<RequestId>,
}

impl Proposals {
    pub(crate) fn is_empty(&self) -> bool {
        self.queued.is_empty()
            && self.appended.is_empty()
            && !self.is_checkpoint_queued
            && !self.are_timers_queued
            && self.orders.is_empty()
            && self.host_entries.is_empty()
            && self.joint_change_request.is_none()
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.queued.shrink_to_fit();
        self.appended.shrink_to_fit();
        self.backlog.shrink_to_fit();
        self.orders.shrink_to_fit();
        self.host_entries.shrink_to_fit();
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn push(
        &mut self,
        config: &RaftWorkerConfig,
        request: RequestId,
        command: Command,
    ) -> Result<(), Refusal> {
        if command.size() > config.command_bytes_max {
            return Err(Refusal::TooLarge { bytes: command.size(), bytes_max: config.command_bytes_max });
        }
        let waiting = QueuedCommand { request, command };
        let bytes = waiting.charged_bytes();
        // An empty queue accepts any command, or the largest command would not fit with its overhead.
        // Keep-alives are always accepted: they are small, and a session must not expire because of other
        // clients' load.
        let bypasses_limit = self.bytes == 0 || waiting.command.is_sign_of_life();
        if !bypasses_limit && self.bytes + bytes > config.waiting_bytes_max {
            let (waiting_bytes, waiting_bytes_max) = (self.bytes, config.waiting_bytes_max);
            return Err(Refusal::Overloaded { waiting_bytes, waiting_bytes_max });
        }
        self.bytes += bytes;
        self.has_keep_alive =
            waiting.command.is_sign_of_life() || (self.has_keep_alive && !self.queued.is_empty());
        self.is_overdue &= !self.queued.is_empty();
        self.queued.push_back(waiting);
        Ok(())
    }

    /// Queues a checkpoint entry, unless one is in flight.
    pub(crate) fn push_checkpoint(&mut self) {
        self.is_checkpoint_queued |= !self.appended.iter().any(|entry| entry.is_checkpoint);
    }

    /// Queues an entry that fires timers, unless one is in flight. The host asks again after it has applied
    /// that entry.
    pub(crate) fn push_timers(&mut self) {
        self.are_timers_queued |= !self.appended.iter().any(|entry| entry.is_timers);
    }

    /// Queues a control entry.
    pub(crate) fn push_order(&mut self, request: RequestId, order: Order) -> Result<(), Refusal> {
        if self.orders.len() >= WAITING_ORDERS_MAX {
            let waiting_bytes_max = WAITING_ORDERS_MAX * ORDER_BYTES;
            return Err(Refusal::Overloaded { waiting_bytes: waiting_bytes_max, waiting_bytes_max });
        }
        self.orders.push_back((request, order));
        Ok(())
    }

    /// Queues a host-generated entry, unless an equal entry is queued or in flight, or the queue is full.
    pub(crate) fn push_host_entry(&mut self, body: EntryBody) {
        let body = body.stamped(0);
        let is_in_flight = self.appended.iter().any(|entry| entry.host_entry.as_ref() == Some(&body));
        if !is_in_flight && !self.host_entries.contains(&body) && self.host_entries.len() < HOST_ENTRIES_MAX {
            self.host_entries.push_back(body);
        }
    }

    /// Whether timers are due, or [enough commands](Self::should_pack_commands) are queued for an entry.
    pub(crate) fn wants_entry(&self, config: &RaftWorkerConfig, committed: u64) -> bool {
        self.are_timers_queued || (!self.queued.is_empty() && self.should_pack_commands(config, committed))
    }

    /// Whether the queued commands include a session keep-alive.
    pub(crate) fn has_keep_alive(&self) -> bool {
        self.has_keep_alive && !self.queued.is_empty()
    }

    /// Builds the next entry. In order of precedence, that is a checkpoint, timers, a host-generated entry, a
    /// control entry, or as many commands as fit.
    pub(crate) fn pack(
        &mut self,
        config: &RaftWorkerConfig,
        time_ms: u64,
        packs_timers: bool,
        packs_commands: bool,
    ) -> Option<PackedEntry> {
        if mem::take(&mut self.is_checkpoint_queued) {
            return Some(PackedEntry {
                body: EntryBody::Checkpoint { time_ms },
                requests: Vec::new(),
                bytes: 0,
            });
        }
        if packs_timers && mem::take(&mut self.are_timers_queued) {
            return Some(PackedEntry { body: EntryBody::Timers { time_ms }, requests: Vec::new(), bytes: 0 });
        }
        if let Some(body) = self.host_entries.pop_front() {
            return Some(PackedEntry { body: body.stamped(time_ms), requests: Vec::new(), bytes: 0 });
        }
        if let Some((request, order)) = self.orders.pop_front() {
            // When keys move here from another range, timestamp the entry later than the source range's time.
            // The time that a key observes must increase, however far apart the ranges' clocks are.
            let time_ms =
                order.slice_part().map_or(time_ms, |part| time_ms.max(part.slice.time_ms.saturating_add(1)));
            let body = EntryBody::Order { time_ms, order };
            return Some(PackedEntry { body, requests: vec![request], bytes: 0 });
        }
        if packs_commands { self.pack_commands(config, time_ms) } else { None }
    }

    /// Returns the number of entries over which the commands in flight are spread: the commit latency divided
    /// by the processing time, which is that latency minus the network round trip. Commands thus queue while
    /// nodes are busy, but not because of network delay.
    fn pipeline_depth(&self, config: &RaftWorkerConfig) -> usize {
        let processing_time = self.commit_latency.saturating_sub(self.round_trip);
        let depth = self.commit_latency.as_micros() / processing_time.as_micros().max(1);
        // The remaining quarter of the in-flight window absorbs bursts. Once the window is full, entries wait
        // for a round trip.
        let depth_max = config.inflight_window() * 3 / 4;
        usize::try_from(depth).unwrap_or(usize::MAX).min(depth_max).max(1)
    }

    /// Marks the queued commands as overdue, so that the state machine's backlog no longer delays packing
    /// them into an entry.
    pub(crate) fn tick(&mut self) {
        self.is_overdue = true;
    }

    /// Returns how many commands must be queued before they are packed into an entry while the state machine
    /// has a backlog. Commands are timestamped when they are appended, so a stalled state machine must not
    /// delay them for long, and must not delay a keep-alive at all.
    fn apply_threshold(&self) -> usize {
        if self.is_overdue || self.has_keep_alive { 0 } else { self.backlog.commands() }
    }

    /// Whether to pack the queued commands into an entry now. They must either fill an entry, or be at least
    /// as many as both the unapplied commands and the commands in flight divided by the [pipeline
    /// depth](Self::pipeline_depth). A single caller thus never waits, and many callers share a few large
    /// entries.
    pub(crate) fn should_pack_commands(&self, config: &RaftWorkerConfig, committed: u64) -> bool {
        let in_flight = self.appended.iter().filter(|entry| entry.index > committed);
        let in_flight: usize = in_flight.map(|entry| entry.requests.len()).sum();
        let appended_bytes: usize = self.appended.iter().map(|entry| entry.bytes).sum();
        self.queued.len() >= in_flight.div_ceil(self.pipeline_depth(config)).max(self.apply_threshold())
            || self.queued.len() >= config.entry_commands_max
            || self.bytes - appended_bytes >= config.entry_bytes_max
    }

    fn pack_commands(&mut self, config: &RaftWorkerConfig, time_ms: u64) -> Option<PackedEntry> {
        let (mut count, mut command_bytes, mut has_sessions) = (0, 0, false);
        for QueuedCommand { command, .. } in self.queued.iter().take(config.entry_commands_max) {
            let bytes = command_bytes + command.stored_size();
            has_sessions |= command.has_session();
            let entry_bytes = if has_sessions {
                EntryBody::session_commands_bytes_max(count + 1, bytes)
            } else {
                EntryBody::commands_bytes_max(count + 1, bytes)
            };
            // A command that exceeds the entry size limit gets an entry of its own.
            if count > 0 && entry_bytes > config.entry_bytes_max {
                break;
            }
            (count, command_bytes) = (count + 1, bytes);
        }
        if count == 0 {
            return None;
        }
        let bytes = self.queued.iter().take(count).map(QueuedCommand::charged_bytes).sum();
        let packed = self.queued.drain(..count).map(|waiting| (waiting.request, waiting.command));
        let (requests, commands) = packed.unzip();
        Some(PackedEntry { body: EntryBody::Commands { time_ms, commands }, requests, bytes })
    }

    /// Puts the contents of an entry that raft-rs refused back at the front of their queue.
    pub(crate) fn requeue(&mut self, packed: PackedEntry) {
        if packed.body.is_own() {
            return self.host_entries.push_front(packed.body.stamped(0));
        }
        match packed.body {
            EntryBody::Commands { commands, .. } => {
                for (request, command) in packed.requests.into_iter().zip(commands).rev() {
                    self.queued.push_front(QueuedCommand { request, command });
                }
            }
            EntryBody::Checkpoint { .. } => self.is_checkpoint_queued = true,
            EntryBody::Timers { .. } => self.are_timers_queued = true,
            EntryBody::Order { order, .. } => {
                for request in packed.requests {
                    self.orders.push_front((request, order.clone()));
                }
            }
            _ => {}
        }
    }

    /// Records an entry that raft-rs has appended.
    pub(crate) fn appended(&mut self, index: u64, term: u64, packed: PackedEntry, now: Duration) {
        let is_checkpoint = matches!(packed.body, EntryBody::Checkpoint { .. });
        let is_timers = matches!(packed.body, EntryBody::Timers { .. });
        let PackedEntry { body, requests, bytes } = packed;
        let host_entry = body.is_own().then(|| body.stamped(0));
        self.appended.push_back(AppendedEntry {
            index,
            term,
            appended_at: Some(now),
            requests,
            bytes,
            is_checkpoint,
            is_timers,
            host_entry,
        });
    }

    /// Records an appended configuration entry that answers `request`.
    pub(crate) fn record_configuration_append(&mut self, index: u64, term: u64, request: RequestId) {
        let requests = vec![request];
        let appended = AppendedEntry {
            index,
            term,
            appended_at: None,
            requests,
            bytes: 0,
            is_checkpoint: false,
            is_timers: false,
            host_entry: None,
        };
        self.appended.push_back(appended);
    }

    /// Returns the approximate size of the last entry that is appended and not yet dispatched to apply.
    pub(crate) fn last_appended_bytes(&self) -> usize {
        self.appended.back().map_or(0, |entry| entry.bytes)
    }

    /// Returns the number of appended entries after `committed`.
    pub(crate) fn in_flight(&self, committed: u64) -> usize {
        self.appended.len() - self.appended.partition_point(|entry| entry.index <= committed)
    }

    /// Returns the requests that the entry committed at `index` and `term` answers. Other tracked entries up
    /// to `index` were lost, and their requests are refused.
    pub(crate) fn take_committed_requests(
        &mut self,
        group: GroupId,
        index: u64,
        term: u64,
        effects: &mut Vec<Effect>,
    ) -> Vec<RequestId> {
        while let Some(entry) = self.appended.front()
            && entry.index <= index
        {
            let Some(entry) = self.appended.pop_front() else { break };
            self.bytes -= entry.bytes;
            if entry.index == index && entry.term == term {
                self.backlog.push(index, entry.requests.len());
                return entry.requests;
            }
            refuse(group, entry.requests, &Refusal::LeadershipLost, effects);
        }
        Vec::new()
    }

    /// Records the commit index, and samples the commit latency if it has advanced.
    pub(crate) fn record_commit(&mut self, committed: u64, now: Duration) {
        let new = mem::replace(&mut self.last_seen_commit, committed) + 1..=committed;
        if let Some(appended_at) =
            self.appended.iter().rfind(|entry| new.contains(&entry.index)).and_then(|entry| entry.appended_at)
        {
            self.commit_latency = now.saturating_sub(appended_at);
        }
    }

    /// Refuses the requests of entries that are about to be overwritten from `first` on. `term` returns the
    /// term of the new entry at an index, if there is one.
    pub(crate) fn refuse_overwritten(
        &mut self,
        group: GroupId,
        first: u64,
        term: impl Fn(u64) -> Option<u64>,
        effects: &mut Vec<Effect>,
    ) {
        let mut retained = VecDeque::new();
        for entry in mem::take(&mut self.appended) {
            if entry.index < first || term(entry.index) == Some(entry.term) {
                retained.push_back(entry);
            } else {
                self.bytes -= entry.bytes;
                refuse(group, entry.requests, &Refusal::LeadershipLost, effects);
            }
        }
        self.appended = retained;
    }

    /// Refuses the queued proposals after a loss of leadership. Appended entries remain tracked, because they
    /// may still commit.
    pub(crate) fn on_leadership_lost(
        &mut self,
        group: GroupId,
        leader: Option<Member>,
        effects: &mut Vec<Effect>,
    ) {
        self.is_checkpoint_queued = false;
        self.are_timers_queued = false;
        self.host_entries.clear();
        refuse(group, self.joint_change_request.take(), &Refusal::LeadershipLost, effects);
        self.refuse_queued(group, &Refusal::NotLeader { leader }, effects);
    }

    fn refuse_queued(&mut self, group: GroupId, reason: &Refusal, effects: &mut Vec<Effect>) {
        let orders = mem::take(&mut self.orders);
        refuse(group, orders.into_iter().map(|(request, _)| request), reason, effects);
        let waiting = mem::take(&mut self.queued);
        self.bytes -= waiting.iter().map(QueuedCommand::charged_bytes).sum::<usize>();
        refuse(group, waiting.into_iter().map(|waiting| waiting.request), reason, effects);
    }

    /// Refuses all queued and appended proposals, because the replica is closing.
    pub(crate) fn close(&mut self, group: GroupId, effects: &mut Vec<Effect>) {
        let appended = mem::take(&mut self.appended).into_iter().flat_map(|entry| entry.requests);
        let appended = appended.chain(self.joint_change_request.take()).collect::<Vec<_>>();
        refuse(group, appended, &Refusal::Closed { appended: true }, effects);
        self.refuse_queued(group, &Refusal::Closed { appended: false }, effects);
        self.bytes = 0;
    }
}

pub(crate) fn refuse(
    group: GroupId,
    requests: impl IntoIterator<Item = RequestId>,
    reason: &Refusal,
    effects: &mut Vec<Effect>,
) {
    effects.extend(requests.into_iter().map(|request| Effect::Refused {
        group,
        request,
        reason: reason.clone(),
    }));
}
