//! The tasks of a log entry: the commands, host operations and timer firings that it executes in order.

use super::apply_instance::LogCalls;
use crate::{
    CommittedEntry, FIRST_UPGRADE_TIMER, MessageAnswer, Overlay, REPEATED_UPGRADE_TIMER, ReplicaStart,
    bounds,
    ports::{Call, GroupLimits, HostFault, Outcome, PendingTimers, Trap, TrapKind, limit_remedy},
    refuse_user,
};
use bytes::Bytes;
use quorate_proto::entry::{
    Command, Delivery, EntryBody, KeyedCommand, MessageAction, MessageCommand, Routing, Ticket,
};
use quorate_types::{Caller, Position};

/// One unit of work in a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Task<'a> {
    /// A client's command without a session.
    Command(&'a Bytes, Option<&'a Caller>, &'a Routing),
    /// A client's command in a session, which is applied at most once.
    SessionCommand(&'a Ticket, &'a Bytes, Option<&'a Caller>, &'a Routing),
    /// A client's command with an idempotency key.
    Keyed(&'a KeyedCommand),
    /// The delivery of a message, or an answer that the plugin asked for.
    Message(&'a MessageCommand),
    /// An operation on the host's tables, such as opening a session, which never calls the plugin.
    Host(&'a Command),
    /// The firing of the timer with this ID, unless an earlier call in the same entry cancels or reschedules
    /// it.
    Timer(u64),
}

/// The tasks of an entry, in order. Empty for an entry that has neither commands nor timers.
pub(crate) struct EntryTasks<'a> {
    pub(super) index: u64,
    pub(super) time_ms: u64,
    pub(super) tasks: Vec<Task<'a>>,
}

impl<'a> EntryTasks<'a> {
    /// Lists the tasks of an entry, given the timers that are pending before it.
    pub(crate) fn new(entry: &'a CommittedEntry, timers: &PendingTimers) -> Self {
        let (time_ms, tasks) = tasks(&entry.body, timers);
        Self { index: entry.index, time_ms, tasks }
    }

    pub(crate) fn len(&self) -> usize {
        self.tasks.len()
    }
}

fn tasks<'a>(body: &'a EntryBody, timers: &PendingTimers) -> (u64, Vec<Task<'a>>) {
    match body {
        EntryBody::Commands { time_ms, commands } => {
            (*time_ms, commands.iter().map(Task::from_command).collect())
        }
        EntryBody::Timers { time_ms } => {
            (*time_ms, timers.due(*time_ms).into_iter().map(Task::Timer).collect())
        }
        // Consensus never delivers a `Withheld` entry (a witness's copy, without commands) to a replica that
        // runs a plugin.
        EntryBody::Empty
        | EntryBody::Checkpoint { .. }
        | EntryBody::BackgroundCheckpoint { .. }
        | EntryBody::TakeOver { .. }
        | EntryBody::Order { .. }
        | EntryBody::ComputeDigest { .. }
        | EntryBody::VerifyDigest { .. }
        | EntryBody::Configuration(_)
        | EntryBody::Withheld { .. } => (0, Vec::new()),
    }
}

impl<'a> Task<'a> {
    /// Returns the bytes that a session caches if the task has this outcome.
    pub(crate) fn cached_bytes(&self, outcome: &Outcome) -> usize {
        match (self, outcome) {
            (Self::SessionCommand(..), Outcome::Reply(bytes) | Outcome::Rejection(bytes)) => bytes.len(),
            _ => 0,
        }
    }

    pub(crate) fn from_command(command: &'a Command) -> Self {
        match command {
            Command::Apply { bytes, ticket: None, caller, routing } => {
                Self::Command(bytes, caller.as_ref(), routing)
            }
            Command::Apply { bytes, ticket: Some(ticket), caller, routing } => {
                Self::SessionCommand(ticket, bytes, caller.as_ref(), routing)
            }
            Command::ApplyKeyed(keyed) => Self::Keyed(keyed),
            Command::Message(message) if message.plugin_input().is_some() => Self::Message(message),
            other => Self::Host(other),
        }
    }

    pub(super) fn caller(&self) -> Option<&'a Caller> {
        match *self {
            Self::Command(_, caller, _) | Self::SessionCommand(_, _, caller, _) => caller,
            Self::Keyed(keyed) => keyed.caller.as_ref(),
            Self::Message(message) => message.caller.as_ref(),
            Self::Host(_) | Self::Timer(_) => None,
        }
    }

    /// If the task is a command for the plugin, returns its `Routing`, which determines the key range that
    /// may apply it. Returns `None` for any other task.
    pub(super) fn routing(&self) -> Option<&'a Routing> {
        match *self {
            Self::Command(.., routing) | Self::SessionCommand(.., routing) => Some(routing),
            Self::Keyed(keyed) => Some(&keyed.routing),
            Self::Message(message) => Some(&message.routing),
            Self::Host(_) | Self::Timer(_) => None,
        }
    }

    /// Begins the task, and returns whether to call the plugin. A timer that fires is removed from the
    /// pending timers.
    pub(super) fn begin(&self, timers: &mut PendingTimers, time_ms: u64) -> bool {
        match self {
            Self::Command(..)
            | Self::SessionCommand(..)
            | Self::Keyed(_)
            | Self::Message(_)
            | Self::Host(_) => true,
            Self::Timer(id) => timers.fire(*id, time_ms),
        }
    }

    /// Ends a call. A timer that trapped becomes pending again if the group retries timers.
    pub(super) fn finish(
        &self,
        start: &ReplicaStart,
        timers: &mut PendingTimers,
        time_ms: u64,
        has_trapped: bool,
    ) {
        let Self::Timer(id) = self else { return };
        if has_trapped && start.limits.timer_retry_ms_max > 0 && start.plugin.has_timers() {
            timers.retry(*id, time_ms, &start.limits);
        } else {
            timers.reset_backoff(*id);
        }
    }

    /// Returns the trap for a command that is too large to be passed to the plugin, or `None` if it fits.
    pub(super) fn oversized_trap(&self, start: &ReplicaStart) -> Option<Call> {
        bounds::oversized_trap(self.command()?, &start.limits, start.limits.fuel_per_command)
    }

    /// Whether the task reports the outcome of a message.
    pub(crate) fn is_answer(&self) -> bool {
        self.answer().is_some()
    }

    pub(crate) fn answer(&self) -> Option<&'a MessageAnswer> {
        match *self {
            Self::Message(MessageCommand { action: MessageAction::Answer(answer), .. }) => Some(answer),
            _ => None,
        }
    }

    /// Returns the input of the plugin's `apply` function, if the task calls it.
    pub(super) fn command(&self) -> Option<&'a Bytes> {
        match *self {
            Self::Command(command, ..)
            | Self::SessionCommand(_, command, ..)
            | Self::Keyed(KeyedCommand { bytes: command, .. })
            | Self::Message(MessageCommand {
                action: MessageAction::Deliver(Delivery { command, .. }),
                ..
            }) => Some(command),
            Self::Message(_) | Self::Host(_) | Self::Timer(_) => None,
        }
    }

    /// Calls the plugin, and enforces the group's limits on the result.
    pub(crate) fn perform(
        &self,
        start: &ReplicaStart,
        instance: &mut dyn LogCalls,
        position: Position,
        store: Overlay,
        timers: &PendingTimers,
    ) -> Result<(Call, Overlay), HostFault> {
        if let Some(refusal) = refuse_user(start.plugin.as_ref(), self.caller()) {
            return Ok((refusal, store));
        }
        let trapped = |trap| Call::from_outcome(Outcome::Trapped(trap));
        // A handler can be missing if the group's previous plugin set the timer or sent the message.
        let (call, store) = match *self {
            Self::Timer(id) if start.plugin.has_timers() => instance.fired(position, id, store)?,
            Self::Timer(_) => (trapped(no_timers_trap()), store),
            Self::Message(MessageCommand { action: MessageAction::Answer(answer), .. }) => {
                if start.plugin.has_answers() {
                    instance.answered(position, answer, store)?
                } else {
                    (trapped(no_answers_trap()), store)
                }
            }
            _ => {
                let command = self.command().ok_or_else(|| {
                    HostFault::from_message("an operation on the host's tables cannot be passed to a plugin")
                })?;
                if let Some(route) = self.routing().and_then(Routing::route) {
                    instance.set_route(route);
                }
                instance.apply(position, command, self.caller(), store)?
            }
        };
        let is_replicated = matches!(self, Self::Timer(FIRST_UPGRADE_TIMER | REPEATED_UPGRADE_TIMER));
        let call =
            check_call(start, call, timers, &start.limits, start.limits.fuel_per_command, is_replicated)?;
        Ok((call, store))
    }
}

