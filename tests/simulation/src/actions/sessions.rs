//! Simulates clients with sessions, which retry their commands immediately, later, and at other nodes.

use crate::{
    checks::{Invariant, parse_number},
    cluster::Simulation,
    history::OperationId,
};
use bytes::Bytes;
use quorate_consensus::{Command, Input, RequestId, Ticket};
use quorate_node::{
    applying::{Answer, AppliedCommand},
    requests::open_session,
};
use quorate_replica::{
    ports::Outcome,
    tables::{SessionAnswer, SessionRefusal},
};
use quorate_types::{GroupId, NodeId, SessionId};
use std::collections::BTreeMap;

/// The maximum number of open sessions per group.
const SESSIONS_MAX: usize = 3;
/// The number of answered commands that a client remembers, and may still repeat.
const ANSWERED_MAX: usize = 4;
/// How far a session's sequence number may run ahead of its oldest unanswered command.
const SEQUENCE_WINDOW: u64 = 12;
/// The session timeouts to choose from. The short ones expire while the session is in use.
const TIMEOUTS_MS: [u64; 3] = [1_500, 6_000, 600_000];

/// The client-side state of all sessions.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    open: BTreeMap<GroupId, Vec<ClientSession>>,
    opening: BTreeMap<RequestId, GroupId>,
    attempts: BTreeMap<RequestId, Attempt>,
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    session: SessionId,
    sequence: u64,
}

#[derive(Debug)]
struct ClientSession {
    id: SessionId,
    next_sequence: u64,
    commands: BTreeMap<u64, SessionCommand>,
}

/// A command of a session, and its reply once that is known.
#[derive(Debug)]
struct SessionCommand {
    command: Bytes,
    operation: OperationId,
    /// The highest index that completed operations had observed when the command was first sent.
    floor_index: u64,
    value: Option<i64>,
    /// The index and ordinal at which the command was applied, according to its first reply.
    position: Option<(u64, u32)>,
}

impl ClientSession {
    fn answered_below(&self) -> u64 {
        let pending = self.commands.iter().find(|(_, sent)| sent.value.is_none());
        pending.map_or(self.next_sequence, |(sequence, _)| *sequence)
    }

    /// Drops the oldest answered commands beyond `ANSWERED_MAX`, so that they are not repeated.
    fn drop_old_commands(&mut self) {
        let answered = self.commands.iter().filter(|(_, sent)| sent.value.is_some());
        let answered: Vec<u64> = answered.map(|(sequence, _)| *sequence).collect();
        for sequence in &answered[..answered.len().saturating_sub(ANSWERED_MAX)] {
            self.commands.remove(sequence);
        }
    }
}

impl Sessions {
    fn get(&mut self, group: GroupId, id: SessionId) -> Option<&mut ClientSession> {
        self.open.get_mut(&group)?.iter_mut().find(|session| session.id == id)
    }

    fn remove(&mut self, group: GroupId, id: SessionId) {
        if let Some(open) = self.open.get_mut(&group) {
            open.retain(|session| session.id != id);
        }
    }

    /// Forgets a request that will never be answered.
    pub(crate) fn forget_request(&mut self, request: RequestId) {
        self.opening.remove(&request);
        self.attempts.remove(&request);
    }

    /// Forgets the sessions of a group that is being recovered, so that its clients open new sessions.
    pub(crate) fn on_recovery(&mut self, group: GroupId) {
        self.open.remove(&group);
    }

    /// Returns the session and sequence number of each unanswered command of the group.
    fn unresolved(&self, group: GroupId) -> Vec<(SessionId, u64)> {
        let open = self.open.get(&group).into_iter().flatten();
        let pending = open.flat_map(|session| {
            let pending = session.commands.iter().filter(|(_, sent)| sent.value.is_none());
            pending.map(|(sequence, _)| (session.id, *sequence))
        });
        pending.collect()
    }
}

