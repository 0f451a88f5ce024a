//! What must always hold, checked as things happen.

mod applied;
mod backups;
mod committed;
mod corruption;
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

use applied::Reference;
pub(crate) use applied::number;
pub(crate) use backups::exported_numbers;
use committed::Committed;
use corruption::Corruption;
use leaders::Leaders;
use lifecycle::Lifecycles;
pub(crate) use model::{Numbers, pairs_fingerprint};
use quorate_types::{GroupId, ReplicaId};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};
pub(crate) use stream_model::Place;
pub(crate) use time::Stamp;

macro_rules! invariants {
    ($($(#[$doc:meta])* $name:ident = $words:literal;)*) => {
        /// What must always hold.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Invariant {
            $($(#[$doc])* $name,)*
        }

        impl fmt::Display for Invariant {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str(match self {
                    $(Self::$name => $words,)*
                })
            }
        }
    };
}

invariants! {
    /// A group has at most one leader in a term.
    OneLeader = "one leader a term";
    /// A replica votes for one candidate in a term.
    OneVote = "one vote a term";
    /// A leader has every entry that was committed in earlier terms.
    LeaderComplete = "a leader has all that is committed";
    /// Entries of the same index and term are the same, and so is all before them.
    LogMatching = "logs match";
    /// What is committed at an index stays.
    Committed = "what is committed stays";
    /// Stamps never go back.
    Stamps = "stamps never go back";
    /// The time of a group advances by what elapses, whoever leads and whatever wall clocks show.
    Time = "time is what elapses";
    /// Every entry is applied in order and once.
    AppliedOnce = "applied in order and once";
    /// Replicas that have applied the same are the same.
    ReplicasEqual = "replicas are equal";
    /// A snapshot is the state at its index.
    SnapshotsEqual = "a snapshot is the state";
    /// A command of a session is applied once, and answered the same however often it is asked for.
    ExactlyOnce = "commands of sessions are applied once";
    /// What a client was told is done stays done.
    Acknowledged = "what is acknowledged stays";
    /// A read sees all that was finished before it began.
    ReadsFresh = "reads are never stale";
    /// What clients saw could have happened one after the other.
    Linearizable = "histories are linearizable";
    /// Every request is answered at most once.
    AnsweredOnce = "answered once";
    /// Every request is answered, refused or known to be lost in the end.
    RequestsEnd = "every request ends";
    /// A leader sends one snapshot at a time to a follower.
    OneTransfer = "one snapshot transfer per follower";
    /// A watcher receives every event in order, or is notified of the gap.
    GapsReported = "gaps in watches are reported";
    /// A watcher of retained events sees the model's events once and in order, or an error that the model justifies.
    WatchedOnce = "watchers see every event once";
    /// A group accepts and retains events until they reach its limit of time or size.
    EventsRetained = "events are retained up to the limits";
    /// No event is removed before every consumer has acknowledged it.
    Unacknowledged = "no unacknowledged event is removed";
    /// A command with an idempotency key is applied once, and has one outcome, until the key expires.
    KeyedOnce = "keyed commands are applied once";
    /// A node that is cut off from its group ends its watches.
    IsolatedWatchesEnd = "isolated nodes end their watches";
    /// A re-created group or tenant accepts no session of its predecessor, and shows none of its audit records.
    NothingInherited = "re-created objects inherit nothing";
    /// The archive holds only committed entries, and never mixes the histories before and after a recovery.
    OneHistory = "only committed history is archived";
    /// Every listed index restores to the model's state, and stays listed for the retention period.
    Restorable = "every listed index restores";
    /// No entry is compacted under a hold, and holds are bounded in time and in bytes.
    Holds = "holds are honored and bounded";
    /// A name leads to a group whose replicas all have the imported state, or to none.
    WholeGroup = "a name leads to a whole group";
    /// Neither a restore nor an undelete makes the indexes or terms of a name decrease.
    IndexesRise = "a name's indexes never decrease";
    /// The replicas of an imported group agree with each other and with the source's state, also after traps.
    ForksAgree = "replicas of a fork agree";
    /// A deleted group keeps its record and its replicas until it expires or is purged.
    Undelete = "undelete loses nothing";
    /// A witness votes and holds no content.
    Witness = "witnesses only vote";
    /// A group that lost a majority goes on with its survivors, and those it went on without neither lead nor
    /// answer.
    Fenced = "lost members stay aside";
    /// Nobody goes on alone while the others live.
    RecoveryRefused = "no recovery while a majority lives";
    /// No replica is taken for corrupted that is not.
    FalseAlarm = "no false alarm";
    /// A plugin is told of its replica's life in the order in which it happened.
    CallbacksInOrder = "callbacks come in order";
    /// A version is activated when most of those that are to run it have compiled it.
    VersionsReady = "versions are ready when activated";
    /// Until the operator finalizes an upgrade, nothing is written that the previous release cannot read.
    WayBack = "the previous release can be put back";
    /// Who is let vote has caught up.
    MembersReady = "members vote when they have caught up";
    /// A change of members is done when most voters know of it.
    MembersKnown = "a change is done when most know of it";
    /// Whoever asks for the vote of a replica that has stopped hears so.
    StoppedTold = "who has stopped is known to have";
    /// Nothing is written that a node cannot read.
    Readable = "nodes read what is written";
    /// A node that was removed is needed by nobody, and heard by nobody who knows it.
    Removed = "removed nodes take no part";
    /// Whoever a group is handed to may lead it.
    Successor = "a successor may lead";
    /// What failed is not tried again at once.
    Patience = "what failed has its pause";
    /// No replica meets what cannot be.
    ReplicasRun = "replicas do not fail";
    /// A log is compacted only up to a snapshot or the synced state.
    CompactedIsDurable = "compacted entries are durable";
    /// What is written to a log follows what is there.
    DiskOrder = "logs are written in order";
    /// The placement driver's moves respect the bounds, pauses and disk limits.
    MovesBounded = "moves respect their limits";
    /// Rolling restarts, a stalled driver, and short or one-way partitions move no replica.
    Restraint = "brief faults move no replica";
    /// Without faults and under a steady load, repairs and drains finish, and the driver stops deciding.
    DecisionsCease = "placement converges";
    /// At most one range serves a position, and only a resharding in flight takes it away, into a slice.
    OneOwner = "each position has one owner";
    /// A key's state continues where its previous range left it.
    RangesEqualModel = "ranges equal an unsharded model";
    /// A key's time never falls, and rises when the key moves. Its deadlines fire once, and not early.
    KeyTime = "a key's time and deadlines move with it";
    /// Without faults a cluster heals and serves.
    Available = "a cluster without faults serves";
    /// Nothing panics.
    Panic = "nothing panics";
}

/// What did not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Which invariant.
    pub invariant: Invariant,
    /// What was seen.
    pub what: String,
    /// At which step.
    pub step: u64,
}

/// What has been seen of one group.
#[derive(Debug, Default)]
struct GroupChecks {
    leaders: Leaders,
    committed: Committed,
    reference: Reference,
    /// The last stamp that was given out while all replicas knew the time.
    stamp: Option<Stamp>,
    /// The highest index that an operation that is finished has seen.
    finished: u64,
    /// The term of every entry that was ever archived, by epoch and index.
    archived_terms: BTreeMap<(u64, u64), u64>,
    /// The number of voters that the group's import requested.
    requested_voters: usize,
}

/// All that has been seen.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    groups: BTreeMap<GroupId, GroupChecks>,
    /// Replicas that their groups went on without.
    fenced: BTreeSet<(GroupId, ReplicaId)>,
    corruption: Corruption,
    lifecycles: Lifecycles,
    /// Whether the groups are ranges, which have one model together instead of one each.
    pub(crate) is_sharded: bool,
    pub(crate) step: u64,
    violation: Option<Violation>,
}

