//! Multiplexes any number of scheduled calls onto 33 timers: one dispatcher, which selects the due calls, and
//! 32 that each run one call. `docs/reference/typed.md` specifies the scheme.

use crate::{
    layout::{CallId, DISPATCH_TIME, DUE_INDEX, SLOTS, SWEEP_CURSOR},
    raw::{Context, Pair, Store},
};

/// The ID of the dispatcher's timer. Each timer with a lower ID runs one call.
const DISPATCHER_TIMER: u8 = 32;
/// The last slot's timer. While that slot is empty, it runs the sweep that retries failing calls after an upgrade.
const SWEEP_TIMER: u8 = DISPATCHER_TIMER - 1;
/// The most calls that one step of the sweep examines: as many as the dispatcher starts at once.
const SWEEP_CALLS_MAX: u8 = DISPATCHER_TIMER;
/// The first attempt of a call may still be waiting for its timer.
const FAILING_ATTEMPTS_MIN: u32 = 2;
const REQUEST_BYTES_MAX: usize = 64 * 1024;
const RETRY_DELAY_SECONDS_MAX: u64 = 3600;
/// If the dispatcher is overdue by more than this, its timer is assumed to be lost, and is set again.
const OVERDUE_MS_MAX: u64 = 60_000;

pub(crate) struct PendingCall {
    due_ms: u64,
    pub(crate) attempts: u32,
    /// The request of a scheduled method, or the answer for a callback.
    pub(crate) request: Vec<u8>,
}

impl PendingCall {
    pub(crate) fn decode(value: &[u8]) -> Option<Self> {
        let (due_ms, rest) = value.split_first_chunk()?;
        let (attempts, request) = rest.split_first_chunk()?;
        let (due_ms, attempts) = (u64::from_be_bytes(*due_ms), u32::from_be_bytes(*attempts));
        Some(Self { due_ms, attempts, request: request.to_vec() })
    }
}

fn get(store: &Store, id: &CallId) -> Option<PendingCall> {
    PendingCall::decode(&store.get(id.key())?)
}

fn insert(store: &mut Store, id: &CallId, call: &PendingCall) {
    store.put(
        id.key(),
        [&call.due_ms.to_be_bytes()[..], &call.attempts.to_be_bytes(), &call.request].concat(),
    );
    store.put(id.index_key(call.due_ms), []);
}

pub(crate) fn remove(store: &mut Store, id: &CallId) -> Option<PendingCall> {
    let call = get(store, id)?;
    store.delete(id.key());
    store.delete(id.index_key(call.due_ms));
    Some(call)
}

#[track_caller]
pub(crate) fn schedule(context: &Context, store: &mut Store, id: &CallId, time_ms: u64, request: Vec<u8>) {
    assert!(request.len() <= REQUEST_BYTES_MAX, "a scheduled call exceeds 64 KiB; keep its data in a table");
    let due_ms = time_ms.max(context.time_ms());
    remove(store, id);
    insert(store, id, &PendingCall { due_ms, attempts: 0, request });
    dispatch_by(context, store, due_ms);
}

/// Returns the due time and index key of the scheduled call that `pair` stores, or `None` for any other pair.
pub(crate) fn index_entry(pair: &Pair) -> Option<(u64, Vec<u8>)> {
    let id = CallId::from_key(&pair.key)?;
    let due_ms = u64::from_be_bytes(*pair.value.first_chunk()?);
    Some((due_ms, id.index_key(due_ms)))
}

/// Ensures that the dispatcher runs by `due_ms`, which must not be in the past.
pub(crate) fn dispatch_by(context: &Context, store: &mut Store, due_ms: u64) {
    let now_ms = context.time_ms();
    match store.get(DISPATCH_TIME).and_then(|time| time.try_into().ok()).map(u64::from_be_bytes) {
        Some(set_ms) if now_ms.saturating_sub(set_ms) > OVERDUE_MS_MAX => {
            set_dispatcher(context, store, now_ms);
        }
        // Setting the timer again would postpone it by the group's minimum delay.
        Some(set_ms) if set_ms <= due_ms => {}
        _ => set_dispatcher(context, store, due_ms),
    }
}

fn set_dispatcher(context: &Context, store: &mut Store, time_ms: u64) {
    store.put(DISPATCH_TIME, time_ms.to_be_bytes());
    context.set_timer(DISPATCHER_TIMER.into(), time_ms);
}

/// Handles a timer, and returns the call to run, if any.
pub(crate) fn on_timer(context: &Context, store: &mut Store, timer: u64) -> Option<(CallId, PendingCall)> {
    if timer == u64::from(DISPATCHER_TIMER) {
        dispatch(context, store);
        return None;
    }
    if timer == u64::from(SWEEP_TIMER) && store.get(slot_key(SWEEP_TIMER)).is_none() {
        sweep(context, store);
        return None;
    }
    let slot = slot_key(timer.try_into().ok()?);
    let id = CallId::from_key(&store.get(&slot)?)?;
    store.delete(slot);
    // If the stored call has no attempts, it replaced the dispatched call and must not run yet.
    get(store, &id).filter(|call| call.attempts > 0)?;
    remove(store, &id).map(|call| (id, call))
}

