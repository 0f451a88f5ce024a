//! Runs queries and lifecycle callbacks, on instances that are separate from the apply instance.

use crate::{
    ReplicaFault, ReplicaStart, bounds,
    execution::{self, Replay},
    ports::{
        AppliedPoint, Call, Callback, Instance, LifecycleEvent, NoLogSink, Outcome, PendingTimers, StoreView,
    },
    range::RangeGate,
    refuse_user,
    replica::MemoryPoint,
};
use bytes::Bytes;
use quorate_types::{Caller, PluginDigest, Position, Route};
use std::sync::Arc;

/// The maximum number of queries that one instance of a store machine answers. The memory of a plugin that
/// never frees any grows with each query.
pub(crate) const QUERIES_PER_INSTANCE_MAX: u32 = 256;

/// A consistent view of a replica's state, which a query or a callback reads. It is cheap to create and to
/// hold briefly.
#[derive(Clone)]
pub struct ReadPoint {
    pub(crate) start: Arc<ReplicaStart>,
    pub(crate) applied: Arc<AppliedPoint>,
    pub(crate) view: Arc<dyn StoreView>,
    /// For a memory machine, what is needed to reproduce this state on another instance: the snapshot to
    /// start from, and the calls that the replay must skip.
    pub(crate) memory: Option<MemoryPoint>,
}

impl ReadPoint {
    /// Returns the replica's applied index and other metadata, as of this view.
    #[must_use]
    pub fn applied(&self) -> &AppliedPoint {
        &self.applied
    }

    /// Returns the version number of the key range's bounds, which increases whenever they change, or `None`
    /// if the group is not sharded.
    fn generation(&self) -> Option<u64> {
        self.applied.range.as_ref().map(|range| range.generation)
    }
}

/// Answers queries and runs lifecycle callbacks, never on the instance that applies commands.
///
/// For a store machine, each callback and each batch of queries gets a fresh instance over a read-only view,
/// so any number of observers can run concurrently. For a memory machine, the observer keeps an instance that
/// replays the same entries and discards their results. It catches up from the log on demand. An observer can
/// be sent to another thread, and dropped at any time.
pub struct Observer {
    start: Arc<ReplicaStart>,
    retained: Option<ObserverInstance>,
    shared: Option<SharedInstance>,
}

/// A store machine's instance, reused while more queries are waiting.
struct SharedInstance {
    /// The parameters that the instance was started with. After a plugin upgrade they differ from those of
    /// new queries, and the instance is not reused.
    start: Arc<ReplicaStart>,
    instance: Box<dyn Instance>,
    /// The number of queries that the instance has answered.
    query_count: u32,
    /// The version number of the key range's bounds when the instance was started. A plugin may cache the
    /// bounds for the life of the instance.
    generation: Option<u64>,
}

impl SharedInstance {
    fn start(at: &ReadPoint) -> Result<Self, ReplicaFault> {
        let instance = at.start.start_instance(at.applied.range.as_ref())?;
        Ok(Self { start: at.start.clone(), instance, query_count: 0, generation: at.generation() })
    }

    fn is_reusable_for(&self, at: &ReadPoint) -> bool {
        self.query_count < QUERIES_PER_INSTANCE_MAX
            && Arc::ptr_eq(&self.start, &at.start)
            && self.generation == at.generation()
    }
}

/// The instance that runs a memory machine's queries and callbacks, with the log position up to which it has
/// replayed.
struct ObserverInstance {
    plugin: PluginDigest,
    instance: Box<dyn Instance>,
    position: Position,
    /// The timers that are pending at the instance's log position.
    timers: PendingTimers,
    /// The version number of the key range's bounds at the instance's log position.
    generation: Option<u64>,
}

impl Observer {
    pub(crate) fn new(start: Arc<ReplicaStart>) -> Self {
        Self { start, retained: None, shared: None }
    }

    /// Drops all instances. The next query or callback recreates what it needs.
    pub fn drop_instances(&mut self) {
        self.retained = None;
        self.end_sharing();
    }

    /// Drops the instance that [`Observer::query_sharing`] kept for reuse. Call it when no further query is
    /// waiting, or when other groups may need the instance's slot before the next query runs.
    pub fn end_sharing(&mut self) {
        self.shared = None;
    }

    /// Returns whether the observer holds a long-lived instance, which only happens for a memory machine.
    #[must_use]
    pub fn has_retained_instance(&self) -> bool {
        self.retained.is_some()
    }

