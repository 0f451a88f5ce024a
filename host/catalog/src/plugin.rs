//! Runs the catalog as a native plugin, and publishes each applied state to readers.

use crate::{CatalogCommand, CatalogError, CatalogState, wording};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{
        Call, CallFailure, Callback, GroupInfo, GroupLimits, HostFault, Instance, LifecycleEvent, Outcome,
        Plugin, StoreView,
    },
};
use quorate_types::{GroupId, MachineKind, PluginDigest, Position};
use std::{
    io::{Read, Write},
    sync::{Arc, PoisonError, RwLock},
};

/// Returns the ID and name of the catalog's own group.
///
/// # Panics
/// Never, because the hard-coded name is valid.
#[must_use]
pub fn catalog_group() -> GroupInfo {
    GroupInfo { id: GroupId::CATALOG, name: "quorate/catalog".parse().expect("the catalog's name is valid") }
}

/// Returns the fixed value that serves as the plugin digest in the catalog's snapshots. The state format is
/// versioned separately.
#[must_use]
pub fn catalog_digest() -> PluginDigest {
    PluginDigest::of(b"quorate catalog")
}

/// A shared handle for reading the catalog state that this node's replica has applied.
#[derive(Clone, Debug, Default)]
pub struct CatalogHandle {
    state: Arc<RwLock<Arc<CatalogState>>>,
}

impl CatalogHandle {
    /// Returns the current state as an immutable snapshot, which later changes do not affect.
    #[must_use]
    pub fn state(&self) -> Arc<CatalogState> {
        // Poisoning is harmless: the lock only guards the swap of an `Arc`, which cannot be left half done.
        self.state.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn publish(&self, state: Arc<CatalogState>) {
        *self.state.write().unwrap_or_else(PoisonError::into_inner) = state;
    }
}

/// The catalog, implemented as a memory machine in native code.
///
/// The instance that applies commands publishes every change to the [`CatalogHandle`]. Each handle must
/// therefore have exactly one replica and no observer (a second instance for queries and callbacks), which
/// would publish the old states that it replays. The plugin answers no queries, because readers use the
/// handle.
#[derive(Clone, Debug, Default)]
pub struct CatalogPlugin {
    handle: CatalogHandle,
}

impl CatalogPlugin {
    /// Creates a plugin that publishes its state to `handle`.
    #[must_use]
    pub fn new(handle: CatalogHandle) -> Self {
        Self { handle }
    }
}

impl Plugin for CatalogPlugin {
    fn kind(&self) -> MachineKind {
        MachineKind::Memory
    }

    fn has_lifecycle(&self) -> bool {
        false
    }

    fn start(&self, _group: &GroupInfo, _limits: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        // Do not publish the empty state: at a checkpoint, a fresh instance starts before it loads the
        // snapshot.
        Ok(Box::new(CatalogInstance { handle: self.handle.clone(), state: Arc::default() }))
    }
}

struct CatalogInstance {
    handle: CatalogHandle,
    state: Arc<CatalogState>,
}

impl Instance for CatalogInstance {
    fn apply(
        &mut self,
        position: Position,
        command: &Bytes,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        // Cloning only bumps a few reference counts, and ensures that a refused change leaves the state
        // untouched.
        let mut state = CatalogState::clone(&self.state);
        let result = CatalogCommand::decode(command).and_then(|command| state.apply(position, &command));
        let outcome = match result {
            Ok(reply) => {
                self.state = Arc::new(state);
                self.handle.publish(self.state.clone());
                Outcome::Reply(reply.encode())
            }
            Err(error) => Outcome::Rejection(error.encode()),
        };
        Ok((Call::from_outcome(outcome), store))
    }

    fn query(
        &mut self,
        _at: Position,
        _request: &Bytes,
        _store: Arc<dyn StoreView>,
    ) -> Result<Call, HostFault> {
        let cause = "the catalog does not support queries: list nodes, plugins and groups instead".into();
        Ok(Call::from_outcome(Outcome::Rejection(CatalogError::Malformed { cause }.encode())))
    }

    fn save(
        &mut self,
        _at: Position,
        mut sink: Box<dyn Write + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        sink.write_all(&self.state.encode())?;
        sink.flush()?;
        Ok(Ok(()))
    }

    fn load(
        &mut self,
        _at: Position,
        mut source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let mut bytes = Vec::new();
        source.read_to_end(&mut bytes)?;
        Ok(match CatalogState::decode(&bytes) {
            Ok(state) => {
                self.state = Arc::new(state);
                self.handle.publish(self.state.clone());
                Ok(())
            }
            Err(error) => Err(CallFailure::Refused(wording::error(&error))),
        })
    }

    fn lifecycle(
        &mut self,
        _at: Position,
        _event: &LifecycleEvent,
        _store: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        Ok(Callback::default())
    }
}
