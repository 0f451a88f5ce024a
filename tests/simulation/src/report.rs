//! Defines the settings of a simulation run, its coverage counters and its outcome.

use crate::{Scenario, checks::Violation, faults::FaultKind, planted::Bug};
use std::{collections::BTreeSet, fmt};

/// The parameters of a simulation run.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The seed from which every random decision derives.
    pub seed: u64,
    pub scenario: Scenario,
    /// The number of steps before the faults stop. A step is one event, or several outside the general scenario.
    pub steps: u64,
    /// The bug to plant in the host, if any.
    pub bug: Option<Bug>,
    /// The fault kinds that are disabled.
    pub disabled_faults: BTreeSet<FaultKind>,
    /// Whether to record a human-readable trace.
    pub keeps_trace: bool,
}

impl Settings {
    /// Returns the settings for a run of the general scenario with all fault kinds enabled.
    #[must_use]
    pub fn new(seed: u64, steps: u64) -> Self {
        Self {
            seed,
            scenario: Scenario::General,
            steps,
            bug: None,
            disabled_faults: BTreeSet::new(),
            keeps_trace: false,
        }
    }

    /// Returns the command line that reproduces this run.
    #[must_use]
    pub fn command(&self) -> String {
        let mut command = format!("cargo xtask sim --seed {} --steps {}", self.seed, self.steps);
        if self.scenario != Scenario::General {
            command += &format!(" --scenario {}", self.scenario.name());
        }
        if let Some(bug) = self.bug {
            command += &format!(" --bug {bug}");
        }
        if !self.disabled_faults.is_empty() {
            let names: Vec<&str> = self.disabled_faults.iter().map(|kind| kind.name()).collect();
            command += &format!(" --without {}", names.join(","));
        }
        command
    }
}

