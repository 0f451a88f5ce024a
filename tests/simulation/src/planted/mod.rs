//! Bugs that a host could have, to be switched on one at a time: a checker that catches none of them proves
//! nothing.
//!
//! Most are in the simulator's host, in the way it carries out effects. Those in what a node decides stand in
//! the source of `host/node`, and exist only in the package that is built of it for the simulator.

use crate::Scenario;
use quorate_node::planted::PlantedBug;
use std::{fmt, str::FromStr};

macro_rules! bugs {
    ($($(#[doc = $doc:literal])* $name:ident = $word:literal;)*) => {
        /// A bug of the host.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Bug {
            $($(#[doc = $doc])* $name,)*
        }

        impl Bug {
            /// All there are.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Its name on the command line.
            #[must_use]
            pub fn word(self) -> &'static str {
                match self {
                    $(Self::$name => $word,)*
                }
            }

            /// What it does.
            #[must_use]
            pub fn description(self) -> &'static str {
                match self {
                    $(Self::$name => concat!($($doc),*).trim_ascii_start(),)*
                }
            }
        }
    };
}

bugs! {
    /// Consensus is told that its log is on disk when it is on its way there.
    AcknowledgeBeforeSync = "acknowledge-before-sync";
    /// A node that starts again does not know whom it voted for.
    ForgetVote = "forget-vote";
    /// What can be read of a torn write to the logs is used, though its first entries are missing.
    UseTornWrite = "use-torn-write";
    /// A state passes over the commit that a power cut tore, and goes on with those behind it.
    SkipTornCommit = "skip-torn-commit";
    /// The applied point is written after the changes it stands for, and a crash comes between.
    ApplyTwice = "apply-twice";
    /// A new leader answers reads before it has committed an entry of its term.
    ReadBeforeFirstCommit = "read-before-first-commit";
    /// Snapshots do not hold the members.
    SnapshotWithoutMembers = "snapshot-without-members";
    /// Snapshots do not hold the sessions.
    SnapshotWithoutSessions = "snapshot-without-sessions";
    /// Commands of sessions are applied as often as they are in the log.
    SkipSessionTable = "skip-session-table";
    /// Snapshots do not hold the retained events and their consumers.
    SnapshotWithoutEvents = "snapshot-without-events";
    /// Snapshots do not hold the idempotency keys.
    SnapshotWithoutKeys = "snapshot-without-keys";
    /// Commands with an idempotency key are applied as often as they are in the log.
    SkipKeyTable = "skip-key-table";
    /// A consumer does not protect the unacknowledged events from before its creation.
    TrimPastConsumer = "trim-past-consumer";
    /// A lagging replica refuses the starting point of a watch instead of catching up.
    RefuseWhileBehind = "refuse-while-behind";
    /// A watch from a log index repeats the events of that entry.
    WatchRepeatsEntry = "watch-repeats-entry";
    /// An imported group starts without the retained events of its source.
    ImportWithoutEvents = "import-without-events";
    /// A node that starts again cuts from its log what it does not know to be committed.
    TruncatePastCommit = "truncate-past-commit";
    /// Consensus is not told of a snapshot that was lost.
    IgnoreLostSnapshot = "ignore-lost-snapshot";
    /// Snapshot transfers are not cancelled, and a late report is taken for that of the current transfer.
    StaleTransferReport = "stale-transfer-report";
    /// Watches stay open on a replica that replication no longer reaches.
    IsolatedWatch = "isolated-watch";
    /// Watchers are not notified when a snapshot replaces entries.
    GapUnreported = "gap-unreported";
    /// A tenant sees all audit records that have its name.
    AuditByName = "audit-by-name";
    /// Session IDs do not depend on the group.
    UnscopedSession = "unscoped-session";
    /// A snapshot that a replica does not need is refused, and raft does not hear of it.
    RefuseNeedlessSnapshot = "refuse-needless-snapshot";
    /// The clocks of leaders all but stand still while the network is divided, so that their leases outlive
    /// the time-out.
    LeaseOutlives = "lease-outlives";
    /// The clock by which leases are kept stands still while the machine is suspended.
    SuspensionUnseen = "suspension-unseen";
    /// Nobody notices that a disk finishes nothing any more.
    StallUnseen = "stall-unseen";
    /// Messages do not say what the time of a group is.
    TimeUnsaid = "time-unsaid";
    /// The clock by which time is counted is set ahead when somebody sets the wall clock ahead.
    MonotonicIsSet = "monotonic-is-set";
    /// Messages do not say what the wall clock of their node shows.
    ClockUnsaid = "clock-unsaid";
    /// A node that starts again takes a joint configuration for the one it leads to.
    JointByHalf = "joint-by-half";
    /// Queries run on the instance that applies commands.
    QueryOnApplyInstance = "query-on-apply-instance";
    /// Lifecycle callbacks run on the instance that applies commands.
    CallbackOnApplyInstance = "callback-on-apply-instance";
    /// A memory machine is saved where no checkpoint says so, and starts again from there.
    SnapshotOutsideCheckpoint = "snapshot-outside-checkpoint";
    /// A command is acknowledged when its leader has it on disk.
    ReplyBeforeCommit = "reply-before-commit";
    /// A follower stamps entries with its own clock.
    OwnClock = "own-clock";
    /// A replica that was removed is made again under its number.
    RemovedReplicaAgain = "removed-replica-again";
    /// A snapshot's message is handed in before the snapshot is on disk.
    SnapshotMessageFirst = "snapshot-message-first";
    /// A replica that led when its group fell asleep is woken a second time, from its disk, and leads without
    /// asking.
    WokenTwice = "woken-twice";
    /// The digest that a replica tells its leader has its node's number in it.
    OwnDigest = "own-digest";
    /// A verdict is heard by nobody: a replica whose state is wrong goes on.
    VerdictUnheard = "verdict-unheard";
    /// A replica that starts again runs the version that the catalog knows of, and not the one that its state
    /// is of.
    VersionOfCatalog = "version-of-catalog";
    /// A replica that restarts replays its log under the execution version in the catalog, not the one in its state.
    ExecutionOfCatalog = "execution-of-catalog";
    /// A replica that leads again lets no timer fire that was on its way when it lost the lead.
    WakeUpNotReset = "wake-up-not-reset";
    /// A write to the log that was refused is acknowledged like any other.
    RefusedWriteAcknowledged = "refused-write-acknowledged";
    /// Nobody is told that a replica has stopped.
    StoppedReplicaSilent = "stopped-replica-silent";
    /// A replica that joined its group begins with what the group was founded with.
    JoinsAsFounder = "joins-as-founder";
    /// A member that has nothing of the log yet counts as caught up, and is let vote.
    CountEmptyVoter = "count-empty-voter";
    /// A version is activated before the nodes of the group have compiled it.
    ActivateUnprepared = "activate-unprepared";
    /// A sound replica is replaced in the place of the one that is of no use.
    ReplaceSound = "replace-sound";
    /// A replica that was removed counts as held for ever, and none is created in its place.
    KeepRemoved = "keep-removed";
    /// The catalog is not told of a group that was recovered.
    HideRecovery = "hide-recovery";
    /// A command that was appended is refused as if it were not when its leader loses the lead.
    AppendedIsRefused = "appended-is-refused";
    /// A state passes for as new as the last confirmed read before it holds what that has to see.
    StaleIndex = "stale-index";
    /// What only some nodes read is made use of.
    RaiseEarly = "raise-early";
    /// A node that was removed is heard like any other.
    HearRemoved = "hear-removed";
    /// A callback whose moment is still there overtakes those whose moment has passed.
    CallbackOvertakes = "callback-overtakes";
    /// A broken replica that its group cannot spare now is forgotten.
    ForgetBroken = "forget-broken";
    /// A plugin that could not be compiled is compiled again at once.
    CompileAtOnce = "compile-at-once";
    /// Whoever waits for a replica that is closed is told nothing.
    ForgetWaiting = "forget-waiting";
    /// A command of a session that is repeated is told as new, where the repeat stands.
    RepeatIsNew = "repeat-is-new";
    /// At a planned stop a group is handed to a member that may never lead.
    AnySuccessor = "any-successor";
    /// An upgrade is finalized as soon as all nodes run the new release, without the operator.
    FinalizeUnasked = "finalize-unasked";
    /// A backup client receives entries that are not committed yet.
    ArchiveUncommitted = "archive-uncommitted";
    /// A backup client's cursor is continued with the entries of another history.
    FollowAcrossRecovery = "follow-across-recovery";
    /// A manifest is written before its chunks.
    ManifestBeforeChunks = "manifest-before-chunks";
    /// Retention also deletes the newest base from before its window.
    PruneNeededBase = "prune-needed-base";
    /// Log holds do not reach the shard.
    IgnoreHold = "ignore-hold";
    /// Log holds neither expire nor respect the byte limit.
    EndlessHold = "endless-hold";
    /// The first replica of an import starts like that of a new, empty group.
    ImportFoundsEmpty = "import-founds-empty";
    /// An import gets its name with only its first replica.
    NameBeforeMembers = "name-before-members";
    /// An imported group continues the indexes and terms of its source.
    KeepSourceIndex = "keep-source-index";
    /// A snapshot is imported with its tail, whose commands then run under the new identity.
    ImportWithTail = "import-with-tail";
    /// Nodes destroy the replicas of a deleted group during its retention period.
    RemoveDeletedEarly = "remove-deleted-early";
    /// The log is compacted when a sync of the state begins, instead of when it has succeeded.
    CutBeforeSync = "cut-before-sync";
    /// A failed sync of the state is reported as successful.
    IgnoreFailedSync = "ignore-failed-sync";
    /// Local snapshots are deleted when a sync of the state begins, instead of when it has succeeded.
    DiscardBeforeSync = "discard-before-sync";
    /// A sync of the state leaves out the commits in the write buffer.
    SyncSkipsBuffer = "sync-skips-buffer";
    /// Local snapshots are dropped before the upgrade is finalized.
    SyncBeforeFinalized = "sync-before-finalized";
    /// The only data replica of a group keeps no local snapshots.
    SoleReplicaUnsaved = "sole-replica-unsaved";
    /// The placement driver plans on an outdated catalog.
    StaleDriver = "stale-driver";
    /// The placement driver plans as if no move were in flight.
    ForgetMovesUnderWay = "forget-moves-under-way";
    /// The time during which the placement driver did not run counts as a node's silence.
    CountOwnStall = "count-own-stall";
    /// A node that the placement driver cannot reach is declared dead, although others hear it.
    TrustOwnView = "trust-own-view";
    /// Balancing has neither a tolerance nor a cooldown.
    NoMargin = "no-margin";
    /// Leaders are transferred to voters with a lower priority.
    IgnorePriorities = "ignore-priorities";
    /// A slice is sent to its target before its release is committed.
    AdoptUncommitted = "adopt-uncommitted";
    /// A source takes a slice back when its target does not answer.
    ReturnOnTimeout = "return-on-timeout";
    /// A recovered range keeps the bounds that its surviving log has.
    RecoveredKeepsBounds = "recovered-keeps-bounds";
    /// A range whose surviving log predates its sharding is recovered like an unsharded group.
    RecoverAsUnsharded = "recover-as-unsharded";
    /// A command's key is checked when it is proposed, and not when it is applied.
    BoundsAtProposalOnly = "bounds-at-proposal-only";
    /// A query's key is checked before it waits for its read index.
    BoundsBeforeReadIndex = "bounds-before-read-index";
    /// A slice is adopted again together with the next one.
    AdoptTwice = "adopt-twice";
    /// Snapshots do not hold the data of the outgoing slice.
    SnapshotWithoutOutgoing = "snapshot-without-outgoing";
    /// A late release takes effect after its resharding was closed.
    ReleaseAfterClose = "release-after-close";
    /// A retry is redirected although its session has the outcome.
    BoundsBeforeSession = "bounds-before-session";
    /// A redirect is not kept as the answer to its ticket.
    ForgetWrongRange = "forget-wrong-range";
    /// An emptied range is deleted while it has sessions.
    DeleteWithSessions = "delete-with-sessions";
    /// An adoption does not advance the target's time past the release.
    AdoptBeforeStamp = "adopt-before-stamp";
    /// A watch passes on events without waiting for a key's previous range.
    MergeWithoutRound = "merge-without-round";
}

impl Bug {
    /// The scenario that exposes the bug.
    #[must_use]
    pub fn scenario(self) -> Scenario {
        match self {
            Self::StaleDriver
            | Self::ForgetMovesUnderWay
            | Self::CountOwnStall
            | Self::TrustOwnView
            | Self::NoMargin
            | Self::IgnorePriorities => Scenario::Placement,
            Self::AdoptUncommitted
            | Self::ReturnOnTimeout
            | Self::RecoveredKeepsBounds
            | Self::RecoverAsUnsharded
            | Self::BoundsAtProposalOnly
            | Self::BoundsBeforeReadIndex
            | Self::AdoptTwice
            | Self::SnapshotWithoutOutgoing
            | Self::ReleaseAfterClose
            | Self::BoundsBeforeSession
            | Self::ForgetWrongRange
            | Self::DeleteWithSessions
            | Self::AdoptBeforeStamp
            | Self::MergeWithoutRound => Scenario::Ranges,
            _ => Scenario::General,
        }
    }

    /// The bug in what a node decides that this one is, if it is one.
    pub(crate) fn in_node(self) -> Option<PlantedBug> {
        match self {
            Self::WakeUpNotReset => Some(PlantedBug::WakeUpNotReset),
            Self::RefusedWriteAcknowledged => Some(PlantedBug::RefusedWriteAcknowledged),
            Self::StoppedReplicaSilent => Some(PlantedBug::StoppedReplicaSilent),
            Self::JoinsAsFounder => Some(PlantedBug::JoinsAsFounder),
            Self::CountEmptyVoter => Some(PlantedBug::CountEmptyVoter),
            Self::ActivateUnprepared => Some(PlantedBug::ActivateUnprepared),
            Self::ReplaceSound => Some(PlantedBug::ReplaceSound),
            Self::KeepRemoved => Some(PlantedBug::KeepRemoved),
            Self::HideRecovery => Some(PlantedBug::HideRecovery),
            Self::AppendedIsRefused => Some(PlantedBug::AppendedIsRefused),
            Self::StaleIndex => Some(PlantedBug::StaleIndex),
            Self::RaiseEarly => Some(PlantedBug::RaiseEarly),
            Self::HearRemoved => Some(PlantedBug::HearRemoved),
            Self::CallbackOvertakes => Some(PlantedBug::CallbackOvertakes),
            Self::ForgetBroken => Some(PlantedBug::ForgetBroken),
            Self::CompileAtOnce => Some(PlantedBug::CompileAtOnce),
            Self::ForgetWaiting => Some(PlantedBug::ForgetWaiting),
            Self::GapUnreported => Some(PlantedBug::GapUnreported),
            Self::RefuseWhileBehind => Some(PlantedBug::RefuseWhileBehind),
            Self::WatchRepeatsEntry => Some(PlantedBug::WatchRepeatsEntry),
            Self::UnscopedSession => Some(PlantedBug::UnscopedSession),
            Self::RepeatIsNew => Some(PlantedBug::RepeatIsNew),
            Self::AnySuccessor => Some(PlantedBug::AnySuccessor),
            Self::FinalizeUnasked => Some(PlantedBug::FinalizeUnasked),
            Self::ArchiveUncommitted => Some(PlantedBug::ArchiveUncommitted),
            Self::FollowAcrossRecovery => Some(PlantedBug::FollowAcrossRecovery),
            Self::IgnoreHold => Some(PlantedBug::IgnoreHold),
            Self::EndlessHold => Some(PlantedBug::EndlessHold),
            Self::ImportFoundsEmpty => Some(PlantedBug::ImportFoundsEmpty),
            Self::RemoveDeletedEarly => Some(PlantedBug::RemoveDeletedEarly),
            Self::CutBeforeSync => Some(PlantedBug::CutBeforeSync),
            Self::SyncBeforeFinalized => Some(PlantedBug::SyncBeforeFinalized),
            Self::SoleReplicaUnsaved => Some(PlantedBug::SoleReplicaUnsaved),
            Self::ForgetMovesUnderWay => Some(PlantedBug::ForgetMovesUnderWay),
            Self::CountOwnStall => Some(PlantedBug::CountOwnStall),
            Self::TrustOwnView => Some(PlantedBug::TrustOwnView),
            Self::NoMargin => Some(PlantedBug::NoMargin),
            Self::IgnorePriorities => Some(PlantedBug::IgnorePriorities),
            Self::ReturnOnTimeout => Some(PlantedBug::ReturnOnTimeout),
            Self::RecoveredKeepsBounds => Some(PlantedBug::RecoveredKeepsBounds),
            Self::DeleteWithSessions => Some(PlantedBug::DeleteWithSessions),
            Self::MergeWithoutRound => Some(PlantedBug::MergeWithoutRound),
            _ => None,
        }
    }
}

impl fmt::Display for Bug {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.word())
    }
}

impl FromStr for Bug {
    type Err = String;

    fn from_str(word: &str) -> Result<Self, String> {
        let known = Self::ALL.iter().copied().find(|bug| bug.word() == word);
        known.ok_or_else(|| {
            let words: Vec<&str> = Self::ALL.iter().map(|bug| bug.word()).collect();
            format!("no such bug is planted; there are {}", words.join(", "))
        })
    }
}
