//! The trait for optional callbacks on leadership and membership changes, errors and shutdown.

use crate::Callback;

/// Callbacks for changes in the replica's status. Implement the methods that you need, and export them with
/// `export_store_machine!(Machine, lifecycle)`.
///
/// Callbacks run on a separate instance, so they cannot change replicated state directly. To change it,
/// [propose](Callback::propose) a command. For a memory machine, the host keeps a second instance for
/// callbacks, so export them only if you need them.
pub trait Lifecycle: Sized {
    /// Called when this replica is the leader in `term` and has applied all entries committed before that
    /// term.
    fn leader_start(&self, callback: &Callback<Self>, term: u64) {
        let _ = (callback, term);
    }

    /// Called when this replica stops being the leader. `term` is the term in which it led.
    fn leader_stop(&self, callback: &Callback<Self>, term: u64) {
        let _ = (callback, term);
    }

    /// Called when this replica starts following the replica `leader` in `term`.
    fn start_following(&self, callback: &Callback<Self>, leader: u64, term: u64) {
        let _ = (callback, leader, term);
    }

    /// Called when this replica stops following the replica `leader`, which it followed in `term`.
    fn stop_following(&self, callback: &Callback<Self>, leader: u64, term: u64) {
        let _ = (callback, leader, term);
    }

    /// Called when the membership change at log index `index` is committed.
    fn configuration_committed(
        &self,
        callback: &Callback<Self>,
        index: u64,
        voters: &[u64],
        learners: &[u64],
    ) {
        let _ = (callback, index, voters, learners);
    }

    /// Called when the replica stops applying entries because of an error.
    fn error(&self, callback: &Callback<Self>, message: &str) {
        let _ = (callback, message);
    }

    /// Called when the replica shuts down gracefully.
    fn shutdown(&self, callback: &Callback<Self>) {
        let _ = callback;
    }
}
