//! Applies commands to the store.

use crate::command::{Change, Command};
use crate::layout::{self, Interval};
use crate::{expiry, keys, leaders};
use quorate_guest::{Context, Reply, Store};
use std::slice;

/// The number of expired keys that a command may delete for each key expiry time that it sets.
const SWEPT_PER_DEADLINE: usize = 2;

/// The reason why a change was not applied.
enum ChangeError {
    /// The key belongs to another range (shard) of the sharded group.
    OutsideRange,
    /// A message that starts with an error code. In a batch it is not prefixed with
    /// `command N of the batch:`, so that the code stays first.
    Coded(String),
    Other(String),
}

impl From<String> for ChangeError {
    fn from(message: String) -> Self {
        Self::Other(message)
    }
}

impl Command<'_> {
    pub(crate) fn apply(self, context: &Context, store: &mut Store) -> Result<Reply, String> {
        match self {
            Self::Change(change) => {
                let reply = change.apply(context, store).map_err(|error| match error {
                    ChangeError::OutsideRange => layout::outside_range_error(change.key()),
                    ChangeError::Coded(message) | ChangeError::Other(message) => message,
                })?;
                sweep_expired(context, store, slice::from_ref(&change));
                Ok(reply.into())
            }
            Self::Batch { changes, is_local } => {
                let mut replies = Vec::with_capacity(changes.len());
                for (index, change) in changes.iter().enumerate() {
                    // A rejection discards the writes and events of the batch's earlier changes.
                    replies.push(match change.apply(context, store) {
                        Ok(reply) => reply,
                        Err(ChangeError::OutsideRange) if is_local => layout::SKIPPED.to_owned(),
                        Err(ChangeError::OutsideRange) => {
                            return Err(layout::crosses_ranges_error(change.key()));
                        }
                        Err(ChangeError::Coded(message)) => return Err(message),
                        Err(ChangeError::Other(message)) => {
                            return Err(format!("command {} of the batch: {message}", index + 1));
                        }
                    });
                }
                sweep_expired(context, store, &changes);
                Ok(replies.join("\n").into())
            }
            Self::LocalDeleteRange { start, end } => {
                let border = delete_range(context, store, &start, &end)?;
                Ok(border.map_or_else(|| "ok".to_owned(), |border| layout::continuation_line(&border)).into())
            }
            Self::Import(import) => Ok(import.apply(context, store)?.into()),
            Self::NoteLeader { term } => {
                leaders::record(store, term, context.position().index);
                Ok("ok".into())
            }
        }
    }
}

