//! Simulates clients that follow the protocol of the client libraries: a ticket is retried at the same range
//! until that range gives a final answer.

use super::{
    KEYS,
    calls::{CallOrigin, Payload, Reply},
    key,
    live::attributed,
    route,
};
use crate::{
    checks::{Invariant, parse_number},
    cluster::Simulation,
};
use quorate_catalog::ShardedGroup;
use quorate_consensus::{Command, ReadMode, Ticket};
use quorate_replica::{ports::Outcome, tables::SessionAnswer};
use quorate_types::{Caller, GroupId, RangeRefusal, SessionId};
use std::collections::BTreeMap;

pub(super) const CLIENTS: usize = 4;
const SESSION_TIMEOUT_MS: u64 = 5_000;
const DEADLINE_MS_MAX: u64 = 2_000;
/// The share of operations that are first sent to a random range, as if the client's range map were stale or
/// premature.
const MISROUTED_PER_MILLE: u64 = 200;

#[derive(Debug, Default)]
pub(super) struct Client {
    operation: Option<Operation>,
    is_waiting: bool,
    /// The session ID and last sequence number at each range.
    sessions: BTreeMap<GroupId, (SessionId, u64)>,
}

#[derive(Debug)]
struct Operation {
    key: String,
    /// The command text, which is unique among the operations of `user`.
    command: String,
    user: Option<Caller>,
    kind: Kind,
    /// The range for the next attempt, or `None` to look it up in the range map.
    range: Option<GroupId>,
    /// The highest count of the key that any client had seen when the operation began.
    min_count: i64,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Read(ReadMode),
    Keyed,
    InSession(Option<Ticket>),
}

impl Client {
    pub(super) fn describe_pending(&self) -> Option<String> {
        self.operation.as_ref().map(|operation| format!("a client still waits for {operation:?}"))
    }

    /// Returns the operation's next attempt, or a command that opens the session that it needs.
    fn next_attempt(&mut self, sharded: &ShardedGroup) -> Option<(GroupId, Payload)> {
        let Operation { key, command, user, kind, range, .. } = self.operation.as_mut()?;
        let route = route(key);
        let range =
            *range.get_or_insert_with(|| sharded.range_of(&sharded.partitioning.locate(&route)).group);
        let command = match (kind, self.sessions.get_mut(&range)) {
            (Kind::Read(mode), _) => return Some((range, Payload::Query(key.clone(), *mode))),
            (Kind::Keyed, _) => {
                Command::keyed(command.clone(), command.parse().expect("a key")).with_caller(user.clone())
            }
            (Kind::InSession(_), None) => Command::OpenSession { timeout_ms: SESSION_TIMEOUT_MS, scope: 0 },
            (Kind::InSession(ticket), Some((session, last))) => {
                let ticket = ticket.get_or_insert_with(|| {
                    *last += 1;
                    // Like a pipeline, the client acknowledges replies late, so that delayed duplicates are
                    // still recognized by their tickets.
                    Ticket { session: *session, sequence: *last, answered_below: last.saturating_sub(8) }
                });
                Command::ticketed(command.clone(), Some(*ticket))
            }
        };
        Some((range, Payload::Command(command.with_route(Some(route)))))
    }
}

impl Simulation {
    pub(super) fn run_client(&mut self, index: usize, sharded: &ShardedGroup) {
        if self.ranges.clients[index].operation.is_none() && !self.is_healing {
            self.ranges.clients[index].operation = self.draw_operation(index, sharded);
        }
        let client = &mut self.ranges.clients[index];
        if client.is_waiting {
            return;
        }
        let Some((range, payload)) = client.next_attempt(sharded) else { return };
        if self.ranges.catalog.was_deleted(range) {
            client.operation = None;
            return;
        }
        client.is_waiting = true;
        let node = match payload {
            Payload::Query(..) => self.ranges.random.pick(&Vec::from_iter(self.replica_nodes(range))),
            _ => self.leader_of(range),
        };
        self.start_range_call(CallOrigin::Client(index), node, range, payload);
    }