/// Turns the result of a call from the log into a trap if it exceeds `limits`. A trap is charged all of
/// `budget`. If its message `is_replicated`, it must be the same in all releases.
pub(crate) fn check_call(
    start: &ReplicaStart,
    mut call: Call,
    timers: &PendingTimers,
    limits: &GroupLimits,
    budget: u64,
    is_replicated: bool,
) -> Result<Call, HostFault> {
    if let Outcome::Trapped(Trap { kind: TrapKind::Watchdog, message }) = &call.outcome {
        // Whether the watchdog fires depends on the node, so it must never become a command's outcome.
        return Err(HostFault::from_message(format!("the watchdog interrupted a command: {message}")));
    }
    if matches!(call.outcome, Outcome::Reply(_)) && !call.timers.is_empty() {
        let trap = if start.plugin.has_timers() {
            bounds::timers_trap(&call.timers, timers, limits).map(|mut trap| {
                trap.message.extend((!is_replicated).then(|| limit_remedy("timers_max")));
                trap
            })
        } else {
            Some(no_timers_trap())
        };
        call.outcome = trap.map_or(call.outcome, Outcome::Trapped);
    }
    let has_tags = call.messages.iter().any(|message| !message.tag.is_empty());
    if has_tags && matches!(call.outcome, Outcome::Reply(_)) && !start.plugin.has_answers() {
        call.outcome = Outcome::Trapped(no_answers_trap());
    }
    Ok(bounds::enforce(call, limits, budget))
}

fn no_timers_trap() -> Trap {
    let message = "the plugin cannot use timers because it does not export `timers`".to_owned();
    Trap { kind: TrapKind::NotAllowed, message }
}

fn no_answers_trap() -> Trap {
    let message = "a message has a tag, but the plugin does not export `answers`".to_owned();
    Trap { kind: TrapKind::NotAllowed, message }
}
