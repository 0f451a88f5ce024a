//! The plugin instance that applies a replica's log, wrapped so that it cannot be used for anything else.

use crate::{
    MessageAnswer, Overlay, ReplicaFault, ReplicaStart,
    ports::{Call, CallFailure, GroupLimits, HostFault, Instance, LogSink},
    sink::{ByteCounter, LentBytes, LentReader},
};
use bytes::Bytes;
use quorate_types::{Caller, Position, RangeState, Route};
use std::{
    io::{Read, Write},
    sync::Arc,
};

/// The plugin calls that log entries can cause.
pub(crate) trait LogCalls {
    /// Applies a command on behalf of `caller`. See [`Instance::apply`].
    fn apply(
        &mut self,
        position: Position,
        command: &Bytes,
        caller: Option<&Caller>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault>;

    /// Fires a timer. See [`Instance::fired`].
    fn fired(&mut self, position: Position, id: u64, store: Overlay) -> Result<(Call, Overlay), HostFault>;

    /// See [`Instance::answered`].
    fn answered(
        &mut self,
        position: Position,
        answer: &MessageAnswer,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault>;

    /// See [`Instance::set_route`].
    fn set_route(&mut self, route: &Route);

    /// See [`Instance::set_range`].
    fn set_range(&mut self, range: &Arc<RangeState>);

    /// See [`Instance::set_limits`].
    fn set_limits(&mut self, limits: &GroupLimits);

    /// Removes a slice of the state, to be moved to another key range. See [`Instance::release`].
    fn release(
        &mut self,
        position: Position,
        floor: &[u8],
        bytes: u32,
        sink: Box<dyn Write + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault>;

    /// Adds a slice of state that a key range has released. See [`Instance::adopt`].
    fn adopt(
        &mut self,
        position: Position,
        source: Box<dyn Read + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault>;
}

/// Implemented for plain instances too, because an observer (which runs queries and callbacks) replays the
/// log on its own instance.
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

    fn answered(
        &mut self,
        position: Position,
        answer: &MessageAnswer,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        (**self).answered(position, answer, store)
    }

    fn set_route(&mut self, route: &Route) {
        (**self).set_route(route);
    }

    fn set_range(&mut self, range: &Arc<RangeState>) {
        (**self).set_range(range);
    }

    fn set_limits(&mut self, limits: &GroupLimits) {
        (**self).set_limits(limits);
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

/// An instance that runs only log entries and checkpoints. It offers no way to run a query or a callback.
///
/// Each log position must be passed to it at most once, and in order. Anything else is a host fault.
pub(crate) struct ApplyInstance {
    instance: Box<dyn Instance>,
    /// Receives the lines that the plugin logs while saving, loading or migrating its state. The results of
    /// those calls do not include them.
    log_sink: Arc<dyn LogSink>,
    /// The position of the last call, or of the state that was loaded.
    last_position: Position,
    loaded: Option<LentBytes>,
}

impl ApplyInstance {
    /// Starts a fresh instance.
    pub(crate) fn start(start: &ReplicaStart, range: Option<&Arc<RangeState>>) -> Result<Self, ReplicaFault> {
        let (instance, log_sink) = (start.start_instance(range)?, start.log_sink.clone());
        Ok(Self { instance, log_sink, last_position: Position::default(), loaded: None })
    }

    /// See [`Instance::memory_bytes`].
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.instance.memory_bytes()
    }

    /// Loads a saved state. See [`Instance::load`].
    pub(crate) fn load(
        &mut self,
        at: Position,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        self.last_position = at;
        let reader = LentReader::new(source, u64::MAX);
        let loaded = self.instance.load(at, reader.source());
        self.write_logs(at);
        if matches!(loaded, Ok(Ok(()))) {
            self.loaded = Some(reader.finish()?);
        }
        loaded
    }

    /// Describes the saved state that [`load`](Self::load) has loaded, unless a slice has moved since.
    pub(crate) fn loaded(&self) -> Option<LentBytes> {
        self.loaded
    }

    /// Loads a state that was saved in another version of the plugin's state format. See
    /// [`Instance::migrate_memory`].
    pub(crate) fn migrate_memory(
        &mut self,
        at: Position,
        from: u32,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        self.last_position = at;
        let migrated = self.instance.migrate_memory(at, from, source);
        self.write_logs(at);
        migrated
    }

    /// See [`Instance::migrate_store`]. Consumes the instance, because a store machine uses a new one for
    /// every entry.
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

    /// See [`Instance::save`]. Consumes the instance, so that it need not fit in memory together with the
    /// instance that loads the saved state.
    pub(crate) fn save(
        mut self,
        at: Position,
        sink: Box<dyn Write + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let saved = self.instance.save(at, sink);
        self.write_logs(at);
        saved
    }

    /// Returns the size of the saved state, or `None` if the plugin fails to save it.
    pub(crate) fn into_saved_bytes(self, at: Position) -> Result<Option<u64>, HostFault> {
        let counter = ByteCounter::default();
        Ok(self.save(at, Box::new(counter.clone()))?.ok().map(|()| counter.bytes()))
    }

    /// Forwards the log lines and the trap of the call that has just finished to the sink.
    pub(crate) fn write_logs(&mut self, at: Position) {
        let lines = self.instance.take_logs();
        if !lines.is_empty() {
            self.log_sink.write(at.index, &lines);
        }
        if let Some((call, trap)) = self.instance.take_trap() {
            self.log_sink.write_trap(at.index, call, &trap);
        }
    }

    /// Converts this into a plain instance, on which an observer can run queries and callbacks. There is no
    /// conversion back.
    pub(crate) fn into_observer(self) -> Box<dyn Instance> {
        self.instance
    }

    fn advance_to(&mut self, position: Position) -> Result<(), HostFault> {
        let sort_key = |position: Position| (position.index, position.ordinal);
        if sort_key(position) <= sort_key(self.last_position) {
            return Err(HostFault::from_message(format!(
                "cannot apply {position:?} on an instance that is at {:?}",
                self.last_position
            )));
        }
        self.last_position = position;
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
        self.advance_to(position)?;
        self.instance.apply(position, command, caller, store)
    }

    fn fired(&mut self, position: Position, id: u64, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        self.advance_to(position)?;
        self.instance.fired(position, id, store)
    }

    fn answered(
        &mut self,
        position: Position,
        answer: &MessageAnswer,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.advance_to(position)?;
        self.instance.answered(position, answer, store)
    }

    fn set_route(&mut self, route: &Route) {
        self.instance.set_route(route);
    }

    fn set_range(&mut self, range: &Arc<RangeState>) {
        self.instance.set_range(range);
    }

    fn set_limits(&mut self, limits: &GroupLimits) {
        self.instance.set_limits(limits);
    }

    fn release(
        &mut self,
        position: Position,
        floor: &[u8],
        bytes: u32,
        sink: Box<dyn Write + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.advance_to(position)?;
        self.loaded = None;
        self.instance.release(position, floor, bytes, sink, store)
    }

    fn adopt(
        &mut self,
        position: Position,
        source: Box<dyn Read + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.advance_to(position)?;
        self.loaded = None;
        self.instance.adopt(position, source, store)
    }
}
