//! Two pools for the same work: a thread cannot raise its priority again, so tenants that give way have their own.

use super::{Mailbox, Pool, Worker, mailbox::Jobs};
use crate::thread_priority::{Priority, cores_of_lowest_priority};
use quorate_node::quotas::Load;
use std::{collections::BTreeMap, io, sync::Arc};

/// The threads of all tenants.
pub(crate) struct Pools {
    usual: Pool,
    giving_way: Pool,
}

impl Pools {
    /// Starts threads whose names begin so, on which a tenant has so many turns at a time, with this priority unless it
    /// gives way.
    pub(crate) fn start(name: &str, turns_max: usize, priority: Priority) -> io::Result<Self> {
        Ok(Self {
            usual: Pool::start(name, turns_max, priority)?,
            giving_way: Pool::start(
                &format!("{name}-low"),
                turns_max.min(cores_of_lowest_priority()),
                Priority::Lowest,
            )?,
        })
    }

    /// A mailbox of the tenant with this load, to which its work is added.
    pub(crate) fn mailbox<W: Worker>(&self, tenant: &str, load: &Arc<Load>, worker: W) -> Arc<Mailbox<W>> {
        Mailbox::new(load.clone(), self.usual.queue(tenant), self.giving_way.queue(tenant), worker)
    }

    /// Does something once, when it is the turn of this tenant.
    pub(crate) fn spawn(&self, tenant: &str, load: &Arc<Load>, job: impl FnOnce() + Send + 'static) {
        self.mailbox(tenant, load, Jobs).push(Box::new(job));
    }

    /// Gives tenants these weights, and all others the default.
    pub(crate) fn set_weights(&self, weights: &BTreeMap<String, u32>) {
        self.usual.set_weights(weights);
        self.giving_way.set_weights(weights);
    }

    /// How many mailboxes wait for a thread.
    pub(crate) fn waiting(&self) -> usize {
        self.usual.waiting() + self.giving_way.waiting()
    }

    /// Works off what waits and ends the threads.
    pub(crate) fn stop(&self) {
        self.giving_way.stop();
        self.usual.stop();
    }
}
