//! Applies a tenant's rate limits and a range's throttle to one replica's commands, queries, timers and calls.

use super::{Lane, Meter, RateExceeded, RequestKind, Traffic};
use crate::{
    applying::AppliedEntry,
    monitoring::{ThrottleCause, ThrottledPeriods},
    planted::planted,
    resharding::Throttle,
};
use quorate_replica::{
    Command, ConsumerChange, EntryBody, Replica,
    ports::{Call, Outcome, TrapKind},
};
use quorate_types::{Caller, MachineKind};
use std::{
    slice,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// Delayed timers are checked at least this often, so that the node keeps asking for a higher share of the quota.
const TIMER_DELAY_MAX: Duration = Duration::from_millis(500);
/// The delay of a throttled range's timers.
const THROTTLED_TIMER_DELAY: Duration = Duration::from_millis(100);

/// Generous bounds for the speed of a plugin.
const FUEL_PER_MICROSECOND_MIN: u64 = 1_000;
const FUEL_PER_MICROSECOND_MAX: u64 = 5_000;
/// What a user pays for a refused command that a memory machine can undo only by rebuilding its instance.
const REBUILD_FUEL: u64 = 100_000_000;

/// The limits of one replica, which its applier shares with the request handlers. Times are monotonic, and a `now`
/// that is a function is called only if there is a limit.
#[derive(Debug, Default)]
pub struct Limiter {
    meter: Arc<Meter>,
    is_memory_machine: bool,
    throttle: Mutex<Throttle>,
    in_flight_bytes: AtomicU64,
    periods: Mutex<ThrottledPeriods>,
}

/// Counts commands against their range's throttle, until it is dropped.
#[derive(Debug)]
pub struct WritesInFlight {
    limiter: Arc<Limiter>,
    bytes_max: u64,
    bytes: u64,
}

impl WritesInFlight {
    /// `bytes_max` is the result of [`Throttle::in_flight_bytes_max`].
    #[must_use]
    pub fn new(limiter: Arc<Limiter>, bytes_max: u64) -> Self {
        Self { limiter, bytes_max, bytes: 0 }
    }

    /// Adds a command, unless it could grow a range that has too many bytes in flight.
    pub fn try_add(&mut self, command: &Command) -> bool {
        if !matches!(command, Command::Apply { .. } | Command::ApplyKeyed(_)) && !command.is_delivery() {
            return true;
        }
        let bytes = command.size() as u64;
        let add = |total| (total < self.bytes_max).then_some(total + bytes);
        let is_added = self.limiter.in_flight_bytes.try_update(Relaxed, Relaxed, add).is_ok();
        if is_added {
            self.bytes += bytes;
        } else {
            // The rest of the batch must not overtake this command.
            self.bytes_max = 0;
        }
        is_added
    }
}

impl Drop for WritesInFlight {
    fn drop(&mut self) {
        self.limiter.in_flight_bytes.fetch_sub(self.bytes, Relaxed);
    }
}

fn traffic_of(command: &Command) -> Traffic {
    if command.message_action().is_some() { Traffic::Plugin } else { Traffic::Client }
}

impl Limiter {
    #[must_use]
    pub fn new(meter: Arc<Meter>, kind: MachineKind) -> Self {
        Self {
            meter,
            is_memory_machine: kind == MachineKind::Memory,
            throttle: Mutex::default(),
            in_flight_bytes: AtomicU64::new(0),
            periods: Mutex::default(),
        }
    }

    pub(crate) fn meter(&self) -> &Meter {
        &self.meter
    }

    pub fn throttle(&self) -> MutexGuard<'_, Throttle> {
        self.throttle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Admits and charges a command at its leader.
    ///
    /// Session keep-alives are never refused. Neither are commands that release events or messages, which would
    /// otherwise be starved by producers that retry on a full stream or outbox.
    pub fn admit_command(&self, command: &Command, now: impl Fn() -> Duration) -> Result<(), RateExceeded> {
        let frees_events = matches!(command, Command::Consumer(consumer) if !matches!(consumer.change, ConsumerChange::Create { .. }));
        let frees_messages = command.message_action().is_some() && !command.is_delivery();
        if !(command.is_sign_of_life() || frees_events || frees_messages) {
            self.check_command(traffic_of(command), now)?;
        }
        self.meter.charge_commands(traffic_of(command), 1);
        Ok(())
    }

    /// Admits and charges one attempt of a call to an endpoint.
    pub fn admit_call(&self, now: impl Fn() -> Duration) -> Result<(), RateExceeded> {
        self.check_command(Traffic::Plugin, now).inspect(|()| self.meter.charge_commands(Traffic::Plugin, 1))
    }

    /// Checks that the tenant has fuel left for a query.
    pub fn admit_query(&self, now: impl Fn() -> Duration) -> Result<(), RateExceeded> {
        self.observe(self.meter.check_fuel(Traffic::Client, &now), &now)
    }

    fn check_command(&self, traffic: Traffic, now: impl Fn() -> Duration) -> Result<(), RateExceeded> {
        self.observe(self.meter.check_command(traffic, &now), &now)
    }

    /// Records whether the work that got this `result` is throttled.
    fn observe(
        &self,
        result: Result<(), RateExceeded>,
        now: impl Fn() -> Duration,
    ) -> Result<(), RateExceeded> {
        let cause = match result {
            Err(exceeded) => ThrottleCause::from_name(exceeded.quota),
            Ok(()) => self.meter.load().is_throttled().then_some(ThrottleCause::Neighbours),
        };
        if let Some(cause) = cause {
            self.periods().record(now(), cause);
        }
        result
    }

    fn periods(&self) -> MutexGuard<'_, ThrottledPeriods> {
        self.periods.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns why the replica's work keeps being refused or delayed, if it does.
    pub fn throttled_by(&self, now: Duration) -> Option<ThrottleCause> {
        self.periods().lasting_cause(now)
    }

    /// Returns how long due timers must wait before they are checked again, or `None` if they may fire.
    pub(crate) fn timer_delay(&self, now: Duration, replica: &Replica) -> Option<Duration> {
        if let Err(exceeded) = self.check_command(Traffic::Plugin, || now)
            && !planted!(TimersIgnoreRateLimit)
        {
            return Some(exceeded.retry_after.min(TIMER_DELAY_MAX));
        }
        let generation = replica.applied().range.as_ref()?.generation;
        let bytes_max = self.throttle().in_flight_bytes_max(|| now, || (generation, replica.stored_size()));
        (bytes_max == Some(0)).then_some(THROTTLED_TIMER_DELAY)
    }

    /// Returns the lane in which a caller's queries run.
    pub fn lane(&self, caller: Option<&Caller>, now: impl FnOnce() -> Duration) -> Lane {
        if caller.is_some_and(Caller::is_user) {
            self.meter.users().schedule(now(), caller).0
        } else {
            Lane::Fast
        }
    }

    /// Whether the slow lane has observers of its own. A memory machine would need another instance for that, with
    /// which a user could exceed the tenant's memory quota.
    pub fn has_slow_observers(&self) -> bool {
        !self.is_memory_machine || self.meter.has_room_for_any_instance()
    }

    /// Returns the fuel that a call has cost, if that is known. Every trap reports the whole limit, which is fair only if
    /// it was reached or a memory machine must be rebuilt.
    fn known_fuel(&self, call: &Call) -> Option<u64> {
        match &call.outcome {
            Outcome::Trapped(trap) if trap.kind != TrapKind::OutOfFuel && !self.is_memory_machine => None,
            _ => Some(call.fuel),
        }
    }

    /// Returns the fuel to charge for each of the calls that have run since `started`. Traps of unknown cost share the
    /// time that the other calls do not explain.
    fn spent_fuel(
        &self,
        calls: &[Call],
        started: Duration,
        now: impl Fn() -> Duration,
    ) -> impl Iterator<Item = u64> {
        let mut per_trap = None;
        let share = move || {
            let known = calls.iter().filter_map(|call| self.known_fuel(call));
            let traps = (calls.len() - known.clone().count()) as u64;
            let explained_us = known.fold(0, u64::saturating_add) / FUEL_PER_MICROSECOND_MIN;
            let elapsed_us = u64::try_from(now().saturating_sub(started).as_micros()).unwrap_or(u64::MAX);
            elapsed_us.saturating_sub(explained_us).saturating_mul(FUEL_PER_MICROSECOND_MAX) / traps
        };
        calls.iter().map(move |call| {
            self.known_fuel(call).unwrap_or_else(|| call.fuel.min(*per_trap.get_or_insert_with(&share)))
        })
    }

    /// Charges a query that began at `started` to its tenant, and to its caller if that is an end user.
    pub fn charge_query(
        &self,
        (caller, request): (Option<&Caller>, &[u8]),
        call: &Call,
        started: Duration,
        now: impl Fn() -> Duration,
    ) {
        let mut fuel = self.spent_fuel(slice::from_ref(call), started, &now).sum();
        if let Some(user) = caller.filter(|caller| caller.is_user()) {
            let mut users = self.meter.users();
            users.charge(now(), user, (RequestKind::Query, request.len()), call, fuel);
            fuel = users.defer(fuel, self.meter.local_fuel_rate());
        }
        self.meter.record_usage(Traffic::Client, 0, fuel);
    }

    /// Charges an entry that a [`LeadingReplica`](crate::LeadingReplica) began to apply at `started`, to its tenant and
    /// its end users. Duplicates and session keep-alives count too, because they also go through the log.
    pub fn charge_entry(&self, applied: &AppliedEntry, started: Duration, now: impl Fn() -> Duration) {
        let calls = &applied.result.commands;
        let commands = if let EntryBody::Commands { commands, .. } = &applied.entry.body {
            &commands[..]
        } else {
            self.meter.charge_commands(Traffic::Plugin, calls.len() as u64);
            &[]
        };
        let mut usage = [Traffic::Client, Traffic::Plugin].map(|traffic| (traffic, 0, 0_u64));
        for (ordinal, (call, mut spent)) in
            calls.iter().zip(self.spent_fuel(calls, started, &now)).enumerate()
        {
            let command = commands.get(ordinal);
            if let Some(command) = command
                && let Some(user) = command.caller().filter(|caller| caller.is_user())
            {
                let (now, mut users) = (now(), self.meter.users());
                let is_undone =
                    call.fuel > 0 && matches!(call.outcome, Outcome::Full | Outcome::Retention(_));
                let fuel = if is_undone && self.is_memory_machine { spent + REBUILD_FUEL } else { spent };
                users.charge(now, user, (RequestKind::Command, command.size()), call, fuel);
                if matches!(command, Command::ApplyKeyed(_)) {
                    users.charge_key(now, user, call);
                }
                spent = users.defer(spent, self.meter.local_fuel_rate());
            }
            let (_, count, fuel) = &mut usage[command.map_or(Traffic::Plugin, traffic_of) as usize];
            (*count, *fuel) = (*count + 1, fuel.saturating_add(spent));
        }
        for (traffic, count, fuel) in usage.into_iter().filter(|(_, count, _)| *count > 0) {
            self.meter.record_usage(traffic, count, fuel);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_replica::ports::Trap;

    const LIMIT: u64 = 200_000_000;

    fn call(outcome: Outcome, fuel: u64) -> Call {
        Call { fuel, ..Call::from_outcome(outcome) }
    }

    fn trap(kind: TrapKind) -> Call {
        call(Outcome::Trapped(Trap { kind, message: String::new() }), LIMIT)
    }

    fn spent(kind: MachineKind, calls: &[Call], elapsed_ms: u64) -> Vec<u64> {
        Limiter::new(Arc::default(), kind)
            .spent_fuel(calls, Duration::ZERO, || Duration::from_millis(elapsed_ms))
            .collect()
    }

    #[test]
    fn traps_share_the_time_that_other_calls_do_not_explain() {
        let panic = || trap(TrapKind::Instruction);
        assert_eq!(spent(MachineKind::Store, &[panic(), panic()], 2), [5_000_000; 2]);
        assert_eq!(spent(MachineKind::Store, &[panic(), trap(TrapKind::OutOfFuel)], 40), [0, LIMIT]);
    }

    #[test]
    fn trap_of_a_memory_machine_pays_for_the_rebuild() {
        let calls = [trap(TrapKind::Instruction), call(Outcome::Full, 7)];
        assert_eq!(spent(MachineKind::Memory, &calls, 1), [LIMIT, 7]);
    }
}
