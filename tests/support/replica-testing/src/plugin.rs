//! A native test plugin that models the behavior of WebAssembly plugins without an engine.

mod timers;

use bytes::Bytes;
use quorate_replica::{
    Overlay, StoreError,
    ports::{
        Call, CallFailure, Callback, Event, GroupInfo, GroupLimits, HostFault, Instance, KeyRange,
        LifecycleEvent, LogLevel, LogLine, Outcome, Plugin, StoreView, TimerChanges, Trap, TrapKind,
    },
};
use quorate_types::{Caller, ExecutionVersion, MachineKind, Position};
use std::{
    collections::BTreeMap,
    io::{Read, Write},
    sync::Arc,
};

/// A native plugin that maps names to numbers, as either a memory machine or a store machine.
///
/// It reproduces the inconvenient properties of WebAssembly plugins. A call's fuel depends on all earlier
/// calls on the same instance, including queries, callbacks, saves and loads. Allocated memory is never
/// released. A trap leaves the state partly modified.
///
/// Commands are words separated by spaces:
/// - `add NAME N` returns the sum. `remove NAME` and `clear` delete numbers.
///   `remove-and-emit NAME` also emits an event.
/// - `reject` and `trap` fail after writing.
/// - `burn FUEL` consumes fuel, and `take BYTES` allocates memory permanently.
/// - `reply BYTES`, `emit TOPIC BYTES`, `log TEXT` and `time` produce output.
/// - `break-save` and `break-load` make later saves or loads fail, and `mend` undoes both. After `half-load`,
///   a load reports that it left input unread.
/// - `timer ID MILLISECONDS` sets a timer with that delay, and `cancel ID` cancels it. `timer-and-reject ID`
///   sets a timer and then rejects.
///
/// In a command of a store machine, a name such as `0xff00` stands for the key with those bytes.
///
/// A timer that fires increments `fired-ID`. The last digit of its ID selects what else it does: 1 rejects, 2
/// traps, 3 reschedules itself in 100 ms, 4 cancels the next ID, and 5 runs out of fuel.
///
/// The queries are `get NAME`, `sum`, `burn FUEL`, `trap` and `take BYTES`. Any other request is rejected.
/// `$caller` is replaced with the caller's name, if there is one.
///
/// A replica that becomes the leader proposes `add leaders TERM`. Saves, loads and migrations are logged.
#[derive(Clone, Copy, Debug)]
pub struct NativePlugin {
    kind: MachineKind,
    state_version: u32,
    execution: ExecutionVersion,
    requests_upgrade_timer: bool,
    imports_user: bool,
}

impl NativePlugin {
    /// Returns the linear memory size that a memory machine reports: one WebAssembly page, plus one for each
    /// number.
    #[must_use]
    pub fn memory_bytes(numbers: usize) -> u64 {
        (1 + u64::try_from(numbers).unwrap_or_default()) << 16
    }

    /// Creates a plugin of this kind, whose state format has version 0.
    #[must_use]
    pub fn new(kind: MachineKind) -> Self {
        Self::with_state_version(kind, 0)
    }

    /// Creates a plugin whose state format has this version. It migrates any state by multiplying all numbers
    /// by ten. After the command `break-migrate` or `refuse-migrate`, the migration fails.
    #[must_use]
    pub fn with_state_version(kind: MachineKind, state_version: u32) -> Self {
        Self {
            kind,
            state_version,
            execution: ExecutionVersion::V1,
            requests_upgrade_timer: false,
            imports_user: true,
        }
    }

    /// Returns the same plugin under another version of the deterministic execution rules, such as fuel
    /// costs.
    #[must_use]
    pub fn with_execution(self, execution: ExecutionVersion) -> Self {
        Self { execution, ..self }
    }

    /// Returns the same plugin without the import `user`.
    #[must_use]
    pub fn closed_to_users(self) -> Self {
        Self { imports_user: false, ..self }
    }

