//! Sends messages to other keys, groups and endpoints, and receives their outcomes.

use crate::{Context, MemoryMachine, Rejection, Store, StoreMachine, backend};

const NAME_BYTES_MAX: usize = 63;
const KEY_BYTES_MAX: usize = 4 << 10;
const COMMAND_BYTES_MAX: usize = 64 << 10;
const TAG_BYTES_MAX: usize = 4 << 10;

/// A command for another key, group or endpoint. Send it with [`Context::send`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// The sending routing key, of at most 4,096 bytes. This range must own it, and the answer follows it through
    /// splits and merges. An unsharded group owns every key, including the empty one.
    pub origin: Vec<u8>,
    /// `NAME` for a group of the same tenant, or `TENANT/NAME`, which needs that tenant's grant. The message waits
    /// until such a group exists. `endpoint:NAME` sends an HTTP request through a gateway instead.
    pub to: String,
    /// The receiving routing key, of at most 4,096 bytes. It may be empty if the receiver is not sharded.
    pub key: Vec<u8>,
    /// The command that the receiver applies, of at most 64 KiB.
    pub command: Vec<u8>,
    /// Up to 4,096 bytes that return in the [`Answer`]. If the tag is empty, there is no answer. Otherwise the
    /// machine must export [`StoreAnswers`] or [`MemoryAnswers`].
    pub tag: Vec<u8>,
}

impl Message {
    /// Checks the destination and the sizes of the fields. If they come from a client, call this to reject the
    /// command before [`Context::send`] traps.
    ///
    /// # Errors
    /// Describes the first invalid field.
    pub fn validate(&self) -> Result<(), String> {
        let is_destination = match self.to.strip_prefix("endpoint:") {
            Some(name) => is_name(name),
            None => self.to.splitn(2, '/').all(is_name),
        };
        if !is_destination {
            return Err(format!(
                "a message needs the destination NAME, TENANT/NAME or endpoint:NAME, where a name has 1 to \
                 {NAME_BYTES_MAX} characters of a-z, 0-9 and '-', beginning and ending with a letter or digit"
            ));
        }
        for (field, bytes, max) in [
            ("origin", self.origin.len(), KEY_BYTES_MAX),
            ("key", self.key.len(), KEY_BYTES_MAX),
            ("command", self.command.len(), COMMAND_BYTES_MAX),
            ("tag", self.tag.len(), TAG_BYTES_MAX),
        ] {
            if bytes > max {
                return Err(format!("a message's {field} is {bytes} bytes, but the limit is {max}"));
            }
        }
        Ok(())
    }
}

fn is_name(text: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&text.len())
        && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        && text.trim_matches('-') == text
}

impl Context {
    /// Sends a message, unless this command or timer is rejected or panics. A group applies it at most once.
    /// Messages from one origin to one key are applied in order. An endpoint gets it at least once, in any order.
    ///
    /// Traps outside a command or timer, if the message is [invalid](Message::validate), if another range owns
    /// its origin, or if the call sends more than 256 messages or 1 MiB.
    ///
    /// Only a plugin that uses this method imports `outbox`, which requires a cluster whose upgrade to 0.4.0 has
    /// been finalized.
    pub fn send(&self, message: &Message) {
        backend::send(message);
    }
}

/// The answer to a [`Message`] that has a tag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The message's origin, which this range owns.
    pub origin: Vec<u8>,
    /// The message's tag.
    pub tag: Vec<u8>,
    /// The result at the receiver.
    pub outcome: MessageOutcome,
}

/// The result of a message at its receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageOutcome {
    /// It may or may not have been applied, so do not compensate for it. This follows only from an operator's
    /// action, such as a restore, from a delay of 30 days, or from an endpoint that keeps failing.
    Unknown,
    /// It was applied, with this reply.
    Reply(Vec<u8>),
    /// It was applied, but the reply exceeds 32 KiB and is omitted.
    LongReply,
    /// It was not applied. Holds the first 32 KiB of the rejection.
    Rejection(Vec<u8>),
    /// It was not applied, because the receiver trapped.
    Trapped,
    /// It was not applied, because it sends messages itself and the receiver's outbox is full.
    Refused,
}

/// A store machine that receives answers. Export it with `export_store_machine!(Machine, answers)`.
pub trait StoreAnswers: StoreMachine {
    /// Handles the outcome of a message that has a tag. Answers can arrive in any order. Like a command, this
    /// must be deterministic, and can write, emit events and change timers. It cannot send: set a timer for that.
    ///
    /// # Errors
    /// A rejection or panic discards the writes, and the call is repeated with a backoff until it succeeds or an
    /// operator drops the message.
    fn answered(&self, context: &Context, store: &mut Store, answer: &Answer) -> Result<(), Rejection>;
}

/// A memory machine that receives answers. Export it with `export_memory_machine!(Machine, answers)`.
pub trait MemoryAnswers: MemoryMachine {
    /// Handles the outcome of a message that has a tag, under the rules of [`StoreAnswers::answered`].
    ///
    /// # Errors
    /// A rejection must leave the state unchanged. The call is repeated with a backoff until it succeeds.
    fn answered(&mut self, context: &Context, answer: &Answer) -> Result<(), Rejection>;
}
