//! Resharding for plugins whose store keys are not in the order of their positions, such as `lock` and `queue`.
//!
//! The plugin has one record for each name, under a common prefix, and the name is the routing key. Slices have the
//! format that [`Store::adopt_pairs`] reads.

use quorate_guest::{Context, Host, Pair, Release, SnapshotWriter, Store, StoreView};
use std::{
    collections::BTreeMap,
    io::{self, Write},
};

/// The maximum number of names in one slice, which bounds the plugin's memory.
const SLICE_NAMES_MAX: usize = 16_384;

/// The marker that follows the last pair of a slice.
const END_MARKER: u32 = u32::MAX;

/// Rejects a command for a name that the range does not own.
pub fn check_command(context: &Context, name: &[u8]) -> Result<(), String> {
    if context.owns(&context.position_of(name)) { Ok(()) } else { Err(outside_range_error(name)) }
}

/// Rejects a query for a name that the range does not own.
pub fn check_query(host: &Host, name: &[u8]) -> Result<(), String> {
    if host.bounds().contains(&host.position_of(name)) { Ok(()) } else { Err(outside_range_error(name)) }
}

fn outside_range_error(name: &[u8]) -> String {
    format!("{} belongs to another range; use it as the routing key", words::format_word(name))
}

/// Moves pairs from the store into a slice.
#[derive(Debug)]
pub struct SliceMover<'call> {
    store: &'call mut Store,
    slice: &'call mut SnapshotWriter,
    bytes: usize,
}

impl SliceMover<'_> {
    /// Moves a pair if it exists, and returns its value.
    pub fn move_key(&mut self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.store.get(key).map(|value| self.move_pair(key, &value).map(|()| value)).transpose()
    }

    /// Moves the pairs with a prefix. `index_key` returns the key of a pair's index entry, which moves with it.
    pub fn move_prefix(
        &mut self,
        prefix: &[u8],
        index_key: impl Fn(&Pair) -> Option<Vec<u8>>,
    ) -> io::Result<()> {
        let (mut keys, mut index_keys) = (Vec::new(), Vec::new());
        for pair in self.store.prefix(prefix) {
            self.bytes += write_pair(self.slice, &pair.key, &pair.value)?;
            index_keys.extend(index_key(&pair));
            keys.push(pair.key);
        }
        // A range tombstone for every name would slow all later reads.
        keys.iter().for_each(|key| self.store.delete(key));
        index_keys.iter().try_for_each(|key| self.move_key(key).map(drop))
    }

    fn move_pair(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        self.bytes += write_pair(self.slice, key, value)?;
        self.store.delete(key);
        Ok(())
    }
}

fn write_pair(slice: &mut SnapshotWriter, key: &[u8], value: &[u8]) -> io::Result<usize> {
    for field in [key, value] {
        slice.write_all(&u32::try_from(field.len()).map_err(io::Error::other)?.to_be_bytes())?;
        slice.write_all(field)?;
    }
    Ok(2 * size_of::<u32>() + key.len() + value.len())
}

/// Calls `move_name` for the highest names whose records start with the byte `prefix`, until the slice is
/// full. Returns the border. In a hashed group, this reads all records.
pub fn release(
    context: &Context,
    store: &mut Store,
    release: &mut Release,
    prefix: u8,
    mut move_name: impl FnMut(&mut SliceMover, &[u8]) -> io::Result<()>,
) -> io::Result<Vec<u8>> {
    let mut names = highest_names(context, store, prefix, &release.floor);
    let mut mover = SliceMover { store, slice: &mut release.slice, bytes: 0 };
    let (mut border, mut moved) = (release.floor.clone(), 0);
    while let Some((position, name)) = names.pop_last() {
        move_name(&mut mover, &name)?;
        moved += 1;
        if !names.is_empty() && (mover.bytes >= release.bytes || moved == SLICE_NAMES_MAX) {
            border = position;
            break;
        }
    }
    // Earlier plugin versions accepted names that belong to other ranges. No slice includes those names, so
    // they would be lost when the emptied range is deleted.
    if border == context.bounds().start && store.prefix([prefix]).page(1).next().is_some() {
        return Err(io::Error::other("the range holds names of other ranges, which a merge would lose"));
    }
    release.slice.write_all(&END_MARKER.to_be_bytes())?;
    Ok(border)
}

/// Returns the highest names, keyed by position. Includes one more than a slice can hold, so that the caller
/// can tell whether names remain.
fn highest_names(host: &Host, store: &StoreView, prefix: u8, floor: &[u8]) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let (bounds, key) = (host.bounds(), |name: &[u8]| [&[prefix], name].concat());
    let records = if host.is_hashed() {
        store.prefix([prefix]).take(usize::MAX)
    } else {
        let end = bounds.end.as_deref().map_or_else(|| vec![prefix + 1], key);
        store.range(key(floor), Some(&end)).reversed().take(SLICE_NAMES_MAX + 1)
    };
    let mut names = BTreeMap::new();
    for record in records {
        let name = &record.key[1..];
        let position = host.position_of(name);
        if *position >= *floor && bounds.contains(&position) {
            names.insert(position.into_owned(), name.to_vec());
        }
        if names.len() > SLICE_NAMES_MAX + 1 {
            names.pop_first();
        }
    }
    names
}
