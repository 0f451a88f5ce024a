//! A plugin that can be split and merged: one counter for each routing key, on either kind of machine.
//!
//! | Request | Effect |
//! | --- | --- |
//! | `add …` | Increments the counter. The new count is the reply, and an event with the key as its topic. |
//! | `arm MS …` | Like `add`, and replaces the key's deadline. A deadline increments the counter once more. |
//! | `pad BYTES` | Like `add`, and sets the size of the key's state. |
//! | `transfer …`, `credit …` | Send and receive messages. See the `bank` module. |
//! | A command for a key `blob…` | Stores data. See the `blobs` module. |
//! | Any other command | Is rejected. |
//! | A query | Returns the count, or without a key the bounds that the plugin sees. |
//! | The query `personal …` | Returns `COUNT for NAME`, with the caller's name. |
//! | The query `personal costly …` | Like `personal`, and reports a lot of fuel. |
//!
//! A request without a route can name its key by ending with `@KEY`.

mod bank;
mod blobs;

use bytes::{Buf, BufMut, Bytes};
use quorate_replica::{
    MessageAnswer, Overlay,
    ports::{
        Call, CallFailure, Callback, EmptyView, Event, GroupInfo, GroupLimits, HostFault, Instance, KeyRange,
        LifecycleEvent, Outcome, Plugin, ScanRange, StoreView,
    },
};
use quorate_types::{Caller, ExecutionVersion, MachineKind, Position, RangeState, Route};
use std::{
    io::{Read, Write},
    sync::Arc,
};

/// The only timer, which is set to the earliest deadline.
const TIMER: u64 = 0;
/// Enough for two queries to exhaust an end user's budget.
const COSTLY_QUERY_FUEL: u64 = 800_000_000;

/// A way in which [`CounterPlugin`] violates the resharding contract, always after it has changed its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// The plugin does not export `resharding`.
    NoExport,
    /// `release` returns an error.
    ReleaseFails,
    /// `release` returns this split point instead of the real one.
    Border(&'static str),
    /// `adopt` returns an error at every index that is a multiple of this.
    AdoptFails(u64),
    /// `adopt` ignores the slice without reading it.
    AdoptIgnores,
}

/// A native plugin with one counter per routing key, which supports resharding.
#[derive(Clone, Copy, Debug)]
pub struct CounterPlugin {
    /// Whether the counters are in memory or in the store.
    pub kind: MachineKind,
    /// The execution version that the plugin reports.
    pub execution: ExecutionVersion,
    /// The state version that the plugin reports. All versions have the same format.
    pub state_version: u32,
    /// The injected bug, or `None` for a correct plugin.
    pub flaw: Option<Flaw>,
}

impl CounterPlugin {
    /// Creates a plugin without a flaw.
    #[must_use]
    pub fn new(kind: MachineKind) -> Self {
        Self { kind, execution: ExecutionVersion::V2, state_version: 0, flaw: None }
    }
}

impl Plugin for CounterPlugin {
    fn imports_user(&self) -> bool {
        true
    }

    fn kind(&self) -> MachineKind {
        self.kind
    }

    fn execution(&self) -> ExecutionVersion {
        self.execution
    }

    fn has_lifecycle(&self) -> bool {
        false
    }

    fn has_timers(&self) -> bool {
        true
    }

    fn has_answers(&self) -> bool {
        true
    }

    fn state_version(&self) -> u32 {
        self.state_version
    }

    fn migrates(&self) -> bool {
        true
    }

    fn reshards(&self) -> bool {
        self.flaw != Some(Flaw::NoExport)
    }

    fn start(&self, _: &GroupInfo, _: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        let memory = (self.kind == MachineKind::Memory)
            .then(|| Overlay::for_migration(Arc::new(EmptyView), &GroupLimits::default()));
        Ok(Box::new(Counters { flaw: self.flaw, memory, range: Arc::default(), route: None, caller: None }))
    }
}

#[derive(Clone, Copy, Default)]
struct Counter {
    count: u64,
    /// The deadline in log time, or 0 if there is none.
    deadline_ms: u64,
    padding_bytes: usize,
}

impl Counter {
    fn decode(mut value: Bytes) -> Self {
        Self { count: value.get_u64(), deadline_ms: value.get_u64(), padding_bytes: value.len() }
    }

    fn read(state: &Overlay, key_position: &Bytes) -> Self {
        state.get(key_position).expect("the store is readable").map_or_default(Self::decode)
    }

