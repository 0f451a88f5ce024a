//! Runs three replicas of one log through random histories: restarts, lost commits, evictions, snapshots and
//! their installation, background checkpoints that may not finish in time, and queries and callbacks at any
//! point. The replicas must agree on outcomes, fuel and state. The same histories run with native plugins and
//! with real components.

mod background;
mod misplaced_queries;
mod reference;
mod replica;
mod run;

use bytes::Bytes;
use quorate_replica::{
    EntryResult,
    determinism::Random,
    ports::{GroupLimits, Plugin},
};
use quorate_types::PluginDigest;
use std::{collections::BTreeMap, sync::Arc};

/// The configuration of a fuzz run: the plugin, and generators for its requests.
#[derive(Clone)]
pub struct Fuzz {
    /// The plugin that all three replicas run.
    pub plugin: Arc<dyn Plugin>,
    /// Replaces `plugin` on the first replica: the same plugin on an engine with other settings.
    pub variant: Option<Arc<dyn Plugin>>,
    /// The digest that identifies the plugin.
    pub digest: PluginDigest,
    /// The group's limits.
    pub limits: GroupLimits,
    /// The number of entries in the log.
    pub entries: u64,
    /// Generates a random command.
    pub command: fn(&mut Random) -> Bytes,
    /// Generates a random query for an observer, the instance that runs queries and callbacks. The query may
    /// trap or exhaust its fuel.
    pub query: fn(&mut Random) -> Bytes,
    /// Generates a random query that is harmless unless it runs on the instance that applies commands.
    pub harmless_query: fn(&mut Random) -> Bytes,
    /// The queries that compare the replicas' states at the end.
    pub final_queries: Vec<Bytes>,
}

/// The results of a successful fuzz run.
pub struct FuzzReport {
    /// The result of each entry, on which all replicas agreed.
    pub results: BTreeMap<u64, EntryResult>,
    /// How often each action was performed, by name.
    pub actions: BTreeMap<&'static str, u64>,
}

impl Fuzz {
    /// Generates a log and a history for each replica from the seed, and runs them.
    ///
    /// # Errors
    /// Describes the first difference between two replicas or between two executions on one replica, or the
    /// fault that stopped a replica.
    pub fn run(&self, seed: u64) -> Result<FuzzReport, String> {
        run::Run::new(self, seed)?.run(false)
    }

    /// Like [`Fuzz::run`], but runs the queries on the apply instances, which a correct host never does. The
    /// run is expected to find a divergence.
    ///
    /// # Errors
    /// See [`Fuzz::run`].
    pub fn run_with_misplaced_queries(&self, seed: u64) -> Result<FuzzReport, String> {
        run::Run::new(self, seed)?.run(true)
    }
}
