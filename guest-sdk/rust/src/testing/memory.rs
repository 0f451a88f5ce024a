//! The test harness for memory machines.

use super::harness::{Harness, common_methods};
use super::host::{MemoryHost, Phase, run_with_host};
use super::resharding::{Slice, resharding_methods};
use super::{Event, LifecycleEvent, LogLine, Outcome, lifecycle, outcome::migration_result};
use crate::{
    Context, Group, Host, Lifecycle, MemoryAnswers, MemoryMachine, MemoryResharding, MemoryTimers,
    MemoryUpgrade, Message, MessageOutcome, Position, Rejection, Reply, SnapshotReader, SnapshotWriter,
};
use std::io;

/// A test harness that runs a memory machine as a group with one replica.
#[derive(Clone, Debug)]
pub struct MemoryHarness<Machine> {
    harness: Harness,
    machine: Machine,
}

impl<Machine: MemoryMachine> MemoryHarness<Machine> {
    /// Creates a harness with the machine's initial state.
    #[must_use]
    #[expect(clippy::new_without_default, reason = "a harness should be created explicitly")]
    pub fn new() -> Self {
        Self { harness: Harness::new(), machine: Machine::new() }
    }

    /// Creates a harness from a snapshot.
    ///
    /// # Errors
    /// Returns the error from the machine's `load`.
    pub fn loaded(snapshot: impl Into<Vec<u8>>) -> io::Result<Self> {
        let mut harness = Harness::new();
        let machine = load(&mut harness.host, snapshot.into())?;
        Ok(Self { harness, machine })
    }

    common_methods!();

    /// Applies the commands in one log entry and returns their outcomes.
    ///
    /// # Panics
    /// Panics if the machine rejects a command but changes its state.
    pub fn apply_entry<Command: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = Command>,
    ) -> Vec<Outcome> {
        let machine = &mut self.machine;
        self.harness.run_entry(commands, |harness, command| {
            let command = command.as_ref();
            let description = format!("\"{}\"", command.escape_ascii());
            run_call(machine, &mut harness.host, Phase::Apply, &description, |machine, context| {
                machine.apply(context, command)
            })
        })
    }

    /// Fires all due timers in one log entry, and returns the ID and outcome of each. Use
    /// [`advance_ms`](Self::advance_ms) to make timers due.
    ///
    /// # Panics
    /// Panics if the machine rejects a timer but changes its state.
    pub fn fire_timers(&mut self) -> Vec<(u64, Outcome)>
    where
        Machine: MemoryTimers,
    {
        let machine = &mut self.machine;
        self.harness.fire_due_timers(|harness, id| {
            run_call(machine, &mut harness.host, Phase::Apply, &format!("timer {id}"), |machine, context| {
                machine.fired(context, id).map(|()| Reply::empty())
            })
        })
    }

    /// Reports the outcome of a message to the machine in its own log entry, and returns the handler's outcome.
    ///
    /// # Panics
    /// Panics if the message has no tag, if another range owns its origin, or if the machine rejects the answer
    /// but changes its state.
    pub fn answer(&mut self, message: &Message, outcome: MessageOutcome) -> Outcome
    where
        Machine: MemoryAnswers,
    {
        let answer = self.harness.begin_answer(message, outcome);
        run_call(&mut self.machine, &mut self.harness.host, Phase::Answer, "an answer", |machine, context| {
            machine.answered(context, &answer).map(|()| Reply::empty())
        })
    }

    /// Upgrades to the machine `Next`, passing it this machine's snapshot as state version `from`.
    ///
    /// # Errors
    /// Returns the error or panic message of the migration.
    pub fn upgraded<Next: MemoryUpgrade>(mut self, from: u32) -> Result<MemoryHarness<Next>, String> {
        let snapshot = self.save();
        self.harness.next_entry();
        let host = &mut self.harness.host;
        host.snapshot = snapshot;
        host.snapshot_read = 0;
        let mut next = None;
        let outcome = run_with_host(host, Phase::Load, || {
            Outcome::capture(|| {
                let mut reader = SnapshotReader::default();
                let loaded = if from == Next::STATE_VERSION {
                    Next::load(&mut reader)
                } else {
                    Next::migrate(&mut reader, from)
                };
                next = Some(loaded.map_err(|error| error.to_string())?);
                Ok(Reply::empty())
            })
        });
        migration_result(outcome)?;
        let machine = next.ok_or("the upgrade produced no machine")?;
        Ok(MemoryHarness { harness: self.harness, machine })
    }

    /// Runs a query and returns its outcome.
    pub fn query(&mut self, request: impl AsRef<[u8]>) -> Outcome {
        let machine = &self.machine;
        self.harness.query(|| Outcome::capture(|| machine.query(&Host::new(), request.as_ref())))
    }

    /// Saves the state and returns the snapshot.
    ///
    /// # Panics
    /// Panics if the machine's `save` fails.
    pub fn save(&mut self) -> Vec<u8> {
        save_snapshot(&self.machine, &mut self.harness.host)
    }

    /// Saves the state and loads it into a new machine, as every replica does at a checkpoint.
    ///
    /// # Panics
    /// Panics if saving or loading fails, or if the loaded machine saves a different snapshot.
    pub fn save_and_load(&mut self) {
        let bytes = self.save();
        self.machine = load(&mut self.harness.host, bytes.clone())
            .expect("the machine must be able to load its own snapshot");
        let resaved = self.save();
        assert!(resaved == bytes, "the snapshot changed after loading: {resaved:?} instead of {bytes:?}");
    }

    /// Returns the machine, so that a test can inspect its state.
    #[must_use]
    pub fn machine(&self) -> &Machine {
        &self.machine
    }

    /// Invokes a lifecycle callback. The machine may propose commands between `LeaderStart` and `LeaderStop`.
    pub fn tell(&mut self, event: &LifecycleEvent)
    where
        Machine: Lifecycle,
    {
        let harness = &mut self.harness;
        harness.is_leader =
            lifecycle::invoke_callback(&self.machine, &mut harness.host, harness.is_leader, event);
    }
}

