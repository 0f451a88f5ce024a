//! Implements the component's exports by calling the traits that a plugin author implements.

use super::entry_points::{Answer, EntryPoints};
use crate::bindings::{answers, lifecycle, resharding, snapshot, timers, upgrade};
use crate::resharding::{run_adopt, run_release};
use crate::{
    Callback, Context, Host, Level, Lifecycle, MemoryAnswers, MemoryMachine, MemoryResharding, MemoryTimers,
    MemoryUpgrade, MessageOutcome, Position, Rejection, Reply, SnapshotReader, SnapshotWriter, Store,
    StoreAnswers, StoreMachine, StoreResharding, StoreTimers, StoreUpgrade, StoreView, backend,
};
use answers::exports::quorate::machine::answers::{Guest as AnswersGuest, Outcome};
use lifecycle::exports::quorate::machine::lifecycle::Guest as LifecycleGuest;
use resharding::exports::quorate::machine::resharding::Guest as ReshardingGuest;
use snapshot::exports::quorate::machine::snapshot::Guest as SnapshotGuest;
use std::cell::Cell;
use std::marker::PhantomData;
use std::panic;
use timers::exports::quorate::machine::timers::Guest as TimersGuest;
use upgrade::exports::quorate::machine::upgrade::Guest as UpgradeGuest;

fn into_answer(result: Result<Reply, Rejection>) -> Answer {
    result.map(Reply::into_bytes).map_err(Rejection::into_bytes)
}

/// Installs a hook that logs panics. A plugin has no standard error, so a panic would otherwise be a trap
/// without a message.
fn log_panics() {
    thread_local! { static HOOK_INSTALLED: Cell<bool> = const { Cell::new(false) }; }
    if !HOOK_INSTALLED.replace(true) {
        panic::set_hook(Box::new(|panic| {
            let message = panic.payload_as_str().unwrap_or("non-string panic payload");
            let line = panic.location().map_or_else(
                || format!("panicked: {message}"),
                |location| format!("panicked at {location}: {message}"),
            );
            backend::log(Level::Error, &line);
        }));
    }
}

/// Adapts a store machine to the component's exports.
#[derive(Debug)]
pub struct StoreAdapter<Machine>(PhantomData<Machine>);

impl<Machine: StoreMachine> EntryPoints for StoreAdapter<Machine> {
    fn apply(index: u64, ordinal: u32, time_ms: u64, command: &[u8]) -> Answer {
        log_panics();
        let context = Context::new(Position { index, ordinal, time_ms });
        into_answer(Machine::default().apply(&context, &mut Store::new(), command))
    }

    fn query(request: &[u8]) -> Answer {
        log_panics();
        into_answer(Machine::default().query(&Host::new(), &StoreView::new(), request))
    }
}

/// The storage for an instance's memory machine.
pub trait MemorySlot {
    /// The type of the stored machine.
    type Machine: MemoryMachine;

    /// Calls `action` with the stored machine, which is `None` before the first call or load.
    fn with<Answer>(action: impl FnOnce(&mut Option<Self::Machine>) -> Answer) -> Answer;
}

/// Adapts a memory machine to the component's exports.
#[derive(Debug)]
pub struct MemoryAdapter<Slot>(PhantomData<Slot>);

impl<Slot: MemorySlot> MemoryAdapter<Slot> {
    fn with<Answer>(action: impl FnOnce(&mut Slot::Machine) -> Answer) -> Answer {
        log_panics();
        Slot::with(|machine| action(machine.get_or_insert_with(Slot::Machine::new)))
    }
}

impl<Slot: MemorySlot> EntryPoints for MemoryAdapter<Slot> {
    fn apply(index: u64, ordinal: u32, time_ms: u64, command: &[u8]) -> Answer {
        let context = Context::new(Position { index, ordinal, time_ms });
        Self::with(|machine| into_answer(machine.apply(&context, command)))
    }

    fn query(request: &[u8]) -> Answer {
        Self::with(|machine| into_answer(machine.query(&Host::new(), request)))
    }
}

impl<Slot: MemorySlot> SnapshotGuest for MemoryAdapter<Slot> {
    fn save() -> Result<(), String> {
        let mut writer = SnapshotWriter::default();
        Self::with(|machine| machine.save(&mut writer)).map_err(|error| error.to_string())?;
        writer.finish();
        Ok(())
    }

    fn load() -> Result<(), String> {
        log_panics();
        let mut reader = SnapshotReader::default();
        let loaded = Slot::Machine::load(&mut reader).map_err(|error| error.to_string())?;
        reader.finish();
        Slot::with(|machine| *machine = Some(loaded));
        Ok(())
    }
}

impl<Machine: StoreTimers> TimersGuest for StoreAdapter<Machine> {
    fn fired(index: u64, ordinal: u32, time_ms: u64, id: u64) -> Result<(), Vec<u8>> {
        log_panics();
        let context = Context::new(Position { index, ordinal, time_ms });
        Machine::default().fired(&context, &mut Store::new(), id).map_err(Rejection::into_bytes)
    }
}

impl<Slot: MemorySlot> TimersGuest for MemoryAdapter<Slot>
where
    Slot::Machine: MemoryTimers,
{
    fn fired(index: u64, ordinal: u32, time_ms: u64, id: u64) -> Result<(), Vec<u8>> {
        let context = Context::new(Position { index, ordinal, time_ms });
        Self::with(|machine| machine.fired(&context, id)).map_err(Rejection::into_bytes)
    }
}

