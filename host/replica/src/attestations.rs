//! Detects diverged replicas: the leader collects and compares the state digests that a group's replicas
//! report for one log index.

use crate::ports::{Attested, StateDigest};
use quorate_types::ReplicaId;
use std::collections::BTreeMap;

/// The result of comparing the digests reported so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// There is no new conclusion.
    Inconclusive,
    /// All voters have reported, and all reported digests match.
    Agreed,
    /// A majority reported the same digest and another replica did not. The leader proposes a verdict: a log
    /// entry with the majority's digest, which stops every replica that differs. Returned once per index.
    Verdict {
        /// The index, and the majority's digest.
        attested: Attested,
        /// The last index at which all replicas agreed, or 0 if unknown.
        agreed: u64,
    },
    /// The digests differ and none can reach a majority, so the correct state is unknown. Returned once per
    /// index.
    Undecided {
        /// The index at which the digests differ.
        index: u64,
        /// The last index at which all replicas agreed, or 0 if unknown.
        agreed: u64,
    },
}

/// Collects the replicas' digests for the newest log index at which they were requested.
///
/// The correct digest is that of a majority of the voters that hold data. The leader counts as one of them:
/// if the leader has diverged, it still proposes the entry with the majority's digest, and stops when it
/// applies that entry.
#[derive(Clone, Debug, Default)]
pub struct Attestations {
    index: u64,
    /// One digest per replica. The vector has no spare capacity, because it lives as long as the replica
    /// leads.
    digests: Vec<(ReplicaId, StateDigest)>,
    /// The last index before `index` at which all replicas agreed.
    agreed: u64,
    is_agreed: bool,
    is_divergence_reported: bool,
}

impl Attestations {
    /// Records a replica's digest and compares it with the others. `voters` are the voters that hold data, so
    /// witnesses are excluded.
    pub fn record(&mut self, replica: ReplicaId, attested: Attested, voters: &[ReplicaId]) -> Finding {
        if attested.index < self.index {
            return Finding::Inconclusive;
        }
        if attested.index > self.index {
            let agreed = if self.is_agreed { self.index } else { self.agreed };
            *self = Self { index: attested.index, agreed, ..Self::default() };
        }
        match self.digests.iter_mut().find(|(reporter, _)| *reporter == replica) {
            Some((_, digest)) => *digest = attested.digest,
            None => {
                self.digests.reserve_exact(1);
                self.digests.push((replica, attested.digest));
            }
        }
        self.compare(voters)
    }

