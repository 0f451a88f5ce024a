//! The changes that one entry makes to sessions, retained events, idempotency keys and messages.

use super::{Task, messages};
use crate::{
    ReplicaFault, ReplicaStart,
    ports::{AppliedPoint, Call, GroupLimits, HostFault, Outcome, QuotaFull, StoreGrowth},
    range::RangeGate,
    refuse_user,
    tables::{
        CachedReply, EntryId, EventStream, KeyDecision, OpenPage, RetentionAnswer, RetentionRefusal,
        SessionAnswer, SessionDecision, SessionRefusal, TableWriter, Tables, refuse_large_outcome,
    },
};
use bytes::Bytes;
use quorate_proto::entry::{Command, ConsumerChange, ConsumerCommand, Routing};
use quorate_types::{MachineKind, Position};

/// Applies one entry to the host's tables (sessions, events and idempotency keys), and collects the changed
/// rows.
pub(crate) struct EntryTables {
    entry: EntryId,
    gate: RangeGate,
    writer: TableWriter,
    page: OpenPage,
    /// The size of the event stream before the entry.
    bytes_before: u64,
    /// The free space in the event stream, not counting `page`.
    free_bytes: u64,
    full: Option<QuotaFull>,
    kind: MachineKind,
}

pub(super) fn tables_fault(fault: HostFault) -> ReplicaFault {
    ReplicaFault::context("updating the retained events and idempotency keys")(fault)
}

impl EntryTables {
    /// Begins an entry: expires sessions and idempotency keys, and starts or ends event retention as the limits
    /// require.
    pub(crate) fn begin(start: &ReplicaStart, point: &mut AppliedPoint) -> Result<Self, ReplicaFault> {
        let mut this = Self::begin_reconfiguration(start, &start.limits, point)?;
        point.tables.sessions.expire(point.time_ms, &mut this.writer.rows);
        point.tables.keys.expire(point.time_ms, &mut this.writer).map_err(tables_fault)?;
        Ok(this)
    }

    /// Like `begin`, but only adapts the events and keys to `limits`. Expiring sessions here would change the
    /// results of existing logs.
    pub(crate) fn begin_reconfiguration(
        start: &ReplicaStart,
        limits: &GroupLimits,
        point: &mut AppliedPoint,
    ) -> Result<Self, ReplicaFault> {
        let entry =
            EntryId { group: start.group.id, term: point.term, index: point.index, time_ms: point.time_ms };
        let (tables, mut writer) = (&mut point.tables, TableWriter::new(start.state.clone()));
        if limits.needs_disk() && start.plugin.kind() == MachineKind::Store {
            tables.move_to_disk(&mut writer).map_err(tables_fault)?;
        }
        let (mut bytes_before, mut free_bytes, is_on_disk) = (0, u64::MAX, tables.is_on_disk());
        if limits.event_retention_ms > 0 {
            let events =
                tables.events.get_or_insert_with(|| EventStream::start(entry, is_on_disk, &mut writer));
            (bytes_before, free_bytes) = (events.bytes(), events.free_bytes(limits));
        } else if let Some(events) = tables.events.take() {
            events.discard(&mut writer).map_err(tables_fault)?;
        }
        let (gate, page) = (RangeGate::from_point(point), OpenPage::default());
        Ok(Self {
            entry,
            gate,
            writer,
            page,
            bytes_before,
            free_bytes,
            full: point.full,
            kind: start.plugin.kind(),
        })
    }

    /// Returns whether the next call may emit events. Its events may exceed the limit, so that any command
    /// fits eventually.
    fn may_emit(&self) -> bool {
        self.page.bytes() < self.free_bytes
    }

    /// Returns whether due timers must stay pending instead of firing.
    pub(super) fn holds_timers(&self, tables: &Tables) -> bool {
        !self.may_emit() || self.gate.is_fenced() || tables.messages.outbox.is_full()
    }

