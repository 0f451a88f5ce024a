//! Opens a replica from its persisted state.

use super::{
    AnnouncedRole, Replica, ReplicaFault, apply_lag::ApplyLag, apply_progress::ApplyProgress,
    commit_notices::CommitNotices, disk::DiskState, election::ElectionTimer, election_ticks,
    group_time::GroupTime, hibernation::Hibernation, lease::Lease, preference::LeaderPreference,
    proposals::Proposals, reads::Reads, snapshots::PendingRestore, witness::WitnessReplication,
};
use crate::{
    Configuration, LogIndex, LogPoint, Now, RaftState, RaftWorkerConfig, log_window::LogWindow, logger,
    random::mix,
};
use quorate_types::ReplicaId;
use raft::{Config, NO_LIMIT, RawNode, eraftpb::HardState};
use std::{cmp::Reverse, collections::BTreeMap, mem, sync::Arc};

fn fault<T>(cause: String) -> Result<T, ReplicaFault> {
    Err(ReplicaFault(cause))
}

impl Replica {
    pub(crate) fn open(
        config: &Arc<RaftWorkerConfig>,
        mut state: RaftState,
        now: Now,
    ) -> Result<Self, ReplicaFault> {
        let mut index = take_log_index(&mut state)?;
        let RaftState { group, replica, is_witness, truncated, configuration, .. } = state;
        let RaftState { entries, applied_time_ms, .. } = state;
        let last = index.last().unwrap_or(truncated);
        // The state machine may be behind the snapshot at which the log begins. That snapshot is then loaded
        // again first.
        let needs_restore = state.applied < truncated.index && !is_witness;
        let applied = state.applied.max(truncated.index);
        // Applied and compacted entries are committed, even if the persisted commit index is lower.
        let commit = state.hard_state.commit.max(applied);
        if commit > last.index {
            return fault(format!(
                "the log ends at index {} but the commit index is {commit}: entries were lost from its disk",
                last.index
            ));
        }
        index.observe_time(applied_time_ms);
        let hard_state = HardState {
            term: state.hard_state.term.max(last.term),
            vote: state.hard_state.vote.map_or(raft::INVALID_ID, |vote| vote.0),
            commit,
            ..HardState::default()
        };
        let is_new = last == RaftState::BOOTSTRAP && hard_state.term == last.term && hard_state.vote == 0;
        let written = state.hard_state;

        let mut log = LogWindow::new(hard_state, truncated, configuration, index, applied);
        log.fill_cache(entries);
        let configuration = log.configuration_at(applied).clone();
        let raw = RawNode::new(&raft_config(config, replica.0, applied), log, &logger::discarding_logger())
            .map_err(|error| ReplicaFault(error.to_string()))?;

        let election_timer = election_timer(config, replica, &configuration, is_new.then_some(raw.raft.term));
        let voters: Vec<ReplicaId> = configuration.voters().collect();
        let is_sole_voter = voters == [replica] && !configuration.is_joint();
        let hibernates =
            config.hibernate_after.is_some() && !is_new && !is_sole_voter && voters.contains(&replica);
        let nonce = mix(&[config.seed, config.node.0, group.0, replica.0]);
        let mut opened = Self {
            group,
            replica,
            is_witness,
            config: config.clone(),
            raw_node: raw,
            configuration: configuration.clone(),
            addresses: BTreeMap::new(),
            election: election_timer,
            disk: DiskState::new(written, commit),
            apply_progress: ApplyProgress::new(applied),
            pending_restore: None,
            deferred_snapshot: None,
            snapshot_transfers: Vec::new(),
            stall: super::stall::StallDetector::default(),
            transfer: None,
            promotion: None,
            witnesses: WitnessReplication::default(),
            recovery: None,
            contacts: super::recovery::Contacts::default(),
            // A new replica has never acknowledged a heartbeat, so it has made no promise not to vote.
            lease: if is_new {
                Lease::default()
            } else {
                Lease::with_promise(now.monotonic + config.election_timeout)
            },
            preference: LeaderPreference::default(),
            apply_lag: ApplyLag::default(),
            is_disk_stalled: false,
            clocks: Arc::default(),
            hibernation: Hibernation::on_open(hibernates, is_new),
            now: now.monotonic,
            wall_ms: now.wall_ms,
            group_time: GroupTime::default(),
            proposals: Proposals::default(),
            reads: Reads::new(nonce),
            announced_role: AnnouncedRole::default(),
            checked_commit: commit,
            commit_notices: CommitNotices::default(),
            snapshot_wanted: None,
            log_held_after: None,
            held_log_bytes: 0,
            // A sole voter needs no other votes, so it need not wait.
            should_campaign: is_sole_voter,
        };
        opened.check_own_role(&configuration)?;
        if needs_restore {
            opened.apply_progress.applied = state.applied;
            opened.pending_restore = Some(PendingRestore::on_disk(truncated, configuration));
        }
        Ok(opened)
    }
}

