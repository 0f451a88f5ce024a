//! Advances a replica's timers.

use super::{Replica, ReplicaFault, election_ticks};
use crate::{Effect, peers::Peers};
use raft::eraftpb::MessageType;

impl Replica {
    /// Advances by `ticks` ticks. A leader sends heartbeats only for the last of them.
    pub(crate) fn tick(
        &mut self,
        ticks: usize,
        peers: &Peers,
        effects: &mut Vec<Effect>,
    ) -> Result<(), ReplicaFault> {
        self.tick_commit_notices();
        self.apply_progress.tick();
        self.proposals.tick();
        self.apply_lag.tick(ticks, election_ticks(&self.config), self.apply_progress.applied);
        if self.is_leader() {
            let voters = self.configuration.members.iter().filter(|member| member.role.is_voting());
            self.proposals.round_trip =
                peers.round_trips.to_quorum(self.config.node, voters.map(|member| member.node));
        }
        self.disk.tick(ticks);
        if ticks > 1 {
            self.expedite_first_hibernation();
        }
        let first = self.raw_node.raft.msgs.len();
        for _ in 0..ticks.min(self.ticks_since_contact()) {
            let messages = &mut self.raw_node.raft.msgs;
            let heartbeats =
                messages.extract_if(first.., |sent| sent.get_msg_type() == MessageType::MsgHeartbeat);
            heartbeats.for_each(drop);
            self.tick_recovery(effects)?;
            self.tick_timers(peers, effects);
        }
        Ok(())
    }

    /// Returns an upper bound on the ticks since a follower's last contact with its leader, which reset its
    /// election timer.
    fn ticks_since_contact(&self) -> usize {
        let silence = self.lease.time_since_contact(self.now, self.config.election_timeout);
        let Some(silence) = silence.filter(|_| !self.is_leader()) else { return usize::MAX };
        let whole_ticks = silence.as_nanos() / self.config.heartbeat_interval.as_nanos().max(1);
        usize::try_from(whole_ticks + 1).unwrap_or(usize::MAX)
    }

    /// Returns the ticks for which this replica has been waiting for the disk to complete a write.
    pub(crate) fn disk_wait_ticks(&self) -> usize {
        self.disk.wait_ticks()
    }

    /// Whether none of this replica's timers needs to be exact, so that its [ticks may be
    /// batched](crate::awake).
    pub(crate) fn is_steady(&self) -> bool {
        let (raft, silence_ticks_max) = (&self.raw_node.raft, election_ticks(&self.config) / 2);
        let has_leader = self.is_leader()
            || (raft.leader_id != raft::INVALID_ID && raft.election_elapsed < silence_ticks_max);
        has_leader
            // The catalog's ticks are never batched, because nodes act on its entries.
            && !self.group.is_catalog()
            && self.disk_wait_ticks() == 0
            && self.reads.is_empty()
            // While an operator changes the election timeout, a follower's timeout may be shorter than this
            // leader's.
            && self.lease.all_promises_last(self.promise_ms())
            && self.transfer.is_none()
            && self.promotion.is_none()
            && self.recovery.is_none()
            // In a group with witnesses, the leader must check in every tick which data voters keep up with
            // its log.
            && !self.configuration.members.iter().any(|member| member.role.is_witness())
    }

    fn tick_timers(&mut self, peers: &Peers, effects: &mut Vec<Effect>) {
        let election_ticks = election_ticks(&self.config);
        let has_leader = self.raw_node.raft.leader_id != raft::INVALID_ID;
        self.reads.tick(self.group, has_leader, election_ticks, effects);
        self.stall.tick();
        self.tick_transfer(effects);
        self.tick_promotion(effects);
        self.tick_witnesses();
        self.tick_leader_preference();
        self.tick_hibernation(peers, effects);
        self.tick_time(peers, effects);
        if let Some((_, ticks)) = &mut self.snapshot_wanted {
            *ticks += 1;
            if *ticks > election_ticks {
                self.snapshot_wanted = None;
            }
        }
        if self.is_campaign_blocked() {
            return;
        }
        // raft-rs randomizes its timeout with an unseeded generator. Overwriting it before every tick keeps
        // runs deterministic.
        let timeout = self.election.timeout_ticks(self.raw_node.raft.term);
        self.raw_node.raft.set_randomized_election_timeout(timeout);
        let would_campaign = !self.is_leader() && self.raw_node.raft.election_elapsed + 1 >= timeout;
        if would_campaign && self.lease.forbids_vote(self.now) {
            // The election timeout has expired in ticks but not by the clock, because the Raft worker was
            // delayed, so do not campaign yet.
            return;
        }
        if has_leader && !would_campaign {
            self.election.reset(self.configuration.highest_priority());
        } else if would_campaign && (self.is_witness || !self.election.may_campaign(self.own_priority())) {
            // This voter must not campaign now. Keep its raft-rs election timer at or above the minimum
            // timeout, so that it still grants votes to others.
            let raft = &mut self.raw_node.raft;
            raft.election_elapsed = raft.election_elapsed.max(election_ticks);
            return;
        }
        self.raw_node.tick();
        if !self.is_leader() && self.raw_node.raft.election_elapsed == 0 {
            self.election.record_campaign();
        }
        if self.election.tick_early_campaign(self.raw_node.raft.term, has_leader)
            && !self.lease.forbids_vote(self.now)
        {
            self.campaign();
        }
    }
}
