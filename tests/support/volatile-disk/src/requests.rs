//! Handles the kernel's FUSE requests.

use crate::{
    SyncFault,
    content::Content,
    files::FileSelector,
    tree::{Inode, InodeKind, Tree},
    wire::{FieldReader, Reply, VERSION, operation},
};
use rustix::io::Errno;
use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::File,
    io::{ErrorKind, Read, Write},
    os::unix::ffi::OsStrExt,
    sync::{Mutex, PoisonError},
    time::UNIX_EPOCH,
};

/// `FUSE_ASYNC_READ`, `FUSE_BIG_WRITES` (more than one page) and `FUSE_MAX_PAGES` (more than 32 pages).
const INIT_FLAGS: u32 = 1 | (1 << 5) | (1 << 22);
const WRITE_BYTES_MAX: u32 = 1 << 20;
const WRITE_PAGES_MAX: u16 = 256;
/// The largest write, plus space for its headers.
const REQUEST_BYTES_MAX: usize = (1 << 20) + 4096;
/// How long the kernel may cache entries and attributes. All changes go through the kernel, so its cache
/// stays valid.
const CACHE_TTL_SECONDS: u64 = 3600;
/// Lets the kernel keep a file's cached pages when the file is opened again.
const FOPEN_KEEP_CACHE: u32 = 1 << 1;
const BLOCK_BYTES: u32 = 4096;
/// The capacity reported by `statfs`, which is effectively unlimited.
const BLOCKS: u64 = 1 << 28;
const NAME_BYTES_MAX: u32 = 255;
const DIRECTORY: u32 = 0o040_000;
const FILE: u32 = 0o100_000;
/// Flags of `SETATTR` that select the attributes to change.
const SET_MODE: u32 = 1;
const SET_LENGTH: u32 = 1 << 3;
/// A flag of `RENAME2`: fail if the target exists.
const RENAME_NOREPLACE: u32 = 1;
/// A flag of `FALLOCATE`: reserve space without changing the file's length.
const FALLOC_KEEP_SIZE: u32 = 1;

/// The state of the simulated disk. Without power, every request fails.
#[derive(Debug)]
pub(crate) struct Disk {
    pub(crate) tree: Tree,
    pub(crate) has_power: bool,
    /// If set, syncs succeed without persisting anything.
    pub(crate) ignores_syncs: bool,
    /// A fault to inject into the next sync of one of these files.
    pub(crate) sync_fault: Option<(FileSelector, SyncFault)>,
    /// The entries that each open directory had when it was opened, by handle.
    open_directories: BTreeMap<u64, Vec<(OsString, u64)>>,
    last_directory_handle: u64,
    /// The user ID and group ID that own every file.
    owner: [u32; 2],
}

/// Serves requests until the disk is unmounted.
pub(crate) fn serve(mut device: &File, disk: &Mutex<Disk>) {
    let mut request = vec![0; REQUEST_BYTES_MAX];
    loop {
        let length = match device.read(&mut request) {
            Ok(length) => length,
            // The request was interrupted.
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::Interrupted) => continue,
            Err(_) => return,
        };
        let reply = disk.lock().unwrap_or_else(PoisonError::into_inner).handle_request(&request[..length]);
        if let Some(reply) = reply {
            // The requesting process may have exited.
            let _ = device.write(&reply);
        }
    }
}

impl Disk {
    pub(crate) fn new(owner: [u32; 2]) -> Self {
        let tree = Tree::new();
        Self {
            tree,
            has_power: true,
            ignores_syncs: false,
            sync_fault: None,
            open_directories: BTreeMap::new(),
            last_directory_handle: 0,
            owner,
        }
    }

    /// Handles a request, and returns the encoded reply, or `None` if the request takes no reply.
    fn handle_request(&mut self, request: &[u8]) -> Option<Vec<u8>> {
        let mut fields = FieldReader(request);
        let (_length, opcode) = (fields.u32(), fields.u32());
        let (request, inode) = (fields.u64(), fields.u64());
        let _credentials: [u8; 16] = fields.bytes();
        // FUSE expects no reply to these.
        if matches!(opcode, operation::FORGET | operation::BATCH_FORGET | operation::INTERRUPT) {
            return None;
        }
        let (error, reply) = match self.execute(opcode, inode, fields) {
            Ok(reply) => (0, reply),
            Err(error) => (-error.raw_os_error(), Reply::default()),
        };
        let length = u32::try_from(reply.0.len() + 16).expect("the reply length fits in a u32");
        let header = Reply::default().u32s([length]).bytes(&error.to_ne_bytes()).u64s([request]);
        Some(header.bytes(&reply.0).0)
    }

