//! Replicas are compared: each notes its digest where an entry asks for it, their leader collects, and a
//! verdict stops the replica that most do not agree with.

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
    /// The replicas are compared once so many entries have asked something of the machine.
    pub(super) entries_between: u64,
    /// What the replicas of the group have noted, while this one leads.
    noted: Attestations,
}

impl Comparison {
    pub(super) fn new(place: ReplicaPlace, entries_between: u64) -> Self {
        Self { place, entries_between, noted: Attestations::default() }
    }

    /// The leader asks all replicas for their digests, once enough entries have asked something of the
    /// machine.
    pub(super) fn ask_if_due<W>(&self, replica: &Replica, leads: bool, effects: &mut Effects<W>) {
        self.ask_after(self.entries_between.max(1), replica, leads, effects);
    }

    /// The leader asks all replicas for their digests, if anything was asked of the machine since the last
    /// time.
    pub(super) fn ask_if_new<W>(&self, replica: &Replica, leads: bool, effects: &mut Effects<W>) {
        self.ask_after(1, replica, leads, effects);
    }

    fn ask_after<W>(&self, entries_min: u64, replica: &Replica, leads: bool, effects: &mut Effects<W>) {
        // The machine of the catalog is no plugin, and its members stay what they are.
        if leads && !self.place.group.is_catalog() && replica.unattested_entries() >= entries_min {
            let body = EntryBody::ComputeDigest { time_ms: 0 };
            effects.push(ApplyEffect::Tell(GroupInput::ProposeEntry(body)));
        }
    }

    /// This replica has noted its digest: its leader is told.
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

    /// A replica of the group has noted its digest.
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
