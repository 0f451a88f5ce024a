//! The contexts that typed methods receive: `View` for queries, and `Context` for all others.

use crate::{
    IndexError, Plugin, Scheduled, Time, User,
    decode::ValidationError,
    definition::{Answer, Method, TableDefinition},
    index::maintenance::Maintenance,
    layout::{self, CallId},
    raw, scheduler, wire,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, cell::Cell, marker::PhantomData, ops::Deref};

/// The token that authenticated a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Caller {
    /// The token's tenant. A token of the whole cluster has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The token's name. Several tokens can have the same name.
    pub name: String,
    /// The token's role, such as `read` or `write`.
    pub role: String,
}

/// The read-only context of a query. It dereferences to [`raw::Host`] for the group, random numbers and logging.
pub struct View<'a> {
    host: &'a raw::Host,
    store: StoreAccess<'a>,
    route: &'a str,
    pub(crate) position: Cow<'a, [u8]>,
    tables: &'static [TableDefinition],
    pub(crate) maintenance: Maintenance,
    /// Whether a page request had an invalid cursor. `finish` then rejects the call, so that queries need not
    /// return a `Result`.
    pub(crate) has_invalid_cursor: Cell<bool>,
}

pub(crate) enum StoreAccess<'a> {
    Read(&'a raw::StoreView),
    Write(&'a mut raw::Store),
}

impl<'a> View<'a> {
    pub(crate) fn new<P: Plugin>(host: &'a raw::Host, store: StoreAccess<'a>, route: &'a str) -> Self {
        let position = host.position_of(route.as_bytes());
        let maintenance = Maintenance::new(P::INDEXES);
        Self {
            host,
            store,
            route,
            position,
            tables: P::TABLES,
            maintenance,
            has_invalid_cursor: Cell::new(false),
        }
    }

    /// Returns the caller, which a client cannot forge. Unauthenticated requests, scheduled calls and
    /// callbacks have none.
    #[must_use]
    pub fn caller(&self) -> Option<Caller> {
        self.host.caller().map(|raw::Caller { tenant, name, role }| Caller { tenant, name, role })
    }

    /// Returns the caller if it is an end user. Only a method whose `access` lists `user` can have one.
    #[must_use]
    pub fn user(&self) -> Option<User> {
        User::current(self.host)
    }

    /// Returns the routing key to which this call's tables and schedules are scoped.
    #[must_use]
    pub fn routing_key(&self) -> Option<&'a str> {
        Some(self.route).filter(|route| !route.is_empty())
    }

    /// Rejects a request that was routed by another key than its own, or sent to another range.
    pub(crate) fn check_route<P: Plugin>(&self, method: &Method<P>) -> Result<(), ValidationError> {
        if P::METHODS.iter().all(|method| method.routing_key.is_none() && !method.route_by_caller) {
            return Ok(());
        }
        let is_same_key = self.host.routing_key().is_none_or(|key| key == self.route.as_bytes());
        if is_same_key && self.host.bounds().contains(&self.position) {
            return Ok(());
        }
        Err(match method.routing_key {
            Some(field) => {
                ValidationError::new("send the request with this value as its routing key").at(field)
            }
            None if method.route_by_caller => {
                ValidationError::new("send the request with the caller's routing key")
            }
            None => ValidationError::new("send the request with the empty routing key"),
        })
    }

    pub(crate) fn store(&self) -> &raw::StoreView {
        match &self.store {
            StoreAccess::Read(store) => store,
            StoreAccess::Write(store) => store,
        }
    }

    #[track_caller]
    pub(crate) fn table_prefix(&self, name: &str) -> Vec<u8> {
        // Require a declared table, because upgrade checks cover only the tables in the plugin's description.
        let is_declared = self.tables.iter().any(|table| table.name == name);
        assert!(is_declared, "declare the table {name} as a constant in the `#[plugin]` block");
        layout::table(&self.position, name)
    }

    pub(crate) fn finish(&self, answer: Answer) -> Answer {
        if self.has_invalid_cursor.get() {
            return Err(ValidationError::new("expected a cursor of the same table or index")
                .at("after")
                .into());
        }
        answer
    }
}

