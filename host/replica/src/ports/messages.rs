//! The messages that a plugin sends, and their limits.

use super::{Outcome, Trap, TrapKind};
use bytes::Bytes;
pub use quorate_proto::endpoints::ANSWER_BYTES_MAX;
use quorate_proto::entry::{MessageOutcome, Obstacle, OutcomeKind, Receipt};
use quorate_types::{Destination, ROUTING_KEY_BYTES_MAX};

/// The maximum size of a message's command, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 64 << 10;
/// The maximum size of a message's tag, in bytes.
pub const TAG_BYTES_MAX: usize = 4 << 10;
/// The maximum number of messages that one call sends.
const MESSAGES_PER_CALL_MAX: usize = 256;
/// The maximum total size of the messages that one call sends, in bytes.
const BYTES_PER_CALL_MAX: usize = 1 << 20;

/// A message that a call has sent. The outbox keeps its fields, so they must not be slices of larger buffers.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SentMessage {
    /// The sending key, which the range must own.
    #[prost(bytes = "bytes", tag = "1")]
    pub origin: Bytes,
    /// The text of a [`Destination`].
    #[prost(string, tag = "2")]
    pub destination: String,
    /// The receiving key.
    #[prost(bytes = "bytes", tag = "3")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    pub command: Bytes,
    /// Returned to the plugin with the outcome. Empty if the plugin does not need the outcome.
    #[prost(bytes = "bytes", tag = "5")]
    pub tag: Bytes,
}

impl SentMessage {
    /// The total length of the fields, in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.origin.len() + self.destination.len() + self.key.len() + self.command.len() + self.tag.len()
    }

    /// Describes why the message is invalid, if it is.
    #[must_use]
    pub fn violation(&self) -> Option<String> {
        if let Err(error) = Destination::parse(&self.destination) {
            return Some(format!(
                "a message's destination must be GROUP, TENANT/GROUP or endpoint:NAME: {error}"
            ));
        }
        let fields = [
            ("origin", self.origin.len(), ROUTING_KEY_BYTES_MAX),
            ("key", self.key.len(), ROUTING_KEY_BYTES_MAX),
            ("command", self.command.len(), MESSAGE_BYTES_MAX),
            ("tag", self.tag.len(), TAG_BYTES_MAX),
        ];
        let (field, bytes, max) = fields.into_iter().find(|(_, bytes, max)| bytes > max)?;
        Some(format!("a message's {field} is {bytes} bytes, but the limit is {max}"))
    }

    /// Describes the limit that a call exceeds by sending `count` messages of `bytes` in total, if it does.
    #[must_use]
    pub fn total_violation(count: usize, bytes: usize) -> Option<String> {
        (count > MESSAGES_PER_CALL_MAX || bytes > BYTES_PER_CALL_MAX).then(|| {
            format!(
                "the call sent {count} messages of {bytes} bytes, but the limits are {MESSAGES_PER_CALL_MAX} \
                 messages and {BYTES_PER_CALL_MAX} bytes"
            )
        })
    }
}

impl Outcome {
    /// Returns the receipt of a message command that had this outcome.
    #[must_use]
    pub fn receipt(&self) -> Receipt {
        // The payload is copied, because it may be a slice of a larger buffer.
        let with_payload = |kind: OutcomeKind, payload: &[u8]| {
            let payload = Bytes::copy_from_slice(&payload[..payload.len().min(ANSWER_BYTES_MAX)]);
            Receipt::Outcome(MessageOutcome { kind: kind.into(), payload })
        };
        match self {
            Self::Reply(reply) if reply.len() > ANSWER_BYTES_MAX => OutcomeKind::LongReply.into(),
            Self::Reply(reply) => with_payload(OutcomeKind::Reply, reply),
            Self::Rejection(rejection) => with_payload(OutcomeKind::Rejection, rejection),
            Self::Trapped(Trap { kind: TrapKind::EntryFull, .. }) => Receipt::Blocked(Obstacle::Throttled),
            Self::Trapped(_) => OutcomeKind::Trapped.into(),
            Self::Message(receipt) => receipt.clone(),
            Self::Frozen => Receipt::Blocked(Obstacle::Frozen),
            Self::Full => Receipt::Blocked(Obstacle::QuotaFull),
            Self::Retention(_) => Receipt::Blocked(Obstacle::StreamFull),
            Self::Range(_) => Receipt::Blocked(Obstacle::Moving),
            Self::Session(_) => Receipt::Blocked(Obstacle::Unavailable),
        }
    }
}
