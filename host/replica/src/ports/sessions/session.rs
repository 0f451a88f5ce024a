use crate::{
    ports::{Outcome, Trap, TrapKind},
    range::RangeGate,
};
use bytes::Bytes;
use quorate_types::{Caller, Position, RangeRefusal};
use std::collections::BTreeMap;

/// What an answer that is kept costs beside its bytes.
const KEPT_FRAME_BYTES: u64 = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Session {
    pub(super) timeout_ms: u64,
    /// When it was last used, by the log.
    pub(super) used_ms: u64,
    /// The client has the answers of the commands before this one. At least 1, which is the first.
    pub(super) answered_below: u64,
    /// The answers that are kept, by sequence.
    pub(super) replies: BTreeMap<u64, Kept>,
    pub(super) reply_bytes: u64,
}

/// An answer that is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Kept {
    /// Where the command was applied.
    pub(crate) position: Position,
    /// A number for the command's bytes.
    pub(crate) fingerprint: u32,
    pub(crate) outcome: KeptOutcome,
    /// The tenant and name of the only caller that may receive the outcome again.
    pub(crate) owner: Option<String>,
}

/// What the machine made of a command. The words of a trap are not kept: they need not be the same on every
/// replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeptOutcome {
    Reply(Bytes),
    Rejection(Bytes),
    Trapped(TrapKind),
    /// The client may have sent the command to another range since, so this range must never apply it.
    WrongRange,
}

impl Session {
    pub(super) fn new(timeout_ms: u64, used_ms: u64) -> Self {
        Self { timeout_ms, used_ms, answered_below: 1, replies: BTreeMap::new(), reply_bytes: 0 }
    }

    /// When the session is over, unless it is used before.
    pub(super) fn ends_ms(&self) -> u64 {
        self.used_ms.saturating_add(self.timeout_ms).saturating_add(1)
    }

    pub(super) fn touch(&mut self, time_ms: u64) {
        self.used_ms = self.used_ms.max(time_ms);
    }

    /// The client has these answers. Gives the sequences of those that were kept until now.
    pub(super) fn answered(&mut self, below: u64) -> Vec<u64> {
        self.answered_below = self.answered_below.max(below);
        let rest = self.replies.split_off(&self.answered_below);
        let forgotten = std::mem::replace(&mut self.replies, rest);
        let bytes = forgotten.values().map(Kept::bytes).sum();
        self.reply_bytes = self.reply_bytes.saturating_sub(bytes);
        forgotten.into_keys().collect()
    }

    /// Keeps an answer. Whether it is the first one of its command.
    pub(super) fn keep(&mut self, sequence: u64, kept: Kept) -> bool {
        self.reply_bytes = self.reply_bytes.saturating_add(kept.bytes());
        self.replies.insert(sequence, kept).is_none()
    }
}

impl Kept {
    /// What is to be kept of an outcome; none when the machine was not asked, or in vain.
    pub(crate) fn of(position: Position, fingerprint: u32, outcome: &Outcome) -> Option<Self> {
        let outcome = match outcome {
            // A copy: what the machine gave may be a part of something larger.
            Outcome::Reply(bytes) => KeptOutcome::Reply(Bytes::copy_from_slice(bytes)),
            Outcome::Rejection(bytes) => KeptOutcome::Rejection(Bytes::copy_from_slice(bytes)),
            Outcome::Range(RangeRefusal::WrongRange(_)) => KeptOutcome::WrongRange,
            Outcome::Trapped(Trap { kind: TrapKind::EntryFull, .. })
            | Outcome::Range(_)
            | Outcome::Frozen
            | Outcome::Full
            | Outcome::Session(_)
            | Outcome::Retention(_) => return None,
            Outcome::Trapped(trap) => KeptOutcome::Trapped(trap.kind),
        };
        Some(Self { position, fingerprint, outcome, owner: None })
    }

    /// Restricts the outcome to a caller. The role is left out, so that a retry survives a change of role.
    pub(crate) fn owned_by(self, owner: Option<&Caller>) -> Self {
        Self { owner: owner.map(Caller::to_string), ..self }
    }

    pub(crate) fn is_visible_to(&self, caller: Option<&Caller>) -> bool {
        self.owner.is_none() || self.owner == caller.map(Caller::to_string)
    }

    pub(crate) fn outcome(self, gate: &RangeGate) -> Outcome {
        match self.outcome {
            KeptOutcome::WrongRange => Outcome::Range(gate.wrong_range()),
            KeptOutcome::Reply(bytes) => Outcome::Reply(bytes),
            KeptOutcome::Rejection(bytes) => Outcome::Rejection(bytes),
            KeptOutcome::Trapped(kind) => {
                let message = "the command trapped on an earlier attempt; the original message is not stored"
                    .to_owned();
                Outcome::Trapped(Trap { kind, message })
            }
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        let bytes = match &self.outcome {
            KeptOutcome::Reply(bytes) | KeptOutcome::Rejection(bytes) => bytes.len(),
            KeptOutcome::Trapped(_) | KeptOutcome::WrongRange => 0,
        };
        let bytes = bytes + self.owner.as_ref().map_or(0, String::len);
        u64::try_from(bytes).unwrap_or(u64::MAX).saturating_add(KEPT_FRAME_BYTES)
    }
}
