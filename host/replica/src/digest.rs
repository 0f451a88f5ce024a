//! Computes the rolling state digest, and the digest that verifies a memory machine's replay.

use crate::hasher::Hasher;
use crate::{
    ports::{Call, Outcome, StateDigest, StoreChanges, TrapKind},
    tables::{OpenedSession, SessionAnswer, TableRows, Tables},
};
use prost::Message;
use quorate_proto::log::v1 as wire;
use quorate_types::{ExecutionVersion, Position, RangeRefusal, RangeState, Verdict};

/// Hashes one entry's contribution to the rolling digest: its index, the outcome of each command, and the
/// changes to the store.
///
/// Trap messages, log lines and fuel are excluded, because they are informational and not replicated.
#[derive(Clone)]
pub(crate) struct EntryDigest(Hasher);

/// Domain separation tags, which keep different sequences of items from hashing to the same bytes.
mod tag {
    pub(super) const REPLY: u8 = 1;
    pub(super) const REJECTION: u8 = 2;
    pub(super) const TRAP: u8 = 3;
    pub(super) const REMOVED_RANGE: u8 = 4;
    pub(super) const REMOVED_KEY: u8 = 5;
    pub(super) const SET_KEY: u8 = 6;
    pub(super) const CHECKPOINT: u8 = 7;
    pub(super) const CONFIGURATION: u8 = 8;
    pub(super) const EVENT: u8 = 9;
    pub(super) const TIMER_SET: u8 = 10;
    pub(super) const TIMER_CANCELLED: u8 = 11;
    pub(super) const FROZEN: u8 = 12;
    pub(super) const ORDER: u8 = 13;
    pub(super) const ACTIVATION: u8 = 14;
    pub(super) const SESSION_OPENED: u8 = 15;
    pub(super) const SESSION_KEPT_ALIVE: u8 = 16;
    pub(super) const SESSION_CLOSED: u8 = 17;
    pub(super) const SESSION_REFUSED: u8 = 18;
    pub(super) const SESSION_ROW_SET: u8 = 19;
    pub(super) const SESSION_ROW_REMOVED: u8 = 20;
    pub(super) const FULL: u8 = 21;
    pub(super) const ANY_TRAP: u8 = 22;
    pub(super) const SESSION_REPLY_CACHED: u8 = 23;
    pub(super) const RETENTION: u8 = 24;
    pub(super) const RANGE_REFUSAL: u8 = 25;
    pub(super) const RANGE: u8 = 26;
    pub(super) const RELEASED: u8 = 27;
    pub(super) const SLICE_ROW: u8 = 28;
    pub(super) const ON_DISK: u8 = 29;
    pub(super) const RECEIPT: u8 = 30;
    pub(super) const MESSAGE: u8 = 31;
}

impl EntryDigest {
    pub(crate) fn new(previous: StateDigest, index: u64) -> Self {
        let mut hash = Hasher::new();
        hash.update(&previous.0);
        hash.update(&index.to_le_bytes());
        Self(hash)
    }

    pub(crate) fn add_call(&mut self, ordinal: u32, call: &Call, execution: ExecutionVersion) {
        match &call.outcome {
            // If a trap has several causes, the WebAssembly engine chooses which to report, so the trap's
            // kind is not hashed. The exception is `EntryFull`, which the replica itself determines.
            Outcome::Trapped(trap) if !execution.depends_on_engine() && trap.kind != TrapKind::EntryFull => {
                self.0.update(&ordinal.to_le_bytes());
                self.0.update(&[tag::ANY_TRAP]);
            }
            _ => add_call(&mut self.0, ordinal, call),
        }
    }

    pub(crate) fn add_changes(&mut self, changes: &StoreChanges) {
        for range in &changes.removed_ranges {
            add_bytes(&mut self.0, tag::REMOVED_RANGE, &range.start);
            self.0.update(&[u8::from(range.end.is_some())]);
            add_bytes(&mut self.0, tag::REMOVED_RANGE, range.end.as_deref().unwrap_or_default());
        }
        for (key, value) in &changes.keys {
            match value {
                Some(value) => {
                    add_bytes(&mut self.0, tag::SET_KEY, key);
                    add_bytes(&mut self.0, tag::SET_KEY, value);
                }
                None => add_bytes(&mut self.0, tag::REMOVED_KEY, key),
            }
        }
    }

