//! The tree of files and directories, and the unsynced directory changes that a power failure can lose.

use crate::{content::Content, random::Random};
use rustix::io::Errno;
use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::{OsStr, OsString},
    mem,
    time::SystemTime,
};

/// The inode number of the root directory.
pub(crate) const ROOT: u64 = 1;

#[derive(Debug)]
pub(crate) struct Inode {
    pub(crate) kind: InodeKind,
    pub(crate) mode: u32,
    pub(crate) modified: SystemTime,
    /// The number of open handles. An open file keeps its content even after it is unlinked.
    open_count: u32,
}

#[derive(Debug)]
pub(crate) enum InodeKind {
    File(Content),
    Directory(BTreeMap<OsString, u64>),
}

/// The previous target of a changed directory entry, for undoing the change.
#[derive(Debug)]
struct UndoEntry {
    directory: u64,
    name: OsString,
    previous_inode: Option<u64>,
}

/// Counts of the unsynced changes that a power cut discarded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LostChanges {
    /// The number of file pages that lost at least one sector.
    pub pages: usize,
    /// The number of creations, renames and removals that were undone.
    pub directory_changes: usize,
}

#[derive(Debug)]
pub(crate) struct Tree {
    inodes: BTreeMap<u64, Inode>,
    last_inode: u64,
    /// The directory changes that no sync has made durable, oldest first. Each inner list is one atomic
    /// operation, such as a rename.
    unsynced: Vec<Vec<UndoEntry>>,
}

impl Tree {
    pub(crate) fn new() -> Self {
        let root = Inode::new(InodeKind::Directory(BTreeMap::new()), 0o755);
        Self { inodes: BTreeMap::from([(ROOT, root)]), last_inode: ROOT, unsynced: Vec::new() }
    }

    pub(crate) fn inode(&self, number: u64) -> Result<&Inode, Errno> {
        self.inodes.get(&number).ok_or(Errno::NOENT)
    }

    pub(crate) fn inode_mut(&mut self, number: u64) -> Result<&mut Inode, Errno> {
        self.inodes.get_mut(&number).ok_or(Errno::NOENT)
    }

    pub(crate) fn file_mut(&mut self, number: u64) -> Result<&mut Content, Errno> {
        let inode = self.inode_mut(number)?;
        inode.modified = SystemTime::now();
        match &mut inode.kind {
            InodeKind::File(content) => Ok(content),
            InodeKind::Directory(_) => Err(Errno::ISDIR),
        }
    }

    pub(crate) fn entries(&self, directory: u64) -> Result<&BTreeMap<OsString, u64>, Errno> {
        match &self.inode(directory)?.kind {
            InodeKind::Directory(names) => Ok(names),
            InodeKind::File(_) => Err(Errno::NOTDIR),
        }
    }

    pub(crate) fn find(&self, directory: u64, name: &OsStr) -> Result<u64, Errno> {
        self.entries(directory)?.get(name).copied().ok_or(Errno::NOENT)
    }

    pub(crate) fn create(
        &mut self,
        directory: u64,
        name: &OsStr,
        kind: InodeKind,
        mode: u32,
    ) -> Result<u64, Errno> {
        let number = self.last_inode + 1;
        self.link(number, directory, name)?;
        self.last_inode = number;
        self.inodes.insert(number, Inode::new(kind, mode));
        Ok(number)
    }

    /// Adds a hard link to the inode `number`.
    pub(crate) fn link(&mut self, number: u64, directory: u64, name: &OsStr) -> Result<(), Errno> {
        if self.entries(directory)?.contains_key(name) {
            return Err(Errno::EXIST);
        }
        self.change_entries([(directory, name, Some(number))])
    }

    pub(crate) fn remove(&mut self, directory: u64, name: &OsStr) -> Result<(), Errno> {
        self.check_empty(self.find(directory, name)?)?;
        self.change_entries([(directory, name, None)])
    }

    /// Moves a directory entry, replacing the target if it exists.
    pub(crate) fn rename(
        &mut self,
        (from, name): (u64, &OsStr),
        (to, new_name): (u64, &OsStr),
    ) -> Result<(), Errno> {
        let number = self.find(from, name)?;
        match self.find(to, new_name) {
            Ok(same) if same == number => return Ok(()),
            Ok(replaced) => self.check_empty(replaced)?,
            Err(_) => {}
        }
        self.change_entries([(from, name, None), (to, new_name, Some(number))])
    }