impl Checks {
    /// Something did not hold. The first is what counts.
    pub(crate) fn violate(&mut self, invariant: Invariant, what: String) {
        let step = self.step;
        self.violation.get_or_insert(Violation { invariant, what, step });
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
        if let Err((mut invariant, what)) = check(checks) {
            if checks.reference.start().is_some()
                && matches!(invariant, Invariant::ReplicasEqual | Invariant::SnapshotsEqual)
            {
                invariant = Invariant::ForksAgree;
            }
            self.violate(invariant, format!("group {group}: {what}"));
        }
    }

    /// The committed entries of a group.
    pub(crate) fn bodies(&self, group: GroupId) -> impl Iterator<Item = &quorate_replica::EntryBody> {
        self.groups.get(&group).into_iter().flat_map(|checks| checks.committed.bodies())
    }

    /// How far an operation that begins now must see.
    pub(crate) fn finished(&self, group: GroupId) -> u64 {
        self.groups.get(&group).map_or(0, |group| group.finished)
    }

    /// A read was answered from the state at `index`, and may not miss anything up to `floor`.
    pub(crate) fn answered_stale(&mut self, group: GroupId, floor: u64, index: u64) {
        if index < floor {
            let what = format!("group {group}: a read saw entry {index}, and may not miss {floor}");
            self.violate(Invariant::ReadsFresh, what);
        }
    }

    /// An operation that began when all up to `floor` was finished has seen the state at `index`.
    pub(crate) fn finish(&mut self, group: GroupId, floor: u64, index: u64, is_read: bool) {
        self.check(group, |checks| {
            checks.finished = checks.finished.max(index);
            if is_read && index < floor {
                let what =
                    format!("a read saw entry {index}, and {floor} was seen by others before it began");
                return Err((Invariant::ReadsFresh, what));
            }
            if !is_read && index <= floor {
                let what = format!("a command is entry {index}, and {floor} was finished before it came");
                return Err((Invariant::Acknowledged, what));
            }
            Ok(())
        });
    }
}
