use std::fmt;

/// How much a node can read of what others say and write. Each level has all of the one before.
///
/// All replicas have to make the same of a log. So what a level adds is written once the catalog says that
/// every node reads it, and not before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level(pub u32);

impl Level {
    /// As in the first release, which does not say its level.
    pub const FIRST: Self = Self(1);
    /// The cluster has an id, nodes are removed, several may have been at one address, and another version
    /// takes the whole state over or none of it.
    pub const NAMED: Self = Self(2);
    /// There are tenants, tokens and quotas.
    pub const TENANTS: Self = Self(3);
    /// Tenants have quotas of what they use in a second.
    pub const RATES: Self = Self(4);
    /// Tenants have weights and quotas of what they store, and groups may be full.
    pub const FULL: Self = Self(5);
    /// Tokens get other roles, nodes note that clients may be asked for tokens, and who changes something without
    /// one is named by its address.
    pub const NOTED: Self = Self(6);
    /// Tenants have quotas of what they hold on each node.
    pub const PER_NODE: Self = Self(7);
    /// One of those quotas is of the memory of plugins.
    pub const MEMORY: Self = Self(8);
    /// Groups have execution versions, and are reconfigured by log entries.
    pub const EXECUTION: Self = Self(9);
    /// Session IDs are scoped to their group, trapped timers can be retried, quotas limit memory machines, and the
    /// replacement of a broken replica keeps its priority.
    pub const SAFEGUARDS: Self = Self(10);
    /// Groups can be imported, deleted groups can be retained, and tokens can have the backup role.
    pub const BACKUPS: Self = Self(11);
    /// Groups can retain events, consumers and idempotency keys.
    pub const RETENTION: Self = Self(12);
    /// Commands carry their caller, and plugins can import `caller`.
    pub const CALLERS: Self = Self(13);
    /// A store machine's log can be compacted up to its synced state, without a local snapshot.
    pub const SYNCED_STATE: Self = Self(14);
    /// The catalog has node labels, placement preferences, and the placement driver's settings and decisions.
    pub const PLACEMENT: Self = Self(15);
    /// Groups can be sharded, commands carry routing keys, and plugins can use `range` and `resharding`.
    pub const RANGES: Self = Self(16);
    /// Every feature of release 0.4.0. Levels 9 to 16 belong to release 0.3.0, which finalizes directly to 16.
    pub const RELEASE_0_4: Self = Self(17);
    /// The highest level that this release supports.
    pub const READ: Self = Self::RELEASE_0_4;
    /// The highest level that an existing cluster reaches by itself. Higher ones wait for `quorate cluster finalize`.
    pub const AUTOMATIC_MAX: Self = Self::MEMORY;

    /// A level as it stands in messages: 0, where it is not said, is the first.
    #[must_use]
    pub fn from_wire(level: u32) -> Self {
        Self(level).max(Self::FIRST)
    }

    /// The other way round.
    #[must_use]
    pub fn to_wire(self) -> u32 {
        if self == Self::FIRST { 0 } else { self.0 }
    }
}

impl Default for Level {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for Level {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}