    fn check_empty(&self, number: u64) -> Result<(), Errno> {
        match &self.inode(number)?.kind {
            InodeKind::Directory(names) if !names.is_empty() => Err(Errno::NOTEMPTY),
            _ => Ok(()),
        }
    }

    /// Atomically sets or removes directory entries, and records how to undo the change.
    fn change_entries<const NAMES: usize>(
        &mut self,
        names: [(u64, &OsStr, Option<u64>); NAMES],
    ) -> Result<(), Errno> {
        for (directory, ..) in names {
            self.entries(directory)?;
        }
        let changed = names.map(|(directory, name, number)| {
            let name = name.to_owned();
            UndoEntry { previous_inode: self.set_entry(directory, name.clone(), number), directory, name }
        });
        self.unsynced.push(changed.into());
        Ok(())
    }

    /// Sets or removes a directory entry, and returns its previous inode number.
    fn set_entry(&mut self, directory: u64, name: OsString, number: Option<u64>) -> Option<u64> {
        let Some(Inode { kind: InodeKind::Directory(names), modified, .. }) = self.inodes.get_mut(&directory)
        else {
            return None;
        };
        *modified = SystemTime::now();
        match number {
            Some(number) => names.insert(name, number),
            None => names.remove(&name),
        }
    }

    pub(crate) fn open(&mut self, number: u64) -> Result<(), Errno> {
        self.inode_mut(number)?.open_count += 1;
        Ok(())
    }

    pub(crate) fn close(&mut self, number: u64) {
        if let Ok(inode) = self.inode_mut(number) {
            inode.open_count = inode.open_count.saturating_sub(1);
        }
    }

    /// Makes a file's content durable, but not its directory entry. For a directory, makes its entries
    /// durable, but not the files' content.
    pub(crate) fn sync(&mut self, number: u64) -> Result<(), Errno> {
        match &mut self.inode_mut(number)?.kind {
            InodeKind::File(content) => content.sync(),
            InodeKind::Directory(_) => self.sync_entries(number),
        }
        Ok(())
    }

    fn sync_entries(&mut self, directory: u64) {
        let mut directories = BTreeSet::from([directory]);
        let mut others = Vec::new();
        // Iterate backwards, because a durable change makes all earlier changes in the same directories
        // durable.
        for step in mem::take(&mut self.unsynced).into_iter().rev() {
            if step.iter().any(|changed| directories.contains(&changed.directory)) {
                directories.extend(step.iter().map(|changed| changed.directory));
            } else {
                others.push(step);
            }
        }
        others.reverse();
        self.unsynced = others;
        self.remove_unreachable();
    }

    /// Makes all changes durable.
    pub(crate) fn sync_all(&mut self) {
        self.unsynced.clear();
        for inode in self.inodes.values_mut() {
            if let InodeKind::File(content) = &mut inode.kind {
                content.sync();
            }
        }
        self.remove_unreachable();
    }

    /// Reverts all unsynced changes, or a random subset if `random` is given.
    pub(crate) fn lose_unsynced(&mut self, mut random: Option<&mut Random>) -> LostChanges {
        let mut lost = LostChanges { pages: 0, directory_changes: self.lose_entries(random.as_deref_mut()) };
        for inode in self.inodes.values_mut() {
            inode.open_count = 0;
            if let InodeKind::File(content) = &mut inode.kind {
                lost.pages += content.lose_unsynced(random.as_deref_mut());
            }
        }
        self.remove_unreachable();
        lost
    }

    fn lose_entries(&mut self, mut random: Option<&mut Random>) -> usize {
        // Vary the loss rate, to cover both losing almost nothing and losing almost everything.
        let one_in = random.as_deref_mut().map_or(1, |random| [1, 2, 10, 100][random.up_to(3)]);
        let mut directories = BTreeSet::new();
        let mut undone = Vec::new();
        for step in mem::take(&mut self.unsynced) {
            // Every file system persists the changes to one directory in order.
            let follows_lost_change = step.iter().any(|changed| directories.contains(&changed.directory));
            if follows_lost_change || random.as_deref_mut().is_none_or(|random| random.one_in(one_in)) {
                directories.extend(step.iter().map(|changed| changed.directory));
                undone.push(step);
            }
        }
        let names = undone.len();
        for UndoEntry { directory, name, previous_inode } in undone.into_iter().flatten().rev() {
            self.set_entry(directory, name, previous_inode);
        }
        names
    }

