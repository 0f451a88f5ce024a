//! A single client session, and its cached replies.

use crate::{
    ports::{Outcome, Trap, TrapKind},
    range::RangeGate,
};
use bytes::Bytes;
use quorate_types::{Caller, Position, RangeRefusal};
use std::collections::BTreeMap;

/// The bytes that a cached reply is charged in addition to its content.
const REPLY_OVERHEAD_BYTES: u64 = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Session {
    pub(super) timeout_ms: u64,
    /// The log time of the session's last use.
    pub(super) last_used_ms: u64,
    /// The client has acknowledged the replies of all commands below this sequence number. It is at least 1,
    /// the first sequence number.
    pub(super) answered_below: u64,
    /// The cached replies, keyed by sequence number.
    pub(super) replies: BTreeMap<u64, CachedReply>,
    pub(super) reply_bytes: u64,
}

/// A command's outcome, cached so that a retry gets the same result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CachedReply {
    /// The position at which the command was applied.
    pub(crate) position: Position,
    /// A checksum of the command's bytes, which detects a reused sequence number.
    pub(crate) fingerprint: u32,
    pub(crate) outcome: CachedOutcome,
    /// The tenant and name of the only caller that may receive the outcome again.
    pub(crate) owner: Option<String>,
}

/// The cached form of an outcome. A trap's message is omitted, because it may differ between replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CachedOutcome {
    Reply(Bytes),
    Rejection(Bytes),
    Trapped(TrapKind),
    /// The command was refused because this key range does not serve its routing key. The refusal is cached
    /// because the client may have sent the command to another range since, so this range must never apply
    /// it.
    WrongRange,
}

impl Session {
    pub(super) fn new(timeout_ms: u64, last_used_ms: u64) -> Self {
        Self { timeout_ms, last_used_ms, answered_below: 1, replies: BTreeMap::new(), reply_bytes: 0 }
    }

    /// Returns the log time at which the session expires, unless it is used before then.
    pub(super) fn expires_at_ms(&self) -> u64 {
        self.last_used_ms.saturating_add(self.timeout_ms).saturating_add(1)
    }

    pub(super) fn touch(&mut self, time_ms: u64) {
        self.last_used_ms = self.last_used_ms.max(time_ms);
    }

    /// Records that the client has received all replies with a sequence number less than `below`, and drops
    /// them. Returns the dropped sequence numbers.
    pub(super) fn acknowledge(&mut self, below: u64) -> Vec<u64> {
        self.answered_below = self.answered_below.max(below);
        let rest = self.replies.split_off(&self.answered_below);
        let acknowledged = std::mem::replace(&mut self.replies, rest);
        let bytes = acknowledged.values().map(CachedReply::bytes).sum();
        self.reply_bytes = self.reply_bytes.saturating_sub(bytes);
        acknowledged.into_keys().collect()
    }

    /// Caches a reply. Returns false if the sequence number already had one.
    pub(super) fn cache_reply(&mut self, sequence: u64, cached: CachedReply) -> bool {
        self.reply_bytes = self.reply_bytes.saturating_add(cached.bytes());
        self.replies.insert(sequence, cached).is_none()
    }
}

/// A token can have the same name as a user, but none contains a control character.
fn owner_name(caller: &Caller) -> String {
    if caller.is_user() { format!("{caller}\0") } else { caller.to_string() }
}

impl CachedReply {
    /// Returns the cached form of an outcome, or `None` if it is not cached because the command had no effect
    /// and may be retried.
    pub(crate) fn from_outcome(position: Position, fingerprint: u32, outcome: &Outcome) -> Option<Self> {
        let outcome = match outcome {
            // Copy the bytes, because the plugin's reply may be a slice of a larger buffer.
            Outcome::Reply(bytes) => CachedOutcome::Reply(Bytes::copy_from_slice(bytes)),
            Outcome::Rejection(bytes) => CachedOutcome::Rejection(Bytes::copy_from_slice(bytes)),
            Outcome::Range(RangeRefusal::WrongRange(_)) => CachedOutcome::WrongRange,
            Outcome::Trapped(Trap { kind: TrapKind::EntryFull, .. })
            | Outcome::Range(_)
            | Outcome::Frozen
            | Outcome::Full
            | Outcome::Session(_)
            | Outcome::Retention(_)
            | Outcome::Message(_) => return None,
            Outcome::Trapped(trap) => CachedOutcome::Trapped(trap.kind),
        };
        Some(Self { position, fingerprint, outcome, owner: None })
    }

    /// Makes the cached outcome available only to `owner`. The caller's role is not recorded, so that a retry
    /// still succeeds after the role has changed.
    pub(crate) fn owned_by(self, owner: Option<&Caller>) -> Self {
        Self { owner: owner.map(owner_name), ..self }
    }

    pub(crate) fn is_visible_to(&self, caller: Option<&Caller>) -> bool {
        self.owner.is_none() || self.owner == caller.map(owner_name)
    }

    pub(crate) fn outcome(self, gate: &RangeGate) -> Outcome {
        match self.outcome {
            CachedOutcome::WrongRange => Outcome::Range(gate.wrong_range()),
            CachedOutcome::Reply(bytes) => Outcome::Reply(bytes),
            CachedOutcome::Rejection(bytes) => Outcome::Rejection(bytes),
            CachedOutcome::Trapped(kind) => {
                let message = "the command trapped on an earlier attempt; the original message is not stored"
                    .to_owned();
                Outcome::Trapped(Trap { kind, message })
            }
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        let bytes = match &self.outcome {
            CachedOutcome::Reply(bytes) | CachedOutcome::Rejection(bytes) => bytes.len(),
            CachedOutcome::Trapped(_) | CachedOutcome::WrongRange => 0,
        };
        let bytes = bytes + self.owner.as_ref().map_or(0, String::len);
        u64::try_from(bytes).unwrap_or(u64::MAX).saturating_add(REPLY_OVERHEAD_BYTES)
    }
}
