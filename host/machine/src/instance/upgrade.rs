//! Calls a plugin's `quorate:machine/upgrade` exports, which report and migrate the version of its state.

use super::{CallOptions, Subject, WasmInstance};
use crate::{
    outcome::WatchdogAction,
    state::{MigrationSource, Phase},
    text::sanitize,
};
use quorate_replica::{
    Overlay,
    ports::{CallFailure, HostFault, Trap},
};
use quorate_types::Position;
use std::io::Read;
use wasmtime::component::ComponentExportIndex;

/// The return type of `migrate`: success or an error message.
type MigrateResult = (Result<(), String>,);

impl WasmInstance {
    /// Returns the state version that the plugin reports, or 0 if it does not export `upgrade`.
    pub(crate) fn state_version(&mut self) -> Result<Result<u32, Trap>, HostFault> {
        let plugin = self.plugin.clone();
        let Some(exports) = plugin.exports.upgrade.as_ref() else { return Ok(Ok(0)) };
        let options = CallOptions {
            subject: Subject::Other,
            phase: Phase::StateVersion,
            position: Position::default(),
            fuel: self.sandbox.store.data().limits.fuel_per_query,
            ticks: plugin.config.query_ticks_max,
            watchdog: WatchdogAction::Trap,
        };
        let result = self.call::<_, (u32,)>(&exports.state_version, (), &options)?;
        Ok(result.map(|((version,), _)| version))
    }

    pub(super) fn migrate_in_store(
        &mut self,
        position: Position,
        from_version: u32,
        store: Overlay,
    ) -> Result<(Result<(), CallFailure>, Overlay), HostFault> {
        let function = self.migrate_function()?;
        self.sandbox.store.data_mut().store = Some(store);
        let migrated = self.migrate(&function, position, from_version, MigrationSource::Store)?;
        Ok((migrated, self.take_overlay()?))
    }

    pub(super) fn migrate_in_memory(
        &mut self,
        position: Position,
        from_version: u32,
        source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let function = self.migrate_function()?;
        self.sandbox.store.data_mut().source = Some(source);
        let migrated = self.migrate(&function, position, from_version, MigrationSource::Memory);
        self.sandbox.store.data_mut().source = None;
        migrated
    }

    fn migrate_function(&self) -> Result<ComponentExportIndex, HostFault> {
        let exports = self.plugin.exports.upgrade.as_ref();
        exports
            .map(|exports| exports.migrate)
            .ok_or_else(|| HostFault::from_message("a plugin without `upgrade` was asked to migrate a state"))
    }

    fn migrate(
        &mut self,
        function: &ComponentExportIndex,
        position: Position,
        from_version: u32,
        state: MigrationSource,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let options = CallOptions {
            subject: Subject::Other,
            phase: Phase::Migrate(state),
            position,
            fuel: self.sandbox.store.data().limits.fuel_per_migration,
            ticks: self.plugin.config.migration_ticks_max,
            watchdog: WatchdogAction::Fault,
        };
        Ok(match self.call::<_, MigrateResult>(function, (from_version,), &options)? {
            Ok(((Ok(()),), _)) => Ok(()),
            Ok(((Err(reason),), _)) => Err(CallFailure::Refused(sanitize(&reason))),
            Err(trap) => Err(self.trap_failure(trap)),
        })
    }
}
