//! Chooses the node for each attempt of a call, and decides whether and when to retry after a failure.

use crate::{Client, ClientError, attempt_error::AttemptError, connections::normalize_address, reason};
use quorate_types::Backoff;
use std::{mem, time::Duration};

/// Whether, and how, a call may be retried after a lost response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetryPolicy {
    /// The call is read-only, so it may be sent to several nodes concurrently.
    Read,
    /// Executing the call twice is harmless.
    Idempotent,
    /// Like `Idempotent`, but the call is normally fast, so a slow first attempt is abandoned.
    FastIdempotent,
    /// A command sent through a `GroupHandle`, which the group deduplicates by its session sequence number or
    /// idempotency key. A slow first attempt is abandoned.
    Deduplicated,
    /// The call must not be executed twice, so it is not retried after a lost response.
    AtMostOnce,
    /// A command of an explicit `Session`. The group applies it once, however often it is sent.
    InSession {
        /// Whether an earlier call may already have applied the command.
        may_be_applied: bool,
    },
}

/// The action to take after a failed attempt.
#[derive(Debug)]
pub(crate) enum RetryDecision {
    /// Retry after this delay.
    Retry(Duration),
    /// Fail the call with this error.
    Fail(ClientError),
}

/// Error reasons after which another node, or the same node later, may succeed.
pub(crate) const NOT_READY_REASONS: [&str; 6] = [
    reason::RIGHTS_OUTDATED,
    reason::GROUP_NOT_READY,
    reason::NOT_FOUNDED,
    reason::NO_QUORUM,
    reason::SHUTTING_DOWN,
    reason::STORAGE_STALLED,
];

/// Error reasons that indicate a broken or excluded node. Another node may succeed, but a short wait does not
/// help.
pub(crate) const NODE_FAULT_REASONS: [&str; 7] = [
    reason::REPLICA_FAILED,
    reason::QUERY_FAILED,
    reason::STORAGE_FAILED,
    reason::STORAGE_FULL,
    reason::FOLDER_LOST,
    reason::FOLDER_RUNS_TWICE,
    reason::NODE_REMOVED,
];

/// The maximum number of consecutive leader redirects that a call follows without a backoff.
const REDIRECTS_MAX: u32 = 3;

/// After this many `SESSION_WINDOW_FULL` errors, a `GroupHandle` command gives up its session sequence number
/// and takes a new one. While the old number is pending, it may keep the group from discarding the stored
/// replies of later commands.
const WINDOW_REFUSALS_MAX: u32 = 3;

/// Returns the backoff for a key that is moving between ranges of a sharded group. A move takes only three
/// Raft commits, so the usual retry delays would multiply the time for which the key is unavailable.
pub(crate) fn moving_backoff() -> Backoff {
    const SHORTEST: Duration = Duration::from_millis(10);
    const LONGEST: Duration = Duration::from_millis(40);
    Backoff::new(SHORTEST, LONGEST)
}

/// A node counts as having used up an attempt's time waiting for a quorum if at most
/// `timeout / TIME_RESERVE_DIVISOR` remains. Nodes reserve a tenth of the timeout for sending the response.
/// This fraction is twice that, because they may give up slightly earlier.
const TIME_RESERVE_DIVISOR: u32 = 5;

/// Returns whether a node used up the attempt's time waiting for a quorum. The remaining time was reserved
/// for its response: another attempt would hardly succeed, and if it timed out, the command's outcome would
/// be unknown.
pub(crate) fn quorum_wait_timed_out(
    error: &ClientError,
    attempt_time: Duration,
    time_left: Duration,
) -> bool {
    matches!(error.reason.as_str(), reason::NO_QUORUM | reason::RIGHTS_OUTDATED)
        && time_left <= attempt_time / TIME_RESERVE_DIVISOR
}

/// The retry state of one call: the node to try next, the backoffs, and what earlier attempts revealed.
pub(crate) struct Route<'a> {
    client: &'a Client,
    group: Option<&'a str>,
    retry_policy: RetryPolicy,
    backoff: Backoff,
    /// The backoff that applies while the group has no leader.
    leader_backoff: Backoff,
    moving_backoff: Backoff,
    /// The address of the presumed leader, from the cache or a redirect.
    leader: Option<String>,
    /// The index of the address to try if no leader is known.
    address_index: usize,
    redirects: u32,
    /// Whether a node has redirected the call to a leader during the current pass through all node addresses.
    was_redirected: bool,
    /// The number of nodes that were unreachable, or failed with a node-local fault, during the current pass
    /// through all node addresses.
    failed_nodes: usize,
    /// Whether a node reported that there is no leader, and no node has named a leader since.
    is_leaderless: bool,
    /// The error from the last failure to reach the presumed leader.
    leader_unreachable_error: Option<ClientError>,
    /// Whether a response was lost, so that the request may have been applied.
    may_be_applied: bool,
    /// Whether the client's token was refused. The call retries once, because the token may have been
    /// replaced meanwhile.
    token_refused: bool,
    window_refusals: u32,
}

