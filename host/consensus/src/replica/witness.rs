//! Implements witnesses: voters that store only entry metadata and configurations.
//!
//! A witness receives configuration entries in full, and only the kind of every other entry. It strips any
//! payload that still reaches it, so its disk never holds a command. It applies nothing, needs only log
//! storage from its host, and compacts its log by itself. A snapshot for a witness is just an applied log
//! position and its configuration.
//!
//! A witness does not vote for a candidate that lacks an entry that it has acknowledged. If only the leader
//! and the witness had an entry, no other voter could be elected after the leader failed. The witness's log
//! therefore **trails**: an entry is held back until it is on the leader's disk, and every other in-sync data
//! voter has acknowledged it. The in-sync set is updated in every tick. A voter that falls behind is awaited
//! only briefly, and the witness then completes the majority.
//!
//! An entry is also held back while the data voters that have it could not form a majority even with all
//! witnesses. And a witness never learns of a membership change before one of the remaining data voters has
//! the log up to that change.

use super::{Replica, ReplicaFault, election_ticks};
use crate::{Configuration, Effect, EntryBody, LogPoint, Persist, log_window::hard_state};
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};
use raft::eraftpb::{EntryType, Message, MessageType};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A witness compacts its log once it holds this many committed entries, since it never has to serve them.
const COMMITTED_ENTRIES_MAX: u64 = 1_024;

/// A leader's state for replicating to witnesses.
#[derive(Default)]
pub(super) struct WitnessReplication {
    /// The appends that are held back from each witness, in order.
    held_appends: BTreeMap<ReplicaId, VecDeque<Message>>,
    /// The number of ticks since an append that was held back from a witness was last sent.
    held_ticks: usize,
    /// The data voters that keep up with the log. A voter is added at a tick if it has every entry that the
    /// leader had at the previous tick, and is removed when it falls behind.
    in_sync: BTreeSet<ReplicaId>,
    /// The last index at the previous tick.
    previous_last_index: u64,
}

impl WitnessReplication {
    /// Clears the state, such as after a change of term or leader.
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }
}

fn last_index(append: &Message) -> u64 {
    append.entries.last().map_or(append.index, |entry| entry.index)
}

impl Replica {
    /// Checks that `configuration` agrees with this replica on whether it is a witness.
    ///
    /// # Errors
    /// Fails on a mismatch, which makes the replica's stored data unusable.
    pub(super) fn check_own_role(&self, configuration: &Configuration) -> Result<(), ReplicaFault> {
        match configuration.member(self.replica) {
            Some(member) if member.role.is_witness() != self.is_witness => Err(ReplicaFault(format!(
                "the group lists this replica as a {}, but it was created as {}",
                member.role,
                if self.is_witness { "a witness" } else { "a data replica" }
            ))),
            _ => Ok(()),
        }
    }

    /// Strips the payloads from an append on a witness, and checks that they are present on a data replica.
    ///
    /// # Errors
    /// Fails if a data replica receives a stripped entry, or an entry cannot be decoded.
    pub(super) fn strip_or_check_entries(&self, message: &mut Message) -> Result<(), String> {
        if message.get_msg_type() != MessageType::MsgAppend {
            return Ok(());
        }
        if self.is_witness {
            return strip_payloads(message);
        }
        match message.entries.iter().find(|entry| EntryBody::is_withheld(&entry.data)) {
            Some(entry) => {
                Err(format!("entry {} has no content, but this replica is not a witness", entry.index))
            }
            None => Ok(()),
        }
    }

    /// Processes a witness's committed entries, of which only configurations have an effect. Returns whether
    /// there were any.
    pub(super) fn process_witness_commits(
        &mut self,
        effects: &mut Vec<Effect>,
    ) -> Result<bool, ReplicaFault> {
        if self.apply_progress.dispatched >= self.apply_progress.committed {
            return Ok(false);
        }
        let before = self.configuration.clone();
        while self.apply_progress.dispatched < self.apply_progress.committed {
            let index = self.apply_progress.dispatched + 1;
            self.apply_progress.record_dispatch(index, 0);
            let configuration = self.raw_node.store().configuration_entry(index).cloned();
            if let Some(configuration) = configuration {
                self.apply_configuration(&configuration, effects)?;
            }
        }
        self.apply_progress.applied(self.apply_progress.dispatched);
        self.raw_node.advance_apply_to(self.apply_progress.dispatched);
        self.raw_node.mut_store().set_dispatched(self.apply_progress.dispatched);
        if self.configuration != before {
            // Every voter persists the commit index after a membership change: see `dispatch_committed`.
            let (sequence, hard_state) =
                self.disk.start_hard_state_write(hard_state(&self.raw_node.raft.hard_state()));
            let (group, hard_state) = (self.group, Some(hard_state));
            effects.push(Effect::Persist(Persist {
                group,
                sequence,
                restored: None,
                entries: vec![],
                hard_state,
            }));
        }
        self.compact_witness_log(effects);
        Ok(true)
    }