    /// Hashes the entry's changes to the host's tables. `tables` is their state after the entry.
    pub(crate) fn add_tables(&mut self, tables: &Tables, rows: &TableRows, execution: ExecutionVersion) {
        // The rows on disk follow from the log and the outcomes, so their totals suffice to reveal a lost one.
        if tables.is_on_disk() {
            let events = tables.events.as_ref();
            let events = events.map(|events| [events.count(), events.bytes(), events.acknowledged()]);
            self.0.update(&[tag::ON_DISK]);
            for total in [tables.keys.count(), tables.keys.bytes()].iter().chain(events.iter().flatten()) {
                self.0.update(&total.to_le_bytes());
            }
        }
        for (key, value) in rows.iter() {
            match value {
                // Hash only the key. The value, a slice of state that is moving between key ranges, is large
                // and may contain engine-dependent trap kinds. It is already hashed when the source range
                // releases it and when the target adopts it.
                Some(_) if TableRows::is_slice(key) => add_bytes(&mut self.0, tag::SLICE_ROW, key),
                // Hash only the key, because the row may contain an engine-dependent trap kind. The rest of
                // the row follows from the log and the call's outcome.
                Some(_) if !execution.depends_on_engine() && TableRows::is_output(key) => {
                    add_bytes(&mut self.0, tag::SESSION_REPLY_CACHED, key);
                }
                Some(value) => {
                    add_bytes(&mut self.0, tag::SESSION_ROW_SET, key);
                    add_bytes(&mut self.0, tag::SESSION_ROW_SET, value);
                }
                None => add_bytes(&mut self.0, tag::SESSION_ROW_REMOVED, key),
            }
        }
    }

    pub(crate) fn add_checkpoint(&mut self, succeeded: bool) {
        self.0.update(&[tag::CHECKPOINT, u8::from(succeeded)]);
    }

    pub(crate) fn add_configuration(&mut self, encoded: &[u8]) {
        add_bytes(&mut self.0, tag::CONFIGURATION, encoded);
    }

    pub(crate) fn add_order(&mut self, encoded: &[u8]) {
        add_bytes(&mut self.0, tag::ORDER, encoded);
    }

    /// Hashes a key range's bounds and resharding progress after a control entry. Failure messages are left
    /// out, because they depend on the WebAssembly engine.
    pub(crate) fn add_range(&mut self, range: &RangeState) {
        add_bytes(&mut self.0, tag::RANGE, &range.bounds.start);
        add_bytes(&mut self.0, tag::RANGE, range.bounds.end.as_deref().unwrap_or_default());
        let has_adopted = matches!(range.last_verdict, Some((_, Verdict::Adopted)));
        self.0.update(&[range.bounds.end.is_some(), range.outgoing.is_some(), has_adopted].map(u8::from));
        for number in
            [range.generation, range.epoch, range.closed_through, range.progress.slices, range.progress.bytes]
        {
            self.0.update(&number.to_le_bytes());
        }
    }

    /// Adds the state that a plugin gave up for another key range. Only its checksum is hashed, which detects
    /// a divergence far more cheaply than hashing all of it.
    pub(crate) fn add_released(&mut self, state: &[u8]) {
        add_bytes(&mut self.0, tag::RELEASED, &crc32c::crc32c(state).to_le_bytes());
    }

    pub(crate) fn add_activation(&mut self, succeeded: bool) {
        self.0.update(&[tag::ACTIVATION, u8::from(succeeded)]);
    }

    pub(crate) fn finish(self) -> StateDigest {
        self.0.finish()
    }
}

/// A digest of a memory machine's calls since its checkpoint, except for those that trapped. A replay must
/// reproduce it. It includes fuel, because an instance that repeats the same calls consumes the same amount.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReplayDigest(StateDigest);

impl ReplayDigest {
    pub(crate) fn add(&mut self, position: Position, call: &Call) {
        let mut hash = Hasher::new();
        hash.update(&self.0.0);
        hash.update(&position.index.to_le_bytes());
        hash.update(&call.fuel.to_le_bytes());
        add_call(&mut hash, position.ordinal, call);
        self.0 = hash.finish();
    }
}