impl Simulation {
    /// Performs a random session action: sends a new command, retries a command, or opens, renews or closes a
    /// session.
    pub(super) fn use_session(&mut self, group: GroupId) {
        let Some(node) = self.pick_session_target(group) else { return };
        if group.is_catalog() {
            return;
        }
        let sessions = self.sessions.open.get(&group).map_or(0, Vec::len);
        let roll = self.random.sessions.below(100);
        if sessions == 0 || (roll < 10 && sessions < SESSIONS_MAX) {
            return self.open_session(node, group);
        }
        let index = usize::try_from(self.random.sessions.below(sessions as u64)).unwrap_or(0);
        let Some(id) = self.sessions.open.get(&group).and_then(|open| Some(open.get(index)?.id)) else {
            return;
        };
        match roll {
            0..55 => self.submit_session_command(node, group, id),
            55..94 => self.retry_random_command(node, group, id),
            94..97 => {
                self.submit_command(node, group, Command::KeepSession { session: id, answered_below: 0 });
            }
            97 => {
                self.sessions.remove(group, id);
                self.submit_command(node, group, Command::CloseSession { session: id });
            }
            // Send a command in a session that was never opened.
            _ => {
                let session = SessionId { term: id.term + 1, ..id };
                self.send_attempt(
                    node,
                    group,
                    Ticket { session, sequence: 1, answered_below: 0 },
                    "add k0 1".into(),
                );
            }
        }
    }

    fn pick_session_target(&mut self, group: GroupId) -> Option<NodeId> {
        let nodes: Vec<NodeId> = self.replica_nodes(group).into_iter().collect();
        let other = self.random.sessions.pick(&nodes);
        let leader = self.leader_of(group).filter(|_| self.random.sessions.chance(850));
        leader.or(other)
    }

    fn open_session(&mut self, node: NodeId, group: GroupId) {
        let timeout_ms = self.random.sessions.pick(&TIMEOUTS_MS).unwrap_or(TIMEOUTS_MS[0]);
        let command = open_session(&self.node_catalog(node), group, timeout_ms);
        let request = self.submit_command(node, group, command);
        self.sessions.opening.insert(request, group);
    }

    pub(super) fn submit_command(&mut self, node: NodeId, group: GroupId, command: Command) -> RequestId {
        let request = self.register_request(node);
        self.notify_raft(node, [Input::command(group, request, command)]);
        request
    }

    fn submit_session_command(&mut self, node: NodeId, group: GroupId, id: SessionId) {
        let key = self.draw_key(group);
        let floor_index = self.checks.observed_index(group);
        self.session_commands += 1;
        // Each command adds a different amount to its counter, which makes the command unique.
        let amount = i64::try_from(SESSION_AMOUNT_BASE + self.session_commands).unwrap_or(i64::MAX);
        let Some(session) = self.sessions.get(group, id) else { return };
        if session.next_sequence - session.answered_below() >= SEQUENCE_WINDOW {
            return self.retry_random_command(node, group, id);
        }
        let sequence = session.next_sequence;
        session.next_sequence += 1;
        let command = Bytes::from(format!("add k{key} {amount}"));
        let operation = self.history.invoke_retried((group, key), amount);
        session.commands.insert(
            sequence,
            SessionCommand { command: command.clone(), operation, floor_index, value: None, position: None },
        );
        let answered_below = session.answered_below();
        session.drop_old_commands();
        self.send_attempt(node, group, Ticket { session: id, sequence, answered_below }, command);
    }

    fn retry_random_command(&mut self, node: NodeId, group: GroupId, id: SessionId) {
        let Some(session) = self.sessions.get(group, id) else { return };
        let sequences: Vec<u64> = session.commands.keys().copied().collect();
        let Some(sequence) = self.random.sessions.pick(&sequences) else { return };
        let is_delayed = self.random.sessions.chance(300);
        self.retry_command(node, group, id, sequence, is_delayed);
    }

    /// Resends a command. With `is_delayed`, it carries an outdated `answered_below`, like a message that was
    /// in flight for a long time.
    fn retry_command(
        &mut self,
        node: NodeId,
        group: GroupId,
        id: SessionId,
        sequence: u64,
        is_delayed: bool,
    ) {
        let Some(session) = self.sessions.get(group, id) else { return };
        let Some(command) = session.commands.get(&sequence).map(|sent| sent.command.clone()) else {
            return;
        };
        let answered_below = if is_delayed { 0 } else { session.answered_below().min(sequence) };
        self.coverage.session_commands_retried += 1;
        self.send_attempt(node, group, Ticket { session: id, sequence, answered_below }, command);
    }

