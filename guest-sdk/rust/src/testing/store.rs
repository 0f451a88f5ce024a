//! The test harness for store machines.

use super::harness::{Harness, common_methods};
use super::host::{MemoryHost, Phase, run_with_host};
use super::resharding::{Slice, resharding_methods};
use super::{Event, LifecycleEvent, LogLine, Outcome, lifecycle, outcome::migration_result};
use crate::{
    Context, Group, Host, Lifecycle, Message, MessageOutcome, Pair, Position, Rejection, Reply, Store,
    StoreAnswers, StoreMachine, StoreResharding, StoreTimers, StoreUpgrade, StoreView,
};
use std::marker::PhantomData;

/// A test harness that runs a store machine as a group with one replica.
#[derive(Clone, Debug)]
pub struct StoreHarness<Machine> {
    harness: Harness,
    machine: PhantomData<fn() -> Machine>,
}

impl<Machine: StoreMachine> StoreHarness<Machine> {
    /// Creates a harness with an empty store.
    #[must_use]
    #[expect(clippy::new_without_default, reason = "a harness should be created explicitly")]
    pub fn new() -> Self {
        Self { harness: Harness::new(), machine: PhantomData }
    }

    common_methods!();

    /// Applies the commands in one log entry and returns their outcomes.
    pub fn apply_entry<Command: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = Command>,
    ) -> Vec<Outcome> {
        // In a cluster, an instance lives for only one entry. Create a new machine for each command, so that
        // a machine that keeps state in its fields fails its tests.
        self.harness.run_entry(commands, |harness, command| {
            run_call(&mut harness.host, Phase::Apply, |context| {
                Machine::default().apply(context, &mut Store::new(), command.as_ref())
            })
        })
    }

    /// Fires all due timers in one log entry, and returns the ID and outcome of each. Use
    /// [`advance_ms`](Self::advance_ms) to make timers due.
    pub fn fire_timers(&mut self) -> Vec<(u64, Outcome)>
    where
        Machine: StoreTimers,
    {
        self.harness.fire_due_timers(|harness, id| {
            run_call(&mut harness.host, Phase::Apply, |context| {
                Machine::default().fired(context, &mut Store::new(), id).map(|()| Reply::empty())
            })
        })
    }

    /// Reports the outcome of a message to the machine in its own log entry, and returns the handler's outcome.
    ///
    /// # Panics
    /// Panics if the message has no tag, or if another range owns its origin.
    pub fn answer(&mut self, message: &Message, outcome: MessageOutcome) -> Outcome
    where
        Machine: StoreAnswers,
    {
        let answer = self.harness.begin_answer(message, outcome);
        run_call(&mut self.harness.host, Phase::Answer, |context| {
            Machine::default().answered(context, &mut Store::new(), &answer).map(|()| Reply::empty())
        })
    }

    /// Upgrades to the machine `Next`, passing it this machine's store as state version `from`.
    ///
    /// # Errors
    /// Returns the error or panic message of the migration.
    pub fn upgraded<Next: StoreUpgrade>(mut self, from: u32) -> Result<StoreHarness<Next>, String> {
        self.harness.next_entry();
        if from != Next::STATE_VERSION {
            let outcome = run_with_host(&mut self.harness.host, Phase::Apply, || {
                Outcome::capture(|| {
                    Next::default().migrate(&mut Store::new(), from)?;
                    Ok(Reply::empty())
                })
            });
            migration_result(outcome)?;
        }
        Ok(StoreHarness { harness: self.harness, machine: PhantomData })
    }

    /// Runs a query and returns its outcome.
    pub fn query(&mut self, request: impl AsRef<[u8]>) -> Outcome {
        self.harness.query(|| {
            Outcome::capture(|| Machine::default().query(&Host::new(), &StoreView::new(), request.as_ref()))
        })
    }

    #[cfg(test)]
    pub(super) fn host(&self) -> &MemoryHost {
        &self.harness.host
    }

    /// Returns all pairs in the store.
    #[must_use]
    pub fn pairs(&self) -> Vec<Pair> {
        let pairs = self.harness.host.pairs.iter();
        pairs.map(|(key, value)| Pair { key: key.clone(), value: value.clone() }).collect()
    }

    /// Inserts a pair directly, as if an earlier command had written it.
    pub fn put(&mut self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
        self.harness.host.pairs.insert(key.as_ref().to_vec(), value.as_ref().to_vec());
    }

    /// Invokes a lifecycle callback. The machine may propose commands between `LeaderStart` and `LeaderStop`.
    pub fn tell(&mut self, event: &LifecycleEvent)
    where
        Machine: Lifecycle,
    {
        let harness = &mut self.harness;
        harness.is_leader =
            lifecycle::invoke_callback(&Machine::default(), &mut harness.host, harness.is_leader, event);
    }
}

impl<Machine: StoreResharding> StoreHarness<Machine> {
    /// Removes about `bytes` of state at or above the key position `floor`, and returns it as a slice for
    /// another range to adopt. Narrows this range's bounds accordingly.
    ///
    /// # Errors
    /// Fails if the machine fails or returns an invalid border between the ranges. The state is then
    /// unchanged.
    ///
    /// # Panics
    /// Panics if `floor` is outside the range.
    pub fn release(&mut self, floor: impl AsRef<[u8]>, bytes: u32) -> Result<Slice, String> {
        self.harness.release(floor.as_ref(), bytes, |context, release| {
            Machine::default().release(context, &mut Store::new(), release)
        })
    }

    /// Adds a slice of state that another range released, and widens this range's bounds to include it. A new
    /// harness takes the bounds of the slice.
    ///
    /// # Errors
    /// Returns the machine's error or panic message. The state is then unchanged.
    ///
    /// # Panics
    /// Panics if the slice is not adjacent to the range.
    pub fn adopt(&mut self, slice: &Slice) -> Result<(), String> {
        self.harness
            .adopt(slice, |context, slice| Machine::default().adopt(context, &mut Store::new(), slice))
    }

    resharding_methods!();
}

/// Runs one command or handler, and rolls back its effects unless it replies.
fn run_call(
    host: &mut MemoryHost,
    phase: Phase,
    action: impl FnOnce(&Context) -> Result<Reply, Rejection>,
) -> Outcome {
    let before = (host.pairs.clone(), host.events.len(), host.timers.clone(), host.messages.len());
    let context = Context::new(host.position);
    let outcome = run_with_host(host, phase, || Outcome::capture(|| action(&context)));
    if !matches!(outcome, Outcome::Reply(_)) {
        host.pairs = before.0;
        host.events.truncate(before.1);
        host.timers = before.2;
        host.messages.truncate(before.3);
    }
    outcome
}
