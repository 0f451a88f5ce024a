//! The state and methods that the store and memory harnesses share.

use super::host::{MemoryHost, Phase, run_with_host};
use crate::{Answer, Caller, Message, MessageOutcome, Position};

/// The log time of the first command: a day in 2024. A realistic time exposes bugs that a start at 0 would
/// hide.
const FIRST_TIME_MS: u64 = 1_720_000_000_000;

#[derive(Clone, Debug)]
pub(super) struct Harness {
    pub(super) host: MemoryHost,
    pub(super) is_leader: bool,
    /// The caller of subsequent commands and queries.
    pub(super) caller: Option<Caller>,
    /// The routing key of subsequent commands and queries.
    pub(super) routing_key: Option<Vec<u8>>,
}

impl Harness {
    pub(super) fn new() -> Self {
        let mut host = MemoryHost::default();
        // As in a real group, the first log entry is not a client's command.
        host.position = Position { index: 1, ordinal: 0, time_ms: FIRST_TIME_MS };
        Self { host, is_leader: false, caller: None, routing_key: None }
    }

    /// Returns the ID of the next due timer, if any. As in a real group, timers fire by due time, and then by
    /// ID.
    pub(super) fn next_due_timer(&self) -> Option<u64> {
        let timers = self.host.timers.iter().filter(|(_, at_ms)| **at_ms <= self.host.position.time_ms);
        timers.map(|(id, at_ms)| (*at_ms, *id)).min().map(|(_, id)| id)
    }

    /// Fires all due timers in one log entry. Time does not advance meanwhile, so a timer that one of them
    /// sets is not due in the same entry.
    pub(super) fn fire_due_timers<Outcome>(
        &mut self,
        mut fire: impl FnMut(&mut Self, u64) -> Outcome,
    ) -> Vec<(u64, Outcome)> {
        let mut fired = Vec::new();
        while let Some(id) = self.next_due_timer() {
            if fired.is_empty() {
                self.next_entry();
            }
            self.host.timers.remove(&id);
            fired.push((id, fire(self, id)));
            self.host.position.ordinal += 1;
        }
        fired
    }

    /// Starts the log entry that answers `message`, and returns the answer.
    pub(super) fn begin_answer(&mut self, message: &Message, outcome: MessageOutcome) -> Answer {
        assert!(!message.tag.is_empty(), "a message without a tag gets no answer");
        let position = self.host.position_of(&message.origin);
        assert!(self.host.bounds.contains(&position), "only the range that owns the origin gets the answer");
        self.next_entry();
        Answer { origin: message.origin.clone(), tag: message.tag.clone(), outcome }
    }

    pub(super) fn next_entry(&mut self) {
        self.host.position.index += 1;
        self.host.position.ordinal = 0;
    }

    /// Runs the commands in one log entry.
    pub(super) fn run_entry<Command, Outcome>(
        &mut self,
        commands: impl IntoIterator<Item = Command>,
        mut apply: impl FnMut(&mut Self, Command) -> Outcome,
    ) -> Vec<Outcome> {
        self.next_entry();
        self.host.caller = self.caller.clone();
        self.host.routing_key.clone_from(&self.routing_key);
        let mut outcomes = Vec::new();
        for command in commands {
            outcomes.push(apply(self, command));
            self.host.position.ordinal += 1;
        }
        self.host.caller = None;
        self.host.routing_key = None;
        outcomes
    }

    pub(super) fn query<Outcome>(&mut self, query: impl FnOnce() -> Outcome) -> Outcome {
        self.host.caller = self.caller.clone();
        self.host.routing_key.clone_from(&self.routing_key);
        let outcome = run_with_host(&mut self.host, Phase::Query, query);
        self.host.caller = None;
        self.host.routing_key = None;
        outcome
    }
}

