//! The commands that treat counters as blobs, which grow through commands, timers and messages. They apply only to
//! keys that start with `blob`, and emit no events.
//!
//! | Command | Effect |
//! | --- | --- |
//! | `resize BYTES` | Sets the blob's size, and stops its timer. |
//! | `append BYTES` | Grows the blob. |
//! | `grow BYTES` | Starts a timer that appends this much about four times a second. |
//! | `send BYTES GROUP/KEY` | Sends `append BYTES` to that key. |

use super::{Counter, reply};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{Call, SentMessage},
};
use quorate_types::RangeState;

const PERIOD_MS_MIN: u64 = 200;

pub(super) fn is_blob(range: &RangeState, key_position: &Bytes) -> bool {
    range.partitioning.key_at(key_position).starts_with(b"blob")
}

/// The period depends on the key, so that the timers of a range do not all fire in one entry.
fn next_deadline_ms(key_position: &[u8], time_ms: u64) -> u64 {
    time_ms + PERIOD_MS_MIN + key_position.last().map_or(0, |byte| u64::from(byte % 10) * 11)
}

/// Runs a command, or returns `None` if it is unknown.
pub(super) fn apply(
    state: &mut Overlay,
    range: &RangeState,
    time_ms: u64,
    key_position: Bytes,
    command: &str,
) -> Option<Call> {
    let mut words = command.split(' ');
    let (verb, bytes) = (words.next()?, words.next()?.parse::<usize>().ok()?);
    let (mut blob, call) = (Counter::read(state, &key_position), reply(Bytes::new(), Vec::new()));
    match verb {
        "resize" => blob = Counter { padding_bytes: bytes, ..Counter::default() },
        "append" => blob.padding_bytes += bytes,
        "grow" => (blob.count, blob.deadline_ms) = (bytes as u64, next_deadline_ms(&key_position, time_ms)),
        "send" => {
            let (group, key) = words.next()?.split_once('/')?;
            let message = SentMessage {
                origin: Bytes::copy_from_slice(range.partitioning.key_at(&key_position)),
                destination: group.to_owned(),
                key: key.to_owned().into(),
                tag: Bytes::new(),
                command: format!("append {bytes}").into(),
            };
            return Some(Call { messages: [message].into_iter().collect(), ..call });
        }
        _ => return None,
    }
    blob.write(state, key_position);
    Some(call)
}

/// Grows a blob whose deadline has passed. Its count is the size of one step.
pub(super) fn fired(state: &mut Overlay, time_ms: u64, key_position: Bytes, mut blob: Counter) {
    blob.padding_bytes += usize::try_from(blob.count).expect("a size");
    blob.deadline_ms = next_deadline_ms(&key_position, time_ms);
    blob.write(state, key_position);
}