impl<'a> Route<'a> {
    pub(crate) fn new(client: &'a Client, group: Option<&'a str>, retry_policy: RetryPolicy) -> Self {
        let config = client.config();
        Self {
            client,
            group,
            retry_policy,
            backoff: Backoff::new(config.backoff_min, config.backoff_max),
            leader_backoff: Backoff::new(config.backoff_min, config.leader_wait_max),
            moving_backoff: moving_backoff(),
            leader: group.and_then(|group| client.leaders().get(group)),
            address_index: client.start_index(),
            redirects: 0,
            was_redirected: false,
            failed_nodes: 0,
            is_leaderless: false,
            leader_unreachable_error: None,
            may_be_applied: matches!(retry_policy, RetryPolicy::InSession { may_be_applied: true }),
            token_refused: false,
            window_refusals: 0,
        }
    }

    /// Returns the routes for hedged attempts of a call: one that starts at each node except `first`.
    pub(crate) fn for_hedging(
        client: &'a Client,
        group: Option<&'a str>,
        retry_policy: RetryPolicy,
        first: &str,
    ) -> Vec<Self> {
        let start = client.start_index();
        (start..start.saturating_add(client.addresses().len()))
            .map(|address_index| Self {
                leader: None,
                address_index,
                ..Self::new(client, group, retry_policy)
            })
            .filter(|route| route.address() != first)
            .collect()
    }

    /// Aligns the route with a first attempt that was already sent, although the caches may have changed
    /// since. That attempt went to `address`, which is at `address_index`, or is the leader if that is
    /// `None`.
    pub(crate) fn set_first_target(&mut self, address: &str, address_index: Option<usize>) {
        self.leader = address_index.is_none().then(|| address.to_owned());
        self.address_index = address_index.unwrap_or(self.address_index);
    }

    pub(crate) fn address(&self) -> String {
        self.leader.as_deref().unwrap_or_else(|| self.client.address_at(self.address_index)).to_owned()
    }

    /// Records that the node at `address` responded successfully, so that later calls try it first.
    pub(crate) fn on_success(&self, address: &str, leader_only: bool) {
        self.client.connections().record_contact(address);
        if let Some(group) = self.group.filter(|_| leader_only) {
            self.client.leaders().insert(group, address);
        }
        if self.leader.is_none() {
            self.client.set_start_index(self.address_index);
        }
    }

    /// Resets the backoffs and the failure history, after a pipeline has made progress.
    pub(crate) fn on_progress(&mut self) {
        self.backoff.reset();
        self.leader_backoff.reset();
        self.redirects = 0;
        self.failed_nodes = 0;
        self.is_leaderless = false;
        self.leader_unreachable_error = None;
        self.token_refused = false;
    }

    /// Returns the error to report if the deadline expires after `last`. A missing or unreachable leader is
    /// more informative than the last node's error, and equally proves that nothing was proposed.
    pub(crate) fn deadline_error(&self, last: ClientError) -> ClientError {
        match (self.group, last.reason.as_str()) {
            (Some(group), reason::NOT_LEADER | reason::UNREACHABLE) if self.is_leaderless => {
                ClientError::no_leader(group, last)
            }
            (Some(_), reason::NOT_LEADER) => self.leader_unreachable_error.clone().unwrap_or(last),
            _ => last,
        }
    }

    /// Returns the error to report out of two consecutive ones: the later error, unless it is a timeout or an
    /// unreachable node and the earlier one is `NO_QUORUM`. Other earlier errors are not kept, because they
    /// may come from a node that only redirected the call, or was skipped.
    pub(crate) fn more_informative_error(
        &self,
        previous: Option<ClientError>,
        error: ClientError,
    ) -> ClientError {
        let is_unresponsive =
            matches!(error.reason.as_str(), reason::DEADLINE_EXCEEDED | reason::UNREACHABLE);
        let is_no_quorum =
            |previous: &ClientError| self.deadline_error(previous.clone()).reason == reason::NO_QUORUM;
        previous.filter(|previous| is_unresponsive && is_no_quorum(previous)).unwrap_or(error)
    }

    /// Returns the final error of a failed call. If the response to an earlier attempt was lost, the outcome
    /// is unknown even though the last attempt had no effect.
    pub(crate) fn final_error(&self, error: ClientError) -> ClientError {
        match self.retry_policy {
            RetryPolicy::InSession { .. } | RetryPolicy::Deduplicated
                if self.may_be_applied && !error.outcome_unknown() =>
            {
                ClientError::unresolved(&error)
            }
            _ => error,
        }
    }

    pub(crate) fn on_failure(&mut self, address: &str, failed: AttemptError) -> RetryDecision {
        match failed {
            AttemptError::Unsent(error) => {
                if self.leader.is_some() {
                    self.leader_unreachable_error = Some(error);
                }
                self.skip_node(address);
                self.retry_or_back_off()
            }
            AttemptError::Lost(error) => {
                self.skip_node(address);
                match self.retry_policy {
                    RetryPolicy::AtMostOnce => {
                        self.client.set_start_index(self.address_index);
                        RetryDecision::Fail(ClientError::response_lost(&error.message))
                    }
                    RetryPolicy::Read
                    | RetryPolicy::Idempotent
                    | RetryPolicy::FastIdempotent
                    | RetryPolicy::Deduplicated
                    | RetryPolicy::InSession { .. } => {
                        self.may_be_applied = true;
                        RetryDecision::Retry(self.backoff.next_delay())
                    }
                }
            }
            AttemptError::Reported(error) => self.on_node_error(address, error),
        }
    }

