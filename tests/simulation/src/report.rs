//! What a run is asked for, and what came of it.

use crate::{Scenario, checks::Violation, faults::FaultKind, planted::Bug};
use std::{collections::BTreeSet, fmt};

/// What to run.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Decides everything.
    pub seed: u64,
    pub scenario: Scenario,
    /// The number of steps before the faults stop. A step is one event, or four outside the general scenario.
    pub steps: u64,
    /// A bug that the host has.
    pub bug: Option<Bug>,
    /// What is switched off.
    pub without: BTreeSet<FaultKind>,
    /// Whether to keep what happened in words.
    pub keeps_trace: bool,
}

impl Settings {
    /// A run of this seed with everything that can go wrong.
    #[must_use]
    pub fn new(seed: u64, steps: u64) -> Self {
        Self {
            seed,
            scenario: Scenario::General,
            steps,
            bug: None,
            without: BTreeSet::new(),
            keeps_trace: false,
        }
    }

    /// The command that runs it again.
    #[must_use]
    pub fn command(&self) -> String {
        let mut command = format!("cargo xtask sim --seed {} --steps {}", self.seed, self.steps);
        if self.scenario != Scenario::General {
            command += &format!(" --scenario {}", self.scenario.word());
        }
        if let Some(bug) = self.bug {
            command += &format!(" --bug {bug}");
        }
        if !self.without.is_empty() {
            let words: Vec<&str> = self.without.iter().map(|kind| kind.word()).collect();
            command += &format!(" --without {}", words.join(","));
        }
        command
    }
}

