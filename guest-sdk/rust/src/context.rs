//! The contexts through which a machine calls the host: `Host`, `Context` and `Callback`.

use crate::backend;
use std::fmt;
use std::marker::PhantomData;
use std::ops::Deref;

/// A command's position in its group's log. It is unique within the log, and the same on every replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The index of the command's log entry. Commands in the same entry share it.
    pub index: u64,
    /// The command's zero-based position in the entry.
    pub ordinal: u32,
    /// The log time: the leader's timestamp in milliseconds since the Unix epoch. It never decreases.
    pub time_ms: u64,
}

/// The identity of the Raft group that a machine runs in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The group's ID, which is unique in the cluster and never reused.
    pub id: u64,
    /// The name of the group, as `tenant/name`.
    pub name: String,
}

/// The token that authenticated a command or a query. The host supplies it, so a client cannot forge it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The token's tenant, or `None` for a token of the whole cluster.
    pub tenant: Option<String>,
    /// The token's name. Tokens of different tenants can share a name, so compare the tenant too.
    pub name: String,
    /// The token's role when the request was accepted, such as `read` or `write`.
    ///
    /// A message has the role `group`, and the name `group:` followed by its sender's name.
    pub role: String,
}

/// The severity of a log message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    /// Step-by-step detail.
    Trace,
    /// Information for debugging.
    Debug,
    /// Information about normal operation.
    Info,
    /// A problem that an operator should look at eventually.
    Warn,
    /// A problem that needs an operator's attention.
    Error,
}

/// Host functions that are available in every call.
#[derive(Debug)]
pub struct Host(());

impl Host {
    pub(crate) const fn new() -> Self {
        Self(())
    }

    /// Returns the group that the machine runs in. It is the same on every replica.
    #[must_use]
    pub fn group(&self) -> Group {
        backend::group()
    }

    /// Returns the caller of the current command or query. A command has the same caller on every replica.
    ///
    /// Returns `None` if the request was not authenticated, for commands from [`Callback::propose`], and in
    /// timers, answers and lifecycle callbacks. Only a plugin that uses this method imports `caller`, which
    /// requires a cluster at protocol level 13.
    #[must_use]
    pub fn caller(&self) -> Option<Caller> {
        backend::caller()
    }

    /// Returns the caller's selected claims as a JSON object, or `None` unless the caller is an end user.
    ///
    /// Users can call a plugin only if its export macro lists `user`.
    #[must_use]
    pub fn claims(&self) -> Option<String> {
        backend::claims()
    }

    /// Returns the next pseudorandom number, derived from the group and the command's log position. It is the
    /// same on every replica, so do not use it for secrets. Queries and lifecycle callbacks use the position
    /// of the last applied command.
    #[must_use]
    pub fn random(&self) -> u64 {
        backend::random()
    }

    /// Writes a message to the node's log. Messages that exceed the group's limits are dropped.
    pub fn log(&self, level: Level, message: impl fmt::Display) {
        backend::log(level, &message.to_string());
    }

    /// Logs a message at [`Level::Debug`].
    pub fn debug(&self, message: impl fmt::Display) {
        self.log(Level::Debug, message);
    }

    /// Logs a message at [`Level::Info`].
    pub fn info(&self, message: impl fmt::Display) {
        self.log(Level::Info, message);
    }

    /// Logs a message at [`Level::Warn`].
    pub fn warn(&self, message: impl fmt::Display) {
        self.log(Level::Warn, message);
    }

    /// Logs a message at [`Level::Error`].
    pub fn error(&self, message: impl fmt::Display) {
        self.log(Level::Error, message);
    }
}

/// The context of a command, timer or answer. It provides the log position, events, timers and messages, in
/// addition to the methods of [`Host`].
#[derive(Debug)]
pub struct Context {
    host: Host,
    position: Position,
}

impl Context {
    pub(crate) const fn new(position: Position) -> Self {
        Self { host: Host::new(), position }
    }

    /// Returns the command's log position.
    #[must_use]
    pub fn position(&self) -> Position {
        self.position
    }

    /// Returns the log time: the leader's timestamp on the command, in milliseconds since the Unix epoch.
    /// This is the only clock available to a plugin.
    #[must_use]
    pub fn time_ms(&self) -> u64 {
        self.position.time_ms
    }

    /// Emits an event to the group's watchers. It is discarded if the command is rejected or panics.
    pub fn emit(&self, topic: &str, payload: impl AsRef<[u8]>) {
        backend::emit(topic, payload.as_ref());
    }

    /// Sets the routing key of all events that this command or timer emits, so that a watch that filters on
    /// another key skips them. The last key set wins, and a command's own routing key takes precedence. Traps
    /// if `key` exceeds 4,096 bytes.
    ///
    /// Only a plugin that uses this method imports `event-key`, which requires a cluster whose upgrade to
    /// 0.4.0 has been finalized.
    pub fn set_event_key(&self, key: impl AsRef<[u8]>) {
        backend::set_event_key(key.as_ref());
    }

    /// Sets a timer for log time `at_ms`, replacing any timer with the same ID. Has no effect if the command
    /// is rejected or panics. Handle the timer with [`StoreTimers`](crate::StoreTimers) or
    /// [`MemoryTimers`](crate::MemoryTimers).
    ///
    /// Traps if the group's timer limit (256 by default) is exceeded. To track many deadlines, set one timer
    /// for the earliest. A timer fires no sooner than the group's minimum delay (10 ms by default).
    pub fn set_timer(&self, id: u64, at_ms: u64) {
        backend::set_timer(id, at_ms);
    }

    /// Cancels a timer. Does nothing if the timer is not set.
    pub fn cancel_timer(&self, id: u64) {
        backend::cancel_timer(id);
    }
}

impl Deref for Context {
    type Target = Host;

    fn deref(&self) -> &Host {
        &self.host
    }
}

/// The context of a lifecycle callback. In addition to the methods of [`Host`], it can propose commands and
/// read a store machine's store.
#[derive(Debug)]
pub struct Callback<Machine> {
    host: Host,
    machine: PhantomData<fn(&Machine)>,
}

impl<Machine> Callback<Machine> {
    pub(crate) const fn new() -> Self {
        Self { host: Host::new(), machine: PhantomData }
    }

    /// Proposes a command to the group. Traps unless this replica is the leader, that is, from
    /// [`leader_start`](crate::Lifecycle::leader_start) until `leader_stop`.
    ///
    /// The command is appended asynchronously, and is dropped if this replica loses leadership first.
    pub fn propose(&self, command: impl AsRef<[u8]>) {
        backend::propose(command.as_ref());
    }
}

impl<Machine: crate::StoreMachine> Callback<Machine> {
    /// Returns a read-only view of the store as of the last applied command.
    #[must_use]
    pub fn store(&self) -> crate::StoreView {
        crate::StoreView::new()
    }
}

impl<Machine> Deref for Callback<Machine> {
    type Target = Host;

    fn deref(&self) -> &Host {
        &self.host
    }
}