    fn send_attempt(&mut self, node: NodeId, group: GroupId, ticket: Ticket, command: Bytes) {
        let request = self.submit_command(node, group, Command::ticketed(command, Some(ticket)));
        let Ticket { session, sequence, .. } = ticket;
        self.sessions.attempts.insert(request, Attempt { session, sequence });
    }

    /// Handles the answer to a session request. Returns `false` if `request` is not a session request.
    pub(crate) fn on_session_answer(&mut self, group: GroupId, request: RequestId, answer: &Answer) -> bool {
        if let Some(group) = self.sessions.opening.remove(&request) {
            if let Answer::Applied(AppliedCommand {
                outcome: Outcome::Session(SessionAnswer::Opened(opened)),
                ..
            }) = answer
            {
                self.coverage.sessions_opened += 1;
                self.remember_session(group, opened.session);
                let session =
                    ClientSession { id: opened.session, next_sequence: 1, commands: BTreeMap::new() };
                self.sessions.open.entry(group).or_default().push(session);
            }
            return true;
        }
        let Some(Attempt { session, sequence }) = self.sessions.attempts.remove(&request) else {
            return false;
        };
        match answer {
            Answer::Applied(AppliedCommand { position, outcome: Outcome::Reply(reply), .. }) => {
                let applied_at = (position.index, position.ordinal);
                self.record_session_reply((group, session, sequence), applied_at, parse_number(reply));
            }
            Answer::SessionRefused(SessionRefusal::Unknown { .. }) => {
                // The outcomes of the session's unanswered commands will never be known.
                if self.sessions.get(group, session).is_some() {
                    self.coverage.sessions_expired += 1;
                }
                self.sessions.remove(group, session);
            }
            _ => {}
        }
        true
    }

    fn record_session_reply(
        &mut self,
        (group, session, sequence): (GroupId, SessionId, u64),
        applied_at: (u64, u32),
        value: Option<i64>,
    ) {
        let known = self.sessions.get(group, session).and_then(|session| session.commands.get_mut(&sequence));
        // The client may have dropped the command or its session.
        let (Some(sent), Some(value)) = (known, value) else { return };
        if let Some(first_value) = sent.value {
            if sent.position != Some(applied_at) {
                let description = format!(
                    "group {group}: command {sequence} of session {session} is reported at {applied_at:?}, \
                     but was first reported at {:?}",
                    sent.position
                );
                self.checks.violate(Invariant::ExactlyOnce, description);
            } else if first_value != value {
                let description = format!(
                    "group {group}: command {sequence} of session {session} was answered with {first_value}, and then with {value}"
                );
                self.checks.violate(Invariant::ExactlyOnce, description);
            }
            return;
        }
        (sent.value, sent.position) = (Some(value), Some(applied_at));
        let (operation, floor_index, command) = (sent.operation, sent.floor_index, sent.command.clone());
        self.history.complete_retried(operation, value);
        self.coverage.session_commands_done += 1;
        self.checks.check_acknowledged(group, applied_at, &command);
        self.checks.check_completed(group, floor_index, applied_at.0, false);
    }

    /// Returns the number of unanswered session commands of the group. With `should_retry`, resends them to
    /// the leader. Called after the faults have ended.
    pub(crate) fn retry_unresolved(&mut self, group: GroupId, should_retry: bool) -> usize {
        let unresolved = self.sessions.unresolved(group);
        if let Some(leader) = self.leader_of(group).filter(|_| should_retry) {
            for (session, sequence) in &unresolved {
                self.retry_command(leader, group, *session, *sequence, false);
            }
        }
        unresolved.len()
    }
}

/// The lowest amount that a session command adds to a counter. It is higher than the amount of any other
/// command.
const SESSION_AMOUNT_BASE: u64 = 1 << 32;
