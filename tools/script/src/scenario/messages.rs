//! Advances single messages, in the ways that `docs/messages.md` and `docs/endpoints.md` permit.

use super::{Scenario, StepError, ViolationKind, parse};
use crate::Message;
use crate::script::{Fate, Response, parse_request};
use bytes::Bytes;
use quorate_replica::{MessageOutcome, OutcomeKind, ReplicaFault};
use quorate_types::{Caller, derive_call_key};
use serde_json::json;
use std::{collections::BTreeSet, slice};

/// The sending group, the origin and the number.
pub(crate) type MessageId = (usize, Bytes, u64);

impl Message {
    pub(crate) fn id(&self) -> MessageId {
        (self.sender, self.pending.sent.origin.clone(), self.pending.number)
    }

    fn endpoint(&self) -> Option<&str> {
        self.pending.sent.destination.strip_prefix("endpoint:")
    }

    /// Returns `GROUP.METHOD` for a typed request, and otherwise the destination.
    pub(super) fn subject(&self) -> String {
        let sent = &self.pending.sent;
        match parse(&sent.command)["method"].as_str() {
            Some(method) if self.endpoint().is_none() => format!("{}.{method}", sent.destination),
            _ => sent.destination.clone(),
        }
    }
}

impl<'a> Scenario<'a> {
    /// Returns a group's pending messages that can have this fate now, oldest first.
    pub(crate) fn eligible(&self, sender: usize, fate: Fate) -> Vec<Message> {
        let mut pending: Vec<_> = self.groups.pending(sender).collect();
        pending.sort_by_key(|pending| pending.number);
        let mut queues = BTreeSet::new();
        let eligible = pending.into_iter().filter_map(|pending| {
            let (sent, message) = (&pending.sent, Message { sender, pending: pending.clone() });
            let is_eligible = if message.endpoint().is_some() {
                fate != Fate::Refuse
            } else if self.received.contains_key(&message.id()) {
                matches!(fate, Fate::Complete | Fate::Abandon)
            } else {
                // Messages between two keys run in order.
                queues.insert((&sent.origin, &sent.destination, &sent.key))
            };
            is_eligible.then_some(message)
        });
        eligible.collect()
    }

    /// Returns the responses from which the server chooses if this message arrives now.
    pub(crate) fn responses(&self, message: &Message) -> Vec<&'a Response> {
        let endpoint = message.endpoint().and_then(|name| self.script.endpoints.get(name));
        endpoint.map_or_else(Vec::new, |endpoint| {
            endpoint.responses_to(&parse_request(&message.pending.sent.command))
        })
    }

    /// Whether the receiver has run a pending message.
    pub(crate) fn is_received(&self, message: &Message) -> bool {
        self.received.contains_key(&message.id())
    }

    /// Gives an [eligible](Self::eligible) message its fate.
    pub(super) fn advance(
        &mut self,
        message: &Message,
        fate: Fate,
        response: Option<&Response>,
    ) -> Result<(), StepError> {
        let outcome = match (fate, self.received.remove(&message.id()), message.endpoint()) {
            (Fate::Abandon, ..) => self.inject(message, OutcomeKind::Unknown),
            (Fate::Complete, Some(outcome), _) => outcome,
            (_, earlier, Some(name)) => self.call_endpoint(name, message, earlier, response),
            (_, _, None) => self.deliver(message, fate == Fate::Refuse)?,
        };
        if fate == Fate::Receive {
            self.received.insert(message.id(), outcome);
            return Ok(());
        }
        let call = self.groups.answer(message, &outcome)?;
        self.output.add(call.as_slice());
        Ok(self.groups.check_answered(message, call.as_ref())?)
    }

    fn inject(&mut self, message: &Message, kind: OutcomeKind) -> MessageOutcome {
        self.note(message.subject(), kind.name(), String::new());
        MessageOutcome { kind: kind.into(), payload: Bytes::new() }
    }

    fn deliver(&mut self, message: &Message, is_outbox_full: bool) -> Result<MessageOutcome, StepError> {
        let sent = &message.pending.sent;
        // The script cannot know what another tenant would reply.
        let Some(name) = self.groups.receiver_name(message.sender, sent) else {
            return Ok(self.inject(message, OutcomeKind::Unknown));
        };
        let receiver = self.groups.receiver(message).map_err(|_| {
            let sender = self.name(message.sender);
            let text = format!("the outbox of {sender} never drains, because no group has the name {name:?}");
            ViolationKind::StuckMessage.error(sender, text)
        })?;
        if is_outbox_full {
            let caller = Caller::group(&self.groups.setup(message.sender).info.name);
            let setup = self.groups.setup(receiver).clone();
            let replica = self.groups.owner(receiver, &sent.key);
            let tried = replica.try_command(&setup, &sent.command, &sent.key, Some(&caller));
            let call = tried.map_err(|fault| ReplicaFault::Host { operation: "trying a message", fault })?;
            if call.is_some_and(|call| !call.messages.is_empty()) {
                return Ok(self.inject(message, OutcomeKind::Refused));
            }
        }
        let (call, outcome) = self.groups.deliver(message)?;
        self.output.add(slice::from_ref(&call));
        let request = parse(&sent.command);
        match request["method"].as_str() {
            Some(method) => {
                self.observe(&format!("{name}.{method}"), &call, &format!("for {}", request["args"]))?;
            }
            None => self.observe(name, &call, &format!("for {}", sent.command.escape_ascii()))?,
        }
        Ok(outcome)
    }

    /// Makes one attempt of a call, as a gateway does. `earlier` is the outcome of a previous attempt.
    fn call_endpoint(
        &mut self,
        name: &str,
        message: &Message,
        earlier: Option<MessageOutcome>,
        response: Option<&Response>,
    ) -> MessageOutcome {
        let request = parse_request(&message.pending.sent.command);
        let headers = request["headers"].as_object().into_iter().flatten();
        let headers = headers.map(|(name, value)| (name.as_str(), value.as_str().unwrap_or_default()));
        let key = match derive_call_key(self.groups.setup(message.sender).info.name.tenant(), headers) {
            Ok(key) => key.map(|key| (name.to_owned(), key)),
            Err(reason) => {
                let payload = json!({ "code": "REQUEST_REFUSED", "message": reason }).to_string().into();
                return MessageOutcome { payload, ..self.inject(message, OutcomeKind::Rejection) };
            }
        };
        if self.script.endpoints.get(name).is_some_and(|endpoint| endpoint.deduplicates == Some(false)) {
            return self.serve(name, message, response);
        }
        let first = earlier.or_else(|| self.keyed_outcomes.get(key.as_ref()?).cloned());
        let outcome = first.unwrap_or_else(|| self.serve(name, message, response));
        self.keyed_outcomes.extend(key.map(|key| (key, outcome.clone())));
        outcome
    }

    /// Executes a request at the endpoint `name`.
    fn serve(&mut self, name: &str, message: &Message, response: Option<&Response>) -> MessageOutcome {
        let response =
            response.or_else(|| self.responses(message).first().copied()).cloned().unwrap_or_default();
        let mut request = parse_request(&message.pending.sent.command);
        let parts = ["method", "path", "body"].map(|part| request[part].as_str().unwrap_or_default());
        let (outcome, detail) = (response.status.to_string(), format!("for {}", parts.join(" ")));
        self.note(message.subject(), &outcome, detail);
        request["status"] = response.status.into();
        self.requests.entry(name.to_owned()).or_default().push(request);
        MessageOutcome { kind: OutcomeKind::Reply.into(), payload: response.reply }
    }
}
