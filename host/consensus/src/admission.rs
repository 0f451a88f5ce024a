//! Admission control for throttled tenants: limits their entries in flight, so that no queue builds up.
//!
//! An entry passes through queues that are unaware of tenants: the cores, disks and connections of several
//! nodes. A command that waits here instead delays no other tenant. As in LEDBAT (RFC 6817), queuing is
//! detected by comparing an entry's commit latency with the minimum. The congestion window grows by one entry
//! after a full window of timely commits, and a slow commit halves it. If a window of one is still too much,
//! a pause is inserted between entries.
//!
//! Each Raft worker has its own window per tenant. The windows react to the same queues, like flows that
//! share a link.

use crate::{Partition, replica::saturating_u32};
use quorate_types::{GroupId, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    mem,
    sync::Arc,
    time::Duration,
};

/// However slow commits are, the window admits at least 1/`ROUNDS_MAX` of the waiting groups. A group
/// therefore waits for at most about this many commits.
const ROUNDS_MAX: usize = 16;
/// The maximum number of steps in the pause after a small entry. With this many steps, the pause equals the
/// latency above which a commit counts as slow. A timely commit removes one step and a slow commit adds
/// `PAUSE_STEPS_IF_SLOW`, so in equilibrium about one in `PAUSE_STEPS_IF_SLOW` commits is slow.
const PAUSE_STEPS_MAX: u32 = 256;
const PAUSE_STEPS_IF_SLOW: u32 = 32;
/// The size limit of a small entry. Only small entries are sampled for the minimum commit latency. The pause
/// after a larger entry grows in proportion to its size, because its bytes are later rewritten into table
/// files and snapshots.
const SMALL_ENTRY_BYTES: usize = 4 << 10;
/// The upper bound on the pause between two entries.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// A minimum commit latency is retained for one to two periods of this length. It expires because networks
/// change.
const MIN_LATENCY_PERIOD: Duration = Duration::from_secs(10);

/// The throttled groups, each with the name of its tenant.
pub type ThrottledGroups = BTreeMap<GroupId, Arc<str>>;

/// Decides when the groups of throttled tenants may append entries.
#[derive(Default)]
pub(crate) struct Admission {
    groups: ThrottledGroups,
    windows: BTreeMap<Arc<str>, TenantWindow>,
    min_latency: MinCommitLatencies,
}

/// How many entries with commands or timers a replica may append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppendAllowance {
    Unlimited,
    /// One entry with commands, preceded by at most one entry that fires timers.
    OneEntry,
    Nothing,
}

/// The state of a group's log, as far as admission control needs it.
pub(crate) struct LogProgress {
    pub(crate) last_index: u64,
    /// The size in bytes of the last entry in flight.
    pub(crate) last_entry_bytes: usize,
    pub(crate) committed: u64,
    /// Whether the group has enough queued work to append an entry.
    pub(crate) wants_entry: bool,
}

#[derive(Clone, Copy)]
struct AdmittedEntry {
    admitted_at: Duration,
    bytes: usize,
}

/// The congestion window of one tenant.
struct TenantWindow {
    /// The number of entries that may be in flight.
    size: usize,
    /// The number of timely commits since `size` last changed.
    timely_commits: usize,
    /// When the window last shrank. Entries admitted earlier do not shrink it again.
    shrunk_at: Duration,
    pause_steps: u32,
    paused_until: Duration,
    /// The number of Raft workers that run groups of this tenant. Pauses are multiplied by it, so that the
    /// tenant's minimum rate on the node does not depend on the number of workers.
    raft_workers: u32,
    /// The entries in flight, by group and index.
    in_flight: BTreeMap<(GroupId, u64), AdmittedEntry>,
    /// The waiting groups in FIFO order. `waiting` holds the same groups for lookup.
    queue: VecDeque<GroupId>,
    waiting: BTreeSet<GroupId>,
}

impl Default for TenantWindow {
    fn default() -> Self {
        Self {
            size: 1,
            timely_commits: 0,
            shrunk_at: Duration::ZERO,
            pause_steps: 0,
            paused_until: Duration::ZERO,
            raft_workers: 1,
            in_flight: BTreeMap::new(),
            queue: VecDeque::new(),
            waiting: BTreeSet::new(),
        }
    }
}

impl TenantWindow {
    /// Adjusts the window and the pause after a commit. The commit is slow if it took longer than
    /// `latency_max`.
    fn on_commit(&mut self, entry: AdmittedEntry, now: Duration, latency_max: Duration) {
        if now.saturating_sub(entry.admitted_at) > latency_max {
            if entry.admitted_at >= self.shrunk_at {
                self.shrink(now);
            }
        } else if self.pause_steps > 0 {
            self.pause_steps -= 1;
        } else if !self.queue.is_empty() {
            // Grow the window only while groups are waiting for room in it. Otherwise it would reach sizes
            // that were never tested under load.
            self.timely_commits += 1;
            if self.timely_commits >= self.size {
                (self.size, self.timely_commits) = (self.size + 1, 0);
            }
        }
        let size_factor = u32::try_from(entry.bytes / SMALL_ENTRY_BYTES).unwrap_or(u32::MAX).max(1);
        let pause = (latency_max * self.pause_steps / PAUSE_STEPS_MAX).saturating_mul(size_factor);
        self.paused_until = now + pause.saturating_mul(self.raft_workers).min(PAUSE_MAX);
    }

    fn shrink(&mut self, now: Duration) {
        if self.size == 1 {
            self.pause_steps = (self.pause_steps + PAUSE_STEPS_IF_SLOW).min(PAUSE_STEPS_MAX);
        }
        (self.size, self.timely_commits, self.shrunk_at) = (self.size.div_ceil(2), 0, now);
    }

