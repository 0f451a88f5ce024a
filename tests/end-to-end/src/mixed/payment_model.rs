//! Decides which requests the payment provider may receive, and which outcomes the plugin may record.
//!
//! A gateway can send a call any time after it has received it, so the time of a request proves nothing. Two facts do:
//!
//! - A gateway that started after a call was finished, dropped or held cannot have received it earlier.
//! - No gateway can have received a call that was created in a held outbox, or dropped before any gateway ran.

use super::PaymentRequest;
use quorate_types::{CALL_KEY_HEADER, derive_call_key};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

pub(super) const TENANT: &str = "shop";
/// A deposed leader may start calls for about half a second, so only a gateway that starts this much later counts.
pub(super) const DEPOSED_LEADER_MARGIN: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct Payout {
    /// Whether the outbox has been held ever since the payout was created.
    is_held: bool,
    /// Whether its call was dropped before any gateway could receive it.
    is_dropped: bool,
    may_be_dropped: bool,
    /// The outcome that the plugin has recorded, and when it was first read.
    outcome: Option<(String, Instant)>,
    /// The number of restores that may have undone it.
    restores: usize,
    /// One for each payment.
    receipts: BTreeSet<String>,
    requests: usize,
}

#[derive(Debug, Default)]
pub(super) struct PaymentModel {
    /// By ID.
    payouts: Vec<Payout>,
    /// By the gateway's number.
    gateway_starts: Vec<Instant>,
    held_since: Option<Instant>,
}

/// Returns the idempotency key that the plugin sets. Every third payout relies on the key of its message instead.
pub(super) fn own_key(id: usize) -> Option<String> {
    (!id.is_multiple_of(3)).then(|| format!("payout-{id}"))
}

impl PaymentModel {
    pub(super) fn next_id(&self) -> usize {
        self.payouts.len()
    }

    /// Returns the ID of a payout that is about to be submitted.
    pub(super) fn add_payout(&mut self) -> usize {
        self.payouts.push(Payout { is_held: self.held_since.is_some(), ..Payout::default() });
        self.payouts.len() - 1
    }

    /// Returns the number of a gateway that is about to start.
    pub(super) fn add_gateway(&mut self, now: Instant) -> usize {
        self.gateway_starts.push(now);
        self.gateway_starts.len() - 1
    }

    pub(super) fn after_hold(&mut self, now: Instant) {
        self.held_since = Some(now);
    }

    pub(super) fn before_release(&mut self) {
        self.held_since = None;
        self.payouts.iter_mut().for_each(|payout| payout.is_held = false);
    }

    /// The calls of `unsent` were in the outbox, and no gateway has had a chance to receive them.
    pub(super) fn after_drop(&mut self, unsent: &[usize]) {
        self.payouts.iter_mut().for_each(|payout| payout.may_be_dropped |= payout.outcome.is_none());
        unsent.iter().for_each(|id| self.payouts[*id].is_dropped = true);
    }

    /// The payouts below `first_id` had their outcomes at the restored point, so their calls stay forbidden.
    pub(super) fn after_restore(&mut self, first_id: usize) {
        for payout in &mut self.payouts[first_id..] {
            payout.outcome = None;
            payout.restores += 1;
        }
    }

    pub(super) fn requests(&self, id: usize) -> usize {
        self.payouts[id].requests
    }

    pub(super) fn first_unfinished(&self) -> Option<usize> {
        self.payouts.iter().position(|payout| payout.outcome.is_none())
    }

    pub(super) fn check_request(&mut self, request: &PaymentRequest) {
        let (started_at, payout) = (self.gateway_starts[request.gateway], &mut self.payouts[request.id]);
        let precedes_gateway = |time: Instant| time + DEPOSED_LEADER_MARGIN <= started_at;
        for (state, is_in_state) in [
            ("dropped", payout.is_dropped),
            ("finished", payout.outcome.as_ref().is_some_and(|(_, time)| precedes_gateway(*time))),
            ("held", payout.is_held || self.held_since.is_some_and(precedes_gateway)),
        ] {
            assert!(!is_in_state, "a {state} call was made: {request:?}, {payout:?}");
        }
        payout.requests += 1;
        payout.receipts.insert(request.receipt.clone());
        let key = own_key(request.id);
        let payments_max = if key.is_some() { 1 } else { 1 + payout.restores };
        assert!(payout.receipts.len() <= payments_max, "a payment was repeated: {request:?}, {payout:?}");
        if let Some(key) = key {
            assert_eq!(derive_call_key(TENANT, [(CALL_KEY_HEADER, &*key)]), Ok(Some(request.key.clone())));
        }
        let owners = self.payouts.iter().filter(|payout| payout.receipts.contains(&request.receipt));
        assert_eq!(owners.count(), 1, "payouts share a key, so one was not paid: {request:?}");
    }

    /// Checks a payout's state in the plugin, which is `None` if it is missing. Check all requests first.
    pub(super) fn check_state(&mut self, id: usize, state: Option<&str>, now: Instant) {
        let payout = &mut self.payouts[id];
        if let Some((outcome, _)) = &payout.outcome {
            assert_eq!(state, Some(outcome.as_str()), "the outcome of payout {id} has changed");
        } else if let Some(state) = state.filter(|state| *state != "pending") {
            let is_right =
                if state == "unknown" { payout.may_be_dropped } else { payout.receipts.contains(state) };
            assert!(is_right, "payout {id} has the outcome {state}: {payout:?}");
            payout.outcome = Some((state.to_owned(), now));
        }
    }
}