    fn compact_witness_log(&mut self, effects: &mut Vec<Effect>) {
        let through = self.apply_progress.dispatched;
        let log = self.raw_node.mut_store();
        if through < log.truncated().index + COMMITTED_ENTRIES_MAX {
            return;
        }
        let Some(truncated) = log.compact_through(through) else { return };
        let configuration = log.configuration_at(through).clone();
        effects.push(Effect::CompactLog { group: self.group, truncated, configuration });
    }

    /// Completes a witness's restore once its reset log is on disk. There is no state to load.
    pub(super) fn finish_witness_restore(&mut self) {
        let Some(restoring) = &mut self.pending_restore else { return };
        if self.raw_node.raft.raft_log.persisted >= restoring.point.index {
            restoring.is_requested = true;
            let LogPoint { index, .. } = restoring.point;
            self.on_restored(index, 0);
        }
    }

    /// Returns the other data voters, from both halves of a joint configuration.
    fn data_voters(&self) -> impl Iterator<Item = &Member> {
        let all = self.configuration.members.iter().chain(&self.configuration.outgoing);
        all.filter(|member| member.role == MemberRole::Voter && member.replica != self.replica)
    }

    /// Returns the last index that may be sent to witnesses.
    fn witness_limit(&self) -> u64 {
        let raft = &self.raw_node.raft;
        let in_sync = self.data_voters().filter(|voter| self.witnesses.in_sync.contains(&voter.replica));
        let matched = in_sync.filter_map(|voter| Some(raft.prs().get(voter.replica.0)?.matched));
        let newest = self.raw_node.store().configuration_at(self.raw_node.store().last().index);
        let limit =
            raft.raft_log.persisted.min(self.max_data_voter_index(newest)).min(self.data_quorum_index());
        matched.fold(limit, u64::min)
    }

    /// Returns the last index that enough data voters have on disk to form a majority with the witnesses.
    /// This must hold in the current configuration and, after a newer configuration entry, in that
    /// configuration too. The commit index never exceeds it.
    fn data_quorum_index(&self) -> u64 {
        let log = self.raw_node.store();
        let enough = |configuration: &Configuration| {
            let halves = [&configuration.members, &configuration.outgoing];
            let halves = halves.into_iter().filter(|half| half.iter().any(|member| member.role.is_voting()));
            halves.map(|half| self.data_quorum_index_of(half)).min().unwrap_or(u64::MAX)
        };
        let current = enough(&self.configuration);
        match log.newest_configuration_entry() {
            // The new members of a configuration receive entries only once it is in effect.
            Some((index, newest)) if index > self.apply_progress.dispatched => {
                current.min(enough(newest).max(index))
            }
            _ => current,
        }
    }

    fn data_quorum_index_of(&self, members: &[Member]) -> u64 {
        let voters = members.iter().filter(|member| member.role.is_voting());
        let (witnesses, data): (Vec<&Member>, Vec<&Member>) =
            voters.partition(|voter| voter.role.is_witness());
        let majority = (witnesses.len() + data.len()) / 2 + 1;
        let mut durable_indexes: Vec<u64> =
            data.iter().map(|voter| self.durable_index_of(voter.replica)).collect();
        durable_indexes.sort_unstable_by(|one, other| other.cmp(one));
        let enough = majority.saturating_sub(witnesses.len()).max(1);
        durable_indexes.get(enough - 1).copied().unwrap_or(0)
    }

    /// Returns the last index that a member has on disk, as far as the leader knows.
    pub(super) fn durable_index_of(&self, replica: ReplicaId) -> u64 {
        let raft = &self.raw_node.raft;
        if replica == self.replica {
            return raft.raft_log.persisted;
        }
        raft.prs().get(replica.0).map_or(0, |progress| progress.matched)
    }

    /// Returns the last index that any data voter of `configuration` has on disk. Members outside it do not
    /// count: once a witness had an entry that only they have, the remaining voters could not be elected.
    fn max_data_voter_index(&self, configuration: &Configuration) -> u64 {
        let voters = configuration.members.iter().chain(&configuration.outgoing);
        let durable_indexes = voters.filter(|voter| voter.role == MemberRole::Voter);
        let durable_indexes = durable_indexes.map(|voter| self.durable_index_of(voter.replica));
        durable_indexes.max().unwrap_or(0)
    }

