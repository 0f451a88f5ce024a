//! Limits commit notices: empty appends whose only purpose is to send the commit index to followers.
//!
//! Appends and heartbeats carry the commit index, too. By default, raft-rs sends a notice for every commit,
//! which accounts for half of an active group's messages. Here, notices are omitted while entries are in
//! flight, and sent at most once per tick. An occasional command is thus applied everywhere immediately, and
//! the end of a burst with the next heartbeat.

use super::Replica;

/// Tracks the commit index that a leader has sent to its followers.
#[derive(Default)]
pub(super) struct CommitNotices {
    /// The commit index in the last notice.
    told: u64,
    /// The commit index at the last heartbeats. A heartbeat caps it at the follower's matched index.
    told_by_heartbeat: u64,
    /// Whether the followers have been notified since the last tick.
    is_told_in_tick: bool,
    /// Whether a follower has requested a read index. Its read waits until it learns the current commit
    /// index.
    is_awaited: bool,
}

impl CommitNotices {
    /// Records that a follower has requested a read index.
    pub(super) fn follower_reads(&mut self) {
        self.is_awaited = true;
    }
}

impl Replica {
    /// Accounts for this tick's heartbeats, which carry the commit index. Additional notices would come from
    /// all busy groups at the same instant.
    pub(super) fn tick_commit_notices(&mut self) {
        let is_leader = self.is_leader();
        let (committed, notices) = (self.raw.raft.raft_log.committed, &mut self.commit_notices);
        notices.is_told_in_tick = is_leader && committed > notices.told_by_heartbeat.max(notices.told);
        notices.told_by_heartbeat = committed;
    }

    /// Sends the commit index to the followers if a notice is due. Returns whether one was sent.
    pub(super) fn tell_commit(&mut self) -> bool {
        let (is_leader, is_catalog) = (self.is_leader(), self.group.is_catalog());
        let (raft, notices) = (&mut self.raw.raft, &mut self.commit_notices);
        let committed = raft.raft_log.committed;
        if !is_leader || committed <= notices.told {
            return false;
        }
        // Notices of the catalog are not rate limited, because nodes act on its entries.
        let is_untold = !notices.is_told_in_tick && committed > notices.told_by_heartbeat;
        let is_idle = committed == raft.raft_log.last_index() && (is_catalog || is_untold);
        if !is_idle && !notices.is_awaited {
            return false;
        }
        (notices.told, notices.is_told_in_tick, notices.is_awaited) = (committed, true, false);
        // During a membership change, raft-rs broadcasts the commit index itself.
        if raft.should_bcast_commit() {
            return false;
        }
        raft.bcast_append();
        true
    }
}