    /// Replaces a call's result if the tables cannot take its outcome, events or messages. The caller undoes its
    /// changes.
    pub(super) fn check_output(
        &self,
        tables: &Tables,
        limits: &GroupLimits,
        task: &Task,
        call: Call,
    ) -> Call {
        let refusal = if let Task::Keyed(command) = task
            && let Some(refusal) = refuse_large_outcome(command, &call.outcome, limits)
        {
            Some(refusal.into())
        } else if let Some(full) = &self.full
            && self.kind == MachineKind::Memory
            && !full.admits_cached(
                &StoreGrowth::default(),
                tables.sessions.reply_bytes(),
                task.cached_bytes(&call.outcome),
            )
        {
            // A store machine checks this later, when it knows what the command has deleted.
            Some(Outcome::Full)
        } else if self.may_emit() || call.events.is_empty() {
            messages::refuse_sends(&tables.messages.outbox, &self.gate, self.full, task, &call.messages)
        } else {
            Some(RetentionRefusal::StreamFull { bytes_max: limits.event_retention_bytes_max }.into())
        };
        let Some(refusal) = refusal else { return call };
        let fuel_before_trap = matches!(refusal, Outcome::Trapped(_)).then(|| call.fuel_used());
        let fuel = if fuel_before_trap.is_some() { limits.fuel_per_command } else { call.fuel };
        let Call { logs, scheduled_request, .. } = call;
        Call { fuel, fuel_before_trap, scheduled_request, logs, ..Call::from_outcome(refusal) }
    }

    pub(crate) fn writer(&mut self) -> &mut TableWriter {
        &mut self.writer
    }

    /// Looks up the idempotency keys of all tasks together.
    pub(super) fn prefetch(&mut self, tables: &Tables, tasks: &[Task]) -> Result<(), HostFault> {
        let commands =
            tasks.iter().filter_map(|task| if let Task::Keyed(keyed) = task { Some(*keyed) } else { None });
        tables.keys.prefetch(commands, self.gate.partitioning(), &mut self.writer)
    }

    /// Returns the result of a task that the host answers itself, or `None` if the plugin must run it.
    pub(super) fn answer(
        &mut self,
        tables: &mut Tables,
        limits: &GroupLimits,
        task: &Task,
        position: Position,
    ) -> Result<Option<Call>, HostFault> {
        let gate = &self.gate;
        let out_of_range =
            |routing| gate.refuse_command(routing).map(|refusal| Call::from_outcome(Outcome::Range(refusal)));
        let duplicate = |cached: CachedReply| Call {
            duplicate_of: Some(cached.position),
            ..Call::from_outcome(cached.outcome(gate))
        };
        let refuse = |refusal| Call::from_outcome(Outcome::Session(SessionAnswer::Refused(refusal)));
        let time_ms = self.entry.time_ms;
        Ok(match task {
            Task::Timer(_) => None,
            Task::Command(.., routing) => out_of_range(routing),
            Task::Message(command) => {
                messages::begin(&mut tables.messages, command, gate, time_ms, &mut self.writer.rows)
                    .map(Call::from_outcome)
            }
            Task::Host(command) => self.run_host_command(tables, limits, command)?.map(Call::from_outcome),
            // The session is checked before the range's bounds: a command that was applied before its routing
            // key moved must not be forwarded to the new owner.
            Task::SessionCommand(ticket, command, caller, routing) => {
                match tables.sessions.begin(
                    ticket,
                    fingerprint(command),
                    time_ms,
                    limits,
                    &mut self.writer.rows,
                ) {
                    SessionDecision::Apply => out_of_range(routing).inspect(|refused| {
                        if let Some(cached) =
                            CachedReply::from_outcome(position, fingerprint(command), &refused.outcome)
                        {
                            tables.sessions.cache_reply(ticket, cached, &mut self.writer.rows);
                        }
                    }),
                    SessionDecision::Duplicate(cached) if cached.is_visible_to(*caller) => {
                        Some(duplicate(cached))
                    }
                    SessionDecision::Duplicate(_) => Some(refuse(SessionRefusal::OtherCommand)),
                    SessionDecision::Refused(refusal) => Some(refuse(refusal)),
                }
            }
            // The bounds are checked first here, because an idempotency record moves with its routing key.
            Task::Keyed(command) => match out_of_range(&command.routing) {
                Some(refusal) => Some(refusal),
                None => match tables.keys.begin(
                    command,
                    gate.partitioning(),
                    time_ms,
                    limits,
                    &mut self.writer,
                )? {
                    KeyDecision::Apply => None,
                    KeyDecision::Duplicate(cached) => Some(duplicate(cached)),
                    KeyDecision::Refused(refusal) => Some(Call::from_outcome(refusal.into())),
                },
            },
        })
    }

