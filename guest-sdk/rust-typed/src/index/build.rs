//! Builds new indexes and deletes dropped ones in bounded steps, after an upgrade or the adoption of a slice.

use super::{definition::Indexes, state::State};
use crate::{
    layout::{self, INDEX_STATE, KEY_BYTES_MAX, ROUTED, ROUTES},
    raw::{Context, Pair, SnapshotReader, SnapshotWriter, Store, StoreView},
    wire,
};
use std::io::{self, Read, Write};

/// The timer that the host fires in the entry of an upgrade, if the previous plugin also requested it.
pub(crate) const UPGRADE_TIMER: u64 = (1 << 31) - 1;
/// The same timer after any other plugin, which may have changed rows without their entries.
const FIRST_UPGRADE_TIMER: u64 = UPGRADE_TIMER - 1;
pub(crate) const BUILD_TIMER: u64 = UPGRADE_TIMER - 2;

const STEP_PAIRS_MAX: u32 = 256;
const STEP_WRITES_MAX: usize = 256;
const STEP_DECODED_BYTES_MAX: usize = 64 * 1024;
/// The maximum total size of the pairs, if there are several, that the host returns for one scan.
const SCAN_BYTES_MAX: usize = 1024 * 1024;

/// Handles the upgrade timer or the build's timer.
pub(crate) fn on_timer(context: &Context, store: &mut Store, indexes: &Indexes, timer: u64) {
    let stored = State::load(store);
    if stored.is_none() && (timer == BUILD_TIMER || indexes.definitions.is_empty()) {
        return;
    }
    let trusted = stored.filter(|_| timer != FIRST_UPGRADE_TIMER);
    let mut state = State::built(indexes);
    match trusted {
        Some(old) if old.has_same_definitions(&state) => state = old,
        old => {
            state.intersect(&old.unwrap_or_default());
            state.cursor = ROUTES.into();
        }
    }
    if !state.cursor.is_empty() {
        step(context, store, indexes, &mut state);
        state.save(store);
    }
}

/// Appends the index state to a slice.
pub(crate) fn release(store: &StoreView, indexes: &Indexes, slice: &mut SnapshotWriter) -> io::Result<()> {
    match store.get(INDEX_STATE) {
        Some(state) => slice.write_all(&state),
        None if indexes.definitions.is_empty() => Ok(()),
        None => slice.write_all(indexes.built_state),
    }
}

/// Reads the index state at the end of a slice, and restarts the build unless none is running and the
/// adopted entries are the plugin's.
pub(crate) fn adopt(
    context: &Context,
    store: &mut Store,
    indexes: &Indexes,
    slice: &mut SnapshotReader,
) -> io::Result<()> {
    let mut bytes = Vec::new();
    slice.read_to_end(&mut bytes)?;
    let source = if bytes.is_empty() { Some(State::default()) } else { State::decode(&bytes) };
    let source = source.ok_or_else(|| io::Error::other("the slice ends with an invalid index state"))?;
    let (mut state, own) = (State::built(indexes), State::load(store));
    // A running build may have passed some of the adopted entries, and would then delete only the others.
    let is_building = own.as_ref().is_some_and(|own| !own.cursor.is_empty());
    if !is_building && source.cursor.is_empty() && source.has_same_definitions(&state) {
        if !indexes.definitions.is_empty() && own.is_none() {
            state.save(store);
        }
        return Ok(());
    }
    state.intersect(&source);
    if let Some(own) = own {
        state.intersect(&own);
    }
    state.cursor = ROUTES.into();
    state.save(store);
    context.set_timer(BUILD_TIMER, context.time_ms());
    Ok(())
}

/// Advances the build of `state`, which lists exactly the plugin's indexes.
fn step(context: &Context, store: &mut Store, indexes: &Indexes, state: &mut State) {
    let mut pairs = scan(store, &state.cursor, STEP_PAIRS_MAX).into_iter();
    let mut step = Step { context, indexes, state, writes: 0, decoded_bytes: 0, has_warned: false };
    let mut cursor = None;
    for pair in pairs.by_ref() {
        cursor = Some(step.handle(store, &pair).unwrap_or_else(|| [&pair.key[..], &[0]].concat()));
        if step.writes >= STEP_WRITES_MAX || step.decoded_bytes >= STEP_DECODED_BYTES_MAX {
            break;
        }
    }
    match cursor {
        Some(cursor) if pairs.len() > 0 || !scan(store, &cursor, 1).is_empty() => {
            state.cursor = cursor;
            context.set_timer(BUILD_TIMER, context.time_ms());
        }
        _ => *state = State::built(indexes),
    }
}

