//! Resharding for stores whose keys are a prefix and a position.
//!
//! All SDKs write the same slice: for each pair, the key and the value, each after its length as a big-endian
//! `u32`, and finally [`END`].

use crate::store::end_of_prefix;
use crate::{Pair, Release, SnapshotReader, Store, StoreView, backend};
use std::borrow::Cow;
use std::io::{self, Read, Write};

/// The marker that follows the last pair, so that a machine can append other state.
const END: u32 = u32::MAX;
/// The total size of the two length prefixes of a pair in a slice.
const FRAME_BYTES: usize = 8;
const PAGE_PAIRS: u32 = 128;

/// The store keys under one prefix, in the order of their positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeySpace<'prefix> {
    prefix: &'prefix [u8],
    is_nested: bool,
}

impl<'prefix> KeySpace<'prefix> {
    /// Creates a space with one pair for each position. The pair's key is the prefix, followed by the
    /// position.
    #[must_use]
    pub const fn flat(prefix: &'prefix [u8]) -> Self {
        Self { prefix, is_nested: false }
    }

    /// Creates a space with any number of pairs for each position. Their keys are [`key`](Self::key),
    /// followed by any suffix.
    ///
    /// To keep positions in order, each `00` in a position is stored as `00 FF`, and `00 01` ends it.
    #[must_use]
    pub const fn nested(prefix: &'prefix [u8]) -> Self {
        Self { prefix, is_nested: true }
    }

    /// Returns the store key of a position, or in a nested space, the prefix of its keys.
    #[must_use]
    pub fn key(&self, position: &[u8]) -> Vec<u8> {
        if !self.is_nested {
            return [self.prefix, position].concat();
        }
        let mut key = Vec::with_capacity(self.prefix.len() + position.len() + 2);
        key.extend(self.prefix);
        for &byte in position {
            key.push(byte);
            if byte == 0 {
                key.push(0xff);
            }
        }
        key.extend([0, 1]);
        key
    }

    /// Splits a store key into its position and suffix. Returns `None` if the key is not in this space.
    #[must_use]
    pub fn split<'key>(&self, key: &'key [u8]) -> Option<(Cow<'key, [u8]>, &'key [u8])> {
        let mut rest = key.strip_prefix(self.prefix)?;
        if !self.is_nested {
            return Some((rest.into(), &[]));
        }
        let mut position = Vec::new();
        loop {
            match rest {
                [0, 1, suffix @ ..] => return Some((position.into(), suffix)),
                [byte @ 0, 0xff, tail @ ..] | [byte @ 1..=0xff, tail @ ..] => {
                    position.push(*byte);
                    rest = tail;
                }
                _ => return None,
            }
        }
    }

    fn end(&self, position: Option<&[u8]>) -> Option<Vec<u8>> {
        position.map(|position| self.key(position)).or_else(|| end_of_prefix(self.prefix))
    }
}

impl Store {
    /// Moves the pairs of the highest positions in `spaces` into the slice, and returns the border. No prefix
    /// may start with another.
    ///
    /// `released` is called for each pair, for example to delete its index entry. It must not write to `spaces`.
    ///
    /// # Errors
    /// Fails if a key in a nested space has no position.
    pub fn release_pairs(
        &mut self,
        spaces: &[KeySpace],
        release: &mut Release,
        mut released: impl FnMut(&mut Self, &Pair),
    ) -> io::Result<Vec<u8>> {
        // Scan downwards from the range's end, to skip the tombstones that earlier slices left above it.
        let (view, end) = (StoreView::new(), backend::bounds().end);
        let scan = |space: &KeySpace| {
            let pairs = view.range(space.key(&release.floor), space.end(end.as_deref()).as_deref());
            pairs.reversed().page(PAGE_PAIRS)
        };
        let mut scans: Vec<_> = spaces.iter().map(scan).collect();
        let mut heads: Vec<_> = scans.iter_mut().map(Iterator::next).collect();
        let mut has_released = vec![false; spaces.len()];
        let (mut border, mut bytes) = (Vec::new(), 0);
        loop {
            let Some(ScanHead { space, position, pair }) = highest_head(spaces, &heads)? else {
                border.clone_from(&release.floor);
                break;
            };
            if bytes >= release.bytes.max(1) && position != border {
                break;
            }
            (*position).clone_into(&mut border);
            for field in [&pair.key, &pair.value] {
                release
                    .slice
                    .write_all(&u32::try_from(field.len()).map_err(io::Error::other)?.to_be_bytes())?;
                release.slice.write_all(field)?;
            }
            bytes += FRAME_BYTES + pair.key.len() + pair.value.len();
            released(self, pair);
            has_released[space] = true;
            heads[space] = scans[space].next();
        }
        release.slice.write_all(&END.to_be_bytes())?;
        for (space, _) in spaces.iter().zip(has_released).filter(|(_, has_released)| *has_released) {
            self.delete_range(space.key(&border), space.end(end.as_deref()).as_deref());
        }
        Ok(border)
    }

    /// Stores the pairs that [`release_pairs`](Self::release_pairs) wrote. `adopted` is called after each, for
    /// example to add its index entry.
    ///
    /// # Errors
    /// Fails if the slice is truncated.
    pub fn adopt_pairs(
        &mut self,
        slice: &mut SnapshotReader,
        mut adopted: impl FnMut(&mut Self, &Pair),
    ) -> io::Result<()> {
        let mut pair = Pair { key: Vec::new(), value: Vec::new() };
        while read_field(slice, &mut pair.key)? {
            if !read_field(slice, &mut pair.value)? {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.put(&pair.key, &pair.value);
            adopted(self, &pair);
        }
        Ok(())
    }
}

/// The next pair of one space's scan.
struct ScanHead<'pair> {
    space: usize,
    position: Cow<'pair, [u8]>,
    pair: &'pair Pair,
}

fn highest_head<'pair>(
    spaces: &[KeySpace],
    heads: &'pair [Option<Pair>],
) -> io::Result<Option<ScanHead<'pair>>> {
    let mut highest: Option<ScanHead> = None;
    for (space, pair) in heads.iter().enumerate() {
        let Some(pair) = pair else { continue };
        let Some((position, _)) = spaces[space].split(&pair.key) else {
            return Err(io::Error::other(format!(
                "the store key \"{}\" has no position",
                pair.key.escape_ascii()
            )));
        };
        if highest.as_ref().is_none_or(|highest| highest.position < position) {
            highest = Some(ScanHead { space, position, pair });
        }
    }
    Ok(highest)
}

/// Reads one length-prefixed key or value into `field`. Returns `false` at [`END`].
fn read_field(slice: &mut SnapshotReader, field: &mut Vec<u8>) -> io::Result<bool> {
    let mut length = [0; 4];
    slice.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length);
    if length != END {
        field.resize(length as usize, 0);
        slice.read_exact(field)?;
    }
    Ok(length != END)
}