    /// Removes the inodes that are not linked, not open, and cannot reappear after a power cut.
    fn remove_unreachable(&mut self) {
        let changed = self.unsynced.iter().flatten();
        let mut found: Vec<u64> =
            changed.flat_map(|before| [Some(before.directory), before.previous_inode]).flatten().collect();
        found.extend(self.inodes.iter().filter(|(_, inode)| inode.open_count > 0).map(|(number, _)| *number));
        found.push(ROOT);
        let mut reached = BTreeSet::new();
        while let Some(number) = found.pop() {
            if reached.insert(number)
                && let Ok(names) = self.entries(number)
            {
                found.extend(names.values());
            }
        }
        self.inodes.retain(|number, _| reached.contains(number));
    }
}

impl Inode {
    fn new(kind: InodeKind, mode: u32) -> Self {
        Self { kind, mode, modified: SystemTime::now(), open_count: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file() -> InodeKind {
        InodeKind::File(Content::default())
    }

    fn names(tree: &Tree, directory: u64) -> Vec<&str> {
        tree.entries(directory).unwrap().keys().map(|name| name.to_str().unwrap()).collect()
    }

    #[test]
    fn synced_file_is_lost_if_directory_is_unsynced() {
        let mut tree = Tree::new();
        let number = tree.create(ROOT, "a".as_ref(), file(), 0o644).unwrap();
        tree.file_mut(number).unwrap().write(0, b"bytes");
        tree.sync(number).unwrap();
        assert_eq!(tree.lose_unsynced(None), LostChanges { pages: 0, directory_changes: 1 });
        assert!(names(&tree, ROOT).is_empty() && tree.inode(number).is_err());
    }

    #[test]
    fn power_cut_loses_only_a_suffix_of_unsynced_directory_changes() {
        let mut survivors = BTreeSet::new();
        for seed in 0..100 {
            let mut tree = Tree::new();
            for name in ["a", "b", "c"] {
                tree.create(ROOT, name.as_ref(), file(), 0o644).unwrap();
            }
            tree.sync(ROOT).unwrap();
            for name in ["a", "b", "c"] {
                tree.remove(ROOT, name.as_ref()).unwrap();
            }
            tree.lose_unsynced(Some(&mut Random::new(seed)));
            survivors.insert(names(&tree, ROOT).concat());
        }
        assert_eq!(survivors, BTreeSet::from(["", "abc", "bc", "c"].map(str::to_owned)));
    }

    #[test]
    fn rename_across_directories_is_atomic() {
        for seed in 0..100_u64 {
            let mut tree = Tree::new();
            let [from, to] = ["from", "to"].map(|name| {
                tree.create(ROOT, name.as_ref(), InodeKind::Directory(BTreeMap::new()), 0o755).unwrap()
            });
            let moved = tree.create(from, "old".as_ref(), file(), 0o644).unwrap();
            tree.sync(ROOT).unwrap();
            tree.sync(from).unwrap();
            tree.rename((from, "old".as_ref()), (to, "new".as_ref())).unwrap();
            if seed.is_multiple_of(2) {
                tree.sync(to).unwrap();
            }
            tree.lose_unsynced(Some(&mut Random::new(seed)));
            let found = [names(&tree, from), names(&tree, to)].concat();
            assert!(found == ["new"] || (found == ["old"] && !seed.is_multiple_of(2)), "{seed}: {found:?}");
            assert!(tree.inode(moved).is_ok());
        }
    }

    #[test]
    fn unlinked_file_is_retained_while_open() {
        let mut tree = Tree::new();
        let number = tree.create(ROOT, "a".as_ref(), file(), 0o644).unwrap();
        tree.open(number).unwrap();
        tree.remove(ROOT, "a".as_ref()).unwrap();
        tree.sync(ROOT).unwrap();
        assert!(tree.inode(number).is_ok());
        tree.close(number);
        tree.sync(ROOT).unwrap();
        assert!(tree.inode(number).is_err());
    }
}
