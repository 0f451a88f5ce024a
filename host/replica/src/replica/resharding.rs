//! Applies a `RangeOrder` on either kind of machine, and commits its changes.

use super::{EntryResult, Machine, Replica, ReplicaStart};
use crate::{
    CommittedEntry, Overlay, RangeOrder, ReplicaFault,
    checkpoint_policy::LogGrowth,
    digest::EntryDigest,
    execution::{ApplyInstance, EntryTables, LogCalls},
    overlay::EmptyRangeCache,
    ports::{AppliedPoint, GroupLimits, HostFault, Outcome, ScanRange, StoreChanges, StoreView},
    range::{RangeChange, RangeEntry, SliceCall, SliceMachine, SliceOutput, state_in_entry},
};
use bytes::Bytes;
use quorate_types::{Bounds, Partitioning, Position, RangeState};
use std::sync::Arc;

impl Replica {
    /// Whether a resharding has ended since the last snapshot or size measurement began, so that another
    /// snapshot or measurement is due.
    #[must_use]
    pub fn is_resized(&self) -> bool {
        self.growth.is_resized
    }

    /// Applies a `RangeOrder`. `point` is the entry's applied point, whose digest is not yet updated.
    pub(super) fn reshard(
        &mut self,
        entry: &CommittedEntry,
        order: &RangeOrder,
        mut point: AppliedPoint,
        mut digest: EntryDigest,
    ) -> Result<EntryResult, ReplicaFault> {
        let mut range = match (&point.range, order) {
            (Some(range), _) => RangeState::clone(range),
            (None, RangeOrder::Shard) => RangeState {
                epoch: point.configuration.epoch,
                ..RangeState::new(Partitioning::Ordered, Bounds::all())
            },
            (None, _) => return self.finish_order(point, digest),
        };
        let start = &*self.start;
        let mut tables = EntryTables::begin(start, &mut point)?;
        let mut machine = OrderMachine {
            start,
            limits: slice_limits(order, &range, &start.limits),
            relaxes_timers: relaxes_timers(order, &range),
            machine: &mut self.machine,
            growth: &mut self.growth,
            digest: &mut digest,
            position: Position { index: point.index, ordinal: 0, time_ms: point.time_ms },
            last_call: None,
            kept_reply: None,
        };
        RangeEntry {
            start,
            machine: &mut machine,
            point: &mut point,
            range: &mut range,
            writer: tables.writer(),
        }
        .apply(order)?;
        let (call, mut changes) = machine.finish();

        let range = Arc::new(range);
        let previous = point.range.replace(range.clone());
        if let Machine::Memory(machine) = &mut self.machine
            && previous.is_none_or(|previous| previous.generation != range.generation)
        {
            let (adopted_bytes, released_bytes) = match &call {
                Some((SliceCall::Adopt { state }, _)) => (state.len() as u64, 0),
                Some(_) => (0, range.outgoing.as_ref().map_or(0, |slice| slice.state_bytes)),
                None => (0, 0),
            };
            self.size.add(adopted_bytes, released_bytes);
            point.full = point.full.map(|full| full.resharded(adopted_bytes, released_bytes));
            let in_entry = state_in_entry(entry).map(|_| SliceCall::Adopt { state: Bytes::new() });
            let call = call.map(|(call, reply)| (in_entry.unwrap_or(call), reply));
            let change = RangeChange { range: range.clone(), time_ms: point.time_ms, call };
            machine.on_range_changed(entry.index, change);
        }
        if range.resized_at_index == entry.index {
            (self.growth.is_resized, self.growth.last_slice_ms) = (true, None);
            self.size.mark_outdated(entry.index);
        }

        digest.add_range(&range);
        digest.add_changes(&changes);
        tables.finish(&mut point.tables, &start.limits)?.add_to(&mut changes);
        digest.add_tables(&point.tables, &changes.rows, start.plugin.execution());
        point.digest = digest.finish();
        self.commit(changes, &point)?;
        self.unattested_entries += 1;
        self.applied = Arc::new(point);
        Ok(EntryResult { index: entry.index, range: Some(range), ..EntryResult::default() })
    }
}