impl Deref for View<'_> {
    type Target = raw::Host;

    fn deref(&self) -> &raw::Host {
        self.host
    }
}

/// The context of a command, scheduled method or callback of the plugin `P`. It dereferences to [`View`].
///
/// A rejection or panic discards the call's writes, events, messages and schedule changes.
pub struct Context<'a, P> {
    view: View<'a>,
    pub(crate) raw: &'a raw::Context,
    attempt: u32,
    plugin: PhantomData<fn() -> P>,
    /// The routing key, until the call's first event passes it to the host as the event key.
    unsent_event_key: Option<&'a str>,
    /// The first error of a `put`, which returns nothing. `finish` rejects the call with it.
    pub(crate) refusal: Option<Box<IndexError>>,
}

impl<'a, P: Plugin> Context<'a, P> {
    pub(crate) fn new(
        raw: &'a raw::Context,
        store: &'a mut raw::Store,
        route: &'a str,
        attempt: u32,
    ) -> Self {
        let view = View::new::<P>(raw, StoreAccess::Write(store), route);
        Self { unsent_event_key: view.routing_key(), view, raw, attempt, plugin: PhantomData, refusal: None }
    }

    /// Emits an event to the group's watchers, under the call's routing key. Traps if it has no JSON form.
    #[track_caller]
    #[expect(clippy::needless_pass_by_value, reason = "callers build the event in place")]
    pub fn emit(&mut self, event: P::Event) {
        let (topic, payload) = wire::variant(wire::encode(&event, "event"));
        if let Some(key) = self.unsent_event_key.take() {
            self.raw.set_event_key(key);
        }
        self.raw.emit(&topic, wire::to_bytes(&payload.unwrap_or_default()));
    }

    pub(crate) fn finish(&self, answer: Answer) -> Answer {
        match &self.refusal {
            // The constant condition keeps the encoder out of plugins without indexes.
            Some(error) if !P::INDEXES.definitions.is_empty() => Err(wire::encode_rejection(&**error)),
            _ => self.view.finish(answer),
        }
    }
}

impl<P> Context<'_, P> {
    /// Returns the log time, which is the same on every replica and never decreases.
    #[must_use]
    pub fn time(&self) -> Time {
        log_time(self.position())
    }

    /// Returns the call's position in the log.
    #[must_use]
    pub fn position(&self) -> raw::Position {
        self.raw.position()
    }

    /// Returns the number of this attempt of a scheduled call or callback, from 1. It is always 1 in a command.
    #[must_use]
    pub fn attempt(&self) -> u32 {
        self.attempt
    }

    /// Runs `call` at or after `time`, under the current routing key. Replaces any call with the same `id`.
    ///
    /// A call that is rejected or traps is retried with exponential backoff. Traps if `call` exceeds 64 KiB.
    #[track_caller]
    #[expect(clippy::needless_pass_by_value, reason = "callers build the call in place")]
    pub fn schedule(&mut self, id: &str, time: Time, call: Scheduled<P>) {
        let (id, time_ms) = (self.call_id(id), time.unix_ms().try_into().unwrap_or(0));
        scheduler::schedule(self.raw, self.store_mut(), &id, time_ms, call.0.to_bytes());
    }

    /// Cancels a scheduled call of the current routing key, if it exists.
    pub fn cancel(&mut self, id: &str) {
        let id = self.call_id(id);
        scheduler::remove(self.store_mut(), &id);
    }

    fn call_id(&self, id: &str) -> CallId {
        CallId { position: self.view.position.to_vec(), id: id.to_owned() }
    }

    fn store_mut(&mut self) -> &mut raw::Store {
        self.writer().0
    }

    pub(crate) fn writer(&mut self) -> (&mut raw::Store, &mut Maintenance) {
        let StoreAccess::Write(store) = &mut self.view.store else { unreachable!("a context is writable") };
        (store, &mut self.view.maintenance)
    }
}

impl<'a, P> Deref for Context<'a, P> {
    type Target = View<'a>;

    fn deref(&self) -> &View<'a> {
        &self.view
    }
}

pub(crate) fn log_time(position: raw::Position) -> Time {
    position
        .time_ms
        .try_into()
        .ok()
        .and_then(Time::from_unix_ms)
        .expect("the log time is before the year 10000")
}
