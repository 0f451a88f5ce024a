//! Where an attempt goes, and what comes after one that failed.

use crate::{Client, ClientError, connections::normal, failed::Failed, reason};
use quorate_types::Backoff;
use std::{mem, time::Duration};

/// What a call may do when it fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// It changes nothing: several nodes may be asked at once.
    Read,
    /// Doing it twice is harmless.
    Harmless,
    /// Like `Harmless`, but normally quick, so a slow first attempt is abandoned.
    Redundant,
    /// A command of a group handle, with a ticket or an idempotency key. A slow first attempt is abandoned.
    Deduplicated,
    /// It must not be done twice.
    Once,
    /// The group does it once, however often it is asked.
    InSession {
        /// Whether it may have been done before.
        may_be_done: bool,
    },
}

/// What comes next.
#[derive(Debug)]
pub(crate) enum Next {
    /// Another attempt, after this wait.
    Retry(Duration),
    /// The end.
    GiveUp(ClientError),
}

/// Reasons after which another node, or the same one later, may succeed.
pub(crate) const NOT_READY: [&str; 6] = [
    reason::RIGHTS_OUTDATED,
    reason::GROUP_NOT_READY,
    reason::NOT_FOUNDED,
    reason::NO_QUORUM,
    reason::SHUTTING_DOWN,
    reason::STORAGE_STALLED,
];

/// Reasons of a node that is broken or excluded. Another node may succeed, but a short wait does not help.
pub(crate) const UNFIT: [&str; 7] = [
    reason::REPLICA_FAILED,
    reason::QUERY_FAILED,
    reason::STORAGE_FAILED,
    reason::STORAGE_FULL,
    reason::FOLDER_LOST,
    reason::FOLDER_RUNS_TWICE,
    reason::NODE_REMOVED,
];

/// How often in a row a call follows a node's word on who leads before it takes a breath.
const REDIRECTIONS_MAX: u32 = 3;

/// After this many refusals for a full session, a command of a group handle gives up its sequence number. That number
/// may be what keeps the group from discarding the replies of later commands.
const WINDOW_REFUSALS_MAX: u32 = 3;

/// The retry delays for a key that is moving between ranges. A move takes three commits, so the usual delays would
/// multiply the time for which the key is unavailable.
pub(crate) fn moving_backoff() -> Backoff {
    const SHORTEST: Duration = Duration::from_millis(10);
    const LONGEST: Duration = Duration::from_millis(40);
    Backoff::new(SHORTEST, LONGEST)
}

/// The part of the time of an attempt that is left at most when a node has waited for a majority to the end. Nodes keep
/// half of it for the answer, and may look for the last time a little before.
const REST_PART: u32 = 5;

/// Whether a node has waited for a majority for all the time that it was given. What is left is there for that answer:
/// another attempt could hardly come to more, and a command whose answer is late may have been applied.
pub(crate) fn waited_to_the_end(error: &ClientError, given: Duration, left: Duration) -> bool {
    matches!(error.reason.as_str(), reason::NO_QUORUM | reason::RIGHTS_OUTDATED) && left <= given / REST_PART
}

/// One call's way over the nodes.
pub(crate) struct Route<'a> {
    client: &'a Client,
    group: Option<&'a str>,
    repeat: Repeat,
    backoff: Backoff,
    /// While nobody leads.
    leader_backoff: Backoff,
    moving_backoff: Backoff,
    /// The node that was said to lead.
    leader: Option<String>,
    /// The place in the list of addresses.
    turn: usize,
    redirections: u32,
    /// A node has named a leader since all were asked.
    was_redirected: bool,
    /// Nodes in a row that could not be asked, or could not answer for a reason of their own.
    unfit: usize,
    /// A node said that nobody leads, and none has named a leader since.
    leaderless: bool,
    /// Why the leader that was named could not be asked.
    leader_unreached: Option<ClientError>,
    /// An answer was lost: what was asked for may have been done.
    may_be_done: bool,
    /// The client's token was refused; another one may have come in its place meanwhile.
    token_refused: bool,
    window_refusals: u32,
}

