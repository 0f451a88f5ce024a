//! Zeros at the end of the write-ahead file, over which RocksDB writes the next records.
//!
//! The sync of a file that has grown also waits for its new length and blocks to be recorded, which is a third of its
//! time or more. RocksDB writes at its own position, whatever the length of the file, and takes zeros for no records. They
//! are only ever appended, so they cannot replace anything.

use crate::log_file::log_files;
use std::{
    fs::File,
    io::{self, Write},
    path::Path,
};

/// So many are appended at a time, and synced with the next record.
const ZEROS_BYTES: usize = 512 << 10;
/// They are written in small pieces: the system keeps what one write brings as a whole, and goes through all of that
/// for each sync.
const PIECE_BYTES: usize = 16 << 10;
/// Larger records get none: to write their bytes twice costs more than it saves.
const RECORD_BYTES_MAX: usize = 32 << 10;
/// What the file has of a record besides its changes, rounded up.
const RECORD_FRAME_BYTES: usize = 24;

/// About how many zeros are left. Where RocksDB has begun another file there are none until these would be used up.
#[derive(Default)]
pub(super) struct ZerosAhead {
    bytes: usize,
}

impl ZerosAhead {
    /// Makes room for a record of so many bytes, which this database is about to write.
    pub(super) fn prepare(&mut self, database: &Path, bytes: usize) {
        let bytes = bytes + RECORD_FRAME_BYTES;
        if bytes > self.bytes && bytes <= RECORD_BYTES_MAX {
            self.bytes += ZEROS_BYTES;
            if let Err(error) = append_zeros(database) {
                // A disk that is full or broken fails the record as well.
                tracing::debug!(%error, "no zeros were appended to the write-ahead file");
            }
        }
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

fn append_zeros(database: &Path) -> io::Result<()> {
    let Some(path) = log_files(database).map_err(io::Error::other)?.pop() else { return Ok(()) };
    let mut file = File::options().append(true).open(path)?;
    (0..ZEROS_BYTES / PIECE_BYTES).try_for_each(|_| file.write_all(&[0; PIECE_BYTES]))
}