    /// Returns whether serving `at` needs a new long-lived instance for which the node has no capacity. The
    /// instance may still be used, but should then be dropped with [`Observer::drop_instances`].
    #[must_use]
    pub fn lacks_capacity_for(&self, at: &ReadPoint) -> bool {
        at.memory.is_some() && self.retained.is_none() && !at.start.plugin.has_capacity()
    }

    /// Answers a query from the state at `at`, or from a later state if a memory machine's observer is
    /// already past it.
    pub fn query(&mut self, at: &ReadPoint, request: &Bytes) -> Result<Call, ReplicaFault> {
        self.query_as(at, request, None)
    }

    /// Like [`Observer::query`], for a caller.
    pub fn query_as(
        &mut self,
        at: &ReadPoint,
        request: &Bytes,
        caller: Option<&Caller>,
    ) -> Result<Call, ReplicaFault> {
        let result = self.query_sharing(at, request, caller, None);
        self.end_sharing();
        result
    }

    /// Answers one query of a batch. Creating and dropping a store machine's instance costs more than most
    /// queries, so the instance is reused until [`Observer::end_sharing`]. Each query still reads the state
    /// of its own `ReadPoint`.
    ///
    /// In a sharded group, `route` is checked against the key range's bounds in the state that the query
    /// reads.
    pub fn query_sharing(
        &mut self,
        at: &ReadPoint,
        request: &Bytes,
        caller: Option<&Caller>,
        route: Option<&Route>,
    ) -> Result<Call, ReplicaFault> {
        let start = &at.start;
        // Avoid a needless clone: observers on other cores contend for the same reference count.
        if !Arc::ptr_eq(&self.start, start) {
            self.start = start.clone();
        }
        if let Some(refusal) = refuse_user(start.plugin.as_ref(), caller) {
            return Ok(refusal);
        }
        if let Some(refusal) = RangeGate::refuse_query(&at.applied, route) {
            return Ok(Call::from_outcome(Outcome::Range(refusal)));
        }
        // An instance that has replayed past the requested state may already have handed the query's routing
        // key over to another key range.
        if self.retained.as_ref().is_some_and(|retained| retained.generation > at.generation()) {
            return Err(ReplicaFault::StaleReadPoint { index: at.applied.index });
        }
        let budget = start.limits.fuel_per_query;
        if let Some(trapped) = bounds::oversized_trap(request, &start.limits, budget) {
            return Ok(trapped);
        }
        let call = if at.memory.is_none() {
            self.query_store_machine(at, request, caller, route)?
        } else {
            self.run(at, |instance, position| {
                let call = run_query(instance, position, at, request, caller, route)?;
                let trapped = matches!(call.outcome, Outcome::Trapped(_));
                Ok((call, trapped))
            })?
        };
        Ok(bounds::enforce(call, &start.limits, budget).with_method(start.plugin.as_ref(), Some(request)))
    }

    /// Queries a store machine, reusing the previous query's instance if possible.
    fn query_store_machine(
        &mut self,
        at: &ReadPoint,
        request: &Bytes,
        caller: Option<&Caller>,
        route: Option<&Route>,
    ) -> Result<Call, ReplicaFault> {
        loop {
            // Drop an unusable instance first, because there may be no capacity for a second one.
            let reusable = self.shared.take().filter(|shared| shared.is_reusable_for(at));
            let was_fresh = reusable.is_none();
            let mut shared = match reusable {
                Some(shared) => shared,
                None => SharedInstance::start(at)?,
            };
            let call =
                run_query(shared.instance.as_mut(), at.applied.position(), at, request, caller, route)?;
            match &call.outcome {
                // Retry on a fresh instance: an answer must not depend on what earlier queries did to the
                // instance.
                Outcome::Trapped(trap) if trap.kind.depends_on_history() && !was_fresh => {}
                Outcome::Trapped(_) => return Ok(call),
                _ => {
                    shared.query_count += 1;
                    self.shared = Some(shared);
                    return Ok(call);
                }
            }
        }
    }

    /// Runs the plugin's lifecycle callback for `event`. Does nothing if the plugin does not export
    /// `lifecycle`.
    pub fn lifecycle(&mut self, at: &ReadPoint, event: &LifecycleEvent) -> Result<Callback, ReplicaFault> {
        self.start = at.start.clone();
        if !self.start.plugin.has_lifecycle() {
            return Ok(Callback::default());
        }
        let callback = self.run(at, |instance, position| {
            let callback = instance.lifecycle(position, event, at.view.clone());
            let callback = callback.map_err(ReplicaFault::context("running a lifecycle callback"))?;
            let trapped = callback.failure.is_some();
            Ok((callback, trapped))
        })?;
        Ok(bounds::enforce_callback(callback, &self.start.limits))
    }

