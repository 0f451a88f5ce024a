//! An ordered key-value store, as a store machine. See ../../README.md for its commands and queries.

use quorate_guest::{
    Callback, Context, Host, Lifecycle, Rejection, Reply, Store, StoreMachine, StoreTimers, StoreUpgrade,
    StoreView,
};

const KEY_BYTES_MAX: usize = 1024;
/// The ID of the only timer.
const EXPIRY_TIMER: u64 = 0;
/// The maximum number of keys that expire in one timer call, which must stay within the limits of a command.
/// The next call continues.
const KEYS_PER_FIRING_MAX: usize = 100;
/// Store layout: `k` + key holds a value, and `e` + time + key is an entry in the expiry index.
const VALUE_PREFIX: &[u8] = b"k";
const EXPIRY_PREFIX: &[u8] = b"e";
/// State version 0 stored values under `v` + key.
const V0_VALUE_PREFIX: &[u8] = b"v";

#[derive(Default)]
struct Dictionary;

impl StoreMachine for Dictionary {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let (verb, rest) = split_first_word(command);
        match (verb, words(rest).as_slice()) {
            (b"trap", []) => panic!("the `trap` command always traps"),
            (b"delete-range", [start, end]) => {
                store.delete_range(value_key(start), Some(&range_end_key(end)));
                return Ok("ok".into());
            }
            _ => {}
        }
        let (key, value) = split_first_word(rest);
        if !(1..=KEY_BYTES_MAX).contains(&key.len()) {
            return Err(format!("a key has 1 to {KEY_BYTES_MAX} bytes").into());
        }
        match verb {
            b"put" => {}
            b"create" if store.contains(value_key(key)) => {
                return Err([key, b" has a value"].concat().into());
            }
            b"create" => {}
            b"swap" => {
                let previous = store.get(value_key(key)).unwrap_or_default();
                put(context, store, key, value);
                return Ok(previous.into());
            }
            b"delete" if value.is_empty() => {
                store.delete(value_key(key));
                context.emit("delete", key);
                return Ok("ok".into());
            }
            b"expire" => return expire(context, store, key, value),
            _ => return Err([b"unknown command ", verb].concat().into()),
        }
        put(context, store, key, value);
        Ok("ok".into())
    }

    fn query(&self, _host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        let (verb, rest) = split_first_word(request);
        match (verb, words(rest).as_slice()) {
            (b"get", [key]) => {
                let value = store.get(value_key(key));
                value.map(Reply::from).ok_or_else(|| [*key, b" has no value"].concat().into())
            }
            (b"scan", [start, end, limit]) => scan(store, start, end, limit, false),
            (b"reverse-scan", [start, end, limit]) => scan(store, start, end, limit, true),
            (b"count", []) => Ok(store.prefix(VALUE_PREFIX).count().to_string().into()),
            _ => Err([b"unknown query ", verb].concat().into()),
        }
    }
}

fn put(context: &Context, store: &mut Store, key: &[u8], value: &[u8]) {
    store.put(value_key(key), value);
    context.emit("put", key);
}

fn expire(context: &Context, store: &mut Store, key: &[u8], word: &[u8]) -> Result<Reply, Rejection> {
    let Some(time_ms) = parse_number(word) else { return Err([b"not a time: ", word].concat().into()) };
    if !store.contains(value_key(key)) {
        return Err([key, b" has no value"].concat().into());
    }
    // Setting a timer that is already due would postpone it, so only ever move it to an earlier time.
    let first = store.prefix(EXPIRY_PREFIX).page(1).next();
    if first.is_none_or(|first| time_ms.max(context.time_ms()) < expiry_time(&first.key)) {
        context.set_timer(EXPIRY_TIMER, time_ms);
    }
    store.put([EXPIRY_PREFIX, &time_ms.to_be_bytes(), key].concat(), "");
    Ok("ok".into())
}

/// Sets the timer for the earliest expiry.
fn set_timer(context: &Context, store: &StoreView) {
    if let Some(first) = store.prefix(EXPIRY_PREFIX).page(1).next() {
        context.set_timer(EXPIRY_TIMER, expiry_time(&first.key));
    }
}

/// Returns the time in a key of the expiry index.
fn expiry_time(stored: &[u8]) -> u64 {
    let time = stored.get(1..9).and_then(|bytes| bytes.try_into().ok());
    u64::from_be_bytes(time.unwrap_or_default())
}

