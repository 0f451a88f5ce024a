//! Atomic batches of conditions and writes.

use super::{
    Kv, Result, error, submit,
    words::{line, milliseconds},
};
use std::time::Duration;

/// Conditions and writes for [`Kv::batch`]. They run in order, and each sees the earlier writes.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Batch {
    /// The first key, which selects the range.
    pub(super) key: Vec<u8>,
    pub(super) commands: Vec<Vec<u8>>,
}

impl Batch {
    /// Creates an empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Requires the key to have this value, or with `None`, to be missing.
    pub fn require(self, key: impl AsRef<[u8]>, value: Option<&[u8]>) -> Self {
        self.with_command("expect", &[&[key.as_ref()], value.as_slice()].concat())
    }

    /// Sets the value, and removes the key's expiry.
    pub fn put(self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        self.with_command("put", &[key.as_ref(), value.as_ref()])
    }

    /// Sets the value. The key is deleted after `ttl`.
    pub fn put_expiring(self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>, ttl: Duration) -> Self {
        self.with_command("put-expiring", &[key.as_ref(), value.as_ref(), &milliseconds(ttl)])
    }

    /// Deletes the key if it exists.
    pub fn delete(self, key: impl AsRef<[u8]>) -> Self {
        self.with_command("delete", &[key.as_ref()])
    }

    pub(super) fn with_command(mut self, verb: &str, arguments: &[&[u8]]) -> Self {
        if self.commands.is_empty() {
            self.key = arguments[0].to_vec();
        }
        self.commands.push(line(verb, arguments));
        self
    }
}

/// Encodes `VERB COMMAND ; COMMAND ...`.
pub(super) fn encode<'a>(verb: &str, commands: impl IntoIterator<Item = &'a Vec<u8>>) -> Vec<u8> {
    let mut encoded = verb.as_bytes().to_vec();
    for (index, command) in commands.into_iter().enumerate() {
        encoded.extend_from_slice(if index == 0 { b" " } else { b" ; " });
        encoded.extend_from_slice(command);
    }
    encoded
}

impl Kv {
    /// Applies a batch atomically. Returns `false`, and changes nothing, if one of its conditions does not hold.
    ///
    /// # Errors
    /// Returns [`BatchCrossesRanges`](super::Error::BatchCrossesRanges) unless one range owns all keys.
    pub async fn batch(&self, batch: Batch) -> Result<bool> {
        if batch.commands.is_empty() {
            return Ok(true);
        }
        match submit(&self.group_for_key(&batch.key), encode("batch", &batch.commands)).await {
            Ok(_) => Ok(true),
            Err(error) if error.is_mismatch() => Ok(false),
            Err(error) => Err(error::classify_batch_error(error)),
        }
    }
}
