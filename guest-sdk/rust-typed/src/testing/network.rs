//! Delivers messages between harnesses, and to endpoints that functions serve.

use super::{Harness, Sent};
use crate::{
    HttpRequest, Plugin,
    messages::ENDPOINT_PREFIX,
    raw::{Group, MessageOutcome, testing::Outcome},
};
use std::collections::BTreeMap;

/// The number of messages after which [`Network::deliver`] assumes an endless loop.
const DELIVERIES_MAX: usize = 10_000;

type Endpoint<'a> = Box<dyn FnMut(HttpRequest) -> MessageOutcome + 'a>;

/// The groups and endpoints that can receive messages. It borrows the harnesses until [`Network::deliver`].
///
/// Each group keeps its own log time. The network does not check grants between tenants.
#[derive(Default)]
#[must_use = "call `deliver`"]
pub struct Network<'a> {
    members: Vec<&'a mut dyn Member>,
    endpoints: BTreeMap<String, Endpoint<'a>>,
}

impl<'a> Network<'a> {
    /// Creates a network without groups or endpoints.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a group under the name that it got from [`Harness::named`].
    ///
    /// # Panics
    /// Panics if the network already has a group of that name.
    #[track_caller]
    pub fn join<P: Plugin>(mut self, harness: &'a mut Harness<P>) -> Self {
        let name = &harness.group().name;
        assert!(
            self.members.iter().all(|member| member.group().name != *name),
            "two groups have the name {name}; create them with `Harness::named`"
        );
        self.members.push(harness);
        self
    }

    /// Serves an endpoint for all groups. `respond` returns any outcome that [`Harness::answer`] accepts.
    pub fn serve<O: Into<MessageOutcome>>(
        mut self,
        endpoint: &str,
        mut respond: impl FnMut(HttpRequest) -> O + 'a,
    ) -> Self {
        self.endpoints.insert(endpoint.to_owned(), Box::new(move |request| respond(request).into()));
        self
    }

    /// Delivers messages and runs their callbacks, until only those to absent names are pending. Returns the
    /// failed attempts, as [`Harness::answer`] does.
    ///
    /// # Panics
    /// Panics after 10,000 messages.
    #[track_caller]
    pub fn deliver(mut self) -> Vec<Outcome> {
        let (mut failures, mut deliveries) = (Vec::new(), 0);
        loop {
            let before = deliveries;
            for sender in 0..self.members.len() {
                let group = self.members[sender].group().clone();
                for message in self.members[sender].pending() {
                    let Some(outcome) = self.run(&group, &message) else { continue };
                    deliveries += 1;
                    assert!(
                        deliveries <= DELIVERIES_MAX,
                        "{} still sends to {} after {DELIVERIES_MAX} messages; check for an endless loop",
                        group.name,
                        message.to
                    );
                    failures.extend(self.members[sender].complete(&message, outcome));
                }
            }
            if deliveries == before {
                return failures;
            }
        }
    }

    /// Runs a message at its receiver. Returns `None` if that is absent.
    fn run(&mut self, sender: &Group, message: &Sent) -> Option<MessageOutcome> {
        if let Some(name) = message.to.strip_prefix(ENDPOINT_PREFIX) {
            return Some(self.endpoints.get_mut(name)?(message.http_request()?));
        }
        let name = full_name(sender, &message.to);
        let receiver = self.members.iter_mut().find(|member| member.group().name == name)?;
        Some(receiver.receive(sender, message))
    }
}

/// Adds the tenant of `group` to a name that has none.
pub(super) fn full_name(group: &Group, name: &str) -> String {
    match group.name.split_once('/') {
        Some((tenant, _)) if !name.contains('/') => format!("{tenant}/{name}"),
        _ => name.to_owned(),
    }
}

/// A harness of any plugin.
trait Member {
    fn group(&self) -> &Group;
    fn pending(&self) -> Vec<Sent>;
    fn receive(&mut self, sender: &Group, message: &Sent) -> MessageOutcome;
    fn complete(&mut self, message: &Sent, outcome: MessageOutcome) -> Vec<Outcome>;
}

impl<P: Plugin> Member for Harness<P> {
    fn group(&self) -> &Group {
        self.raw.group()
    }

    fn pending(&self) -> Vec<Sent> {
        self.messages()
    }

    fn receive(&mut self, sender: &Group, message: &Sent) -> MessageOutcome {
        self.raw.receive(sender, message).into()
    }

    fn complete(&mut self, message: &Sent, outcome: MessageOutcome) -> Vec<Outcome> {
        self.answer(message, outcome)
    }
}