/// Takes the log index out of `state`, or builds it from the entries, and validates it.
///
/// # Errors
/// Fails if part of the log is missing.
fn take_log_index(state: &mut RaftState) -> Result<LogIndex, ReplicaFault> {
    let (mut index, entries, truncated) = (mem::take(&mut state.log), &state.entries, state.truncated);
    if index.last().is_none() && !entries.is_empty() {
        index = LogIndex::from_entries(entries).map_err(|error| ReplicaFault(error.to_string()))?;
    }
    let last = index.last().unwrap_or(truncated);
    if last.index < truncated.index {
        return fault(format!(
            "the log ends at index {} but starts after index {}",
            last.index, truncated.index
        ));
    }
    if let Some(newest) = entries.last()
        && newest.point() != last
    {
        return fault(format!(
            "the loaded entries end at index {}, but the log ends at index {}",
            newest.index, last.index
        ));
    }
    let first = entries.first().map_or(last.index + 1, |entry| entry.index);
    if first <= truncated.index || (first..).zip(entries).any(|(index, entry)| entry.index != index) {
        return fault("the entries are not consecutive from the start of the log".to_owned());
    }
    Ok(index)
}

/// Creates the replica's election timer. For a new group, `new_in_term` is its initial term, in which the
/// preferred voter campaigns without waiting for a timeout.
fn election_timer(
    config: &RaftWorkerConfig,
    replica: ReplicaId,
    configuration: &Configuration,
    new_in_term: Option<u64>,
) -> ElectionTimer {
    let highest_priority = configuration.highest_priority();
    let mut election_timer =
        ElectionTimer::new(config.seed, replica.0, election_ticks(config), highest_priority);
    let preferred =
        configuration.voters().min_by_key(|voter| (Reverse(configuration.priority(*voter)), *voter));
    if let Some(term) = new_in_term.filter(|_| preferred == Some(replica)) {
        election_timer.schedule_early_campaign(term);
    }
    election_timer
}

fn raft_config(config: &RaftWorkerConfig, id: u64, applied: u64) -> Config {
    let bytes = |bytes: usize| u64::try_from(bytes).unwrap_or(u64::MAX);
    Config {
        id,
        election_tick: election_ticks(config),
        heartbeat_tick: 1,
        applied,
        max_size_per_msg: bytes(config.append_bytes_max),
        max_inflight_msgs: config.inflight_window(),
        check_quorum: true,
        pre_vote: true,
        // `send_commit_notice` broadcasts the commit index instead.
        skip_bcast_commit: true,
        max_uncommitted_size: NO_LIMIT,
        // The committed entries that raft-rs returns here have no payloads, so they cost almost nothing.
        max_committed_size_per_ready: NO_LIMIT,
        ..Config::new(id)
    }
}

impl PendingRestore {
    /// Returns the pending restore of the snapshot at which a persisted log begins.
    fn on_disk(point: LogPoint, configuration: Configuration) -> Self {
        Self { point, configuration, is_requested: false }
    }
}
