//! Invokes lifecycle callbacks in the test harnesses.

use super::host::{MemoryHost, Phase, run_with_host};
use crate::{Callback, Lifecycle};

/// A [`Lifecycle`] callback to invoke in a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LifecycleEvent {
    /// Invokes [`Lifecycle::leader_start`].
    LeaderStart {
        /// The term in which the replica became the leader.
        term: u64,
    },
    /// Invokes [`Lifecycle::leader_stop`].
    LeaderStop {
        /// The term in which the replica was the leader.
        term: u64,
    },
    /// Invokes [`Lifecycle::start_following`].
    StartFollowing {
        /// The replica ID of the new leader.
        leader: u64,
        /// The new leader's term.
        term: u64,
    },
    /// Invokes [`Lifecycle::stop_following`].
    StopFollowing {
        /// The replica ID of the former leader.
        leader: u64,
        /// The term in which the replica followed that leader.
        term: u64,
    },
    /// Invokes [`Lifecycle::configuration_committed`].
    ConfigurationCommitted {
        /// The log index of the membership change.
        index: u64,
        /// The IDs of the voters.
        voters: Vec<u64>,
        /// The IDs of the learners.
        learners: Vec<u64>,
    },
    /// Invokes [`Lifecycle::error`].
    Error {
        /// The error message.
        message: String,
    },
    /// Invokes [`Lifecycle::shutdown`].
    Shutdown,
}

/// Invokes the machine's callback for `event`, and returns whether the replica is the leader afterwards. Only
/// a leader's callback may propose.
pub(super) fn invoke_callback<Machine: Lifecycle>(
    machine: &Machine,
    host: &mut MemoryHost,
    is_leader: bool,
    event: &LifecycleEvent,
) -> bool {
    let is_leader = match event {
        LifecycleEvent::LeaderStart { .. } => true,
        LifecycleEvent::LeaderStop { .. } | LifecycleEvent::StartFollowing { .. } => false,
        _ => is_leader,
    };
    let callback = Callback::new();
    run_with_host(host, Phase::Callback { is_leader }, || match event {
        LifecycleEvent::LeaderStart { term } => machine.leader_start(&callback, *term),
        LifecycleEvent::LeaderStop { term } => machine.leader_stop(&callback, *term),
        LifecycleEvent::StartFollowing { leader, term } => machine.start_following(&callback, *leader, *term),
        LifecycleEvent::StopFollowing { leader, term } => machine.stop_following(&callback, *leader, *term),
        LifecycleEvent::ConfigurationCommitted { index, voters, learners } => {
            machine.configuration_committed(&callback, *index, voters, learners);
        }
        LifecycleEvent::Error { message } => machine.error(&callback, message),
        LifecycleEvent::Shutdown => machine.shutdown(&callback),
    });
    is_leader
}
