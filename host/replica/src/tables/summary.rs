//! The summary of the retained events and idempotency keys on disk, which is stored with the applied point.

use super::{EventStream, IdempotencyKeys, Tables, damaged, events::StreamSummary, idempotency::DiskKeys};
use crate::ports::HostFault;
use prost::Message;

/// The highest count or size that can be loaded, so that no sum overflows.
const TOTAL_MAX: u64 = u64::MAX / 4;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct DiskSummary {
    #[prost(uint64, tag = "1")]
    keys: u64,
    #[prost(uint64, tag = "2")]
    key_bytes: u64,
    #[prost(message, required, tag = "3")]
    disk_keys: DiskKeys,
    #[prost(message, optional, tag = "4")]
    events: Option<StreamSummary>,
    #[prost(uint64, tag = "5")]
    user_keys: u64,
    #[prost(uint64, tag = "6")]
    user_key_bytes: u64,
}

impl Tables {
    /// Returns the summary, or `None` if the events and keys are in memory.
    pub(crate) fn summary(&self) -> Option<DiskSummary> {
        Some(DiskSummary {
            disk_keys: self.keys.disk()?,
            keys: self.keys.count(),
            key_bytes: self.keys.bytes(),
            events: self.events.as_ref().map(EventStream::summary),
            user_keys: self.keys.user_count,
            user_key_bytes: self.keys.user_bytes,
        })
    }

    /// Replaces the events and keys with those on disk that `summary` describes.
    pub(crate) fn load_summary(&mut self, summary: DiskSummary) -> Result<(), HostFault> {
        let mut keys = IdempotencyKeys::on_disk(summary.keys, summary.key_bytes, summary.disk_keys);
        (keys.user_count, keys.user_bytes) = (summary.user_keys, summary.user_key_bytes);
        if keys.count().max(keys.bytes()).max(keys.stored_bytes()) > TOTAL_MAX
            || keys.user_count > keys.count()
            || keys.user_bytes > keys.bytes()
        {
            return Err(damaged("the summary of the idempotency keys is out of range"));
        }
        (self.keys, self.events) = (keys, summary.events.map(EventStream::from_summary).transpose()?);
        Ok(())
    }
}
