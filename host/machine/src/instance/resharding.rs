//! Calls a plugin's `quorate:machine/resharding` exports. The replica validates the returned border and
//! limits the size of the slice.

use super::{CallOptions, Subject, WasmInstance};
use crate::{outcome::WatchdogAction, state::Phase, text::sanitize};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{Call, HostFault, Outcome},
};
use quorate_types::Position;
use std::io::{Read, Write};
use wasmtime::component::{ComponentExportIndex, ComponentNamedList, Lift, Lower};

impl WasmInstance {
    pub(super) fn release_slice(
        &mut self,
        position: Position,
        floor: &[u8],
        bytes: u32,
        sink: Box<dyn Write + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let state = self.sandbox.store.data_mut();
        (state.store, state.sink) = (Some(store), Some(sink));
        let (function, parameters) = (self.plugin.exports.release, (position.time_ms, floor, bytes));
        let call =
            self.reshard(function, Phase::Release, position, parameters, |border: Vec<u8>| border.into());
        if let Some(mut sink) = self.sandbox.store.data_mut().sink.take() {
            sink.flush().map_err(|error| HostFault::new("writing a slice", error))?;
        }
        Ok((call?, self.take_overlay()?))
    }

    pub(super) fn adopt_slice(
        &mut self,
        position: Position,
        source: Box<dyn Read + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let state = self.sandbox.store.data_mut();
        (state.store, state.source) = (Some(store), Some(source));
        let function = self.plugin.exports.adopt;
        let call = self.reshard(function, Phase::Adopt, position, (position.time_ms,), |()| Bytes::new());
        self.sandbox.store.data_mut().source = None;
        Ok((call?, self.take_overlay()?))
    }

    fn reshard<T: Lift + 'static>(
        &mut self,
        function: Option<ComponentExportIndex>,
        phase: Phase,
        position: Position,
        parameters: impl ComponentNamedList + Lower,
        reply: impl FnOnce(T) -> Bytes,
    ) -> Result<Call, HostFault> {
        let function = function
            .ok_or_else(|| HostFault::from_message("a plugin without `resharding` cannot move a slice"))?;
        let options = CallOptions {
            subject: Subject::Other,
            phase,
            position,
            fuel: self.sandbox.store.data().limits.fuel_per_migration,
            ticks: self.plugin.config.migration_ticks_max,
            watchdog: WatchdogAction::Fault,
        };
        let (outcome, fuel) = match self.call::<_, (Result<T, String>,)>(&function, parameters, &options)? {
            Ok(((Ok(value),), fuel)) => (Outcome::Reply(reply(value)), fuel),
            Ok(((Err(reason),), fuel)) => (Outcome::Rejection(sanitize(&reason).into()), fuel),
            Err(trap) => (Outcome::Trapped(trap), options.fuel),
        };
        Ok(self.finish_call(outcome, fuel))
    }
}