fn add_call(hash: &mut Hasher, ordinal: u32, call: &Call) {
    hash.update(&ordinal.to_le_bytes());
    match &call.outcome {
        Outcome::Reply(bytes) => add_bytes(hash, tag::REPLY, bytes),
        Outcome::Rejection(bytes) => add_bytes(hash, tag::REJECTION, bytes),
        Outcome::Trapped(trap) => hash.update(&[tag::TRAP, trap.kind.code()]),
        Outcome::Frozen => hash.update(&[tag::FROZEN]),
        Outcome::Full => hash.update(&[tag::FULL]),
        Outcome::Retention(answer) => hash.update(&[tag::RETENTION, answer.code()]),
        Outcome::Range(refusal) => {
            let code = match refusal {
                RangeRefusal::KeyRequired => 1,
                RangeRefusal::WrongRange(_) => 2,
                RangeRefusal::Moving => 3,
                RangeRefusal::Fenced => 4,
            };
            hash.update(&[tag::RANGE_REFUSAL, code]);
        }
        Outcome::Session(answer) => add_session_answer(hash, answer),
        Outcome::Message(receipt) => {
            add_bytes(hash, tag::RECEIPT, &wire::Receipt::from(receipt.clone()).encode_to_vec());
        }
    }
    for message in &call.messages {
        add_bytes(hash, tag::MESSAGE, &message.encode_to_vec());
    }
    for event in &call.events {
        add_bytes(hash, tag::EVENT, event.topic.as_bytes());
        add_bytes(hash, tag::EVENT, &event.payload);
    }
    for (id, change) in &call.timers {
        let (tag, at_ms) = match change {
            Some(at_ms) => (tag::TIMER_SET, *at_ms),
            None => (tag::TIMER_CANCELLED, 0),
        };
        hash.update(&[tag]);
        hash.update(&id.to_le_bytes());
        hash.update(&at_ms.to_le_bytes());
    }
}

fn add_session_answer(hash: &mut Hasher, answer: &SessionAnswer) {
    match answer {
        SessionAnswer::Opened(OpenedSession { session, timeout_ms, commands_max }) => {
            hash.update(&[tag::SESSION_OPENED]);
            for number in [session.term, session.number, *timeout_ms, *commands_max] {
                hash.update(&number.to_le_bytes());
            }
        }
        SessionAnswer::Kept => hash.update(&[tag::SESSION_KEPT_ALIVE]),
        SessionAnswer::Closed => hash.update(&[tag::SESSION_CLOSED]),
        SessionAnswer::Refused(refusal) => hash.update(&[tag::SESSION_REFUSED, refusal.code()]),
    }
}

fn add_bytes(hash: &mut Hasher, tag: u8, bytes: &[u8]) {
    hash.update(&[tag]);
    hash.update(&bytes.len().to_le_bytes());
    hash.update(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ports::{KeyRange, Trap};
    use bytes::Bytes;

    fn digest_of(calls: &[Outcome], changes: &StoreChanges) -> StateDigest {
        let mut digest = EntryDigest::new(StateDigest::default(), 2);
        for (ordinal, outcome) in (0..).zip(calls) {
            digest.add_call(ordinal, &Call::from_outcome(outcome.clone()), ExecutionVersion::V1);
        }
        digest.add_changes(changes);
        digest.finish()
    }

    fn trap(kind: TrapKind, message: &str) -> Outcome {
        Outcome::Trapped(Trap { kind, message: message.into() })
    }

    #[test]
    fn digest_distinguishes_all_outcomes_and_changes() {
        let text = Bytes::from_static;
        let no_changes = StoreChanges::default();
        let set = |value| StoreChanges { keys: [(text(b"k"), value)].into(), ..no_changes.clone() };
        let removed = |end| StoreChanges {
            removed_ranges: vec![KeyRange { start: text(b"k"), end }],
            ..no_changes.clone()
        };
        let all = [
            digest_of(&[], &no_changes),
            digest_of(&[Outcome::Reply(text(b"a"))], &no_changes),
            digest_of(&[Outcome::Rejection(text(b"a"))], &no_changes),
            digest_of(&[Outcome::Reply(text(b"a")), Outcome::Reply(text(b""))], &no_changes),
            digest_of(&[Outcome::Reply(text(b"")), Outcome::Reply(text(b"a"))], &no_changes),
            digest_of(&[trap(TrapKind::OutOfFuel, "")], &no_changes),
            digest_of(&[trap(TrapKind::Instruction, "")], &no_changes),
            digest_of(&[], &set(None)),
            digest_of(&[], &set(Some(text(b"")))),
            digest_of(&[], &set(Some(text(b"k")))),
            digest_of(&[], &removed(None)),
            digest_of(&[], &removed(Some(text(b"l")))),
        ];
        for (case, digest) in all.iter().enumerate() {
            assert!(!all[..case].contains(digest), "the digest of case {case} collides with an earlier case");
        }
    }

    #[test]
    fn digest_ignores_trap_message() {
        let no_changes = StoreChanges::default();
        assert_eq!(
            digest_of(&[trap(TrapKind::Instruction, "at 0x1")], &no_changes),
            digest_of(&[trap(TrapKind::Instruction, "at 0x2")], &no_changes)
        );
    }

    #[test]
    fn digest_depends_on_previous_digest_and_index() {
        let digest = |before, index| EntryDigest::new(StateDigest([before; 32]), index).finish();
        assert_ne!(digest(0, 2), digest(1, 2));
        assert_ne!(digest(0, 2), digest(0, 3));
    }
}
