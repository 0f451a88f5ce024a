//! Detects diverged replicas. Each replica records its state digest at a `ComputeDigest` entry, and reports
//! it to the leader. On a mismatch, the leader proposes an entry with the majority's digest, which stops any
//! replica that disagrees.

use super::{ApplyEffect, Notice, ReplicaLocation, effect::Effects};
use crate::LifecycleTracker;
use quorate_consensus::{EntryBody, GroupInput};
use quorate_replica::{
    Attestations, Finding, Replica,
    ports::{Attested, StateDigest},
};
use quorate_types::{Attestation, MemberRole, ReplicaId};

pub(super) struct DigestComparison {
    location: ReplicaLocation,
    /// The number of entries that must call the state machine between two comparisons.
    pub(super) interval_entries: u64,
    /// The digests that the replicas have reported. Used only on the leader.
    attestations: Attestations,
}

impl DigestComparison {
    pub(super) fn new(location: ReplicaLocation, interval_entries: u64) -> Self {
        Self { location, interval_entries, attestations: Attestations::default() }
    }

    /// On the leader, starts a comparison once enough entries have called the state machine.
    pub(super) fn start_if_due<W>(&self, replica: &Replica, is_leader: bool, effects: &mut Effects<W>) {
        self.start_after(self.interval_entries.max(1), replica, is_leader, effects);
    }

    /// On the leader, starts a comparison if any entry has called the state machine since the last one.
    pub(super) fn start_if_changed<W>(&self, replica: &Replica, is_leader: bool, effects: &mut Effects<W>) {
        self.start_after(1, replica, is_leader, effects);
    }

    fn start_after<W>(&self, entries_min: u64, replica: &Replica, is_leader: bool, effects: &mut Effects<W>) {
        // The catalog is exempt: its state machine is not a plugin, and its members are not replaced.
        if is_leader && !self.location.group.is_catalog() && replica.unattested_entries() >= entries_min {
            let body = EntryBody::ComputeDigest { time_ms: 0 };
            effects.push(ApplyEffect::NotifyRaft(GroupInput::ProposeEntry(body)));
        }
    }

    /// Reports the digest that this replica has just recorded to the leader.
    pub(super) fn attest<W>(
        &mut self,
        replica: &Replica,
        lifecycle: &LifecycleTracker,
        effects: &mut Effects<W>,
    ) {
        let Some(Attested { index, digest }) = replica.applied().attested else { return };
        let ReplicaLocation { group, replica: id, .. } = self.location;
        let attestation = Attestation { group, replica: id, index, digest: digest.0 };
        if lifecycle.is_leader() {
            self.on_attestation(&attestation, replica, true, effects);
        } else if let Some(leader) = lifecycle.leader() {
            effects.push(ApplyEffect::SendAttestation { to: leader.node, attestation });
        }
    }

    /// On the leader, records a member's digest, and acts on the result of the comparison.
    pub(super) fn on_attestation<W>(
        &mut self,
        attestation: &Attestation,
        replica: &Replica,
        is_leader: bool,
        effects: &mut Effects<W>,
    ) {
        let configuration = &replica.applied().configuration;
        if !is_leader || configuration.member(attestation.replica).is_none() {
            return;
        }
        let voters = configuration.members.iter().filter(|member| member.role == MemberRole::Voter);
        let voters: Vec<ReplicaId> = voters.map(|member| member.replica).collect();
        let attested = Attested { index: attestation.index, digest: StateDigest(attestation.digest) };
        let notice = match self.attestations.record(attestation.replica, attested, &voters) {
            Finding::Inconclusive => return,
            Finding::Agreed => Notice::DigestsMatch { index: attested.index },
            Finding::Verdict { attested: Attested { index, digest }, agreed } => {
                let body = EntryBody::VerifyDigest { time_ms: 0, index, digest: digest.0, agreed };
                effects.push(ApplyEffect::NotifyRaft(GroupInput::ProposeEntry(body)));
                Notice::Diverged { index, agreed }
            }
            Finding::Undecided { index, agreed } => Notice::DivergedWithoutMajority { index, agreed },
        };
        effects.push(ApplyEffect::Notice(notice));
    }
}
