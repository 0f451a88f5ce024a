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
    /// The commit index in the last commit notice (an append without entries).
    notified_commit: u64,
    /// The commit index when the last heartbeats were sent. Each heartbeat carried it, capped at its
    /// follower's matched index.
    heartbeat_commit: u64,
    /// Whether the followers have been sent a new commit index since the last tick.
    notified_this_tick: bool,
    /// Whether a follower has requested a read index. Its read waits until it learns the current commit
    /// index.
    has_waiting_read: bool,
}

impl CommitNotices {
    /// Records that a follower has requested a read index.
    pub(super) fn record_follower_read(&mut self) {
        self.has_waiting_read = true;
    }
}

impl Replica {
    /// Records that this tick's heartbeats carry the commit index, so that no separate commit notice (an
    /// empty append) follows. Otherwise all busy groups would send such a notice at the same instant.
    pub(super) fn tick_commit_notices(&mut self) {
        let is_leader = self.is_leader();
        let (committed, notices) = (self.raw_node.raft.raft_log.committed, &mut self.commit_notices);
        notices.notified_this_tick =
            is_leader && committed > notices.heartbeat_commit.max(notices.notified_commit);
        notices.heartbeat_commit = committed;
    }

    /// Sends the commit index to the followers if a notice is due. Returns whether one was sent.
    pub(super) fn send_commit_notice(&mut self) -> bool {
        let (is_leader, is_catalog) = (self.is_leader(), self.group.is_catalog());
        let (raft, notices) = (&mut self.raw_node.raft, &mut self.commit_notices);
        let committed = raft.raft_log.committed;
        if !is_leader || committed <= notices.notified_commit {
            return false;
        }
        // For the catalog, the empty appends that announce the commit index are not rate limited, because
        // nodes act on its entries.
        let is_notice_due = !notices.notified_this_tick && committed > notices.heartbeat_commit;
        let is_idle = committed == raft.raft_log.last_index() && (is_catalog || is_notice_due);
        if !is_idle && !notices.has_waiting_read {
            return false;
        }
        (notices.notified_commit, notices.notified_this_tick, notices.has_waiting_read) =
            (committed, true, false);
        // During a membership change, raft-rs broadcasts the commit index itself.
        if raft.should_bcast_commit() {
            return false;
        }
        raft.bcast_append();
        true
    }
}
