//! Reads the keys and values of a store machine without calling its plugin.

use super::{Backups, TransferKind, TransferPermit};
use crate::{Deadline, RequestError, clock, replicas::StoreState, requests::rate_exceeded};
use bytes::Bytes;
use quorate_node::{
    quotas::{Meter, Traffic},
    requests::select_range_at,
};
use quorate_replica::ports::{ActivationRecord, HostFault, KeyRange, SCAN_BYTES_MAX, ScanRange, StoreView};
use quorate_types::{Bounds, GroupId, Location, MachineKind, Partitioning, RangeRefusal, Route, TenantName};
use std::{cell::Cell, sync::Arc};

/// The fuel of one read, and of each pair that a scan returns. As for a plugin, each byte costs one more unit.
const READ_FUEL: u64 = 2_000;
const PAIR_FUEL: u64 = 200;

/// A point-in-time view of one range's store. Its reads block, and are charged to the tenant as fuel.
pub struct StoreReader {
    /// The range, or the unsharded group.
    pub range: GroupId,
    pub partitioning: Partitioning,
    /// The positions that the range owns in this view.
    pub bounds: Bounds,
    view: Arc<dyn StoreView>,
    /// The latest upgrade or reconfiguration in this view.
    activation: Option<Arc<ActivationRecord>>,
    fuel_used: Cell<u64>,
    /// `None` if the node reads for itself, which costs the tenant nothing.
    admission: Option<(Arc<Meter>, TransferPermit)>,
}

impl StoreReader {
    /// Returns the value of `key`, if it exists.
    ///
    /// # Errors
    /// If the disk cannot be read.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, HostFault> {
        let value = self.view.get(key)?;
        self.charge(READ_FUEL + value.as_ref().map_or(0, Bytes::len) as u64);
        Ok(value)
    }

    /// Returns up to `limit` pairs of at most [`SCAN_BYTES_MAX`] in total, but at least one if there is one.
    ///
    /// # Errors
    /// If the disk cannot be read.
    pub fn scan(
        &self,
        keys: KeyRange,
        reverse: bool,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        let range = ScanRange { keys, limit, bytes_max: SCAN_BYTES_MAX, reverse };
        // The node's own searches must not evict what the plugins read.
        let pairs =
            if self.admission.is_some() { self.view.scan(&range) } else { self.view.scan_uncached(&range) }?;
        let pairs_fuel: u64 =
            pairs.iter().map(|(key, value)| PAIR_FUEL + (key.len() + value.len()) as u64).sum();
        self.charge(READ_FUEL + pairs_fuel);
        Ok(pairs)
    }

    /// Returns the fuel of all reads so far.
    #[must_use]
    pub fn fuel_used(&self) -> u64 {
        self.fuel_used.get()
    }

    fn charge(&self, fuel: u64) {
        self.fuel_used.set(self.fuel_used.get() + fuel);
        if let Some((meter, _)) = &self.admission {
            meter.record_usage(Traffic::Client, 0, fuel);
        }
    }
}

impl Backups {
    /// Opens a linearizable view of the range of `group` that owns `position`, and waits if that position is moving.
    /// `before` has the same meaning as in a [`Route`]. Returns `None` for a memory machine.
    ///
    /// Until it is dropped, the reader counts against the limit of `owner`, or that of cluster-wide callers for `None`.
    ///
    /// # Errors
    /// If too many readers are open, and those of a query. If this node has no replica of the range, the error names a
    /// node that has one.
    pub async fn open_store(
        &self,
        group: GroupId,
        position: Bytes,
        before: bool,
        owner: Option<&TenantName>,
        deadline: Deadline,
    ) -> Result<Option<StoreReader>, RequestError> {
        let permit = self.transfers.admit(TransferKind::Rows, owner)?;
        let route = Route { key: position, before };
        // The position is already hashed, if the group hashes its keys.
        let location = Partitioning::Ordered.locate(&route);
        loop {
            let range = self.select_range(group, &location);
            let Some((StoreState { point, view }, meter)) = self.current_store(range, deadline).await? else {
                return Ok(None);
            };
            let state = point.range.as_deref();
            let bounds = state.map_or_else(Bounds::all, |state| state.bounds.clone());
            if !point.is_fenced() && bounds.contains_location(&location) {
                let partitioning = state.map_or_default(|state| state.partitioning);
                return Ok(Some(StoreReader {
                    range,
                    partitioning,
                    bounds,
                    view,
                    activation: point.activation.clone(),
                    fuel_used: Cell::new(0),
                    admission: Some((meter, permit)),
                }));
            }
            if !deadline.wait_for_next_poll().await {
                let refusal = if point.is_fenced() { RangeRefusal::Fenced } else { RangeRefusal::Moving };
                return Err(self.router.range_error(range, refusal));
            }
        }
    }

    /// Opens a view of the local replica for the node's own use. It needs no quorum, and wakes no hibernating group.
    ///
    /// # Errors
    /// If the replica is missing, busy or stopped.
    pub async fn open_local_store(
        &self,
        range: GroupId,
        deadline: Deadline,
    ) -> Result<StoreReader, RequestError> {
        let replica = self.router.replica(range)?;
        let StoreState { point, view } = replica.view_store(deadline).await?;
        let state = point.range.as_deref();
        Ok(StoreReader {
            range,
            partitioning: state.map_or_default(|state| state.partitioning),
            bounds: state.map_or_else(Bounds::all, |state| state.bounds.clone()),
            view,
            activation: point.activation.clone(),
            fuel_used: Cell::new(0),
            admission: None,
        })
    }

    /// Returns whether the range has had no upgrade or reconfiguration since the reader's view. If so, a query that was
    /// answered in between ran the plugin of that view.
    ///
    /// # Errors
    /// If this node no longer has a replica of the range.
    pub fn has_same_plugin(&self, reader: &StoreReader) -> Result<bool, RequestError> {
        // A replica publishes its applied point before it runs queries at that point.
        Ok(self.router.replica(reader.range)?.shared.applied_point().activation == reader.activation)
    }

    /// Runs `read` at a low priority. The reader stays open until `read` ends, even if the caller cancels.
    ///
    /// # Errors
    /// If `read` panics.
    pub async fn read_store<T: Send + 'static>(
        &self,
        reader: StoreReader,
        read: impl FnOnce(&StoreReader) -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        self.transfers.run(move || Ok(read(&reader))).await
    }

    fn select_range(&self, group: GroupId, location: &Location<'_>) -> GroupId {
        let local = |range: GroupId| self.router.registry.get(range)?.shared.applied_point().range.clone();
        let catalog = self.cluster.catalog_state();
        catalog.sharded(group).map_or(group, |sharded| select_range_at(sharded, location, local))
    }

    async fn current_store(
        &self,
        range: GroupId,
        deadline: Deadline,
    ) -> Result<Option<(StoreState, Arc<Meter>)>, RequestError> {
        let replica = self.router.replica(range)?;
        let shared = &replica.shared;
        if shared.kind == MachineKind::Memory {
            return Ok(None);
        }
        shared.limiter.admit_query(clock::monotonic).map_err(|exceeded| rate_exceeded(shared, exceeded))?;
        self.requests.barrier(range, deadline).await?;
        Ok(Some((replica.view_store(deadline).await?, shared.meter.clone())))
    }
}
