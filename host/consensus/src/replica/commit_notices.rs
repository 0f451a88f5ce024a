//! Messages by which followers learn how far the log is committed, and nothing else.
//!
//! The next entries and heartbeats tell that as well. raft by itself sends such messages at every commit, which
//! makes half of all messages of a group that is in use. Here they are left out while entries are on their way,
//! and sent once a tick at most: a command now and then is applied everywhere at once, and many in a row
//! everywhere with the next heartbeat.

use super::Replica;

/// What a leader has told its followers.
#[derive(Default)]
pub(super) struct CommitNotices {
    /// The last entry that was committed when they were told so.
    told: u64,
    /// The same of the last heartbeats, which tell each follower no more than it is known to have.
    told_by_heartbeat: u64,
    /// Whether they were told since the last tick.
    is_told_in_tick: bool,
    /// Whether a follower has asked for a read, which waits until it has heard of all that is committed.
    is_awaited: bool,
}

impl CommitNotices {
    /// A follower asks from where on it may read.
    pub(super) fn follower_reads(&mut self) {
        self.is_awaited = true;
    }
}

impl Replica {
    /// Time passes, and heartbeats tell what is committed. A notice beside them would come from all busy groups at
    /// the same moment.
    pub(super) fn tick_commit_notices(&mut self) {
        let is_leader = self.is_leader();
        let (committed, notices) = (self.raw.raft.raft_log.committed, &mut self.commit_notices);
        notices.is_told_in_tick = is_leader && committed > notices.told_by_heartbeat.max(notices.told);
        notices.told_by_heartbeat = committed;
    }

    /// Tells the followers how far the log is committed, if that is due. Whether there was something to tell.
    pub(super) fn tell_commit(&mut self) -> bool {
        let (is_leader, is_catalog) = (self.is_leader(), self.group.is_catalog());
        let (raft, notices) = (&mut self.raw.raft, &mut self.commit_notices);
        let committed = raft.raft_log.committed;
        if !is_leader || committed <= notices.told {
            return false;
        }
        // Nodes act on what the catalog says.
        let is_untold = !notices.is_told_in_tick && committed > notices.told_by_heartbeat;
        let is_idle = committed == raft.raft_log.last_index() && (is_catalog || is_untold);
        if !is_idle && !notices.is_awaited {
            return false;
        }
        (notices.told, notices.is_told_in_tick, notices.is_awaited) = (committed, true, false);
        // While members change raft tells it by itself.
        if raft.should_bcast_commit() {
            return false;
        }
        raft.bcast_append();
        true
    }
}
