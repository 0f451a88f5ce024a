//! The threads on which replicas are applied and observed.

use super::Pools;
use crate::{NodeConfig, thread_priority::Priority};
use std::{collections::BTreeMap, io};

/// Snapshots of one tenant that are written at a time. Most of that is waiting for the disk, for which the log of
/// others waits then, too.
const SNAPSHOTS_WRITTEN_MAX: usize = 1;

/// The pools that do the work of all replicas of a node.
pub(crate) struct Workers {
    /// Applies what is committed.
    pub(crate) apply: Pools,
    /// Runs queries and callbacks.
    pub(crate) observe: Pools,
    /// Writes snapshots.
    pub(crate) write: Pools,
}

crate::thread_safety::threads_share!(Workers { apply, observe, write });

impl Workers {
    /// Starts their threads.
    pub(crate) fn start(config: &NodeConfig) -> io::Result<Self> {
        Ok(Self {
            apply: Pools::start("apply", config.apply_threads, Priority::Usual)?,
            observe: Pools::start("observe", config.observer_threads, Priority::Usual)?,
            write: Pools::start("write", SNAPSHOTS_WRITTEN_MAX, Priority::Lower)?,
        })
    }

    /// Gives tenants these weights, and all others the default.
    pub(crate) fn set_weights(&self, weights: &BTreeMap<String, u32>) {
        for pool in [&self.apply, &self.observe, &self.write] {
            pool.set_weights(weights);
        }
    }

    /// Works off what waits and ends the threads.
    pub(crate) fn stop(&self) {
        self.apply.stop();
        self.observe.stop();
        self.write.stop();
    }
}