impl<'a> Route<'a> {
    pub(crate) fn new(client: &'a Client, group: Option<&'a str>, repeat: Repeat) -> Self {
        let config = client.config();
        Self {
            client,
            group,
            repeat,
            backoff: Backoff::new(config.backoff_min, config.backoff_max),
            leader_backoff: Backoff::new(config.backoff_min, config.leader_wait_max),
            moving_backoff: moving_backoff(),
            leader: group.and_then(|group| client.leaders().of(group)),
            turn: client.first_turn(),
            redirections: 0,
            was_redirected: false,
            unfit: 0,
            leaderless: false,
            leader_unreached: None,
            may_be_done: matches!(repeat, Repeat::InSession { may_be_done: true }),
            token_refused: false,
            window_refusals: 0,
        }
    }

    /// Ways of the same call that begin at each of the other nodes.
    pub(crate) fn beside(
        client: &'a Client,
        group: Option<&'a str>,
        repeat: Repeat,
        first: &str,
    ) -> Vec<Self> {
        let begin = client.first_turn();
        (begin..begin.saturating_add(client.addresses().len()))
            .map(|turn| Self { leader: None, turn, ..Self::new(client, group, repeat) })
            .filter(|route| route.address() != first)
            .collect()
    }

    /// The first attempt has gone to the address of this turn, or without one to the leader, whatever is known by now.
    pub(crate) fn begins_at(&mut self, address: &str, turn: Option<usize>) {
        self.leader = turn.is_none().then(|| address.to_owned());
        self.turn = turn.unwrap_or(self.turn);
    }

    pub(crate) fn address(&self) -> String {
        self.leader.as_deref().unwrap_or_else(|| self.client.address_of(self.turn)).to_owned()
    }

    /// The node at the address answered.
    pub(crate) fn succeeded(&self, address: &str, leader_only: bool) {
        self.client.connections().heard(address);
        if let Some(group) = self.group.filter(|_| leader_only) {
            self.client.leaders().remember(group, address);
        }
        if self.leader.is_none() {
            self.client.begin_at(self.turn);
        }
    }

    /// The pipeline came further: what failed before does not count any more.
    pub(crate) fn came_further(&mut self) {
        self.backoff.reset();
        self.leader_backoff.reset();
        self.redirections = 0;
        self.unfit = 0;
        self.leaderless = false;
        self.leader_unreached = None;
        self.token_refused = false;
    }

    /// What to say when the time is over behind this error. That no node knew of a leader, or that it cannot be
    /// reached, says more than what the last of them said, and is as sure: nothing was handed on.
    pub(crate) fn out_of_time(&self, last: ClientError) -> ClientError {
        match (self.group, last.reason.as_str()) {
            (Some(group), reason::NOT_LEADER | reason::UNREACHABLE) if self.leaderless => {
                ClientError::no_leader(group, last)
            }
            (Some(_), reason::NOT_LEADER) => self.leader_unreached.clone().unwrap_or(last),
            _ => last,
        }
    }

    /// The one of two errors in a row that says more. That a node gave no answer, or is not there, does not hide that
    /// there is no majority. Any other error before it may be of a node that only named the leader, or was passed over.
    pub(crate) fn more_telling(&self, before: Option<ClientError>, error: ClientError) -> ClientError {
        let is_silence = matches!(error.reason.as_str(), reason::DEADLINE_EXCEEDED | reason::UNREACHABLE);
        let no_majority = |before: &ClientError| self.out_of_time(before.clone()).reason == reason::NO_QUORUM;
        before.filter(|before| is_silence && no_majority(before)).unwrap_or(error)
    }

    /// What to say at the end of a call that failed. That the last attempt did nothing says nothing of one
    /// before whose answer was lost.
    pub(crate) fn in_the_end(&self, error: ClientError) -> ClientError {
        match self.repeat {
            Repeat::InSession { .. } | Repeat::Deduplicated
                if self.may_be_done && !error.outcome_unknown() =>
            {
                ClientError::unresolved(&error)
            }
            _ => error,
        }
    }

    pub(crate) fn after(&mut self, address: &str, failed: Failed) -> Next {
        match failed {
            Failed::Unsent(error) => {
                if self.leader.is_some() {
                    self.leader_unreached = Some(error);
                }
                self.elsewhere(address);
                self.once_all_were_asked()
            }
            Failed::Lost(error) => {
                self.elsewhere(address);
                match self.repeat {
                    Repeat::Once => {
                        self.client.begin_at(self.turn);
                        Next::GiveUp(ClientError::lost(&error.message))
                    }
                    Repeat::Read
                    | Repeat::Harmless
                    | Repeat::Redundant
                    | Repeat::Deduplicated
                    | Repeat::InSession { .. } => {
                        self.may_be_done = true;
                        Next::Retry(self.backoff.wait())
                    }
                }
            }
            Failed::Told(error) => self.after_told(address, error),
        }
    }