    fn compare(&mut self, voters: &[ReplicaId]) -> Finding {
        let mut counts: BTreeMap<[u8; 32], usize> = BTreeMap::new();
        for (_, digest) in &self.digests {
            counts.entry(digest.0).or_default();
        }
        let voter_reports: Vec<_> =
            self.digests.iter().filter(|(replica, _)| voters.contains(replica)).collect();
        for (_, digest) in &voter_reports {
            *counts.entry(digest.0).or_default() += 1;
        }
        if counts.len() == 1 {
            if voter_reports.len() < voters.len() {
                return Finding::Inconclusive;
            }
            self.is_agreed = true;
            return Finding::Agreed;
        }
        // A learner may report a different digest after all voters have agreed.
        self.is_agreed = false;
        if self.is_divergence_reported {
            return Finding::Inconclusive;
        }
        let (index, agreed) = (self.index, self.agreed);
        let majority = voters.len() / 2 + 1;
        let missing_voters = voters.len() - voter_reports.len();
        let Some((digest, top_count)) = counts.into_iter().max_by_key(|(_, count)| *count) else {
            return Finding::Inconclusive;
        };
        if top_count >= majority {
            self.is_divergence_reported = true;
            return Finding::Verdict { attested: Attested { index, digest: StateDigest(digest) }, agreed };
        }
        if top_count + missing_voters < majority {
            self.is_divergence_reported = true;
            return Finding::Undecided { index, agreed };
        }
        Finding::Inconclusive
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTERS: [ReplicaId; 3] = [ReplicaId(1), ReplicaId(2), ReplicaId(3)];

    fn attested(index: u64, digest: u8) -> Attested {
        Attested { index, digest: StateDigest([digest; 32]) }
    }

    fn record(attestations: &mut Attestations, reports: &[(u64, u64, u8)]) -> Vec<Finding> {
        reports
            .iter()
            .map(|&(replica, index, digest)| {
                attestations.record(ReplicaId(replica), attested(index, digest), &VOTERS)
            })
            .collect()
    }

    #[test]
    fn agreement_is_reached_once_all_voters_report_same_digest() {
        let findings = record(&mut Attestations::default(), &[(1, 5, 7), (2, 5, 7), (3, 5, 7)]);
        assert_eq!(findings, [Finding::Inconclusive, Finding::Inconclusive, Finding::Agreed]);
    }

    #[test]
    fn majority_digest_wins_regardless_of_report_order() {
        let verdict = Finding::Verdict { attested: attested(9, 7), agreed: 5 };
        for diverged in 1..=3 {
            let mut attestations = Attestations::default();
            record(&mut attestations, &[(1, 5, 1), (2, 5, 1), (3, 5, 1)]);
            let reports: Vec<_> =
                (1..=3).map(|replica| (replica, 9, if replica == diverged { 8 } else { 7 })).collect();
            let findings = record(&mut attestations, &reports);
            assert_eq!(
                findings.iter().filter(|findings| **findings == verdict).count(),
                1,
                "{diverged}: {findings:?}"
            );
            assert!(!findings.contains(&Finding::Agreed));
        }
    }

    #[test]
    fn diverged_learner_is_detected_but_has_no_vote() {
        let mut attestations = Attestations::default();
        let findings = record(&mut attestations, &[(4, 5, 8), (1, 5, 7), (2, 5, 7)]);
        let verdict = Finding::Verdict { attested: attested(5, 7), agreed: 0 };
        assert_eq!(findings, [Finding::Inconclusive, Finding::Inconclusive, verdict]);
        let findings = record(&mut attestations, &[(4, 6, 8), (5, 6, 8), (1, 6, 7)]);
        assert_eq!(findings, [Finding::Inconclusive; 3], "learners do not count toward a majority");
    }

    #[test]
    fn late_differing_digest_from_learner_revokes_agreement_at_that_index() {
        let mut attestations = Attestations::default();
        record(&mut attestations, &[(1, 5, 7), (2, 5, 7), (3, 5, 7)]);
        let findings = record(&mut attestations, &[(1, 9, 6), (2, 9, 6), (3, 9, 6), (4, 9, 8)]);
        let verdict = |index, digest| Finding::Verdict { attested: attested(index, digest), agreed: 5 };
        assert_eq!(
            findings[2..],
            [Finding::Agreed, verdict(9, 6)],
            "5 is the last index at which all replicas agreed"
        );
        let findings = record(&mut attestations, &[(1, 12, 6), (2, 12, 6), (4, 12, 8)]);
        assert_eq!(findings[2], verdict(12, 6));
    }

    #[test]
    fn digest_comparison_is_undecided_when_no_majority_is_possible() {
        let undecided = Finding::Undecided { index: 5, agreed: 0 };
        let findings = record(&mut Attestations::default(), &[(1, 5, 7), (2, 5, 8), (3, 5, 9), (3, 5, 9)]);
        assert_eq!(
            findings,
            [Finding::Inconclusive, Finding::Inconclusive, undecided, Finding::Inconclusive]
        );
        let mut two = Attestations::default();
        let mut record = |replica, digest| two.record(ReplicaId(replica), attested(5, digest), &VOTERS[..2]);
        assert_eq!((record(1, 7), record(2, 8)), (Finding::Inconclusive, undecided));
    }

    #[test]
    fn reports_for_earlier_index_are_ignored() {
        let mut attestations = Attestations::default();
        let findings = record(&mut attestations, &[(1, 9, 7), (2, 5, 8), (3, 5, 8), (2, 9, 7), (3, 9, 7)]);
        assert_eq!(findings[1..3], [Finding::Inconclusive; 2]);
        assert_eq!(findings[4], Finding::Agreed);
    }
}
