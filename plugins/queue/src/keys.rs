//! Defines the store's key layout. Numbers are big-endian, and 8 bytes long unless noted. A message is
//! identified by the length of its queue's name in 2 bytes, that name, and the message ID.
//!
//! | key | value |
//! | --- | --- |
//! | `q`, a name | the queue: see `record` |
//! | `m`, a message | the message: see `record` |
//! | `r`, a message | empty; the message is ready for delivery |
//! | `d`, a message | empty; the message is a dead letter |
//! | `e`, a deadline, a message | the receipt of the delivery that expires at the deadline, or 0 for a delayed message |
//! | `t` | the state that all queues share: see `clock` |

/// The store key prefix of queue records.
pub(crate) const QUEUE: &[u8] = b"q";

/// The store key prefix of the deadline index, which orders hidden messages by the time at which they become
/// visible.
pub(crate) const DEADLINES: &[u8] = b"e";

/// The exclusive upper bound of the deadline index.
pub(crate) const DEADLINES_END: &[u8] = b"f";

/// The store key of the `Clock`.
pub(crate) const CLOCK: &[u8] = b"t";

/// The store key prefixes of message records, of the index of ready messages, and of the index of dead
/// letters.
pub(crate) const MESSAGE: u8 = b'm';
pub(crate) const READY: u8 = b'r';
pub(crate) const DEAD: u8 = b'd';

/// The maximum length of a queue's name.
pub(crate) const NAME_BYTES_MAX: usize = 256;

pub(crate) const PAYLOAD_BYTES_MAX: usize = 256 * 1024;

pub(crate) fn queue(name: &[u8]) -> Vec<u8> {
    [QUEUE, name].concat()
}

/// Returns the store key prefix of a queue's messages in the key space `prefix`: `MESSAGE`, `READY` or
/// `DEAD`.
pub(crate) fn message_prefix(prefix: u8, name: &[u8]) -> Vec<u8> {
    // A valid name has at most `NAME_BYTES_MAX` bytes, so its length fits.
    let length = u16::try_from(name.len()).unwrap_or(u16::MAX).to_be_bytes();
    [&[prefix], &length[..], name].concat()
}

pub(crate) fn message_key(prefix: u8, name: &[u8], id: u64) -> Vec<u8> {
    [&message_prefix(prefix, name)[..], &id.to_be_bytes()].concat()
}

/// Returns the prefix of the deadline index keys for the time `at_ms`.
pub(crate) fn deadline_prefix(at_ms: u64) -> Vec<u8> {
    [DEADLINES, &at_ms.to_be_bytes()].concat()
}

/// Returns the deadline index key of a message that becomes visible at `at_ms`.
pub(crate) fn deadline(at_ms: u64, name: &[u8], id: u64) -> Vec<u8> {
    let message = message_key(MESSAGE, name, id);
    [&deadline_prefix(at_ms)[..], &message[1..]].concat()
}

/// Parses a deadline index key into the deadline, the queue's name and the message ID.
pub(crate) fn parse_deadline(key: &[u8]) -> Option<(u64, &[u8], u64)> {
    let (at_ms, message) = key.strip_prefix(DEADLINES)?.split_first_chunk()?;
    let (length, rest) = message.split_first_chunk()?;
    let (name, id) = rest.split_at_checked(usize::from(u16::from_be_bytes(*length)))?;
    Some((u64::from_be_bytes(*at_ms), name, decode_u64(id)))
}

/// Decodes the last 8 bytes of a key or value as a big-endian number.
pub(crate) fn decode_u64(key: &[u8]) -> u64 {
    key.last_chunk().map_or(0, |chunk| u64::from_be_bytes(*chunk))
}
