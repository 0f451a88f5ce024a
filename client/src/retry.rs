//! Chooses the node for each attempt of a call, and decides whether and when to retry after a failure.

use crate::{Client, ClientError, connections::normal, failed::Failed, reason};
use quorate_types::Backoff;
use std::{mem, time::Duration};

/// Whether, and how, a call may be retried after a lost response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// The call is read-only, so it may be sent to several nodes concurrently.
    Read,
    /// Executing the call twice is harmless.
    Harmless,
    /// Like `Idempotent`, but the call is normally fast, so a slow first attempt is abandoned.
    Redundant,
    /// A command of a group handle, with a ticket or an idempotency key. A slow first attempt is abandoned.
    Deduplicated,
    /// The call must not be executed twice, so it is not retried after a lost response.
    Once,
    /// A command of an explicit `Session`. The group applies it once, however often it is sent.
    InSession {
        /// Whether an earlier call may already have applied the command.
        may_be_done: bool,
    },
}

/// The action to take after a failed attempt.
#[derive(Debug)]
pub(crate) enum Next {
    /// Retry after this delay.
    Retry(Duration),
    /// Fail the call with this error.
    GiveUp(ClientError),
}

/// Error reasons after which another node, or the same node later, may succeed.
pub(crate) const NOT_READY: [&str; 6] = [
    reason::RIGHTS_OUTDATED,
    reason::GROUP_NOT_READY,
    reason::NOT_FOUNDED,
    reason::NO_QUORUM,
    reason::SHUTTING_DOWN,
    reason::STORAGE_STALLED,
];

/// Error reasons that indicate a broken or excluded node. Another node may succeed, but a short wait does not
/// help.
pub(crate) const UNFIT: [&str; 7] = [
    reason::REPLICA_FAILED,
    reason::QUERY_FAILED,
    reason::STORAGE_FAILED,
    reason::STORAGE_FULL,
    reason::FOLDER_LOST,
    reason::FOLDER_RUNS_TWICE,
    reason::NODE_REMOVED,
];

/// The maximum number of consecutive leader redirects that a call follows without a backoff.
const REDIRECTIONS_MAX: u32 = 3;

/// After this many `SESSION_WINDOW_FULL` errors, a command of a group handle releases its sequence number.
/// That number may be what keeps the group from discarding the replies of later commands.
const WINDOW_REFUSALS_MAX: u32 = 3;

/// Returns the backoff for a key that is moving between ranges. A move takes three commits, so the usual
/// delays would multiply the time for which the key is unavailable.
pub(crate) fn moving_backoff() -> Backoff {
    const SHORTEST: Duration = Duration::from_millis(10);
    const LONGEST: Duration = Duration::from_millis(40);
    Backoff::new(SHORTEST, LONGEST)
}

/// After a node has timed out waiting for a quorum, at most the attempt's time divided by this value remains.
/// Nodes reserve half of that for the response, and may make their last check slightly earlier.
const REST_PART: u32 = 5;

/// Returns whether a node used up the attempt's time waiting for a quorum. The remaining time was reserved
/// for its response: another attempt would hardly succeed, and if it timed out, the command's outcome would
/// be unknown.
pub(crate) fn waited_to_the_end(error: &ClientError, given: Duration, left: Duration) -> bool {
    matches!(error.reason.as_str(), reason::NO_QUORUM | reason::RIGHTS_OUTDATED) && left <= given / REST_PART
}

