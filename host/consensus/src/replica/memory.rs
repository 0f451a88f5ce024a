//! Releases the memory of a hibernating replica, since a node may have thousands of them.

use super::Replica;

impl Replica {
    /// Releases spare capacity and the cached entries, which are all on disk and replicated to every member.
    pub(crate) fn shrink_to_fit(&mut self) {
        self.proposals.shrink_to_fit();
        self.reads.shrink_to_fit();
        self.disk.shrink_to_fit();
        self.apply_progress.shrink_to_fit();
        // A hibernating leader has no lease.
        self.lease.reset();
        let raft = &mut self.raw_node.raft;
        raft.maybe_free_inflight_buffers();
        raft.msgs.shrink_to_fit();
        raft.read_states.shrink_to_fit();
        raft.read_only.pending_read_index.shrink_to_fit();
        raft.read_only.read_index_queue.shrink_to_fit();
        raft.raft_log.unstable.entries.shrink_to_fit();
        let persisted = raft.raft_log.persisted;
        let dispatched = self.apply_progress.dispatched;
        let log = self.raw_node.mut_store();
        log.evict_through(persisted.min(dispatched));
        log.shrink_to_fit();
    }
}
