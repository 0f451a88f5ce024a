//! Delivers and answers the same messages with and without resharding, and moves their keys in between.

use super::{Comparison, RANGES_MAX, differences::compare_calls};
use crate::groups::WHOLE_STATE_BYTES;
use crate::{Message, MessageError, MessagePattern, ReshardingError};
use quorate_replica::{MessageOutcome, ports::Call};

/// The number of messages in one `deliver` step whose keys move. Each move lengthens all logs of its group.
const MOVED_MESSAGES_MAX: usize = 8;

impl From<MessageError> for ReshardingError {
    fn from(error: MessageError) -> Self {
        match error {
            MessageError::Host(fault) => Self::Host(fault),
            error => Self::Plugin(error.to_string()),
        }
    }
}

impl Comparison {
    pub(super) fn deliver_all(&mut self) -> Result<(), ReshardingError> {
        let mut delivered = 0;
        while let Some(message) = self.reference.next_message(delivered)? {
            let (sent, moves_keys) = (&message.pending.sent, delivered < MOVED_MESSAGES_MAX);
            if moves_keys {
                self.move_key(self.reference.receiver(&message)?, &sent.key)?;
            }
            self.align_logs()?;
            let (actual, _) = self.sharded.deliver(&self.counterpart(&message)?)?;
            let (expected, outcome) = self.reference.deliver(&message)?;
            let source = self.reference.describe(&message);
            compare_calls(&source, &[expected], &[actual])?;
            if moves_keys {
                self.move_key(message.sender, &sent.origin)?;
            }
            let call = self.compare_answer(&message, &outcome)?;
            self.reference.check_answered(&message, call.as_ref())?;
            delivered += 1;
        }
        Ok(())
    }

    pub(super) fn answer(
        &mut self,
        group: usize,
        pattern: &MessagePattern,
        outcome: &MessageOutcome,
    ) -> Result<(), ReshardingError> {
        let message = self.reference.find_message(group, pattern)?;
        self.move_key(group, &message.pending.sent.origin)?;
        self.compare_answer(&message, outcome).map(drop)
    }

    fn compare_answer(
        &mut self,
        message: &Message,
        outcome: &MessageOutcome,
    ) -> Result<Option<Call>, ReshardingError> {
        self.align_logs()?;
        let actual = self.sharded.answer(&self.counterpart(message)?, outcome)?;
        let expected = self.reference.answer(message, outcome)?;
        let source = format!("`answered` for {}", self.reference.describe(message));
        compare_calls(&source, expected.as_slice(), actual.as_slice())?;
        Ok(expected)
    }

    /// Finds a reference message in the sharded groups, by its place among the messages between the same keys.
    /// Numbers differ, because each range assigns its own.
    fn counterpart(&self, message: &Message) -> Result<Message, ReshardingError> {
        let same_keys =
            MessagePattern { command: None, tag: None, ..MessagePattern::from(&message.pending.sent) };
        let [reference, sharded] = [&self.reference, &self.sharded]
            .map(|groups| groups.pending(message.sender).filter(|pending| same_keys.matches(&pending.sent)));
        let (_, pending) =
            reference.zip(sharded).find(|(pending, _)| **pending == message.pending).ok_or_else(|| {
                ReshardingError::Plugin(format!(
                    "{} is pending only without resharding",
                    self.reference.describe(message)
                ))
            })?;
        Ok(Message { sender: message.sender, pending: pending.clone() })
    }

    /// Splits a sharded group at `key`, which moves the key to a new range.
    fn move_key(&mut self, group: usize, key: &[u8]) -> Result<(), ReshardingError> {
        if !self.sharded_groups.contains(&group) || self.is_timer_due(group) {
            return Ok(());
        }
        self.align_logs()?;
        let ranges = self.sharded.group(group);
        if ranges.ranges().len() >= RANGES_MAX {
            ranges.merge_all()?;
        }
        ranges.split(ranges.owner(key), &self.partitioning.position(key), WHOLE_STATE_BYTES)
    }
}
