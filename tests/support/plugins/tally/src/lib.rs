//! The workload that `cargo xtask bench machine` measures both as a plugin and as native code.
//!
//! It reads each command completely and replies with a few bytes. The work is minimal, so that the host's
//! overhead dominates.

use std::io::{self, ErrorKind, Read, Write};

/// A command with this prefix is retained in memory, to grow the state.
pub const KEEP: &[u8] = b"keep ";
/// A command with this prefix panics.
pub const TRAP: &[u8] = b"trap ";

/// The number of leading command bytes that the store machine uses as the key.
const KEY_BYTES: usize = 8;

/// The state of the memory machine.
#[derive(Debug, Default)]
pub struct Tally {
    count: u64,
    retained: Vec<Vec<u8>>,
}

impl Tally {
    /// Counts a command, and returns the count followed by the command's checksum.
    ///
    /// # Panics
    /// If the command starts with [`TRAP`].
    pub fn apply(&mut self, command: &[u8]) -> Vec<u8> {
        assert!(!command.starts_with(TRAP), "as the command asks");
        if command.starts_with(KEEP) {
            self.retained.push(command.to_vec());
        }
        self.count += 1;
        let mut reply = Vec::with_capacity(16);
        reply.extend_from_slice(&self.count.to_le_bytes());
        reply.extend_from_slice(&sum(command).to_le_bytes());
        reply
    }

    /// Writes the state.
    ///
    /// # Errors
    /// If the writer fails.
    pub fn save(&self, writer: &mut impl Write) -> io::Result<()> {
        writer.write_all(&self.count.to_le_bytes())?;
        for retained in &self.retained {
            let length = u32::try_from(retained.len()).map_err(|_| ErrorKind::InvalidData)?;
            writer.write_all(&length.to_le_bytes())?;
            writer.write_all(retained)?;
        }
        Ok(())
    }

    /// Reads a state.
    ///
    /// # Errors
    /// If the reader fails or the state is truncated.
    pub fn load(reader: &mut impl Read) -> io::Result<Self> {
        let mut count = [0; 8];
        reader.read_exact(&mut count)?;
        let mut state = Self { count: u64::from_le_bytes(count), retained: Vec::new() };
        loop {
            let mut length = [0; 4];
            match reader.read_exact(&mut length) {
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(state),
                read => read?,
            }
            let mut retained = vec![0; usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX)];
            reader.read_exact(&mut retained)?;
            state.retained.push(retained);
        }
    }
}

/// The key-value storage of the store machine.
pub trait KeyValueStore {
    /// Returns the value of a key, if it exists.
    fn get(&self, key: &[u8]) -> Option<Vec<u8>>;
    /// Sets the value of a key.
    fn put(&mut self, key: &[u8], value: &[u8]);
}

/// Does one get and one put. The first bytes of the command are the key, and the rest is the value. Returns
/// the length of the previous value.
///
/// # Panics
/// If the command starts with [`TRAP`].
pub fn replace_value(store: &mut impl KeyValueStore, command: &[u8]) -> Vec<u8> {
    assert!(!command.starts_with(TRAP), "as the command asks");
    let (key, value) = command.split_at_checked(KEY_BYTES).unwrap_or((command, &[]));
    let previous_length = store.get(key).map_or(0, |value| value.len());
    store.put(key, value);
    previous_length.to_le_bytes().to_vec()
}

/// Sums the bytes, eight words per iteration, so that the fuel metering of each iteration does not dominate
/// the measurement.
fn sum(bytes: &[u8]) -> u64 {
    let (blocks, rest) = bytes.as_chunks::<64>();
    let block = |block: &[u8; 64]| {
        let (words, _) = block.as_chunks::<8>();
        words.iter().map(|word| u64::from_le_bytes(*word)).fold(0, u64::wrapping_add)
    };
    let sum = blocks.iter().map(block).fold(0, u64::wrapping_add);
    let (words, rest) = rest.as_chunks::<8>();
    let sum = words.iter().map(|word| u64::from_le_bytes(*word)).fold(sum, u64::wrapping_add);
    rest.iter().fold(sum, |sum, byte| sum.wrapping_add(u64::from(*byte)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    struct Map(BTreeMap<Vec<u8>, Vec<u8>>);

    impl KeyValueStore for Map {
        fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
            self.0.get(key).cloned()
        }

        fn put(&mut self, key: &[u8], value: &[u8]) {
            self.0.insert(key.into(), value.into());
        }
    }

    #[test]
    fn loaded_state_continues_counting() {
        let mut tally = Tally::default();
        tally.apply(b"one");
        tally.apply(b"keep this");
        let mut saved = Vec::new();
        tally.save(&mut saved).expect("writing to a vector cannot fail");
        let mut loaded = Tally::load(&mut saved.as_slice()).expect("the state is complete");
        assert_eq!(loaded.apply(b"two"), tally.apply(b"two"));
        assert_eq!(loaded.retained, [b"keep this".to_vec()]);
        assert!(Tally::load(&mut &saved[..saved.len() - 1]).is_err(), "a truncated state must not load");
    }

    #[test]
    fn replace_value_returns_previous_length() {
        let mut store = Map(BTreeMap::new());
        assert_eq!(replace_value(&mut store, b"12345678abc"), 0_usize.to_le_bytes());
        assert_eq!(replace_value(&mut store, b"12345678"), 3_usize.to_le_bytes());
    }
}
