// Any number of scheduled calls on a fixed number of host timers. The dispatcher records each attempt in its own
// callback, so a call that traps is retried and blocks no other call.

import { type Binary, fromBytes, readU32, readU64, toBytes, u32, u64 } from "./binary.ts";
import type { Host, Pair, Store } from "./host.ts";
import { CALL, DISPATCH_TIME, DUE_INDEX, ROUTES, SLOTS, SWEEP_CURSOR, text, textEnd } from "./keys.ts";

/** Timers below this ID each run one call. */
const SLOT_COUNT = 32;
export const DISPATCHER = SLOT_COUNT;
/** The last slot's timer. While that slot is empty, it runs the sweep that retries failing calls after an upgrade. */
const SWEEPER = SLOT_COUNT - 1;
/** The first attempt of a call may still be waiting for its timer. */
const FAILING_ATTEMPTS_MIN = 2;
const REQUEST_BYTES_MAX = 64 * 1024;
const RETRY_DELAY_MS_MIN = 1000;
const RETRY_DELAY_MS_MAX = 3_600_000;
/** A dispatcher that is this late is presumed lost. */
const OVERDUE_MS_MAX = 60_000;
const TIME_BYTES = 8;
const HEADER_BYTES = TIME_BYTES + 4;
const INDEX_ROUTE_START = DUE_INDEX.length + TIME_BYTES;

/** `route` and `id` are encoded, here and in the scheduler's parameters. */
export interface Call {
  route: Binary;
  id: Binary;
  dueMs: number;
  attempts: number;
  /** Stays bytes, because converting a batch of large requests would exhaust the fuel of the dispatcher. */
  request: Uint8Array;
}

const callKey = (route: Binary, id: Binary) => ROUTES + route + CALL + id;
const indexKey = (call: Call) => DUE_INDEX + u64(call.dueMs) + call.route + call.id;
const slotKey = (slot: number) => SLOTS + String.fromCharCode(slot);

/** Returns the index key of a pair that is a scheduled call. */
function indexKeyOf(pair: Pair): Binary | undefined {
  const key = fromBytes(pair.key);
  const routeEnd = textEnd(key, ROUTES.length);
  if (key[routeEnd] !== CALL) return undefined;
  const due = fromBytes(pair.value.subarray(0, TIME_BYTES));
  return DUE_INDEX + due + key.slice(ROUTES.length, routeEnd) + key.slice(routeEnd + CALL.length);
}

export class Scheduler {
  constructor(
    private readonly store: Store,
    private readonly host: Host,
  ) {}

  schedule(route: Binary, id: Binary, atMs: number, request: Uint8Array, nowMs: number): void {
    if (request.length > REQUEST_BYTES_MAX) {
      throw new RangeError(`a scheduled call exceeds ${REQUEST_BYTES_MAX} bytes; keep its data in a table`);
    }
    const dueMs = Math.max(atMs, nowMs);
    this.cancel(route, id);
    this.write({ route, id, dueMs, attempts: 0, request });
    this.dispatchBy(dueMs, nowMs);
  }

  /** Schedules a call for now without replacing another: its ID is `name`, followed by as many `+` as that takes. */
  add(route: Binary, name: string, request: Uint8Array, nowMs: number): void {
    let id = text(name);
    while (this.read(route, id)) id = text((name += "+"));
    this.write({ route, id, dueMs: nowMs, attempts: 0, request });
    this.dispatchBy(nowMs, nowMs);
  }

  hasCallDueBy(timeMs: number): boolean {
    return this.store.firstKey(DUE_INDEX, DUE_INDEX + u64(timeMs + 1)) !== undefined;
  }

  /** Updates the index after a row or call has left the range. */
  released(pair: Pair): void {
    const key = indexKeyOf(pair);
    if (key) this.store.delete(key);
  }

  /** Updates the index and the dispatcher after a row or call has entered the range. */
  adopted(pair: Pair, nowMs: number): void {
    const key = indexKeyOf(pair);
    if (!key) return;
    this.store.put(key, "");
    this.dispatchBy(Math.max(readU64(key, DUE_INDEX.length), nowMs), nowMs);
  }

  private dispatchBy(dueMs: number, nowMs: number): void {
    const stored = this.store.get(DISPATCH_TIME);
    const dispatchMs = stored ? readU64(stored, 0) : Infinity;
    // Setting a timer that is already due would postpone it.
    if (dueMs < dispatchMs) this.setDispatcher(dueMs);
    else if (nowMs - dispatchMs > OVERDUE_MS_MAX) this.setDispatcher(nowMs);
  }

  cancel(route: Binary, id: Binary): void {
    const call = this.read(route, id);
    if (call) this.remove(call);
  }

  /** Returns whether the call was failing. */
  cancelFailing(route: Binary, id: Binary): boolean {
    const call = this.read(route, id);
    if (!call || call.attempts < FAILING_ATTEMPTS_MIN) return false;
    this.remove(call);
    return true;
  }

