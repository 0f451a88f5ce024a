//! A harness for unit testing typed plugins without a node or WebAssembly.

mod messages;
mod network;

pub use messages::{Sent, applied, rejected, unknown};
pub use network::Network;

use crate::{
    Call, Caller, Machine, Plugin, Time,
    context::log_time,
    decode,
    definition::{Answer, Handler, Method},
    describe::describe,
    index::build::UPGRADE_TIMER,
    layout::{DISPATCH_TIME, INDEX_STATE},
    machine::find,
    raw::{
        self, StoreTimers,
        testing::{Outcome, StoreHarness},
    },
    wire,
};
use serde::de::DeserializeOwned;
use serde_json::json;
use std::{marker::PhantomData, time::Duration};

/// Runs a plugin as a group with one replica, with the real codec and scheduler. It does not measure fuel.
pub struct Harness<P> {
    raw: StoreHarness<Machine<P>>,
    events_taken: usize,
}

impl<P: Plugin> Harness<P> {
    /// Creates a group with empty tables.
    ///
    /// # Panics
    /// Panics if the plugin's definition is invalid.
    #[must_use]
    pub fn new() -> Self {
        StoreHarness::new().into()
    }

    /// Creates a group that can join a [`Network`] under `name`: `TENANT/NAME`, or `NAME` in the tenant `test`.
    ///
    /// # Panics
    /// Panics if the plugin's definition is invalid.
    #[must_use]
    pub fn named(name: &str) -> Self {
        let raw = StoreHarness::<Machine<P>>::new();
        let (id, name) = (raw.group().id, network::full_name(raw.group(), name));
        raw.in_group(id, &name).into()
    }

    /// Runs a command or query.
    ///
    /// # Errors
    /// Returns the plugin's rejection, after discarding the call's effects.
    ///
    /// # Panics
    /// Panics if the plugin traps or the SDK rejects the arguments or the caller. Test those with
    /// [`Harness::outcome`].
    #[track_caller]
    pub fn run<T: DeserializeOwned>(&mut self, call: Call<P, T>) -> Result<T, P::Rejection> {
        match self.outcome(call) {
            Outcome::Reply(reply) => {
                Ok(decode::lenient(&parse(reply.as_bytes())).expect("the result is readable"))
            }
            Outcome::Trapped(message) => panic!("the plugin trapped: {message}"),
            Outcome::Rejection(rejection) => {
                let json = parse(rejection.as_bytes());
                let typed =
                    decode::lenient(&json!({json["code"].as_str().unwrap_or_default(): json["data"]}));
                let Ok(typed) = typed else { panic!("the call was rejected: {json}") };
                Err(typed)
            }
        }
    }

    /// Runs a command or query, and returns its undecoded reply, rejection or trap.
    pub fn outcome<T>(&mut self, call: Call<P, T>) -> Outcome {
        let request = call.0;
        match find::<P>(&request) {
            Some(Method { handler: Handler::Query(_), .. }) => self.raw.query(request.to_bytes()),
            _ => self.raw.apply(request.to_bytes()),
        }
    }

    /// Returns the events that were emitted since the last call of this method.
    pub fn take_events(&mut self) -> Vec<P::Event> {
        let events = &self.raw.events()[self.events_taken..];
        self.events_taken += events.len();
        let tagged = events.iter().map(|event| json!({&event.topic: parse(&event.payload)}));
        tagged.map(|event| decode::lenient(&event).expect("the event is readable")).collect()
    }

    /// Sets the caller of later commands and queries. Initially, there is none.
    pub fn set_caller(&mut self, caller: Option<Caller>) {
        self.raw.set_caller(caller.map(|Caller { tenant, name, role }| raw::Caller { tenant, name, role }));
    }

    /// Sets the caller to an end user of the group's tenant.
    ///
    /// # Panics
    /// Panics unless `claims` is a JSON object.
    #[track_caller]
    pub fn set_user(&mut self, issuer: &str, subject: &str, claims: &str) {
        assert!(
            wire::parse(claims.as_bytes()).is_ok_and(|json| json.is_object()),
            "claims must be a JSON object"
        );
        self.raw.set_user(issuer, subject, claims);
    }

