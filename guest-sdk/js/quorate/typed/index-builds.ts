// Builds indexes in bounded steps, and removes the entries of dropped ones, after an upgrade or an adopted slice.

import { type Binary, fromBytes, toBytes } from "./binary.ts";
import { excerpt } from "./errors.ts";
import { type Host, KEY_BYTES_MAX, type Pair, Store } from "./host.ts";
import { type CompiledIndex, entryKey, indexBase, readFields, violationKey } from "./index-definitions.ts";
import { decodeState, encodeState, type IndexState, IndexStates, NO_INDEXES } from "./index-state.ts";
import { AFTER_ALL_PARTS, DUE_INDEX, ENTRY, ROUTES, ROW, textEnd, VIOLATION } from "./keys.ts";

/** Takes the next step of a build. The SDK's other timers have lower IDs. */
export const BUILD_TIMER = 2 ** 31 - 3;
/** The upgrade timer, if the previous plugin did not request it. That plugin may have ignored the indexes. */
export const FIRST_UPGRADE_TIMER = 2 ** 31 - 2;
export const UPGRADE_TIMER = 2 ** 31 - 1;

const STEP_PAIRS_MAX = 256;
const STEP_WRITES_MAX = 256;
const STEP_ROW_BYTES_MAX = 64 * 1024;

/** Adjacent pairs that a step treats alike: those of one index, table or scheduler, under one route. */
interface Section {
  prefix: Binary;
  route: Binary;
  /** Whether the pairs are entries or violations to delete. */
  isStale: boolean;
  /** The indexes to fill from the pairs, if these are rows. */
  unbuilt: readonly CompiledIndex[];
}

class Step {
  private writes = 0;
  private rowBytes = 0;
  private hasWarned = false;
  private readonly builtTags;
  private readonly unbuilt;

  constructor(
    private readonly store: Store,
    private readonly host: Host,
    indexes: readonly CompiledIndex[],
    { built }: IndexState,
  ) {
    this.builtTags = indexes.filter(({ label }) => built.get(label)).map(({ tag }) => tag);
    this.unbuilt = indexes.filter(({ label }) => !built.get(label));
  }

  /** Returns the next cursor, or undefined if the build has ended. */
  run(cursor: Binary): Binary | undefined {
    const pairs = this.scan(cursor, STEP_PAIRS_MAX);
    let section: Section | undefined;
    let key = "";
    let handled = 0;
    for (const pair of pairs) {
      key = fromBytes(pair.key);
      if (!section || !key.startsWith(section.prefix)) section = this.sectionOf(key);
      if (section.isStale) this.remove(pair);
      else if (section.unbuilt.length) this.add(section, key.slice(section.prefix.length), pair.value);
      handled++;
      if (this.writes >= STEP_WRITES_MAX || this.rowBytes >= STEP_ROW_BYTES_MAX) break;
    }
    if (!section) return undefined;
    const next = section.isStale || section.unbuilt.length ? key + "\0" : afterSection(section.prefix, key);
    return handled < pairs.length || this.scan(next, 1).length ? next : undefined;
  }

  private scan(cursor: Binary, limit: number): Pair[] {
    return this.store.raw.scan(toBytes(this.store.shortBound(cursor)), toBytes(DUE_INDEX), limit, false);
  }

  private sectionOf(key: Binary): Section {
    const routeEnd = textEnd(key, ROUTES.length);
    const kind = key[routeEnd];
    let end = routeEnd + 1;
    if (kind === ENTRY || kind === ROW) end = textEnd(key, end);
    if (kind === ENTRY) end = textEnd(key, end);
    const tag = key.slice(routeEnd, end);
    return {
      prefix: key.slice(0, end),
      route: key.slice(ROUTES.length, routeEnd),
      isStale: kind === ENTRY && !this.builtTags.includes(tag),
      unbuilt: this.unbuilt.filter(({ table }) => table.tag === tag),
    };
  }

  private remove({ key }: Pair): void {
    this.store.raw.delete(key);
    this.writes++;
  }

  private add({ route, unbuilt }: Section, key: Binary, value: Uint8Array): void {
    this.rowBytes += value.length;
    const row = readFields(this.host.text.decode(value));
    for (let at = 0, index; (index = unbuilt[at]); at++) {
      const base = indexBase(index, route);
      const entry = entryKey(index, base, key, row);
      if (entry === undefined) continue;
      this.writes++;
      if (entry.length > KEY_BYTES_MAX) this.violate(index, base, key, "has values that are too long");
      else if (index.isUnique && (this.store.get(entry) ?? key) !== key)
        this.violate(index, base, key, "is a duplicate");
      else this.store.put(entry, key);
    }
  }

  private violate(index: CompiledIndex, base: Binary, key: Binary, problem: string): void {
    this.store.put(violationKey(base, key), key);
    if (this.hasWarned) return;
    this.hasWarned = true;
    const row = excerpt(index.table.keys.json(key));
    this.host.log("warn", [`${index.subject} is violated: row ${row} ${problem}; change or delete the row`]);
  }
}

/** The cursor that skips the pairs under `prefix`. Violations have a longer prefix, and follow `prefix FF` themselves. */
function afterSection(prefix: Binary, key: Binary): Binary {
  return prefix + (key[prefix.length] === VIOLATION ? VIOLATION : "") + AFTER_ALL_PARTS;
}

export class IndexBuilder {
  private readonly store;
  private readonly states;

  constructor(
    private readonly host: Host,
    private readonly indexes: readonly CompiledIndex[],
  ) {
    this.store = new Store(host.store);
    this.states = new IndexStates(this.store, indexes);
  }

  /** Handles the build's timer and the upgrade timer. */
  fired(timer: number, nowMs: number): void {
    const { states } = this;
    const stored = states.read();
    const isAbsent = stored === states.absent;
    if (timer === BUILD_TIMER ? !stored.cursor : isAbsent && !this.indexes.length) return;
    // An absent state does not say which indexes the previous plugin had.
    if (isAbsent || timer === FIRST_UPGRADE_TIMER) this.step(states.restarted(NO_INDEXES), nowMs);
    else if (!states.matches(stored)) this.step(states.restarted(stored), nowMs);
    else if (stored.cursor) this.step(stored, nowMs);
  }

  /** Returns what follows the pairs of a slice. */
  released(): Binary {
    return encodeState(this.states.read());
  }

  /** Takes what followed the pairs of a slice, whose source may run another version of the plugin. */
  adopted(encoded: Binary, nowMs: number): void {
    const { states } = this;
    const [own, source] = [states.read(), decodeState(encoded)];
    // A running build may have passed some of the adopted entries, and would then delete only the others.
    const mustRestart = own.cursor || source.cursor || !states.matches(source);
    if (mustRestart) this.continueWith(states.restarted(own, source), nowMs);
    else if (own === states.absent && this.indexes.length) states.write(states.complete);
  }

  private step(state: IndexState, nowMs: number): void {
    const cursor = new Step(this.store, this.host, this.indexes, state).run(state.cursor);
    if (cursor === undefined) this.states.write(this.states.complete);
    else this.continueWith({ cursor, built: state.built }, nowMs);
  }

  private continueWith(state: IndexState, nowMs: number): void {
    this.states.write(state);
    this.host.setTimer(BUILD_TIMER, nowMs);
  }
}
