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
    pub(crate) kind: Kind,
    pub(crate) mode: u32,
    pub(crate) modified: SystemTime,
    /// The number of open handles. An open file keeps its content even after it is unlinked.
    open: u32,
}

#[derive(Debug)]
pub(crate) enum Kind {
    File(Content),
    Folder(BTreeMap<OsString, u64>),
}

/// The previous target of a changed directory entry, for undoing the change.
#[derive(Debug)]
struct NameBefore {
    folder: u64,
    name: OsString,
    number: Option<u64>,
}

/// Counts of the unsynced changes that a power cut discarded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lost {
    /// The number of file pages that lost at least one sector.
    pub pages: usize,
    /// The number of creations, renames and removals that were undone.
    pub names: usize,
}

#[derive(Debug)]
pub(crate) struct Tree {
    inodes: BTreeMap<u64, Inode>,
    last_number: u64,
    /// The directory changes that no sync has made durable, oldest first. Each inner list is one atomic
    /// operation, such as a rename.
    unsynced: Vec<Vec<NameBefore>>,
}

impl Tree {
    pub(crate) fn new() -> Self {
        let root = Inode::new(Kind::Folder(BTreeMap::new()), 0o755);
        Self { inodes: BTreeMap::from([(ROOT, root)]), last_number: ROOT, unsynced: Vec::new() }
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
            Kind::File(content) => Ok(content),
            Kind::Folder(_) => Err(Errno::ISDIR),
        }
    }

    pub(crate) fn names(&self, folder: u64) -> Result<&BTreeMap<OsString, u64>, Errno> {
        match &self.inode(folder)?.kind {
            Kind::Folder(names) => Ok(names),
            Kind::File(_) => Err(Errno::NOTDIR),
        }
    }

    pub(crate) fn find(&self, folder: u64, name: &OsStr) -> Result<u64, Errno> {
        self.names(folder)?.get(name).copied().ok_or(Errno::NOENT)
    }

    pub(crate) fn create(&mut self, folder: u64, name: &OsStr, kind: Kind, mode: u32) -> Result<u64, Errno> {
        let number = self.last_number + 1;
        self.link(number, folder, name)?;
        self.last_number = number;
        self.inodes.insert(number, Inode::new(kind, mode));
        Ok(number)
    }

    /// Adds a hard link to the inode `number`.
    pub(crate) fn link(&mut self, number: u64, folder: u64, name: &OsStr) -> Result<(), Errno> {
        if self.names(folder)?.contains_key(name) {
            return Err(Errno::EXIST);
        }
        self.change([(folder, name, Some(number))])
    }

    pub(crate) fn remove(&mut self, folder: u64, name: &OsStr) -> Result<(), Errno> {
        self.check_empty(self.find(folder, name)?)?;
        self.change([(folder, name, None)])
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
        self.change([(from, name, None), (to, new_name, Some(number))])
    }

    fn check_empty(&self, number: u64) -> Result<(), Errno> {
        match &self.inode(number)?.kind {
            Kind::Folder(names) if !names.is_empty() => Err(Errno::NOTEMPTY),
            _ => Ok(()),
        }
    }

    /// Atomically sets or removes directory entries, and records how to undo the change.
    fn change<const NAMES: usize>(
        &mut self,
        names: [(u64, &OsStr, Option<u64>); NAMES],
    ) -> Result<(), Errno> {
        for (folder, ..) in names {
            self.names(folder)?;
        }
        let changed = names.map(|(folder, name, number)| {
            let name = name.to_owned();
            NameBefore { number: self.set_name(folder, name.clone(), number), folder, name }
        });
        self.unsynced.push(changed.into());
        Ok(())
    }

    /// Sets or removes a directory entry, and returns its previous inode number.
    fn set_name(&mut self, folder: u64, name: OsString, number: Option<u64>) -> Option<u64> {
        let Some(Inode { kind: Kind::Folder(names), modified, .. }) = self.inodes.get_mut(&folder) else {
            return None;
        };
        *modified = SystemTime::now();
        match number {
            Some(number) => names.insert(name, number),
            None => names.remove(&name),
        }
    }

    pub(crate) fn open(&mut self, number: u64) -> Result<(), Errno> {
        self.inode_mut(number)?.open += 1;
        Ok(())
    }

    pub(crate) fn close(&mut self, number: u64) {
        if let Ok(inode) = self.inode_mut(number) {
            inode.open = inode.open.saturating_sub(1);
        }
    }

    /// Makes a file's content durable, but not its directory entry. For a directory, makes its entries
    /// durable, but not the files' content.
    pub(crate) fn sync(&mut self, number: u64) -> Result<(), Errno> {
        match &mut self.inode_mut(number)?.kind {
            Kind::File(content) => content.sync(),
            Kind::Folder(_) => self.sync_names(number),
        }
        Ok(())
    }

    fn sync_names(&mut self, folder: u64) {
        let mut folders = BTreeSet::from([folder]);
        let mut others = Vec::new();
        // Iterate backwards, because a durable change makes all earlier changes in the same directories
        // durable.
        for step in mem::take(&mut self.unsynced).into_iter().rev() {
            if step.iter().any(|changed| folders.contains(&changed.folder)) {
                folders.extend(step.iter().map(|changed| changed.folder));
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
            if let Kind::File(content) = &mut inode.kind {
                content.sync();
            }
        }
        self.remove_unreachable();
    }

    /// Reverts all unsynced changes, or a random subset if `random` is given.
    pub(crate) fn lose(&mut self, mut random: Option<&mut Random>) -> Lost {
        let mut lost = Lost { pages: 0, names: self.lose_names(random.as_deref_mut()) };
        for inode in self.inodes.values_mut() {
            inode.open = 0;
            if let Kind::File(content) = &mut inode.kind {
                lost.pages += content.lose(random.as_deref_mut());
            }
        }
        self.remove_unreachable();
        lost
    }

    fn lose_names(&mut self, mut random: Option<&mut Random>) -> usize {
        // Vary the loss rate, to cover both losing almost nothing and losing almost everything.
        let one_in = random.as_deref_mut().map_or(1, |random| [1, 2, 10, 100][random.up_to(3)]);
        let mut folders = BTreeSet::new();
        let mut undone = Vec::new();
        for step in mem::take(&mut self.unsynced) {
            // Every file system persists the changes to one directory in order.
            let is_behind_lost = step.iter().any(|changed| folders.contains(&changed.folder));
            if is_behind_lost || random.as_deref_mut().is_none_or(|random| random.one_in(one_in)) {
                folders.extend(step.iter().map(|changed| changed.folder));
                undone.push(step);
            }
        }
        let names = undone.len();
        for NameBefore { folder, name, number } in undone.into_iter().flatten().rev() {
            self.set_name(folder, name, number);
        }
        names
    }

    /// Removes the inodes that are not linked, not open, and cannot reappear after a power cut.
    fn remove_unreachable(&mut self) {
        let changed = self.unsynced.iter().flatten();
        let mut found: Vec<u64> =
            changed.flat_map(|before| [Some(before.folder), before.number]).flatten().collect();
        found.extend(self.inodes.iter().filter(|(_, inode)| inode.open > 0).map(|(number, _)| *number));
        found.push(ROOT);
        let mut reached = BTreeSet::new();
        while let Some(number) = found.pop() {
            if reached.insert(number)
                && let Ok(names) = self.names(number)
            {
                found.extend(names.values());
            }
        }
        self.inodes.retain(|number, _| reached.contains(number));
    }
}