    fn execute(&mut self, opcode: u32, inode: u64, mut fields: FieldReader<'_>) -> Result<Reply, Errno> {
        let empty = Reply::default();
        // Closing files and unmounting must work without power.
        if !self.has_power
            && !matches!(opcode, operation::RELEASE | operation::RELEASEDIR | operation::DESTROY)
        {
            return Err(Errno::IO);
        }
        match opcode {
            operation::LOOKUP => self.entry(self.tree.find(inode, fields.name())?),
            operation::GETATTR => self.attributes(inode),
            operation::SETATTR => self.set_attributes(inode, fields),
            operation::MKDIR => {
                let (mode, _mask) = (fields.u32(), fields.u32());
                let directory = InodeKind::Directory(BTreeMap::new());
                let inode_number = self.tree.create(inode, fields.name(), directory, mode)?;
                self.entry(inode_number)
            }
            operation::UNLINK | operation::RMDIR => self.tree.remove(inode, fields.name()).map(|()| empty),
            operation::RENAME => self.rename(inode, fields.u64(), 0, fields),
            operation::LINK => {
                let inode_number = fields.u64();
                self.tree.link(inode_number, inode, fields.name())?;
                self.entry(inode_number)
            }
            operation::OPEN => self.tree.open(inode).map(|()| empty.u64s([0]).u32s([FOPEN_KEEP_CACHE, 0])),
            operation::READ => {
                let (_handle, offset) = (fields.u64(), fields.length());
                let length = usize::try_from(fields.u32()).unwrap_or(usize::MAX);
                match &self.tree.inode(inode)?.kind {
                    InodeKind::File(content) => Ok(empty.bytes(content.read(offset, length))),
                    InodeKind::Directory(_) => Err(Errno::ISDIR),
                }
            }
            operation::WRITE => {
                let (_handle, offset, length) = (fields.u64(), fields.length(), fields.u32());
                let _flags_and_owner: [u8; 20] = fields.bytes();
                self.tree.file_mut(inode)?.write(offset, fields.0);
                Ok(empty.u32s([length, 0]))
            }
            operation::STATFS => {
                Ok(empty.u64s([BLOCKS; 5]).u32s([BLOCK_BYTES, NAME_BYTES_MAX, BLOCK_BYTES, 0]).u32s([0; 6]))
            }
            operation::RELEASE => {
                self.tree.close(inode);
                Ok(empty)
            }
            operation::FSYNC | operation::FSYNCDIR if self.ignores_syncs => Ok(empty),
            operation::FSYNC | operation::FSYNCDIR => self.sync(inode).map(|()| empty),
            operation::FLUSH | operation::DESTROY => Ok(empty),
            operation::INIT => Ok(empty
                .u32s(VERSION)
                .u32s([WRITE_BYTES_MAX, INIT_FLAGS])
                .u16s([16, 12])
                .u32s([WRITE_BYTES_MAX, 1])
                .u16s([WRITE_PAGES_MAX, 0])
                .u32s([0; 8])),
            operation::OPENDIR => self.open_directory(inode),
            operation::READDIR => self.read_directory(fields),
            operation::RELEASEDIR => {
                self.open_directories.remove(&fields.u64());
                Ok(empty)
            }
            operation::CREATE => {
                let (_flags, mode, _mask, _more_flags) =
                    (fields.u32(), fields.u32(), fields.u32(), fields.u32());
                let file = InodeKind::File(Content::default());
                let inode_number = self.tree.create(inode, fields.name(), file, mode)?;
                self.tree.open(inode_number)?;
                Ok(self.entry(inode_number)?.u64s([0]).u32s([FOPEN_KEEP_CACHE, 0]))
            }
            operation::FALLOCATE => {
                let (_handle, offset, length, flags) =
                    (fields.u64(), fields.length(), fields.length(), fields.u32());
                match flags {
                    FALLOC_KEEP_SIZE => {}
                    0 => {
                        let file = self.tree.file_mut(inode)?;
                        file.set_length(file.length().max(offset.saturating_add(length)));
                    }
                    _ => return Err(Errno::OPNOTSUPP),
                }
                Ok(empty)
            }
            operation::RENAME2 => {
                let (to, flags, _unused) = (fields.u64(), fields.u32(), fields.u32());
                self.rename(inode, to, flags, fields)
            }
            _ => Err(Errno::NOSYS),
        }
    }

    fn sync(&mut self, inode: u64) -> Result<(), Errno> {
        let fault = self.sync_fault.take_if(|(files, _)| files.list(&self.tree).any(|file| file == inode));
        let Some((_, fault)) = fault else { return self.tree.sync(inode) };
        self.has_power = fault != SyncFault::PowerCut;
        Err(Errno::IO)
    }

