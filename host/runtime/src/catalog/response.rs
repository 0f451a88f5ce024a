//! Encodes the catalog leader's response to a forwarded change: the outcome, and the log index that the
//! forwarding node must wait for.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use quorate_replica::ports::Outcome;

/// The size of the header before the outcome's body: the log index and a tag.
const HEADER_BYTES: usize = size_of::<u64>() + size_of::<u8>();

const REPLY_TAG: u8 = 1;
const REJECTION_TAG: u8 = 2;

/// Encodes a response. Returns `None` for outcomes other than a reply or rejection, which the native catalog
/// never produces.
pub(crate) fn encode(index: u64, outcome: &Outcome) -> Option<Bytes> {
    let (tag, body) = match outcome {
        Outcome::Reply(body) => (REPLY_TAG, body),
        Outcome::Rejection(body) => (REJECTION_TAG, body),
        Outcome::Trapped(_)
        | Outcome::Frozen
        | Outcome::Full
        | Outcome::Session(_)
        | Outcome::Range(_)
        | Outcome::Retention(_)
        | Outcome::Message(_) => return None,
    };
    let mut bytes = BytesMut::with_capacity(HEADER_BYTES + body.len());
    bytes.put_u64_le(index);
    bytes.put_u8(tag);
    bytes.put_slice(body);
    Some(bytes.freeze())
}

/// Decodes a response into its log index and outcome. Returns `None` if it is malformed.
pub(crate) fn decode(mut bytes: Bytes) -> Option<(u64, Outcome)> {
    if bytes.len() < HEADER_BYTES {
        return None;
    }
    let (index, tag) = (bytes.get_u64_le(), bytes.get_u8());
    match tag {
        REPLY_TAG => Some((index, Outcome::Reply(bytes))),
        REJECTION_TAG => Some((index, Outcome::Rejection(bytes))),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_round_trip_and_malformed_ones_are_refused() {
        for outcome in [Outcome::Reply(Bytes::from_static(b"done")), Outcome::Rejection(Bytes::new())] {
            let bytes = encode(7, &outcome).expect("no trap");
            assert_eq!(decode(bytes.clone()), Some((7, outcome)));
            assert_eq!(decode(bytes.slice(..8)), None);
        }
        assert_eq!(decode(Bytes::from_static(b"12345678\x09")), None);
    }
}
