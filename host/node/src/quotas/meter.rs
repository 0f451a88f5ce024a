use super::{Load, allowance::Allowance};
use quorate_types::{RateUse, Rates};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// A tenant has used what it may use in a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateExceeded {
    /// The quota, by the name that it has in the catalog.
    pub quota: &'static str,
    /// What it may use in a second, on all nodes together.
    pub max: u64,
    /// After so long there is something again.
    pub retry_after: Duration,
}

/// What a tenant uses on this node, and may use.
#[derive(Debug)]
pub struct Meter {
    allowances: Rates<Allowance>,
    /// What it may use on all nodes together, for those who are refused.
    max: Rates<AtomicU64>,
    /// What the instances of its plugins have, which the engine counts.
    memory_bytes: Arc<AtomicU64>,
    memory_bytes_max: AtomicU64,
    is_memory_full: AtomicBool,
    load: Arc<Load>,
}

impl Default for Meter {
    fn default() -> Self {
        Self::new(Arc::default())
    }
}

impl Meter {
    /// A meter for a tenant that nothing limits yet. The engine counts the memory of its instances in `memory_bytes`.
    #[must_use]
    pub fn new(memory_bytes: Arc<AtomicU64>) -> Self {
        Self {
            allowances: Rates::default(),
            max: Rates::default(),
            memory_bytes,
            memory_bytes_max: AtomicU64::new(u64::MAX),
            is_memory_full: AtomicBool::new(false),
            load: Arc::default(),
        }
    }

    /// How busy the tenant keeps this node.
    #[must_use]
    pub fn load(&self) -> &Arc<Load> {
        &self.load
    }

    /// Says how much may be used in a second: on all nodes, and on this one.
    pub fn limit(&self, max: Rates<Option<u64>>, parts: Rates<Option<u64>>) {
        self.max.commands.store(max.commands.unwrap_or_default(), Relaxed);
        self.max.fuel.store(max.fuel.unwrap_or_default(), Relaxed);
        self.allowances.commands.limit(parts.commands);
        self.allowances.fuel.limit(parts.fuel);
    }

    /// Says how much memory its instances may have on this node.
    pub fn limit_memory(&self, bytes_max: Option<u64>) {
        self.memory_bytes_max.store(bytes_max.unwrap_or(u64::MAX), Relaxed);
    }

    /// How much they have.
    #[must_use]
    pub fn memory_bytes(&self) -> u64 {
        self.memory_bytes.load(Relaxed)
    }

    /// Whether that is more than they may have.
    #[must_use]
    pub fn exceeds_memory(&self) -> bool {
        self.memory_bytes() > self.memory_bytes_max.load(Relaxed)
    }

    /// Records whether the plugin memory quota, on any node, keeps the tenant's memory machines from growing.
    pub fn set_memory_full(&self, is_full: bool) {
        self.is_memory_full.store(is_full, Relaxed);
    }

    /// The value of [`set_memory_full`](Self::set_memory_full). It selects the quota that an error names.
    #[must_use]
    pub fn is_memory_full(&self) -> bool {
        self.is_memory_full.load(Relaxed)
    }

    /// Takes a command that a client submits from what is left. `now`: the monotonic clock, which is
    /// read only if there is a limit.
    ///
    /// # Errors
    /// When nothing is left, of commands or of fuel.
    pub fn take_command(&self, now: impl Fn() -> Duration) -> Result<(), RateExceeded> {
        self.check_fuel(&now)?;
        let exceeded = |retry_after| RateExceeded {
            quota: "commands_per_second",
            max: self.max.commands.load(Relaxed),
            retry_after,
        };
        self.allowances.commands.check(&now).map_err(exceeded)?;
        self.charge_commands(1);
        Ok(())
    }

    /// Whether any fuel is left, for a query.
    ///
    /// # Errors
    /// When none is.
    pub fn check_fuel(&self, now: impl Fn() -> Duration) -> Result<(), RateExceeded> {
        let exceeded = |retry_after| RateExceeded {
            quota: "fuel_per_second",
            max: self.max.fuel.load(Relaxed),
            retry_after,
        };
        self.allowances.fuel.check(now).map_err(exceeded)
    }

    /// Takes what is never held back: timers, and signs of life of sessions.
    pub fn charge_commands(&self, count: u64) {
        self.allowances.commands.charge(count);
    }

    /// Counts what was applied or answered: so many commands, with so much fuel, which is known only now.
    pub fn note(&self, commands: u64, fuel: u64) {
        self.allowances.commands.note(commands);
        self.allowances.fuel.note(fuel);
        self.allowances.fuel.charge(fuel);
    }

    /// What was used since this was last asked, which is so long ago.
    pub fn take_use(&self, elapsed: Duration) -> Rates<RateUse> {
        let Rates { commands, fuel } = &self.allowances;
        Rates { commands: commands.take_use(elapsed), fuel: fuel.take_use(elapsed) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn whoever_is_refused_is_told_the_quota_its_value_and_when_to_come_again() {
        let meter = Meter::default();
        meter.limit(
            Rates { commands: Some(30), fuel: Some(900) },
            Rates { commands: Some(10), fuel: Some(300) },
        );
        assert!((0..10).all(|_| meter.take_command(|| SECOND).is_ok()));
        let refused = meter.take_command(|| SECOND).expect_err("none are left");
        assert_eq!((refused.quota, refused.max), ("commands_per_second", 30));
        assert!(!refused.retry_after.is_zero());

        meter.note(10, 600);
        let refused = meter.check_fuel(|| SECOND).expect_err("it has burnt too much");
        let owed = RateExceeded { quota: "fuel_per_second", max: 900, retry_after: SECOND };
        assert_eq!(refused, owed);
        let RateUse { used, is_short } = meter.take_use(SECOND).fuel;
        assert_eq!((used, is_short), (600, true));
    }

    #[test]
    fn memory_is_exceeded_by_more_than_the_quota_and_never_without_one() {
        let bytes = Arc::new(AtomicU64::new(10));
        let meter = Meter::new(bytes.clone());
        let exceeds = |max| {
            meter.limit_memory(max);
            meter.exceeds_memory()
        };
        assert_eq!([None, Some(10), Some(9), Some(0)].map(exceeds), [false, false, true, true]);
        bytes.store(0, Relaxed);
        assert!(!meter.exceeds_memory(), "it has none");
    }

    #[test]
    fn timers_and_signs_of_life_count_and_are_never_asked() {
        let meter = Meter::default();
        meter.limit(Rates { commands: Some(10), fuel: None }, Rates { commands: Some(10), fuel: None });
        assert_eq!(meter.check_fuel(|| SECOND), Ok(()));
        assert_eq!(meter.take_command(|| SECOND), Ok(()));
        meter.charge_commands(500);
        assert!(meter.take_command(|| SECOND).is_err(), "they have used what clients may");
    }
}
