//! Defines what a profiled run records.

use super::Frame;
use crate::fuel;
use quorate_types::{GroupName, PluginDigest};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The fuel and the table operations of all profiled calls of one plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    pub plugin: PluginDigest,
    /// The groups that ran the plugin.
    pub groups: BTreeSet<GroupName>,
    /// The number of calls of each method, or else of each kind, such as `query`.
    pub calls: BTreeMap<String, u64>,
    /// The fuel of each stack, whose outermost frame comes first and is named as in `calls`. The sum is exact.
    pub stacks: BTreeMap<Vec<Frame>, u64>,
    pub tables: BTreeMap<String, TableUse>,
}

impl Profile {
    pub(super) fn new(plugin: PluginDigest) -> Self {
        let (groups, calls, stacks, tables) = Default::default();
        Self { plugin, groups, calls, stacks, tables }
    }
}

/// The operations on one table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TableUse {
    /// The reads of single keys.
    pub reads: u64,
    pub scans: u64,
    /// The pairs that the scans returned.
    pub pairs: u64,
    /// The size of the keys and values of reads and scans.
    pub bytes_read: u64,
    /// The puts and deletes.
    pub writes: u64,
    pub bytes_written: u64,
}

impl TableUse {
    /// The fuel that the host charges for the operations, which excludes encoding and checking rows.
    #[must_use]
    pub fn host_fuel(&self) -> u64 {
        (self.reads + self.scans) * (fuel::CALL + fuel::STORE_READ)
            + self.pairs * fuel::STORE_PAIR
            + self.writes * (fuel::CALL + fuel::STORE_WRITE)
            + (self.bytes_read + self.bytes_written) * fuel::bytes(1)
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.reads += other.reads;
        self.scans += other.scans;
        self.pairs += other.pairs;
        self.bytes_read += other.bytes_read;
        self.writes += other.writes;
        self.bytes_written += other.bytes_written;
    }
}

/// Lists the counts that are not zero.
impl fmt::Display for TableUse {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = [
            (self.reads, "read", "reads"),
            (self.scans, "scan", "scans"),
            (self.pairs, "pair scanned", "pairs scanned"),
            (self.bytes_read, "byte read", "bytes read"),
            (self.writes, "write", "writes"),
            (self.bytes_written, "byte written", "bytes written"),
        ];
        let counts = counts.iter().filter(|(count, ..)| *count > 0);
        let counts =
            counts.map(|(count, one, many)| format!("{count} {}", if *count == 1 { one } else { many }));
        out.write_str(&counts.collect::<Vec<_>>().join(", "))
    }
}
