use bytes::Bytes;
use quorate_replica::{
    interception::{Interceptor, Request},
    ports::{EmptyView, HostFault, Instance},
};
use quorate_types::Position;
use std::sync::{Arc, Mutex, PoisonError};

/// Queries that run on the instance that applies the next command: what a host would do that keeps queries
/// and commands not apart.
#[derive(Clone, Default)]
pub(super) struct MisplacedQueries(Arc<Mutex<Option<Bytes>>>);

impl MisplacedQueries {
    /// Sets the query that is to run with the next command, if any.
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
        request: Request,
        at: Position,
        instance: &mut dyn Instance,
    ) -> Result<Position, HostFault> {
        if matches!(request, Request::Command)
            && let Some(query) = self.take()
        {
            instance.query(at, &query, Arc::new(EmptyView))?;
        }
        Ok(at)
    }
}
