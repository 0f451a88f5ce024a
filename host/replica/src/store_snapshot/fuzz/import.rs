//! Fuzzes the import of events and idempotency keys on disk. An input is the length of the exported tables
//! (one byte), those tables, and the state's plain pairs.

use super::{Blocks, check_events, read};
use crate::{
    Configuration,
    in_memory::MemoryStore,
    portable::{PairFramer, exceeded_limits},
    ports::{AppliedPoint, GroupLimits, HostFault, StateStore, StoreChanges},
    tables::{TableWriter, Tables},
};
use bytes::Bytes;
use std::sync::Arc;

/// The index after which the log of the new group starts.
const INDEX: u64 = 1_000;
const SALT: u64 = 7;

fn limits() -> GroupLimits {
    GroupLimits { event_retention_ms: 1, ..GroupLimits::default() }
}

/// Returns the input that describes `tables`, which are in memory, after their move to disk.
pub(super) fn seed(mut tables: Tables) -> Vec<u8> {
    let store = MemoryStore::default();
    change(&store, |writer| tables.move_to_disk(writer).map(drop));
    let exported = tables.export(true);
    [&[u8::try_from(exported.len()).expect("a short summary")], &exported[..], &plain_pairs(&store)].concat()
}

/// Returns whether the import was accepted.
pub(super) fn check(input: &[u8]) -> bool {
    let parts = input.split_first().and_then(|(length, rest)| rest.split_at_checked((*length).into()));
    let Some((exported, pairs)) = parts else { return false };
    let Ok(mut tables) = Tables::import(Bytes::copy_from_slice(exported), INDEX, &limits()) else {
        return false;
    };
    check_summary(&tables);
    let Ok(stream) = frame(&tables, pairs) else { return false };

    let (store, mut blocks) = (MemoryStore::default(), Blocks::new());
    read(&stream.concat(), &mut blocks).expect("the framer must write a valid stream");
    let keys = blocks.into_iter().flatten().map(|(key, value)| (key, Some(value))).collect();
    commit(&store, StoreChanges { keys, ..StoreChanges::default() });
    for time_ms in [100, u64::MAX] {
        if let Some(events) = &tables.events {
            check_events(events, &store);
            events.consumers().for_each(|consumer| events.check(consumer.cursor, &store).expect("a cursor"));
        }
        change(&store, |writer| {
            tables.keys.expire(time_ms, writer)?;
            tables.events.iter_mut().try_for_each(|events| events.trim(time_ms, 0, &limits(), writer))
        });
        check_summary(&tables);
        frame(&tables, &plain_pairs(&store)).expect("the rows must still match their summary");
    }
    true
}

/// Makes the calculations that a node makes before it has seen any pair.
fn check_summary(tables: &Tables) {
    let (limits, keys) = (limits(), &tables.keys);
    assert!(tables.retained_bytes() >= keys.bytes() && (tables.is_on_disk() || tables.stored_bytes() == 0));
    assert!(exceeded_limits(tables, &limits).iter().all(|(name, needed)| limits.get(name) < Some(*needed)));
    for time_ms in [0, 100, keys.crowded_until_ms(&limits), u64::MAX] {
        let (count, bytes) = keys.unexpired(time_ms);
        assert!(count <= keys.count() && bytes <= keys.bytes());
        assert!(!tables.has_expired(time_ms, &limits) || tables.has_expired(u64::MAX, &limits));
    }
    if let Some(events) = &tables.events {
        assert!(events.consumers().all(|consumer| consumer.pending_events <= events.count()));
    }
    if tables.is_on_disk() {
        let point =
            AppliedPoint { tables: tables.clone(), ..AppliedPoint::initial(Configuration::default()) };
        assert_eq!(AppliedPoint::decode(&point.encode()).expect("an encoded point must decode"), point);
    }
}

fn frame(tables: &Tables, pairs: &[u8]) -> Result<Vec<Bytes>, HostFault> {
    let mut framer = PairFramer::default().with_tables(tables, &limits(), SALT);
    Ok([framer.push(pairs)?, framer.finish()?].concat())
}

fn plain_pairs(store: &MemoryStore) -> Vec<u8> {
    let length = |part: &Bytes| u32::try_from(part.len()).expect("inputs are small").to_le_bytes();
    let parts = store.pairs().into_iter().flat_map(|(key, value)| [key, value]);
    parts.flat_map(|part| [&length(&part)[..], &part].concat()).collect()
}

fn change(store: &MemoryStore, write: impl FnOnce(&mut TableWriter) -> Result<(), HostFault>) {
    let (mut writer, mut changes) = (TableWriter::new(Arc::new(store.clone())), StoreChanges::default());
    write(&mut writer).expect("accepted rows must cause no fault");
    writer.add_to(&mut changes);
    commit(store, changes);
}

fn commit(store: &MemoryStore, changes: StoreChanges) {
    store.commit(changes, &AppliedPoint::initial(Configuration::default())).expect("memory cannot fail");
}

#[cfg(test)]
mod tests {
    use super::{super::retained, *};
    use crate::Random;

    #[test]
    fn mutated_imports_cause_no_panic() {
        let (seed, mut random, mut accepted) = (seed(retained()), Random::new(1), 0);
        for _ in 0..10_000 {
            let mut input = seed.clone();
            // Half of the inputs change only the summary.
            let length = if random.below(2) == 0 { usize::from(seed[0]) } else { seed.len() };
            for _ in 0..=random.below(3) {
                let at = random.below_usize(length);
                input[at] = [0, 1, 0x7f, 0xff, input[at] ^ (1 << random.below(8))][random.below_usize(5)];
            }
            accepted += u32::from(check(&input));
        }
        assert!((100..5_000).contains(&accepted), "{accepted}");
    }
}