impl Change<'_> {
    fn apply(&self, context: &Context, store: &mut Store) -> Result<String, ChangeError> {
        let key = self.key();
        let position = context.position_of(key);
        if !context.owns(&position) {
            return Err(ChangeError::OutsideRange);
        }
        let slot = layout::claim_slot(store, key, &position);
        match self {
            Self::Put { key, value } => put(context, store, key, slot, value),
            Self::Create { key, value } => {
                if store.contains(keys::entry(slot)) {
                    return Err(format!("{} has a value", words::format_word(key)).into());
                }
                put(context, store, key, slot, value);
            }
            Self::CompareAndSwap { key, old, new } => {
                match store.get(keys::entry(slot)) {
                    Some(current) if current == **old => {}
                    Some(current) => {
                        let (key, current) = (words::format_word(key), words::format_word(&current));
                        return Err(format!("{key} is {current}").into());
                    }
                    None => return Err(format!("{} has no value", words::format_word(key)).into()),
                }
                put(context, store, key, slot, new);
            }
            Self::Swap { key, value } => {
                let old = store.get(keys::entry(slot));
                put(context, store, key, slot, value);
                return Ok(old.map(|old| words::format_word(&old)).unwrap_or_default());
            }
            Self::Merge { key, value, separator } => {
                let merged = match store.get(keys::entry(slot)) {
                    Some(current) => [&current, &**separator, &**value].concat(),
                    None => value.to_vec(),
                };
                keys::check_value(&merged)?;
                write(context, store, key, slot, &merged);
            }
            Self::Delete { key } => {
                store.delete(keys::entry(slot));
                expiry::clear(store, slot);
                context.emit("delete", key);
            }
            Self::PutIfAbsent { key, value } => {
                if let Some(current) = store.get(keys::entry(slot)) {
                    return Ok(words::format_word(&current));
                }
                put(context, store, key, slot, value);
                return Ok(String::new());
            }
            Self::PutExpiring { key, value, ttl_ms } => {
                write(context, store, key, slot, value);
                expiry::set(context, store, slot, *ttl_ms);
            }
            Self::Expire { ttl_ms, .. } => {
                let exists = store.contains(keys::entry(slot));
                match ttl_ms {
                    Some(ttl_ms) if exists => expiry::set(context, store, slot, *ttl_ms),
                    _ => expiry::clear(store, slot),
                }
                return Ok(exists.to_string());
            }
            Self::Expect { key, value } => {
                if store.get(keys::entry(slot)).as_deref() != value.as_deref() {
                    let key = words::format_word(key);
                    return Err(ChangeError::Coded(format!(
                        "MISMATCH: {key} does not have the expected value"
                    )));
                }
            }
            Self::DeleteRange { start, end } => {
                if let Some(border) = delete_range(context, store, start, end)? {
                    return Err(ChangeError::Coded(layout::crosses_ranges_error(&border)));
                }
            }
            Self::Allocate { name, count } => return Ok(allocate(store, name, slot, *count)?),
            Self::Reset { .. } => store.delete(keys::sequence(slot)),
        }
        Ok("ok".to_owned())
    }
}

/// Deletes some expired keys for each expiry time that `changes` set, so that keys are removed faster than
/// expiring ones are added. The timer alone could not keep up under load.
fn sweep_expired(context: &Context, store: &mut Store, changes: &[Change<'_>]) {
    let deadlines = changes.iter().filter(|change| change.sets_deadline()).count();
    if deadlines > 0 {
        let spare_events = expiry::EVENTS_MAX.saturating_sub(changes.len());
        expiry::sweep(context, store, spare_events.min(SWEPT_PER_DEADLINE * deadlines));
    }
}

/// Deletes the keys of an interval that belong to this range. If the interval continues in another range,
/// returns the boundary between the two.
fn delete_range(
    context: &Context,
    store: &mut Store,
    start: &[u8],
    end: &[u8],
) -> Result<Option<Vec<u8>>, String> {
    let interval = Interval::clip(context, start, end, false)?;
    let (start_key, end_key) = interval.store_bounds(keys::ENTRY);
    store.delete_range(start_key, Some(&end_key));
    expiry::clear_interval(store, &interval);
    let end = interval.border.as_deref().unwrap_or(end);
    context.emit("delete-range", format!("{} {}", words::format_word(start), words::format_word(end)));
    Ok(interval.border)
}

fn put(context: &Context, store: &mut Store, key: &[u8], slot: &[u8], value: &[u8]) {
    expiry::clear(store, slot);
    write(context, store, key, slot, value);
}

/// Sets a value without clearing the key's deadline.
fn write(context: &Context, store: &mut Store, key: &[u8], slot: &[u8], value: &[u8]) {
    store.put(keys::entry(slot), value);
    context.emit("put", key);
}

/// Reserves the next `count` numbers of a sequence. Returns the first and the last, separated by a space.
fn allocate(store: &mut Store, name: &[u8], slot: &[u8], count: u64) -> Result<String, String> {
    let key = keys::sequence(slot);
    let previous = store.get(&key).map_or(0, |last| keys::decode_u64(&last));
    if count == 0 {
        return Err("the count must be at least 1".to_owned());
    }
    let last = previous.checked_add(count).ok_or_else(|| {
        format!("the sequence {} is at {previous} and cannot exceed {}", words::format_word(name), u64::MAX)
    })?;
    store.put(key, last.to_be_bytes());
    Ok(format!("{} {last}", previous + 1))
}
