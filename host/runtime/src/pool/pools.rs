//! Pairs a normal pool with a low-priority pool for throttled tenants. Two pools are needed because a thread
//! cannot raise its priority again.

use super::{Mailbox, Pool, Worker, mailbox::JobRunner};
use crate::thread_priority::{Priority, lowest_priority_cores};
use quorate_node::quotas::Load;
use std::{collections::BTreeMap, io, sync::Arc};

/// The normal pool and the throttled pool for one kind of work.
pub(crate) struct Pools {
    normal: Pool,
    throttled: Pool,
}

impl Pools {
    /// Starts both pools, with `name` as the prefix of their thread names. Each tenant may occupy
    /// `tenant_turns_max` threads at a time, which run at `priority` unless the tenant is throttled.
    pub(crate) fn start(name: &str, tenant_turns_max: usize, priority: Priority) -> io::Result<Self> {
        Ok(Self {
            normal: Pool::start(name, tenant_turns_max, priority)?,
            throttled: Pool::start(
                &format!("{name}-low"),
                tenant_turns_max.min(lowest_priority_cores()),
                Priority::Lowest,
            )?,
        })
    }

    /// Creates a mailbox for a tenant. Its CPU time is added to `load`.
    pub(crate) fn mailbox<W: Worker>(&self, tenant: &str, load: &Arc<Load>, worker: W) -> Arc<Mailbox<W>> {
        Mailbox::new(load.clone(), self.normal.queue(tenant), self.throttled.queue(tenant), worker)
    }

    /// Runs a one-off job on a pool thread, scheduled like the tenant's other work.
    pub(crate) fn spawn(&self, tenant: &str, load: &Arc<Load>, job: impl FnOnce() + Send + 'static) {
        self.mailbox(tenant, load, JobRunner).push(Box::new(job));
    }

    /// Sets the tenants' weights; unlisted tenants get the default.
    pub(crate) fn set_weights(&self, weights: &BTreeMap<String, u32>) {
        self.normal.set_weights(weights);
        self.throttled.set_weights(weights);
    }

    /// Returns the number of mailboxes that wait for a thread.
    pub(crate) fn queued_mailboxes(&self) -> usize {
        self.normal.queued_mailboxes() + self.throttled.queued_mailboxes()
    }

    /// Finishes the queued work, and stops the threads.
    pub(crate) fn stop(&self) {
        self.throttled.stop();
        self.normal.stop();
    }
}
