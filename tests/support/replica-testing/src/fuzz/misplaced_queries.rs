//! Injects a deliberate bug, running queries on the apply instance, to show that the fuzzer detects
//! divergence.

use bytes::Bytes;
use quorate_replica::{
    interception::{CallKind, Interceptor},
    ports::{EmptyView, HostFault, Instance},
};
use quorate_types::Position;
use std::sync::{Arc, Mutex, PoisonError};

/// Runs a query on the apply instance before the next command, like a buggy host that does not isolate
/// queries from commands.
#[derive(Clone, Default)]
pub(super) struct MisplacedQueries(Arc<Mutex<Option<Bytes>>>);

impl MisplacedQueries {
    /// Sets or clears the query to run before the next command.
    pub(super) fn set(&self, query: Option<Bytes>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = query;
    }

    fn take(&self) -> Option<Bytes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

impl Interceptor for MisplacedQueries {
    fn before(
        &self,
        request: CallKind,
        position: Position,
        instance: &mut dyn Instance,
    ) -> Result<Position, HostFault> {
        if matches!(request, CallKind::Command)
            && let Some(query) = self.take()
        {
            instance.query(position, &query, Arc::new(EmptyView))?;
        }
        Ok(position)
    }
}
