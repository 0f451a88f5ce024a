//! Handles the kernel's FUSE requests.

use crate::{
    SyncFault,
    content::Content,
    files::Files,
    tree::{Inode, Kind, Tree},
    wire::{Fields, Reply, VERSION, operation},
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
const FEATURES: u32 = 1 | (1 << 5) | (1 << 22);
const WRITE_BYTES_MAX: u32 = 1 << 20;
const WRITE_PAGES_MAX: u16 = 256;
/// The largest write, plus space for its headers.
const REQUEST_BYTES_MAX: usize = (1 << 20) + 4096;
/// How long the kernel may cache entries and attributes. All changes go through the kernel, so its cache
/// stays valid.
const KNOWN_SECONDS: u64 = 3600;
/// Lets the kernel keep a file's cached pages when the file is opened again.
const KEEP_BYTES: u32 = 1 << 1;
const BLOCK_BYTES: u32 = 4096;
/// The capacity reported by `statfs`, which is effectively unlimited.
const BLOCKS: u64 = 1 << 28;
const NAME_BYTES_MAX: u32 = 255;
const FOLDER: u32 = 0o040_000;
const FILE: u32 = 0o100_000;
/// Flags of `SETATTR` that select the attributes to change.
const SET_MODE: u32 = 1;
const SET_LENGTH: u32 = 1 << 3;
/// A flag of `RENAME2`: fail if the target exists.
const KEEP_REPLACED: u32 = 1;
/// A flag of `FALLOCATE`: reserve space without changing the file's length.
const KEEP_LENGTH: u32 = 1;

/// The state of the simulated disk. Without power, every request fails.
#[derive(Debug)]
pub(crate) struct Disk {
    pub(crate) tree: Tree,
    pub(crate) has_power: bool,
    /// If set, syncs succeed without persisting anything.
    pub(crate) ignores_syncs: bool,
    /// A fault to inject into the next sync of one of these files.
    pub(crate) sync_fault: Option<(Files, SyncFault)>,
    /// The entries of each open directory as of its opening, by handle.
    reading: BTreeMap<u64, Vec<(OsString, u64)>>,
    last_reading: u64,
    /// The user ID and group ID that own every file.
    owner: [u32; 2],
}

/// Serves requests until the disk is unmounted.
pub(crate) fn answer_all(mut device: &File, disk: &Mutex<Disk>) {
    let mut request = vec![0; REQUEST_BYTES_MAX];
    loop {
        let length = match device.read(&mut request) {
            Ok(length) => length,
            // The request was interrupted.
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::Interrupted) => continue,
            Err(_) => return,
        };
        let reply = disk.lock().unwrap_or_else(PoisonError::into_inner).answer(&request[..length]);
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
            reading: BTreeMap::new(),
            last_reading: 0,
            owner,
        }
    }

    /// Handles a request, and returns the encoded reply, or `None` if the request takes no reply.
    fn answer(&mut self, request: &[u8]) -> Option<Vec<u8>> {
        let mut fields = Fields(request);
        let (_length, asked) = (fields.u32(), fields.u32());
        let (request, inode) = (fields.u64(), fields.u64());
        let _who_asks: [u8; 16] = fields.bytes();
        // FUSE expects no reply to these.
        if matches!(asked, operation::FORGET | operation::BATCH_FORGET | operation::INTERRUPT) {
            return None;
        }
        let (error, reply) = match self.carry_out(asked, inode, fields) {
            Ok(reply) => (0, reply),
            Err(error) => (-error.raw_os_error(), Reply::default()),
        };
        let length = u32::try_from(reply.0.len() + 16).expect("the reply length fits in a u32");
        let header = Reply::default().u32s([length]).bytes(&error.to_ne_bytes()).u64s([request]);
        Some(header.bytes(&reply.0).0)
    }

    fn carry_out(&mut self, asked: u32, inode: u64, mut fields: Fields<'_>) -> Result<Reply, Errno> {
        let nothing = Reply::default();
        // Closing files and unmounting must work without power.
        if !self.has_power
            && !matches!(asked, operation::RELEASE | operation::RELEASEDIR | operation::DESTROY)
        {
            return Err(Errno::IO);
        }
        match asked {
            operation::LOOKUP => self.entry(self.tree.find(inode, fields.name())?),
            operation::GETATTR => self.attributes(inode),
            operation::SETATTR => self.set_attributes(inode, fields),
            operation::MKDIR => {
                let (mode, _mask) = (fields.u32(), fields.u32());
                let folder = Kind::Folder(BTreeMap::new());
                let number = self.tree.create(inode, fields.name(), folder, mode)?;
                self.entry(number)
            }
            operation::UNLINK | operation::RMDIR => self.tree.remove(inode, fields.name()).map(|()| nothing),
            operation::RENAME => self.rename(inode, fields.u64(), 0, fields),
            operation::LINK => {
                let number = fields.u64();
                self.tree.link(number, inode, fields.name())?;
                self.entry(number)
            }
            operation::OPEN => self.tree.open(inode).map(|()| nothing.u64s([0]).u32s([KEEP_BYTES, 0])),
            operation::READ => {
                let (_handle, offset) = (fields.u64(), fields.length());
                let length = usize::try_from(fields.u32()).unwrap_or(usize::MAX);
                match &self.tree.inode(inode)?.kind {
                    Kind::File(content) => Ok(nothing.bytes(content.read(offset, length))),
                    Kind::Folder(_) => Err(Errno::ISDIR),
                }
            }
            operation::WRITE => {
                let (_handle, offset, length) = (fields.u64(), fields.length(), fields.u32());
                let _flags_and_owner: [u8; 20] = fields.bytes();
                self.tree.file_mut(inode)?.write(offset, fields.0);
                Ok(nothing.u32s([length, 0]))
            }
            operation::STATFS => {
                Ok(nothing.u64s([BLOCKS; 5]).u32s([BLOCK_BYTES, NAME_BYTES_MAX, BLOCK_BYTES, 0]).u32s([0; 6]))
            }
            operation::RELEASE => {
                self.tree.close(inode);
                Ok(nothing)
            }
            operation::FSYNC | operation::FSYNCDIR if self.ignores_syncs => Ok(nothing),
            operation::FSYNC | operation::FSYNCDIR => self.sync(inode).map(|()| nothing),
            operation::FLUSH | operation::DESTROY => Ok(nothing),
            operation::INIT => Ok(nothing
                .u32s(VERSION)
                .u32s([WRITE_BYTES_MAX, FEATURES])
                .u16s([16, 12])
                .u32s([WRITE_BYTES_MAX, 1])
                .u16s([WRITE_PAGES_MAX, 0])
                .u32s([0; 8])),
            operation::OPENDIR => self.begin_to_read(inode),
            operation::READDIR => self.read_folder(fields),
            operation::RELEASEDIR => {
                self.reading.remove(&fields.u64());
                Ok(nothing)
            }
            operation::CREATE => {
                let (_flags, mode, _mask, _more_flags) =
                    (fields.u32(), fields.u32(), fields.u32(), fields.u32());
                let file = Kind::File(Content::default());
                let number = self.tree.create(inode, fields.name(), file, mode)?;
                self.tree.open(number)?;
                Ok(self.entry(number)?.u64s([0]).u32s([KEEP_BYTES, 0]))
            }
            operation::FALLOCATE => {
                let (_handle, offset, length, how) =
                    (fields.u64(), fields.length(), fields.length(), fields.u32());
                match how {
                    KEEP_LENGTH => {}
                    0 => {
                        let file = self.tree.file_mut(inode)?;
                        file.set_length(file.length().max(offset.saturating_add(length)));
                    }
                    _ => return Err(Errno::OPNOTSUPP),
                }
                Ok(nothing)
            }
            operation::RENAME2 => {
                let (to, how, _unused) = (fields.u64(), fields.u32(), fields.u32());
                self.rename(inode, to, how, fields)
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

    fn rename(&mut self, from: u64, to: u64, how: u32, mut fields: Fields<'_>) -> Result<Reply, Errno> {
        let (name, new_name) = (fields.name(), fields.name());
        match how {
            0 => {}
            KEEP_REPLACED if self.tree.find(to, new_name).is_ok() => return Err(Errno::EXIST),
            KEEP_REPLACED => {}
            _ => return Err(Errno::INVAL),
        }
        self.tree.rename((from, name), (to, new_name)).map(|()| Reply::default())
    }

    fn set_attributes(&mut self, inode: u64, mut fields: Fields<'_>) -> Result<Reply, Errno> {
        let (set, _unused, _handle, length) = (fields.u32(), fields.u32(), fields.u64(), fields.length());
        let _owner_and_times: [u8; 44] = fields.bytes();
        let mode = fields.u32();
        if set & SET_LENGTH != 0 {
            self.tree.file_mut(inode)?.set_length(length);
        }
        if set & SET_MODE != 0 {
            self.tree.inode_mut(inode)?.mode = mode;
        }
        self.attributes(inode)
    }

    /// Returns the reply to a lookup of this inode (`fuse_entry_out`).
    fn entry(&self, number: u64) -> Result<Reply, Errno> {
        let inode = self.tree.inode(number)?;
        let known = Reply::default().u64s([number, 0, KNOWN_SECONDS, KNOWN_SECONDS]).u32s([0, 0]);
        Ok(self.add_attributes(known, number, inode))
    }

    fn attributes(&self, number: u64) -> Result<Reply, Errno> {
        let inode = self.tree.inode(number)?;
        Ok(self.add_attributes(Reply::default().u64s([KNOWN_SECONDS]).u32s([0, 0]), number, inode))
    }

    fn add_attributes(&self, reply: Reply, number: u64, inode: &Inode) -> Reply {
        let (kind, length) = match &inode.kind {
            Kind::File(content) => (FILE, content.length() as u64),
            Kind::Folder(_) => (FOLDER, 0),
        };
        let modified = inode.modified.duration_since(UNIX_EPOCH).unwrap_or_default();
        let (seconds, nanoseconds) = (modified.as_secs(), modified.subsec_nanos());
        let ([user, group], mode) = (self.owner, kind | (inode.mode & 0o7777));
        reply.u64s([number, length, length.div_ceil(512), seconds, seconds, seconds]).u32s([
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

    fn begin_to_read(&mut self, folder: u64) -> Result<Reply, Errno> {
        let names = self.tree.names(folder)?.iter().map(|(name, number)| (name.clone(), *number)).collect();
        self.last_reading += 1;
        self.reading.insert(self.last_reading, names);
        Ok(Reply::default().u64s([self.last_reading]).u32s([0, 0]))
    }

    /// Returns as many entries as fit in the kernel's buffer, starting at the requested offset.
    fn read_folder(&self, mut fields: Fields<'_>) -> Result<Reply, Errno> {
        let (handle, first) = (fields.u64(), fields.length());
        let room = usize::try_from(fields.u32()).unwrap_or(usize::MAX);
        let names = self.reading.get(&handle).ok_or(Errno::BADF)?;
        let mut reply = Reply::default();
        for (place, (name, number)) in names.iter().enumerate().skip(first) {
            let kind = match self.tree.inode(*number).map(|inode| &inode.kind) {
                Ok(Kind::File(_)) => FILE,
                Ok(Kind::Folder(_)) => FOLDER,
                Err(_) => continue,
            };
            let length = u32::try_from(name.len()).unwrap_or(NAME_BYTES_MAX);
            let entry = Reply::default()
                .u64s([*number, place as u64 + 1])
                .u32s([length, kind >> 12])
                .bytes(name.as_bytes());
            let padding = entry.0.len().next_multiple_of(8) - entry.0.len();
            let entry = entry.bytes(&[0; 8][..padding]);
            if reply.0.len() + entry.0.len() > room {
                break;
            }
            reply = reply.bytes(&entry.0);
        }
        Ok(reply)
    }
}
