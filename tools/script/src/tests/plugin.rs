//! A native plugin that adds messages to [`CounterPlugin`].
//!
//! | Command | Effect |
//! | --- | --- |
//! | `send TO KEY TAG COMMAND…` | Sends from the routing key. The tag `-` is empty. `$bounds` is the range's bounds. |
//! | `loop` | Sends itself to its own group. |
//! | `fill` | Sends a message of the maximum size. |
//! | `who` | Replies with the group, the caller and the log time. |
//! | `trap` | Traps. |
//!
//! `answered` logs its arguments, and increments the counter that the tag names. It rejects the tag `fail`.

use bytes::Bytes;
use quorate_replica::ports::{
    Call, CallFailure, Callback, GroupInfo, GroupLimits, HostFault, Instance, LifecycleEvent, LogLevel,
    LogLine, MESSAGE_BYTES_MAX, Outcome, Plugin, SentMessage, StoreView, Trap, TrapKind,
};
use quorate_replica::{MessageAnswer, Overlay};
use quorate_replica_testing::CounterPlugin;
use quorate_types::{Caller, ExecutionVersion, MachineKind, Position, RangeState, Route};
use std::io::{Read, Write};
use std::{mem, sync::Arc};

type Applied = Result<(Call, Overlay), HostFault>;
type Completed = Result<Result<(), CallFailure>, HostFault>;

pub(super) struct SendingPlugin(pub(super) MachineKind);

impl Plugin for SendingPlugin {
    fn kind(&self) -> MachineKind {
        self.0
    }

    fn execution(&self) -> ExecutionVersion {
        ExecutionVersion::V2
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

    fn imports_user(&self) -> bool {
        true
    }

    fn imports_caller(&self) -> bool {
        true
    }

    fn reshards(&self) -> bool {
        true
    }

    fn start(&self, group: &GroupInfo, limits: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        let counters = CounterPlugin::new(self.0).start(group, limits)?;
        Ok(Box::new(Sender {
            counters,
            group: group.clone(),
            key: Bytes::new(),
            caller: None,
            range: Arc::default(),
        }))
    }
}

struct Sender {
    counters: Box<dyn Instance>,
    group: GroupInfo,
    key: Bytes,
    caller: Option<Caller>,
    range: Arc<RangeState>,
}

impl Instance for Sender {
    fn set_caller(&mut self, caller: Option<&Caller>) {
        self.caller = caller.cloned();
    }

    fn set_route(&mut self, route: &Route) {
        self.key = route.key.clone();
    }

    fn set_range(&mut self, range: &Arc<RangeState>) {
        self.range = range.clone();
        self.counters.set_range(range);
    }

    fn apply(&mut self, at: Position, command: &Bytes, store: Overlay) -> Applied {
        let (origin, caller) = (mem::take(&mut self.key), self.caller.take());
        let send = |to: &str, key: &str, tag: &str, command: &str| {
            let [key, tag, command] =
                [key, tag.trim_matches('-'), command].map(|text| text.to_owned().into());
            let sent = SentMessage { origin: origin.clone(), destination: to.into(), key, command, tag };
            Call { messages: vec![sent], ..Call::from_outcome(Outcome::Reply(Bytes::new())) }
        };
        let text = String::from_utf8_lossy(command).replace("$bounds", &self.range.bounds.to_string());
        let call = match text.splitn(5, ' ').collect::<Vec<_>>()[..] {
            ["send", to, key, tag, command] => send(to, key, tag, command),
            ["loop"] => send(self.group.name.name(), "", "-", "loop"),
            ["fill"] => send("other", "", "tag", &"x".repeat(MESSAGE_BYTES_MAX)),
            ["who"] => {
                let (GroupInfo { id, name }, caller) =
                    (&self.group, caller.as_ref().map_or("-", Caller::name));
                Call::from_outcome(Outcome::Reply(format!("{name} {id} {caller} {}", at.time_ms).into()))
            }
            ["trap"] => Call::from_outcome(Outcome::Trapped(Trap {
                kind: TrapKind::Instruction,
                message: "as asked".into(),
            })),
            _ => {
                self.counters.set_route(&Route::to(origin));
                return self.counters.apply(at, command, store);
            }
        };
        Ok((call, store))
    }

    fn answered(&mut self, at: Position, answer: &MessageAnswer, store: Overlay) -> Applied {
        self.counters.set_route(&Route::to(answer.tag.clone()));
        let command = if answer.tag == "fail" { "reject" } else { "add" };
        let (call, store) = self.counters.apply(at, &command.into(), store)?;
        let message = format!("{}({})", answer.kind().name(), answer.payload.escape_ascii());
        Ok((Call { logs: vec![LogLine { level: LogLevel::Info, message }], ..call }, store))
    }

    fn fired(&mut self, at: Position, id: u64, store: Overlay) -> Applied {
        self.counters.fired(at, id, store)
    }

    fn release(
        &mut self,
        at: Position,
        floor: &[u8],
        bytes: u32,
        sink: Box<dyn Write + Send>,
        store: Overlay,
    ) -> Applied {
        self.counters.release(at, floor, bytes, sink, store)
    }

    fn adopt(&mut self, at: Position, source: Box<dyn Read + Send>, store: Overlay) -> Applied {
        self.counters.adopt(at, source, store)
    }

    fn query(&mut self, at: Position, request: &Bytes, store: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        self.counters.set_route(&Route::to(mem::take(&mut self.key)));
        self.counters.query(at, request, store)
    }

    fn save(&mut self, at: Position, sink: Box<dyn Write + Send>) -> Completed {
        self.counters.save(at, sink)
    }

    fn load(&mut self, at: Position, source: Box<dyn Read + Send>) -> Completed {
        self.counters.load(at, source)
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
