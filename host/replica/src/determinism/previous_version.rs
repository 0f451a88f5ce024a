//! A stand-in for a plugin's previous version, for checking that migrations are deterministic.

use crate::ports::{GroupInfo, GroupLimits, HostFault, Instance, Plugin};
use quorate_types::{ExecutionVersion, MachineKind, PluginDigest};
use std::sync::Arc;

/// Wraps a plugin and reports a different state version, to provide a state to migrate from. That state is
/// not what a real earlier version would have stored, so the migration may refuse it or trap, but it must do
/// so on every replica alike.
pub(super) struct PreviousVersion(pub(super) Arc<dyn Plugin>);

impl PreviousVersion {
    /// Returns the digest that identifies this stand-in.
    pub(super) fn digest() -> PluginDigest {
        PluginDigest::of(b"the former version of a trial")
    }
}

impl Plugin for PreviousVersion {
    fn kind(&self) -> MachineKind {
        self.0.kind()
    }

    fn execution(&self) -> ExecutionVersion {
        self.0.execution()
    }

    fn has_lifecycle(&self) -> bool {
        self.0.has_lifecycle()
    }

    fn has_timers(&self) -> bool {
        self.0.has_timers()
    }

    fn has_answers(&self) -> bool {
        self.0.has_answers()
    }

    fn requests_upgrade_timer(&self) -> bool {
        self.0.requests_upgrade_timer()
    }

    fn imports_user(&self) -> bool {
        self.0.imports_user()
    }

    fn imports_caller(&self) -> bool {
        self.0.imports_caller()
    }

    fn state_version(&self) -> u32 {
        self.0.state_version().checked_sub(1).unwrap_or(1)
    }

    fn start(&self, group: &GroupInfo, limits: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        self.0.start(group, limits)
    }
}