impl Inode {
    fn new(kind: Kind, mode: u32) -> Self {
        Self { kind, mode, modified: SystemTime::now(), open: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file() -> Kind {
        Kind::File(Content::default())
    }

    fn names(tree: &Tree, folder: u64) -> Vec<&str> {
        tree.names(folder).unwrap().keys().map(|name| name.to_str().unwrap()).collect()
    }

    #[test]
    fn a_file_without_a_synced_folder_is_gone_though_it_was_synced() {
        let mut tree = Tree::new();
        let number = tree.create(ROOT, "a".as_ref(), file(), 0o644).unwrap();
        tree.file_mut(number).unwrap().write(0, b"bytes");
        tree.sync(number).unwrap();
        assert_eq!(tree.lose(None), Lost { pages: 0, names: 1 });
        assert!(names(&tree, ROOT).is_empty() && tree.inode(number).is_err());
    }

    #[test]
    fn names_are_lost_from_some_change_on() {
        let mut left = BTreeSet::new();
        for seed in 0..100 {
            let mut tree = Tree::new();
            for name in ["a", "b", "c"] {
                tree.create(ROOT, name.as_ref(), file(), 0o644).unwrap();
            }
            tree.sync(ROOT).unwrap();
            for name in ["a", "b", "c"] {
                tree.remove(ROOT, name.as_ref()).unwrap();
            }
            tree.lose(Some(&mut Random::new(seed)));
            left.insert(names(&tree, ROOT).concat());
        }
        assert_eq!(left, BTreeSet::from(["", "abc", "bc", "c"].map(str::to_owned)));
    }

    #[test]
    fn what_moves_from_one_folder_to_another_is_in_one_of_them() {
        for seed in 0..100_u64 {
            let mut tree = Tree::new();
            let [from, to] = ["from", "to"]
                .map(|name| tree.create(ROOT, name.as_ref(), Kind::Folder(BTreeMap::new()), 0o755).unwrap());
            let moved = tree.create(from, "old".as_ref(), file(), 0o644).unwrap();
            tree.sync(ROOT).unwrap();
            tree.sync(from).unwrap();
            tree.rename((from, "old".as_ref()), (to, "new".as_ref())).unwrap();
            if seed.is_multiple_of(2) {
                tree.sync(to).unwrap();
            }
            tree.lose(Some(&mut Random::new(seed)));
            let found = [names(&tree, from), names(&tree, to)].concat();
            assert!(found == ["new"] || (found == ["old"] && !seed.is_multiple_of(2)), "{seed}: {found:?}");
            assert!(tree.inode(moved).is_ok());
        }
    }

    #[test]
    fn a_file_that_is_open_stays_without_a_name() {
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
