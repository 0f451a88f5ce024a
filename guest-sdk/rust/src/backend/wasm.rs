//! Implements host calls in a plugin, using the component's imports.

use crate::bindings::caller::quorate::machine::caller;
use crate::bindings::event_key::quorate::machine::event_key;
use crate::bindings::imports::quorate::machine::{host, snapshot_stream, store};
use crate::bindings::outbox::quorate::machine::outbox;
use crate::bindings::range::quorate::machine::range;
use crate::bindings::user::quorate::machine::user;
use crate::{Bounds, Caller, Group, Level, Message, Pair};
use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::hint::black_box;

pub(crate) fn group() -> Group {
    let group = host::group();
    Group { id: group.id, name: group.name }
}

pub(crate) fn caller() -> Option<Caller> {
    caller::get().map(|caller::Identity { tenant, name, role }| Caller { tenant, name, role })
}

type ClaimsImport = fn() -> Option<String>;

thread_local! {
    /// Only `admit_users` refers to the import, so that reading claims cannot open a plugin to users.
    static CLAIMS: Cell<Option<ClaimsImport>> = const { Cell::new(None) };
}

/// Links the imports `user` and `caller`, even if the plugin never calls them.
pub(crate) fn admit_users() {
    black_box::<fn() -> Option<Caller>>(caller);
    CLAIMS.set(Some(black_box::<ClaimsImport>(user::claims)));
}

pub(crate) fn claims() -> Option<String> {
    CLAIMS.get()?()
}

pub(crate) fn routing_key() -> Option<Vec<u8>> {
    range::key()
}

pub(crate) fn position(key: &[u8]) -> Cow<'_, [u8]> {
    // In a group that is partitioned by key order rather than by hash, a key is its own position. The
    // partitioning never changes, so an instance needs to ask the host only once.
    thread_local! { static IS_ORDERED: Cell<bool> = const { Cell::new(false) }; }
    if IS_ORDERED.get() {
        return Cow::Borrowed(key);
    }
    let position = range::position(key);
    IS_ORDERED.set(position.len() == key.len());
    Cow::Owned(position)
}

pub(crate) fn bounds() -> Bounds {
    let (start, end) = range::bounds();
    Bounds { start, end }
}

/// Returns whether this range (shard) owns `position` in the key space. Fetches the range's bounds from the
/// host once per log entry.
pub(crate) fn owns(entry: u64, position: &[u8]) -> bool {
    thread_local! { static CACHE: RefCell<(u64, Bounds)> = const { RefCell::new((0, Bounds::ALL)) }; }
    CACHE.with_borrow_mut(|cache| {
        if cache.0 != entry {
            *cache = (entry, bounds());
        }
        cache.1.contains(position)
    })
}

pub(crate) fn random() -> u64 {
    host::random()
}

pub(crate) fn log(level: Level, message: &str) {
    let level = match level {
        Level::Trace => host::Level::Trace,
        Level::Debug => host::Level::Debug,
        Level::Info => host::Level::Info,
        Level::Warn => host::Level::Warn,
        Level::Error => host::Level::Error,
    };
    host::log(level, message);
}

pub(crate) fn emit(topic: &str, payload: &[u8]) {
    host::emit(topic, payload);
}

pub(crate) fn set_event_key(key: &[u8]) {
    event_key::set(key);
}

pub(crate) fn send(Message { origin, to, key, command, tag }: &Message) {
    outbox::send(origin, to, key, command, tag);
}

pub(crate) fn propose(command: &[u8]) {
    host::propose(command);
}

pub(crate) fn set_timer(id: u64, at_ms: u64) {
    host::set_timer(id, at_ms);
}

pub(crate) fn cancel_timer(id: u64) {
    host::cancel_timer(id);
}

pub(crate) fn store_get(key: &[u8]) -> Option<Vec<u8>> {
    store::get(key)
}

pub(crate) fn store_put(key: &[u8], value: &[u8]) {
    store::put(key, value);
}

pub(crate) fn store_delete(key: &[u8]) {
    store::delete(key);
}

pub(crate) fn store_delete_range(start: &[u8], end: Option<&[u8]>) {
    store::delete_range(start, end);
}

pub(crate) fn store_scan(start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
    let pairs = store::scan(start, end, limit, reverse);
    pairs.into_iter().map(|pair| Pair { key: pair.key, value: pair.value }).collect()
}

pub(crate) fn snapshot_write(chunk: &[u8]) {
    snapshot_stream::write(chunk);
}

pub(crate) fn snapshot_read(limit: usize) -> Vec<u8> {
    snapshot_stream::read(u32::try_from(limit).unwrap_or(u32::MAX))
}