    fn write(self, state: &mut Overlay, key_position: Bytes) {
        let value =
            [&self.count.to_be_bytes()[..], &self.deadline_ms.to_be_bytes(), &vec![0; self.padding_bytes]]
                .concat();
        state.put(key_position, value.into()).expect("the value is within the limits");
    }

    /// Stores the incremented counter, and returns the event to emit.
    fn increment(self, state: &mut Overlay, range: &RangeState, key_position: Bytes) -> Event {
        let count = self.count + 1;
        let topic = String::from_utf8_lossy(range.partitioning.key_at(&key_position)).into();
        Self { count, ..self }.write(state, key_position);
        Event { topic, payload: count.to_string().into() }
    }
}

struct Counters {
    flaw: Option<Flaw>,
    /// The state of a memory machine, in the form of a store.
    memory: Option<Overlay>,
    range: Arc<RangeState>,
    route: Option<Route>,
    caller: Option<Caller>,
}

/// Returns all pairs in descending order of position.
fn pairs(state: &Overlay) -> Vec<(Bytes, Bytes)> {
    let (mut pairs, mut scan) = (Vec::new(), ScanRange { reverse: true, ..ScanRange::everything() });
    loop {
        let page = state.scan(&scan).expect("the store is readable");
        let Some((lowest, _)) = page.last() else { return pairs };
        scan.keys.end = Some(lowest.clone());
        pairs.extend(page);
    }
}

fn encode_pair(data: &mut Vec<u8>, (key_position, value): &(Bytes, Bytes)) {
    for part in [key_position, value] {
        data.put_u64(part.len() as u64);
        data.put_slice(part);
    }
}

fn read_pairs(state: &mut Overlay, source: &mut dyn Read) -> Result<(), HostFault> {
    let mut data = Vec::new();
    source.read_to_end(&mut data)?;
    let mut data = Bytes::from(data);
    while !data.is_empty() {
        let [key_position, value] = [(); 2].map(|()| {
            let length = usize::try_from(data.get_u64()).expect("a length");
            data.split_to(length)
        });
        state.put(key_position, value).expect("the value is within the limits");
    }
    Ok(())
}

fn reply(bytes: Bytes, events: Vec<Event>) -> Call {
    Call { events, ..Call::from_outcome(Outcome::Reply(bytes)) }
}

fn rejection() -> Call {
    Call::from_outcome(Outcome::Rejection("not today".into()))
}

impl Counters {
    /// Runs a state-changing call, and updates the timer. The fuel depends on the range's bounds, so that a
    /// replica diverges if it passes different bounds to the plugin when it replays the call.
    fn run_mutation(
        &mut self,
        mut store: Overlay,
        call: impl FnOnce(&mut Overlay, &RangeState) -> Result<Call, HostFault>,
    ) -> Result<(Call, Overlay), HostFault> {
        let state = self.memory.as_mut().unwrap_or(&mut store);
        let call = call(state, &self.range)?;
        let deadlines = pairs(state).into_iter().map(|(_, value)| Counter::decode(value).deadline_ms);
        let timers = [(TIMER, deadlines.filter(|deadline_ms| *deadline_ms > 0).min())].into();
        let fuel = self.range.bounds.to_string().bytes().map(u64::from).sum();
        Ok((Call { fuel, timers, ..call }, store))
    }

    fn take_position(&mut self, request: &Bytes) -> Option<Bytes> {
        let key_in_request = || Some(request.slice(request.iter().position(|byte| *byte == b'@')? + 1..));
        let key = self.route.take().map(|route| route.key).or_else(key_in_request)?;
        Some(self.range.partitioning.position(&key))
    }
}

impl Instance for Counters {
    fn set_caller(&mut self, caller: Option<&Caller>) {
        self.caller = caller.cloned();
    }

    fn set_route(&mut self, route: &Route) {
        self.route = Some(route.clone());
    }

    fn set_range(&mut self, range: &Arc<RangeState>) {
        self.range = range.clone();
    }

    fn apply(
        &mut self,
        position: Position,
        command: &Bytes,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let (key_position, command) =
            (self.take_position(command).unwrap_or_default(), String::from_utf8_lossy(command));
        self.run_mutation(store, |state, range| {
            if blobs::is_blob(range, &key_position) {
                return Ok(blobs::apply(state, range, position.time_ms, key_position, &command)
                    .unwrap_or_else(rejection));
            }
            if let Some(call) = bank::apply(state, range, position, &key_position, &command) {
                return Ok(call);
            }
            let mut counter = Counter::read(state, &key_position);
            let mut words = command.split(' ');
            match (words.next(), words.next().and_then(|number| number.parse::<usize>().ok())) {
                (Some("add"), _) => {}
                (Some("arm"), Some(delay_ms)) => counter.deadline_ms = position.time_ms + delay_ms as u64,
                (Some("pad"), Some(bytes)) => counter.padding_bytes = bytes,
                _ => return Ok(rejection()),
            }
            let event = counter.increment(state, range, key_position);
            Ok(reply(event.payload.clone(), vec![event]))
        })
    }