/// The retry state of one call: the node to try next, the backoffs, and what earlier attempts revealed.
pub(crate) struct Route<'a> {
    client: &'a Client,
    group: Option<&'a str>,
    repeat: Repeat,
    backoff: Backoff,
    /// The backoff that applies while the group has no leader.
    leader_backoff: Backoff,
    moving_backoff: Backoff,
    /// The address of the presumed leader, from the cache or a redirect.
    leader: Option<String>,
    /// The index of the address to try if no leader is known.
    turn: usize,
    redirections: u32,
    /// Whether a node has redirected the call to a leader since the last full round of all nodes.
    was_redirected: bool,
    /// The number of nodes in the current round that were unreachable, or failed with a node-local fault.
    unfit: usize,
    /// Whether a node reported that there is no leader, and no node has named a leader since.
    leaderless: bool,
    /// The error from the last failure to reach the presumed leader.
    leader_unreached: Option<ClientError>,
    /// Whether a response was lost, so that the request may have been applied.
    may_be_done: bool,
    /// Whether the client's token was refused. The call retries once, because the token may have been
    /// replaced meanwhile.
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

    /// Returns the routes for hedged attempts of a call: one that starts at each node except `first`.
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

    /// Aligns the route with a first attempt that was already sent, although the caches may have changed
    /// since. That attempt went to `address`, which is at `address_index`, or is the leader if that is
    /// `None`.
    pub(crate) fn begins_at(&mut self, address: &str, turn: Option<usize>) {
        self.leader = turn.is_none().then(|| address.to_owned());
        self.turn = turn.unwrap_or(self.turn);
    }

    pub(crate) fn address(&self) -> String {
        self.leader.as_deref().unwrap_or_else(|| self.client.address_of(self.turn)).to_owned()
    }

    /// Records that the node at `address` responded successfully, so that later calls try it first.
    pub(crate) fn succeeded(&self, address: &str, leader_only: bool) {
        self.client.connections().heard(address);
        if let Some(group) = self.group.filter(|_| leader_only) {
            self.client.leaders().remember(group, address);
        }
        if self.leader.is_none() {
            self.client.begin_at(self.turn);
        }
    }

    /// Resets the backoffs and the failure history, after a pipeline has made progress.
    pub(crate) fn came_further(&mut self) {
        self.backoff.reset();
        self.leader_backoff.reset();
        self.redirections = 0;
        self.unfit = 0;
        self.leaderless = false;
        self.leader_unreached = None;
        self.token_refused = false;
    }

    /// Returns the error to report if the deadline expires after `last`. A missing or unreachable leader is
    /// more informative than the last node's error, and equally proves that nothing was proposed.
    pub(crate) fn out_of_time(&self, last: ClientError) -> ClientError {
        match (self.group, last.reason.as_str()) {
            (Some(group), reason::NOT_LEADER | reason::UNREACHABLE) if self.leaderless => {
                ClientError::no_leader(group, last)
            }
            (Some(_), reason::NOT_LEADER) => self.leader_unreached.clone().unwrap_or(last),
            _ => last,
        }
    }

    /// Returns the more informative of two consecutive errors. A timeout or an unreachable node does not hide
    /// an earlier `NO_QUORUM`. Any other earlier error may come from a node that only redirected the call, or
    /// was skipped.
    pub(crate) fn more_telling(&self, before: Option<ClientError>, error: ClientError) -> ClientError {
        let is_silence = matches!(error.reason.as_str(), reason::DEADLINE_EXCEEDED | reason::UNREACHABLE);
        let no_majority = |before: &ClientError| self.out_of_time(before.clone()).reason == reason::NO_QUORUM;
        before.filter(|before| is_silence && no_majority(before)).unwrap_or(error)
    }

    /// Returns the final error of a failed call. If the response to an earlier attempt was lost, the outcome
    /// is unknown even though the last attempt had no effect.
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
                        Next::Retry(self.backoff.next_delay())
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
                // Ignore a leader hint that is malformed or names the responding node itself, which would
                // cause a loop.
                match leader.and_then(|leader| normal(leader).ok()).filter(|leader| leader != address) {
                    Some(leader) => self.redirect(leader),
                    None => {
                        self.elsewhere(address);
                        Next::Retry(self.leader_backoff.next_delay())
                    }
                }
            }
            reason::SESSION_WINDOW_FULL if self.repeat == Repeat::Deduplicated && !self.may_be_done => {
                self.window_refusals += 1;
                if self.window_refusals < WINDOW_REFUSALS_MAX {
                    Next::Retry(self.backoff.next_delay().max(error.retry_after()))
                } else {
                    Next::GiveUp(error)
                }
            }
            // The node is the right one but is busy, so retry there after a delay.
            reason::OVERLOADED | reason::SESSION_WINDOW_FULL => {
                Next::Retry(self.backoff.next_delay().max(error.retry_after()))
            }
            reason::RANGE_MOVING => Next::Retry(self.moving_backoff.next_delay().max(error.retry_after())),
            reason::TOKEN_INVALID if !mem::replace(&mut self.token_refused, true) => {
                Next::Retry(Duration::ZERO)
            }
            reason if NOT_READY.contains(&reason) => {
                self.elsewhere(address);
                Next::Retry(self.backoff.next_delay())
            }
            reason if UNFIT.contains(&reason) => {
                self.elsewhere(address);
                self.unfit += 1;
                if self.unfit < self.client.addresses().len() {
                    Next::Retry(self.backoff.next_delay())
                } else {
                    Next::GiveUp(error)
                }
            }
            reason::OUTCOME_UNKNOWN if self.repeat != Repeat::Once => {
                self.may_be_done = true;
                self.elsewhere(address);
                Next::Retry(self.backoff.next_delay())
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
        Next::Retry(self.leader_backoff.next_delay())
    }

    fn elsewhere(&mut self, address: &str) {
        if let Some(group) = self.group {
            self.client.leaders().forget(group, address);
        }
        // The failure of a presumed leader is no reason to skip the current address, unless they are the same
        // node.
        if self.leader.take().is_none() || self.client.address_of(self.turn) == address {
            self.turn = self.turn.wrapping_add(1);
        }
        self.redirections = 0;
    }

    /// Retries immediately while untried nodes remain, and backs off after each full round.
    fn once_all_were_asked(&mut self) -> Next {
        self.unfit += 1;
        if self.unfit < self.client.addresses().len() {
            return Next::Retry(Duration::ZERO);
        }
        self.unfit = 0;
        // Some nodes redirect to a leader that is unreachable, so an election is probably in progress.
        let backoff =
            if mem::take(&mut self.was_redirected) { &mut self.leader_backoff } else { &mut self.backoff };
        Next::Retry(backoff.next_delay())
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
        assert!(!ended(reason::NO_QUORUM, 4_900), "the node failed immediately, so another node may succeed");
        assert!(!ended(reason::NOT_LEADER, 550), "a leader may just have been elected");
    }
}
