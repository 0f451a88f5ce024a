//! Random histories of three replicas of one log: restarts, lost commits, evictions, snapshots taken and
//! installed, checkpoints prepared in the background or not in time, queries and callbacks at any moment.
//! What the replicas answer, burn and hold must be the same. The same histories are run with native plugins
//! and with real components.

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

/// What three replicas run, and what they are asked.
#[derive(Clone)]
pub struct Fuzz {
    /// The plugin of all three.
    pub plugin: Arc<dyn Plugin>,
    /// Replaces `plugin` on the first replica: the same plugin on an engine with other settings.
    pub variant: Option<Arc<dyn Plugin>>,
    /// What the plugin is known by.
    pub digest: PluginDigest,
    /// The limits of their group.
    pub limits: GroupLimits,
    /// How many entries their log has.
    pub entries: u64,
    /// Draws a command.
    pub command: fn(&mut Random) -> Bytes,
    /// Draws a query that an observer is asked: it may trap or burn all it has.
    pub query: fn(&mut Random) -> Bytes,
    /// Draws a query that does no harm but to be on the wrong instance.
    pub harmless: fn(&mut Random) -> Bytes,
    /// What all replicas are asked at the end, to compare their states.
    pub questions: Vec<Bytes>,
}

/// What came of a history.
pub struct FuzzReport {
    /// What all replicas made of each entry.
    pub results: BTreeMap<u64, EntryResult>,
    /// How often each thing was done to a replica.
    pub actions: BTreeMap<&'static str, u64>,
}

impl Fuzz {
    /// Runs a log and three histories, all drawn from the seed.
    ///
    /// # Errors
    /// The first thing in which two replicas, or two runs of one, differed; or the fault that stopped one.
    pub fn run(&self, seed: u64) -> Result<FuzzReport, String> {
        run::Run::new(self, seed)?.run(false)
    }

    /// Runs the same, but with queries on the instances that apply commands, where none may ever run: must
    /// find a difference.
    ///
    /// # Errors
    /// As [`Fuzz::run`].
    pub fn run_with_queries_on_the_apply_instance(&self, seed: u64) -> Result<FuzzReport, String> {
        run::Run::new(self, seed)?.run(true)
    }
}
