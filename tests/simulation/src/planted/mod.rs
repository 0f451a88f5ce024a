//! Deliberate bugs that are enabled one at a time, to prove that the simulator's checks catch them.
//!
//! Most bugs are in the simulator's own code that executes effects. Bugs in a node's decision logic are in
//! the source of `host/node`, and are compiled only into the package that is built from it for the simulator.

use crate::Scenario;
use quorate_node::planted::PlantedBug;
use std::{fmt, str::FromStr};

macro_rules! bugs {
    ($($(#[doc = $doc:literal])* $variant:ident = $name:literal;)*) => {
        /// A deliberate bug in the host.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Bug {
            $($(#[doc = $doc])* $variant,)*
        }

        impl Bug {
            /// All planted bugs.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the name of this bug on the command line.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns a description of the bug, taken from its doc comment.
            #[must_use]
            pub fn description(self) -> &'static str {
                match self {
                    $(Self::$variant => concat!($($doc),*).trim_ascii_start(),)*
                }
            }
        }
    };
}

bugs! {
    /// A log write is reported to Raft as durable while it is still in flight.
    AcknowledgeBeforeSync = "acknowledge-before-sync";
    /// A restarted node forgets its vote.
    ForgetVote = "forget-vote";
    /// The readable part of a torn log write is used, although its first entries are missing.
    UseTornWrite = "use-torn-write";
    /// After a power failure, a state skips the torn commit and keeps the commits that follow it.
    SkipTornCommit = "skip-torn-commit";
    /// The record of the last applied entry is written after that entry's changes, so a crash in between
    /// makes entries apply twice.
    ApplyTwice = "apply-twice";
    /// A new leader answers reads before it has committed an entry of its term.
    ReadBeforeFirstCommit = "read-before-first-commit";
    /// Snapshots do not include the members.
    SnapshotWithoutMembers = "snapshot-without-members";
    /// Snapshots do not include the sessions.
    SnapshotWithoutSessions = "snapshot-without-sessions";
    /// Session commands are not deduplicated.
    SkipSessionTable = "skip-session-table";
    /// Snapshots do not include the events that the group stores, or the cursors of their consumers.
    SnapshotWithoutEvents = "snapshot-without-events";
    /// Snapshots do not include the idempotency keys.
    SnapshotWithoutKeys = "snapshot-without-keys";
    /// Loading a snapshot skips the host's pairs, which hold the events and idempotency keys on disk.
    LoadWithoutHostPairs = "load-without-host-pairs";
    /// Commits leave out the deletions of the events and idempotency keys on disk.
    KeepDeletedHostPairs = "keep-deleted-host-pairs";
    /// Commands with an idempotency key are not deduplicated.
    SkipKeyTable = "skip-key-table";
    /// A new consumer that asks for the oldest stored event starts after the newest, so events that it has
    /// not acknowledged can be deleted.
    TrimPastConsumer = "trim-past-consumer";
    /// A lagging replica refuses a watch that starts beyond its last applied entry, instead of waiting until
    /// it has caught up.
    RefuseWatchWhileLagging = "refuse-while-behind";
    /// A watch that should start after a log index repeats the events of the entry at that index.
    WatchRepeatsEntry = "watch-repeats-entry";
    /// An imported group starts without the retained events of its source.
    ImportWithoutEvents = "import-without-events";
    /// A restarted node truncates all log entries that it does not know to be committed.
    TruncatePastCommit = "truncate-past-commit";
    /// The loss of a snapshot is not reported to Raft.
    IgnoreLostSnapshot = "ignore-lost-snapshot";
    /// Snapshot transfers are not canceled, and the late result of an earlier transfer is mistaken for that
    /// of the current transfer.
    StaleTransferReport = "stale-transfer-report";
    /// Watches stay open on a replica that replication no longer reaches.
    IsolatedWatch = "isolated-watch";
    /// Watchers are not told that they missed events when their replica skips entries by installing a
    /// snapshot.
    GapUnreported = "gap-unreported";
    /// A tenant sees all audit records with its name, including those of a deleted tenant of the same name.
    AuditByName = "audit-by-name";
    /// Session IDs do not depend on the group.
    UnscopedSession = "unscoped-session";
    /// A snapshot that a replica does not need is refused, and its message never reaches Raft.
    RefuseNeedlessSnapshot = "refuse-needless-snapshot";
    /// The clocks of leaders almost stop during a network partition, so that their leases outlast the
    /// election timeout.
    LeaseOutlivesTimeout = "lease-outlives";
    /// The clock that measures leases stops while the machine is suspended.
    SuspensionUndetected = "suspension-unseen";
    /// A node never detects that its disk has stalled.
    StallUndetected = "stall-unseen";
    /// Raft messages omit the group's log time, the clock that timestamps its entries.
    OmitLogTime = "time-unsaid";
    /// The monotonic clock jumps forward whenever the wall clock does.
    MonotonicClockJumps = "monotonic-is-set";
    /// Raft messages omit the sender's wall clock reading.
    OmitWallClock = "clock-unsaid";
    /// A restarted node treats a joint configuration as if it were already the target configuration.
    IgnoreOutgoingVoters = "joint-by-half";
    /// Queries run on the plugin instance that is reserved for applying commands.
    QueryOnApplyInstance = "query-on-apply-instance";
    /// Lifecycle callbacks run on the plugin instance that is reserved for applying commands.
    CallbackOnApplyInstance = "callback-on-apply-instance";
    /// A memory machine is saved at an entry that is not a checkpoint, and later restarts from that snapshot.
    SnapshotOutsideCheckpoint = "snapshot-outside-checkpoint";
    /// A command is acknowledged as soon as its leader has written it to disk.
    ReplyBeforeCommit = "reply-before-commit";
    /// A follower replaces the timestamps of entries with its own wall clock time.
    FollowerUsesOwnClock = "own-clock";
    /// A removed replica is created again with the same ID.
    RecreateRemovedReplica = "removed-replica-again";
    /// A snapshot's message is passed to Raft before the snapshot is on disk.
    MessageBeforeSnapshot = "snapshot-message-first";
    /// A hibernating leader is woken a second time from its disk, and the duplicate leads without a real
    /// election.
    WokenTwice = "woken-twice";
    /// The digest that a replica reports to its leader depends on its node's ID.
    NodeDependentDigest = "own-digest";
    /// The entry that names a diverged replica after a digest comparison is never proposed, so that replica
    /// keeps running.
    DropVerdict = "verdict-unheard";
    /// A restarted replica runs the plugin version in the catalog, not the version that its state belongs to.
    VersionFromCatalog = "version-of-catalog";
    /// A restarted replica replays its log under the version of the execution rules, such as fuel costs, that
    /// the catalog specifies, not the one in its state.
    ExecutionFromCatalog = "execution-of-catalog";
    /// A replica that regains the leadership never fires a timer whose entry was in flight when it lost the
    /// leadership.
    WakeUpNotReset = "wake-up-not-reset";
    /// A log write that storage refused is acknowledged as if it had succeeded.
    RefusedWriteAcknowledged = "refused-write-acknowledged";
    /// Peers are not notified that a replica has stopped.
    StoppedReplicaSilent = "stopped-replica-silent";
    /// A replica that joins an existing group starts from the group's initial state, as if it were an initial
    /// member.
    JoinsAsInitialMember = "joins-as-founder";
    /// A member with an empty log counts as caught up, and is promoted to voter.
    PromoteEmptyLearner = "count-empty-voter";
    /// A plugin version is activated before the group's nodes have compiled it.
    ActivateUnprepared = "activate-unprepared";
    /// A healthy replica is replaced instead of the broken replica.
    ReplaceHealthyReplica = "replace-sound";
    /// A node still counts a removed replica as present, and so never creates its replacement.
    KeepRemovedReplica = "keep-removed";
    /// The recovery of a group is not reported to the catalog.
    HideRecovery = "hide-recovery";
    /// When a leader loses the leadership, a command that it had appended is reported as refused instead of
    /// as having an unknown outcome.
    RefuseAppendedCommand = "appended-is-refused";
    /// A state counts as fresh for bounded-staleness reads before the confirmed read index has been applied.
    FreshBeforeApplied = "stale-index";
    /// The cluster's protocol version (level) is raised although some nodes do not support the new version.
    RaiseLevelEarly = "raise-early";
    /// Connections from a removed node are still accepted.
    AcceptRemovedNode = "hear-removed";
    /// A new lifecycle callback is delivered before older callbacks that are still queued.
    CallbackOutOfOrder = "callback-overtakes";
    /// A broken replica is no longer tracked for repair if its group cannot replace it right now.
    DropBrokenReplica = "forget-broken";
    /// A failed plugin compilation is retried without a backoff.
    CompileWithoutBackoff = "compile-at-once";
    /// Pending requests are never completed when their replica is closed.
    DropPendingRequests = "forget-waiting";
    /// A duplicate session command is reported as newly applied, at the position of the duplicate.
    DuplicateReportedAsNew = "repeat-is-new";
    /// During a graceful shutdown, the leadership is transferred to a member that is not allowed to lead.
    IneligibleSuccessor = "any-successor";
    /// An upgrade is finalized, which rules out a rollback, as soon as all nodes run the new release, without
    /// the operator's request.
    FinalizeWithoutOperator = "finalize-unasked";
    /// A backup client receives entries that are not committed yet.
    ArchiveUncommitted = "archive-uncommitted";
    /// A backup client keeps following a group's log across a recovery from quorum loss, and so receives the
    /// entries of a different history.
    FollowAcrossRecovery = "follow-across-recovery";
    /// A backup's manifest is written before the chunks that it lists.
    ManifestBeforeChunks = "manifest-before-chunks";
    /// Pruning the archive also deletes the newest full backup from before the retention window, which
    /// restores within the window need.
    PruneNeededBase = "prune-needed-base";
    /// A backup's requests to keep log entries from compaction do not reach the Raft worker.
    IgnoreLogHold = "ignore-hold";
    /// A backup's requests to keep log entries from compaction neither expire nor respect the byte limit.
    UnboundedLogHold = "endless-hold";
    /// The first replica of an imported group starts empty, like that of a new group.
    ImportStartsEmpty = "import-founds-empty";
    /// An imported group gets its final name while it has only its first replica.
    NameBeforeMembers = "name-before-members";
    /// An imported group continues the indexes and terms of its source.
    KeepSourceIndex = "keep-source-index";
    /// A snapshot is imported together with the entries since the plugin last saved its state, so their
    /// commands run again under the new group's ID and name.
    ImportWithTail = "import-with-tail";
    /// Nodes destroy the replicas of a deleted group during its retention period.
    RemoveDeletedEarly = "remove-deleted-early";
    /// The log is compacted when a sync of the state begins, instead of when it has succeeded.
    CompactBeforeSync = "cut-before-sync";
    /// A failed sync of the state is reported as successful.
    IgnoreFailedSync = "ignore-failed-sync";
    /// Local snapshots are deleted when a sync of the state begins, instead of when it has succeeded.
    DiscardBeforeSync = "discard-before-sync";
    /// A sync of the state leaves out the commits in the write buffer.
    SyncSkipsBuffer = "sync-skips-buffer";
    /// Nodes stop keeping local snapshots before the upgrade is finalized, while a rollback must still be
    /// possible.
    SyncBeforeFinalized = "sync-before-finalized";
    /// The only data replica of a group keeps no local snapshots.
    SoleReplicaWithoutSnapshots = "sole-replica-unsaved";
    /// The placement driver plans on an outdated catalog.
    StaleDriver = "stale-driver";
    /// The placement driver plans as if no replica move were in progress.
    IgnoreMovesInFlight = "forget-moves-under-way";
    /// The time during which the placement driver itself did not run counts as time during which a node did
    /// not answer.
    CountDriverStall = "count-own-stall";
    /// A node that the placement driver cannot reach is declared dead, although other nodes are in contact
    /// with it.
    IgnorePeerContact = "trust-own-view";
    /// The placement driver reacts to any imbalance, however small, and without a cooldown.
    NoBalancingTolerance = "no-margin";
    /// Leaders are transferred to voters with a lower priority.
    IgnorePriorities = "ignore-priorities";
    /// A slice (the state that moves between two ranges) is sent to the target range before the source range
    /// has committed its removal.
    AdoptUncommitted = "adopt-uncommitted";
    /// The source range takes back a slice (the state that it is moving to another range) when the target
    /// range does not answer.
    ReclaimSliceOnTimeout = "return-on-timeout";
    /// A range that is recovered from a quorum loss keeps the key bounds in its surviving log, instead of
    /// taking them from the catalog.
    RecoveredKeepsBounds = "recovered-keeps-bounds";
    /// A range whose surviving log predates its sharding is recovered like an unsharded group.
    RecoverAsUnsharded = "recover-as-unsharded";
    /// Whether the range owns a command's key is checked when the command is proposed, and not when it is
    /// applied.
    BoundsAtProposalOnly = "bounds-at-proposal-only";
    /// Whether the range owns a query's key is checked before the query waits for its read index, instead of
    /// afterward.
    BoundsBeforeReadIndex = "bounds-before-read-index";
    /// A target range receives the previous slice of moved state again, together with the next slice.
    AdoptTwice = "adopt-twice";
    /// Snapshots do not include the state that the range is moving to another range.
    SnapshotWithoutOutgoing = "snapshot-without-outgoing";
    /// A range that receives keys from another range does not write their idempotency keys to disk.
    AdoptWithoutHostPairs = "adopt-without-host-pairs";
    /// A late request to give keys to another range takes effect although its split or merge has already
    /// ended.
    ReleaseAfterClose = "release-after-close";
    /// A retried command is redirected to another range, although its session in this range has already
    /// stored its outcome.
    BoundsBeforeSession = "bounds-before-session";
    /// A redirect is not stored in the session as the outcome of its command.
    RedirectNotStored = "forget-wrong-range";
    /// A range that has given away all its keys is deleted while it still has client sessions.
    DeleteRangeWithSessions = "delete-with-sessions";
    /// A range that receives keys from another range does not advance its log time past the time at which
    /// that range gave them up.
    AdoptWithoutAdvancingTime = "adopt-before-stamp";
    /// A watch of a sharded group delivers an event without waiting for earlier events from the key's
    /// previous range.
    MergeEventsOutOfOrder = "merge-without-round";
    /// Keys move to another range without the floors below which no message runs.
    SliceWithoutFloors = "slice-without-floors";
    /// Keys move to another range without the outcomes of the messages that they have received.
    SliceWithoutRecords = "slice-without-records";
    /// Keys move to another range without their pending messages.
    SliceWithoutOutbox = "slice-without-outbox";
    /// Keys move to another range without their last message number, or the log time that bounds it.
    SliceWithoutLastNumber = "slice-without-last-number";
    /// A delivery does not name the message that must run before it, so a batch continues after a blocked message.
    DeliveryWithoutAfter = "delivery-without-after";
    /// A range's floor also covers the keys that it has given away.
    FloorWithOldBounds = "floor-with-old-bounds";
    /// A slice repeats the pending messages of the previous slice, even if they have been answered since.
    AnswerTwice = "answer-twice";
    /// The messages of a batch that times out are answered as refused.
    RefuseOnTimeout = "refuse-on-timeout";
    /// A new leader starts no courier for the messages that are already pending.
    NewLeaderWithoutCourier = "new-leader-without-courier";
    /// A joint restore keeps an answer although it leaves out the delivery.
    CutIgnoresAnswers = "cut-ignores-answers";
    /// A joint restore keeps a floor although it leaves out the answers below it.
    CutIgnoresFloors = "cut-ignores-floors";
    /// A fork keeps its source's pending messages, and delivers them once its outbox is released.
    ForkDelivers = "fork-delivers";
    /// A message waits for space in its receiver's outbox, instead of being refused.
    WaitForOutboxSpace = "wait-for-outbox-space";
    /// A full inbox also blocks the sender's oldest message, whose answer would free it.
    BudgetBlocksOldest = "budget-blocks-oldest";
    /// A live query does not depend on the intervals in which it found no key.
    ForgetEmptyInterval = "forget-empty-interval";
    /// A change that is applied while a live query runs does not make it stale.
    MissChangeDuringRerun = "miss-change-during-rerun";
    /// A live query stays open on a range that no longer owns its routing key.
    LiveStaysAfterSplit = "live-stays-after-split";
    /// Equal live queries in a batch all get the answer for the first one's caller.
    ShareAnswer = "share-answer";
    /// All end users share one namespace of idempotency keys.
    KeyWithoutUser = "key-without-user";
    /// A live query is authorized only when it opens.
    CheckOnlyAtOpen = "check-only-at-open";
    /// A leader acts on its state while it still replays the entries of earlier terms.
    ActDuringReplay = "act-during-replay";
    /// A leader starts calls without confirming that it still leads.
    CallWithoutQuorum = "call-without-quorum";
    /// A drop of messages does not wait for the slice in flight.
    DropMissesSlice = "drop-misses-slice";
    /// A leader assumes that its predecessors attempted none of the pending calls.
    ForgetInheritedCalls = "forget-inherited-calls";
    /// A JWT is refused without first catching up with the catalog.
    RefuseJwtWhileLagging = "refuse-jwt-while-lagging";
    /// Timers fire although their tenant has exhausted a rate limit.
    TimersIgnoreRateLimit = "timers-ignore-rate-limit";
    /// The count of stored bytes omits what timers store.
    TimerGrowthUncounted = "timer-growth-uncounted";
    /// The deletion of a consumer visits each range once, and so misses the copy in a slice.
    DeleteConsumerOnce = "delete-consumer-once";
}

impl Bug {
    /// Returns the scenario that exposes the bug.
    #[must_use]
    pub fn scenario(self) -> Scenario {
        match self {
            Self::StaleDriver
            | Self::IgnoreMovesInFlight
            | Self::CountDriverStall
            | Self::IgnorePeerContact
            | Self::NoBalancingTolerance
            | Self::IgnorePriorities => Scenario::Placement,
            Self::AdoptUncommitted
            | Self::ReclaimSliceOnTimeout
            | Self::RecoveredKeepsBounds
            | Self::RecoverAsUnsharded
            | Self::BoundsAtProposalOnly
            | Self::BoundsBeforeReadIndex
            | Self::AdoptTwice
            | Self::SnapshotWithoutOutgoing
            | Self::AdoptWithoutHostPairs
            | Self::ReleaseAfterClose
            | Self::BoundsBeforeSession
            | Self::RedirectNotStored
            | Self::DeleteRangeWithSessions
            | Self::AdoptWithoutAdvancingTime
            | Self::MergeEventsOutOfOrder
            | Self::DeleteConsumerOnce => Scenario::Ranges,
            Self::SliceWithoutFloors
            | Self::SliceWithoutRecords
            | Self::SliceWithoutOutbox
            | Self::SliceWithoutLastNumber
            | Self::DeliveryWithoutAfter
            | Self::FloorWithOldBounds
            | Self::AnswerTwice
            | Self::RefuseOnTimeout
            | Self::NewLeaderWithoutCourier
            | Self::CutIgnoresAnswers
            | Self::CutIgnoresFloors
            | Self::ForkDelivers
            | Self::WaitForOutboxSpace
            | Self::BudgetBlocksOldest
            | Self::ActDuringReplay
            | Self::CallWithoutQuorum
            | Self::ForgetInheritedCalls
            | Self::DropMissesSlice => Scenario::Messages,
            Self::ForgetEmptyInterval
            | Self::MissChangeDuringRerun
            | Self::LiveStaysAfterSplit
            | Self::ShareAnswer
            | Self::KeyWithoutUser
            | Self::CheckOnlyAtOpen
            | Self::RefuseJwtWhileLagging => Scenario::Live,
            Self::TimersIgnoreRateLimit | Self::TimerGrowthUncounted => Scenario::Quotas,
            _ => Scenario::General,
        }
    }

    /// Returns the corresponding bug in `host/node`, if this bug is planted there.
    pub(crate) fn node_bug(self) -> Option<PlantedBug> {
        match self {
            Self::WakeUpNotReset => Some(PlantedBug::WakeUpNotReset),
            Self::RefusedWriteAcknowledged => Some(PlantedBug::RefusedWriteAcknowledged),
            Self::StoppedReplicaSilent => Some(PlantedBug::StoppedReplicaSilent),
            Self::JoinsAsInitialMember => Some(PlantedBug::JoinsAsInitialMember),
            Self::PromoteEmptyLearner => Some(PlantedBug::PromoteEmptyLearner),
            Self::ActivateUnprepared => Some(PlantedBug::ActivateUnprepared),
            Self::ReplaceHealthyReplica => Some(PlantedBug::ReplaceHealthyReplica),
            Self::KeepRemovedReplica => Some(PlantedBug::KeepRemovedReplica),
            Self::HideRecovery => Some(PlantedBug::HideRecovery),
            Self::RefuseAppendedCommand => Some(PlantedBug::RefuseAppendedCommand),
            Self::FreshBeforeApplied => Some(PlantedBug::FreshBeforeApplied),
            Self::RaiseLevelEarly => Some(PlantedBug::RaiseLevelEarly),
            Self::AcceptRemovedNode => Some(PlantedBug::AcceptRemovedNode),
            Self::CallbackOutOfOrder => Some(PlantedBug::CallbackOutOfOrder),
            Self::DropBrokenReplica => Some(PlantedBug::DropBrokenReplica),
            Self::CompileWithoutBackoff => Some(PlantedBug::CompileWithoutBackoff),
            Self::DropPendingRequests => Some(PlantedBug::DropPendingRequests),
            Self::GapUnreported => Some(PlantedBug::GapUnreported),
            Self::RefuseWatchWhileLagging => Some(PlantedBug::RefuseWatchWhileLagging),
            Self::WatchRepeatsEntry => Some(PlantedBug::WatchRepeatsEntry),
            Self::UnscopedSession => Some(PlantedBug::UnscopedSession),
            Self::DuplicateReportedAsNew => Some(PlantedBug::DuplicateReportedAsNew),
            Self::IneligibleSuccessor => Some(PlantedBug::IneligibleSuccessor),
            Self::FinalizeWithoutOperator => Some(PlantedBug::FinalizeWithoutOperator),
            Self::ArchiveUncommitted => Some(PlantedBug::ArchiveUncommitted),
            Self::FollowAcrossRecovery => Some(PlantedBug::FollowAcrossRecovery),
            Self::IgnoreLogHold => Some(PlantedBug::IgnoreLogHold),
            Self::UnboundedLogHold => Some(PlantedBug::UnboundedLogHold),
            Self::ImportStartsEmpty => Some(PlantedBug::ImportStartsEmpty),
            Self::RemoveDeletedEarly => Some(PlantedBug::RemoveDeletedEarly),
            Self::CompactBeforeSync => Some(PlantedBug::CompactBeforeSync),
            Self::SyncBeforeFinalized => Some(PlantedBug::SyncBeforeFinalized),
            Self::SoleReplicaWithoutSnapshots => Some(PlantedBug::SoleReplicaWithoutSnapshots),
            Self::IgnoreMovesInFlight => Some(PlantedBug::IgnoreMovesInFlight),
            Self::CountDriverStall => Some(PlantedBug::CountDriverStall),
            Self::IgnorePeerContact => Some(PlantedBug::IgnorePeerContact),
            Self::NoBalancingTolerance => Some(PlantedBug::NoBalancingTolerance),
            Self::IgnorePriorities => Some(PlantedBug::IgnorePriorities),
            Self::ReclaimSliceOnTimeout => Some(PlantedBug::ReclaimSliceOnTimeout),
            Self::RecoveredKeepsBounds => Some(PlantedBug::RecoveredKeepsBounds),
            Self::DeleteRangeWithSessions => Some(PlantedBug::DeleteRangeWithSessions),
            Self::MergeEventsOutOfOrder => Some(PlantedBug::MergeEventsOutOfOrder),
            Self::ForgetEmptyInterval => Some(PlantedBug::ForgetEmptyInterval),
            Self::MissChangeDuringRerun => Some(PlantedBug::MissChangeDuringRerun),
            Self::LiveStaysAfterSplit => Some(PlantedBug::LiveStaysAfterSplit),
            Self::NewLeaderWithoutCourier => Some(PlantedBug::NewLeaderWithoutCourier),
            Self::ShareAnswer => Some(PlantedBug::ShareAnswer),
            Self::ActDuringReplay => Some(PlantedBug::ActDuringReplay),
            Self::CallWithoutQuorum => Some(PlantedBug::CallWithoutQuorum),
            Self::DropMissesSlice => Some(PlantedBug::DropMissesSlice),
            Self::RefuseJwtWhileLagging => Some(PlantedBug::RefuseJwtWhileLagging),
            Self::TimersIgnoreRateLimit => Some(PlantedBug::TimersIgnoreRateLimit),
            Self::TimerGrowthUncounted => Some(PlantedBug::TimerGrowthUncounted),
            Self::DeleteConsumerOnce => Some(PlantedBug::DeleteConsumerOnce),
            _ => None,
        }
    }
}

impl fmt::Display for Bug {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl FromStr for Bug {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::ALL.iter().copied().find(|bug| bug.name() == name);
        found.ok_or_else(|| {
            let names: Vec<&str> = Self::ALL.iter().map(|bug| bug.name()).collect();
            format!("unknown bug; the valid bugs are {}", names.join(", "))
        })
    }
}