fn scan(
    store: &StoreView,
    start: &[u8],
    end: &[u8],
    limit: &[u8],
    reverse: bool,
) -> Result<Reply, Rejection> {
    let limit = parse_number(limit).ok_or_else(|| [b"not a number: ", limit].concat())?;
    let pairs = store.range(value_key(start), Some(&range_end_key(end)));
    let pairs = if reverse { pairs.reversed() } else { pairs };
    let mut text = Vec::new();
    for pair in pairs.take(usize::try_from(limit).unwrap_or(usize::MAX)) {
        if !text.is_empty() {
            text.push(b'\n');
        }
        text.extend([&pair.key[1..], b" ", &pair.value].concat());
    }
    Ok(text.into())
}

impl StoreTimers for Dictionary {
    fn fired(&self, context: &Context, store: &mut Store, _timer: u64) -> Result<(), Rejection> {
        let end = [EXPIRY_PREFIX, &(context.time_ms() + 1).to_be_bytes()].concat();
        let due: Vec<_> =
            store.range(EXPIRY_PREFIX, Some(&end)).take(KEYS_PER_FIRING_MAX).map(|pair| pair.key).collect();
        for stored in due {
            let key = &stored[9..];
            store.delete(&stored);
            store.delete(value_key(key));
            context.emit("expired", key);
        }
        set_timer(context, store);
        Ok(())
    }
}

impl StoreUpgrade for Dictionary {
    const STATE_VERSION: u32 = 1;

    fn migrate(&self, store: &mut Store, from: u32) -> Result<(), String> {
        if from != 0 {
            return Err(format!("unknown state version {from}"));
        }
        let old: Vec<_> = store.prefix(V0_VALUE_PREFIX).collect();
        for pair in old {
            store.delete(&pair.key);
            store.put(value_key(&pair.key[1..]), &pair.value);
        }
        Ok(())
    }
}

impl Lifecycle for Dictionary {
    fn leader_start(&self, callback: &Callback<Self>, term: u64) {
        callback.info(format_args!("became leader in term {term}"));
    }

    fn leader_stop(&self, callback: &Callback<Self>, term: u64) {
        callback.info(format_args!("stopped leading in term {term}"));
    }

    fn start_following(&self, callback: &Callback<Self>, leader: u64, term: u64) {
        callback.info(format_args!("started following {leader} in term {term}"));
    }

    fn stop_following(&self, callback: &Callback<Self>, leader: u64, term: u64) {
        callback.info(format_args!("stopped following {leader} in term {term}"));
    }

    fn configuration_committed(
        &self,
        callback: &Callback<Self>,
        index: u64,
        voters: &[u64],
        learners: &[u64],
    ) {
        let list = |ids: &[u64]| ids.iter().map(|id| format!(" {id}")).collect::<String>();
        callback.info(format_args!("members at {index}: voters{}, learners{}", list(voters), list(learners)));
    }

    fn error(&self, callback: &Callback<Self>, message: &str) {
        callback.warn(format_args!("stopped: {message}"));
    }

    fn shutdown(&self, callback: &Callback<Self>) {
        callback.info("shutting down");
    }
}

/// Splits at the first space.
fn split_first_word(text: &[u8]) -> (&[u8], &[u8]) {
    match text.iter().position(|byte| *byte == b' ') {
        Some(space) => (&text[..space], &text[space + 1..]),
        None => (text, &[]),
    }
}

fn words(text: &[u8]) -> Vec<&[u8]> {
    if text.is_empty() { Vec::new() } else { text.split(|byte| *byte == b' ').collect() }
}

fn parse_number(word: &[u8]) -> Option<u64> {
    let is_all_digits = word.iter().all(u8::is_ascii_digit);
    if is_all_digits { str::from_utf8(word).ok()?.parse().ok() } else { None }
}

fn value_key(key: &[u8]) -> Vec<u8> {
    [VALUE_PREFIX, key].concat()
}

/// Returns the end key of a range. `-` means unbounded.
fn range_end_key(word: &[u8]) -> Vec<u8> {
    if word == b"-" { b"l".to_vec() } else { value_key(word) }
}

quorate_guest::export_store_machine!(Dictionary, lifecycle, timers, upgrade);
