//! The keys and values of a workload.

use super::KEYS;
use fastrand::Rng;
use std::{fmt::Display, io::Write};

/// Bytes from this one up need no quoting in a `kv` command.
const FIRST_PLAIN_BYTE: u8 = b'#';
/// Added to the numbers of sharded keys, which gives them equal lengths.
const FIRST_SHARDED_KEY: usize = 100_000_000_000;
/// The maximum length of `put KEY `.
const PREFIX_BYTES_MAX: usize = 32;

#[derive(Clone, Copy)]
pub(crate) struct Dataset {
    /// If set, keys are drawn uniformly from this many, and every value is random. Otherwise, callers cycle
    /// through [`KEYS`] keys with a constant value.
    pub(crate) random_keys: Option<usize>,
    /// If set, the keys are spread over this many ranges, have 16 bytes, and are all written before the workload.
    pub(crate) ranges: Option<usize>,
    pub(crate) value_bytes: usize,
}

impl Dataset {
    pub(crate) fn key_count(self) -> usize {
        self.random_keys.unwrap_or(KEYS)
    }

    /// Returns the number that appears in a key's name.
    pub(super) fn key_number(self, key: usize) -> usize {
        key + self.ranges.map_or(0, |_| FIRST_SHARDED_KEY)
    }

    /// Returns the keys at which the second and later ranges start, if the keys are sharded.
    pub(crate) fn split_keys(self) -> Option<Vec<String>> {
        let ranges = self.ranges?;
        Some(
            (1..ranges)
                .map(|range| format!("key-{}", self.key_number(range * self.key_count() / ranges)))
                .collect(),
        )
    }

    /// Returns the key for a caller's operation with this sequence number.
    pub(super) fn key(self, number: usize, random: &mut Rng) -> usize {
        self.random_keys.map_or(number % KEYS, |keys| random.usize(..keys))
    }

    /// Appends a value. A random one has 7.7 bits of entropy per byte.
    pub(super) fn append_value(self, buffer: &mut Vec<u8>) {
        let start = buffer.len();
        buffer.resize(start + self.value_bytes, b'v');
        if self.random_keys.is_some() {
            let value = &mut buffer[start..];
            Rng::new().fill(value);
            for byte in value {
                *byte |= u8::from(*byte < FIRST_PLAIN_BYTE) << 7;
            }
        }
    }

    /// Returns the `kv` command that writes a value to this key.
    pub(crate) fn put_command(self, key: impl Display) -> Vec<u8> {
        let mut command = Vec::with_capacity(PREFIX_BYTES_MAX + self.value_bytes);
        write!(command, "put key-{key} ").expect("writing to a vector cannot fail");
        self.append_value(&mut command);
        command
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn random_values_differ_and_use_every_byte_from_hash_sign_upwards() {
        fastrand::seed(1);
        let dataset = Dataset { random_keys: Some(10), ranges: None, value_bytes: 10_000 };
        let command = dataset.put_command(7);
        assert_ne!(command, dataset.put_command(7));
        let value = command.strip_prefix(b"put key-7 ").expect("a put");
        assert!(value.iter().copied().collect::<BTreeSet<_>>().into_iter().eq(b'#'..=u8::MAX));
        assert_eq!(
            Dataset { random_keys: None, ranges: None, value_bytes: 3 }.put_command(7),
            b"put key-7 vvv"
        );
    }
}
