//! Obtains a sandbox in its initial state, and rewinds it for the next user when it is released.

use super::sandbox::{Sandbox, StartResult};
use crate::{instance_pool::InstancePermit, plugin::PluginInner};
use quorate_replica::ports::{GroupInfo, GroupLimits, HostFault, Trap};
use quorate_types::MachineKind;
use std::{
    ops::{Deref, DerefMut},
    sync::Arc,
    thread,
};

/// The reason for starting an instance.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The instance runs a group's calls, and its memory is charged to the group's tenant.
    Group,
    /// The instance only verifies that a plugin can start. It is always new, is short-lived, and is charged
    /// to no tenant.
    Trial,
}

/// The exclusive use of a sandbox.
pub(super) struct SandboxLease {
    plugin: Arc<PluginInner>,
    /// `None` only while the lease is being dropped.
    sandbox: Option<Box<Sandbox>>,
    /// Declared last so that it is released last: a waiting thread then finds the slot free or the sandbox
    /// idle.
    _permit: InstancePermit,
}

impl SandboxLease {
    /// Waits for capacity, and returns a sandbox, or the trap raised during instantiation.
    pub(super) fn acquire(
        plugin: &Arc<PluginInner>,
        group: &GroupInfo,
        limits: &GroupLimits,
        purpose: Purpose,
    ) -> Result<Result<Self, Trap>, HostFault> {
        let pool = &plugin.instance_pool;
        let (started, permit) = match purpose {
            Purpose::Group => {
                pool.create_instance(plugin.checked.kind, || reuse_or_create(plugin, group, limits))
            }
            Purpose::Trial => pool.create_instance(MachineKind::Store, || {
                Sandbox::create(plugin, group, limits, &Arc::default())
            }),
        }?;
        Ok(started.map(|sandbox| Self { plugin: plugin.clone(), sandbox: Some(sandbox), _permit: permit }))
    }
}

fn reuse_or_create(
    plugin: &PluginInner,
    group: &GroupInfo,
    limits: &GroupLimits,
) -> Result<Option<StartResult>, HostFault> {
    if let Some(rewinder) = &plugin.rewinder
        && let Some(mut sandbox) = plugin.instance_pool.take_idle(rewinder.key, group, limits)
    {
        rewinder.budget.record_reuse();
        sandbox.store.data_mut().resume(group);
        if plugin.config.verify_rewinds {
            sandbox.verify(plugin, rewinder)?;
        }
        return Ok(Some(Ok(sandbox)));
    }
    let mut started = Sandbox::create(plugin, group, limits, &plugin.memory.counter(group.name.tenant()))?;
    if let Some(Ok(sandbox)) = &mut started {
        plugin.instance_pool.record_created();
        if let Some(rewinder) = plugin.rewinder.as_ref().filter(|rewinder| rewinder.budget.try_capture()) {
            sandbox.capture_baseline(plugin, rewinder);
        }
    }
    Ok(started)
}

impl Drop for SandboxLease {
    fn drop(&mut self) {
        if let (Some(mut sandbox), Some(rewinder)) = (self.sandbox.take(), &self.plugin.rewinder)
            && !thread::panicking()
            && sandbox.rewind(&self.plugin, rewinder)
        {
            self.plugin.instance_pool.put_idle(rewinder.key, sandbox);
        }
    }
}

impl Deref for SandboxLease {
    type Target = Sandbox;

    fn deref(&self) -> &Sandbox {
        self.sandbox.as_ref().expect("a lease has its sandbox until it is dropped")
    }
}

impl DerefMut for SandboxLease {
    fn deref_mut(&mut self) -> &mut Sandbox {
        self.sandbox.as_mut().expect("a lease has its sandbox until it is dropped")
    }
}