macro_rules! coverage {
    ($($(#[$doc:meta])* $name:ident = $label:literal;)*) => {
        /// Counts how often one or more runs reached each state of interest.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Coverage {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl Coverage {
            /// Adds the counters of `other` to these.
            pub fn add(&mut self, other: &Self) {
                $(self.$name += other.$name;)*
            }

            /// Returns all counters with their labels.
            #[must_use]
            pub fn counters(&self) -> Vec<(&'static str, u64)> {
                vec![$(($label, self.$name)),*]
            }
        }
    };
}

coverage! {
    /// Simulation events that were processed.
    steps = "steps";
    /// Leader elections that completed.
    elections = "elections";
    /// Node crashes.
    crashes = "crashes";
    /// Crashes during a log write that still reached the disk.
    crashes_after_write = "crashes with a write that survived";
    /// Crashes that tore a log write.
    writes_torn = "crashes with a torn write";
    /// States that a crash truncated at a torn commit, although intact commits followed it.
    states_torn = "states truncated at a torn commit";
    /// Network partitions.
    partitions = "partitions";
    /// Network partitions in one direction only.
    one_way_partitions = "one-way partitions";
    /// Messages that a partition dropped.
    messages_partitioned = "messages dropped by partitions";
    /// Wall clock jumps.
    clock_jumps = "clock jumps";
    /// Nodes that restarted with a newer release.
    nodes_upgraded = "nodes upgraded";
    /// Nodes that were rolled back to the previous release.
    nodes_rolled_back = "nodes rolled back";
    /// Upgrades that an operator finalized, which rules out a rollback.
    finalizations = "finalizations";
    /// Proposals to raise the cluster's protocol version (level) to one that all nodes support.
    levels_raised = "levels raised";
    /// Node removals, counted once at each node that learned of the removal.
    nodes_removed = "nodes removed";
    /// Times that a node had no capacity for more plugin instances.
    nodes_at_capacity = "nodes at instance capacity";
    /// Graceful shutdowns of nodes.
    graceful_shutdowns = "planned stops";
    /// Nodes that learned that their own clock is wrong.
    clocks_wrong = "wrong clocks detected";
    /// Simulated suspensions of a node's machine.
    suspensions = "suspensions";
    /// Disks that completed no I/O for a while.
    disks_stalled = "disks stalled";
    /// Disk stalls that the node detected.
    stalls_detected = "disk stalls detected";
    /// Commands whose clients received an answer.
    commands_done = "commands answered";
    /// Client sessions that were opened.
    sessions_opened = "sessions opened";
    /// Sessions that expired while their clients were using them.
    sessions_expired = "sessions expired";
    /// Session commands whose clients received an answer.
    session_commands_done = "session commands answered";
    /// Session commands that were retried.
    session_commands_retried = "session commands retried";
    /// Requests that were refused or lost.
    requests_refused = "requests refused";
    /// Linearizable reads that were answered.
    reads_done = "reads answered";
    /// Reads that were retried.
    reads_retried = "reads retried";
    /// Bounded-staleness reads that were served without confirmation, because the local state was known to be
    /// recent enough.
    reads_within_staleness = "reads within the staleness bound";
    /// Reads that a leader served under its lease.
    lease_reads = "lease reads";
    /// Plugin queries that ran on an observer, the instance for queries and callbacks.
    queries = "queries";
    /// Lifecycle callbacks that ran.
    callbacks = "callbacks";
    /// Timers of plugins that fired.
    timers_fired = "timers fired";
    /// Queries that could not run, because the replica had already advanced past the state that they were to
    /// read.
    read_points_missed = "observers that missed a state";
    /// Plugin instances for queries and callbacks that had to be re-created after a fault.
    observers_recreated = "observers re-created";
    /// Log entries that were applied.
    entries_applied = "entries applied";
    /// Commands that trapped.
    traps = "traps";
    /// Checkpoint entries that were applied.
    checkpoints = "checkpoints";
    /// Checkpoints that started in the background.
    checkpoints_started = "background checkpoints started";
    /// Background checkpoints that were ready before the replica switched to them.
    checkpoints_prepared = "background checkpoints prepared";
    /// Checkpoints that the plugin failed to create.
    checkpoints_failed = "checkpoints failed";
    /// Snapshots of store machines.
    store_snapshots = "store snapshots";
    /// Buffered commits of a state database that were written out when buffering ended.
    buffered_commits_written = "buffered commits written";
    /// Commits that were in a write buffer at a crash.
    buffered_commits_lost = "buffered commits lost";
    /// Times that a state was flushed to disk on a replica that keeps no local snapshots.
    state_syncs = "states synced";
    /// Times that a state was flushed to disk instead of being saved as a snapshot, in clusters that started
    /// on the previous release.
    syncs_after_finalization = "states synced after finalization";
    /// Flushes of a state to disk that failed with a disk error.
    syncs_failed = "state syncs failed";
    /// Scans that measured the size of a state, in place of a snapshot.
    states_measured = "states measured";
    /// Log compactions that relied on the state on disk, because no snapshot covered the removed entries.
    compactions_without_snapshot = "logs compacted without a snapshot";
    /// Restarts at which no snapshot covered the compacted entries, so that only the state on disk had their
    /// effects.
    opened_without_snapshot = "replicas opened without a snapshot";
    /// Damaged states that could be rebuilt from the local snapshots and log.
    states_rebuilt = "damaged states rebuilt locally";
    /// Replicas that were removed after losing their only copy of the state.
    states_replaced = "damaged states replaced";
    /// Snapshot transfers that were started.
    snapshots_sent = "snapshots sent";
    /// Snapshot transfers that were lost.
    snapshots_lost = "snapshots lost";
    /// Snapshot transfers that their senders cancelled.
    transfers_cancelled = "snapshot transfers cancelled";
    /// Snapshot transfers that a newer transfer displaced at the receiver.
    transfers_displaced = "snapshot transfers displaced";
    /// Watches that resumed without a gap.
    watches_resumed = "watches resumed";
    /// Watches that ended because replication had stalled.
    watches_stalled = "watches ended by a stall";
    /// Notifications to open watches that they may have missed events.
    gaps_reported = "gaps reported to watchers";
    /// Events that watchers received from a group's stored events.
    retained_events_read = "retained events read";
    /// Watches of a group's stored events that resumed from a cursor.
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
    /// Commands that repeated an idempotency key, and received its stored outcome.
    keys_repeated = "keyed commands repeated";
    /// Commands that failed with `IDEMPOTENCY_KEY_REUSED`.
    keys_reused = "idempotency keys reused";
    /// Commands that failed with `IDEMPOTENCY_KEYS_FULL`.
    keys_full = "idempotency keys over the limit";
    /// Entries that moved existing events or idempotency keys to disk, on any replica.
    tables_moved = "tables moved to disk";
    /// Comparisons of the events and keys on disk with their summary.
    summaries_checked = "tables on disk checked";
    /// Reads of watchers that needed events from the disk.
    disk_reads = "event reads from disk";
    /// Reads of watchers whose events the store had removed in the meantime.
    disk_reads_outdated = "event reads overtaken by the store";
    /// Commands that received the outcome of an idempotency key on disk, on any replica.
    keys_repeated_from_disk = "keyed commands repeated from disk";
    /// Installed snapshots whose events and keys are on disk.
    snapshots_with_disk_tables = "snapshots installed with tables on disk";
    /// Uploaded states of restores and forks whose events and keys are on disk.
    imports_with_disk_tables = "imports with tables on disk";
    /// Session tickets of deleted groups that a new group of the same name refused.
    old_tickets_refused = "tickets of deleted groups refused";
    /// Reads of the audit log by a tenant that has the same name as a deleted tenant.
    recreated_tenants_audited = "audit logs of re-created tenants";
    /// Snapshots that were installed in place of a replica's state.
    snapshots_installed = "snapshots installed";
    /// Log compactions.
    logs_compacted = "logs compacted";
    /// Disk reads of log entries that were no longer in memory.
    log_fetches = "log reads from disk";
    /// Membership configurations that were applied.
    configurations = "membership configurations applied";
    /// Hibernating replicas, counted at every tick of their Raft workers.
    hibernating_ticks = "ticks of hibernating replicas";
    /// Leadership transfers that were requested.
    leader_transfers_requested = "leadership transfers requested";
    /// Leadership transfers that completed.
    leader_transfers_done = "leadership transfers completed";
    /// Membership changes that were requested.
    member_changes = "membership changes requested";
    /// Individual Raft membership changes that were proposed to reach the members that the catalog specifies.
    member_steps = "membership change steps";
    /// Membership changes that completed.
    member_changes_completed = "membership changes completed";
    /// Requested changes of the catalog's own voters.
    catalog_voter_changes = "catalog voter changes requested";
    /// Times that a group permanently lost a majority of its voters.
    majorities_lost = "majorities lost";
    /// Recoveries that an operator requested after a quorum loss.
    recoveries_requested = "recoveries requested";
    /// Recovery requests that were refused.
    recoveries_refused = "recoveries refused";
    /// Groups that were recovered from their surviving replicas.
    recoveries = "recoveries completed";
    /// Committed entries that only the lost replicas had.
    entries_lost = "entries lost with majorities";
    /// Lost replicas that returned after their group was recovered without them, and were told that they are
    /// no longer members.
    replicas_superseded = "lost replicas superseded";
    /// Groups whose healthy replicas were no longer a majority, because the others were corrupted or damaged.
    majorities_corrupted = "majorities lost to corruption";
    /// Recoveries that were requested for a healthy group.
    recoveries_needless = "recoveries requested for healthy groups";
    /// Replica states that were deliberately corrupted.
    corruptions = "states corrupted";
    /// Digest comparisons in which all replicas agreed.
    digest_agreements = "digest comparisons in agreement";
    /// Digest comparisons that identified a diverged replica.
    divergence_verdicts = "divergences identified";
    /// Diverged replicas that stopped because a digest comparison identified them.
    replicas_outvoted = "diverged replicas stopped";
    /// Digest comparisons in which replicas differed, but the leader could not determine which one had
    /// diverged.
    comparisons_undecided = "digest comparisons undecided";
    /// Diverged replicas that an operator removed after an undecided comparison.
    divergences_resolved_by_operator = "diverged replicas removed by an operator";
    /// Replicas that their nodes abandoned as unusable.
    replicas_abandoned = "replicas abandoned";
    /// Logs that were deliberately damaged.
    logs_damaged = "logs damaged";
    /// Replacements that were requested for broken replicas.
    replacements_requested = "replacements requested";
    /// Replacements of broken replicas that were not members yet.
    joining_replicas_replaced = "joining replicas replaced";
    /// Membership changes that were reverted, so that a broken member that they depended on could be
    /// replaced.
    member_changes_reverted = "membership changes reverted";
    /// Groups that were created.
    groups_created = "groups created";
    /// Requests to change a group's plugin version.
    versions_requested = "plugin versions requested";
    /// Changes of a group's settings that were applied, on any replica.
    reconfigurations = "reconfigurations";
    /// Changes of a group's settings that failed, so that the group kept its old settings.
    reconfigurations_failed = "reconfigurations failed";
    /// Activations of a plugin version that were applied, on any replica.
    activations = "activations";
    /// Activations that failed, so that the previous plugin version kept running.
    activations_failed = "activations failed";
    /// Replicas that were blocked until they had compiled a plugin version.
    replicas_blocked_on_plugin = "replicas blocked on a plugin";
    /// Frozen groups that an operator asked to unfreeze.
    groups_frozen = "groups frozen";
    /// Groups that were marked full because their tenant reached its storage quota.
    groups_full = "groups full";
    /// Groups that were deleted.
    groups_deleted = "groups deleted";
    /// Manifests of full backups (bases) that were written to the archive.
    bases_archived = "bases archived";
    /// Log objects that were written to the archive.
    logs_archived = "log objects archived";
    /// Log fetches by a backup client for which no replica had the next entry.
    archive_gaps = "gaps in archived logs";
    /// Object store requests that failed or whose response was lost.
    store_failures = "store requests failed";
    /// Backup processes that were killed with work in flight.
    backups_killed = "backup processes killed";
    /// Full backups (bases) that were deleted because their retention period had ended.
    bases_pruned = "bases pruned";
    /// Unreferenced chunks that were deleted.
    chunks_collected = "chunks collected";
    /// Archived entries that were replayed and compared with the model.
    entries_replayed = "archived entries replayed";
    /// Logs that were kept from compaction only because a backup needed them, counted at every check.
    compactions_delayed = "compactions delayed by holds";
    /// Requests by backups to keep a log from compaction that timed out.
    holds_expired = "holds expired";
    /// Requests by backups to keep a log from compaction that were revoked for exceeding the byte limit.
    holds_revoked = "holds revoked";
    /// Imports from the archive that were requested.
    restores = "restores started";
    /// Imports from a running group that were requested.
    forks = "forks started";
    /// Clients that were killed during an import.
    imports_killed = "import clients killed";
    /// Unfinished imports whose data was removed from the nodes.
    imports_aborted = "imports aborted";
    /// Imports that finished, so that their groups received their names.
    imports_finished = "imports finished";
    /// Finished imports that replaced another group.
    groups_replaced = "groups replaced by imports";
    /// Deleted groups that returned to service.
    groups_undeleted = "groups undeleted";
    /// Deleted groups whose retention period ended.
    groups_expired = "deleted groups expired";
    /// Disk reads and writes that failed.
    disk_errors = "disk errors";
    /// Log writes in which the disk refused one group's part.
    writes_refused = "writes refused";
    /// Responses that a node sent on behalf of a stopped replica.
    stopped_replica_responses = "responses for stopped replicas";
    /// Snapshots received from other nodes that were removed unused.
    snapshots_unused = "snapshots unused";
    /// Plugins that nodes fetched from others.
    plugins_fetched = "plugins fetched";
    /// Witness replicas that were opened.
    witnesses_opened = "witnesses opened";
    /// Changes of leader priorities that were requested.
    priority_changes = "priority changes requested";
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
    /// Replica moves off dead nodes that the catalog accepted.
    repair_moves = "placement: repair moves";
    /// Replica moves off draining nodes that the catalog accepted.
    drain_moves = "placement: drain moves";
    /// Replica moves off full disks that the catalog accepted.
    disk_moves = "placement: disk moves";
    /// Replica moves to another zone or rack that the catalog accepted.
    spread_moves = "placement: spread moves";
    /// Accepted replica moves that balance stored bytes, replica counts or load between nodes.
    balancing_moves = "placement: balancing moves";
    /// Accepted leadership transfers that balance leaders or queries between nodes.
    balancing_transfers = "placement: balancing transfers";
    /// Accepted replica moves and leadership transfers that put a leader on a preferred node.
    preference_decisions = "placement: leader preference decisions";
    /// Accepted changes of the catalog's voters.
    catalog_voter_decisions = "placement: catalog voter decisions";
    /// Replica moves that the placement driver cancelled.
    moves_cancelled = "placement: moves cancelled";
    /// Decisions of the placement driver that the catalog rejected.
    decisions_rejected = "placement: decisions rejected";
    /// Slices (portions of state that move between ranges) that their target ranges accepted.
    slices_adopted = "ranges: slices adopted";
    /// Slices (portions of state that move between ranges) that the target range refused, and the source
    /// range took back.
    slices_returned = "ranges: slices returned";
    /// Parts of a slice of moving state that a target range kept until the rest of the slice arrived.
    slice_parts = "ranges: slice parts";
    /// Ranges that were deleted after they had given away all their keys.
    ranges_deleted = "ranges: ranges deleted";
    /// Ranges that took their key bounds from the catalog after a recovery from quorum loss.
    ranges_refitted = "ranges: ranges refitted";
    /// Commands and queries that were routed to a range by their key, and answered.
    routed_requests = "ranges: routed requests";
    /// Requests that were redirected because another range owns their key.
    requests_redirected = "ranges: requests redirected";
    /// Requests that were refused because their key was moving to another range, or their range had been
    /// recovered and had not confirmed its key bounds yet.
    requests_paused = "ranges: requests paused";
    /// Events that a watcher of the sharded group received.
    events_merged = "ranges: events merged";
    /// Entries that moved a range's existing events or idempotency keys to disk, on any replica.
    range_tables_moved = "ranges: tables moved to disk";
    /// Idempotency keys that slices added to the disk of a range, on any replica.
    keys_adopted_on_disk = "ranges: keys adopted on disk";
    /// Reads of the sharded group's watcher that needed events from the disk.
    range_disk_reads = "ranges: event reads from disk";
    /// Restores that had to leave out entries, because the archived logs of two ranges disagreed about a move
    /// of keys between them.
    restores_truncated = "ranges: restores truncated";
    /// Creations and deletions of consumers that completed during a split or merge.
    consumer_changes_resharding = "ranges: consumers changed while resharding";
    /// Ticks at which a deletion waited for the slice that had a copy of its consumer.
    consumer_deletions_delayed = "ranges: consumer deletions awaiting a slice";
    /// Consumers that restarted from their acknowledged position.
    consumers_resumed = "ranges: consumers resumed";
    /// Events that a consumer of the sharded group received.
    events_consumed = "ranges: events consumed";
    /// Messages that their receivers ran.
    deliveries_run = "messages: deliveries run";
    /// Repeated deliveries that received the recorded outcome.
    deliveries_repeated = "messages: deliveries repeated";
    /// Late deliveries of messages that were already answered or dropped.
    deliveries_outdated = "messages: deliveries outdated";
    /// Deliveries that had to wait for an earlier message.
    deliveries_out_of_order = "messages: deliveries out of order";
    /// Deliveries to a range that did not serve their key.
    deliveries_misrouted = "messages: deliveries misrouted";
    /// Deliveries to a frozen or full group.
    deliveries_blocked = "messages: deliveries blocked";
    /// Answers that reported a reply.
    transfers_confirmed = "messages: transfers confirmed";
    /// Answers that reported a rejection or a trap.
    transfers_refunded = "messages: transfers refunded";
    /// Answers that reported `unknown`.
    transfers_unknown = "messages: transfers unknown";
    /// Calls of `answered` that trapped or returned an error.
    answers_failed = "messages: answers failed";
    /// Answers to messages that had left the outbox.
    answers_repeated = "messages: answers repeated";
    /// Adopted slices that contained pending messages.
    outboxes_moved = "messages: slices with pending messages";
    /// Adopted slices that contained the outcomes of received messages.
    records_moved = "messages: slices with records";
    /// Batches that got no response in time.
    batches_failed = "messages: batches timed out";
    /// Batches that a courier sent after its replica had lost the leadership.
    batches_of_deposed_leaders = "messages: batches of deposed leaders";
    /// Leaders that began their term with pending messages.
    couriers_succeeded = "messages: couriers of new leaders";
    /// Backlogs that waited for the release of their outbox, counted at every poll.
    couriers_held = "messages: backlogs held";
    /// Backlogs that waited for a paused group, counted at every poll.
    couriers_paused = "messages: backlogs paused";
    /// Couriers that ran out of work.
    couriers_finished = "messages: couriers finished";
    /// Groups that hibernated while their courier was waiting.
    senders_hibernated = "messages: blocked senders hibernated";
    /// Runs that lost no entries, and so checked the sum of all balances.
    totals_checked = "messages: totals checked";
    /// Deliveries that were refused, because the receiver's outbox was full.
    deliveries_refused = "messages: deliveries refused";
    /// Deliveries that had to wait, because the receiver's inbox was full.
    inboxes_full = "messages: deliveries to a full inbox";
    /// Joint restores that had to leave out archived entries.
    joint_restores_truncated = "messages: joint restores truncated";
    /// Messages that were in flight at the cut of a joint restore.
    messages_restored = "messages: restored in flight";
    /// Forks of a state with pending messages.
    outboxes_forked = "messages: forks with pending messages";
    /// Calls that a gateway made to the endpoint.
    calls_started = "messages: calls started";
    /// Calls whose idempotency key the endpoint had seen before.
    calls_repeated = "messages: calls repeated";
    /// Calls that could no longer start once a gateway was ready for them.
    calls_withdrawn = "messages: queued calls withdrawn";
    /// Backlogs that waited for a gateway, counted at every poll.
    couriers_without_gateway = "messages: backlogs without a gateway";
    /// Entries with pending messages that a restarted replica replayed while it already led.
    replays_while_leading = "messages: entries replayed by leaders";
    /// Holds and releases that completed during a split or merge.
    holds_resharding = "messages: holds while resharding";
    /// Times that a drop waited for a slice in flight.
    drops_delayed = "messages: drops awaiting a slice";
    /// Dropped messages that a completed drop had to cover.
    messages_dropped = "messages: covered by drops";
    /// Runs of live queries after their first.
    live_reruns = "live: reruns";
    /// Live answers that were compared with a fresh query.
    live_answers_compared = "live: answers compared";
    /// Live answers for a key that was absent in the previous answer.
    live_keys_created = "live: absent keys created";
    /// Batches of live queries during which their replica applied entries.
    live_batches_overtaken = "live: batches overtaken by entries";
    /// Live queries that were open while their replica installed a snapshot.
    live_streams_restored = "live: streams across snapshots";
    /// Live queries that ended because a split or merge moved their key.
    live_streams_moved = "live: streams ended by resharding";
    /// Live queries that ended because their node crashed, or their replica stopped or failed.
    live_streams_lost = "live: streams lost with replicas";
    /// Live queries that ended because their issuer was deleted or replaced.
    live_streams_revoked = "live: streams revoked";
    /// Commands whose idempotency key another end user had chosen too.
    user_keys_shared = "live: idempotency keys of several users";
    /// JWTs that a lagging node accepted after a quorum read.
    jwts_caught_up = "live: JWTs accepted after catching up";
    /// Live queries that ended because their node could not confirm its permissions.
    live_streams_outdated = "live: streams ended by outdated permissions";
    /// Live answers that were computed in the slow lane.
    slow_lane_answers = "live: answers in the slow lane";
    /// Commands that were refused because their user had run out of fuel.
    user_commands_refused = "live: commands over a user's budget";
    /// Counts of stored bytes that were compared with the pairs.
    sizes_checked = "stored sizes checked";
    /// Entries whose timers grew a range.
    timers_stored = "quotas: entries of timers that stored";
    /// Entries whose deliveries grew a range.
    messages_stored = "quotas: entries of messages that stored";
    /// Ranges that became full before the faults ended.
    ranges_marked = "quotas: ranges marked amid faults";
    /// Commands and deliveries that a full range refused.
    commands_over_quota = "quotas: commands refused as full";
    /// Full ranges whose timers used up the reserve.
    reserves_exhausted = "quotas: reserves exhausted";
    /// Runs in which several nodes led the ranges of a tenant that became full.
    quotas_shared = "quotas: enforced across nodes";
    /// Passes of an enforcer without a response from the catalog's leader.
    quota_reports_lost = "quotas: reports unanswered";
    /// Commands and deliveries that a rate limit refused.
    commands_rate_limited = "quotas: commands over the rate limit";
    /// Commands that the throttle of an oversized range refused.
    commands_throttled = "quotas: commands throttled";
    /// Splits that the placement driver proposed.
    driver_splits = "quotas: splits by the driver";
    /// Merges that the placement driver proposed.
    driver_merges = "quotas: merges by the driver";
    /// Client histories that were checked for linearizability.
    histories = "histories checked";
    /// Client histories that were too complex for the checker to decide.
    histories_undecided = "histories undecided";
    /// The time that the cluster took to heal after the faults ended, in virtual milliseconds.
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

/// The result of a simulation run.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The invariant violation that the run found, if any.
    pub violation: Option<Violation>,
    /// A hash of everything that happened in the run.
    pub trace_hash: u64,
    /// The human-readable trace, which is empty unless `keeps_trace` was set.
    pub trace: Vec<String>,
    /// How often the run reached each state of interest.
    pub coverage: Coverage,
}