/// Defines the public methods that both harnesses have.
macro_rules! common_methods {
    () => {
        /// Applies one command in its own log entry and returns the outcome.
        pub fn apply(&mut self, command: impl AsRef<[u8]>) -> Outcome {
            self.apply_entry([command]).pop().expect("one command has one outcome")
        }

        /// Sets the group ID and name that the machine sees.
        #[must_use]
        pub fn in_group(mut self, id: u64, name: &str) -> Self {
            self.harness.host.group = Group { id, name: name.to_owned() };
            self
        }

        /// Returns the group that the machine sees.
        #[must_use]
        pub fn group(&self) -> &Group {
            &self.harness.host.group
        }

        /// Sets the caller of subsequent commands and queries. Initially, there is none.
        pub fn set_caller(&mut self, caller: Option<$crate::Caller>) {
            self.harness.caller = caller;
            self.harness.host.claims = None;
        }

        /// Sets the caller to an end user of the group's tenant. `claims` is a JSON object.
        pub fn set_user(&mut self, issuer: &str, subject: &str, claims: &str) {
            self.harness.caller = Some($crate::Caller {
                tenant: self.group().name.split_once('/').map(|(tenant, _)| tenant.to_owned()),
                name: format!("user:{issuer}:{subject}"),
                role: "user".to_owned(),
            });
            self.harness.host.claims = Some(claims.to_owned());
        }

        /// Sets the routing key of subsequent commands and queries. Initially, there is none.
        pub fn set_routing_key(&mut self, key: Option<&[u8]>) {
            self.harness.routing_key = key.map(<[u8]>::to_vec);
        }

        /// Simulates a group that is sharded by the hash of the routing key. The harness uses a different
        /// hash function than a real node.
        #[must_use]
        pub fn hashed(mut self) -> Self {
            self.harness.host.is_hashed = true;
            self
        }

        /// Simulates one range (shard) of a sharded group, with these bounds. Unlike a node, the harness does
        /// not check the routing keys of requests against them.
        #[must_use]
        pub fn in_range(mut self, bounds: $crate::Bounds) -> Self {
            self.harness.host.bounds = bounds;
            self
        }

        /// Returns the interval of the key space that this range (shard) owns.
        #[must_use]
        pub fn bounds(&self) -> &$crate::Bounds {
            &self.harness.host.bounds
        }

        /// Returns a routing key's position in the key space: the key itself, or its hash if the group is
        /// sharded by hash.
        #[must_use]
        pub fn position_of(&self, key: impl AsRef<[u8]>) -> Vec<u8> {
            self.harness.host.position_of(key.as_ref()).into_owned()
        }

        /// Advances the log time for subsequent commands.
        pub fn advance_ms(&mut self, milliseconds: u64) {
            self.harness.host.position.time_ms += milliseconds;
        }

        /// Returns the ID and due time, in milliseconds, of each pending timer.
        #[must_use]
        pub fn timers(&self) -> Vec<(u64, u64)> {
            self.harness.host.timers.iter().map(|(id, at_ms)| (*id, *at_ms)).collect()
        }

        /// Returns the position of the last entry, with the log time of the next one.
        #[must_use]
        pub fn position(&self) -> Position {
            self.harness.host.position
        }

        /// Returns the events of all successful commands.
        #[must_use]
        pub fn events(&self) -> &[Event] {
            &self.harness.host.events
        }

        /// Returns the routing key of one of this harness's events: that of its command, or else the one
        /// that its call passed to `Context::set_event_key`.
        #[must_use]
        pub fn event_key(&self, event: &Event) -> Option<&[u8]> {
            let call = (event.position.index, event.position.ordinal);
            self.harness.host.event_keys.get(&call).map(Vec::as_slice)
        }

        /// Removes and returns the messages that successful calls have sent, oldest first. The harness does
        /// not deliver them: pass them to the receiver's [`receive`](Self::receive), and the outcomes to
        /// [`answer`](Self::answer).
        pub fn take_messages(&mut self) -> Vec<$crate::Message> {
            self.harness.host.messages.drain(..).map(|(_, message)| message).collect()
        }

        /// Returns the sent messages that have not been removed, oldest first.
        pub fn messages(&self) -> impl Iterator<Item = &$crate::Message> {
            self.harness.host.messages.iter().map(|(_, message)| message)
        }

        /// Removes the oldest sent message that equals `message`. Returns whether there was one.
        pub fn remove_message(&mut self, message: &$crate::Message) -> bool {
            let position = self.messages().position(|sent| sent == message);
            position.map(|position| self.harness.host.messages.remove(position)).is_some()
        }

        /// Applies a message from the group `sender`, with the caller and routing key that a node would set.
        pub fn receive(&mut self, sender: &Group, message: &$crate::Message) -> Outcome {
            let (tenant, name) = sender.name.split_once('/').unzip();
            let name = name.filter(|_| tenant == self.group().name.split('/').next());
            let caller = self.harness.caller.replace($crate::Caller {
                tenant: tenant.map(str::to_owned),
                name: format!("group:{}", name.unwrap_or(&sender.name)),
                role: "group".to_owned(),
            });
            let routing_key = self.harness.routing_key.replace(message.key.clone());
            let outcome = self.apply(&message.command);
            (self.harness.caller, self.harness.routing_key) = (caller, routing_key);
            outcome
        }

        /// Returns all logged messages.
        #[must_use]
        pub fn logs(&self) -> &[LogLine] {
            &self.harness.host.logs
        }

        /// Returns the commands that callbacks proposed and that have not been applied yet.
        #[must_use]
        pub fn proposals(&self) -> &[Vec<u8>] {
            &self.harness.host.proposals
        }

        /// Applies the pending proposals, each in its own log entry and without a caller.
        pub fn apply_proposals(&mut self) -> Vec<Outcome> {
            let proposals = std::mem::take(&mut self.harness.host.proposals);
            let request = (self.harness.caller.take(), self.harness.routing_key.take());
            let outcomes = proposals.into_iter().map(|command| self.apply(command)).collect();
            (self.harness.caller, self.harness.routing_key) = request;
            outcomes
        }
    };
}
pub(super) use common_methods;
