//! Provides a stand-in for an instance that trapped during instantiation.

use bytes::Bytes;
use quorate_replica::{
    MessageAnswer, Overlay,
    ports::{Call, CallFailure, Callback, HostFault, Instance, LifecycleEvent, Outcome, StoreView, Trap},
};
use quorate_types::Position;
use std::{
    io::{Read, Write},
    sync::Arc,
};

/// An instance that trapped during instantiation. Every call returns that trap.
///
/// Instantiation depends only on the plugin, the group and its limits. The trap is therefore a deterministic
/// outcome on every replica, and not a host fault.
pub(crate) struct TrappedOnStart {
    trap: Trap,
}

impl TrappedOnStart {
    pub(crate) fn new(Trap { kind, message }: Trap) -> Self {
        Self { trap: Trap { kind, message: format!("the plugin failed to start in this group: {message}") } }
    }

    fn trapped_call(&self) -> Call {
        Call::from_outcome(Outcome::Trapped(self.trap.clone()))
    }
}

impl Instance for TrappedOnStart {
    fn start_trap(&self) -> Option<&Trap> {
        Some(&self.trap)
    }

    fn apply(&mut self, _: Position, _: &Bytes, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        Ok((self.trapped_call(), store))
    }

    fn fired(&mut self, _: Position, _: u64, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        Ok((self.trapped_call(), store))
    }

    fn answered(
        &mut self,
        _: Position,
        _: &MessageAnswer,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        Ok((self.trapped_call(), store))
    }

    fn release(
        &mut self,
        _: Position,
        _: &[u8],
        _: u32,
        _: Box<dyn Write + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        Ok((self.trapped_call(), store))
    }

    fn adopt(
        &mut self,
        _: Position,
        _: Box<dyn Read + Send>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        Ok((self.trapped_call(), store))
    }

    fn query(&mut self, _: Position, _: &Bytes, _: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        Ok(self.trapped_call())
    }

    fn save(&mut self, _: Position, _: Box<dyn Write + Send>) -> Result<Result<(), CallFailure>, HostFault> {
        Ok(Err(CallFailure::Trapped(self.trap.clone())))
    }

    fn load(&mut self, _: Position, _: Box<dyn Read + Send>) -> Result<Result<(), CallFailure>, HostFault> {
        Ok(Err(CallFailure::Trapped(self.trap.clone())))
    }

    fn migrate_store(
        &mut self,
        _: Position,
        _: u32,
        store: Overlay,
    ) -> Result<(Result<(), CallFailure>, Overlay), HostFault> {
        Ok((Err(CallFailure::Trapped(self.trap.clone())), store))
    }

    fn migrate_memory(
        &mut self,
        _: Position,
        _: u32,
        _: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        Ok(Err(CallFailure::Trapped(self.trap.clone())))
    }

    fn lifecycle(
        &mut self,
        _: Position,
        _: &LifecycleEvent,
        _: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        Ok(Callback { failure: Some(self.trap.clone()), ..Callback::default() })
    }
}
