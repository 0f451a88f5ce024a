//! Moves locks between ranges, with their waiters and deadlines. A slice ends with the source's last fencing token.

use crate::{
    Lock,
    clock::Clock,
    keys,
    locks::Locks,
    record::{Holder, Waiter},
};
use quorate_guest::{Context, Release, SnapshotReader, Store, StoreResharding};
use std::io::{self, Read, Write};

impl StoreResharding for Lock {
    /// Moves held locks only. A lock without a holder has only waiters that have timed out. They stay in this
    /// range, which reports their timeouts.
    fn release(&self, context: &Context, store: &mut Store, release: &mut Release) -> io::Result<Vec<u8>> {
        let border = named_slices::release(context, store, release, keys::HOLDER[0], |mover, name| {
            let key = keys::holder(name);
            if let Some(holder) = mover.move_key(&key)?.as_deref().and_then(Holder::decode) {
                mover.move_key(&keys::expiry(holder.until_ms, &key))?;
            }
            mover.move_prefix(&keys::waiters(name), |pair| {
                Some(keys::expiry(Waiter::decode(&pair.value)?.until_ms, &pair.key))
            })
        })?;
        // Even an empty slice needs the token, because free locks move too.
        let clock = Clock::decode(&store.get(keys::CLOCK).unwrap_or_default());
        release.slice.write_all(&clock.token.to_be_bytes())?;
        Ok(border)
    }

    fn adopt(&self, context: &Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()> {
        let mut earliest_ms = u64::MAX;
        store.adopt_pairs(slice, |_, pair| {
            earliest_ms =
                keys::parse_expiry(&pair.key).map_or(earliest_ms, |(at_ms, ..)| at_ms.min(earliest_ms));
        })?;
        let mut token = [0; 8];
        slice.read_exact(&mut token)?;
        let mut locks = Locks::new(context, store);
        locks.on_slice_adopted(u64::from_be_bytes(token), earliest_ms);
        locks.finish();
        Ok(())
    }
}
