//! Deliberate bugs in a node's decision logic, which the simulator enables to prove that its checks catch
//! them. They are compiled only into the simulator's package (`tests/simulation/planted`), never into the
//! server.

/// Evaluates to whether the named bug is enabled. Always false in the server, where `PlantedBug` is not even
/// compiled.
#[cfg(not(planted))]
macro_rules! planted {
    ($bug:ident) => {
        false
    };
}

/// Evaluates to whether the named bug is enabled on the current thread.
#[cfg(planted)]
macro_rules! planted {
    ($bug:ident) => {
        $crate::planted::is_planted($crate::planted::PlantedBug::$bug)
    };
}

pub(crate) use planted;

#[cfg(planted)]
pub use bugs::{PlantedBug, is_planted, plant};

#[cfg(planted)]
mod bugs {
    use std::cell::Cell;

    /// A deliberate bug in a node's decision logic.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum PlantedBug {
        /// The wake-up for plugin timers is not rescheduled when a replica regains the leadership.
        WakeUpNotReset,
        /// A log write that storage refused is acknowledged as if it had succeeded.
        RefusedWriteAcknowledged,
        /// Peers are not notified that a replica has stopped.
        StoppedReplicaSilent,
        /// A replica that joins an existing group starts from the group's initial state, as if it were an
        /// initial member.
        JoinsAsInitialMember,
        /// A member with an empty log counts as caught up, and is promoted to voter.
        PromoteEmptyLearner,
        /// A plugin version is activated before the group's nodes have compiled it.
        ActivateUnprepared,
        /// A healthy replica is replaced instead of the broken replica.
        ReplaceHealthyReplica,
        /// The node still counts a removed replica as present, and so never creates its replacement.
        KeepRemovedReplica,
        /// The recovery of a group is not reported to the catalog.
        HideRecovery,
        /// When a leader loses the leadership, a command that it had appended is reported as refused instead
        /// of as having an unknown outcome.
        RefuseAppendedCommand,
        /// A state counts as fresh for bounded-staleness reads before the confirmed read index has been
        /// applied.
        FreshBeforeApplied,
        /// The cluster's level is raised to the highest level that any node supports, although other nodes
        /// cannot read it.
        RaiseLevelEarly,
        /// Connections from a removed node are still accepted.
        AcceptRemovedNode,
        /// A new lifecycle callback is delivered before older callbacks that are still queued.
        CallbackOutOfOrder,
        /// A broken replica is no longer tracked for repair if its group cannot replace it right now.
        DropBrokenReplica,
        /// A failed plugin compilation is retried without a backoff.
        CompileWithoutBackoff,
        /// Pending requests are never completed when their replica is closed.
        DropPendingRequests,
        /// A duplicate session command is reported as newly applied, at the position of the duplicate.
        DuplicateReportedAsNew,
        /// Session IDs do not depend on the group.
        UnscopedSession,
        /// Watchers are not notified when a snapshot replaces entries.
        GapUnreported,
        /// A lagging replica refuses the starting point of a watch instead of catching up.
        RefuseWatchWhileLagging,
        /// A watch from a log index repeats the events of that entry.
        WatchRepeatsEntry,
        /// A watch of a sharded group delivers an event without waiting for earlier events from the key's
        /// previous range.
        MergeEventsOutOfOrder,
        /// During a graceful shutdown, the leadership is transferred to a member that is not allowed to lead.
        IneligibleSuccessor,
        /// An upgrade is finalized as soon as all nodes run the new release, without the operator.
        FinalizeWithoutOperator,
        /// Log holds do not reach the Raft worker.
        IgnoreLogHold,
        /// Log holds neither expire nor respect the byte limit.
        UnboundedLogHold,
        /// A backup client receives entries that are not committed yet.
        ArchiveUncommitted,
        /// A backup client's cursor continues across a recovery, with the entries of a different history.
        FollowAcrossRecovery,
        /// The first replica of an import starts like that of a new, empty group.
        ImportStartsEmpty,
        /// Nodes destroy the replicas of a deleted group during its retention period.
        RemoveDeletedEarly,
        /// The log is compacted when a sync of the state begins, instead of when it has succeeded.
        CompactBeforeSync,
        /// Local snapshots are dropped before the upgrade is finalized.
        SyncBeforeFinalized,
        /// The only data replica of a group keeps no local snapshots.
        SoleReplicaWithoutSnapshots,
        /// The placement driver plans as if no move were in flight.
        IgnoreMovesInFlight,
        /// The time during which the placement driver did not run counts as a node's silence.
        CountDriverStall,
        /// A node that the placement driver cannot reach is declared dead, although other nodes are in
        /// contact with it.
        IgnorePeerContact,
        /// Balancing has neither a tolerance nor a cooldown.
        NoBalancingTolerance,
        /// Leaders are transferred to voters with a lower priority.
        IgnorePriorities,
        /// The source range takes a slice back when the target range does not answer.
        ReclaimSliceOnTimeout,
        /// A recovered range keeps its own bounds, instead of adopting the bounds in the catalog's range map.
        RecoveredKeepsBounds,
        /// An emptied range is deleted immediately, with its sessions and events.
        DeleteRangeWithSessions,
    }

    thread_local! {
        static ENABLED_BUG: Cell<Option<PlantedBug>> = const { Cell::new(None) };
    }

    /// Enables `bug` on the current thread. `None` disables all bugs.
    pub fn plant(bug: Option<PlantedBug>) {
        ENABLED_BUG.set(bug);
    }

    /// Returns whether `bug` is enabled on the current thread.
    #[must_use]
    pub fn is_planted(bug: PlantedBug) -> bool {
        ENABLED_BUG.get() == Some(bug)
    }
}
