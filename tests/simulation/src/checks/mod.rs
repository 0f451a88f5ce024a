//! Defines the invariants, and checks them as the simulation runs.

mod applied;
mod backups;
mod committed;
mod corruption;
mod host_pairs;
mod key_model;
mod leaders;
mod lifecycle;
mod model;
mod recovery;
mod retention;
mod session_model;
mod stream_model;
mod time;
mod version_model;

use applied::ReferenceHistory;
pub(crate) use applied::parse_number;
pub(crate) use backups::exported_counters;
use committed::CommittedLog;
use corruption::Corruption;
pub(crate) use host_pairs::{compare_exported_pairs, compare_host_pairs, is_host_key};
use leaders::Leaders;
use lifecycle::Lifecycles;
pub(crate) use model::{Counters, pairs_fingerprint};
use quorate_types::{GroupId, ReplicaId};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};
pub(crate) use stream_model::ModelCursor;
pub(crate) use time::Timestamp;

macro_rules! invariants {
    ($($(#[$doc:meta])* $name:ident = $label:literal;)*) => {
        /// A property that must hold in every run.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Invariant {
            $($(#[$doc])* $name,)*
        }

        impl fmt::Display for Invariant {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str(match self {
                    $(Self::$name => $label,)*
                })
            }
        }
    };
}

invariants! {
    /// A group has at most one leader in a term.
    OneLeader = "one leader per term";
    /// A replica votes for at most one candidate in a term.
    OneVote = "one vote per term";
    /// A leader has every entry that was committed in earlier terms.
    LeaderComplete = "leaders have all committed entries";
    /// If two logs have an entry with the same index and term, they are identical up to that entry.
    LogMatching = "logs match";
    /// A committed entry never changes.
    Committed = "committed entries never change";
    /// The timestamps of committed entries never decrease.
    TimestampsMonotonic = "timestamps never decrease";
    /// The timestamps in a group's log advance with the elapsed time, regardless of leader changes and wall
    /// clocks.
    LogTimeAccurate = "log time follows elapsed time";
    /// Every entry is applied exactly once, and in order.
    AppliedOnce = "applied in order and once";
    /// Replicas that have applied the same entries have the same state.
    ReplicasEqual = "replicas are equal";
    /// A snapshot equals the state at its index.
    SnapshotsEqual = "snapshots equal the state";
    /// A session command is applied once, and every retry gets the same reply.
    ExactlyOnce = "session commands are applied once";
    /// A command that was acknowledged to a client is never lost.
    Acknowledged = "acknowledged commands are not lost";
    /// A read sees every operation that completed before the read began.
    ReadsFresh = "reads are never stale";
    /// The history of client operations is linearizable.
    Linearizable = "histories are linearizable";
    /// Every request is answered at most once.
    AnsweredOnce = "answered once";
    /// Every request is eventually answered, refused or reported as lost.
    RequestsComplete = "every request ends";
    /// A leader sends one snapshot at a time to a follower.
    OneTransfer = "one snapshot transfer per follower";
    /// A watcher receives every event in order, or is notified of the gap.
    GapsReported = "gaps in watches are reported";
    /// In a group that stores its events, a watcher sees the events that the reference model predicts, once
    /// and in order, or gets an error that the model allows.
    WatchedOnce = "watchers see every event once";
    /// A group accepts and keeps events until they reach the group's age limit or size limit.
    EventsRetained = "events are retained up to the limits";
    /// No event is removed before every consumer has acknowledged it.
    Unacknowledged = "no unacknowledged event is removed";
    /// A command with an idempotency key is applied once, and has one outcome, until the key expires.
    KeyedOnce = "keyed commands are applied once";
    /// A group's events and idempotency keys move to disk when its limits require it, and stay there.
    TablesOnDisk = "tables move to disk once";
    /// The host's pairs in a store are exactly the events and keys that the applied point summarizes.
    PairsMatchSummary = "the host's pairs match the summary";
    /// A node that is cut off from its group ends its watches.
    IsolatedWatchesEnd = "isolated nodes end their watches";
    /// A re-created group or tenant accepts no session of its predecessor, and shows none of its audit records.
    NothingInherited = "re-created objects inherit nothing";
    /// The backup archive holds only committed entries, and never mixes a group's logs from before and after
    /// a recovery from quorum loss.
    OneHistory = "only committed history is archived";
    /// Restoring to any index that the backup archive lists as restorable gives the reference model's state.
    /// The index stays listed for the retention period.
    Restorable = "every listed index restores";
    /// No log entry is compacted while a backup has asked the node to keep it. Such requests (holds) are
    /// bounded in time and in bytes.
    Holds = "holds are honored and bounded";
    /// A group's name refers either to no group, or to a group whose replicas all have the imported state.
    ImportComplete = "a name refers to a complete group";
    /// Neither a restore nor an undelete makes the log indexes or terms that are seen under one group name
    /// decrease.
    IndexesMonotonic = "a name's indexes never decrease";
    /// The replicas of an imported group agree with each other and with the state that it was copied from,
    /// even after plugin traps.
    ForksAgree = "replicas of a fork agree";
    /// A deleted group keeps its catalog record and its replicas until its retention period expires or it is
    /// purged.
    Undelete = "undelete loses nothing";
    /// A witness only votes, and stores no commands or state.
    Witness = "witnesses only vote";
    /// After a recovery, the excluded replicas neither lead nor answer linearizable reads.
    Fenced = "excluded replicas stay fenced";
    /// A recovery is refused while a majority of the voters is alive.
    RecoveryRefused = "no recovery while a majority is alive";
    /// A healthy replica is never reported as diverged.
    NoFalseAlarm = "no false alarm";
    /// A plugin receives lifecycle callbacks in the order in which the events happened.
    CallbacksInOrder = "callbacks are delivered in order";
    /// A plugin version is activated only after a majority of the voters is ready to run it.
    VersionsReady = "versions are ready when activated";
    /// Until the operator finalizes an upgrade, nothing is written that the previous release cannot read.
    RollbackPossible = "rollback remains possible";
    /// A member is promoted to voter only after it has caught up.
    VotersCaughtUp = "members vote when they have caught up";
    /// A membership change is reported as complete only after a majority of the voters has durably committed
    /// it.
    MembershipDurable = "completed membership changes are durable";
    /// A vote request to a stopped replica gets a reply that says that the replica has stopped.
    StopReported = "stopped replicas are reported";
    /// No log entry is written in a format that some node cannot read.
    Readable = "nodes can read every entry";
    /// A removed node holds no replica and no catalog vote, and nodes that know of the removal reject its
    /// messages.
    RemovedNodesExcluded = "removed nodes do not participate";
    /// A leadership transfer at shutdown targets a replica that is allowed to lead.
    SuccessorEligible = "successors are allowed to lead";
    /// A failed plugin compilation is retried only after a backoff.
    RetryBackoff = "retries back off";
    /// A replica fails only because of an injected fault.
    ReplicasRun = "replicas do not fail";
    /// A log is compacted only up to a snapshot, or up to the state that has been flushed to disk.
    CompactedIsDurable = "compacted entries are durable";
    /// Every write to a log continues the existing log.
    DiskOrder = "logs are written in order";
    /// The placement driver's moves respect the concurrency limits, the operator's pauses and the disk
    /// limits.
    MovesBounded = "moves respect their limits";
    /// Rolling restarts, a stalled placement driver, and short or one-way partitions cause no replica to
    /// move.
    NoNeedlessMoves = "brief faults move no replica";
    /// Without faults and under a steady load, repairs and drains finish, and the placement driver stops
    /// making changes.
    PlacementConverges = "placement converges";
    /// In a sharded group, at most one range (Raft group) serves each part of the key space. A part is
    /// unserved only while a split or merge is moving its state between two ranges.
    OneOwner = "each position has one owner";
    /// When a key of a sharded group moves to another range, the new range continues from the key's state in
    /// the previous range.
    RangesEqualModel = "ranges equal an unsharded model";
    /// The log timestamps of a key's commands never decrease, and increase when the key moves to another
    /// range of its sharded group. The key's deadlines fire once, and not early.
    KeyTime = "a key's time and deadlines move with it";
    /// A message runs only at its receiver, at most once, and only if the call that sent it is committed.
    MessageRunsOnce = "a message runs at most once";
    /// Messages from one key to one key run in order, and only dropped ones are skipped.
    MessagesOrdered = "messages keep their order";
    /// The sender gets exactly one outcome for a message. Unless it is `unknown`, it is the receiver's result.
    OneTrueOutcome = "a message has one true outcome";
    /// An outcome is `unknown` only after a drop, or after a recovery that lost entries.
    OutcomesKnown = "no outcome is needlessly unknown";
    /// Each balance equals the model's, and transfers do not change the sum of all balances.
    MoneyConserved = "money is conserved";
    /// Once the faults end, outboxes become empty, couriers finish, and their groups hibernate.
    OutboxesDrain = "outboxes drain";
    /// A full outbox or inbox admits no further messages.
    MessagesBounded = "outboxes and inboxes are bounded";
    /// A joint restore has every account once, and no step of a message without the steps before it.
    CutConsistent = "a joint restore is consistent";
    /// A fork delivers none of its source's messages, and its own only after its outbox is released.
    ForksIsolated = "a fork affects no other group";
    /// Unless a rerun is pending, a live query's last answer equals a fresh query on its replica.
    LiveAnswersCurrent = "a live answer equals a fresh query";
    /// A live query's first answer is linearizable, and each later one is newer than the one before.
    LiveAnswersAdvance = "live answers never go back";
    /// No end user receives another's answer, or the stored outcome of another's command.
    UsersIsolated = "no user gets another's answer";
    /// A node ends a user's streams once it knows that their issuer was deleted or replaced, or once its
    /// permissions are outdated.
    RevokedStreamsEnd = "a removed issuer's streams end";
    /// A node that can reach a quorum of the catalog refuses no JWT of a registered issuer.
    NewUsersAccepted = "a new issuer's users are accepted";
    /// Only a costly user's queries move to the slow lane, and only that user runs out of fuel.
    BudgetsSeparate = "users pay only for their own work";
    /// A leader starts no call or delivery that it must know to be finished, dropped or held.
    OnlyPendingSent = "no finished, dropped or held message is sent";
    /// A gateway is told if a call may have been made before, so that it never reports such a call as not sent.
    RepeatsDeclared = "no repeated call is presented as a first attempt";
    /// A completed drop covers all earlier messages, and a completed hold or release all present and future ranges.
    OutboxChangesComplete = "holds and drops reach every range";
    /// A created consumer is in every range that has keys, and a deleted one in none.
    ConsumersComplete = "consumers are in all ranges or none";
    /// A sharded group's consumer receives exactly the events that it has not acknowledged, in order for each key.
    ConsumersResume = "consumers resume where they stopped";
    /// A store machine's count of bytes is exact, or else misses no more than it declares as unverified.
    SizesCounted = "counted sizes match the stored pairs";
    /// A tenant is soon full if it exceeds its quota, and only then. It then grows only by its reserve.
    StorageLimited = "storage quotas are enforced";
    /// A rate limit slows a tenant's timers down, but stops neither them nor its clients.
    RatesLimited = "timers keep to the rate limit";
    /// The driver splits exactly the large ranges, and merges the small ones. No range outgrows its throttle.
    RangesFollowSizes = "ranges follow their sizes";
    /// Once the faults end, the cluster heals and serves requests.
    Available = "a cluster without faults is available";
    /// Nothing panics.
    Panic = "nothing panics";
}

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The invariant that was violated.
    pub invariant: Invariant,
    /// A description of the offending observation.
    pub description: String,
    /// The simulation step at which the violation was detected.
    pub step: u64,
}

/// The observations that the checks have recorded for one group.
#[derive(Debug, Default)]
struct GroupChecks {
    leaders: Leaders,
    committed: CommittedLog,
    reference: ReferenceHistory,
    /// The last timestamp that a leader assigned while all replicas were in sync with the group's log clock.
    last_timestamp: Option<Timestamp>,
    /// The highest index that any completed client operation has observed.
    observed_index: u64,
    /// The term of every entry that was ever archived, by epoch and index.
    archived_terms: BTreeMap<(u64, u64), u64>,
    /// The number of voters that was requested when the group was imported.
    requested_voters: usize,
}

/// The state of all invariant checks, and the first violation.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    groups: BTreeMap<GroupId, GroupChecks>,
    /// Replicas that a recovery has excluded from their groups.
    fenced: BTreeSet<(GroupId, ReplicaId)>,
    corruption: Corruption,
    lifecycles: Lifecycles,
    /// Whether the groups are the ranges of a sharded group, which share one model instead of having one
    /// each.
    pub(crate) is_sharded: bool,
    pub(crate) step: u64,
    violation: Option<Violation>,
}