    /// Runs `call` on an instance at the read point. `call` returns its result, and whether the plugin
    /// trapped.
    fn run<T>(
        &mut self,
        point: &ReadPoint,
        call: impl FnOnce(&mut dyn Instance, Position) -> Result<(T, bool), ReplicaFault>,
    ) -> Result<T, ReplicaFault> {
        let Some(memory) = &point.memory else {
            // There may be no capacity for a second instance.
            self.end_sharing();
            let mut instance = self.start.start_instance(point.applied.range.as_ref())?;
            return call(instance.as_mut(), point.applied.position()).map(|(value, _)| value);
        };
        // The instance is put back only on success. After a trap or a fault, it must never be called again.
        let mut retained = self.catch_up(&point.applied, memory)?;
        retained.generation = retained.generation.max(point.generation());
        let (value, trapped) = call(retained.instance.as_mut(), retained.position)?;
        if !trapped {
            self.retained = Some(retained);
        }
        Ok(value)
    }

    /// Returns an instance that has replayed the log at least up to the requested applied index.
    fn catch_up(
        &mut self,
        applied: &AppliedPoint,
        memory: &MemoryPoint,
    ) -> Result<ObserverInstance, ReplicaFault> {
        self.try_catch_up(applied, memory).map_err(|fault| {
            // The snapshot or the entries after it may have been removed, because the replica now has a newer
            // snapshot.
            match self.start.snapshots.newest() {
                Ok(Some(newest)) if newest.header.point.index > memory.base.index => {
                    ReplicaFault::StaleReadPoint { index: applied.index }
                }
                _ => fault,
            }
        })
    }

    fn try_catch_up(
        &mut self,
        applied: &AppliedPoint,
        memory: &MemoryPoint,
    ) -> Result<ObserverInstance, ReplicaFault> {
        // An instance that is older than the base snapshot cannot catch up: the log before that snapshot may
        // be compacted, and the calls to skip in it are no longer recorded.
        let plugin = self.start.plugin_digest;
        let previous = self.retained.take();
        let previous = previous
            .filter(|previous| previous.plugin == plugin && previous.position.index >= memory.base.index);
        if let Some(mut retained) = previous
            && self.replay_to(&mut retained, applied, memory)?
        {
            return Ok(retained);
        }
        // Earlier queries may have used up the old instance's memory, so start a fresh instance from the base
        // snapshot.
        let base = &memory.base;
        // Discard the lines that the plugin logs while loading. The instance that applies commands has loaded
        // the same snapshot, and has already logged them.
        let silent = ReplicaStart { log_sink: Arc::new(NoLogSink), ..ReplicaStart::clone(&self.start) };
        let loaded = execution::load_base(&silent, base)?;
        let instance = loaded.map_err(|failure| ReplicaFault::Snapshot { index: base.index, failure })?;
        let position = Position { index: base.index, ..Position::default() };
        let instance = instance.into_observer();
        let mut retained =
            ObserverInstance { plugin, instance, position, timers: base.timers.clone(), generation: None };
        if self.replay_to(&mut retained, applied, memory)? {
            return Ok(retained);
        }
        Err(ReplicaFault::Diverged { base: base.index, index: applied.index })
    }

    /// Replays the log up to the applied point. Returns false if a call trapped that had not trapped on the
    /// apply instance.
    fn replay_to(
        &self,
        retained: &mut ObserverInstance,
        applied: &AppliedPoint,
        memory: &MemoryPoint,
    ) -> Result<bool, ReplicaFault> {
        let mut replay = Replay {
            start: &self.start,
            instance: &mut retained.instance,
            timers: &mut retained.timers,
            skipped: &memory.skipped,
            on_call: &mut |_, _| {},
        };
        let has_caught_up = replay.replay_entries(retained.position.index + 1, applied.index)?.is_ok();
        if has_caught_up && retained.position.index <= applied.index {
            retained.position = applied.position();
        }
        Ok(has_caught_up)
    }
}

fn run_query(
    instance: &mut dyn Instance,
    position: Position,
    at: &ReadPoint,
    request: &Bytes,
    caller: Option<&Caller>,
    route: Option<&Route>,
) -> Result<Call, ReplicaFault> {
    instance.set_caller(caller);
    if let Some(route) = route {
        instance.set_route(route);
    }
    let call = instance.query(position, request, at.view.clone());
    call.map_err(ReplicaFault::context("answering a query"))
}