    fn draw_operation(&mut self, index: usize, sharded: &ShardedGroup) -> Option<Operation> {
        let id = self.next_request_id().0;
        let key = if self.has_live() { self.draw_active_key(0) } else { self.ranges.random_key() };
        let random = &mut self.ranges.random;
        let verb = if random.chance(200) {
            format!("arm {}", random.between(1, DEADLINE_MS_MAX))
        } else {
            "add".to_owned()
        };
        let read = Kind::Read(random.pick(&[ReadMode::Linearizable, ReadMode::Lease])?);
        let kind = random.pick(&[read, Kind::Keyed, Kind::InSession(None), Kind::InSession(None)])?;
        let range =
            random.pick(&Vec::from_iter(sharded.groups())).filter(|_| random.chance(MISROUTED_PER_MILLE));
        let min_count = self.ranges.model.max_seen(&key);
        let (user, command) = if self.has_live() && matches!(kind, Kind::Keyed) {
            self.next_user_command(index, &key).map(|(user, command)| (Some(user), command))?
        } else {
            (None, format!("{verb} #{id} @{key}"))
        };
        Some(Operation { key, command, user, kind, range, min_count })
    }

    pub(super) fn handle_client_reply(&mut self, index: usize, reply: Reply) {
        let client = &mut self.ranges.clients[index];
        client.is_waiting = false;
        let (Reply::Outcome(outcome), Some(operation)) = (reply, &mut client.operation) else { return };
        let Some(range) = operation.range else { return };
        match outcome {
            Outcome::Session(SessionAnswer::Opened(opened)) => {
                client.sessions.insert(range, (opened.session, 0));
            }
            // The session has ended, so the outcome stays unknown.
            Outcome::Session(_) => {
                client.sessions.remove(&range);
                client.operation = None;
            }
            Outcome::Range(RangeRefusal::Moving | RangeRefusal::Fenced) => self.coverage.requests_paused += 1,
            Outcome::Range(RangeRefusal::WrongRange(redirect)) => {
                self.coverage.requests_redirected += 1;
                let partitioning =
                    self.ranges.catalog.sharded_groups().next().map(|sharded| sharded.partitioning);
                let position = partitioning.unwrap_or_default().position(operation.key.as_bytes());
                operation.range = redirect.neighbor.filter(|_| !redirect.bounds.ends_above(&position));
                if let Kind::InSession(ticket) = &mut operation.kind {
                    *ticket = None;
                }
            }
            Outcome::Reply(reply) => {
                self.coverage.routed_requests += 1;
                let text = attributed(operation.command.as_bytes(), operation.user.as_ref());
                if operation.user.is_some() && !self.ranges.model.has_applied(&text) {
                    let description = format!("{operation:?} never ran, but returns {reply:?}");
                    self.checks.violate(Invariant::UsersIsolated, description);
                }
                let command = (!matches!(operation.kind, Kind::Read(_))).then_some(&text[..]);
                let count = parse_number(&reply).expect("a count");
                if !self.ranges.model.check_reply(&operation.key, command, operation.min_count, count) {
                    self.checks.violate(Invariant::Linearizable, format!("{operation:?} returns {count}"));
                }
                client.operation = None;
            }
            other => self.checks.violate(Invariant::Available, format!("{operation:?} ends with {other:?}")),
        }
    }

    /// Describes a key whose count in its range differs from the model's, if there is one.
    pub(super) fn compare_counters(&mut self, sharded: &ShardedGroup) -> Option<String> {
        (0..KEYS).map(key).find_map(|key| {
            let range = sharded.range_of(&sharded.partitioning.locate(&route(&key))).group;
            let expected = self.ranges.model.count(&key)?;
            let found = self.read_counter_at_leader(range, &key);
            (found != Some(Outcome::Reply(expected.to_string().into())))
                .then(|| format!("range {range} has {found:?} for {key}, and the model has {expected}"))
        })
    }
}
