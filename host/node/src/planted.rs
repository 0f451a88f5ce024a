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
        /// The cluster's protocol level is raised to the highest one that any node supports, although other
        /// nodes do not support it.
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
        /// A lagging replica rejects a watch's start position instead of catching up first.
        RefuseWatchWhileLagging,
        /// A watch from a log index repeats the events of that entry.
        WatchRepeatsEntry,
        /// A watch of a sharded group delivers an event without waiting for earlier events from the range
        /// that previously owned the key.
        MergeEventsOutOfOrder,
        /// During a graceful shutdown, the leadership is transferred to a member that is not allowed to lead.
        IneligibleSuccessor,
        /// An upgrade is finalized as soon as all nodes run the new release, without the operator.
        FinalizeWithoutOperator,
        /// Backup clients' requests to delay log compaction (log holds) do not reach the Raft worker.
        IgnoreLogHold,
        /// Backup clients' requests to delay log compaction (log holds) neither expire nor respect the byte
        /// limit.
        UnboundedLogHold,
        /// A backup client receives entries that are not committed yet.
        ArchiveUncommitted,
        /// After a recovery from quorum loss, a backup client's cursor stays valid, and continues with
        /// entries of a different log history.
        FollowAcrossRecovery,
        /// The first replica of an imported group starts empty, like that of a new group.
        ImportStartsEmpty,
        /// Nodes destroy the replicas of a deleted group during its retention period.
        RemoveDeletedEarly,
        /// The log is compacted when a flush of the state to disk begins, instead of when it has succeeded.
        CompactBeforeSync,
        /// Local snapshots are dropped before the cluster's rolling upgrade is finalized.
        SyncBeforeFinalized,
        /// The only data replica of a group keeps no local snapshots.
        SoleReplicaWithoutSnapshots,
        /// The placement driver plans as if no replica move were in progress.
        IgnoreMovesInFlight,
        /// Time during which the placement driver itself was stalled counts as time during which a node did
        /// not respond.
        CountDriverStall,
        /// A node that the placement driver cannot reach is declared dead, although other nodes are in
        /// contact with it.
        IgnorePeerContact,
        /// Load balancing tolerates no imbalance, and has no cooldown between moves.
        NoBalancingTolerance,
        /// Leadership is transferred to voters with a lower priority.
        IgnorePriorities,
        /// During a range split or merge, the source range takes back the state that it sent when the target
        /// range does not answer.
        ReclaimSliceOnTimeout,
        /// A range that was recovered from quorum loss keeps its own key bounds, instead of adopting those in
        /// the catalog's range map.
        RecoveredKeepsBounds,
        /// A range whose keys have all moved away is deleted immediately, with its sessions and events.
        DeleteRangeWithSessions,
        /// A live query does not depend on the intervals in which it found no key.
        ForgetEmptyInterval,
        /// A change that is applied while a live query runs does not make it stale.
        MissChangeDuringRerun,
        /// A live query stays open on a range that no longer owns its routing key.
        LiveStaysAfterSplit,
        /// Equal live queries in a batch all get the answer for the first one's caller.
        ShareAnswer,
        /// A leader acts on its state while it still replays the entries of earlier terms.
        ActDuringReplay,
        /// A new leader starts no courier for the messages that are already pending.
        NewLeaderWithoutCourier,
        /// A leader starts calls without confirming that it still leads.
        CallWithoutQuorum,
        /// A drop of messages does not wait for the slice in flight.
        DropMissesSlice,
        /// A JWT is refused without first catching up with the catalog.
        RefuseJwtWhileLagging,
        /// Timers fire although their tenant has exhausted a rate limit.
        TimersIgnoreRateLimit,
        /// The count of stored bytes omits what timers store.
        TimerGrowthUncounted,
        /// The deletion of a consumer visits each range once, and so misses the copy in a slice.
        DeleteConsumerOnce,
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
