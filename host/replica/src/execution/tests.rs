//! Tests of the runtime invariant checks in entry execution.

use super::{ApplyInstance, Task, apply_instance::LogCalls};
use crate::{
    Overlay, ReplicaStart,
    in_memory::MemoryDisk,
    ports::{Call, GroupLimits, HostFault, Outcome, PendingTimers, Trap, TrapKind},
    testing::NativePlugin,
};
use bytes::Bytes;
use quorate_types::{Caller, MachineKind, PluginDigest, Position};
use std::sync::Arc;

fn start() -> ReplicaStart {
    let plugin = Arc::new(NativePlugin::new(MachineKind::Memory));
    MemoryDisk::default().start(plugin, PluginDigest::of(b"native"), GroupLimits::default())
}

fn at(index: u64, ordinal: u32) -> Position {
    Position { index, ordinal, time_ms: 5 }
}

#[test]
fn apply_instance_refuses_repeated_or_earlier_log_position() {
    let mut instance = ApplyInstance::start(&start(), None).expect("the instance starts");
    let mut apply = |position| {
        let called = instance.apply(position, &Bytes::from_static(b"add a 1"), None, Overlay::empty());
        called.map(|(call, _)| call.outcome).map_err(|fault| fault.to_string())
    };
    for (next_position, sum) in [(at(2, 0), "1"), (at(2, 1), "2"), (at(4, 0), "3")] {
        assert_eq!(apply(next_position), Ok(Outcome::Reply(sum.into())));
    }
    for next_position in [at(4, 0), at(3, 7)] {
        let fault = apply(next_position).expect_err("the position is not after the last applied position");
        assert!(fault.contains("instance that is at"), "{fault}");
    }
    assert_eq!(apply(at(4, 1)), Ok(Outcome::Reply("4".into())));
}

/// An instance whose every call is interrupted by the watchdog.
struct EndlessInstance;

impl LogCalls for EndlessInstance {
    fn set_route(&mut self, _: &quorate_types::Route) {}

    fn set_range(&mut self, _: &Arc<quorate_types::RangeState>) {}

    fn answered(
        &mut self,
        at: Position,
        _: &crate::MessageAnswer,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.fired(at, 0, store)
    }

    fn set_limits(&mut self, _: &GroupLimits) {}

    fn release(
        &mut self,
        at: Position,
        _: &[u8],
        _: u32,
        _: Box<dyn std::io::Write + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.fired(at, 0, store)
    }

    fn adopt(
        &mut self,
        at: Position,
        _: Box<dyn std::io::Read + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.fired(at, 0, store)
    }

    fn apply(
        &mut self,
        _: Position,
        _: &Bytes,
        _: Option<&Caller>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let trap = Trap { kind: TrapKind::Watchdog, message: "ten seconds".into() };
        Ok((Call::from_outcome(Outcome::Trapped(trap)), store))
    }

    fn fired(&mut self, at: Position, _: u64, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        self.apply(at, &Bytes::new(), None, store)
    }
}

#[test]
fn watchdog_interrupt_is_host_fault_rather_than_command_outcome() {
    for task in [Task::Command(&Bytes::new(), None, &crate::Routing::Unrouted), Task::Timer(1)] {
        let timers = PendingTimers::default();
        let performed = task.perform(&start(), &mut EndlessInstance, at(2, 0), Overlay::empty(), &timers);
        let fault = performed.expect_err("a watchdog interrupt is a host fault");
        assert!(fault.to_string().contains("ten seconds"), "{fault}");
    }
}
