//! Bugs that the simulator plants in what a node decides, to show that its checks notice. They exist in the
//! package that the simulator builds (`tests/simulation/planted`), never in the one that the server builds.

/// Whether this bug is switched on. Always false in the server, where the bug's name does not even exist.
#[cfg(not(planted))]
macro_rules! planted {
    ($bug:ident) => {
        false
    };
}

/// Whether this bug is switched on in this thread.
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

    /// A bug in what a node decides.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum PlantedBug {
        /// The wake-up for timers is not set again when a replica wins the lead once more.
        WakeUpNotReset,
        /// A write that was refused is acknowledged like any other.
        RefusedWriteAcknowledged,
        /// Nobody is told that a replica has stopped.
        StoppedReplicaSilent,
        /// A replica that joined its group begins with what the group was founded with.
        JoinsAsFounder,
        /// A member that has nothing of the log yet counts as caught up, and is let vote.
        CountEmptyVoter,
        /// A version is activated before the nodes of the group have compiled it.
        ActivateUnprepared,
        /// A sound replica is replaced in the place of the one that is broken.
        ReplaceSound,
        /// A replica that was removed counts as held for ever, and none is created in its place.
        KeepRemoved,
        /// The catalog is not told of a group that was recovered.
        HideRecovery,
        /// A command that was appended is refused as if it were not when its leader loses the lead.
        AppendedIsRefused,
        /// A state passes for as new as the last confirmed read before it holds what that has to see.
        StaleIndex,
        /// What most nodes read is written, though others do not.
        RaiseEarly,
        /// A node that was removed is heard like any other.
        HearRemoved,
        /// A callback whose moment is still there overtakes those whose moment has passed.
        CallbackOvertakes,
        /// A broken replica that its group cannot spare now is forgotten.
        ForgetBroken,
        /// A plugin that could not be compiled is compiled again at once.
        CompileAtOnce,
        /// Whoever waits for a replica that is closed is told nothing.
        ForgetWaiting,
        /// A command of a session that is repeated is told as new, where the repeat stands.
        RepeatIsNew,
        /// Session IDs do not depend on the group.
        UnscopedSession,
        /// Watchers are not notified when a snapshot replaces entries.
        GapUnreported,
        /// A lagging replica refuses the starting point of a watch instead of catching up.
        RefuseWhileBehind,
        /// A watch from a log index repeats the events of that entry.
        WatchRepeatsEntry,
        /// A watch of a sharded group passes on events without waiting for a key's previous range.
        MergeWithoutRound,
        /// At a planned stop a group is handed to a member that may never lead.
        AnySuccessor,
        /// An upgrade is finalized as soon as all nodes run the new release, without the operator.
        FinalizeUnasked,
        /// Log holds do not reach the shard.
        IgnoreHold,
        /// Log holds neither expire nor respect the byte limit.
        EndlessHold,
        /// A backup client receives entries that are not committed yet.
        ArchiveUncommitted,
        /// A backup client's cursor is continued with the entries of another history.
        FollowAcrossRecovery,
        /// The first replica of an import starts like that of a new, empty group.
        ImportFoundsEmpty,
        /// Nodes destroy the replicas of a deleted group during its retention period.
        RemoveDeletedEarly,
        /// The log is compacted when a sync of the state begins, instead of when it has succeeded.
        CutBeforeSync,
        /// Local snapshots are dropped before the upgrade is finalized.
        SyncBeforeFinalized,
        /// The only data replica of a group keeps no local snapshots.
        SoleReplicaUnsaved,
        /// The placement driver plans as if no move were in flight.
        ForgetMovesUnderWay,
        /// The time during which the placement driver did not run counts as a node's silence.
        CountOwnStall,
        /// A node that the placement driver cannot reach is declared dead, although others hear it.
        TrustOwnView,
        /// Balancing has neither a tolerance nor a cooldown.
        NoMargin,
        /// Leaders are transferred to voters with a lower priority.
        IgnorePriorities,
        /// The source takes a slice back when the target does not answer.
        ReturnOnTimeout,
        /// A recovered range serves the bounds that it has, instead of those of the map.
        RecoveredKeepsBounds,
        /// An emptied range is deleted at once, with its sessions and events.
        DeleteWithSessions,
    }

    thread_local! {
        static SWITCHED_ON: Cell<Option<PlantedBug>> = const { Cell::new(None) };
    }

    /// Switches a bug on in this thread, or all of them off.
    pub fn plant(bug: Option<PlantedBug>) {
        SWITCHED_ON.set(bug);
    }

    /// Whether this bug is switched on in this thread.
    #[must_use]
    pub fn is_planted(bug: PlantedBug) -> bool {
        SWITCHED_ON.get() == Some(bug)
    }
}