    fn after_told(&mut self, address: &str, error: ClientError) -> Next {
        match error.reason.as_str() {
            reason::NOT_LEADER => {
                let leader = error.metadata.get(reason::metadata::LEADER_ADDRESS);
                self.leaderless = leader.is_none();
                // A leader that sends elsewhere than to itself; anything else would go round in circles.
                match leader.and_then(|leader| normal(leader).ok()).filter(|leader| leader != address) {
                    Some(leader) => self.redirect(leader),
                    None => {
                        self.elsewhere(address);
                        Next::Retry(self.leader_backoff.wait())
                    }
                }
            }
            reason::SESSION_WINDOW_FULL if self.repeat == Repeat::Deduplicated && !self.may_be_done => {
                self.window_refusals += 1;
                if self.window_refusals < WINDOW_REFUSALS_MAX {
                    Next::Retry(self.backoff.wait().max(error.retry_after()))
                } else {
                    Next::GiveUp(error)
                }
            }
            // The node is right, only the time is not.
            reason::OVERLOADED | reason::SESSION_WINDOW_FULL => {
                Next::Retry(self.backoff.wait().max(error.retry_after()))
            }
            reason::RANGE_MOVING => Next::Retry(self.moving_backoff.wait().max(error.retry_after())),
            reason::TOKEN_INVALID if !mem::replace(&mut self.token_refused, true) => {
                Next::Retry(Duration::ZERO)
            }
            reason if NOT_READY.contains(&reason) => {
                self.elsewhere(address);
                Next::Retry(self.backoff.wait())
            }
            reason if UNFIT.contains(&reason) => {
                self.elsewhere(address);
                self.unfit += 1;
                if self.unfit < self.client.addresses().len() {
                    Next::Retry(self.backoff.wait())
                } else {
                    Next::GiveUp(error)
                }
            }
            reason::OUTCOME_UNKNOWN if self.repeat != Repeat::Once => {
                self.may_be_done = true;
                self.elsewhere(address);
                Next::Retry(self.backoff.wait())
            }
            _ => Next::GiveUp(error),
        }
    }

    fn redirect(&mut self, leader: String) -> Next {
        if let Some(group) = self.group {
            self.client.leaders().remember(group, &leader);
        }
        self.leader = Some(leader);
        self.was_redirected = true;
        self.redirections += 1;
        if self.redirections <= REDIRECTIONS_MAX {
            return Next::Retry(Duration::ZERO);
        }
        self.redirections = 0;
        Next::Retry(self.leader_backoff.wait())
    }

    fn elsewhere(&mut self, address: &str) {
        if let Some(group) = self.group {
            self.client.leaders().forget(group, address);
        }
        // A leader that failed says nothing against the address whose turn it is, unless it is the same.
        if self.leader.take().is_none() || self.client.address_of(self.turn) == address {
            self.turn = self.turn.wrapping_add(1);
        }
        self.redirections = 0;
    }

    /// While there are nodes that were not asked yet there is no reason to wait.
    fn once_all_were_asked(&mut self) -> Next {
        self.unfit += 1;
        if self.unfit < self.client.addresses().len() {
            return Next::Retry(Duration::ZERO);
        }
        self.unfit = 0;
        // Some answer, and send to a leader that does not: it is gone, and the next is being elected.
        let backoff =
            if mem::take(&mut self.was_redirected) { &mut self.leader_backoff } else { &mut self.backoff };
        Next::Retry(backoff.wait())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_node_keeps_for_its_answer_is_not_used_for_another_attempt() {
        let told = |reason: &str| ClientError { reason: reason.to_owned(), ..ClientError::unexpected("") };
        let ended = |reason, left_ms| {
            waited_to_the_end(&told(reason), Duration::from_secs(5), Duration::from_millis(left_ms))
        };
        assert!(ended(reason::NO_QUORUM, 550));
        assert!(!ended(reason::NO_QUORUM, 4_900), "it knew at once, and another node may know better");
        assert!(!ended(reason::NOT_LEADER, 550), "a leader may just have been elected");
    }
}
