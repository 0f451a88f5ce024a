//! Selects the work for each log write. If more is pending than fits in one write, tenants share the log by
//! weighted fair queuing.

use crate::LogWork;
use quorate_types::{GroupId, shares::FairQueue};
use std::collections::BTreeMap;

/// The default size at which a write accepts no further work. It bounds how long the next write has to wait.
const WRITE_BYTES: usize = 1 << 20;
/// The cost of a work item, in addition to the size of its entries.
const WORK_OVERHEAD_BYTES: usize = 256;

/// A fair queue of the work that did not fit in earlier writes. The work of each group stays in order.
#[derive(Debug)]
pub struct LogScheduler<W> {
    write_bytes: usize,
    waiting: FairQueue<LogWork<W>>,
    tenants: BTreeMap<String, usize>,
    /// The tenant of each group with pending work, so that the work stays in one queue if the replica is removed.
    groups: BTreeMap<GroupId, usize>,
}

impl<W> Default for LogScheduler<W> {
    fn default() -> Self {
        Self::new(WRITE_BYTES)
    }
}

fn group<W>(work: &LogWork<W>) -> GroupId {
    match work {
        LogWork::Persist(persist) => persist.group,
        LogWork::Compact { group, .. } | LogWork::Remove { group, .. } => *group,
    }
}

fn bytes<W>(work: &LogWork<W>) -> usize {
    let entries = match work {
        LogWork::Persist(persist) => persist.entries.iter().map(|entry| entry.data.len()).sum(),
        LogWork::Compact { .. } | LogWork::Remove { .. } => 0,
    };
    WORK_OVERHEAD_BYTES + entries
}

impl<W> LogScheduler<W> {
    /// Creates a scheduler whose writes accept no further work once they reach `write_bytes`. A write always
    /// accepts at least one item.
    #[must_use]
    pub fn new(write_bytes: usize) -> Self {
        Self {
            write_bytes: write_bytes.max(1),
            waiting: FairQueue::default(),
            tenants: BTreeMap::new(),
            groups: BTreeMap::new(),
        }
    }

    /// Returns whether no work is left over from earlier writes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Queues the `incoming` work, and returns the work for the next write. `owner` returns a group's tenant
    /// and weight.
    pub fn next_batch(
        &mut self,
        incoming: Vec<LogWork<W>>,
        owner: impl Fn(GroupId) -> (String, u32),
    ) -> Vec<LogWork<W>> {
        if self.is_empty() && incoming.iter().map(bytes).sum::<usize>() <= self.write_bytes {
            return incoming;
        }
        for work in incoming {
            let tenant = self.tenant(group(&work), &owner);
            self.waiting.push(tenant, work);
        }
        let (mut batch, mut batch_bytes) = (Vec::new(), 0);
        while batch_bytes < self.write_bytes
            && let Some((tenant, work)) = self.waiting.pop(|_| true)
        {
            let bytes = bytes(&work);
            self.waiting.charge(tenant, u64::try_from(bytes).unwrap_or(u64::MAX));
            batch_bytes += bytes;
            batch.push(work);
        }
        if self.is_empty() {
            // The backlog has drained, so reset the usage: earlier writes must not count against a tenant in
            // the next backlog.
            *self = Self::new(self.write_bytes);
        }
        batch
    }

    fn tenant(&mut self, group: GroupId, owner: &impl Fn(GroupId) -> (String, u32)) -> usize {
        if let Some(tenant) = self.groups.get(&group) {
            return *tenant;
        }
        let (name, weight) = owner(group);
        let tenant = *self.tenants.entry(name).or_insert_with(|| self.waiting.add_tenant());
        self.waiting.set_weight(tenant, weight);
        self.groups.insert(group, tenant);
        tenant
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_consensus::{LogEntry, Persist};

    type LogWork = crate::LogWork<()>;

    const BUSY: GroupId = GroupId(1);
    const OTHER: GroupId = GroupId(2);

    fn persist(group: GroupId, number: u64, bytes: usize) -> LogWork {
        let entry = LogEntry { index: number, term: 1, data: vec![0; bytes].into() };
        LogWork::Persist(Persist {
            group,
            sequence: number,
            restored: None,
            entries: vec![entry],
            hard_state: None,
        })
    }

    fn owner(group: GroupId) -> (String, u32) {
        (format!("tenant-{group}"), 100)
    }

    /// Returns the group and the sequence number of each `Persist` work item.
    fn work_ids(work: &[LogWork]) -> Vec<(GroupId, u64)> {
        let ids = work.iter().map(|work| match work {
            LogWork::Persist(persist) => (persist.group, persist.sequence),
            _ => panic!("the tests queue only `Persist` work"),
        });
        ids.collect()
    }

    #[test]
    fn small_batch_is_written_in_arrival_order() {
        let mut scheduler = LogScheduler::default();
        let incoming = vec![persist(BUSY, 1, 9), persist(OTHER, 1, 9), persist(BUSY, 2, 9)];
        let next = scheduler.next_batch(incoming, |_| panic!("a small batch needs no tenant lookup"));
        assert_eq!(work_ids(&next), [(BUSY, 1), (OTHER, 1), (BUSY, 2)]);
        assert!(scheduler.is_empty());
    }

    #[test]
    fn busy_tenant_does_not_delay_others_beyond_one_write() {
        let mut scheduler = LogScheduler::default();
        let incoming = (1..=10).map(|number| persist(BUSY, number, WRITE_BYTES / 2)).collect();
        assert_eq!(work_ids(&scheduler.next_batch(incoming, owner)), [(BUSY, 1), (BUSY, 2)]);
        let next = work_ids(&scheduler.next_batch(vec![persist(OTHER, 1, 9), persist(OTHER, 2, 9)], owner));
        assert!(next.contains(&(OTHER, 1)) && next.contains(&(OTHER, 2)), "{next:?}");
        let mut busy: Vec<(GroupId, u64)> = next.into_iter().filter(|(group, _)| *group == BUSY).collect();
        while !scheduler.is_empty() {
            busy.extend(work_ids(&scheduler.next_batch(Vec::new(), owner)));
        }
        assert_eq!(
            busy,
            (3..=10).map(|number| (BUSY, number)).collect::<Vec<_>>(),
            "a group's work stays in order"
        );
    }

    #[test]
    fn tenant_usage_is_reset_when_the_backlog_drains() {
        let mut scheduler = LogScheduler::default();
        let owner = |group: GroupId| (format!("tenant-{group}"), if group == OTHER { 1 } else { 100 });
        let incoming = vec![persist(BUSY, 1, 9), persist(OTHER, 1, WRITE_BYTES)];
        assert_eq!(scheduler.next_batch(incoming, owner).len(), 2);
        assert!(scheduler.is_empty());
        let mut incoming: Vec<LogWork> =
            (2..=9).map(|number| persist(BUSY, number, WRITE_BYTES / 2)).collect();
        incoming.push(persist(OTHER, 2, 9));
        let mut next = scheduler.next_batch(incoming, owner);
        next.extend(scheduler.next_batch(Vec::new(), owner));
        assert!(work_ids(&next).contains(&(OTHER, 2)), "{:?}", work_ids(&next));
    }
}