impl Checks {
    /// Records a violation. Only the first violation of a run is kept.
    pub(crate) fn violate(&mut self, invariant: Invariant, description: String) {
        let step = self.step;
        self.violation.get_or_insert(Violation { invariant, description, step });
    }

    pub(crate) fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    pub(crate) fn into_violation(self) -> Option<Violation> {
        self.violation
    }

    fn check(
        &mut self,
        group: GroupId,
        check: impl FnOnce(&mut GroupChecks) -> Result<(), (Invariant, String)>,
    ) {
        let checks = self.groups.entry(group).or_default();
        if let Err((mut invariant, description)) = check(checks) {
            if checks.reference.start().is_some()
                && matches!(invariant, Invariant::ReplicasEqual | Invariant::SnapshotsEqual)
            {
                invariant = Invariant::ForksAgree;
            }
            self.violate(invariant, format!("group {group}: {description}"));
        }
    }

    /// Returns the bodies of the group's committed entries.
    pub(crate) fn bodies(&self, group: GroupId) -> impl Iterator<Item = &quorate_replica::EntryBody> {
        self.groups.get(&group).into_iter().flat_map(|checks| checks.committed.bodies())
    }

    /// Returns the highest index that completed operations have observed. An operation that begins now must
    /// see it.
    pub(crate) fn observed_index(&self, group: GroupId) -> u64 {
        self.groups.get(&group).map_or(0, |group| group.observed_index)
    }

    /// Checks that a bounded-staleness read, answered from the state at `index`, includes all entries up to
    /// `floor_index`.
    pub(crate) fn check_bounded_read(&mut self, group: GroupId, floor_index: u64, index: u64) {
        if index < floor_index {
            let description =
                format!("group {group}: a read saw entry {index}, but must include entry {floor_index}");
            self.violate(Invariant::ReadsFresh, description);
        }
    }

    /// Records and checks an operation that completed at `index`. `floor_index` is the highest index that
    /// other operations had observed when it began.
    pub(crate) fn check_completed(&mut self, group: GroupId, floor_index: u64, index: u64, is_read: bool) {
        self.check(group, |checks| {
            checks.observed_index = checks.observed_index.max(index);
            if is_read && index < floor_index {
                let description = format!(
                    "a read saw entry {index}, but entry {floor_index} was observed before the read began"
                );
                return Err((Invariant::ReadsFresh, description));
            }
            if !is_read && index <= floor_index {
                let description = format!(
                    "a command is in entry {index}, but entry {floor_index} was observed before the \
                     command was sent"
                );
                return Err((Invariant::Acknowledged, description));
            }
            Ok(())
        });
    }
}
