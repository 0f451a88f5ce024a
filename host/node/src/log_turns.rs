//! Selects the work for each log write. If more is pending than fits in one write, tenants share the log by
//! weighted fair queuing.

use crate::LogWork;
use quorate_types::{GroupId, shares::FairQueue};
use std::collections::BTreeMap;

/// The default size at which a write accepts no further work. It bounds how long the next write has to wait.
const WRITE_BYTES: usize = 1 << 20;
/// The cost of a work item, in addition to the size of its entries.
const WORK_FRAME_BYTES: usize = 256;

/// A fair queue of the work that did not fit in earlier writes. The work of each group stays in order.
#[derive(Debug)]
pub struct LogTurns<W> {
    write_bytes: usize,
    waiting: FairQueue<LogWork<W>>,
    tenants: BTreeMap<String, usize>,
    /// The tenant of each group with pending work, so that the work stays in one queue if the replica is removed.
    groups: BTreeMap<GroupId, usize>,
}

impl<W> Default for LogTurns<W> {
    fn default() -> Self {
        Self::new(WRITE_BYTES)
    }
}

fn group<W>(work: &LogWork<W>) -> GroupId {
    match work {
        LogWork::Persist(persist) => persist.group,
        LogWork::Cut { group, .. } | LogWork::Remove { group, .. } => *group,
    }
}

fn bytes<W>(work: &LogWork<W>) -> usize {
    let entries = match work {
        LogWork::Persist(persist) => persist.entries.iter().map(|entry| entry.data.len()).sum(),
        LogWork::Cut { .. } | LogWork::Remove { .. } => 0,
    };
    WORK_FRAME_BYTES + entries
}

impl<W> LogTurns<W> {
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
    pub fn next(
        &mut self,
        came: Vec<LogWork<W>>,
        owner: impl Fn(GroupId) -> (String, u32),
    ) -> Vec<LogWork<W>> {
        if self.is_empty() && came.iter().map(bytes).sum::<usize>() <= self.write_bytes {
            return came;
        }
        for work in came {
            let tenant = self.tenant(group(&work), &owner);
            self.waiting.push(tenant, work);
        }
        let (mut taken, mut taken_bytes) = (Vec::new(), 0);
        while taken_bytes < self.write_bytes
            && let Some((tenant, work)) = self.waiting.pop(|_| true)
        {
            let bytes = bytes(&work);
            self.waiting.charge(tenant, u64::try_from(bytes).unwrap_or(u64::MAX));
            taken_bytes += bytes;
            taken.push(work);
        }
        if self.is_empty() {
            // The backlog has drained, so reset the usage: earlier writes must not count against a tenant in
            // the next backlog.
            *self = Self::new(self.write_bytes);
        }
        taken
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
        LogWork::Persist(Persist { group, sequence: number, restored: None, entries: vec![entry], hard_state: None })
    }

    fn owner(group: GroupId) -> (String, u32) {
        (format!("tenant-{group}"), 100)
    }

    /// Returns the group and the persist number of each work item.
    fn told(work: &[LogWork]) -> Vec<(GroupId, u64)> {
        let told = work.iter().map(|work| match work {
            LogWork::Persist(persist) => (persist.group, persist.sequence),
            _ => panic!("the tests queue only `Persist` work"),
        });
        told.collect()
    }

    #[test]
    fn what_is_not_much_is_written_as_it_came() {
        let mut turns = LogTurns::default();
        let came = vec![persist(BUSY, 1, 9), persist(OTHER, 1, 9), persist(BUSY, 2, 9)];
        let next = turns.next(came, |_| panic!("a small batch needs no tenant lookup"));
        assert_eq!(told(&next), [(BUSY, 1), (OTHER, 1), (BUSY, 2)]);
        assert!(turns.is_empty());
    }

    #[test]
    fn behind_much_of_one_tenant_others_have_their_turn_with_the_next_write() {
        let mut turns = LogTurns::default();
        let came = (1..=10).map(|number| persist(BUSY, number, WRITE_BYTES / 2)).collect();
        assert_eq!(told(&turns.next(came, owner)), [(BUSY, 1), (BUSY, 2)]);
        let next = told(&turns.next(vec![persist(OTHER, 1, 9), persist(OTHER, 2, 9)], owner));
        assert!(next.contains(&(OTHER, 1)) && next.contains(&(OTHER, 2)), "{next:?}");
        let mut busy: Vec<(GroupId, u64)> = next.into_iter().filter(|(group, _)| *group == BUSY).collect();
        while !turns.is_empty() {
            busy.extend(told(&turns.next(Vec::new(), owner)));
        }
        assert_eq!(busy, (3..=10).map(|number| (BUSY, number)).collect::<Vec<_>>(), "a group's work stays in order");
    }

    #[test]
    fn who_has_written_much_before_all_was_written_has_its_turn_like_others() {
        let mut turns = LogTurns::default();
        let owner = |group: GroupId| (format!("tenant-{group}"), if group == OTHER { 1 } else { 100 });
        let came = vec![persist(BUSY, 1, 9), persist(OTHER, 1, WRITE_BYTES)];
        assert_eq!(turns.next(came, owner).len(), 2);
        assert!(turns.is_empty());
        let mut came: Vec<LogWork> = (2..=9).map(|number| persist(BUSY, number, WRITE_BYTES / 2)).collect();
        came.push(persist(OTHER, 2, 9));
        let mut next = turns.next(came, owner);
        next.extend(turns.next(Vec::new(), owner));
        assert!(told(&next).contains(&(OTHER, 2)), "{:?}", told(&next));
    }
}