impl<Machine: MemoryResharding> MemoryHarness<Machine> {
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
        let before = self.save();
        let slice = self
            .harness
            .release(floor.as_ref(), bytes, |context, release| self.machine.release(context, release));
        slice.inspect_err(|_| self.restore(before))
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
        let before = self.save();
        let adopted = self.harness.adopt(slice, |context, slice| self.machine.adopt(context, slice));
        adopted.inspect_err(|_| self.restore(before))
    }

    resharding_methods!();

    fn restore(&mut self, snapshot: Vec<u8>) {
        self.machine = load(&mut self.harness.host, snapshot)
            .expect("the machine must be able to load its own snapshot");
    }
}

/// Runs one command or handler, and rolls back its effects unless it replies. Panics if a rejected call changed
/// the machine's state.
fn run_call<Machine: MemoryMachine>(
    machine: &mut Machine,
    host: &mut MemoryHost,
    phase: Phase,
    description: &str,
    action: impl FnOnce(&mut Machine, &Context) -> Result<Reply, Rejection>,
) -> Outcome {
    let before = (save_snapshot(machine, host), host.events.len(), host.timers.clone(), host.messages.len());
    let context = Context::new(host.position);
    let outcome = run_with_host(host, phase, || Outcome::capture(|| action(machine, &context)));
    if matches!(outcome, Outcome::Reply(_)) {
        return outcome;
    }
    host.events.truncate(before.1);
    host.timers = before.2;
    host.messages.truncate(before.3);
    if matches!(outcome, Outcome::Trapped(_)) {
        *machine = load(host, before.0).expect("the machine must be able to load its own snapshot");
    } else {
        let unchanged = save_snapshot(machine, host) == before.0;
        assert!(unchanged, "the machine rejected {description} and still changed its state: {outcome:?}");
    }
    outcome
}

fn save_snapshot<Machine: MemoryMachine>(machine: &Machine, host: &mut MemoryHost) -> Vec<u8> {
    host.snapshot.clear();
    run_with_host(host, Phase::Save, || {
        let mut writer = SnapshotWriter::default();
        machine.save(&mut writer).expect("the machine must be able to save its state");
        writer.finish();
    });
    std::mem::take(&mut host.snapshot)
}

fn load<Machine: MemoryMachine>(host: &mut MemoryHost, snapshot: Vec<u8>) -> io::Result<Machine> {
    host.snapshot = snapshot;
    host.snapshot_read = 0;
    run_with_host(host, Phase::Load, || Machine::load(&mut SnapshotReader::default()))
}
