//! The type-erased stream inside the public stream types.

use crate::ClientError;
use futures::{Stream, StreamExt, stream::BoxStream};
use std::{
    fmt,
    sync::{Mutex, PoisonError},
    task::{Context, Poll, ready},
};

/// A boxed stream that is dropped, with its gRPC call, as soon as it ends. The mutex only makes it `Sync`.
pub(crate) struct ItemStream<T>(Mutex<Option<BoxStream<'static, Result<T, ClientError>>>>);

impl<T> ItemStream<T> {
    pub(crate) fn new(items: impl Stream<Item = Result<T, ClientError>> + Send + 'static) -> Self {
        Self(Mutex::new(Some(items.boxed())))
    }

    pub(crate) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<T, ClientError>>> {
        let slot = self.0.get_mut().unwrap_or_else(PoisonError::into_inner);
        let Some(items) = slot else { return Poll::Ready(None) };
        let item = ready!(items.poll_next_unpin(context));
        if item.is_none() {
            *slot = None;
        }
        Poll::Ready(item)
    }
}

impl<T> fmt::Debug for ItemStream<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Items").finish_non_exhaustive()
    }
}
