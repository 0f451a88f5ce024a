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
pub(crate) struct Division(u32);

/// A kind of Nacos data. The plugin of the same name stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Data {
    Naming,
    Config,
}

impl Data {
    pub(crate) const ALL: [Self; 2] = [Self::Naming, Self::Config];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Naming => "naming",
            Self::Config => "config",
        }
    }
}

impl Division {
    /// Creates a partitioning with `groups` partitions, clamped to the range from 1 to `GROUPS_MAX`.
    pub(crate) fn of(groups: u32) -> Self {
        Self(groups.clamp(1, GROUPS_MAX))
    }

    /// Parses the partition count from a group name without its tenant. Returns `None` if it is not a Nacos
    /// group.
    fn said_by(name: &str) -> Option<Self> {
        let rest = Data::ALL.into_iter().find_map(|kind| name.strip_prefix(kind.name()))?;
        if rest.is_empty() {
            return Some(Self(1));
        }
        let (place, count) = rest.strip_prefix('-')?.split_once("-of-")?;
        let (place, count) = (place.parse::<u32>().ok()?, count.parse::<u32>().ok()?);
        ((2..=GROUPS_MAX).contains(&count) && (1..=count).contains(&place)).then_some(Self(count))
    }

    /// Determines the partitioning from a tenant's oldest Nacos group. Returns `None` if it has none yet.
    pub(crate) fn found(groups: &[Group]) -> Option<Self> {
        let said = |group: &Group| Some((group.id, Self::said_by(group.name.split_once('/')?.1)?));
        groups.iter().filter_map(said).min_by_key(|(id, _)| *id).map(|(_, division)| division)
    }

    /// Returns the number of groups of each kind.
    pub(crate) fn count(self) -> u32 {
        self.0
    }

    pub(crate) fn parts(self) -> impl Iterator<Item = Part> {
        (0..self.0).map(move |place| Part { division: self, place })
    }

    /// Returns the index of the partition that holds `namespace`. Stored data depends on this mapping, so it
    /// must never change.
    fn place_of(self, namespace: &str) -> u32 {
        crc32c::crc32c(namespace.as_bytes()) % self.0
    }
}

/// One `T` for each partition.
#[derive(Debug)]
pub(crate) struct Divided<T> {
    division: Division,
    all: Vec<Arc<T>>,
}

impl<T> Divided<T> {
    pub(crate) fn new(division: Division, of: impl FnMut(Part) -> T) -> Self {
        Self { division, all: division.parts().map(of).map(Arc::new).collect() }
    }

    /// Returns the value of the partition that holds `namespace`.
    pub(crate) fn of(&self, namespace: &str) -> &Arc<T> {
        &self.all[usize::try_from(self.division.place_of(namespace)).unwrap_or_default()]
    }

    /// Iterates over the partitions and their values.
    pub(crate) fn all(&self) -> impl Iterator<Item = (Part, &Arc<T>)> {
        self.division.parts().zip(&self.all)
    }
}

/// A subset of the namespaces, stored in one group of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    division: Division,
    place: u32,
}

impl Part {
    pub(crate) fn holds(self, namespace: &str) -> bool {
        self.division.place_of(namespace) == self.place
    }

    /// Returns the name of this partition's group for `kind`, including the tenant.
    pub(crate) fn group(self, tenant: &str, kind: Data) -> String {
        let (name, Division(count)) = (kind.name(), self.division);
        match count {
            1 => format!("{tenant}/{name}"),
            _ => format!("{tenant}/{name}-{}-of-{count}", self.place + 1),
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
    fn the_first_group_says_how_many_there_are() {
        assert_eq!(Division::found(&[]), None);
        assert_eq!(Division::found(&[group(3, "orders"), group(4, "naming-x")]), None);
        let before = [group(7, "naming"), group(8, "config")];
        assert_eq!(Division::found(&before), Some(Division(1)), "names without a suffix mean a single partition");
        let at_once = [group(12, "config-1-of-2"), group(11, "config-1-of-4"), group(13, "naming-1-of-2")];
        assert_eq!(Division::found(&at_once), Some(Division(4)));
        for wrong in ["naming-0-of-4", "naming-5-of-4", "naming-1-of-1", "naming-1-of-65", "naming-1"] {
            assert_eq!(Division::found(&[group(1, wrong)]), None, "{wrong}");
        }
    }

    #[test]
    fn the_names_of_groups_say_what_was_decided() {
        let names = |count: u32, kind: Data| -> Vec<String> {
            Division::of(count).parts().map(|part| part.group("nacos", kind)).collect()
        };
        assert_eq!(names(1, Data::Naming), ["nacos/naming"]);
        assert_eq!(names(2, Data::Config), ["nacos/config-1-of-2", "nacos/config-2-of-2"]);
        for count in 1..=GROUPS_MAX {
            for name in names(count, Data::Config) {
                assert_eq!(Division::said_by(&name["nacos/".len()..]), Some(Division(count)), "{name}");
            }
        }
    }

    #[test]
    fn namespaces_map_to_the_groups_in_the_shared_vectors() {
        let vectors: Vec<(String, u32, String)> =
            serde_json::from_str(include_str!("../namespace-vectors.json")).unwrap();
        for (namespace, count, expected) in vectors {
            let groups = Divided::new(Division::of(count), |part| part.group("nacos", Data::Config));
            assert_eq!(**groups.of(&namespace), expected, "{namespace}");
        }
    }

    #[test]
    fn a_namespace_stays_where_it_is_and_many_are_spread() {
        let four = Division::of(4);
        assert_eq!(["public", "dev", "Prod_EU:1"].map(|namespace| four.place_of(namespace)), [0, 1, 0]);
        let divided = Divided::new(four, |part| part);
        let mut counts = [0; 4];
        for team in 0..1000 {
            let namespace = format!("team-{team}");
            let holding: Vec<Part> = four.parts().filter(|part| part.holds(&namespace)).collect();
            assert_eq!(holding, [**divided.of(&namespace)]);
            counts[four.place_of(&namespace) as usize] += 1;
        }
        assert!(counts.iter().all(|count| (200..300).contains(count)), "{counts:?}");
        assert!(Division::of(1).parts().all(|part| part.holds("dev")));
    }
}