    fn on_node_error(&mut self, address: &str, error: ClientError) -> RetryDecision {
        match error.reason.as_str() {
            reason::NOT_LEADER => {
                let leader = error.metadata.get(reason::metadata::LEADER_ADDRESS);
                self.is_leaderless = leader.is_none();
                // Ignore a leader hint that is malformed or names the responding node itself, which would
                // cause a loop.
                match leader
                    .and_then(|leader| normalize_address(leader).ok())
                    .filter(|leader| leader != address)
                {
                    Some(leader) => self.redirect(leader),
                    None => {
                        self.skip_node(address);
                        RetryDecision::Retry(self.leader_backoff.next_delay())
                    }
                }
            }
            reason::SESSION_WINDOW_FULL
                if self.retry_policy == RetryPolicy::Deduplicated && !self.may_be_applied =>
            {
                self.window_refusals += 1;
                if self.window_refusals < WINDOW_REFUSALS_MAX {
                    RetryDecision::Retry(self.backoff.next_delay().max(error.retry_after()))
                } else {
                    RetryDecision::Fail(error)
                }
            }
            // The node is the right one but is busy, so retry there after a delay.
            reason::OVERLOADED | reason::SESSION_WINDOW_FULL => {
                RetryDecision::Retry(self.backoff.next_delay().max(error.retry_after()))
            }
            reason::QUOTA_EXCEEDED if error.is_user_rate_limit() => {
                RetryDecision::Retry(self.backoff.next_delay().max(error.retry_after()))
            }
            reason::RANGE_MOVING => {
                RetryDecision::Retry(self.moving_backoff.next_delay().max(error.retry_after()))
            }
            reason::TOKEN_INVALID if !mem::replace(&mut self.token_refused, true) => {
                RetryDecision::Retry(Duration::ZERO)
            }
            reason if NOT_READY_REASONS.contains(&reason) => {
                self.skip_node(address);
                RetryDecision::Retry(self.backoff.next_delay())
            }
            reason if NODE_FAULT_REASONS.contains(&reason) => {
                self.skip_node(address);
                self.failed_nodes += 1;
                if self.failed_nodes < self.client.addresses().len() {
                    RetryDecision::Retry(self.backoff.next_delay())
                } else {
                    RetryDecision::Fail(error)
                }
            }
            reason::OUTCOME_UNKNOWN if self.retry_policy != RetryPolicy::AtMostOnce => {
                self.may_be_applied = true;
                self.skip_node(address);
                RetryDecision::Retry(self.backoff.next_delay())
            }
            _ => RetryDecision::Fail(error),
        }
    }

    fn redirect(&mut self, leader: String) -> RetryDecision {
        if let Some(group) = self.group {
            self.client.leaders().insert(group, &leader);
        }
        self.leader = Some(leader);
        self.was_redirected = true;
        self.redirects += 1;
        if self.redirects <= REDIRECTS_MAX {
            return RetryDecision::Retry(Duration::ZERO);
        }
        self.redirects = 0;
        RetryDecision::Retry(self.leader_backoff.next_delay())
    }

    fn skip_node(&mut self, address: &str) {
        if let Some(group) = self.group {
            self.client.leaders().invalidate(group, address);
        }
        // Advance to the next configured address, unless the failed node was a presumed leader at a different
        // address, in which case the current one is still untried.
        if self.leader.take().is_none() || self.client.address_at(self.address_index) == address {
            self.address_index = self.address_index.wrapping_add(1);
        }
        self.redirects = 0;
    }

    /// Retries immediately while untried nodes remain, and backs off after each full round.
    fn retry_or_back_off(&mut self) -> RetryDecision {
        self.failed_nodes += 1;
        if self.failed_nodes < self.client.addresses().len() {
            return RetryDecision::Retry(Duration::ZERO);
        }
        self.failed_nodes = 0;
        // Some nodes redirect to a leader that is unreachable, so an election is probably in progress.
        let backoff =
            if mem::take(&mut self.was_redirected) { &mut self.leader_backoff } else { &mut self.backoff };
        RetryDecision::Retry(backoff.next_delay())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_quorum_error_near_end_of_attempt_timeout_is_not_retried() {
        let error_with =
            |reason: &str| ClientError { reason: reason.to_owned(), ..ClientError::unexpected("") };
        let timed_out = |reason, left_ms| {
            quorum_wait_timed_out(&error_with(reason), Duration::from_secs(5), Duration::from_millis(left_ms))
        };
        assert!(timed_out(reason::NO_QUORUM, 550));
        assert!(
            !timed_out(reason::NO_QUORUM, 4_900),
            "the node failed immediately, so another node may succeed"
        );
        assert!(!timed_out(reason::NOT_LEADER, 550), "a leader may just have been elected");
    }
}
