//! What passing time does to a replica.

use super::{Replica, ReplicaFault, election_ticks};
use crate::{Effect, peers::Peers};
use raft::eraftpb::MessageType;

impl Replica {
    /// So many ticks have passed. A leader sends heartbeats for the last of them alone.
    pub(crate) fn tick(
        &mut self,
        ticks: usize,
        peers: &Peers,
        effects: &mut Vec<Effect>,
    ) -> Result<(), ReplicaFault> {
        self.tick_commit_notices();
        self.applying.tick();
        self.proposals.tick();
        self.apply_lag.tick(ticks, election_ticks(&self.config), self.applying.applied);
        if self.is_leader() {
            let voters = self.configuration.members.iter().filter(|member| member.role.votes());
            self.proposals.round_trip =
                peers.round_trips.to_quorum(self.config.node, voters.map(|member| member.node));
        }
        self.disk.tick(ticks);
        if ticks > 1 {
            self.hurry_first_hibernation();
        }
        let first = self.raw.raft.msgs.len();
        for _ in 0..ticks.min(self.ticks_since_contact()) {
            let messages = &mut self.raw.raft.msgs;
            let heartbeats =
                messages.extract_if(first.., |sent| sent.get_msg_type() == MessageType::MsgHeartbeat);
            heartbeats.for_each(drop);
            self.tick_recovery(effects)?;
            self.tick_timers(peers, effects);
        }
        Ok(())
    }

    /// The most ticks that can have passed since a follower heard its leader, where its election timeout began anew.
    fn ticks_since_contact(&self) -> usize {
        let silence = self.lease.silence(self.now, self.config.election_timeout);
        let Some(silence) = silence.filter(|_| !self.is_leader()) else { return usize::MAX };
        let whole = silence.as_nanos() / self.config.heartbeat_interval.as_nanos().max(1);
        usize::try_from(whole + 1).unwrap_or(usize::MAX)
    }

    /// The ticks for which the disk has finished nothing for this replica.
    pub(crate) fn unwritten_ticks(&self) -> usize {
        self.disk.unwritten_ticks()
    }

    /// Whether no timer of this replica needs to be exact, so that it may be given [several ticks at
    /// once](crate::awake).
    pub(crate) fn is_steady(&self) -> bool {
        let (raft, patience) = (&self.raw.raft, election_ticks(&self.config) / 2);
        let has_leader =
            self.is_leader() || (raft.leader_id != raft::INVALID_ID && raft.election_elapsed < patience);
        has_leader
            // Nodes act on what the catalog says.
            && !self.group.is_catalog()
            && self.unwritten_ticks() == 0
            && self.reads.is_empty()
            // While an operator changes the election timeout, a follower may have a shorter one.
            && self.lease.all_promise(self.promise_ms())
            && self.transfer.is_none()
            && self.promotion.is_none()
            && self.recovery.is_none()
            // Voters keep up if they have what the leader had a tick ago.
            && !self.configuration.members.iter().any(|member| member.role.is_witness())
    }

    fn tick_timers(&mut self, peers: &Peers, effects: &mut Vec<Effect>) {
        let election_ticks = election_ticks(&self.config);
        let has_leader = self.raw.raft.leader_id != raft::INVALID_ID;
        self.reads.tick(self.group, has_leader, election_ticks, effects);
        self.stall.tick();
        self.tick_transfer(effects);
        self.tick_promotion(effects);
        self.tick_witnesses();
        self.prefer_better();
        self.tick_hibernation(peers, effects);
        self.tick_time(peers, effects);
        if let Some((_, ticks)) = &mut self.snapshot_wanted {
            *ticks += 1;
            if *ticks > election_ticks {
                self.snapshot_wanted = None;
            }
        }
        if self.must_wait() {
            return;
        }
        // raft draws timeouts of its own from a source without a seed; set before every tick, they never
        // count.
        let timeout = self.election.timeout_ticks(self.raw.raft.term);
        self.raw.raft.set_randomized_election_timeout(timeout);
        let would_campaign = !self.is_leader() && self.raw.raft.election_elapsed + 1 >= timeout;
        if would_campaign && self.lease.forbids_vote(self.now) {
            // By ticks it is time, and by the clock it is not: the shard was kept from running.
            return;
        }
        if has_leader && !would_campaign {
            self.election.expect_priority(self.configuration.highest_priority());
        } else if would_campaign && (self.is_witness || !self.election.may_campaign(self.own_priority())) {
            // raft's own count stands still meanwhile, where this voter grants its vote to others.
            let raft = &mut self.raw.raft;
            raft.election_elapsed = raft.election_elapsed.max(election_ticks);
            return;
        }
        self.raw.tick();
        if !self.is_leader() && self.raw.raft.election_elapsed == 0 {
            self.election.campaigned();
        }
        if self.election.is_early(self.raw.raft.term, has_leader) && !self.lease.forbids_vote(self.now) {
            self.campaign();
        }
    }
}
