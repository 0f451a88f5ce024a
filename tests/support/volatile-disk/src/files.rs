//! Selects files by directory and extension.

use crate::tree::{ROOT, Tree};
use rustix::io::Errno;
use std::path::Path;

/// Selects the files with a given extension in one directory, including files that are created later.
#[derive(Debug)]
pub(crate) struct FileSelector {
    pub(crate) directory: u64,
    extension: &'static str,
}

impl FileSelector {
    /// `directory` is relative to the root of the disk.
    pub(crate) fn new(tree: &Tree, directory: &Path, extension: &'static str) -> Result<Self, Errno> {
        let directory = directory.iter().try_fold(ROOT, |parent, name| tree.find(parent, name))?;
        Ok(Self { directory, extension })
    }

    /// Returns the inodes of the matching files, ordered by name.
    pub(crate) fn list(&self, tree: &Tree) -> impl Iterator<Item = u64> {
        let names = tree.entries(self.directory).into_iter().flatten();
        names
            .filter(|(name, _)| Path::new(name).extension().is_some_and(|found| found == self.extension))
            .map(|(_, inode)| *inode)
    }
}