    fn fired(&mut self, position: Position, _: u64, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        self.run_mutation(store, |state, range| {
            let counters =
                pairs(state).into_iter().map(|(key_position, value)| (key_position, Counter::decode(value)));
            let due = counters.filter(|(_, counter)| (1..=position.time_ms).contains(&counter.deadline_ms));
            let events = due.filter_map(|(key_position, counter)| {
                if blobs::is_blob(range, &key_position) {
                    blobs::fired(state, position.time_ms, key_position, counter);
                    return None;
                }
                Some(Counter { deadline_ms: 0, ..counter }.increment(state, range, key_position))
            });
            Ok(reply(Bytes::new(), events.collect()))
        })
    }

    fn answered(
        &mut self,
        position: Position,
        answer: &MessageAnswer,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.run_mutation(store, |state, range| Ok(bank::answered(state, range, position.index, answer)))
    }

    fn release(
        &mut self,
        _: Position,
        floor: &[u8],
        bytes: u32,
        mut sink: Box<dyn Write + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let flaw = self.flaw;
        self.run_mutation(store, |state, range| {
            let (mut data, mut border) = (Vec::new(), Bytes::copy_from_slice(floor));
            for pair in
                pairs(state).into_iter().take_while(|(key_position, _)| key_position.as_ref() >= floor)
            {
                encode_pair(&mut data, &pair);
                if data.len() >= bytes as usize {
                    border = pair.0;
                    break;
                }
            }
            sink.write_all(&data)?;
            let released = KeyRange { start: border.clone(), end: range.bounds.end.clone() };
            state.delete_range(released).expect("the bounds are within the limits");
            Ok(match flaw {
                Some(Flaw::ReleaseFails) => rejection(),
                Some(Flaw::Border(border)) => reply(border.into(), Vec::new()),
                _ => reply(border, Vec::new()),
            })
        })
    }

    fn adopt(
        &mut self,
        position: Position,
        mut source: Box<dyn Read + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let flaw = self.flaw;
        self.run_mutation(store, |state, _| {
            if flaw != Some(Flaw::AdoptIgnores) {
                read_pairs(state, &mut source)?;
            }
            Ok(match flaw {
                Some(Flaw::AdoptFails(period)) if position.index.is_multiple_of(period) => rejection(),
                _ => reply(Bytes::new(), Vec::new()),
            })
        })
    }

    fn query(&mut self, _: Position, request: &Bytes, store: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        let Some(key_position) = self.take_position(request) else {
            return Ok(reply(self.range.bounds.to_string().into(), Vec::new()));
        };
        let value = match &self.memory {
            Some(memory) => memory.get(&key_position).expect("memory is readable"),
            None => store.get(&key_position)?,
        };
        let count = value.map_or_default(Counter::decode).count;
        let caller = self.caller.take().filter(|_| request.starts_with(b"personal"));
        let text =
            caller.map_or_else(|| count.to_string(), |caller| format!("{count} for {}", caller.name()));
        let fuel = if request.starts_with(b"personal costly") { COSTLY_QUERY_FUEL } else { 0 };
        Ok(Call { fuel, ..reply(text.into(), Vec::new()) })
    }

    fn save(
        &mut self,
        _: Position,
        mut sink: Box<dyn Write + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let mut data = Vec::new();
        self.memory.iter().flat_map(pairs).for_each(|pair| encode_pair(&mut data, &pair));
        Ok(Ok(sink.write_all(&data)?))
    }

    fn load(
        &mut self,
        _: Position,
        mut source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        read_pairs(self.memory.as_mut().expect("a memory machine"), &mut source).map(Ok)
    }

    fn migrate_store(
        &mut self,
        _: Position,
        _: u32,
        store: Overlay,
    ) -> Result<(Result<(), CallFailure>, Overlay), HostFault> {
        Ok((Ok(()), store))
    }

    fn migrate_memory(
        &mut self,
        position: Position,
        _: u32,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        self.load(position, source)
    }

    fn lifecycle(
        &mut self,
        _: Position,
        _: &LifecycleEvent,
        _: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        Ok(Callback::default())
    }
}