    fn rename(
        &mut self,
        from: u64,
        to: u64,
        flags: u32,
        mut fields: FieldReader<'_>,
    ) -> Result<Reply, Errno> {
        let (name, new_name) = (fields.name(), fields.name());
        match flags {
            0 => {}
            RENAME_NOREPLACE if self.tree.find(to, new_name).is_ok() => return Err(Errno::EXIST),
            RENAME_NOREPLACE => {}
            _ => return Err(Errno::INVAL),
        }
        self.tree.rename((from, name), (to, new_name)).map(|()| Reply::default())
    }

    fn set_attributes(&mut self, inode: u64, mut fields: FieldReader<'_>) -> Result<Reply, Errno> {
        let (valid_flags, _unused, _handle, length) =
            (fields.u32(), fields.u32(), fields.u64(), fields.length());
        let _owner_and_times: [u8; 44] = fields.bytes();
        let mode = fields.u32();
        if valid_flags & SET_LENGTH != 0 {
            self.tree.file_mut(inode)?.set_length(length);
        }
        if valid_flags & SET_MODE != 0 {
            self.tree.inode_mut(inode)?.mode = mode;
        }
        self.attributes(inode)
    }

    /// Returns the reply to a lookup of this inode (`fuse_entry_out`).
    fn entry(&self, inode_number: u64) -> Result<Reply, Errno> {
        let inode = self.tree.inode(inode_number)?;
        let header =
            Reply::default().u64s([inode_number, 0, CACHE_TTL_SECONDS, CACHE_TTL_SECONDS]).u32s([0, 0]);
        Ok(self.add_attributes(header, inode_number, inode))
    }

    fn attributes(&self, inode_number: u64) -> Result<Reply, Errno> {
        let inode = self.tree.inode(inode_number)?;
        Ok(self.add_attributes(Reply::default().u64s([CACHE_TTL_SECONDS]).u32s([0, 0]), inode_number, inode))
    }

    fn add_attributes(&self, reply: Reply, inode_number: u64, inode: &Inode) -> Reply {
        let (kind, length) = match &inode.kind {
            InodeKind::File(content) => (FILE, content.length() as u64),
            InodeKind::Directory(_) => (DIRECTORY, 0),
        };
        let modified = inode.modified.duration_since(UNIX_EPOCH).unwrap_or_default();
        let (seconds, nanoseconds) = (modified.as_secs(), modified.subsec_nanos());
        let ([user, group], mode) = (self.owner, kind | (inode.mode & 0o7777));
        reply.u64s([inode_number, length, length.div_ceil(512), seconds, seconds, seconds]).u32s([
            nanoseconds,
            nanoseconds,
            nanoseconds,
            mode,
            1,
            user,
            group,
            0,
            BLOCK_BYTES,
            0,
        ])
    }

    fn open_directory(&mut self, directory: u64) -> Result<Reply, Errno> {
        let names = self
            .tree
            .entries(directory)?
            .iter()
            .map(|(name, inode_number)| (name.clone(), *inode_number))
            .collect();
        self.last_directory_handle += 1;
        self.open_directories.insert(self.last_directory_handle, names);
        Ok(Reply::default().u64s([self.last_directory_handle]).u32s([0, 0]))
    }

    /// Returns as many entries as fit in the kernel's buffer, starting at the requested offset.
    fn read_directory(&self, mut fields: FieldReader<'_>) -> Result<Reply, Errno> {
        let (handle, first) = (fields.u64(), fields.length());
        let capacity = usize::try_from(fields.u32()).unwrap_or(usize::MAX);
        let names = self.open_directories.get(&handle).ok_or(Errno::BADF)?;
        let mut reply = Reply::default();
        for (index, (name, inode_number)) in names.iter().enumerate().skip(first) {
            let kind = match self.tree.inode(*inode_number).map(|inode| &inode.kind) {
                Ok(InodeKind::File(_)) => FILE,
                Ok(InodeKind::Directory(_)) => DIRECTORY,
                Err(_) => continue,
            };
            let length = u32::try_from(name.len()).unwrap_or(NAME_BYTES_MAX);
            let entry = Reply::default()
                .u64s([*inode_number, index as u64 + 1])
                .u32s([length, kind >> 12])
                .bytes(name.as_bytes());
            let padding = entry.0.len().next_multiple_of(8) - entry.0.len();
            let entry = entry.bytes(&[0; 8][..padding]);
            if reply.0.len() + entry.0.len() > capacity {
                break;
            }
            reply = reply.bytes(&entry.0);
        }
        Ok(reply)
    }
}