  /** Repeats the last attempt now, so that the call gets no closer to giving up. Returns whether it was failing. */
  retryFailing(route: Binary, id: Binary, nowMs: number): boolean {
    const call = this.read(route, id);
    if (!call || call.attempts < FAILING_ATTEMPTS_MIN) return false;
    if (call.dueMs > nowMs) {
      this.store.delete(indexKey(call));
      this.write({ ...call, dueMs: nowMs, attempts: call.attempts - 1 });
    }
    this.dispatchBy(nowMs, nowMs);
    return true;
  }

  /** Starts to retry all failing calls. */
  upgraded(nowMs: number): void {
    this.sweepBelow(DUE_INDEX + u64(nowMs + RETRY_DELAY_MS_MAX + 1), nowMs);
  }

  private sweepBelow(cursor: Binary, nowMs: number): void {
    if (!this.store.firstKey(DUE_INDEX + u64(nowMs + 1), cursor)) return;
    this.store.put(SWEEP_CURSOR, cursor);
    // Only the dispatcher knows that a slot's call has had its attempt.
    if (this.store.get(slotKey(SWEEPER))) this.dispatchBy(nowMs, nowMs);
    else this.host.setTimer(SWEEPER, nowMs);
  }

  private resumeSweep(usedSlots: number, nowMs: number): void {
    if (!this.store.get(SWEEP_CURSOR)) return;
    if (usedSlots === SLOT_COUNT) {
      this.setDispatcher(nowMs);
    } else {
      this.store.delete(slotKey(SWEEPER));
      this.host.setTimer(SWEEPER, nowMs);
    }
  }

  /** Descends, because a call that fails again moves up, and must not be found twice. */
  private sweep(nowMs: number): void {
    let cursor = this.store.get(SWEEP_CURSOR);
    if (!cursor) return;
    this.store.delete(SWEEP_CURSOR);
    const [pairs] = this.store.batches(DUE_INDEX + u64(nowMs + 1), cursor, true, SLOT_COUNT);
    if (!pairs) return;
    for (const pair of pairs) {
      cursor = fromBytes(pair.key);
      const routeEnd = textEnd(cursor, INDEX_ROUTE_START);
      this.retryFailing(cursor.slice(INDEX_ROUTE_START, routeEnd), cursor.slice(routeEnd), nowMs);
    }
    this.sweepBelow(cursor, nowMs);
  }

  /** Handles a timer, and returns the call that must run now, if any. */
  fired(timer: number, nowMs: number): Call | undefined {
    if (timer === DISPATCHER) this.dispatch(nowMs);
    else if (timer === SWEEPER && !this.store.get(slotKey(SWEEPER))) this.sweep(nowMs);
    const key = timer >= 0 && timer < SLOT_COUNT && this.store.get(slotKey(timer));
    if (!key) return undefined;
    this.store.delete(slotKey(timer));
    const routeEnd = textEnd(key, ROUTES.length);
    const call = this.read(key.slice(ROUTES.length, routeEnd), key.slice(routeEnd + CALL.length));
    // The call may have been canceled or replaced since it was dispatched.
    if (!call?.attempts) return undefined;
    this.remove(call);
    return call;
  }

  private dispatch(nowMs: number): void {
    let slot = 0;
    for (const pair of this.store.scan(DUE_INDEX, DUE_INDEX + u64(nowMs + 1), false, SLOT_COUNT)) {
      const key = fromBytes(pair.key);
      const routeEnd = textEnd(key, INDEX_ROUTE_START);
      const call = this.read(key.slice(INDEX_ROUTE_START, routeEnd), key.slice(routeEnd));
      this.store.delete(key);
      if (call) {
        const delayMs = Math.min(RETRY_DELAY_MS_MIN * 2 ** call.attempts, RETRY_DELAY_MS_MAX);
        this.write({ ...call, dueMs: nowMs + delayMs, attempts: call.attempts + 1 });
        this.store.put(slotKey(slot), callKey(call.route, call.id));
        this.host.setTimer(slot, nowMs);
      }
      if (++slot === SLOT_COUNT) break;
    }
    const next = this.store.firstKey(DUE_INDEX, SLOTS);
    if (next) this.setDispatcher(Math.max(readU64(next, DUE_INDEX.length), nowMs));
    else this.store.delete(DISPATCH_TIME);
    this.resumeSweep(slot, nowMs);
  }

  private setDispatcher(atMs: number): void {
    this.store.put(DISPATCH_TIME, u64(atMs));
    this.host.setTimer(DISPATCHER, atMs);
  }

  private read(route: Binary, id: Binary): Call | undefined {
    const value = this.host.store.get(toBytes(callKey(route, id)));
    if (!value) return undefined;
    const header = fromBytes(value.subarray(0, HEADER_BYTES));
    return {
      route,
      id,
      dueMs: readU64(header, 0),
      attempts: readU32(header, TIME_BYTES),
      request: value.subarray(HEADER_BYTES),
    };
  }

  private write(call: Call): void {
    const value = new Uint8Array(HEADER_BYTES + call.request.length);
    value.set(toBytes(u64(call.dueMs) + u32(call.attempts)));
    value.set(call.request, HEADER_BYTES);
    this.host.store.put(toBytes(callKey(call.route, call.id)), value);
    this.store.put(indexKey(call), "");
  }

  private remove(call: Call): void {
    this.store.delete(callKey(call.route, call.id));
    this.store.delete(indexKey(call));
  }
}
