//! Partitions a tenant's namespaces over several groups, so that more nodes share the load. A namespace
//! always maps to the same partition.
//!
//! The gateway that creates the first group chooses the partition count, which is encoded in the group names.
//! Group IDs increase, so if two gateways start concurrently, the group with the lowest ID determines the
//! count for all of them.

use quorate_client::Group;
use std::sync::Arc;

/// The maximum partition count. Beyond it, watching the groups would cost more than partitioning gains.
pub(crate) const GROUPS_MAX: u32 = 64;

/// The number of partitions, which is the number of groups for each kind of data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Partitioning(u32);

/// A kind of Nacos data. The plugin of the same name stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DataKind {
    Naming,
    Config,
}

impl DataKind {
    pub(crate) const ALL: [Self; 2] = [Self::Naming, Self::Config];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Naming => "naming",
            Self::Config => "config",
        }
    }
}

impl Partitioning {
    /// Creates a partitioning with `groups` partitions, clamped to the range from 1 to `GROUPS_MAX`.
    pub(crate) fn new(groups: u32) -> Self {
        Self(groups.clamp(1, GROUPS_MAX))
    }

    /// Parses the partition count from a group name without its tenant. Returns `None` if it is not a Nacos
    /// group.
    fn from_group_name(name: &str) -> Option<Self> {
        let rest = DataKind::ALL.into_iter().find_map(|kind| name.strip_prefix(kind.name()))?;
        if rest.is_empty() {
            return Some(Self(1));
        }
        let (index, count) = rest.strip_prefix('-')?.split_once("-of-")?;
        let (index, count) = (index.parse::<u32>().ok()?, count.parse::<u32>().ok()?);
        ((2..=GROUPS_MAX).contains(&count) && (1..=count).contains(&index)).then_some(Self(count))
    }

    /// Determines the partitioning from a tenant's oldest Nacos group. Returns `None` if it has none yet.
    pub(crate) fn from_groups(groups: &[Group]) -> Option<Self> {
        let parse = |group: &Group| Some((group.id, Self::from_group_name(group.name.split_once('/')?.1)?));
        groups.iter().filter_map(parse).min_by_key(|(id, _)| *id).map(|(_, partitioning)| partitioning)
    }

    /// Returns the number of groups of each kind.
    pub(crate) fn count(self) -> u32 {
        self.0
    }

    pub(crate) fn partitions(self) -> impl Iterator<Item = Partition> {
        (0..self.0).map(move |index| Partition { partitioning: self, index })
    }

    /// Returns the index of the partition that holds `namespace`. Stored data depends on this mapping, so it
    /// must never change.
    fn partition_index(self, namespace: &str) -> u32 {
        crc32c::crc32c(namespace.as_bytes()) % self.0
    }
}

/// One `T` for each partition.
#[derive(Debug)]
pub(crate) struct Partitioned<T> {
    partitioning: Partitioning,
    entries: Vec<Arc<T>>,
}

impl<T> Partitioned<T> {
    pub(crate) fn new(partitioning: Partitioning, create: impl FnMut(Partition) -> T) -> Self {
        Self { partitioning, entries: partitioning.partitions().map(create).map(Arc::new).collect() }
    }

    /// Returns the value of the partition that holds `namespace`.
    pub(crate) fn for_namespace(&self, namespace: &str) -> &Arc<T> {
        &self.entries[usize::try_from(self.partitioning.partition_index(namespace)).unwrap_or_default()]
    }

    /// Iterates over the partitions and their values.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (Partition, &Arc<T>)> {
        self.partitioning.partitions().zip(&self.entries)
    }
}

/// A subset of the namespaces, stored in one group of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Partition {
    partitioning: Partitioning,
    index: u32,
}

impl Partition {
    pub(crate) fn contains(self, namespace: &str) -> bool {
        self.partitioning.partition_index(namespace) == self.index
    }

    /// Returns the name of this partition's group for `kind`, including the tenant.
    pub(crate) fn group_name(self, tenant: &str, kind: DataKind) -> String {
        let (name, Partitioning(count)) = (kind.name(), self.partitioning);
        match count {
            1 => format!("{tenant}/{name}"),
            _ => format!("{tenant}/{name}-{}-of-{count}", self.index + 1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(id: u64, name: &str) -> Group {
        Group { id, name: format!("nacos/{name}"), ..Group::default() }
    }

    #[test]
    fn oldest_group_determines_the_partition_count() {
        assert_eq!(Partitioning::from_groups(&[]), None);
        assert_eq!(Partitioning::from_groups(&[group(3, "orders"), group(4, "naming-x")]), None);
        let unpartitioned = [group(7, "naming"), group(8, "config")];
        assert_eq!(
            Partitioning::from_groups(&unpartitioned),
            Some(Partitioning(1)),
            "names without a suffix mean a single partition"
        );
        let concurrent = [group(12, "config-1-of-2"), group(11, "config-1-of-4"), group(13, "naming-1-of-2")];
        assert_eq!(Partitioning::from_groups(&concurrent), Some(Partitioning(4)));
        for invalid in ["naming-0-of-4", "naming-5-of-4", "naming-1-of-1", "naming-1-of-65", "naming-1"] {
            assert_eq!(Partitioning::from_groups(&[group(1, invalid)]), None, "{invalid}");
        }
    }

    #[test]
    fn group_names_encode_the_partition_count() {
        let names = |count: u32, kind: DataKind| -> Vec<String> {
            Partitioning::new(count)
                .partitions()
                .map(|partition| partition.group_name("nacos", kind))
                .collect()
        };
        assert_eq!(names(1, DataKind::Naming), ["nacos/naming"]);
        assert_eq!(names(2, DataKind::Config), ["nacos/config-1-of-2", "nacos/config-2-of-2"]);
        for count in 1..=GROUPS_MAX {
            for name in names(count, DataKind::Config) {
                assert_eq!(
                    Partitioning::from_group_name(&name["nacos/".len()..]),
                    Some(Partitioning(count)),
                    "{name}"
                );
            }
        }
    }

    #[test]
    fn namespace_to_group_mapping_matches_shared_test_vectors() {
        let vectors: Vec<(String, u32, String)> =
            serde_json::from_str(include_str!("../namespace-vectors.json")).unwrap();
        for (namespace, count, expected) in vectors {
            let groups = Partitioned::new(Partitioning::new(count), |partition| {
                partition.group_name("nacos", DataKind::Config)
            });
            assert_eq!(**groups.for_namespace(&namespace), expected, "{namespace}");
        }
    }

    #[test]
    fn namespace_mapping_is_stable_and_balanced() {
        let four = Partitioning::new(4);
        assert_eq!(
            ["public", "dev", "Prod_EU:1"].map(|namespace| four.partition_index(namespace)),
            [0, 1, 0]
        );
        let partitioned = Partitioned::new(four, |partition| partition);
        let mut counts = [0; 4];
        for team in 0..1000 {
            let namespace = format!("team-{team}");
            let owners: Vec<Partition> =
                four.partitions().filter(|partition| partition.contains(&namespace)).collect();
            assert_eq!(owners, [**partitioned.for_namespace(&namespace)]);
            counts[four.partition_index(&namespace) as usize] += 1;
        }
        assert!(counts.iter().all(|count| (200..300).contains(count)), "{counts:?}");
        assert!(Partitioning::new(1).partitions().all(|partition| partition.contains("dev")));
    }
}
