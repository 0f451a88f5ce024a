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
pub(super) struct Witnesses {
    /// The appends that are held back from each witness, in order.
    held: BTreeMap<ReplicaId, VecDeque<Message>>,
    /// The ticks since a held append was last released.
    held_ticks: usize,
    /// The data voters that, at some tick, had the log as of the previous tick, and have not fallen behind
    /// since.
    keeping_up: BTreeSet<ReplicaId>,
    /// The last index at the previous tick.
    last: u64,
}

impl Witnesses {
    /// Clears the state, such as after a change of term or leader.
    pub(super) fn restart(&mut self) {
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
    pub(super) fn fit_entries(&self, message: &mut Message) -> Result<(), String> {
        if message.get_msg_type() != MessageType::MsgAppend {
            return Ok(());
        }
        if self.is_witness {
            return withhold(message);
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
    pub(super) fn witness_committed(&mut self, effects: &mut Vec<Effect>) -> Result<bool, ReplicaFault> {
        if self.applying.handed >= self.applying.committed {
            return Ok(false);
        }
        let before = self.configuration.clone();
        while self.applying.handed < self.applying.committed {
            let index = self.applying.handed + 1;
            self.applying.hand(index, 0);
            let configuration = self.raw.store().configuration_entry(index).cloned();
            if let Some(configuration) = configuration {
                self.enter(&configuration, effects)?;
            }
        }
        self.applying.applied(self.applying.handed);
        self.raw.advance_apply_to(self.applying.handed);
        self.raw.mut_store().saw_handed(self.applying.handed);
        if self.configuration != before {
            // Every voter persists the commit index after a membership change: see `dispatch_committed`.
            let (number, hard_state) = self.disk.write_unasked(hard_state(&self.raw.raft.hard_state()));
            let (group, hard_state) = (self.group, Some(hard_state));
            effects.push(Effect::Persist(Persist {
                group,
                number,
                restored: None,
                entries: vec![],
                hard_state,
            }));
        }
        self.cut_witness_log(effects);
        Ok(true)
    }

    fn cut_witness_log(&mut self, effects: &mut Vec<Effect>) {
        let through = self.applying.handed;
        let log = self.raw.mut_store();
        if through < log.truncated().index + COMMITTED_ENTRIES_MAX {
            return;
        }
        let Some(truncated) = log.cut_through(through) else { return };
        let configuration = log.configuration_at(through).clone();
        effects.push(Effect::CutLog { group: self.group, truncated, configuration });
    }

    /// Completes a witness's restore once its reset log is on disk. There is no state to load.
    pub(super) fn witness_restored(&mut self) {
        let Some(restoring) = &mut self.restoring else { return };
        if self.raw.raft.raft_log.persisted >= restoring.point.index {
            restoring.is_asked = true;
            let LogPoint { index, .. } = restoring.point;
            self.restored(index, 0);
        }
    }

    /// Returns the other data voters, from both halves of a joint configuration.
    fn data_voters(&self) -> impl Iterator<Item = &Member> {
        let all = self.configuration.members.iter().chain(&self.configuration.outgoing);
        all.filter(|member| member.role == MemberRole::Voter && member.replica != self.replica)
    }

    /// Returns the last index that may be sent to witnesses.
    fn witness_limit(&self) -> u64 {
        let raft = &self.raw.raft;
        let keeping_up =
            self.data_voters().filter(|voter| self.witnesses.keeping_up.contains(&voter.replica));
        let matched = keeping_up.filter_map(|voter| Some(raft.prs().get(voter.replica.0)?.matched));
        let newest = self.raw.store().configuration_at(self.raw.store().last().index);
        let limit = raft.raft_log.persisted.min(self.held_by_data(newest)).min(self.held_by_enough());
        matched.fold(limit, u64::min)
    }

    /// Returns the last index that enough data voters have on disk to form a majority with the witnesses.
    /// This must hold in the current configuration and, after a newer configuration entry, in that
    /// configuration too. The commit index never exceeds it.
    fn held_by_enough(&self) -> u64 {
        let log = self.raw.store();
        let enough = |configuration: &Configuration| {
            let halves = [&configuration.members, &configuration.outgoing];
            let halves = halves.into_iter().filter(|half| half.iter().any(|member| member.role.votes()));
            halves.map(|half| self.held_by_enough_of(half)).min().unwrap_or(u64::MAX)
        };
        let in_force = enough(&self.configuration);
        match log.newest_configuration_entry() {
            // The new members of a configuration receive entries only once it is in effect.
            Some((index, newest)) if index > self.applying.handed => in_force.min(enough(newest).max(index)),
            _ => in_force,
        }
    }

    fn held_by_enough_of(&self, members: &[Member]) -> u64 {
        let voters = members.iter().filter(|member| member.role.votes());
        let (witnesses, data): (Vec<&Member>, Vec<&Member>) =
            voters.partition(|voter| voter.role.is_witness());
        let majority = (witnesses.len() + data.len()) / 2 + 1;
        let mut held: Vec<u64> = data.iter().map(|voter| self.held_by(voter.replica)).collect();
        held.sort_unstable_by(|one, other| other.cmp(one));
        let enough = majority.saturating_sub(witnesses.len()).max(1);
        held.get(enough - 1).copied().unwrap_or(0)
    }

    /// Returns the last index that a member has on disk, as far as the leader knows.
    pub(super) fn held_by(&self, replica: ReplicaId) -> u64 {
        let raft = &self.raw.raft;
        if replica == self.replica {
            return raft.raft_log.persisted;
        }
        raft.prs().get(replica.0).map_or(0, |progress| progress.matched)
    }

    /// Returns the last index that any data voter of `configuration` has on disk. Members outside it do not
    /// count: once a witness had an entry that only they have, the remaining voters could not be elected.
    fn held_by_data(&self, configuration: &Configuration) -> u64 {
        let voters = configuration.members.iter().chain(&configuration.outgoing);
        let held = voters.filter(|voter| voter.role == MemberRole::Voter);
        let held = held.map(|voter| self.held_by(voter.replica));
        held.max().unwrap_or(0)
    }

    /// Returns `message` if it may be sent now. An append to a witness is stripped of its payloads, and may
    /// be held back.
    pub(super) fn pass(&mut self, mut message: Message) -> Option<Message> {
        let to = ReplicaId(message.to);
        if message.get_msg_type() != MessageType::MsgAppend || !self.configuration.is_witness(to) {
            return Some(message);
        }
        if withhold(&mut message).is_err() {
            // An entry that this build cannot decode cannot be stripped. It is not sent, and the witness
            // lags.
            return None;
        }
        let limit = self.witness_limit();
        let held = self.witnesses.held.entry(to).or_default();
        if held.front().is_some_and(|front| message.index < front.index) {
            // The witness lacks entries before the held appends, so those are obsolete.
            held.clear();
        }
        match held.back_mut() {
            // This append adds no entries to those already held, so only its commit index matters.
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

    /// Removes and returns the held appends that may now be sent.
    pub(super) fn take_released(&mut self) -> Vec<Message> {
        if self.witnesses.held.is_empty() {
            return Vec::new();
        }
        let limit = self.witness_limit();
        let mut released = Vec::new();
        for held in self.witnesses.held.values_mut() {
            while let Some(message) = held.pop_front_if(|message| last_index(message) <= limit) {
                released.push(message);
            }
        }
        self.witnesses.held.retain(|_, held| !held.is_empty());
        if !released.is_empty() || self.witnesses.held.is_empty() {
            self.witnesses.held_ticks = 0;
        }
        released
    }

    /// Updates the set of in-sync data voters.
    pub(super) fn tick_witnesses(&mut self) {
        let has_witness = self.configuration.members.iter().any(|member| member.role.is_witness());
        if !self.is_leader() || !has_witness {
            self.witnesses.restart();
            return;
        }
        let before = self.witnesses.last;
        self.witnesses.last = self.raw.raft.raft_log.last_index();
        let keeps_up = |voter: &&Member| {
            let heard = self.lease.answers(voter.replica, self.now, self.config.election_timeout);
            let follows = self.follows(voter.replica);
            before > 0 && heard && follows.is_some_and(|progress| progress.matched >= before)
        };
        let keeping: Vec<ReplicaId> =
            self.data_voters().filter(keeps_up).map(|voter| voter.replica).collect();
        self.witnesses.keeping_up.extend(keeping);
        if self.witnesses.held.is_empty() {
            return;
        }
        self.witnesses.held_ticks += 1;
        if self.witnesses.held_ticks > election_ticks(&self.config) / 2 {
            self.witnesses.held_ticks = 0;
            let first = self.witnesses.held.values().filter_map(|held| held.front()).map(last_index).min();
            let prs = self.raw.raft.prs();
            let lacks = |voter: &ReplicaId| {
                prs.get(voter.0).is_none_or(|progress| first.is_some_and(|first| progress.matched < first))
            };
            self.witnesses.keeping_up.retain(|voter| !lacks(voter));
        }
    }

    /// Removes the voters on an unreachable node from the in-sync set.
    pub(super) fn stop_waiting_for(&mut self, node: NodeId) {
        let gone: Vec<ReplicaId> =
            self.data_voters().filter(|voter| voter.node == node).map(|voter| voter.replica).collect();
        self.witnesses.keeping_up.retain(|voter| !gone.contains(voter));
    }
}

/// Strips the payloads from all entries of an append except configurations.
fn withhold(message: &mut Message) -> Result<(), String> {
    for entry in message.mut_entries().iter_mut() {
        if entry.get_entry_type() == EntryType::EntryNormal {
            entry.data = EntryBody::withhold(&entry.data).map_err(|error| error.to_string())?;
        }
    }
    Ok(())
}