/// Returns the result of one scan of the host. Further pages would make a step differ from that of other SDKs.
fn scan(store: &StoreView, cursor: &[u8], limit: u32) -> Vec<Pair> {
    // The cursor after a key of the maximum length is one byte too long for the host. If it is longer than
    // that, the group has a higher limit.
    let start = if cursor.len() == KEY_BYTES_MAX + 1 { layout::ceiling(cursor) } else { cursor.to_vec() };
    let (mut pairs, mut bytes) = (Vec::new(), 0);
    for pair in store.range(start, Some(layout::DUE_INDEX)).page(limit).take(limit as usize) {
        bytes += pair.key.len() + pair.value.len();
        if bytes > SCAN_BYTES_MAX && !pairs.is_empty() {
            break;
        }
        pairs.push(pair);
    }
    pairs
}

struct Step<'a> {
    context: &'a Context,
    indexes: &'a Indexes,
    state: &'a State,
    writes: usize,
    decoded_bytes: usize,
    has_warned: bool,
}

impl Step<'_> {
    /// Handles one pair. If the build can skip all pairs like it, returns the store key that follows them.
    fn handle(&mut self, store: &mut Store, pair: &Pair) -> Option<Vec<u8>> {
        let (_, mut rest) = ROUTED.split(&pair.key)?;
        let before = |rest: &[u8]| &pair.key[..pair.key.len() - rest.len()];
        let route = before(rest);
        match *rest.split_off_first()? {
            layout::ENTRY => {
                let (table, name) = (layout::take_text(&mut rest)?, layout::take_text(&mut rest)?);
                if !self.state.is_built(&table, &name) {
                    store.delete(&pair.key);
                    self.writes += 1;
                    return None;
                }
                // The end of the entries is below the violations, so the cursor would move backwards.
                rest = rest.strip_prefix(&[layout::VIOLATION]).unwrap_or(rest);
            }
            layout::ROW => {
                let table = layout::take_text(&mut rest)?;
                if self.index_row(store, route, &table, rest, &pair.value) {
                    return None;
                }
            }
            layout::CALL => {}
            _ => return None,
        }
        Some(layout::prefix_end(before(rest)))
    }

    /// Adds a row to the indexes of its table that are not built. Returns whether there are any.
    fn index_row(&mut self, store: &mut Store, route: &[u8], table: &str, key: &[u8], row: &[u8]) -> bool {
        let state = self.state;
        let mut unbuilt =
            self.indexes.of_table(table).filter(|index| !state.is_built(table, index.name)).peekable();
        if unbuilt.peek().is_none() {
            return false;
        }
        self.decoded_bytes += row.len();
        let row = wire::parse(row).unwrap_or_default();
        for index in unbuilt {
            let prefix = layout::index(route, table, index.name);
            let Some(entry) = index.entry(&prefix, key, &row) else { continue };
            self.writes += 1;
            let problem = if entry.len() > KEY_BYTES_MAX {
                "whose entry would exceed 4 KiB"
            } else if index.is_unique && store.get(&entry).is_some_and(|owner| owner != key) {
                "with the same values as another"
            } else {
                store.put(entry, key);
                continue;
            };
            store.put(layout::violation(&prefix, key), key);
            if !std::mem::replace(&mut self.has_warned, true) {
                let route = ROUTED.split(route).and_then(|(position, _)| layout::route(store, &position));
                self.context.warn(format_args!(
                    "the index {} of table {table} has a row {problem}, under the routing key {:?}; lookups are \
                     rejected with INDEX_VIOLATED, which names the row, until it is changed or deleted",
                    index.name,
                    route.unwrap_or_default()
                ));
            }
        }
        true
    }
}