    fn run_host_command(
        &mut self,
        tables: &mut Tables,
        limits: &GroupLimits,
        command: &Command,
    ) -> Result<Option<Outcome>, HostFault> {
        let (EntryId { term, time_ms, .. }, rows) = (self.entry, &mut self.writer.rows);
        Ok(Some(match command {
            Command::OpenSession { timeout_ms, scope } => {
                let term = term.wrapping_add(u64::from(*scope) << u32::BITS);
                Outcome::Session(tables.sessions.open((term, time_ms), *timeout_ms, limits, rows))
            }
            Command::KeepSession { session, answered_below } => {
                Outcome::Session(tables.sessions.keep_alive(*session, *answered_below, time_ms, rows))
            }
            Command::CloseSession { session } => Outcome::Session(tables.sessions.close(*session, rows)),
            Command::Consumer(command) => Outcome::Retention(self.change_consumer(tables, limits, command)?),
            Command::Message(command) => {
                return Ok(messages::begin(&mut tables.messages, command, &self.gate, time_ms, rows));
            }
            Command::Apply { .. } | Command::ApplyKeyed(_) => return Ok(None),
        }))
    }

    fn change_consumer(
        &mut self,
        tables: &mut Tables,
        limits: &GroupLimits,
        command: &ConsumerCommand,
    ) -> Result<RetentionAnswer, HostFault> {
        let Some(events) = &mut tables.events else {
            return Ok(match command.change {
                ConsumerChange::Delete => RetentionAnswer::Unchanged,
                _ => RetentionAnswer::Refused(RetentionRefusal::NotRetained),
            });
        };
        // A new consumer starts after the events of earlier commands in this entry.
        events.append(self.entry, &mut self.page, &mut self.writer)?;
        let answer = events.change_consumer(command, &mut self.writer)?;
        self.free_bytes = events.free_bytes(limits);
        Ok(answer)
    }

    /// Records the outcome, the events and the messages of a call into the plugin.
    pub(super) fn record(
        &mut self,
        tables: &mut Tables,
        start: &ReplicaStart,
        task: &Task,
        position: Position,
        call: &Call,
    ) -> Result<(), HostFault> {
        if refuse_user(start.plugin.as_ref(), task.caller()).is_some() {
            // The plugin was not called, so the command does not use up its key.
            return Ok(());
        }
        let limits = &start.limits;
        // A plugin that cannot see its caller answers all callers alike, so any token may retry its commands.
        let owner = task.caller().filter(|_| start.plugin.imports_caller());
        match task {
            Task::SessionCommand(ticket, command, ..) => {
                if let Some(cached) = CachedReply::from_outcome(position, fingerprint(command), &call.outcome)
                {
                    tables.sessions.cache_reply(ticket, cached.owned_by(owner), &mut self.writer.rows);
                }
            }
            Task::Keyed(command) => {
                // A command that the host refused does not use up its key.
                if let Some(cached) = CachedReply::from_outcome(position, 0, &call.outcome) {
                    tables.keys.record(
                        command,
                        self.gate.partitioning(),
                        cached.owned_by(owner),
                        limits,
                        &mut self.writer,
                    )?;
                }
            }
            Task::Message(command) => {
                messages::finish(&mut tables.messages, command, &call.outcome, &mut self.writer.rows);
            }
            Task::Command(..) | Task::Host(_) | Task::Timer(_) => {}
        }
        tables.messages.outbox.push(&call.messages, self.entry.time_ms, &mut self.writer.rows);
        let Some(events) = &mut tables.events else { return Ok(()) };
        let key = task.routing().and_then(Routing::retained_key).or(call.event_key.as_ref());
        for event in &call.events {
            self.page.push(position.ordinal, key, event);
            if self.page.is_complete(limits) {
                events.append(self.entry, &mut self.page, &mut self.writer)?;
                self.free_bytes = events.free_bytes(limits);
            }
        }
        Ok(())
    }

    /// Ends the entry, and returns its changes.
    pub(crate) fn finish(
        mut self,
        tables: &mut Tables,
        limits: &GroupLimits,
    ) -> Result<TableWriter, ReplicaFault> {
        if let Some(events) = &mut tables.events {
            events.append(self.entry, &mut self.page, &mut self.writer).map_err(tables_fault)?;
            events
                .trim(self.entry.time_ms, self.bytes_before, limits, &mut self.writer)
                .map_err(tables_fault)?;
        }
        Ok(self.writer)
    }
}

/// Returns a checksum of the command, which detects a client that mistakenly gives two commands the same
/// sequence number.
fn fingerprint(command: &Bytes) -> u32 {
    crc32c::crc32c(command)
}
