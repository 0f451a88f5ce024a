//! The subset of the FUSE 7.31 wire format that files and directories need. Integers use native byte order,
//! and each read or write of the device carries one request or reply.

use std::{ffi::OsStr, os::unix::ffi::OsStrExt};

/// The major and minor protocol version.
pub(crate) const VERSION: [u32; 2] = [7, 31];

/// The request opcodes, named as in the FUSE protocol.
pub(crate) mod operation {
    pub(crate) const LOOKUP: u32 = 1;
    pub(crate) const FORGET: u32 = 2;
    pub(crate) const GETATTR: u32 = 3;
    pub(crate) const SETATTR: u32 = 4;
    pub(crate) const MKDIR: u32 = 9;
    pub(crate) const UNLINK: u32 = 10;
    pub(crate) const RMDIR: u32 = 11;
    pub(crate) const RENAME: u32 = 12;
    pub(crate) const LINK: u32 = 13;
    pub(crate) const OPEN: u32 = 14;
    pub(crate) const READ: u32 = 15;
    pub(crate) const WRITE: u32 = 16;
    pub(crate) const STATFS: u32 = 17;
    pub(crate) const RELEASE: u32 = 18;
    pub(crate) const FSYNC: u32 = 20;
    pub(crate) const FLUSH: u32 = 25;
    pub(crate) const INIT: u32 = 26;
    pub(crate) const OPENDIR: u32 = 27;
    pub(crate) const READDIR: u32 = 28;
    pub(crate) const RELEASEDIR: u32 = 29;
    pub(crate) const FSYNCDIR: u32 = 30;
    pub(crate) const CREATE: u32 = 35;
    pub(crate) const INTERRUPT: u32 = 36;
    pub(crate) const DESTROY: u32 = 38;
    pub(crate) const BATCH_FORGET: u32 = 42;
    pub(crate) const FALLOCATE: u32 = 43;
    pub(crate) const RENAME2: u32 = 45;
}

/// A cursor over the unread part of a request.
pub(crate) struct FieldReader<'a>(pub(crate) &'a [u8]);

impl<'a> FieldReader<'a> {
    pub(crate) fn bytes<const LENGTH: usize>(&mut self) -> [u8; LENGTH] {
        let (field, rest) = self.0.split_first_chunk().expect("the kernel sends well-formed requests");
        self.0 = rest;
        *field
    }

    pub(crate) fn u32(&mut self) -> u32 {
        u32::from_ne_bytes(self.bytes())
    }

    pub(crate) fn u64(&mut self) -> u64 {
        u64::from_ne_bytes(self.bytes())
    }

    pub(crate) fn length(&mut self) -> usize {
        usize::try_from(self.u64()).unwrap_or(usize::MAX)
    }

    /// Reads a NUL-terminated name.
    pub(crate) fn name(&mut self) -> &'a OsStr {
        let mut parts = self.0.splitn(2, |byte| *byte == 0);
        let name = parts.next().unwrap_or_default();
        self.0 = parts.next().unwrap_or_default();
        OsStr::from_bytes(name)
    }
}

/// Builds a reply field by field.
#[derive(Default)]
pub(crate) struct Reply(pub(crate) Vec<u8>);

impl Reply {
    pub(crate) fn u64s<const COUNT: usize>(mut self, numbers: [u64; COUNT]) -> Self {
        self.0.extend(numbers.into_iter().flat_map(u64::to_ne_bytes));
        self
    }

    pub(crate) fn u32s<const COUNT: usize>(mut self, numbers: [u32; COUNT]) -> Self {
        self.0.extend(numbers.into_iter().flat_map(u32::to_ne_bytes));
        self
    }

    pub(crate) fn u16s<const COUNT: usize>(mut self, numbers: [u16; COUNT]) -> Self {
        self.0.extend(numbers.into_iter().flat_map(u16::to_ne_bytes));
        self
    }

    pub(crate) fn bytes(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }
}
