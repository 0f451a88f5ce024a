//! Names the methods and tables of typed plugins, whose conventions the engine does not know.

use bytes::Bytes;

type FindRequest = for<'v> fn(timer: u64, key: &[u8], value: &'v [u8]) -> Option<&'v [u8]>;

/// Functions that know the conventions of typed plugins. Their results are only shown, and never replicated.
#[derive(Clone, Copy, Debug)]
pub struct Labels {
    /// Returns the method that a request calls.
    pub method: fn(&[u8]) -> Option<String>,
    /// Returns the request that a timer runs, if a pair that it has read holds it.
    pub scheduled_request: FindRequest,
    /// Returns the table that a store key belongs to.
    pub table: fn(&[u8]) -> Option<String>,
}

/// Finds the request of the scheduled call that a timer runs, among the values that the timer reads.
pub(crate) struct ScheduledCall {
    labels: Labels,
    timer: u64,
    pub(crate) request: Option<Bytes>,
}

impl ScheduledCall {
    pub(crate) fn new(labels: Labels, timer: u64) -> Self {
        Self { labels, timer, request: None }
    }

    pub(crate) fn record_read(&mut self, key: &[u8], value: &Bytes) {
        if self.request.is_none() {
            let request = (self.labels.scheduled_request)(self.timer, key, value);
            self.request = request.map(|request| value.slice_ref(request));
        }
    }
}
