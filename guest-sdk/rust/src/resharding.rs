//! The traits that let ranges split and merge.

use crate::{Context, MemoryMachine, Position, SnapshotReader, SnapshotWriter, Store, StoreMachine};
use std::io::{self, BufRead};

/// The host's request for one slice of a range's highest positions.
#[derive(Debug)]
#[non_exhaustive]
pub struct Release {
    /// The lowest position that may be released.
    pub floor: Vec<u8>,
    /// The target size of the slice, in bytes. Exceed it rather than divide the state of one position.
    pub bytes: usize,
    /// Receives the released state.
    pub slice: SnapshotWriter,
}

/// A store machine whose ranges can split and merge. Export it with `export_store_machine!(Machine, resharding)`.
///
/// Both methods must be deterministic. Their context has the log time and can change timers. Its log index is 0,
/// and it cannot emit events. [`Store::release_pairs`] and [`Store::adopt_pairs`] do the work for most machines.
pub trait StoreResharding: StoreMachine {
    /// Chooses a border, moves the state of all positions from there upwards into the slice, and returns the
    /// border. Returns the floor if no state remains at or above it.
    ///
    /// # Errors
    /// An error discards the writes, and stops the resharding.
    fn release(&self, context: &Context, store: &mut Store, release: &mut Release) -> io::Result<Vec<u8>>;

    /// Adds a whole slice to the state, and sets the timers that it needs.
    ///
    /// # Errors
    /// An error discards the writes, and returns the slice to the range that released it.
    fn adopt(&self, context: &Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()>;
}

/// A memory machine whose ranges can split and merge. Export it with `export_memory_machine!(Machine, resharding)`.
///
/// The rules of [`StoreResharding`] apply. Keep the state ordered by position, for example in a `BTreeMap`.
pub trait MemoryResharding: MemoryMachine {
    /// Chooses a border, moves the state of all positions from there upwards into the slice, and returns the
    /// border. Returns the floor if no state remains at or above it.
    ///
    /// # Errors
    /// An error stops the resharding. The host restores the state.
    fn release(&mut self, context: &Context, release: &mut Release) -> io::Result<Vec<u8>>;

    /// Adds a whole slice to the state, and sets the timers that it needs.
    ///
    /// # Errors
    /// An error returns the slice to the range that released it. The host restores the state.
    fn adopt(&mut self, context: &Context, slice: &mut SnapshotReader) -> io::Result<()>;
}

fn context(time_ms: u64) -> Context {
    Context::new(Position { time_ms, ..Position::default() })
}

pub(crate) fn run_release(
    time_ms: u64,
    floor: Vec<u8>,
    bytes: u32,
    release: impl FnOnce(&Context, &mut Release) -> io::Result<Vec<u8>>,
) -> Result<Vec<u8>, String> {
    let mut request = Release { floor, bytes: bytes as usize, slice: SnapshotWriter::default() };
    let border = release(&context(time_ms), &mut request).map_err(|error| error.to_string())?;
    request.slice.finish();
    Ok(border)
}

pub(crate) fn run_adopt(
    time_ms: u64,
    adopt: impl FnOnce(&Context, &mut SnapshotReader) -> io::Result<()>,
) -> Result<(), String> {
    let mut slice = SnapshotReader::default();
    adopt(&context(time_ms), &mut slice).map_err(|error| error.to_string())?;
    match slice.fill_buf() {
        Ok([]) => Ok(()),
        _ => Err("adopt did not read the whole slice".into()),
    }
}
