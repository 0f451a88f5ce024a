//! Provides RocksDB to builds.

mod bundled;

pub(crate) use bundled::library;
