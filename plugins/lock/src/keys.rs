//! Defines the store's key layout. Numbers are big-endian, and 8 bytes long unless noted.
//!
//! | key | value |
//! | --- | --- |
//! | `t` | the state that all locks share: see `clock` |
//! | `h`, the name | the lock's holder: see `record` |
//! | `w`, the length of the name in 2 bytes, the name, an increasing sequence number | a waiter for the lock |
//! | `e`, a deadline, the key of a holder or waiter | empty; these keys form the expiry index |

/// The store key of the `Clock`.
pub(crate) const CLOCK: &[u8] = b"t";

/// The store key prefix of holders.
pub(crate) const HOLDER: &[u8] = b"h";

/// The store key prefix of the expiry index, which is ordered by deadline.
pub(crate) const EXPIRY: &[u8] = b"e";

const WAITER: &[u8] = b"w";

/// The maximum length of a lock's or an owner's name.
pub(crate) const NAME_BYTES_MAX: usize = 256;

/// Returns the store key of a lock's holder.
pub(crate) fn holder(name: &[u8]) -> Vec<u8> {
    [HOLDER, name].concat()
}

/// Returns the store key prefix of a lock's waiters.
pub(crate) fn waiters(name: &[u8]) -> Vec<u8> {
    // A valid name has at most `NAME_BYTES_MAX` bytes, so its length fits.
    let length = u16::try_from(name.len()).unwrap_or(u16::MAX).to_be_bytes();
    [WAITER, &length, name].concat()
}

/// Returns the store key of a waiter. Later waiters have higher sequence numbers.
pub(crate) fn waiter(name: &[u8], sequence: u64) -> Vec<u8> {
    [&waiters(name)[..], &sequence.to_be_bytes()].concat()
}

/// Returns the expiry index key for the holder or waiter at `record_key`, which expires at `at_ms`.
pub(crate) fn expiry(at_ms: u64, record_key: &[u8]) -> Vec<u8> {
    [EXPIRY, &at_ms.to_be_bytes(), record_key].concat()
}

/// The exclusive upper bound of the expiry index.
pub(crate) const EXPIRY_END: &[u8] = b"f";

/// Returns whether `key` is the store key of a waiter.
pub(crate) fn is_waiter(key: &[u8]) -> bool {
    key.starts_with(WAITER)
}

/// Parses an expiry index key into the deadline, the store key of the holder or waiter, and the lock's name.
pub(crate) fn parse_expiry(key: &[u8]) -> Option<(u64, &[u8], &[u8])> {
    let (at_ms, record_key) = key.strip_prefix(EXPIRY)?.split_first_chunk()?;
    let name = match record_key.strip_prefix(HOLDER) {
        Some(name) => name,
        None => {
            let (length, rest) = record_key.strip_prefix(WAITER)?.split_first_chunk()?;
            rest.get(..usize::from(u16::from_be_bytes(*length)))?
        }
    };
    Some((u64::from_be_bytes(*at_ms), record_key, name))
}

/// Returns the sequence number in a waiter's store key.
pub(crate) fn waiter_sequence(key: &[u8]) -> u64 {
    key.last_chunk().map_or(0, |chunk| u64::from_be_bytes(*chunk))
}

pub(crate) fn check_name(name: &[u8]) -> Result<(), String> {
    match name.len() {
        0 => Err("a name must not be empty".into()),
        1..=NAME_BYTES_MAX => Ok(()),
        bytes => Err(format!("the name has {bytes} bytes; the limit is {NAME_BYTES_MAX}")),
    }
}
