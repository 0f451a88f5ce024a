//! The part of a store's key space that holds the host's retained events and idempotency keys, and the view that
//! hides it from the plugin.
//!
//! Because these rows are ordinary pairs, snapshots, backups, forks and replays carry them with the plugin's state.

use crate::{
    overlay::after,
    ports::{HostFault, KeyRange, ScanRange, StoreView},
};
use bytes::Bytes;
use std::sync::Arc;

/// The prefix of the host's keys. It sorts after nearly all keys of plugins, so few scans have to skip them.
pub const HOST_KEY_PREFIX: &[u8] = b"\xff\xff\xff\xffquorate\x00";
/// The lowest key above all of the host's keys.
const HOST_KEYS_END: &[u8] = b"\xff\xff\xff\xffquorate\x01";

pub(crate) fn is_host_key(key: &[u8]) -> bool {
    key.starts_with(HOST_KEY_PREFIX)
}

/// Returns whether the store has any key with the host's prefix.
pub(crate) fn has_host_keys(view: &dyn StoreView) -> Result<bool, HostFault> {
    let keys = KeyRange { start: HOST_KEY_PREFIX.into(), end: Some(HOST_KEYS_END.into()) };
    Ok(!view.scan(&ScanRange { keys, limit: 1, ..ScanRange::everything() })?.is_empty())
}

/// Returns the parts of `range` below and above the host's keys. Either may be empty.
pub(crate) fn around_host_keys(range: &KeyRange) -> [KeyRange; 2] {
    let (first, end) = (Bytes::from_static(HOST_KEY_PREFIX), Bytes::from_static(HOST_KEYS_END));
    let below_end = range.end.as_ref().map_or(&first, |end| end.min(&first)).clone();
    [
        KeyRange { start: range.start.clone(), end: Some(below_end) },
        KeyRange { start: range.start.clone().max(end), end: range.end.clone() },
    ]
}

/// A view that answers exactly as if the store had none of the host's keys.
pub(crate) struct PluginView(pub(crate) Arc<dyn StoreView>);

impl PluginView {
    fn scan_parts(
        range: &ScanRange,
        mut scan: impl FnMut(&ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault>,
    ) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        let [below, above] = around_host_keys(&range.keys);
        let (first, second) = if range.reverse { (above, below) } else { (below, above) };
        let mut scan = |keys, limit| scan(&ScanRange { keys, limit, ..range.clone() });
        let mut pairs = scan(first.clone(), range.limit)?;
        if second.is_empty() || pairs.len() == range.limit {
            return Ok(pairs);
        }
        let more = scan(second, range.limit - pairs.len())?;
        let Some((last, _)) = pairs.last() else { return Ok(more) };
        // The first part may have ended at the byte limit.
        if more.is_empty() || !scan(after(last, &first, range.reverse), 1)?.is_empty() {
            return Ok(pairs);
        }
        let size = |(key, value): &(Bytes, Bytes)| (key.len() + value.len()) as u64;
        let mut bytes: u64 = pairs.iter().map(size).sum();
        pairs.extend(more.into_iter().take_while(|pair| {
            bytes += size(pair);
            bytes <= range.bytes_max
        }));
        Ok(pairs)
    }
}

impl StoreView for PluginView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, HostFault> {
        if is_host_key(key) { Ok(None) } else { self.0.get(key) }
    }

    fn scan(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        if range.keys.end.as_ref().is_some_and(|end| end <= HOST_KEY_PREFIX) {
            return self.0.scan(range);
        }
        Self::scan_parts(range, |part| self.0.scan(part))
    }

    fn visit_uncached(
        &self,
        range: &ScanRange,
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), HostFault> {
        let pairs = Self::scan_parts(range, |part| self.0.scan_uncached(part))?;
        pairs.iter().for_each(|(key, value)| visit(key, value));
        Ok(())
    }

    fn hides_host_keys(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Configuration, Random,
        in_memory::MemoryStore,
        ports::{AppliedPoint, StateStore, StoreChanges},
    };

    fn view_of(keys: impl Iterator<Item = Bytes>) -> Arc<dyn StoreView> {
        let store = MemoryStore::default();
        let keys = keys.map(|key| (key.clone(), Some(key))).collect();
        let point = AppliedPoint::initial(Configuration::default());
        store.commit(StoreChanges { keys, ..StoreChanges::default() }, &point).unwrap();
        store.view().unwrap()
    }

    #[test]
    fn scans_equal_those_of_a_store_without_host_keys() {
        let stems = [&b""[..], b"a", &HOST_KEY_PREFIX[..11], HOST_KEY_PREFIX, HOST_KEYS_END, &[0xff; 5]];
        let keys: Vec<Bytes> = stems
            .iter()
            .flat_map(|stem| [&b""[..], b"x", &[b'y'; 40]].map(|rest| [stem, rest].concat().into()))
            .collect();
        let mut random = Random::new(1);
        let mut below = |count: usize| random.below_usize(count);
        for _ in 0..5_000 {
            let stored: Vec<_> = keys.iter().filter(|_| below(3) > 0).cloned().collect();
            let hidden = PluginView(view_of(stored.iter().cloned()));
            let plain = view_of(stored.into_iter().filter(|key| !is_host_key(key)));
            let (start, end) = (keys[below(keys.len())].clone(), keys.get(below(2 * keys.len())).cloned());
            assert_eq!(hidden.get(&start).unwrap(), plain.get(&start).unwrap());
            let (limit, bytes_max, reverse) = (below(12), below(400) as u64, below(2) == 0);
            let range = ScanRange { keys: KeyRange { start, end }, limit, bytes_max, reverse };
            assert_eq!(hidden.scan(&range).unwrap(), plain.scan(&range).unwrap(), "{range:?}");
            assert_eq!(hidden.scan_uncached(&range).unwrap(), plain.scan(&range).unwrap(), "{range:?}");
        }
    }
}
