//! Counts plugin calls by kind and outcome.

use super::{DurationHistogram, Family, atomics::Counter, family::label};
use quorate_replica::ports::{Call, Outcome, Trap, TrapKind};

/// The kind of a plugin call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallKind {
    Command,
    Timer,
    Query,
    Callback,
}

impl CallKind {
    pub(crate) const ALL: [Self; 4] = [Self::Command, Self::Timer, Self::Query, Self::Callback];

    fn name(self) -> &'static str {
        match self {
            Self::Command => "command",
            Self::Timer => "timer",
            Self::Query => "query",
            Self::Callback => "callback",
        }
    }
}

/// Returns the position in `TrapKind::ALL`.
fn trap_index(kind: TrapKind) -> usize {
    usize::from(kind.code()) - 1
}

/// The outcome counts of a batch of calls, accumulated locally before they are added to the shared counters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CallTally {
    replies: u64,
    rejections: u64,
    traps: [u64; TrapKind::ALL.len()],
    fuel: u64,
}

impl CallTally {
    /// Counts the calls that reached the plugin. Skips duplicates, and calls refused beforehand because the
    /// group is frozen, or by the checks for client sessions or key ranges.
    pub(crate) fn from_calls<'a>(calls: impl IntoIterator<Item = &'a Call>) -> Self {
        let mut tally = Self::default();
        for call in calls.into_iter().filter(|call| call.duplicate_of.is_none()) {
            match &call.outcome {
                Outcome::Reply(_) => tally.replies += 1,
                Outcome::Rejection(_) => tally.rejections += 1,
                Outcome::Trapped(trap) => tally.traps[trap_index(trap.kind)] += 1,
                // The plugin ran, so its fuel still counts.
                Outcome::Full | Outcome::Retention(_) | Outcome::Message(_) => {}
                Outcome::Frozen | Outcome::Session(_) | Outcome::Range(_) => continue,
            }
            tally.fuel += call.fuel;
        }
        tally
    }

    /// Counts one callback, which may have trapped.
    pub(crate) fn from_callback(trap: Option<&Trap>) -> Self {
        let mut tally = Self::default();
        match trap {
            Some(trap) => tally.traps[trap_index(trap.kind)] += 1,
            None => tally.replies += 1,
        }
        tally
    }

    fn trapped(&self) -> u64 {
        self.traps.iter().sum()
    }
}

/// The outcome counters for all calls of one kind.
#[derive(Debug, Default)]
pub(crate) struct CallCounters {
    replies: Counter,
    rejections: Counter,
    traps: [Counter; TrapKind::ALL.len()],
    fuel: Counter,
}

impl CallCounters {
    pub(crate) fn record(&self, tally: &CallTally) {
        self.replies.add(tally.replies);
        self.rejections.add(tally.rejections);
        self.traps.iter().zip(tally.traps).for_each(|(counter, count)| counter.add(count));
        self.fuel.add(tally.fuel);
    }

    pub(crate) fn total(&self) -> u64 {
        self.replies.get() + self.rejections.get() + self.trapped()
    }

    pub(crate) fn trapped(&self) -> u64 {
        self.traps.iter().map(Counter::get).sum()
    }

    fn family(&self, name: &'static str, help: &'static str) -> Family {
        let outcomes =
            [("reply", self.replies.get()), ("rejection", self.rejections.get()), ("trap", self.trapped())];
        Family::counters(name, help, outcomes.map(|(outcome, count)| (label("outcome", outcome), count)))
    }
}

/// Returns the metrics of plugin calls. `calls` is in the order of [`CallKind::ALL`].
pub(crate) fn families(calls: &[CallCounters; CallKind::ALL.len()]) -> Vec<Family> {
    let [commands, timers, queries, callbacks] = calls;
    let by_kind = || CallKind::ALL.into_iter().zip(calls);
    let traps = by_kind().flat_map(|(kind, calls)| {
        let labels =
            move |cause: TrapKind| vec![("call", kind.name().to_owned()), ("cause", cause.name().to_owned())];
        TrapKind::ALL.into_iter().map(labels).zip(calls.traps.iter().map(Counter::get))
    });
    let has_fuel = |(kind, _): &(CallKind, &CallCounters)| *kind != CallKind::Callback;
    let fuel = by_kind().filter(has_fuel).map(|(kind, calls)| (label("call", kind.name()), calls.fuel.get()));
    vec![
        commands.family("quorate_commands_total", "Commands applied by groups that this node leads."),
        timers.family("quorate_timers_total", "Timers fired in groups that this node leads."),
        queries.family("quorate_queries_total", "Queries executed on this node."),
        callbacks.family("quorate_callbacks_total", "Lifecycle callbacks executed on this node."),
        Family::counters("quorate_plugin_traps_total", "Plugin calls that trapped.", traps),
        Family::counters("quorate_plugin_fuel_total", "Fuel consumed by plugins.", fuel),
    ]
}

/// Per-group counters for the plugin calls made while the local replica was the leader.
#[derive(Debug, Default)]
pub(crate) struct GroupCounters {
    pub(crate) commands: Counter,
    pub(crate) traps: Counter,
    pub(crate) fuel: Counter,
    pub(crate) command_latency: DurationHistogram,
    /// The latency of queries. Unlike the other fields, it also covers those that the replica served as a
    /// follower.
    pub(crate) query_latency: DurationHistogram,
}

impl GroupCounters {
    pub(crate) fn record(&self, tally: &CallTally) {
        self.commands.add(tally.replies + tally.rejections + tally.trapped());
        self.traps.add(tally.trapped());
        self.fuel.add(tally.fuel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn every_trap_kind_has_its_own_label() {
        let kinds = [
            (TrapKind::OutOfFuel, "out_of_fuel"),
            (TrapKind::OutOfMemory, "out_of_memory"),
            (TrapKind::StackOverflow, "stack_overflow"),
            (TrapKind::LimitExceeded, "limit_exceeded"),
            (TrapKind::NotAllowed, "not_allowed"),
            (TrapKind::Instruction, "instruction"),
            (TrapKind::Watchdog, "watchdog"),
            (TrapKind::EntryFull, "entry_full"),
        ];
        for (kind, name) in kinds {
            assert_eq!(TrapKind::ALL[trap_index(kind)].name(), name);
        }
    }

    #[test]
    fn calls_that_did_not_run_are_not_counted() {
        let call = |outcome| Call { fuel: 5, ..Call::from_outcome(outcome) };
        let duplicate = Call { duplicate_of: Some(Default::default()), ..call(Outcome::Reply(Bytes::new())) };
        let trap = Trap { kind: TrapKind::Instruction, message: String::new() };
        let calls = [
            call(Outcome::Reply(Bytes::new())),
            call(Outcome::Rejection(Bytes::new())),
            call(Outcome::Trapped(trap)),
            call(Outcome::Frozen),
            duplicate,
        ];
        let tally = CallTally::from_calls(&calls);
        assert_eq!((tally.replies, tally.rejections, tally.trapped(), tally.fuel), (1, 1, 1, 15));
    }
}
