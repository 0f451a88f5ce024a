//! Admission control for throttled tenants: limits their entries in flight, so that no queue builds up.
//!
//! An entry passes through queues that are unaware of tenants: the cores, disks and connections of several
//! nodes. A command that waits here instead delays no other tenant. As in LEDBAT (RFC 6817), queuing is
//! detected by comparing an entry's commit latency with the minimum. The window grows by one entry per round,
//! and a slow commit halves it. If a window of one is still too much, a pause is inserted between entries.
//!
//! Each Raft worker has its own window per tenant. The windows react to the same queues, like flows that
//! share a link.

use crate::{Partition, replica::saturated};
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
/// The number of steps in the longest pause after a small entry, which equals the commit latency limit. A
/// timely commit removes one step and a slow commit adds `PAUSE_STEPS_IF_SLOW`, so about one in that many
/// commits is slow.
const PAUSE_STEPS_MAX: u32 = 256;
const PAUSE_STEPS_IF_LATE: u32 = 32;
/// The size limit of a small entry. Only small entries are sampled for the minimum commit latency. The pause
/// after a larger entry grows in proportion to its size, because its bytes are later rewritten into table
/// files and snapshots.
const SMALL_ENTRY_BYTES: usize = 4 << 10;
/// The upper bound on the pause between two entries.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// A minimum commit latency is retained for one to two such periods. It expires because networks change.
const FASTEST_KEPT: Duration = Duration::from_secs(10);

/// The throttled groups, each with the name of its tenant.
pub type GivingWay = BTreeMap<GroupId, Arc<str>>;

/// Decides when the groups of throttled tenants may append entries.
#[derive(Default)]
pub(crate) struct Admission {
    groups: GivingWay,
    windows: BTreeMap<Arc<str>, Window>,
    fastest: FastestCommits,
}

/// How many entries with commands or timers a replica may append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admitted {
    Everything,
    /// One entry with commands, preceded by at most one entry that fires timers.
    OneEntry,
    Nothing,
}

/// The state of a group's log, as far as admission control needs it.
pub(crate) struct LogProgress {
    pub(crate) last: u64,
    /// The size in bytes of the last entry in flight.
    pub(crate) last_bytes: usize,
    pub(crate) committed: u64,
    /// Whether the group has enough queued work to append an entry.
    pub(crate) wants_entry: bool,
}

#[derive(Clone, Copy)]
struct AdmittedEntry {
    at: Duration,
    bytes: usize,
}

/// The congestion window of one tenant.
struct Window {
    /// The number of entries that may be in flight.
    size: usize,
    /// The number of timely commits since `size` last changed.
    in_time: usize,
    /// When the window last shrank. Entries admitted earlier do not shrink it again.
    shrunk: Duration,
    pause_steps: u32,
    pauses_until: Duration,
    /// The number of Raft workers that run groups of this tenant. Pauses are multiplied by it, so that the
    /// tenant's minimum rate on the node does not depend on the number of workers.
    shards: u32,
    /// The entries in flight, by group and index.
    admitted: BTreeMap<(GroupId, u64), AdmittedEntry>,
    /// The waiting groups in FIFO order. `waiting` holds the same groups for lookup.
    queue: VecDeque<GroupId>,
    waiting: BTreeSet<GroupId>,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            size: 1,
            in_time: 0,
            shrunk: Duration::ZERO,
            pause_steps: 0,
            pauses_until: Duration::ZERO,
            shards: 1,
            admitted: BTreeMap::new(),
            queue: VecDeque::new(),
            waiting: BTreeSet::new(),
        }
    }
}

impl Window {
    /// Adjusts the window and the pause after a commit. The commit is slow if it took longer than
    /// `latency_max`.
    fn committed(&mut self, entry: AdmittedEntry, now: Duration, time_max: Duration) {
        if now.saturating_sub(entry.at) > time_max {
            if entry.at >= self.shrunk {
                self.shrink(now);
            }
        } else if self.pause_steps > 0 {
            self.pause_steps -= 1;
        } else if !self.queue.is_empty() {
            // Grow only while the window is the limit. Otherwise it would reach sizes that were never tested.
            self.in_time += 1;
            if self.in_time >= self.size {
                (self.size, self.in_time) = (self.size + 1, 0);
            }
        }
        let times = u32::try_from(entry.bytes / SMALL_ENTRY_BYTES).unwrap_or(u32::MAX).max(1);
        let pause = (time_max * self.pause_steps / PAUSE_STEPS_MAX).saturating_mul(times);
        self.pauses_until = now + pause.saturating_mul(self.shards).min(PAUSE_MAX);
    }

    fn shrink(&mut self, now: Duration) {
        if self.size == 1 {
            self.pause_steps = (self.pause_steps + PAUSE_STEPS_IF_LATE).min(PAUSE_STEPS_MAX);
        }
        (self.size, self.in_time, self.shrunk) = (self.size.div_ceil(2), 0, now);
    }

