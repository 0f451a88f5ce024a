//! The model of a group's idempotency keys.

use bytes::Bytes;
use quorate_replica::{
    KeyedCommand,
    ports::{Call, GroupLimits, Outcome},
    replayer::is_same_outcome,
    tables::{RetentionAnswer, RetentionRefusal},
};
use quorate_types::{IdempotencyKey, Position};
use std::{collections::BTreeMap, rc::Rc};

/// The idempotency keys that have not expired.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyModel(BTreeMap<IdempotencyKey, Rc<FirstUse>>);

#[derive(Debug)]
struct FirstUse {
    command: Bytes,
    position: Position,
    outcome: Outcome,
    expires_ms: u64,
}

impl KeyModel {
    pub(super) fn count(&self) -> u64 {
        self.0.len() as u64
    }

    pub(super) fn expire(&mut self, time_ms: u64) {
        self.0.retain(|_, first| time_ms <= first.expires_ms);
    }

    /// Checks the result of a keyed command, and records the first use of its key.
    pub(super) fn apply(
        &mut self,
        command: &KeyedCommand,
        position: Position,
        call: &Call,
        limits: &GroupLimits,
    ) -> Result<(), String> {
        let refusal = match call.outcome {
            Outcome::Retention(RetentionAnswer::Refused(refusal)) => Some(refusal),
            _ => None,
        };
        let first = self.0.get(&command.key);
        let is_correct = match first {
            Some(first) if first.command == command.bytes => {
                call.duplicate_of == Some(first.position)
                    && is_same_outcome(&first.outcome, &call.outcome)
                    && call.events.is_empty()
            }
            Some(_) => refusal == Some(RetentionRefusal::KeyReused),
            None if self.count() >= limits.idempotency_keys_max => {
                matches!(refusal, Some(RetentionRefusal::KeysFull { .. }))
            }
            None => {
                call.duplicate_of.is_none()
                    && matches!(refusal, None | Some(RetentionRefusal::StreamFull { .. }))
            }
        };
        if !is_correct {
            return Err(format!("{command:?} gave {call:?}, and the key's first use is {first:?}"));
        }
        if first.is_none()
            && matches!(call.outcome, Outcome::Reply(_) | Outcome::Rejection(_) | Outcome::Trapped(_))
        {
            let expires_ms = position.time_ms + limits.idempotency_retention_ms;
            let first = FirstUse {
                command: command.bytes.clone(),
                position,
                outcome: call.outcome.clone(),
                expires_ms,
            };
            self.0.insert(command.key.clone(), Rc::new(first));
        }
        Ok(())
    }
}