    /// Returns the same store machine with an upgrade timer, which increments `fired-ID`, logs a line, and
    /// sets timer 7 for 100 ms later. Depending on the number `upgrade-flaw`, it then rejects (1), traps (2),
    /// emits an event (3) or sets 100 more timers (4).
    #[must_use]
    pub fn with_upgrade_timer(self) -> Self {
        Self { requests_upgrade_timer: true, ..self }
    }
}

impl Plugin for NativePlugin {
    fn kind(&self) -> MachineKind {
        self.kind
    }

    fn execution(&self) -> ExecutionVersion {
        self.execution
    }

    fn has_lifecycle(&self) -> bool {
        true
    }

    fn has_timers(&self) -> bool {
        true
    }

    fn requests_upgrade_timer(&self) -> bool {
        self.requests_upgrade_timer
    }

    fn imports_user(&self) -> bool {
        self.imports_user
    }

    fn imports_caller(&self) -> bool {
        true
    }

    fn state_version(&self) -> u32 {
        self.state_version
    }

    fn migrates(&self) -> bool {
        self.state_version > 0
    }

    fn start(&self, _group: &GroupInfo, limits: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        Ok(Box::new(NativeInstance {
            kind: self.kind,
            limits: limits.clone(),
            numbers: BTreeMap::new(),
            heap: Heap::default(),
            logs: Vec::new(),
            caller: None,
            has_trapped: false,
        }))
    }
}

/// The base fuel cost of every call.
const BASE_CALL_FUEL: u64 = 100;
/// The upper bound on the extra fuel that a call consumes depending on the heap's layout.
const HEAP_FUEL_MAX: u64 = 97;

#[derive(Default)]
struct Heap {
    /// A hash of all earlier calls, which models the allocator's state.
    layout: u64,
    allocated_bytes: u64,
}

impl Heap {
    /// Mixes a call's input into the simulated heap layout, which changes the fuel cost of later calls.
    fn touch(&mut self, input: &[u8]) {
        for byte in input {
            self.layout = self.layout.wrapping_mul(31).wrapping_add(u64::from(*byte) + 1);
        }
    }
}

struct NativeInstance {
    kind: MachineKind,
    limits: GroupLimits,
    numbers: BTreeMap<String, i64>,
    heap: Heap,
    /// The log lines of the last save, load or migration. They are kept here because those calls do not
    /// return their log lines.
    logs: Vec<LogLine>,
    /// The caller of the next command or query.
    caller: Option<Caller>,
    has_trapped: bool,
}

/// Access to the numbers, which are either in memory or in the store.
enum Numbers<'a> {
    Memory(&'a mut BTreeMap<String, i64>),
    Store(&'a mut Overlay),
}

/// The reason why a call did not produce a reply.
enum CallError {
    Rejected(String),
    Trapped(Trap),
    Fault(HostFault),
}

impl From<StoreError> for CallError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Limit { .. } | StoreError::ReservedKey => {
                trap(TrapKind::LimitExceeded, &error.to_string())
            }
            StoreError::Host(fault) => Self::Fault(fault),
        }
    }
}

fn trap(kind: TrapKind, message: &str) -> CallError {
    CallError::Trapped(Trap { kind, message: message.to_owned() })
}

impl Numbers<'_> {
    fn get(&self, name: &str) -> Result<i64, CallError> {
        match self {
            Self::Memory(numbers) => Ok(numbers.get(name).copied().unwrap_or(0)),
            Self::Store(overlay) => number(overlay.get(&store_key(name))?.as_ref()),
        }
    }

    fn set(&mut self, name: &str, number: i64) -> Result<(), CallError> {
        match self {
            Self::Memory(numbers) => drop(numbers.insert(name.to_owned(), number)),
            Self::Store(overlay) => {
                overlay.put(store_key(name), number.to_string().into())?;
            }
        }
        Ok(())
    }

    fn remove(&mut self, name: &str) -> Result<(), CallError> {
        match self {
            Self::Memory(numbers) => drop(numbers.remove(name)),
            Self::Store(overlay) => overlay.delete(store_key(name))?,
        }
        Ok(())
    }

    fn clear(&mut self) -> Result<(), CallError> {
        match self {
            Self::Memory(numbers) => numbers.clear(),
            Self::Store(overlay) => overlay.delete_range(KeyRange::all())?,
        }
        Ok(())
    }
}

