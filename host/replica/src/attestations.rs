//! Detects diverged replicas: the leader collects and compares the state digests that a group's replicas
//! report for one log index.

use crate::ports::{Attested, StateDigest};
use quorate_types::ReplicaId;
use std::collections::BTreeMap;

/// The result of comparing the digests reported so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// There is no new conclusion.
    Nothing,
    /// All voters have reported, and all reported digests match.
    Agreed,
    /// A majority reported the same digest and another replica did not, so the leader proposes a verdict.
    /// Returned once per index.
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
/// A majority of the voters that hold data decides. The leader counts as one of them: if the leader has
/// diverged, it proposes the verdict against itself, and stops when it applies that verdict.
#[derive(Clone, Debug, Default)]
pub struct Attestations {
    index: u64,
    /// One digest per replica. The vector has no spare capacity, because it lives as long as the replica
    /// leads.
    said: Vec<(ReplicaId, StateDigest)>,
    /// The last index before `index` at which all replicas agreed.
    agreed: u64,
    is_agreed: bool,
    is_found: bool,
}

impl Attestations {
    /// Records a replica's digest and compares it with the others. `voters` are the voters that hold data, so
    /// witnesses are excluded.
    pub fn take(&mut self, replica: ReplicaId, attested: Attested, voters: &[ReplicaId]) -> Finding {
        if attested.index < self.index {
            return Finding::Nothing;
        }
        if attested.index > self.index {
            let agreed = if self.is_agreed { self.index } else { self.agreed };
            *self = Self { index: attested.index, agreed, ..Self::default() };
        }
        match self.said.iter_mut().find(|(said_by, _)| *said_by == replica) {
            Some((_, digest)) => *digest = attested.digest,
            None => {
                self.said.reserve_exact(1);
                self.said.push((replica, attested.digest));
            }
        }
        self.compare(voters)
    }

    fn compare(&mut self, voters: &[ReplicaId]) -> Finding {
        let mut counts: BTreeMap<[u8; 32], usize> = BTreeMap::new();
        for (_, digest) in &self.said {
            counts.entry(digest.0).or_default();
        }
        let heard: Vec<_> = self.said.iter().filter(|(replica, _)| voters.contains(replica)).collect();
        for (_, digest) in &heard {
            *counts.entry(digest.0).or_default() += 1;
        }
        if counts.len() == 1 {
            if heard.len() < voters.len() {
                return Finding::Nothing;
            }
            self.is_agreed = true;
            return Finding::Agreed;
        }
        // A learner may report a different digest after all voters have agreed.
        self.is_agreed = false;
        if self.is_found {
            return Finding::Nothing;
        }
        let (index, agreed) = (self.index, self.agreed);
        let majority = voters.len() / 2 + 1;
        let unheard = voters.len() - heard.len();
        let Some((digest, most)) = counts.into_iter().max_by_key(|(_, count)| *count) else {
            return Finding::Nothing;
        };
        if most >= majority {
            self.is_found = true;
            return Finding::Verdict { attested: Attested { index, digest: StateDigest(digest) }, agreed };
        }
        if most + unheard < majority {
            self.is_found = true;
            return Finding::Undecided { index, agreed };
        }
        Finding::Nothing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTERS: [ReplicaId; 3] = [ReplicaId(1), ReplicaId(2), ReplicaId(3)];

    fn attested(index: u64, digest: u8) -> Attested {
        Attested { index, digest: StateDigest([digest; 32]) }
    }

    fn take(attestations: &mut Attestations, said: &[(u64, u64, u8)]) -> Vec<Finding> {
        said.iter()
            .map(|&(replica, index, digest)| {
                attestations.take(ReplicaId(replica), attested(index, digest), &VOTERS)
            })
            .collect()
    }

    #[test]
    fn all_agree_when_all_have_said_the_same() {
        let found = take(&mut Attestations::default(), &[(1, 5, 7), (2, 5, 7), (3, 5, 7)]);
        assert_eq!(found, [Finding::Nothing, Finding::Nothing, Finding::Agreed]);
    }

    #[test]
    fn a_majority_decides_whoever_leads_and_in_whatever_order_they_speak() {
        let verdict = Finding::Verdict { attested: attested(9, 7), agreed: 5 };
        for odd in 1..=3 {
            let mut attestations = Attestations::default();
            take(&mut attestations, &[(1, 5, 1), (2, 5, 1), (3, 5, 1)]);
            let said: Vec<_> =
                (1..=3).map(|replica| (replica, 9, if replica == odd { 8 } else { 7 })).collect();
            let found = take(&mut attestations, &said);
            assert_eq!(found.iter().filter(|found| **found == verdict).count(), 1, "{odd}: {found:?}");
            assert!(!found.contains(&Finding::Agreed));
        }
    }

    #[test]
    fn a_learner_that_differs_is_found_and_does_not_count() {
        let mut attestations = Attestations::default();
        let found = take(&mut attestations, &[(4, 5, 8), (1, 5, 7), (2, 5, 7)]);
        let verdict = Finding::Verdict { attested: attested(5, 7), agreed: 0 };
        assert_eq!(found, [Finding::Nothing, Finding::Nothing, verdict]);
        let found = take(&mut attestations, &[(4, 6, 8), (5, 6, 8), (1, 6, 7)]);
        assert_eq!(found, [Finding::Nothing; 3], "learners do not count toward a majority");
    }

    #[test]
    fn a_learner_that_speaks_last_takes_back_that_all_agreed() {
        let mut attestations = Attestations::default();
        take(&mut attestations, &[(1, 5, 7), (2, 5, 7), (3, 5, 7)]);
        let found = take(&mut attestations, &[(1, 9, 6), (2, 9, 6), (3, 9, 6), (4, 9, 8)]);
        let verdict = |index, digest| Finding::Verdict { attested: attested(index, digest), agreed: 5 };
        assert_eq!(found[2..], [Finding::Agreed, verdict(9, 6)], "5 is the last index at which all replicas agreed");
        let found = take(&mut attestations, &[(1, 12, 6), (2, 12, 6), (4, 12, 8)]);
        assert_eq!(found[2], verdict(12, 6));
    }

    #[test]
    fn where_no_majority_can_be_had_nobody_is_right() {
        let undecided = Finding::Undecided { index: 5, agreed: 0 };
        let found = take(&mut Attestations::default(), &[(1, 5, 7), (2, 5, 8), (3, 5, 9), (3, 5, 9)]);
        assert_eq!(found, [Finding::Nothing, Finding::Nothing, undecided, Finding::Nothing]);
        let mut two = Attestations::default();
        let mut take = |replica, digest| two.take(ReplicaId(replica), attested(5, digest), &VOTERS[..2]);
        assert_eq!((take(1, 7), take(2, 8)), (Finding::Nothing, undecided));
    }

    #[test]
    fn what_is_said_of_an_earlier_entry_comes_too_late() {
        let mut attestations = Attestations::default();
        let found = take(&mut attestations, &[(1, 9, 7), (2, 5, 8), (3, 5, 8), (2, 9, 7), (3, 9, 7)]);
        assert_eq!(found[1..3], [Finding::Nothing; 2]);
        assert_eq!(found[4], Finding::Agreed);
    }
}
