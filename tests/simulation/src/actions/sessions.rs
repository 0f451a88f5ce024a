//! Simulates clients with sessions, which retry their commands immediately, later, and at other nodes.

use crate::{
    checks::{Invariant, number},
    cluster::Simulation,
    history::OperationId,
};
use bytes::Bytes;
use quorate_consensus::{Command, Input, RequestId, Ticket};
use quorate_node::{
    applying::{Answer, AppliedCommand},
    requests::open_session,
};
use quorate_replica::ports::{Outcome, SessionAnswer, SessionRefusal};
use quorate_types::{GroupId, NodeId, SessionId};
use std::collections::BTreeMap;

/// The maximum number of open sessions per group.
const SESSIONS_MAX: usize = 3;
/// The number of answered commands that a client remembers, and may still repeat.
const DONE_MAX: usize = 4;
/// How far a session's sequence number may run ahead of its oldest unanswered command.
const AHEAD_MAX: u64 = 12;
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
    next: u64,
    commands: BTreeMap<u64, OnceAsked>,
}

/// A command of a session, and its reply once that is known.
#[derive(Debug)]
struct OnceAsked {
    command: Bytes,
    place: OperationId,
    /// The highest index that completed operations had observed when the command was first sent.
    floor: u64,
    value: Option<i64>,
    /// The index and ordinal at which the command was applied, according to its first reply.
    position: Option<(u64, u32)>,
}

impl ClientSession {
    fn answered_below(&self) -> u64 {
        let pending = self.commands.iter().find(|(_, asked)| asked.value.is_none());
        pending.map_or(self.next, |(sequence, _)| *sequence)
    }

    /// Drops the oldest answered commands beyond `ANSWERED_MAX`, so that they are not repeated.
    fn forget(&mut self) {
        let done = self.commands.iter().filter(|(_, asked)| asked.value.is_some());
        let done: Vec<u64> = done.map(|(sequence, _)| *sequence).collect();
        for sequence in &done[..done.len().saturating_sub(DONE_MAX)] {
            self.commands.remove(sequence);
        }
    }
}

impl Sessions {
    fn get(&mut self, group: GroupId, id: SessionId) -> Option<&mut ClientSession> {
        self.open.get_mut(&group)?.iter_mut().find(|session| session.id == id)
    }

    fn end(&mut self, group: GroupId, id: SessionId) {
        if let Some(open) = self.open.get_mut(&group) {
            open.retain(|session| session.id != id);
        }
    }

    /// Forgets a request that will never be answered.
    pub(crate) fn lost(&mut self, request: RequestId) {
        self.opening.remove(&request);
        self.attempts.remove(&request);
    }

    /// Forgets the sessions of a group that is being recovered, so that its clients open new sessions.
    pub(crate) fn end_era(&mut self, group: GroupId) {
        self.open.remove(&group);
    }

    /// Returns the session and sequence number of each unanswered command of the group.
    fn unresolved(&self, group: GroupId) -> Vec<(SessionId, u64)> {
        let open = self.open.get(&group).into_iter().flatten();
        let pending = open.flat_map(|session| {
            let pending = session.commands.iter().filter(|(_, asked)| asked.value.is_none());
            pending.map(|(sequence, _)| (session.id, *sequence))
        });
        pending.collect()
    }
}

impl Simulation {
    /// Performs a random session action: sends a new command, retries a command, or opens, renews or closes a
    /// session.
    pub(super) fn use_session(&mut self, group: GroupId) {
        let Some(node) = self.session_target(group) else { return };
        if group.is_catalog() {
            return;
        }
        let sessions = self.sessions.open.get(&group).map_or(0, Vec::len);
        let what = self.random.sessions.below(100);
        if sessions == 0 || (what < 10 && sessions < SESSIONS_MAX) {
            return self.open_session(node, group);
        }
        let place = usize::try_from(self.random.sessions.below(sessions as u64)).unwrap_or(0);
        let Some(id) = self.sessions.open.get(&group).and_then(|open| Some(open.get(place)?.id)) else {
            return;
        };
        match what {
            0..55 => self.submit_once(node, group, id),
            55..94 => self.submit_again(node, group, id),
            94..97 => {
                self.tell_about(node, group, Command::KeepSession { session: id, answered_below: 0 });
            }
            97 => {
                self.sessions.end(group, id);
                self.tell_about(node, group, Command::CloseSession { session: id });
            }
            // Send a command in a session that was never opened.
            _ => {
                let session = SessionId { term: id.term + 1, ..id };
                self.attempt(
                    node,
                    group,
                    Ticket { session, sequence: 1, answered_below: 0 },
                    "add k0 1".into(),
                );
            }
        }
    }

    fn session_target(&mut self, group: GroupId) -> Option<NodeId> {
        let holders: Vec<NodeId> = self.holders(group).into_iter().collect();
        let other = self.random.sessions.pick(&holders);
        let leader = self.leader_of(group).filter(|_| self.random.sessions.chance(850));
        leader.or(other)
    }

    fn open_session(&mut self, node: NodeId, group: GroupId) {
        let timeout_ms = self.random.sessions.pick(&TIMEOUTS_MS).unwrap_or(TIMEOUTS_MS[0]);
        let command = open_session(&self.known_catalog(node), group, timeout_ms);
        let request = self.tell_about(node, group, command);
        self.sessions.opening.insert(request, group);
    }

    pub(super) fn tell_about(&mut self, node: NodeId, group: GroupId, command: Command) -> RequestId {
        let request = self.request(node);
        self.tell(node, [Input::command(group, request, command)]);
        request
    }