fn store_key(name: &str) -> Bytes {
    let from_hex = |hex: &str| {
        let byte = |at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
        (0..hex.len()).step_by(2).map(byte).collect::<Option<Bytes>>()
    };
    name.strip_prefix("0x").and_then(from_hex).unwrap_or_else(|| Bytes::copy_from_slice(name.as_bytes()))
}

fn number(text: Option<&Bytes>) -> Result<i64, CallError> {
    let Some(text) = text else { return Ok(0) };
    std::str::from_utf8(text).ok().and_then(|text| text.parse().ok()).ok_or_else(|| {
        CallError::Fault(HostFault::from_message("the store contains a value that the plugin never wrote"))
    })
}

/// The fuel and the side effects of a call in progress.
struct CallContext<'a> {
    heap: &'a mut Heap,
    limits: &'a GroupLimits,
    budget: u64,
    fuel: u64,
    events: Vec<Event>,
    timers: TimerChanges,
    logs: Vec<LogLine>,
}

impl<'a> CallContext<'a> {
    fn new(heap: &'a mut Heap, limits: &'a GroupLimits, budget: u64, input: &[u8]) -> Self {
        let fuel = BASE_CALL_FUEL + heap.layout % HEAP_FUEL_MAX;
        heap.touch(input);
        Self { heap, limits, budget, fuel, events: Vec::new(), timers: TimerChanges::new(), logs: Vec::new() }
    }

    fn consume_fuel(&mut self, fuel: u64) -> Result<(), CallError> {
        self.fuel = self.fuel.saturating_add(fuel);
        if self.fuel > self.budget { Err(trap(TrapKind::OutOfFuel, "all fuel consumed")) } else { Ok(()) }
    }

    fn allocate(&mut self, bytes: u64) -> Result<(), CallError> {
        self.heap.allocated_bytes = self.heap.allocated_bytes.saturating_add(bytes);
        if self.heap.allocated_bytes > self.limits.memory_bytes_max {
            return Err(trap(TrapKind::OutOfMemory, "the memory may not grow"));
        }
        Ok(())
    }

    fn finish(self, result: Result<Bytes, CallError>) -> Result<Call, HostFault> {
        let (fuel, logs) = (self.fuel, self.logs);
        Ok(match result {
            Ok(reply) => {
                let (events, timers) = (self.events, self.timers);
                Call { fuel, events, timers, logs, ..Call::from_outcome(Outcome::Reply(reply)) }
            }
            Err(CallError::Rejected(reason)) => Call {
                fuel,
                logs,
                timers: self.timers,
                ..Call::from_outcome(Outcome::Rejection(reason.into()))
            },
            Err(CallError::Trapped(trap)) => Call {
                fuel: self.budget,
                logs,
                timers: self.timers,
                ..Call::from_outcome(Outcome::Trapped(trap))
            },
            Err(CallError::Fault(fault)) => return Err(fault),
        })
    }
}

fn words(input: &Bytes) -> Vec<&str> {
    std::str::from_utf8(input).unwrap_or_default().split(' ').collect()
}

fn parse<T: std::str::FromStr>(word: &str) -> Result<T, CallError> {
    word.parse().map_err(|_| CallError::Rejected(format!("{word:?} is not a number")))
}

fn filler_bytes(count: &str) -> Result<Bytes, CallError> {
    Ok(vec![b'x'; parse(count)?].into())
}

