//! A plugin wrapper that runs a hook before each call into the plugin's instances.

use crate::{
    MessageAnswer, Overlay,
    ports::{
        Call, CallFailure, Callback, GroupInfo, GroupLimits, HostFault, Instance, LifecycleEvent, LogLine,
        Plugin, StoreView, Trap,
    },
};
use bytes::Bytes;
use quorate_types::{Caller, ExecutionVersion, MachineKind, Position, RangeState, Route};
use std::{
    io::{Read, Write},
    sync::Arc,
};

/// The kind of call into an instance.
#[derive(Clone, Copy, Debug)]
pub enum CallKind {
    Command,
    Timer,
    Query,
    Save,
    Load,
    Migrate,
    Reshard,
    Lifecycle,
}

/// A hook that runs before every call into a plugin's instances.
pub trait Interceptor: Clone + Send + Sync + 'static {
    /// Runs before a call at the position `at`, and returns the position that the instance will see instead.
    fn before(
        &self,
        kind: CallKind,
        at: Position,
        instance: &mut dyn Instance,
    ) -> Result<Position, HostFault>;
}

/// A plugin whose calls pass through an interceptor.
pub struct InterceptedPlugin<I> {
    pub plugin: Arc<dyn Plugin>,
    pub interceptor: I,
}

impl<I: Interceptor> Plugin for InterceptedPlugin<I> {
    fn kind(&self) -> MachineKind {
        self.plugin.kind()
    }

    fn execution(&self) -> ExecutionVersion {
        self.plugin.execution()
    }

    fn has_lifecycle(&self) -> bool {
        self.plugin.has_lifecycle()
    }

    fn has_timers(&self) -> bool {
        self.plugin.has_timers()
    }

    fn has_answers(&self) -> bool {
        self.plugin.has_answers()
    }

    fn requests_upgrade_timer(&self) -> bool {
        self.plugin.requests_upgrade_timer()
    }

    fn imports_user(&self) -> bool {
        self.plugin.imports_user()
    }

    fn imports_caller(&self) -> bool {
        self.plugin.imports_caller()
    }

    fn method(&self, request: &[u8]) -> Option<String> {
        self.plugin.method(request)
    }

    fn state_version(&self) -> u32 {
        self.plugin.state_version()
    }

    fn migrates(&self) -> bool {
        self.plugin.migrates()
    }

    fn reshards(&self) -> bool {
        self.plugin.reshards()
    }

    fn has_capacity(&self) -> bool {
        self.plugin.has_capacity()
    }

    fn start(&self, group: &GroupInfo, limits: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        let instance = self.plugin.start(group, limits)?;
        Ok(Box::new(InterceptedInstance { instance, interceptor: self.interceptor.clone() }))
    }
}

struct InterceptedInstance<I> {
    instance: Box<dyn Instance>,
    interceptor: I,
}

impl<I: Interceptor> InterceptedInstance<I> {
    fn before(&mut self, kind: CallKind, at: Position) -> Result<Position, HostFault> {
        self.interceptor.before(kind, at, self.instance.as_mut())
    }
}

impl<I: Interceptor> Instance for InterceptedInstance<I> {
    fn start_trap(&self) -> Option<&Trap> {
        self.instance.start_trap()
    }

    fn memory_bytes(&self) -> u64 {
        self.instance.memory_bytes()
    }

    fn set_limits(&mut self, limits: &GroupLimits) {
        self.instance.set_limits(limits);
    }

    fn set_caller(&mut self, caller: Option<&Caller>) {
        self.instance.set_caller(caller);
    }

    fn apply(
        &mut self,
        position: Position,
        command: &Bytes,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let position = self.before(CallKind::Command, position)?;
        self.instance.apply(position, command, store)
    }

    fn fired(&mut self, position: Position, id: u64, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        let position = self.before(CallKind::Timer, position)?;
        self.instance.fired(position, id, store)
    }

    fn answered(
        &mut self,
        position: Position,
        answer: &MessageAnswer,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let position = self.before(CallKind::Command, position)?;
        self.instance.answered(position, answer, store)
    }

    fn set_route(&mut self, route: &Route) {
        self.instance.set_route(route);
    }

    fn set_range(&mut self, range: &Arc<RangeState>) {
        self.instance.set_range(range);
    }

    fn release(
        &mut self,
        position: Position,
        floor: &[u8],
        bytes: u32,
        sink: Box<dyn Write + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let position = self.before(CallKind::Reshard, position)?;
        self.instance.release(position, floor, bytes, sink, store)
    }

    fn adopt(
        &mut self,
        position: Position,
        source: Box<dyn Read + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let position = self.before(CallKind::Reshard, position)?;
        self.instance.adopt(position, source, store)
    }

    fn query(&mut self, at: Position, request: &Bytes, store: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        let at = self.before(CallKind::Query, at)?;
        self.instance.query(at, request, store)
    }

    fn save(
        &mut self,
        at: Position,
        sink: Box<dyn Write + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let at = self.before(CallKind::Save, at)?;
        self.instance.save(at, sink)
    }

    fn load(
        &mut self,
        at: Position,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let at = self.before(CallKind::Load, at)?;
        self.instance.load(at, source)
    }

    fn migrate_store(
        &mut self,
        at: Position,
        from: u32,
        store: Overlay,
    ) -> Result<(Result<(), CallFailure>, Overlay), HostFault> {
        let at = self.before(CallKind::Migrate, at)?;
        self.instance.migrate_store(at, from, store)
    }

    fn migrate_memory(
        &mut self,
        at: Position,
        from: u32,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let at = self.before(CallKind::Migrate, at)?;
        self.instance.migrate_memory(at, from, source)
    }

    fn lifecycle(
        &mut self,
        at: Position,
        event: &LifecycleEvent,
        store: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        let at = self.before(CallKind::Lifecycle, at)?;
        self.instance.lifecycle(at, event, store)
    }

    fn take_logs(&mut self) -> Vec<LogLine> {
        self.instance.take_logs()
    }

    fn take_trap(&mut self) -> Option<(&'static str, Trap)> {
        self.instance.take_trap()
    }
}