/// Returns the limits for the plugin call that `order` makes. A range must be able to re-adopt anything that
/// it has released.
fn slice_limits(order: &RangeOrder, range: &RangeState, limits: &GroupLimits) -> GroupLimits {
    // The timer limit still applies to the target, unless `relaxes_timers` lifts it.
    let without_size_limits =
        || GroupLimits { timers_max: limits.timers_max, ..limits.relaxed_for_existing_state() };
    match order {
        RangeOrder::Release(release) if release.is_exempt => limits.relaxed_for_existing_state(),
        RangeOrder::Adopt(part) if part.slice.is_exempt_from_limits => without_size_limits(),
        RangeOrder::Settle { .. }
            if range.outgoing.as_ref().is_some_and(|slice| slice.is_exempt_from_limits) =>
        {
            limits.relaxed_for_existing_state()
        }
        _ => limits.clone(),
    }
}

/// Returns whether the plugin call that `order` makes is exempt from `timers_max`.
fn relaxes_timers(order: &RangeOrder, range: &RangeState) -> bool {
    match order {
        RangeOrder::Release(release) => release.relaxes_timers,
        RangeOrder::Adopt(part) => part.slice.pending_timers_max.is_some(),
        RangeOrder::Settle { .. } => {
            range.outgoing.as_ref().is_some_and(|slice| slice.pending_timers_max.is_some())
        }
        _ => false,
    }
}

/// A view whose scans bypass the block cache. Released keys are never read again, and would evict keys that
/// are.
struct UncachedView(Arc<dyn StoreView>);

impl StoreView for UncachedView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, HostFault> {
        self.0.get(key)
    }

    fn scan(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        self.0.scan_uncached(range)
    }
}

/// A replica's machine while it applies a `RangeOrder`.
struct OrderMachine<'a> {
    start: &'a ReplicaStart,
    limits: GroupLimits,
    relaxes_timers: bool,
    machine: &'a mut Machine,
    growth: &'a mut LogGrowth,
    digest: &'a mut EntryDigest,
    position: Position,
    /// The call and its changes to the store.
    last_call: Option<(SliceCall, Overlay)>,
    /// The call's reply, set once its changes are to be kept.
    kept_reply: Option<Bytes>,
}

impl OrderMachine<'_> {
    /// Returns the call that was kept, its reply, and its changes to the store. Any other call is undone.
    fn finish(self) -> (Option<(SliceCall, Bytes)>, StoreChanges) {
        match (self.last_call, self.kept_reply, self.machine) {
            (Some((call, mut overlay)), Some(reply), _) => {
                overlay.commit_command();
                return (Some((call, reply)), overlay.into_changes());
            }
            (Some(_), None, Machine::Memory(machine)) => machine.release_instance(),
            _ => {}
        }
        (None, StoreChanges::default())
    }
}

impl SliceMachine for OrderMachine<'_> {
    fn call(
        &mut self,
        call: SliceCall,
        range: &RangeState,
        point: &AppliedPoint,
    ) -> Result<SliceOutput, ReplicaFault> {
        let (start, position) = (self.start, self.position);
        let mut fresh;
        let (instance, store) = match self.machine {
            Machine::Store(_) => {
                let view =
                    start.state.writer_view().map_err(ReplicaFault::context("taking a view of the state"))?;
                fresh = ApplyInstance::start(start, None)?;
                let view = start.plugin_view(point, Arc::new(UncachedView(view)));
                (&mut fresh, Overlay::for_migration(view, &self.limits))
            }
            Machine::Memory(machine) => {
                (machine.instance_before(start, position, None, self.growth)?, Overlay::empty())
            }
        };
        instance.set_range(&Arc::new(range.clone()));
        let timers_max = (!self.relaxes_timers).then_some(self.limits.timers_max);
        let performed = call.perform(start, timers_max, instance, position, store, &point.timers);
        let (output, store) = performed.map_err(ReplicaFault::context("moving a slice"))?;
        if !output.call.logs.is_empty() {
            start.log_sink.write(position.index, &output.call.logs);
        }
        instance.write_logs(position);
        self.last_call = Some((call, store));
        Ok(output)
    }

    fn keep(&mut self, output: &SliceOutput) {
        if let Outcome::Reply(reply) = &output.call.outcome {
            self.kept_reply = Some(Bytes::copy_from_slice(reply));
        }
        self.growth.last_slice_ms = Some(self.position.time_ms);
        self.digest.add_call(0, &output.call, self.start.plugin.execution());
        self.digest.add_released(&output.state);
        match self.machine {
            Machine::Store(empty_ranges) => *empty_ranges = EmptyRangeCache::default(),
            Machine::Memory(machine) => machine.record_call(self.position, &output.call),
        }
    }
}