fn run_command(
    context: &mut CallContext<'_>,
    numbers: &mut Numbers<'_>,
    position: Position,
    words: &[&str],
) -> Result<Bytes, CallError> {
    context.consume_fuel(0)?;
    match words {
        ["add", name, amount] => {
            let amount: i64 = parse(amount)?;
            let sum = numbers.get(name)?.checked_add(amount);
            let sum = sum.ok_or_else(|| CallError::Rejected("the sum does not fit".to_owned()))?;
            numbers.set(name, sum)?;
            Ok(sum.to_string().into())
        }
        ["remove", name] => numbers.remove(name).map(|()| Bytes::new()),
        ["remove-and-emit", name] => {
            context.events.push(Event { topic: "removed".into(), payload: Bytes::new() });
            numbers.remove(name).map(|()| Bytes::new())
        }
        ["clear"] => numbers.clear().map(|()| Bytes::new()),
        ["reject"] => {
            // The host rolls back a store machine's writes, but a memory machine must not change its state
            // before rejecting.
            if let Numbers::Store(_) = numbers {
                numbers.set("rejected", 1)?;
            }
            context.events.push(Event { topic: "rejected".into(), payload: Bytes::new() });
            Err(CallError::Rejected("as asked".into()))
        }
        ["trap"] => {
            numbers.clear()?;
            numbers.set("trapped", 1)?;
            Err(trap(TrapKind::Instruction, "unreachable executed"))
        }
        ["burn", fuel] => context.consume_fuel(parse(fuel)?).map(|()| Bytes::new()),
        ["take", bytes] => context.allocate(parse(bytes)?).map(|()| Bytes::new()),
        ["reply", bytes] => {
            numbers.set("replied", 1)?;
            filler_bytes(bytes)
        }
        ["emit", topic, bytes] => {
            numbers.set("emitted", 1)?;
            context.events.push(Event { topic: (*topic).into(), payload: filler_bytes(bytes)? });
            Ok(Bytes::new())
        }
        ["emit-times", name] => {
            let event = Event { topic: (*name).into(), payload: Bytes::new() };
            context.events.extend((0..numbers.get(name)?).map(|_| event.clone()));
            Ok(Bytes::new())
        }
        ["log", text] => {
            context.logs.push(LogLine { level: LogLevel::Info, message: (*text).to_owned() });
            Ok(Bytes::new())
        }
        ["get-at", name] => Ok(format!("{} at {}", numbers.get(name)?, position.index).into()),
        ["time"] => Ok(position.time_ms.to_string().into()),
        ["timer" | "timer-and-reject" | "cancel", ..] => timers::run_command(context, position, words),
        ["break-save"] => numbers.set("break-save", 1).map(|()| Bytes::new()),
        ["break-load"] => numbers.set("break-load", 1).map(|()| Bytes::new()),
        [name @ ("break-migrate" | "refuse-migrate" | "half-load")] => {
            numbers.set(name, 1).map(|()| Bytes::new())
        }
        ["mend"] => {
            numbers.remove("break-save")?;
            numbers.remove("break-load").map(|()| Bytes::new())
        }
        _ => Err(CallError::Rejected("no such command".into())),
    }
}

fn query(
    context: &mut CallContext<'_>,
    numbers: &BTreeMap<String, i64>,
    words: &[&str],
) -> Result<Bytes, CallError> {
    context.consume_fuel(0)?;
    match words {
        ["get", name] => Ok(numbers.get(*name).copied().unwrap_or(0).to_string().into()),
        ["sum"] => {
            Ok(numbers.values().fold(0_i64, |sum, number| sum.wrapping_add(*number)).to_string().into())
        }
        ["burn", fuel] => context.consume_fuel(parse(fuel)?).map(|()| Bytes::new()),
        ["take", bytes] => context.allocate(parse(bytes)?).map(|()| Bytes::new()),
        ["trap"] => Err(trap(TrapKind::Instruction, "unreachable executed")),
        _ => Err(CallError::Rejected("no such query".into())),
    }
}

impl NativeInstance {
    /// Fails if the instance has trapped, because a real engine never reenters such an instance.
    fn ensure_not_trapped(&self) -> Result<(), HostFault> {
        if self.has_trapped {
            return Err(HostFault::from_message("an instance was called after it trapped"));
        }
        Ok(())
    }

