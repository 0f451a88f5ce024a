//! Formats and parses the names of archive objects. They are part of the stored format: see
//! `docs/reference/archive.md`.

use crate::{Scope, scope::tenant_of};
use quorate_types::{ClusterId, GroupId, GroupName, PluginDigest, TenantName};
use std::fmt;

/// Identifies a history: the archived bases and log of one group ID in one epoch. Re-creating, restoring or
/// recovering a group starts a new history.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HistoryId {
    /// The source cluster.
    pub cluster: ClusterId,
    /// The group's name, without the `~ID` suffix of a deleted group.
    pub name: GroupName,
    pub group: GroupId,
    /// The number of times that the group had been recovered from quorum loss.
    pub epoch: u64,
    /// For a range, the ID of its sharded group.
    pub sharded: Option<GroupId>,
}

impl HistoryId {
    #[must_use]
    pub fn tenant(&self) -> TenantName {
        tenant_of(&self.name)
    }

    /// Returns the ID of the sharded group if this is the history of a range, and otherwise the group's own
    /// ID.
    #[must_use]
    pub fn logical_group(&self) -> GroupId {
        self.sharded.unwrap_or(self.group)
    }

    /// Returns the history that continues this one's log once the group is sharded, or `None` for a range.
    #[must_use]
    pub fn first_range(&self) -> Option<Self> {
        let range = || Self { name: self.name.range(self.group), sharded: Some(self.group), ..self.clone() };
        self.sharded.is_none().then(range)
    }

    /// The path under which the history's objects are stored.
    #[must_use]
    pub fn prefix(&self) -> String {
        let sharded = self.sharded.map_or_default(|id| format!("-{id}"));
        format!(
            "{}/{}-{}{sharded}",
            Scope::Group(self.name.clone()).prefix(self.cluster),
            self.group,
            self.epoch
        )
    }

    /// The full name of one of the history's objects.
    #[must_use]
    pub fn object(&self, part: HistoryPart) -> ObjectName {
        ObjectName::Part(self.clone(), part)
    }
}

impl fmt::Display for HistoryId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}~{} (cluster {}, epoch {})", self.name, self.group, self.cluster, self.epoch)
    }
}

/// The name of a base: a group's full state at one index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BaseName {
    /// The index of the state.
    pub index: u64,
    /// The time since which the group had this state.
    pub time_ms: u64,
    /// The last index of the export. For a memory machine, log objects hold the entries up to here.
    pub end: u64,
    /// The time at which the backup started.
    pub taken_ms: u64,
    pub state_bytes: u64,
}

/// The name of a log object, which holds consecutive committed entries. Log objects may overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogName {
    /// The index of the first entry.
    pub first: u64,
    /// The index of the last entry.
    pub last: u64,
    /// The highest log time up to the last entry.
    pub time_ms: u64,
    /// If the entries were exported together with a base, that base's `taken_ms`. The base is written later,
    /// and may never appear. A log object with `None` always continues a restorable range.
    pub export_ms: Option<u64>,
}

/// A progress marker: records that an index is archived, and that it was still the group's last index at a
/// given time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Mark {
    /// The archived index.
    pub index: u64,
    /// The time at which `index` was observed to be the group's last.
    pub time_ms: u64,
}

/// The name of a chunk of a base. Names are never reused, so deleting a chunk cannot race with uploading it
/// again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ChunkName {
    /// The `taken_ms` of the backup that uploaded the chunk.
    pub taken_ms: u64,
    /// A random number that makes the name unique.
    pub id: u64,
}

/// The name of an object within a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HistoryPart {
    /// The manifest of a base.
    Base(BaseName),
    /// A chunk of data that one or more bases refer to.
    Chunk(ChunkName),
    /// Log entries.
    Log(LogName),
    /// A progress marker, whose name extends a restorable range in time while the group is idle.
    Mark(Mark),
    /// Marks the last index of a range in a `--local` backup of a sharded group. Its time only groups the
    /// ranges of that backup, because the replica may have been stale at that time.
    LocalMark(Mark),
    /// An empty object that precedes any state or entry in which the group has sent or received a message.
    MessagesFlag,
    /// A copy of an expired manifest. It protects chunks that a running backup may be reusing.
    Retired {
        /// The time at which the base expired.
        time_ms: u64,
        /// A random number that makes the name unique.
        id: u64,
    },
}

/// The name of an object. `Display` gives its path, relative to the archive's root.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ObjectName {
    /// An empty object whose header identifies the format and the encryption key of a cluster's or a tenant's
    /// prefix.
    Format(ClusterId, Scope),
    /// A catalog snapshot, with its time.
    Catalog(ClusterId, Scope, u64),
    /// The progress record of a backup service (`quorate backup run`), with its retention period in
    /// milliseconds (`None`: forever).
    Run(ClusterId, Scope, Option<u64>),
    /// A plugin's bytes.
    Plugin(ClusterId, TenantName, PluginDigest),
    /// An object of a history.
    Part(HistoryId, HistoryPart),
}

