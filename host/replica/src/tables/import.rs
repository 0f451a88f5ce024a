//! Checks and filters the rows on disk while a state is copied into a new group.

use super::{
    EventStream, IdempotencyKeys, RowKind, Tables, damaged, idempotency::ShareUsage, put_part,
    writer::row_key,
};
use crate::{host_keys::is_host_key, ports::HostFault};
use bytes::Bytes;
use ring::digest::{Context, SHA256};

/// Verifies that the host's pairs in an imported state are exactly those that the imported summary describes.
/// Otherwise a client could store data that no quota counts.
#[derive(Debug)]
pub(crate) struct ImportedRows {
    claimed: Tables,
    keys: IdempotencyKeys,
    events: Option<EventStream>,
    salt: u64,
    /// The sum of the hashes of the index entries and shares that the records need, minus those that have arrived.
    /// They come in different orders, and are too many to hold.
    unmatched: u128,
}

impl ImportedRows {
    /// `salt` must be unknown to the client, so that it cannot choose rows whose hashes cancel out.
    pub(crate) fn new(claimed: &Tables, salt: u64) -> Self {
        let events = claimed.events.as_ref().map(EventStream::before_pages);
        Self { claimed: claimed.clone(), keys: claimed.keys.emptied(), events, salt, unmatched: 0 }
    }

    fn hash(&self, key: &[u8], value: &[u8]) -> u128 {
        let mut hash = Context::new(&SHA256);
        [&self.salt.to_le_bytes(), &(key.len() as u64).to_le_bytes(), key, value]
            .into_iter()
            .for_each(|part| hash.update(part));
        hash.finish().as_ref().first_chunk().map_or(0, |bytes| u128::from_le_bytes(*bytes))
    }

    /// The hash is linear in the usage, so that the hashes of a user's records add up to that of their totals.
    fn hash_share(&self, key: &[u8], usage: ShareUsage) -> u128 {
        let keys = self.hash(key, b"keys").wrapping_mul(usage.keys.into());
        keys.wrapping_add(self.hash(key, b"bytes").wrapping_mul(usage.bytes.into()))
    }

    /// Checks the next pair, whose key has the host's prefix.
    pub(crate) fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), HostFault> {
        if !self.claimed.is_on_disk() {
            return Err(HostFault::from_message(
                "a key has the prefix that the host needs to keep events and idempotency keys on disk",
            ));
        }
        let key = row_key(key);
        match (RowKind::split(&key), &mut self.events) {
            (Some((RowKind::EventPage, _)), Some(events)) => events.count_page(&key, value)?,
            (Some((RowKind::IdempotencyKey | RowKind::RoutedKey, _)), _) => {
                let expiry = self.keys.count_row(key.clone(), value)?;
                self.unmatched =
                    self.unmatched.wrapping_add(self.hash(&expiry.row_key(), &expiry.row_value()));
                if let Some((key, part)) = expiry.share() {
                    self.unmatched = self.unmatched.wrapping_add(self.hash_share(&key, part));
                }
            }
            (Some((RowKind::UserShare, _)), _) => {
                let usage = self.keys.count_share_row(&key, value)?;
                self.unmatched = self.unmatched.wrapping_sub(self.hash_share(&key, usage));
            }
            (Some((RowKind::Expiry, _)), _) => {
                self.unmatched = self.unmatched.wrapping_sub(self.hash(&key, value));
            }
            _ => return Err(damaged("the state contains an unknown row")),
        }
        Ok(())
    }

    /// Checks that no pair is missing.
    pub(crate) fn finish(&self) -> Result<(), HostFault> {
        let is_complete = !self.claimed.is_on_disk()
            || (self.unmatched == 0
                && self.claimed.keys.describes(&self.keys)
                && self.claimed.events == self.events);
        if is_complete { Ok(()) } else { Err(damaged("the state's rows do not match their summary")) }
    }
}

/// Removes the rows on disk that a new group does not inherit from a stream of plain pairs.
#[derive(Debug)]
pub struct RowFilter {
    keeps_events: bool,
    keeps_keys: bool,
    /// The start of an incomplete pair.
    buffer: Vec<u8>,
}

impl RowFilter {
    /// Returns the filter for a copy of `source` that has the tables `copy`, or `None` if it needs all pairs.
    #[must_use]
    pub fn new(source: &Tables, copy: &Tables) -> Option<Self> {
        let keeps_events = copy.events.is_some() == source.events.is_some();
        let keeps_keys = copy.keys.count() == source.keys.count();
        (source.is_on_disk() && !(keeps_events && keeps_keys)).then(|| Self {
            keeps_events,
            keeps_keys,
            buffer: Vec::new(),
        })
    }

    /// Adds a chunk of any size, and returns the remaining pairs that it completes.
    pub fn push(&mut self, chunk: &[u8]) -> Bytes {
        self.buffer.extend_from_slice(chunk);
        let (mut kept, mut rest) = (Vec::new(), &self.buffer[..]);
        while let Some((key, after_key)) = split_part(rest)
            && let Some((value, after_value)) = split_part(after_key)
        {
            let is_page = || matches!(RowKind::split(&row_key(key)), Some((RowKind::EventPage, _)));
            if !is_host_key(key) || if is_page() { self.keeps_events } else { self.keeps_keys } {
                put_part(&mut kept, key);
                put_part(&mut kept, value);
            }
            rest = after_value;
        }
        let consumed = self.buffer.len() - rest.len();
        self.buffer.drain(..consumed);
        kept.into()
    }

    /// Returns the bytes of an incomplete last pair, so that the importing node reports it.
    #[must_use]
    pub fn finish(self) -> Bytes {
        self.buffer.into()
    }
}

fn split_part(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}