    /// Returns the log time, which passes only in [`Harness::advance`] and while callbacks run.
    #[must_use]
    pub fn time(&self) -> Time {
        log_time(self.raw.position())
    }

    /// Advances the log time, runs scheduled calls, their retries and the build of indexes, and returns the
    /// outcomes of those that failed.
    ///
    /// As on a node, a call runs at least 10 ms after it is due, so advance slightly past its time.
    pub fn advance(&mut self, duration: Duration) -> Vec<Outcome> {
        let end_ms = (self.time() + duration).unix_ms().unsigned_abs();
        let mut outcomes = Vec::new();
        while self.raw.position().time_ms < end_ms {
            let next_ms = self.raw.timers().into_iter().map(|(_, due_ms)| due_ms).fold(end_ms, u64::min);
            self.raw.advance_ms(next_ms.saturating_sub(self.raw.position().time_ms));
            outcomes.extend(self.raw.fire_timers().into_iter().map(|(_, outcome)| outcome));
        }
        outcomes.retain(|outcome| !matches!(outcome, Outcome::Reply(_)));
        outcomes
    }

    /// Upgrades the group to the plugin `Next`, and runs its migration if the state versions differ.
    ///
    /// As on a node, the upgrade takes the first step of building new indexes. [`Harness::advance`] takes the others.
    ///
    /// # Errors
    /// Returns the error or panic message of the migration.
    pub fn upgrade<Next: Plugin>(self) -> Result<Harness<Next>, String> {
        if Next::INDEXES.definitions.is_empty()
            && self.raw.pairs().iter().all(|pair| ![INDEX_STATE, DISPATCH_TIME].contains(&&pair.key[..]))
        {
            return self.raw.upgraded(P::STATE_VERSION).map(Harness::from);
        }
        let mut raw = self.raw.upgraded::<UpgradeTimer<Next>>(0)?;
        if let Outcome::Trapped(message) = raw.apply("") {
            return Err(format!("panicked: {message}"));
        }
        raw.upgraded(P::STATE_VERSION).map(Harness::from)
    }

    /// Returns the untyped harness, for requests in JSON, log messages and the store's contents.
    pub fn raw(&mut self) -> &mut StoreHarness<Machine<P>> {
        &mut self.raw
    }
}

impl<P: Plugin> Default for Harness<P> {
    fn default() -> Self {
        Self::new()
    }
}

/// Continues with the state of an untyped harness, such as one that was upgraded from an untyped plugin.
impl<P: Plugin> From<StoreHarness<Machine<P>>> for Harness<P> {
    fn from(raw: StoreHarness<Machine<P>>) -> Self {
        describe::<P>();
        Self { events_taken: raw.events().len(), raw }
    }
}

/// A machine whose command fires the upgrade timer of `P`, which the untyped harness does not do.
struct UpgradeTimer<P>(PhantomData<fn() -> P>);

impl<P> Default for UpgradeTimer<P> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<P: Plugin> raw::StoreMachine for UpgradeTimer<P> {
    fn apply(&self, context: &raw::Context, store: &mut raw::Store, _: &[u8]) -> Answer {
        Machine::<P>::default().fired(context, store, UPGRADE_TIMER).map(|()| raw::Reply::empty())
    }

    fn query(&self, host: &raw::Host, store: &raw::StoreView, request: &[u8]) -> Answer {
        Machine::<P>::default().query(host, store, request)
    }
}

impl<P: Plugin> raw::StoreUpgrade for UpgradeTimer<P> {
    const STATE_VERSION: u32 = 0;

    fn migrate(&self, _: &mut raw::Store, _: u32) -> Result<(), String> {
        Ok(())
    }
}

fn parse(bytes: &[u8]) -> serde_json::Value {
    wire::parse(bytes).expect("the SDK writes JSON")
}