    /// Returns when the next group may append, or `None` if the window is full or no group is waiting.
    fn next_admission(&self) -> Option<Duration> {
        let has_capacity = self.in_flight.len() < self.size.max(self.queue.len().div_ceil(ROUNDS_MAX));
        (has_capacity && !self.queue.is_empty()).then_some(self.paused_until)
    }

    fn next_group(&mut self, now: Duration) -> Option<GroupId> {
        self.next_admission().filter(|due| *due <= now)?;
        let group = self.queue.pop_front()?;
        self.waiting.remove(&group);
        Some(group)
    }
}

/// The minimum commit latency for each set of nodes, since the distance to a quorum depends on a group's
/// placement.
#[derive(Default)]
struct MinCommitLatencies {
    current: BTreeMap<BTreeSet<NodeId>, Duration>,
    previous: BTreeMap<BTreeSet<NodeId>, Duration>,
    period_start: Duration,
}

impl MinCommitLatencies {
    /// Records a latency sample, if there is one, and returns the minimum for these nodes.
    fn record(
        &mut self,
        nodes: BTreeSet<NodeId>,
        latency: Option<Duration>,
        now: Duration,
    ) -> Option<Duration> {
        if now.saturating_sub(self.period_start) >= MIN_LATENCY_PERIOD {
            (self.previous, self.period_start) = (mem::take(&mut self.current), now);
        }
        let older = self.previous.get(&nodes).copied();
        let newer = self.current.get(&nodes).copied().into_iter().chain(latency).min();
        self.current.extend(newer.map(|newer| (nodes, newer)));
        older.into_iter().chain(newer).min()
    }
}

impl Admission {
    /// Replaces the set of throttled groups. Returns the waiting groups that are no longer throttled, which
    /// the caller must process again.
    pub(crate) fn set_throttled(&mut self, groups: ThrottledGroups, partition: Partition) -> Vec<GroupId> {
        let mut old_windows = mem::take(&mut self.windows);
        let mut dequeued = Vec::new();
        for window in old_windows.values_mut() {
            window.waiting.clear();
            dequeued.extend(window.queue.drain(..));
        }
        let mut raft_workers = BTreeMap::<&Arc<str>, BTreeSet<usize>>::new();
        for (group, tenant) in &groups {
            raft_workers.entry(tenant).or_default().insert(partition.raft_worker_of(*group));
        }
        for (tenant, raft_workers) in raft_workers {
            let window = old_windows.remove(tenant).unwrap_or_default();
            self.windows.insert(
                tenant.clone(),
                TenantWindow { raft_workers: saturating_u32(raft_workers.len()), ..window },
            );
        }
        self.groups = groups;
        // Groups that are still throttled keep their order in the queue.
        dequeued.retain(|group| !self.enqueue(*group));
        dequeued
    }

    /// Whether the group may append commands and timers only when [`next_group`](Self::next_group) returns
    /// it.
    pub(crate) fn is_throttled(&self, group: GroupId) -> bool {
        self.groups.contains_key(&group)
    }

    /// Queues the group if it is throttled, and returns whether it is.
    fn enqueue(&mut self, group: GroupId) -> bool {
        let Some(window) = self.window(group) else { return false };
        if window.waiting.insert(group) {
            window.queue.push_back(group);
        }
        true
    }

    fn window(&mut self, group: GroupId) -> Option<&mut TenantWindow> {
        self.windows.get_mut(self.groups.get(&group)?)
    }

    /// Records a group's commits, and queues the group if it wants to append. A commit is slow if its latency
    /// exceeds twice the minimum plus `delay_max`. The factor allows for the larger jitter of slow disks and
    /// networks.
    pub(crate) fn record_progress(
        &mut self,
        group: GroupId,
        progress: &LogProgress,
        nodes: impl Fn() -> BTreeSet<NodeId>,
        now: Duration,
        delay_max: Duration,
    ) {
        let Some(window) = self.groups.get(&group).and_then(|tenant| self.windows.get_mut(tenant)) else {
            return;
        };
        let committed = (group, 0)..=(group, progress.committed);
        while let Some((&entry, &admitted)) = window.in_flight.range(committed.clone()).next() {
            window.in_flight.remove(&entry);
            let latency =
                (admitted.bytes <= SMALL_ENTRY_BYTES).then(|| now.saturating_sub(admitted.admitted_at));
            let min_latency = self.min_latency.record(nodes(), latency, now).unwrap_or_default();
            window.on_commit(admitted, now, min_latency * 2 + delay_max);
        }
        if progress.wants_entry {
            self.enqueue(group);
        }
    }

    /// Dequeues a group that may append an entry now.
    pub(crate) fn next_group(&mut self, now: Duration) -> Option<GroupId> {
        self.windows.values_mut().find_map(|window| window.next_group(now))
    }

    /// Returns the earliest time at which a waiting group may append, once its tenant's pause between entries
    /// has ended.
    pub(crate) fn next_admission(&self) -> Option<Duration> {
        self.windows.values().filter_map(TenantWindow::next_admission).min()
    }

    /// Starts tracking the entry that the group has just appended as in flight in its tenant's window.
    pub(crate) fn record_append(&mut self, group: GroupId, progress: &LogProgress, now: Duration) {
        if let Some(window) = self.window(group) {
            window.in_flight.insert(
                (group, progress.last_index),
                AdmittedEntry { admitted_at: now, bytes: progress.last_entry_bytes },
            );
        }
    }

    /// Stops tracking entries admitted before `time`, so that a group without a quorum does not block the
    /// others.
    pub(crate) fn expire_before(&mut self, time: Duration) {
        for window in self.windows.values_mut() {
            window.in_flight.retain(|_, admitted| admitted.admitted_at >= time);
        }
    }
}