impl ObjectName {
    /// Parses a path. Returns `None` for foreign files, including any other spelling of a valid name.
    #[must_use]
    pub fn parse(path: &str) -> Option<Self> {
        let segments: Vec<&str> = path.split('/').collect();
        let (cluster, segments) = segments.split_first()?;
        let cluster = cluster.parse().ok()?;
        let (scope, segments) = match segments {
            ["tenants", tenant, "groups", name, rest @ ..] => {
                (Scope::Group(format!("{tenant}/{name}").parse().ok()?), rest)
            }
            ["tenants", tenant, rest @ ..] => (Scope::Tenant(tenant.parse().ok()?), rest),
            rest => (Scope::Cluster, rest),
        };
        let name = match (scope, segments) {
            (scope, ["format"]) => Self::Format(cluster, scope),
            (scope, ["catalog", time]) => Self::Catalog(cluster, scope, time.parse().ok()?),
            (scope, ["runs", retention_ms]) => Self::Run(cluster, scope, retention_ms.parse().ok()),
            (Scope::Tenant(tenant), ["plugins", digest]) => {
                Self::Plugin(cluster, tenant, digest.parse().ok()?)
            }
            (Scope::Group(name), [history, kind, file]) => {
                let (name, group, epoch, sharded) = match numbers(history)?[..] {
                    [group, epoch] => (name, group, epoch, None),
                    [group, epoch, sharded] => {
                        (name.range(GroupId(group)), group, epoch, Some(GroupId(sharded)))
                    }
                    _ => return None,
                };
                Self::Part(
                    HistoryId { cluster, name, group: GroupId(group), epoch, sharded },
                    HistoryPart::parse(kind, file)?,
                )
            }
            _ => return None,
        };
        (name.to_string() == path).then_some(name)
    }

    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        match self {
            Self::Format(cluster, ..)
            | Self::Catalog(cluster, ..)
            | Self::Run(cluster, ..)
            | Self::Plugin(cluster, ..) => *cluster,
            Self::Part(history, _) => history.cluster,
        }
    }

    /// The tenant whose key encrypts the object; `None` for the root key.
    #[must_use]
    pub fn tenant(&self) -> Option<TenantName> {
        match self {
            Self::Format(_, scope) | Self::Catalog(_, scope, _) | Self::Run(_, scope, _) => scope.tenant(),
            Self::Plugin(_, tenant, _) => Some(tenant.clone()),
            Self::Part(history, _) => Some(history.tenant()),
        }
    }
}

fn numbers(text: &str) -> Option<Vec<u64>> {
    text.split('-').map(|number| number.parse().ok()).collect()
}

impl HistoryPart {
    fn parse(kind: &str, file: &str) -> Option<Self> {
        if (kind, file) == ("flags", "messages") {
            return Some(Self::MessagesFlag);
        }
        // The last index must be below `u64::MAX`, so that arithmetic on index ranges cannot overflow.
        let is_valid_span = |first, last| first <= last && last < u64::MAX;
        Some(match (kind, &numbers(file)?[..]) {
            ("base", &[index, time_ms, end, taken_ms, state_bytes]) if is_valid_span(index, end) => {
                Self::Base(BaseName { index, time_ms, end, taken_ms, state_bytes })
            }
            ("log", &[first, last, time_ms, ref export @ ..]) if first > 0 && is_valid_span(first, last) => {
                Self::Log(LogName { first, last, time_ms, export_ms: export.first().copied() })
            }
            ("chunks", &[taken_ms, id]) => Self::Chunk(ChunkName { taken_ms, id }),
            ("marks", &[index, time_ms]) => Self::Mark(Mark { index, time_ms }),
            ("marks", &[index, time_ms, 1]) => Self::LocalMark(Mark { index, time_ms }),
            ("retired", &[time_ms, id]) => Self::Retired { time_ms, id },
            _ => return None,
        })
    }
}

impl fmt::Display for HistoryPart {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Base(BaseName { index, time_ms, end, taken_ms, state_bytes }) => {
                write!(formatter, "base/{index:020}-{time_ms}-{end}-{taken_ms}-{state_bytes}")
            }
            Self::Log(LogName { first, last, time_ms, export_ms }) => {
                write!(formatter, "log/{first:020}-{last}-{time_ms}")?;
                export_ms.map_or(Ok(()), |export_ms| write!(formatter, "-{export_ms}"))
            }
            Self::Chunk(ChunkName { taken_ms, id }) => write!(formatter, "chunks/{taken_ms}-{id}"),
            Self::Mark(Mark { index, time_ms }) => write!(formatter, "marks/{index:020}-{time_ms}"),
            Self::LocalMark(Mark { index, time_ms }) => write!(formatter, "marks/{index:020}-{time_ms}-1"),
            Self::MessagesFlag => formatter.write_str("flags/messages"),
            Self::Retired { time_ms, id } => write!(formatter, "retired/{time_ms}-{id}"),
        }
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Format(cluster, scope) => write!(formatter, "{}/format", scope.prefix(*cluster)),
            Self::Catalog(cluster, scope, time) => {
                write!(formatter, "{}/catalog/{time}", scope.prefix(*cluster))
            }
            Self::Run(cluster, scope, Some(retention_ms)) => {
                write!(formatter, "{}/runs/{retention_ms}", scope.prefix(*cluster))
            }
            Self::Run(cluster, scope, None) => write!(formatter, "{}/runs/forever", scope.prefix(*cluster)),
            Self::Plugin(cluster, tenant, digest) => {
                write!(formatter, "{cluster}/tenants/{tenant}/plugins/{digest}")
            }
            Self::Part(history, part) => write!(formatter, "{}/{part}", history.prefix()),
        }
    }
}