macro_rules! coverage {
    ($($(#[$doc:meta])* $name:ident = $words:literal;)*) => {
        /// How often a run, or many, got where.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Coverage {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl Coverage {
            /// Adds what another run did.
            pub fn add(&mut self, other: &Self) {
                $(self.$name += other.$name;)*
            }

            /// All counters with their names.
            #[must_use]
            pub fn counters(&self) -> Vec<(&'static str, u64)> {
                vec![$(($words, self.$name)),*]
            }
        }
    };
}

coverage! {
    /// Events.
    steps = "steps";
    /// Leaders that were elected.
    elections = "elections";
    /// Crashes.
    crashes = "crashes";
    /// Crashes during a write that got to the disk.
    crashes_after_write = "crashes with a write that survived";
    /// Crashes that tore a write to the logs.
    writes_torn = "crashes with a torn write";
    /// States that ended before a torn commit, though whole ones stood behind it.
    states_torn = "states cut off at a torn commit";
    /// Divisions of the network.
    partitions = "partitions";
    /// One-way divisions.
    one_way = "one-way partitions";
    /// Messages that did not arrive because of them.
    messages_cut = "messages cut";
    /// Jumps of wall clocks.
    clock_jumps = "clock jumps";
    /// Nodes that started with a newer version.
    nodes_upgraded = "nodes upgraded";
    /// Nodes that started with the previous release again.
    nodes_rolled_back = "nodes rolled back";
    /// Upgrades that an operator finalized.
    finalizations = "finalizations";
    /// Times that what all nodes read was to be made use of.
    levels_raised = "levels raised";
    /// Nodes that were removed, counted at each node that heard of it.
    nodes_removed = "nodes removed";
    /// Times that a node had no room for further instances.
    filled = "nodes without room";
    /// Nodes that were told to stop.
    stops = "planned stops";
    /// Nodes that learned that their own clock is wrong.
    clocks_wrong = "clocks found wrong";
    /// Machines that were suspended.
    suspensions = "suspensions";
    /// Disks that finished nothing for a while.
    disks_stalled = "disks stalled";
    /// Of these, such that their nodes noticed.
    stalls_seen = "stalls noticed";
    /// Commands that clients had answers to.
    commands_done = "commands done";
    /// Sessions that were opened.
    sessions_opened = "sessions opened";
    /// Sessions that ended while their clients used them.
    sessions_expired = "sessions expired";
    /// Commands of sessions that clients had answers to.
    commands_once = "commands of sessions done";
    /// Commands of sessions that were sent again.
    commands_repeated = "commands of sessions repeated";
    /// Requests that were refused or lost.
    refused = "requests refused";
    /// Linearizable reads that were answered.
    reads_done = "reads done";
    /// Reads that were asked again.
    reads_again = "reads asked again";
    /// Reads that a state answered that was known to be new enough.
    reads_unconfirmed = "reads within their staleness";
    /// Reads that a leader answered by its lease.
    lease_reads = "reads by lease";
    /// Queries that ran.
    queries = "queries";
    /// Lifecycle callbacks that ran.
    callbacks = "callbacks";
    /// Timers of plugins that fired.
    timers_fired = "timers fired";
    /// Queries that an observer was too late for.
    observers_behind = "observers behind";
    /// Observers made anew.
    observers_renewed = "observers renewed";
    /// Entries applied.
    entries_applied = "entries applied";
    /// Commands that trapped.
    traps = "traps";
    /// Checkpoints applied.
    checkpoints = "checkpoints";
    /// Checkpoints begun in the background.
    checkpoints_begun = "checkpoints begun";
    /// Of these, ready before they were taken over.
    checkpoints_prepared = "checkpoints prepared";
    /// Checkpoints that the machine could not make.
    checkpoints_failed = "checkpoints failed";
    /// Snapshots of store machines.
    store_snapshots = "store snapshots";
    /// Commits that were written when buffering ended.
    buffered_commits_written = "buffered commits written";
    /// Commits that were in a write buffer at a crash.
    buffered_commits_lost = "buffered commits lost";
    /// Syncs of states that have no local snapshots.
    state_syncs = "states synced";
    /// Those in clusters that began with the previous release.
    syncs_after_finalization = "states synced after finalization";
    /// Syncs that the disk failed.
    syncs_failed = "state syncs failed";
    /// Scans that replaced a snapshot.
    states_measured = "states measured";
    /// Compactions that no snapshot covered.
    logs_cut_behind_state = "logs cut without a snapshot";
    /// Restarts at which only the state held the compacted entries.
    opened_without_snapshot = "replicas opened without a snapshot";
    /// Damaged states that the local snapshots and log covered.
    states_rebuilt = "damaged states rebuilt locally";
    /// Replicas that were removed after losing their only copy of the state.
    states_replaced = "damaged states replaced";
    /// Snapshots sent.
    snapshots_sent = "snapshots sent";
    /// Of these, lost.
    snapshots_lost = "snapshots lost";
    /// Transfers that their senders cancelled.
    transfers_cancelled = "snapshot transfers cancelled";
    /// Transfers that a newer one displaced at the receiver.
    transfers_displaced = "snapshot transfers displaced";
    /// Watches that resumed without a gap.
    watches_resumed = "watches resumed";
    /// Watches that ended because replication had stalled.
    watches_stalled = "watches ended by a stall";
    /// Gaps that open watches were notified of.
    gaps_reported = "gaps reported to watchers";
    /// Retained events that watchers received.
    retained_events_read = "retained events read";
    /// Watches of retained events that resumed from a cursor.
    cursors_resumed = "watches resumed from a cursor";
    /// Watches that had to wait for a lagging replica.
    watches_delayed = "watches delayed by a lagging replica";
    /// Watches that failed with `EVENTS_GONE`.
    events_gone = "watches of removed events";
    /// Watches that failed with `CURSOR_UNKNOWN`.
    cursors_unknown = "watches from unknown positions";
    /// Consumers that were created, advanced or deleted.
    consumers_changed = "consumers changed";
    /// Commands that failed with `STREAM_FULL`.
    streams_full = "commands refused by a full stream";
    /// Keyed commands that received their first outcome again.
    keys_repeated = "keyed commands repeated";
    /// Commands that failed with `IDEMPOTENCY_KEY_REUSED`.
    keys_reused = "idempotency keys reused";
    /// Commands that failed with `IDEMPOTENCY_KEYS_FULL`.
    keys_full = "idempotency keys over the limit";
    /// Tickets of deleted groups that their successors refused.
    old_tickets_refused = "tickets of deleted groups refused";
    /// Reads of the audit log by a tenant whose name was used before.
    recreated_tenants_audited = "audit logs of re-created tenants";
    /// Snapshots loaded in place of a state.
    snapshots_installed = "snapshots installed";
    /// Logs cut.
    logs_cut = "logs cut";
    /// Reads of entries that were in memory no longer.
    fetches = "fetches";
    /// Configurations applied.
    configurations = "configurations";
    /// Replicas that slept, counted at every tick of their shards.
    asleep = "ticks asleep";
    /// Leaderships handed over.
    transfers = "transfers asked for";
    /// Of these, done.
    transferred = "transfers done";
    /// Changes of members asked for.
    member_changes = "member changes asked for";
    /// Steps towards members that the catalog wants.
    member_steps = "steps of member changes";
    /// Changes of members that were brought about.
    changes_completed = "member changes completed";
    /// Changes of the catalog's own voters asked for.
    own_changes = "catalog voter changes asked for";
    /// Majorities of voters that were lost for good.
    majorities_lost = "majorities lost";
    /// Times an operator asked to go on without them.
    recoveries_asked = "recoveries asked for";
    /// Of these, refused.
    recoveries_refused = "recoveries refused";
    /// Groups that went on with their survivors.
    recoveries = "recoveries done";
    /// Committed entries that only the lost ones had.
    entries_lost = "entries lost with majorities";
    /// Lost replicas that came back and were told so.
    superseded = "lost replicas set aside";
    /// Groups that had no majority without replicas that were corrupted or damaged.
    majorities_hurt = "majorities lost to corruption";
    /// Recoveries asked for while all was well.
    recoveries_needless = "needless recoveries asked for";
    /// States that were made wrong.
    corruptions = "states corrupted";
    /// Comparisons in which all replicas agreed.
    agreements = "comparisons agreed";
    /// Verdicts on replicas that differed.
    verdicts = "verdicts";
    /// Replicas that a verdict stopped.
    outvoted = "replicas outvoted";
    /// Leaders that said that replicas differ and nobody can tell which is right.
    undecided = "comparisons undecided";
    /// Operators that said which was wrong, where nobody else could.
    decided = "replicas an operator removed";
    /// Replicas that were given up.
    given_up = "replicas given up";
    /// Logs that were damaged.
    damages = "logs damaged";
    /// Replacements asked for.
    replaced = "replacements asked for";
    /// Of these, of replicas that were no members yet.
    newcomers_replaced = "newcomers replaced";
    /// Of these, of members without which a change of members could not come about.
    changes_taken_back = "changes of members taken back";
    /// Groups that were created.
    groups_created = "groups created";
    /// Other versions that were asked for.
    versions_wanted = "versions asked for";
    /// Reconfigurations that were applied, on any replica.
    reconfigurations = "reconfigurations";
    /// Of these, such that the group kept its settings.
    reconfigurations_failed = "reconfigurations failed";
    /// Activations that were applied, on any replica.
    activations = "activations";
    /// Of these, such that the version before went on.
    activations_failed = "activations failed";
    /// Replicas that stood still until they had compiled a version.
    stood_still = "replicas that lacked a version";
    /// Groups that were frozen and are to go on.
    frozen = "groups frozen";
    /// Groups whose tenants had stored all that they may.
    groups_full = "groups full";
    /// Groups that were deleted.
    groups_deleted = "groups deleted";
    /// Manifests that were written.
    bases_archived = "bases archived";
    /// Log objects that were written.
    logs_archived = "log objects archived";
    /// Fetches for which no replica had the next entry.
    archive_gaps = "gaps in archived logs";
    /// Requests to the store that failed or whose response was lost.
    store_failures = "store requests failed";
    /// Backup processes that were killed with work in flight.
    backups_killed = "backup processes killed";
    /// Bases that retention deleted.
    bases_pruned = "bases pruned";
    /// Unreferenced chunks that were deleted.
    chunks_collected = "chunks collected";
    /// Archived entries that were replayed and compared with the model.
    entries_replayed = "archived entries replayed";
    /// Logs that only a hold retained, counted at every check.
    compactions_delayed = "compactions delayed by holds";
    /// Holds that timed out.
    holds_expired = "holds expired";
    /// Holds that exceeded the byte limit.
    holds_revoked = "holds revoked";
    /// Imports from the archive that were requested.
    restores = "restores started";
    /// Imports from a running group that were requested.
    forks = "forks started";
    /// Clients that were killed during an import.
    imports_killed = "import clients killed";
    /// Unfinished imports that were purged.
    imports_aborted = "imports aborted";
    /// Imported groups that got their names.
    imports_finished = "imports finished";
    /// Finished imports that replaced another group.
    groups_replaced = "groups replaced by imports";
    /// Deleted groups that returned to service.
    groups_undeleted = "groups undeleted";
    /// Deleted groups whose retention period ended.
    groups_expired = "deleted groups expired";
    /// Reads and writes that a disk failed.
    disk_errors = "disk errors";
    /// Of the writes to logs, those of which a group's part was refused.
    writes_refused = "writes refused";
    /// Answers for replicas that had stopped.
    stopped_answered = "answers for stopped replicas";
    /// Snapshots of other nodes that were of no use.
    snapshots_unused = "snapshots unused";
    /// Plugins that nodes fetched from others.
    plugins_fetched = "plugins fetched";
    /// Witnesses that were opened.
    witnesses_opened = "witnesses opened";
    /// Changes of priorities asked for.
    priorities = "priorities asked for";
    /// Replicas that were opened.
    replicas_opened = "replicas opened";
    /// Replicas that were removed.
    replicas_removed = "replicas removed";
    /// Nodes that died permanently.
    nodes_killed = "placement: nodes killed";
    /// Nodes that joined a running cluster.
    nodes_joined = "placement: nodes joined";
    /// Pauses of the placement driver.
    placement_pauses = "placement: pauses";
    /// Stalls of the driver in a balanced cluster.
    driver_stalls = "placement: driver stalls";
    /// Rolling restarts of a balanced cluster.
    rolling_restarts = "placement: rolling restarts";
    /// Accepted moves off dead nodes.
    repair_moves = "placement: repair moves";
    /// Accepted moves off draining nodes.
    drain_moves = "placement: drain moves";
    /// Accepted moves off full disks.
    disk_moves = "placement: disk moves";
    /// Accepted moves to another zone or rack.
    spread_moves = "placement: spread moves";
    /// Accepted moves that balance bytes, counts or load.
    balancing_moves = "placement: balancing moves";
    /// Accepted transfers that balance leaders or queries.
    balancing_transfers = "placement: balancing transfers";
    /// Accepted moves and transfers for a leader preference.
    preference_decisions = "placement: leader preference decisions";
    /// Accepted changes of the catalog's voters.
    catalog_voter_decisions = "placement: catalog voter decisions";
    /// Moves that the driver cancelled.
    moves_cancelled = "placement: moves cancelled";
    /// Decisions that the catalog rejected.
    decisions_rejected = "placement: decisions rejected";
    /// Slices that their targets adopted.
    slices_adopted = "ranges: slices adopted";
    /// Refused slices that their sources took back.
    slices_returned = "ranges: slices returned";
    /// Parts that a target kept until the rest of their slice arrived.
    slice_parts = "ranges: slice parts";
    /// Emptied ranges that were deleted.
    ranges_deleted = "ranges: ranges deleted";
    /// Recovered ranges whose bounds were confirmed.
    ranges_refitted = "ranges: ranges refitted";
    /// Routed commands and queries that were answered.
    routed_requests = "ranges: routed requests";
    /// Requests for a key of another range.
    requests_redirected = "ranges: requests redirected";
    /// Requests that met a slice in flight or a fenced range.
    requests_paused = "ranges: requests paused";
    /// Events that a watcher of the sharded group received.
    events_merged = "ranges: events merged";
    /// Restores that had to leave out entries, because the archived logs disagreed about a slice.
    restores_cut_back = "ranges: restores cut back";
    /// Histories of clients that were checked.
    histories = "histories checked";
    /// Of these, too tangled to decide.
    histories_undecided = "histories undecided";
    /// How long healing took, in virtual milliseconds.
    heal_ms = "healing (virtual ms)";
}

impl fmt::Display for Coverage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, count) in self.counters() {
            writeln!(formatter, "{count:>14} {name}")?;
        }
        Ok(())
    }
}

/// What came of a run.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// What did not hold, if anything did not.
    pub violation: Option<Violation>,
    /// A number for everything that happened.
    pub trace_hash: u64,
    /// What happened, in words, when that was asked for.
    pub trace: Vec<String>,
    /// Where it got.
    pub coverage: Coverage,
}
