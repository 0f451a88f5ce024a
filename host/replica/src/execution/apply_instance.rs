//! The instance that applies the log of a replica.

use crate::{
    Overlay, ReplicaFault, ReplicaStart,
    ports::{Call, CallFailure, GroupLimits, HostFault, Instance, LogSink},
};
use bytes::Bytes;
use quorate_types::{Caller, Position, RangeState, Route};
use std::{
    io::{Read, Write},
    sync::Arc,
};

/// The calls by which entries of the log reach an instance.
pub(crate) trait LogCalls {
    /// As [`Instance::apply`].
    fn apply(
        &mut self,
        position: Position,
        command: &Bytes,
        caller: Option<&Caller>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault>;

    /// As [`Instance::fired`].
    fn fired(&mut self, position: Position, id: u64, store: Overlay) -> Result<(Call, Overlay), HostFault>;

    /// As [`Instance::set_route`].
    fn set_route(&mut self, route: &Route);

    /// As [`Instance::set_range`].
    fn set_range(&mut self, range: &Arc<RangeState>);

    /// As [`Instance::release`].
    fn release(
        &mut self,
        position: Position,
        floor: &[u8],
        bytes: u32,
        sink: Box<dyn Write + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault>;

    /// As [`Instance::adopt`].
    fn adopt(
        &mut self,
        position: Position,
        source: Box<dyn Read + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault>;
}

/// The instance of an observer, which follows the log as well.
impl LogCalls for Box<dyn Instance> {
    fn apply(
        &mut self,
        position: Position,
        command: &Bytes,
        caller: Option<&Caller>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.set_caller(caller);
        (**self).apply(position, command, store)
    }

    fn fired(&mut self, position: Position, id: u64, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        (**self).fired(position, id, store)
    }

    fn set_route(&mut self, route: &Route) {
        (**self).set_route(route);
    }

    fn set_range(&mut self, range: &Arc<RangeState>) {
        (**self).set_range(range);
    }

    fn release(
        &mut self,
        position: Position,
        floor: &[u8],
        bytes: u32,
        sink: Box<dyn Write + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        (**self).release(position, floor, bytes, sink, store)
    }

    fn adopt(
        &mut self,
        position: Position,
        source: Box<dyn Read + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        (**self).adopt(position, source, store)
    }
}

/// An instance that sees the log and checkpoints, nothing else: it has no way to be queried or called back.
/// It sees each place of the log once, in order; a host that would do otherwise meets a fault.
pub(crate) struct ApplyInstance {
    instance: Box<dyn Instance>,
    /// Takes what it logs in calls that give no lines back.
    log_sink: Arc<dyn LogSink>,
    /// The last call of the log, or the point that was loaded.
    last: Position,
}

impl ApplyInstance {
    /// Starts a fresh one.
    pub(crate) fn start(start: &ReplicaStart, range: Option<&Arc<RangeState>>) -> Result<Self, ReplicaFault> {
        let (instance, log_sink) = (start.instance(range)?, start.log_sink.clone());
        Ok(Self { instance, log_sink, last: Position::default() })
    }

    /// As [`Instance::set_limits`].
    pub(crate) fn set_limits(&mut self, limits: &GroupLimits) {
        self.instance.set_limits(limits);
    }

    /// As [`Instance::memory_bytes`].
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.instance.memory_bytes()
    }

    /// As [`Instance::load`].
    pub(crate) fn load(
        &mut self,
        at: Position,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        self.last = at;
        let loaded = self.instance.load(at, source);
        self.write_logs(at);
        loaded
    }

    /// As [`Instance::migrate_memory`].
    pub(crate) fn migrate_memory(
        &mut self,
        at: Position,
        from: u32,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        self.last = at;
        let migrated = self.instance.migrate_memory(at, from, source);
        self.write_logs(at);
        migrated
    }

    /// As [`Instance::migrate_store`]. The instance is gone by then: every entry has its own.
    pub(crate) fn migrate_store(
        mut self,
        at: Position,
        from: u32,
        store: Overlay,
    ) -> Result<(Result<(), CallFailure>, Overlay), HostFault> {
        let migrated = self.instance.migrate_store(at, from, store);
        self.write_logs(at);
        migrated
    }

    /// As [`Instance::save`]. The instance is gone by then: another one loads what it saved, and the two do
    /// not have to fit into memory together.
    pub(crate) fn save(
        mut self,
        at: Position,
        sink: Box<dyn Write + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let saved = self.instance.save(at, sink);
        self.write_logs(at);
        saved
    }

    /// Hands on what the call that has just ended logged.
    fn write_logs(&mut self, at: Position) {
        let lines = self.instance.take_logs();
        if !lines.is_empty() {
            self.log_sink.write(at.index, &lines);
        }
    }

    /// Gives the instance to an observer. There is no way back.
    pub(crate) fn into_observer(self) -> Box<dyn Instance> {
        self.instance
    }

    fn advance(&mut self, position: Position) -> Result<(), HostFault> {
        let place = |position: Position| (position.index, position.ordinal);
        if place(position) <= place(self.last) {
            return Err(HostFault::because(format!(
                "cannot apply {position:?} on an instance that is at {:?}",
                self.last
            )));
        }
        self.last = position;
        Ok(())
    }
}

impl LogCalls for ApplyInstance {
    fn apply(
        &mut self,
        position: Position,
        command: &Bytes,
        caller: Option<&Caller>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.advance(position)?;
        self.instance.apply(position, command, caller, store)
    }

    fn fired(&mut self, position: Position, id: u64, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        self.advance(position)?;
        self.instance.fired(position, id, store)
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
        self.advance(position)?;
        self.instance.release(position, floor, bytes, sink, store)
    }

    fn adopt(
        &mut self,
        position: Position,
        source: Box<dyn Read + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.advance(position)?;
        self.instance.adopt(position, source, store)
    }
}