fn message_outcome(outcome: Outcome, payload: Vec<u8>) -> MessageOutcome {
    match outcome {
        Outcome::Unknown => MessageOutcome::Unknown,
        Outcome::Reply => MessageOutcome::Reply(payload),
        Outcome::LongReply => MessageOutcome::LongReply,
        Outcome::Rejection => MessageOutcome::Rejection(payload),
        Outcome::Trapped => MessageOutcome::Trapped,
        Outcome::Refused => MessageOutcome::Refused,
    }
}

impl<Machine: StoreAnswers> AnswersGuest for StoreAdapter<Machine> {
    fn answered(
        index: u64,
        ordinal: u32,
        time_ms: u64,
        origin: Vec<u8>,
        tag: Vec<u8>,
        outcome: Outcome,
        payload: Vec<u8>,
    ) -> Result<(), Vec<u8>> {
        log_panics();
        let context = Context::new(Position { index, ordinal, time_ms });
        let answer = crate::Answer { origin, tag, outcome: message_outcome(outcome, payload) };
        Machine::default().answered(&context, &mut Store::new(), &answer).map_err(Rejection::into_bytes)
    }
}

impl<Slot: MemorySlot> AnswersGuest for MemoryAdapter<Slot>
where
    Slot::Machine: MemoryAnswers,
{
    fn answered(
        index: u64,
        ordinal: u32,
        time_ms: u64,
        origin: Vec<u8>,
        tag: Vec<u8>,
        outcome: Outcome,
        payload: Vec<u8>,
    ) -> Result<(), Vec<u8>> {
        let context = Context::new(Position { index, ordinal, time_ms });
        let answer = crate::Answer { origin, tag, outcome: message_outcome(outcome, payload) };
        Self::with(|machine| machine.answered(&context, &answer)).map_err(Rejection::into_bytes)
    }
}

impl<Machine: StoreUpgrade> UpgradeGuest for StoreAdapter<Machine> {
    fn state_version() -> u32 {
        Machine::STATE_VERSION
    }

    fn migrate(from_version: u32) -> Result<(), String> {
        log_panics();
        Machine::default().migrate(&mut Store::new(), from_version)
    }
}

impl<Slot: MemorySlot> UpgradeGuest for MemoryAdapter<Slot>
where
    Slot::Machine: MemoryUpgrade,
{
    fn state_version() -> u32 {
        Slot::Machine::STATE_VERSION
    }

    fn migrate(from_version: u32) -> Result<(), String> {
        log_panics();
        let migrated = Slot::Machine::migrate(&mut SnapshotReader::default(), from_version);
        let migrated = migrated.map_err(|error| error.to_string())?;
        Slot::with(|machine| *machine = Some(migrated));
        Ok(())
    }
}

impl<Machine: StoreResharding> ReshardingGuest for StoreAdapter<Machine> {
    fn release(time_ms: u64, floor: Vec<u8>, bytes: u32) -> Result<Vec<u8>, String> {
        log_panics();
        run_release(time_ms, floor, bytes, |context, release| {
            Machine::default().release(context, &mut Store::new(), release)
        })
    }

    fn adopt(time_ms: u64) -> Result<(), String> {
        log_panics();
        run_adopt(time_ms, |context, slice| Machine::default().adopt(context, &mut Store::new(), slice))
    }
}

impl<Slot: MemorySlot> ReshardingGuest for MemoryAdapter<Slot>
where
    Slot::Machine: MemoryResharding,
{
    fn release(time_ms: u64, floor: Vec<u8>, bytes: u32) -> Result<Vec<u8>, String> {
        Self::with(|machine| {
            run_release(time_ms, floor, bytes, |context, release| machine.release(context, release))
        })
    }

    fn adopt(time_ms: u64) -> Result<(), String> {
        Self::with(|machine| run_adopt(time_ms, |context, slice| machine.adopt(context, slice)))
    }
}

/// An exported machine that can receive lifecycle callbacks.
trait Observer {
    type Machine: Lifecycle;

    fn observe(action: impl FnOnce(&Self::Machine, &Callback<Self::Machine>));
}

impl<Machine: StoreMachine + Lifecycle> Observer for StoreAdapter<Machine> {
    type Machine = Machine;

    fn observe(action: impl FnOnce(&Machine, &Callback<Machine>)) {
        log_panics();
        action(&Machine::default(), &Callback::new());
    }
}

impl<Slot: MemorySlot> Observer for MemoryAdapter<Slot>
where
    Slot::Machine: Lifecycle,
{
    type Machine = Slot::Machine;

    fn observe(action: impl FnOnce(&Slot::Machine, &Callback<Slot::Machine>)) {
        Self::with(|machine| action(machine, &Callback::new()));
    }
}

impl<Exported: Observer> LifecycleGuest for Exported {
    fn leader_start(term: u64) {
        Self::observe(|machine, callback| machine.leader_start(callback, term));
    }

    fn leader_stop(term: u64) {
        Self::observe(|machine, callback| machine.leader_stop(callback, term));
    }

    fn start_following(leader: u64, term: u64) {
        Self::observe(|machine, callback| machine.start_following(callback, leader, term));
    }

    fn stop_following(leader: u64, term: u64) {
        Self::observe(|machine, callback| machine.stop_following(callback, leader, term));
    }

    fn configuration_committed(index: u64, voters: Vec<u64>, learners: Vec<u64>) {
        Self::observe(|machine, callback| {
            machine.configuration_committed(callback, index, &voters, &learners)
        });
    }

    fn error(message: String) {
        Self::observe(|machine, callback| machine.error(callback, &message));
    }

    fn shutdown() {
        Self::observe(|machine, callback| machine.shutdown(callback));
    }
}
