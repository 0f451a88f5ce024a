//! Owns the thread pools that apply entries, run queries and write snapshots.

use super::Pools;
use crate::{NodeConfig, thread_priority::Priority};
use std::{collections::BTreeMap, io};

/// The maximum number of concurrent snapshot writes per tenant. They mostly wait for the disk, and so delay
/// the log writes of other tenants.
const SNAPSHOT_WRITES_MAX: usize = 1;

/// The thread pools that all replicas of a node share.
pub(crate) struct Workers {
    /// Applies committed entries.
    pub(crate) apply: Pools,
    /// Runs queries and callbacks.
    pub(crate) observe: Pools,
    /// Writes snapshots.
    pub(crate) write: Pools,
}

crate::thread_safety::impl_send_sync!(Workers { apply, observe, write });

impl Workers {
    pub(crate) fn start(config: &NodeConfig) -> io::Result<Self> {
        Ok(Self {
            apply: Pools::start("apply", config.apply_threads, Priority::Normal)?,
            observe: Pools::start("observe", config.observer_threads, Priority::Normal)?,
            write: Pools::start("write", SNAPSHOT_WRITES_MAX, Priority::Lower)?,
        })
    }

    /// Sets the tenants' weights; unlisted tenants get the default.
    pub(crate) fn set_weights(&self, weights: &BTreeMap<String, u32>) {
        for pool in [&self.apply, &self.observe, &self.write] {
            pool.set_weights(weights);
        }
    }

    /// Finishes the queued work, and stops the threads.
    pub(crate) fn stop(&self) {
        self.apply.stop();
        self.observe.stop();
        self.write.stop();
    }
}