    /// Replaces `$caller` in the input. The caller also affects fuel, so a replay that loses it diverges.
    fn substitute_caller(&mut self, input: &Bytes) -> Bytes {
        let Some(caller) = self.caller.take() else { return input.clone() };
        self.heap.touch(caller.name().as_bytes());
        str::from_utf8(input)
            .map_or_else(|_| input.clone(), |text| text.replace("$caller", caller.name()).into())
    }

    /// Logs a message during a save, load or migration, for `take_logs` to return.
    fn log(&mut self, message: &str) {
        self.logs = vec![LogLine { level: LogLevel::Info, message: message.to_owned() }];
    }

    fn all_numbers(&self, store: &dyn StoreView) -> Result<BTreeMap<String, i64>, HostFault> {
        if self.kind == MachineKind::Memory {
            return Ok(self.numbers.clone());
        }
        let pairs = store.scan(&quorate_replica::ports::ScanRange::everything())?;
        let pairs = pairs.into_iter().map(|(key, value)| {
            let value = number(Some(&value))
                .map_err(|_| HostFault::from_message("a stored value is not a number"))?;
            Ok((String::from_utf8_lossy(&key).into_owned(), value))
        });
        pairs.collect()
    }
}

impl Instance for NativeInstance {
    fn memory_bytes(&self) -> u64 {
        NativePlugin::memory_bytes(self.numbers.len())
    }

    fn set_limits(&mut self, limits: &GroupLimits) {
        self.limits = limits.clone();
    }

    fn set_caller(&mut self, caller: Option<&Caller>) {
        self.caller = caller.cloned();
    }

    fn apply(
        &mut self,
        position: Position,
        command_bytes: &Bytes,
        mut store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.ensure_not_trapped()?;
        let command_bytes = &self.substitute_caller(command_bytes);
        let mut context =
            CallContext::new(&mut self.heap, &self.limits, self.limits.fuel_per_command, command_bytes);
        let mut numbers = match self.kind {
            MachineKind::Memory => Numbers::Memory(&mut self.numbers),
            MachineKind::Store => Numbers::Store(&mut store),
        };
        let result = run_command(&mut context, &mut numbers, position, &words(command_bytes));
        let call = context.finish(result)?;
        self.has_trapped = matches!(call.outcome, Outcome::Trapped(_));
        Ok((call, store))
    }

    fn fired(
        &mut self,
        position: Position,
        id: u64,
        mut store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.ensure_not_trapped()?;
        let budget = self.limits.fuel_per_command;
        let mut context = CallContext::new(&mut self.heap, &self.limits, budget, &id.to_le_bytes());
        let mut numbers = match self.kind {
            MachineKind::Memory => Numbers::Memory(&mut self.numbers),
            MachineKind::Store => Numbers::Store(&mut store),
        };
        let result = timers::fired(&mut context, &mut numbers, position, id);
        let call = context.finish(result)?;
        self.has_trapped = matches!(call.outcome, Outcome::Trapped(_));
        Ok((call, store))
    }

    fn query(
        &mut self,
        _position: Position,
        request: &Bytes,
        store: Arc<dyn StoreView>,
    ) -> Result<Call, HostFault> {
        self.ensure_not_trapped()?;
        let numbers = self.all_numbers(store.as_ref())?;
        let request = &self.substitute_caller(request);
        let mut context = CallContext::new(&mut self.heap, &self.limits, self.limits.fuel_per_query, request);
        let result = query(&mut context, &numbers, &words(request));
        let call = context.finish(result)?;
        self.has_trapped = matches!(call.outcome, Outcome::Trapped(_));
        Ok(call)
    }

    fn save(
        &mut self,
        _position: Position,
        mut sink: Box<dyn Write + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        self.ensure_not_trapped()?;
        self.heap.touch(b"save");
        self.log("saving");
        for (name, number) in &self.numbers {
            writeln!(sink, "{name} {number}")?;
        }
        if self.numbers.contains_key("break-save") {
            self.has_trapped = true;
            let trap = Trap { kind: TrapKind::Instruction, message: "broken as asked".into() };
            return Ok(Err(CallFailure::Trapped(trap)));
        }
        Ok(Ok(()))
    }

