//! Detects diverged replicas. Each replica records its digest at a `ComputeDigest` entry, and reports it to
//! the leader. On a mismatch, the leader proposes a verdict that stops any replica that disagrees with the
//! majority.

use super::{ApplyEffect, Notice, ReplicaPlace, effect::Effects};
use crate::LifecycleTracker;
use quorate_consensus::{EntryBody, GroupInput};
use quorate_replica::{
    Attestations, Finding, Replica,
    ports::{Attested, StateDigest},
};
use quorate_types::{Attestation, MemberRole, ReplicaId};

pub(super) struct Comparison {
    place: ReplicaPlace,
    /// The number of entries that must call the state machine between two comparisons.
    pub(super) entries_between: u64,
    /// The digests that the replicas have reported. Used only on the leader.
    noted: Attestations,
}

impl Comparison {
    pub(super) fn new(place: ReplicaPlace, entries_between: u64) -> Self {
        Self { place, entries_between, noted: Attestations::default() }
    }

    /// On the leader, starts a comparison once enough entries have called the state machine.
    pub(super) fn ask_if_due<W>(&self, replica: &Replica, leads: bool, effects: &mut Effects<W>) {
        self.ask_after(self.entries_between.max(1), replica, leads, effects);
    }

    /// On the leader, starts a comparison if any entry has called the state machine since the last one.
    pub(super) fn ask_if_new<W>(&self, replica: &Replica, leads: bool, effects: &mut Effects<W>) {
        self.ask_after(1, replica, leads, effects);
    }

    fn ask_after<W>(&self, entries_min: u64, replica: &Replica, leads: bool, effects: &mut Effects<W>) {
        // The catalog is exempt: its state machine is not a plugin, and its members are not replaced.
        if leads && !self.place.group.is_catalog() && replica.unattested_entries() >= entries_min {
            let body = EntryBody::ComputeDigest { time_ms: 0 };
            effects.push(ApplyEffect::Tell(GroupInput::ProposeEntry(body)));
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
        let ReplicaPlace { group, replica: id, .. } = self.place;
        let attestation = Attestation { group, replica: id, index, digest: digest.0 };
        if lifecycle.leads() {
            self.take(&attestation, replica, true, effects);
        } else if let Some(leader) = lifecycle.leader() {
            effects.push(ApplyEffect::Attest { to: leader.node, attestation });
        }
    }

    /// On the leader, records a member's digest, and acts on the result of the comparison.
    pub(super) fn take<W>(
        &mut self,
        attestation: &Attestation,
        replica: &Replica,
        leads: bool,
        effects: &mut Effects<W>,
    ) {
        let configuration = &replica.applied().configuration;
        if !leads || configuration.member(attestation.replica).is_none() {
            return;
        }
        let voters = configuration.members.iter().filter(|member| member.role == MemberRole::Voter);
        let voters: Vec<ReplicaId> = voters.map(|member| member.replica).collect();
        let attested = Attested { index: attestation.index, digest: StateDigest(attestation.digest) };
        let notice = match self.noted.take(attestation.replica, attested, &voters) {
            Finding::Nothing => return,
            Finding::Agreed => Notice::Agreed { index: attested.index },
            Finding::Verdict { attested: Attested { index, digest }, agreed } => {
                let body = EntryBody::VerifyDigest { time_ms: 0, index, digest: digest.0, agreed };
                effects.push(ApplyEffect::Tell(GroupInput::ProposeEntry(body)));
                Notice::Differs { index, agreed }
            }
            Finding::Undecided { index, agreed } => Notice::Undecided { index, agreed },
        };
        effects.push(ApplyEffect::Notice(notice));
    }
}
