//! Archives the next entries of one group, failing over between its replicas.

use super::{
    Capture, TransferError, from_wire,
    poll::is_permanent_gap,
    to_wire,
    view::{SourceGroup, malformed},
};
use crate::{
    BackupError,
    archive::LOG_OBJECT_BYTES_TARGET,
    plan::follow::{FetchResult, Position},
};
use prost::Message;
use quorate_proto::{
    entry::{EntryBody, Order, RangeOrder},
    errors,
    v1::{FollowCursor, FollowRequest, LogEntries, LogPosition, follow_response::Part},
};
use quorate_types::NodeId;

/// The content of one log object.
struct Batch {
    entries: LogEntries,
    /// The replica's applied position, if the entries reach it.
    end: Option<LogPosition>,
    uses_messages: bool,
}

impl Capture {
    /// Stores one log object with the entries that follow `after`.
    pub(super) async fn store_log(
        &self,
        group: &SourceGroup,
        after: Position,
        sources: &[NodeId],
    ) -> Result<FetchResult, BackupError> {
        let _permit = self.log_objects.acquire().await;
        let after = to_wire(group.history.epoch, after);
        let (mut has_gap, mut failure) = (false, None);
        for node in sources {
            let Some(address) = group.replicas.get(node) else { continue };
            match self.fetch_from(*node, address, group, &after).await {
                Ok(FetchResult::Gap) => has_gap = true,
                // Entries cannot be replayed without their plugin, so only a new base helps.
                Err(TransferError::Node(error)) if error.is(errors::PLUGIN_NOT_FOUND) => has_gap = true,
                Err(TransferError::Node(error)) => failure = failure.or(Some(error)),
                result => return Ok(result?),
            }
        }
        if has_gap { Ok(FetchResult::Gap) } else { Err(failure.unwrap_or_else(|| group.unreachable_error())) }
    }

    async fn fetch_from(
        &self,
        node: NodeId,
        address: &str,
        group: &SourceGroup,
        after: &LogPosition,
    ) -> Result<FetchResult, TransferError> {
        let mut unresponsive = self.unresponsive.subscribe();
        let read = tokio::select! {
            biased;
            // Abort as soon as a poll finds the node unresponsive. Otherwise every queued group would wait
            // for its own timeout.
            _ = unresponsive.wait_for(|nodes| nodes.contains(&node)) => Err(group.unreachable_error()),
            read = self.read_batch(address, group, after) => read,
        };
        let Some(Batch { mut entries, end, uses_messages }) = read.map_err(TransferError::Node)? else {
            return Ok(FetchResult::Gap);
        };
        let split_ms = if group.history.sharded.is_none() { truncate_at_split(&mut entries) } else { None };
        self.store_plugins(address, &group.history.tenant(), &entries.plugins).await?;
        if uses_messages && !self.flagged.lock().await.contains(&group.history) {
            self.flag_messages(&group.history).await?;
        }
        let fetched = if end.is_some() { FetchResult::CaughtUp } else { FetchResult::Partial };
        let digest = end.filter(|_| split_ms.is_none()).unwrap_or_default().digest;
        let stored = self
            .archive
            .write_log(&group.history, after, entries, digest)
            .await
            .map_err(TransferError::Archive)?;
        let end = from_wire(&stored);
        Ok(split_ms.map_or(fetched(end), |began_ms| FetchResult::Split { end, began_ms }))
    }

    /// Reads at least one entry, or returns `None` at a gap. The stream is closed before the upload, so that
    /// a slow store does not occupy one of the node's streams.
    async fn read_batch(
        &self,
        address: &str,
        group: &SourceGroup,
        after: &LogPosition,
    ) -> Result<Option<Batch>, BackupError> {
        let _permit = self.log_reads.acquire().await;
        let cursor =
            FollowCursor { group: group.history.group.0, stored: Some(after.clone()), wants_entries: true };
        let request = FollowRequest { holder: String::new(), cursors: vec![cursor] };
        let mut stream = self.client.follow_logs_at(address, request).await?;
        let mut entries = LogEntries { first: after.index + 1, ..LogEntries::default() };
        let (mut bytes, mut uses_messages) = (0, false);
        while bytes < LOG_OBJECT_BYTES_TARGET {
            let last = after.index + entries.entries.len() as u64;
            // No deadline applies, because the node's rate limit can delay a response. Polls detect a stuck node.
            let response = stream.next().await?.unwrap_or_default();
            uses_messages |= response.uses_messages;
            match response.part {
                Some(Part::Entries(next)) if next.first == last + 1 => {
                    bytes += next.encoded_len();
                    entries.entries.extend(next.entries);
                    entries.plugins.extend(next.plugins);
                }
                Some(Part::Entries(_)) => return Err(malformed("the entries are not consecutive")),
                Some(Part::Gap(gap)) if last == after.index && is_permanent_gap(gap) => return Ok(None),
                _ if last == after.index => return Err(group.unreachable_error()),
                Some(Part::Applied(end)) if end.index == last => {
                    return Ok(Some(Batch { entries, end: Some(end), uses_messages }));
                }
                _ => break,
            }
        }
        Ok(Some(Batch { entries, end: None, uses_messages }))
    }
}

/// Removes the first entry that releases keys to another range, and all later entries. Returns that entry's log time.
fn truncate_at_split(log: &mut LogEntries) -> Option<u64> {
    let mut orders = log.entries.iter().enumerate().filter(|(_, entry)| EntryBody::is_order(&entry.data));
    let (offset, time_ms) = orders.find_map(|(offset, entry)| match EntryBody::decode(&entry.data) {
        Ok(EntryBody::Order { time_ms, order: Order::Range(order) })
            if matches!(*order, RangeOrder::Release(_)) =>
        {
            Some((offset, time_ms))
        }
        _ => None,
    })?;
    log.entries.truncate(offset);
    Some(time_ms)
}
