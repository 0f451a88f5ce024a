//! Reads and writes lists of keys, which may span several ranges.
//!
//! The cached range map only divides the keys into parts, one for each range. A range skips the keys that it
//! does not own, and those are sent again, so an outdated map only costs round trips. A rejection does not
//! list the skipped keys, so it fails all remaining keys of its part.

use super::{Batch, Error, Kv, Result, batch, query, submit, words};
use bytes::Bytes;
use futures::{StreamExt, stream};
use std::collections::BTreeMap;

/// The maximum number of items per request. It matches the default of `events_per_command_max`, because each
/// write emits one event.
const REQUEST_ITEMS_MAX: usize = 256;
/// The maximum size of a request: half the default of `command_bytes_max`. A larger item is sent alone.
const REQUEST_BYTES_MAX: usize = 512 << 10;
const RANGES_IN_FLIGHT: usize = 32;
/// The reply line of a key that must be sent again.
const SKIPPED: &str = "#";

/// One item of [`Kv::compare_and_put_all`].
#[derive(Clone, Copy, Debug)]
pub struct CompareAndPut<'a> {
    /// The key to compare and update.
    pub key: &'a [u8],
    /// The required value, or `None` if the key must be missing.
    pub expected: Option<&'a [u8]>,
    /// The new value, or `None` to delete the key.
    pub update: Option<&'a [u8]>,
}

impl CompareAndPut<'_> {
    pub(super) fn to_batch(self) -> Batch {
        let batch = Batch::new().require(self.key, self.expected);
        match self.update {
            Some(value) => batch.put(self.key, value),
            None => batch.delete(self.key),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Read,
    Write,
    /// Conditional writes. A range's items are never divided among requests.
    Conditional,
}

/// The reply lines of the completed items by index, and the failures.
#[derive(Default)]
struct FanOutResult {
    lines: BTreeMap<usize, Bytes>,
    errors: Vec<Error>,
}

impl Kv {
    /// Returns the value of each key, in the order of `keys`. The result is not a snapshot across ranges.
    pub async fn multi_get(&self, keys: &[impl AsRef<[u8]>]) -> Result<Vec<Option<Bytes>>> {
        let items: Vec<_> =
            keys.iter().map(|key| Batch::new().with_command("get", &[key.as_ref()])).collect();
        let FanOutResult { lines, mut errors } = self.fan_out(&items, Mode::Read).await?;
        errors.pop().map_or_else(|| lines.values().map(words::parse_optional).collect(), Err)
    }

    /// Sets the values. If a key is repeated, its last value wins.
    ///
    /// # Errors
    /// The call is not atomic across ranges. [`Error::Partial`] reports the applied items.
    pub async fn put_all(&self, pairs: &[(impl AsRef<[u8]>, impl AsRef<[u8]>)]) -> Result<()> {
        let items = pairs.iter().map(|(key, value)| Batch::new().put(key, value)).collect();
        self.write_all(items, Mode::Write).await.map(drop)
    }

    /// Deletes the keys. Fails like [`put_all`](Self::put_all).
    pub async fn delete_all(&self, keys: &[impl AsRef<[u8]>]) -> Result<()> {
        let items = keys.iter().map(|key| Batch::new().delete(key)).collect();
        self.write_all(items, Mode::Write).await.map(drop)
    }

    /// Applies the items of each range if all their conditions hold, and returns for each item whether it was applied.
    /// Fails like [`put_all`](Self::put_all). To change all keys or none, use [`batch`](Self::batch).
    ///
    /// The range map at the start of the call divides the items into parts. `false` means that the item was not applied
    /// because a condition in its part failed; its own condition may not have been checked. During a split or merge,
    /// a part can span ranges, so it can be partly applied, and an item can fail because of one in another range.
    pub async fn compare_and_put_all(&self, items: &[CompareAndPut<'_>]) -> Result<Vec<bool>> {
        let items = items.iter().map(|item| item.to_batch()).collect();
        self.write_all(items, Mode::Conditional).await
    }

    async fn write_all(&self, items: Vec<Batch>, mode: Mode) -> Result<Vec<bool>> {
        let FanOutResult { lines, errors } = self.fan_out(&items, mode).await?;
        let applied = (0..items.len()).map(|index| lines.contains_key(&index)).collect();
        match errors.into_iter().filter(|error| !error.is_mismatch()).max_by_key(Error::outcome_unknown) {
            Some(cause) => Err(Error::Partial { applied, cause: Box::new(cause) }),
            None => Ok(applied),
        }
    }

    async fn fan_out(&self, items: &[Batch], mode: Mode) -> Result<FanOutResult> {
        // For conditional writes, the range map determines which items fail together, so it must be recent.
        if mode == Mode::Conditional {
            self.group.refresh_range_map().await?;
        }
        let map = self.group.range_map().await?;
        let mut parts = BTreeMap::<_, Vec<_>>::new();
        for (index, item) in items.iter().enumerate() {
            parts.entry(map.range_of(&item.key)).or_default().push(index);
        }
        let parts: Vec<_> = parts.into_values().collect();
        let parts = stream::iter(parts).map(|part| async move {
            let mut lines = BTreeMap::new();
            let result = self.send_part(items, &part, mode, &mut lines).await;
            (lines, result)
        });
        let (mut parts, mut combined) = (parts.buffer_unordered(RANGES_IN_FLIGHT), FanOutResult::default());
        while let Some((lines, result)) = parts.next().await {
            combined.lines.extend(lines);
            combined.errors.extend(result.err());
        }
        Ok(combined)
    }

    /// Sends the items with these indexes, one request at a time, which keeps the writes of a key in order.
    async fn send_part(
        &self,
        items: &[Batch],
        mut part: &[usize],
        mode: Mode,
        done: &mut BTreeMap<usize, Bytes>,
    ) -> Result<()> {
        while !part.is_empty() {
            let length = if mode == Mode::Conditional { part.len() } else { request_length(items, part) };
            let mut pending = part[..length].to_vec();
            part = &part[length..];
            while !pending.is_empty() {
                let request: Vec<_> = pending.iter().map(|index| &items[*index]).collect();
                let lines = self.send(&request, mode).await?;
                done.extend(pending.iter().copied().zip(lines).filter(|(_, line)| line != SKIPPED));
                pending.retain(|index| !done.contains_key(index));
            }
        }
        Ok(())
    }

    /// Sends one request, and returns one reply line for each item. The first item selects the range, so it
    /// is never skipped.
    async fn send(&self, items: &[&Batch], mode: Mode) -> Result<Vec<Bytes>> {
        let range = self.group_for_key(&items[0].key);
        let reply = if mode == Mode::Read {
            let keys: Vec<_> = items.iter().map(|item| item.key.as_slice()).collect();
            query(&range, words::line("local-get", &keys), self.consistency).await?
        } else {
            let command = batch::encode("local-batch", items.iter().flat_map(|item| &item.commands));
            submit(&range, command).await?
        };
        let lines: Vec<_> = words::lines(&reply).step_by(items[0].commands.len()).collect();
        if lines.len() != items.len() || lines[0] == SKIPPED {
            return Err(Error::UnexpectedReply(reply));
        }
        Ok(lines)
    }
}

/// Returns the number of leading items that fit into one request, which is at least one.
fn request_length(items: &[Batch], part: &[usize]) -> usize {
    let mut bytes = 0;
    let fitting = part.iter().take(REQUEST_ITEMS_MAX).take_while(|index| {
        bytes += items[**index].commands.iter().map(Vec::len).sum::<usize>();
        bytes <= REQUEST_BYTES_MAX
    });
    fitting.count().max(1)
}
