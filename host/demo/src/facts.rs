//! The raw observations of a demo run, from which the checks and the report are derived.

use crate::{Crash, Packages, moved::Moved, outcomes::Counts, replicas::Settled, tenants::Neighbour};

/// One node's answers to queries with local consistency.
#[derive(Clone, Debug)]
pub(crate) struct Alone {
    pub(crate) node: u64,
    /// The value of the counter.
    pub(crate) total: u64,
    /// The contents of the kv group.
    pub(crate) pairs: Packages,
}

/// The observations about one group.
#[derive(Clone, Debug)]
pub(crate) struct GroupFacts {
    pub(crate) name: &'static str,
    pub(crate) counts: Counts,
    pub(crate) snapshot_bytes: u64,
    pub(crate) settled: Settled,
}

/// All inputs to the checks and the report.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    /// The packages that were submitted to the kv group.
    pub(crate) packages: Packages,
    /// The number of increments that were submitted to the counter.
    pub(crate) increments: u64,
    pub(crate) crash: Crash,
    pub(crate) counter: GroupFacts,
    pub(crate) kv: GroupFacts,
    /// The value of the counter, from a linearizable query.
    pub(crate) total: u64,
    /// The contents of the kv group, from linearizable queries.
    pub(crate) pairs: Packages,
    pub(crate) alone: Vec<Alone>,
    pub(crate) neighbour: Neighbour,
    pub(crate) moved: Moved,
}