fn slot_key(slot: u8) -> Vec<u8> {
    [SLOTS, &[slot]].concat()
}

fn earliest(store: &Store) -> Option<(u64, CallId)> {
    CallId::from_index_key(&store.prefix(DUE_INDEX).page(1).next()?.key)
}

/// Assigns each due call to a timer that runs it. Records the call's retry before it runs, because a failed
/// call cannot write anything.
fn dispatch(context: &Context, store: &mut Store) {
    let now_ms = context.time_ms();
    let mut used_slots = 0;
    for slot in 0..DISPATCHER_TIMER {
        let Some((due_ms, id)) = earliest(store).filter(|(due_ms, _)| *due_ms <= now_ms) else { break };
        used_slots += 1;
        store.delete(id.index_key(due_ms));
        let Some(mut call) = get(store, &id) else { continue };
        call.due_ms = now_ms + 2_u64.saturating_pow(call.attempts).min(RETRY_DELAY_SECONDS_MAX) * 1000;
        call.attempts = call.attempts.saturating_add(1);
        insert(store, &id, &call);
        store.put(slot_key(slot), id.key());
        context.set_timer(slot.into(), now_ms);
    }
    match earliest(store) {
        Some((due_ms, _)) => set_dispatcher(context, store, due_ms.max(now_ms)),
        None => store.delete(DISPATCH_TIME),
    }
    resume_sweep(context, store, used_slots);
}

fn resume_sweep(context: &Context, store: &mut Store, used_slots: u8) {
    if store.get(SWEEP_CURSOR).is_none() {
        return;
    }
    if used_slots == DISPATCHER_TIMER {
        set_dispatcher(context, store, context.time_ms());
    } else {
        store.delete(slot_key(SWEEP_TIMER));
        context.set_timer(SWEEP_TIMER.into(), context.time_ms());
    }
}

fn get_failing(store: &Store, id: &CallId) -> Option<PendingCall> {
    get(store, id).filter(|call| call.attempts >= FAILING_ATTEMPTS_MIN)
}

/// Returns whether the call was failing.
pub(crate) fn cancel_failing(store: &mut Store, id: &CallId) -> bool {
    get_failing(store, id).and_then(|_| remove(store, id)).is_some()
}

/// Repeats the last attempt now, so that the call gets no closer to giving up. Returns whether it was failing.
pub(crate) fn retry_failing(context: &Context, store: &mut Store, id: &CallId) -> bool {
    let Some(call) = get_failing(store, id) else { return false };
    let now_ms = context.time_ms();
    if call.due_ms > now_ms {
        store.delete(id.index_key(call.due_ms));
        insert(store, id, &PendingCall { due_ms: now_ms, attempts: call.attempts - 1, ..call });
    }
    dispatch_by(context, store, now_ms);
    true
}

/// Starts to retry all failing calls.
pub(crate) fn on_upgrade(context: &Context, store: &mut Store) {
    sweep_below(context, store, &due_after(context.time_ms() + RETRY_DELAY_SECONDS_MAX * 1000));
}

fn sweep(context: &Context, store: &mut Store) {
    let Some(mut cursor) = store.get(SWEEP_CURSOR) else { return };
    store.delete(SWEEP_CURSOR);
    for entry in waiting(context, store, &cursor, SWEEP_CALLS_MAX) {
        if let Some((_, id)) = CallId::from_index_key(&entry.key) {
            retry_failing(context, store, &id);
        }
        cursor = entry.key;
    }
    sweep_below(context, store, &cursor);
}

fn sweep_below(context: &Context, store: &mut Store, cursor: &[u8]) {
    if !waiting(context, store, cursor, 1).is_empty() {
        store.put(SWEEP_CURSOR, cursor);
        // Only the dispatcher knows that a slot's call has had its attempt.
        if store.get(slot_key(SWEEP_TIMER)).is_some() {
            dispatch_by(context, store, context.time_ms());
        } else {
            context.set_timer(SWEEP_TIMER.into(), context.time_ms());
        }
    }
}

/// Descends, because a call that fails again moves up, and must not be found twice.
fn waiting(context: &Context, store: &Store, cursor: &[u8], limit: u8) -> Vec<Pair> {
    let start = due_after(context.time_ms());
    store
        .range(cursor.min(&start[..]), Some(cursor))
        .reversed()
        .page(limit.into())
        .take(limit.into())
        .collect()
}

/// Returns the start of the index entries that are due after `time_ms`.
fn due_after(time_ms: u64) -> Vec<u8> {
    [DUE_INDEX, &(time_ms + 1).to_be_bytes()].concat()
}