    fn load(
        &mut self,
        _position: Position,
        mut source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        self.ensure_not_trapped()?;
        let mut text = String::new();
        source.read_to_string(&mut text)?;
        self.heap.touch(text.as_bytes());
        self.log("loading");
        for line in text.lines() {
            let Some((name, Ok(number))) = line.split_once(' ').map(|(name, number)| (name, number.parse()))
            else {
                return Ok(Err(CallFailure::Refused("not a line that was saved".into())));
            };
            self.numbers.insert(name.to_owned(), number);
        }
        if self.numbers.contains_key("half-load") {
            let _ = source.read(&mut [])?;
        }
        if self.numbers.contains_key("break-load") {
            return Ok(Err(CallFailure::Refused("broken as asked".into())));
        }
        Ok(Ok(()))
    }

    fn migrate_store(
        &mut self,
        _position: Position,
        from: u32,
        mut store: Overlay,
    ) -> Result<(Result<(), CallFailure>, Overlay), HostFault> {
        self.ensure_not_trapped()?;
        self.log("migrating");
        let mut numbers = BTreeMap::new();
        let pairs = store
            .scan(&quorate_replica::ports::ScanRange::everything())
            .map_err(|error| HostFault::from_message(format!("the store cannot be scanned: {error}")))?;
        for (key, value) in pairs {
            let value = number(Some(&value))
                .map_err(|_| HostFault::from_message("a stored value is not a number"))?;
            numbers.insert(String::from_utf8_lossy(&key).into_owned(), value);
        }
        let migrated = migrate(&mut numbers, from);
        for (name, number) in &numbers {
            let put = store.put(Bytes::copy_from_slice(name.as_bytes()), number.to_string().into());
            if let Err(error) = put {
                let trap = Trap { kind: TrapKind::LimitExceeded, message: error.to_string() };
                return Ok((Err(CallFailure::Trapped(trap)), store));
            }
        }
        Ok((migrated, store))
    }

    fn migrate_memory(
        &mut self,
        position: Position,
        from: u32,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let loaded = self.load(position, source)?;
        self.log("migrating");
        Ok(loaded.and_then(|()| migrate(&mut self.numbers, from)))
    }

    fn lifecycle(
        &mut self,
        _position: Position,
        event: &LifecycleEvent,
        store: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        self.ensure_not_trapped()?;
        let numbers = self.all_numbers(store.as_ref())?;
        self.heap.touch(b"lifecycle");
        let mut callback = Callback::default();
        let message = format!("{event:?} with {} numbers", numbers.len());
        callback.logs.push(LogLine { level: LogLevel::Info, message });
        if let LifecycleEvent::LeaderStart { term } = event {
            callback.proposals.push(format!("add leaders {term}").into());
        }
        if numbers.contains_key("break-lifecycle") {
            self.has_trapped = true;
            callback.failure = Some(Trap { kind: TrapKind::Instruction, message: "broken as asked".into() });
        }
        Ok(callback)
    }

    fn take_logs(&mut self) -> Vec<LogLine> {
        std::mem::take(&mut self.logs)
    }
}

impl Default for NativePlugin {
    fn default() -> Self {
        Self::new(MachineKind::Store)
    }
}

/// Multiplies all numbers by ten, even if the migration then fails.
fn migrate(numbers: &mut BTreeMap<String, i64>, from: u32) -> Result<(), CallFailure> {
    for number in numbers.values_mut() {
        *number = number.saturating_mul(10);
    }
    numbers.insert("migrated-from".to_owned(), from.into());
    if numbers.contains_key("break-migrate") {
        let trap = Trap { kind: TrapKind::Instruction, message: "broken as asked".into() };
        return Err(CallFailure::Trapped(trap));
    }
    if numbers.contains_key("refuse-migrate") {
        return Err(CallFailure::Refused("refused as asked".into()));
    }
    Ok(())
}
