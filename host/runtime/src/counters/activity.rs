//! Tracks the CPU time of each replica, and the list of recently active replicas.
//!
//! The placement report reads only the listed replicas, so idle groups cost it nothing.

use super::Counter;
use quorate_types::GroupId;
use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

/// The maximum length of the active list, which bounds its memory while no placement driver requests reports.
/// On overflow the list is dropped, and the next report scans all replicas.
const ACTIVE_GROUPS_MAX: usize = 65_536;

/// The groups whose local replica may have changed since the last [`take`](Self::take).
#[derive(Debug, Default)]
pub(crate) struct ActiveGroups(Mutex<Option<Vec<GroupId>>>);

impl ActiveGroups {
    pub(crate) fn add(&self, group: GroupId) {
        let mut list = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match &mut *list {
            Some(groups) if groups.len() < ACTIVE_GROUPS_MAX => groups.push(group),
            _ => *list = None,
        }
    }

    /// Starts a new list and returns the previous one. `None` means that any replica may have changed.
    pub(crate) fn take(&self) -> Option<Vec<GroupId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).replace(Vec::new())
    }
}

/// The cumulative CPU time of one replica.
#[derive(Debug)]
pub(crate) struct Activity {
    group: GroupId,
    active: Arc<ActiveGroups>,
    is_listed: AtomicBool,
    /// Whether the apply worker's current turn does more than dispatch reads.
    is_applying: AtomicBool,
    command_nanos: Counter,
    query_nanos: Counter,
}

impl Activity {
    pub(crate) fn new(group: GroupId, active: Arc<ActiveGroups>) -> Self {
        Self {
            group,
            active,
            is_listed: AtomicBool::new(false),
            is_applying: AtomicBool::new(false),
            command_nanos: Counter::default(),
            query_nanos: Counter::default(),
        }
    }

    /// Lists the replica as active. Call it after the replica has changed. It takes a lock at most once per
    /// placement report.
    pub(crate) fn touch(&self) {
        if !self.is_listed.swap(true, Ordering::AcqRel) {
            self.active.add(self.group);
        }
    }

    /// Attributes the apply worker's current turn to commands.
    pub(crate) fn mark_applying(&self) {
        self.is_applying.store(true, Ordering::Relaxed);
    }

    /// Adds the estimated CPU time that shared threads spend replicating this replica's entries.
    pub(crate) fn add_replication(&self, cost: Duration) {
        self.command_nanos.add(nanos(cost));
    }

    /// Returns the CPU times for commands and for queries. Any later change lists the replica as active
    /// again.
    pub(crate) fn read(&self) -> (Duration, Duration) {
        self.is_listed.swap(false, Ordering::AcqRel);
        (Duration::from_nanos(self.command_nanos.get()), Duration::from_nanos(self.query_nanos.get()))
    }
}

/// The account to which a thread pool charges a worker's CPU time.
#[derive(Clone, Debug)]
pub(crate) enum CpuAccount {
    Apply(Arc<Activity>),
    Observe(Arc<Activity>),
}

impl CpuAccount {
    pub(crate) fn charge(&self, time: Duration) {
        let (activity, is_command) = match self {
            Self::Apply(activity) => (activity, activity.is_applying.swap(false, Ordering::Relaxed)),
            Self::Observe(activity) => (activity, false),
        };
        let counter = if is_command { &activity.command_nanos } else { &activity.query_nanos };
        counter.add(nanos(time));
        activity.touch();
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_appears_once_in_active_list_and_only_if_active_since_last_poll() {
        let (active, ms) = (Arc::new(ActiveGroups::default()), Duration::from_millis);
        let activity = Arc::new(Activity::new(GroupId(7), active.clone()));
        assert_eq!(active.take(), None);
        for round in 1..=2 {
            activity.mark_applying();
            CpuAccount::Apply(activity.clone()).charge(ms(1));
            CpuAccount::Apply(activity.clone()).charge(ms(10));
            CpuAccount::Observe(activity.clone()).charge(ms(100));
            assert_eq!(active.take(), Some(vec![GroupId(7)]));
            assert_eq!(activity.read(), (ms(round), ms(110 * round)));
        }
        assert_eq!(active.take(), Some(Vec::new()));
    }

    #[test]
    fn overflowing_active_list_requests_a_full_scan() {
        let active = ActiveGroups::default();
        active.take();
        (0..=ACTIVE_GROUPS_MAX).for_each(|_| active.add(GroupId(1)));
        assert_eq!(active.take(), None);
    }
}
