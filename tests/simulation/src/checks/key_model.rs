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

/// The idempotency keys that have not expired, each with the name of its end user, if any.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyModel(BTreeMap<(Option<String>, IdempotencyKey), Rc<FirstUse>>);

#[derive(Debug)]
struct FirstUse {
    command: Bytes,
    position: Position,
    outcome: Outcome,
    expires_ms: u64,
    is_in_share: bool,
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
        let user =
            command.caller.as_ref().filter(|caller| caller.is_user()).map(|user| user.name().to_owned());
        let used = self.0.keys().filter(|(owner, _)| owner.is_some() == user.is_some()).count() as u64;
        let in_share =
            self.0.iter().filter(|((owner, _), first)| *owner == user && first.is_in_share).count() as u64;
        let retention_ms = if user.is_some() {
            limits.user_idempotency_retention_ms
        } else {
            limits.idempotency_retention_ms
        };
        let key = (user, command.key.clone());
        let first = self.0.get(&key);
        let is_correct = match first {
            Some(first) if first.command == command.bytes => {
                call.duplicate_of == Some(first.position)
                    && is_same_outcome(&first.outcome, &call.outcome)
                    && call.events.is_empty()
            }
            Some(_) => refusal == Some(RetentionRefusal::KeyReused),
            None if used >= limits.idempotency_keys_max => {
                matches!(refusal, Some(RetentionRefusal::KeysFull { .. }))
            }
            None if command.has_user_share && 2 * in_share >= limits.idempotency_keys_max - used => {
                matches!(refusal, Some(RetentionRefusal::UserShareFull { keys, .. }) if keys == in_share)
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
            let expires_ms = position.time_ms + retention_ms;
            let first = FirstUse {
                command: command.bytes.clone(),
                position,
                outcome: call.outcome.clone(),
                expires_ms,
                is_in_share: command.has_user_share && used >= limits.idempotency_keys_max / 16,
            };
            self.0.insert(key, Rc::new(first));
        }
        Ok(())
    }
}