    /// Returns when the next group may append, or `None` if the window is full or no group is waiting.
    fn due(&self) -> Option<Duration> {
        let has_room = self.admitted.len() < self.size.max(self.queue.len().div_ceil(ROUNDS_MAX));
        (has_room && !self.queue.is_empty()).then_some(self.pauses_until)
    }

    fn next(&mut self, now: Duration) -> Option<GroupId> {
        self.due().filter(|due| *due <= now)?;
        let group = self.queue.pop_front()?;
        self.waiting.remove(&group);
        Some(group)
    }
}

/// The minimum commit latency for each set of nodes, since the distance to a quorum depends on a group's
/// placement.
#[derive(Default)]
struct FastestCommits {
    newer: BTreeMap<BTreeSet<NodeId>, Duration>,
    older: BTreeMap<BTreeSet<NodeId>, Duration>,
    newer_since: Duration,
}

impl FastestCommits {
    /// Records a latency sample, if there is one, and returns the minimum for these nodes.
    fn note(&mut self, nodes: BTreeSet<NodeId>, took: Option<Duration>, now: Duration) -> Option<Duration> {
        if now.saturating_sub(self.newer_since) >= FASTEST_KEPT {
            (self.older, self.newer_since) = (mem::take(&mut self.newer), now);
        }
        let older = self.older.get(&nodes).copied();
        let newer = self.newer.get(&nodes).copied().into_iter().chain(took).min();
        self.newer.extend(newer.map(|newer| (nodes, newer)));
        older.into_iter().chain(newer).min()
    }
}

impl Admission {
    /// Replaces the set of throttled groups. Returns the waiting groups that are no longer throttled, which
    /// the caller must process again.
    pub(crate) fn set(&mut self, groups: GivingWay, partition: Partition) -> Vec<GroupId> {
        let mut before = mem::take(&mut self.windows);
        let mut waited = Vec::new();
        for window in before.values_mut() {
            window.waiting.clear();
            waited.extend(window.queue.drain(..));
        }
        let mut shards = BTreeMap::<&Arc<str>, BTreeSet<usize>>::new();
        for (group, tenant) in &groups {
            shards.entry(tenant).or_default().insert(partition.shard_of(*group));
        }
        for (tenant, shards) in shards {
            let window = before.remove(tenant).unwrap_or_default();
            self.windows.insert(tenant.clone(), Window { shards: saturated(shards.len()), ..window });
        }
        self.groups = groups;
        // Groups that are still throttled keep their order in the queue.
        waited.retain(|group| !self.wait(*group));
        waited
    }

    /// Whether the group may append commands and timers only when [`next_group`](Self::next_group) returns
    /// it.
    pub(crate) fn holds(&self, group: GroupId) -> bool {
        self.groups.contains_key(&group)
    }

    /// Queues the group if it is throttled, and returns whether it is.
    fn wait(&mut self, group: GroupId) -> bool {
        let Some(window) = self.window(group) else { return false };
        if window.waiting.insert(group) {
            window.queue.push_back(group);
        }
        true
    }

    fn window(&mut self, group: GroupId) -> Option<&mut Window> {
        self.windows.get_mut(self.groups.get(&group)?)
    }

    /// Records a group's commits, and queues the group if it wants to append. A commit is slow if its latency
    /// exceeds twice the minimum plus `delay_max`. The factor allows for the larger jitter of slow disks and
    /// networks.
    pub(crate) fn note(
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
        while let Some((&entry, &admitted)) = window.admitted.range(committed.clone()).next() {
            window.admitted.remove(&entry);
            let took = (admitted.bytes <= SMALL_ENTRY_BYTES).then(|| now.saturating_sub(admitted.at));
            let fastest = self.fastest.note(nodes(), took, now).unwrap_or_default();
            window.committed(admitted, now, fastest * 2 + delay_max);
        }
        if progress.wants_entry {
            self.wait(group);
        }
    }

    /// Dequeues a group that may append an entry now.
    pub(crate) fn next(&mut self, now: Duration) -> Option<GroupId> {
        self.windows.values_mut().find_map(|window| window.next(now))
    }

    /// Returns the earliest end of a pause for which a group is waiting.
    pub(crate) fn due(&self) -> Option<Duration> {
        self.windows.values().filter_map(Window::due).min()
    }

    /// Records that the group has appended an entry.
    pub(crate) fn appended(&mut self, group: GroupId, progress: &LogProgress, now: Duration) {
        if let Some(window) = self.window(group) {
            window
                .admitted
                .insert((group, progress.last), AdmittedEntry { at: now, bytes: progress.last_bytes });
        }
    }

    /// Stops tracking entries admitted before `time`, so that a group without a quorum does not block the
    /// others.
    pub(crate) fn forget_before(&mut self, time: Duration) {
        for window in self.windows.values_mut() {
            window.admitted.retain(|_, admitted| admitted.at >= time);
        }
    }
}
