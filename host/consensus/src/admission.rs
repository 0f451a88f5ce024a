//! Entries of tenants that give way: only so many are on their way at a time that no queue forms.
//!
//! An entry passes queues that know no tenants: the cores, the disk and the connections of several nodes. What waits
//! here instead waits in front of nobody. Whether queues have formed shows in how much longer than the fastest an
//! entry takes to be committed, as in LEDBAT (RFC 6817): the window grows by one a round, and is halved by a late entry.
//! Where one entry at a time is too much, they pause in between.
//!
//! Each shard has its own window for a tenant. They react to the same queues, as flows on one link do.

use crate::{Partition, replica::saturated};
use quorate_types::{GroupId, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    mem,
    sync::Arc,
    time::Duration,
};

/// The window has room for one in so many of the groups that wait, however late entries are: a group waits for about
/// so many commits at most.
const ROUNDS_MAX: usize = 16;
/// The longest pause behind a small entry, which is as long as a commit that is just in time, has so many steps. An
/// entry in time takes one away, and a late one adds so many: about one in that many is late.
const PAUSE_STEPS_MAX: u32 = 256;
const PAUSE_STEPS_IF_LATE: u32 = 32;
/// An entry is small up to so many bytes. Only those show how fast a commit can be, and the pause behind a larger one is
/// as many times longer as it is larger: its bytes are written again later, into table files and snapshots.
const SMALL_ENTRY_BYTES: usize = 4 << 10;
/// No pause is longer.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// The fastest commit is remembered for so long, up to twice as long: networks change.
const FASTEST_KEPT: Duration = Duration::from_secs(10);

/// The groups that give way, each with the name of its tenant.
pub type GivingWay = BTreeMap<GroupId, Arc<str>>;

/// The entries that the groups of tenants that give way may append.
#[derive(Default)]
pub(crate) struct Admission {
    groups: GivingWay,
    windows: BTreeMap<Arc<str>, Window>,
    fastest: FastestCommits,
}

/// What a replica may append of commands and timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admitted {
    Everything,
    /// One of commands, and before it one for timers.
    OneEntry,
    Nothing,
}

/// How far the log of a group has come.
pub(crate) struct LogProgress {
    pub(crate) last: u64,
    /// The size of the last entry that it has on its way.
    pub(crate) last_bytes: usize,
    pub(crate) committed: u64,
    /// Whether it has something for an entry.
    pub(crate) wants_entry: bool,
}

#[derive(Clone, Copy)]
struct AdmittedEntry {
    at: Duration,
    bytes: usize,
}

/// Of one tenant.
struct Window {
    /// The entries that may be on their way.
    size: usize,
    /// Those that were in time since it last changed.
    in_time: usize,
    /// When it shrank last: entries from before say nothing about what it is now.
    shrunk: Duration,
    pause_steps: u32,
    pauses_until: Duration,
    /// The shards that have groups of the tenant. Pauses are that many times longer, so that the tenant's lowest rate
    /// on the node does not grow with them.
    shards: u32,
    /// The entries that are on their way, by group and index.
    admitted: BTreeMap<(GroupId, u64), AdmittedEntry>,
    /// The groups that wait, in their order and to be looked up.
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
    /// An entry is committed, which is late if that has taken longer than `time_max`.
    fn committed(&mut self, entry: AdmittedEntry, now: Duration, time_max: Duration) {
        if now.saturating_sub(entry.at) > time_max {
            if entry.at >= self.shrunk {
                self.shrink(now);
            }
        } else if self.pause_steps > 0 {
            self.pause_steps -= 1;
        } else if !self.queue.is_empty() {
            // A window that is not used up would grow without having been tried.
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

    /// When the next group has its turn, unless that waits for a commit or there is none.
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

/// By the nodes of a group: a majority is nearer in some than in others.
#[derive(Default)]
struct FastestCommits {
    newer: BTreeMap<BTreeSet<NodeId>, Duration>,
    older: BTreeMap<BTreeSet<NodeId>, Duration>,
    newer_since: Duration,
}

impl FastestCommits {
    /// Notes how long the commit of a small entry has taken, if it was one, and gives the fastest on these nodes.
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
    /// These groups give way from now on, and no others. Gives those that waited: they are to be looked at again.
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
        // Those that still give way keep their places.
        waited.retain(|group| !self.wait(*group));
        waited
    }

    /// Whether a group appends commands and timers only when it is [next](Self::next).
    pub(crate) fn holds(&self, group: GroupId) -> bool {
        self.groups.contains_key(&group)
    }

    /// Has a group wait, if it gives way.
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

    /// Notes how far a group has come. An entry is late that takes `delay_max` longer than twice the fastest: the
    /// slower a disk or a network, the more its times differ by themselves.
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

    /// A group that may append an entry now.
    pub(crate) fn next(&mut self, now: Duration) -> Option<GroupId> {
        self.windows.values_mut().find_map(|window| window.next(now))
    }

    /// When a pause ends behind which a group waits.
    pub(crate) fn due(&self) -> Option<Duration> {
        self.windows.values().filter_map(Window::due).min()
    }

    /// It has appended one.
    pub(crate) fn appended(&mut self, group: GroupId, progress: &LogProgress, now: Duration) {
        if let Some(window) = self.window(group) {
            window
                .admitted
                .insert((group, progress.last), AdmittedEntry { at: now, bytes: progress.last_bytes });
        }
    }

    /// Gives up on entries that were admitted before then: a group without a majority is to hold up no others.
    pub(crate) fn forget_before(&mut self, time: Duration) {
        for window in self.windows.values_mut() {
            window.admitted.retain(|_, admitted| admitted.at >= time);
        }
    }
}