    fn submit_once(&mut self, node: NodeId, group: GroupId, id: SessionId) {
        let key = self.key(group);
        let floor = self.checks.finished(group);
        self.amounts += 1;
        // The amount makes every command unique.
        let amount = i64::try_from(SESSION_AMOUNTS + self.amounts).unwrap_or(i64::MAX);
        let Some(session) = self.sessions.get(group, id) else { return };
        if session.next - session.answered_below() >= AHEAD_MAX {
            return self.submit_again(node, group, id);
        }
        let sequence = session.next;
        session.next += 1;
        let command = Bytes::from(format!("add k{key} {amount}"));
        let place = self.history.begin((group, key), amount);
        session.commands.insert(
            sequence,
            OnceAsked { command: command.clone(), place, floor, value: None, position: None },
        );
        let answered_below = session.answered_below();
        session.forget();
        self.attempt(node, group, Ticket { session: id, sequence, answered_below }, command);
    }

    fn submit_again(&mut self, node: NodeId, group: GroupId, id: SessionId) {
        let Some(session) = self.sessions.get(group, id) else { return };
        let sequences: Vec<u64> = session.commands.keys().copied().collect();
        let Some(sequence) = self.random.sessions.pick(&sequences) else { return };
        let is_late = self.random.sessions.chance(300);
        self.repeat(node, group, id, sequence, is_late);
    }

    /// Resends a command. With `is_delayed`, it carries an outdated `answered_below`, like a message that was
    /// in flight for a long time.
    fn repeat(&mut self, node: NodeId, group: GroupId, id: SessionId, sequence: u64, is_late: bool) {
        let Some(session) = self.sessions.get(group, id) else { return };
        let Some(command) = session.commands.get(&sequence).map(|asked| asked.command.clone()) else {
            return;
        };
        let answered_below = if is_late { 0 } else { session.answered_below().min(sequence) };
        self.coverage.commands_repeated += 1;
        self.attempt(node, group, Ticket { session: id, sequence, answered_below }, command);
    }

    fn attempt(&mut self, node: NodeId, group: GroupId, ticket: Ticket, command: Bytes) {
        let request = self.tell_about(node, group, Command::ticketed(command, Some(ticket)));
        let Ticket { session, sequence, .. } = ticket;
        self.sessions.attempts.insert(request, Attempt { session, sequence });
    }

    /// Handles the answer to a session request. Returns `false` if `request` is not a session request.
    pub(crate) fn answer_in_session(&mut self, group: GroupId, request: RequestId, answer: &Answer) -> bool {
        if let Some(group) = self.sessions.opening.remove(&request) {
            if let Answer::Applied(AppliedCommand {
                outcome: Outcome::Session(SessionAnswer::Opened(opened)),
                ..
            }) = answer
            {
                self.coverage.sessions_opened += 1;
                self.remember_session(group, opened.session);
                let session = ClientSession { id: opened.session, next: 1, commands: BTreeMap::new() };
                self.sessions.open.entry(group).or_default().push(session);
            }
            return true;
        }
        let Some(Attempt { session, sequence }) = self.sessions.attempts.remove(&request) else {
            return false;
        };
        match answer {
            Answer::Applied(AppliedCommand { position, outcome: Outcome::Reply(reply), .. }) => {
                let place = (position.index, position.ordinal);
                self.resolve((group, session, sequence), place, number(reply));
            }
            Answer::SessionRefused(SessionRefusal::Unknown { .. }) => {
                // The outcomes of the session's unanswered commands will never be known.
                if self.sessions.get(group, session).is_some() {
                    self.coverage.sessions_expired += 1;
                }
                self.sessions.end(group, session);
            }
            _ => {}
        }
        true
    }

    fn resolve(
        &mut self,
        (group, session, sequence): (GroupId, SessionId, u64),
        place: (u64, u32),
        value: Option<i64>,
    ) {
        let known = self.sessions.get(group, session).and_then(|session| session.commands.get_mut(&sequence));
        // The client may have dropped the command or its session.
        let (Some(asked), Some(value)) = (known, value) else { return };
        if let Some(told) = asked.value {
            if asked.position != Some(place) {
                let what = format!(
                    "group {group}: command {sequence} of session {session} is said to be at {place:?}, and was at {:?}",
                    asked.position
                );
                self.checks.violate(Invariant::ExactlyOnce, what);
            } else if told != value {
                let what = format!(
                    "group {group}: command {sequence} of session {session} was answered with {told}, and then with {value}"
                );
                self.checks.violate(Invariant::ExactlyOnce, what);
            }
            return;
        }
        (asked.value, asked.position) = (Some(value), Some(place));
        let (known_place, floor, command) = (asked.place, asked.floor, asked.command.clone());
        self.history.resolve(known_place, value);
        self.coverage.commands_once += 1;
        self.checks.acknowledged(group, place, &command);
        self.checks.finish(group, floor, place.0, false);
    }

    /// Returns the number of unanswered session commands of the group. With `should_retry`, resends them to
    /// the leader. Called after the faults have ended.
    pub(crate) fn ask_for_unresolved(&mut self, group: GroupId, asks: bool) -> usize {
        let unresolved = self.sessions.unresolved(group);
        if let Some(leader) = self.leader_of(group).filter(|_| asks) {
            for (session, sequence) in &unresolved {
                self.repeat(leader, group, *session, *sequence, false);
            }
        }
        unresolved.len()
    }
}

/// The lowest amount that a session command adds. It is higher than the amount of any other command.
const SESSION_AMOUNTS: u64 = 1 << 32;
