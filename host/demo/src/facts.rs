//! What was found out, before anything is made of it.

use crate::{Crash, Packages, moved::Moved, outcomes::Counts, replicas::Settled, tenants::Neighbour};

/// What a replica answers when it is asked on its own, without the others.
#[derive(Clone, Debug)]
pub(crate) struct Alone {
    /// The node that holds it.
    pub(crate) node: u64,
    /// The number of its counter.
    pub(crate) total: u64,
    /// The pairs of its kv.
    pub(crate) pairs: Packages,
}

/// What is known of a group.
#[derive(Clone, Debug)]
pub(crate) struct GroupFacts {
    pub(crate) name: &'static str,
    pub(crate) counts: Counts,
    pub(crate) snapshot_bytes: u64,
    pub(crate) settled: Settled,
}

/// All that the checks and the report are made of.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    /// What was to be stored.
    pub(crate) packages: Packages,
    /// How often was to be counted.
    pub(crate) increments: u64,
    pub(crate) crash: Crash,
    pub(crate) counter: GroupFacts,
    pub(crate) kv: GroupFacts,
    /// The number of the counter.
    pub(crate) total: u64,
    /// The pairs of the kv.
    pub(crate) pairs: Packages,
    pub(crate) alone: Vec<Alone>,
    pub(crate) neighbour: Neighbour,
    pub(crate) moved: Moved,
}
