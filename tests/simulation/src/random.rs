//! Provides the simulator's pseudorandom numbers, all of which derive from the seed.

/// Hashes `parts` into one pseudorandom number, using SplitMix64's finalizer.
pub(crate) fn mix(parts: &[u64]) -> u64 {
    const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;
    parts.iter().fold(GOLDEN, |state, &part| {
        let mut mixed = (state ^ part).wrapping_add(GOLDEN);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    })
}

/// The purpose of a random stream. Each purpose has its own stream, so that disabling one fault does not
/// change the draws of the others.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RandomStream {
    Plan = 1,
    Network,
    Disk,
    Work,
    Actions,
    Clients,
    Clocks,
    Disruptions,
    Sessions,
    Versions,
    Suspensions,
    Levels,
    Operators,
    Quotas,
    Stalls,
    TornWrites,
    Throttling,
    Settings,
    Watches,
    Transfers,
    Recreation,
    Backups,
    Retention,
    States,
    Placement,
    Ranges,
    DiskTables,
}

/// A deterministic pseudorandom number generator.
#[derive(Clone, Debug)]
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64, stream: RandomStream) -> Self {
        Self(mix(&[seed, stream as u64]))
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = mix(&[self.0]);
        self.0
    }

    /// Returns a number less than `end`, or 0 if `end` is 0.
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        self.next() % end.max(1)
    }

    /// Returns a number in `first..=last`.
    pub(crate) fn between(&mut self, first: u64, last: u64) -> u64 {
        first + self.below(last - first + 1)
    }

    pub(crate) fn chance(&mut self, per_mille: u64) -> bool {
        self.below(1_000) < per_mille
    }

    pub(crate) fn pick<T: Clone>(&mut self, choices: &[T]) -> Option<T> {
        let index = self.below(u64::try_from(choices.len()).unwrap_or(u64::MAX));
        choices.get(usize::try_from(index).ok()?).cloned()
    }
}

/// The random generators of a run, one per purpose.
#[derive(Clone, Debug)]
pub(crate) struct RandomStreams {
    pub(crate) network: Random,
    pub(crate) disk: Random,
    pub(crate) work: Random,
    pub(crate) actions: Random,
    pub(crate) clients: Random,
    pub(crate) clocks: Random,
    pub(crate) disruptions: Random,
    pub(crate) sessions: Random,
    pub(crate) versions: Random,
    pub(crate) suspensions: Random,
    pub(crate) throttling: Random,
    pub(crate) levels: Random,
    pub(crate) settings: Random,
    pub(crate) operators: Random,
    pub(crate) quotas: Random,
    pub(crate) stalls: Random,
    pub(crate) torn_writes: Random,
    pub(crate) watches: Random,
    pub(crate) transfers: Random,
    pub(crate) recreation: Random,
    pub(crate) backups: Random,
    pub(crate) retention: Random,
    pub(crate) states: Random,
    pub(crate) placement: Random,
    pub(crate) disk_tables: Random,
}

impl RandomStreams {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            network: Random::new(seed, RandomStream::Network),
            disk: Random::new(seed, RandomStream::Disk),
            work: Random::new(seed, RandomStream::Work),
            actions: Random::new(seed, RandomStream::Actions),
            clients: Random::new(seed, RandomStream::Clients),
            clocks: Random::new(seed, RandomStream::Clocks),
            disruptions: Random::new(seed, RandomStream::Disruptions),
            sessions: Random::new(seed, RandomStream::Sessions),
            versions: Random::new(seed, RandomStream::Versions),
            throttling: Random::new(seed, RandomStream::Throttling),
            suspensions: Random::new(seed, RandomStream::Suspensions),
            levels: Random::new(seed, RandomStream::Levels),
            settings: Random::new(seed, RandomStream::Settings),
            operators: Random::new(seed, RandomStream::Operators),
            quotas: Random::new(seed, RandomStream::Quotas),
            stalls: Random::new(seed, RandomStream::Stalls),
            torn_writes: Random::new(seed, RandomStream::TornWrites),
            watches: Random::new(seed, RandomStream::Watches),
            transfers: Random::new(seed, RandomStream::Transfers),
            recreation: Random::new(seed, RandomStream::Recreation),
            backups: Random::new(seed, RandomStream::Backups),
            retention: Random::new(seed, RandomStream::Retention),
            states: Random::new(seed, RandomStream::States),
            placement: Random::new(seed, RandomStream::Placement),
            disk_tables: Random::new(seed, RandomStream::DiskTables),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_sequence_is_determined_by_seed_and_stream_id() {
        let draw = |seed, stream| {
            let mut random = Random::new(seed, stream);
            (0..10).map(|_| random.below(1_000)).collect::<Vec<_>>()
        };
        assert_eq!(draw(1, RandomStream::Disk), draw(1, RandomStream::Disk));
        assert_ne!(draw(1, RandomStream::Disk), draw(1, RandomStream::Network));
        assert_ne!(draw(1, RandomStream::Disk), draw(2, RandomStream::Disk));
    }

    #[test]
    fn draws_stay_within_bounds() {
        let mut random = Random::new(1, RandomStream::Plan);
        assert!((0..100).all(|_| (3..=5).contains(&random.between(3, 5))));
        assert_eq!(random.pick::<u8>(&[]), None);
    }
}