    /// Returns `message` if it may be sent now. An append to a witness is stripped of its payloads, and may
    /// be held back.
    pub(super) fn filter_for_witness(&mut self, mut message: Message) -> Option<Message> {
        let to = ReplicaId(message.to);
        if message.get_msg_type() != MessageType::MsgAppend || !self.configuration.is_witness(to) {
            return Some(message);
        }
        if strip_payloads(&mut message).is_err() {
            // An entry that this build cannot decode cannot be stripped. It is not sent, and the witness
            // lags.
            return None;
        }
        let limit = self.witness_limit();
        let held = self.witnesses.held_appends.entry(to).or_default();
        if held.front().is_some_and(|front| message.index < front.index) {
            // The witness lacks entries before the held appends, so those are obsolete.
            held.clear();
        }
        match held.back_mut() {
            // This append adds no entries to those already held back, so only its commit index matters.
            Some(back) if last_index(&message) <= last_index(back) => {
                if message.commit >= back.commit {
                    (back.commit, back.commit_term) = (message.commit, message.commit_term);
                }
                None
            }
            None if last_index(&message) <= limit => Some(message),
            _ => {
                held.push_back(message);
                None
            }
        }
    }

    /// Removes and returns the appends that were held back from witnesses and may now be sent.
    pub(super) fn take_released_appends(&mut self) -> Vec<Message> {
        if self.witnesses.held_appends.is_empty() {
            return Vec::new();
        }
        let limit = self.witness_limit();
        let mut released = Vec::new();
        for held in self.witnesses.held_appends.values_mut() {
            while let Some(message) = held.pop_front_if(|message| last_index(message) <= limit) {
                released.push(message);
            }
        }
        self.witnesses.held_appends.retain(|_, held| !held.is_empty());
        if !released.is_empty() || self.witnesses.held_appends.is_empty() {
            self.witnesses.held_ticks = 0;
        }
        released
    }

    /// Updates the set of in-sync data voters.
    pub(super) fn tick_witnesses(&mut self) {
        let has_witness = self.configuration.members.iter().any(|member| member.role.is_witness());
        if !self.is_leader() || !has_witness {
            self.witnesses.reset();
            return;
        }
        let before = self.witnesses.previous_last_index;
        self.witnesses.previous_last_index = self.raw_node.raft.raft_log.last_index();
        let is_in_sync = |voter: &&Member| {
            let is_responsive =
                self.lease.has_acked_within(voter.replica, self.now, self.config.election_timeout);
            let replicating = self.replicating_progress(voter.replica);
            before > 0 && is_responsive && replicating.is_some_and(|progress| progress.matched >= before)
        };
        let caught_up: Vec<ReplicaId> =
            self.data_voters().filter(is_in_sync).map(|voter| voter.replica).collect();
        self.witnesses.in_sync.extend(caught_up);
        if self.witnesses.held_appends.is_empty() {
            return;
        }
        self.witnesses.held_ticks += 1;
        if self.witnesses.held_ticks > election_ticks(&self.config) / 2 {
            self.witnesses.held_ticks = 0;
            let first =
                self.witnesses.held_appends.values().filter_map(|held| held.front()).map(last_index).min();
            let prs = self.raw_node.raft.prs();
            let is_lagging = |voter: &ReplicaId| {
                prs.get(voter.0).is_none_or(|progress| first.is_some_and(|first| progress.matched < first))
            };
            self.witnesses.in_sync.retain(|voter| !is_lagging(voter));
        }
    }

    /// Removes the voters on an unreachable node from the in-sync set, so that appends to witnesses no longer
    /// wait for their acknowledgments.
    pub(super) fn mark_out_of_sync(&mut self, node: NodeId) {
        let unreachable_voters: Vec<ReplicaId> =
            self.data_voters().filter(|voter| voter.node == node).map(|voter| voter.replica).collect();
        self.witnesses.in_sync.retain(|voter| !unreachable_voters.contains(voter));
    }
}

/// Strips the payloads from all entries of an append except configurations.
fn strip_payloads(message: &mut Message) -> Result<(), String> {
    for entry in message.mut_entries().iter_mut() {
        if entry.get_entry_type() == EntryType::EntryNormal {
            entry.data = EntryBody::withhold(&entry.data).map_err(|error| error.to_string())?;
        }
    }
    Ok(())
}
