use crate::{
    ReplicaFault, ReplicaStart, bounds,
    execution::{self, Replay},
    ports::{
        AppliedPoint, Call, Callback, Instance, LifecycleEvent, NoLogSink, Outcome, PendingTimers, StoreView,
    },
    range::RangeGate,
    replica::MemoryPoint,
};
use bytes::Bytes;
use quorate_types::{Caller, PluginDigest, Position, Route};
use std::sync::Arc;

/// The most queries that one instance of a store machine answers: a plugin that frees nothing has more memory after
/// every one.
pub(crate) const QUERIES_PER_INSTANCE_MAX: u32 = 256;

/// A moment of a replica: what a query or a callback sees. Cheap to take and to keep for a while.
#[derive(Clone)]
pub struct ReadPoint {
    pub(crate) start: Arc<ReplicaStart>,
    pub(crate) applied: Arc<AppliedPoint>,
    pub(crate) view: Arc<dyn StoreView>,
    /// Where the apply instance of a memory machine stood.
    pub(crate) memory: Option<MemoryPoint>,
}

impl ReadPoint {
    /// How far the replica had come.
    #[must_use]
    pub fn applied(&self) -> &AppliedPoint {
        &self.applied
    }

    /// The generation of the bounds; none if the group is not sharded.
    fn generation(&self) -> Option<u64> {
        self.applied.range.as_ref().map(|range| range.generation)
    }
}

/// Answers queries and runs lifecycle callbacks, never on the instance that applies commands.
///
/// A store machine has a fresh instance over a read-only view for every callback, and for queries that wait
/// together, so any number of observers may run side by side. A memory machine's observer keeps an instance that
/// follows by applying the same entries and discarding what comes of it; it catches up when it is asked, by the
/// log. May be sent to another thread, and dropped at any time.
pub struct Observer {
    start: Arc<ReplicaStart>,
    follower: Option<Follower>,
    shared: Option<SharedInstance>,
}

/// The instance of a store machine, kept while more queries wait.
struct SharedInstance {
    /// What it was started with. After an upgrade it is asked nothing any more.
    start: Arc<ReplicaStart>,
    instance: Box<dyn Instance>,
    /// How many queries it has answered.
    queries: u32,
    /// The generation of its bounds, which a plugin may cache for the life of the instance.
    generation: Option<u64>,
}

impl SharedInstance {
    fn start(at: &ReadPoint) -> Result<Self, ReplicaFault> {
        let instance = at.start.instance(at.applied.range.as_ref())?;
        Ok(Self { start: at.start.clone(), instance, queries: 0, generation: at.generation() })
    }

    fn may_answer(&self, at: &ReadPoint) -> bool {
        self.queries < QUERIES_PER_INSTANCE_MAX
            && Arc::ptr_eq(&self.start, &at.start)
            && self.generation == at.generation()
    }
}

/// The instance of a memory machine's observer, and where it stands.
struct Follower {
    plugin: PluginDigest,
    instance: Box<dyn Instance>,
    at: Position,
    /// The timers that are set there.
    timers: PendingTimers,
    /// The generation of the bounds there.
    generation: Option<u64>,
}

impl Observer {
    pub(crate) fn new(start: Arc<ReplicaStart>) -> Self {
        Self { start, follower: None, shared: None }
    }

    /// Lets go of every instance, until it is asked again.
    pub fn rest(&mut self) {
        self.follower = None;
        self.end_sharing();
    }

    /// Lets go of the instance that [`Observer::query_sharing`] kept: no further query waits, or others may want its
    /// room before the next one is answered.
    pub fn end_sharing(&mut self) {
        self.shared = None;
    }

    /// Whether it keeps an instance until it rests, which only that of a memory machine does.
    #[must_use]
    pub fn keeps_instance(&self) -> bool {
        self.follower.is_some()
    }

    /// Whether the instance it would keep for this point is one that the node has no room for: it may be
    /// used, and should not stay ([`Observer::rest`]).
    #[must_use]
    pub fn lacks_room_for(&self, at: &ReadPoint) -> bool {
        at.memory.is_some() && self.follower.is_none() && !at.start.plugin.has_room()
    }

    /// Answers a query as of `at` or, where a memory machine's observer has gone further already, later.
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
        let answered = self.query_sharing(at, request, caller, None);
        self.end_sharing();
        answered
    }

    /// Answers one of several queries that wait together: to make and drop an instance of a store machine costs more
    /// than most queries do, so it stays for the next one, until [`Observer::end_sharing`]. Each sees its own moment.
    ///
    /// A range checks `route` against the bounds of the state that the query reads.
    pub fn query_sharing(
        &mut self,
        at: &ReadPoint,
        request: &Bytes,
        caller: Option<&Caller>,
        route: Option<&Route>,
    ) -> Result<Call, ReplicaFault> {
        let start = &at.start;
        // Observers on other cores count the references to the same.
        if !Arc::ptr_eq(&self.start, start) {
            self.start = start.clone();
        }
        if let Some(refusal) = RangeGate::refuse_query(&at.applied, route) {
            return Ok(Call::of(Outcome::Range(refusal)));
        }
        // An instance that is ahead of the point may have released the key.
        if self.follower.as_ref().is_some_and(|follower| follower.generation > at.generation()) {
            return Err(ReplicaFault::Behind { index: at.applied.index });
        }
        let budget = start.limits.fuel_per_query;
        if let Some(trapped) = bounds::oversized(request, &start.limits, budget) {
            return Ok(trapped);
        }
        let call = if at.memory.is_none() {
            self.ask_shared(at, request, caller, route)?
        } else {
            self.run(at, |instance, position| {
                let call = ask(instance, position, at, request, caller, route)?;
                let trapped = matches!(call.outcome, Outcome::Trapped(_));
                Ok((call, trapped))
            })?
        };
        Ok(bounds::enforce(call, &start.limits, budget))
    }

    /// Asks a store machine, if possible on the instance that has answered the query before this one.
    fn ask_shared(
        &mut self,
        at: &ReadPoint,
        request: &Bytes,
        caller: Option<&Caller>,
        route: Option<&Route>,
    ) -> Result<Call, ReplicaFault> {
        loop {
            // One that is of no more use goes first: there may be no room for another beside it.
            let kept = self.shared.take().filter(|shared| shared.may_answer(at));
            let was_fresh = kept.is_none();
            let mut shared = match kept {
                Some(shared) => shared,
                None => SharedInstance::start(at)?,
            };
            let call = ask(shared.instance.as_mut(), at.applied.position(), at, request, caller, route)?;
            match &call.outcome {
                // No answer may depend on what the queries before it did to the instance.
                Outcome::Trapped(trap) if trap.kind.depends_on_history() && !was_fresh => {}
                Outcome::Trapped(_) => return Ok(call),
                _ => {
                    shared.queries += 1;
                    self.shared = Some(shared);
                    return Ok(call);
                }
            }
        }
    }

    /// Tells the plugin of its replica's life; does nothing when it does not want to know.
    pub fn lifecycle(&mut self, at: &ReadPoint, event: &LifecycleEvent) -> Result<Callback, ReplicaFault> {
        self.start = at.start.clone();
        if !self.start.plugin.has_lifecycle() {
            return Ok(Callback::default());
        }
        let callback = self.run(at, |instance, position| {
            let callback = instance.lifecycle(position, event, at.view.clone());
            let callback = callback.map_err(ReplicaFault::while_doing("running a lifecycle callback"))?;
            let trapped = callback.failure.is_some();
            Ok((callback, trapped))
        })?;
        Ok(bounds::enforce_callback(callback, &self.start.limits))
    }

    /// Makes a call on an instance that stands at the point; the call also says whether it trapped.
    fn run<T>(
        &mut self,
        point: &ReadPoint,
        call: impl FnOnce(&mut dyn Instance, Position) -> Result<(T, bool), ReplicaFault>,
    ) -> Result<T, ReplicaFault> {
        let Some(memory) = &point.memory else {
            // There may be no room for another instance beside it.
            self.end_sharing();
            let mut instance = self.start.instance(point.applied.range.as_ref())?;
            return call(instance.as_mut(), point.applied.position()).map(|(value, _)| value);
        };
        // Put back only when all went well: an instance that trapped, or met a fault, is never called again.
        let mut follower = self.catch_up(&point.applied, memory)?;
        follower.generation = follower.generation.max(point.generation());
        let (value, trapped) = call(follower.instance.as_mut(), follower.at)?;
        if !trapped {
            self.follower = Some(follower);
        }
        Ok(value)
    }

    /// An instance that stands at the point, or later.
    fn catch_up(&mut self, applied: &AppliedPoint, memory: &MemoryPoint) -> Result<Follower, ReplicaFault> {
        self.try_catch_up(applied, memory).map_err(|fault| {
            // The snapshot, or the entries behind it, may be gone because the replica has a newer one by now.
            match self.start.snapshots.newest() {
                Ok(Some(newest)) if newest.header.point.index > memory.base.index => {
                    ReplicaFault::Behind { index: applied.index }
                }
                _ => fault,
            }
        })
    }

    fn try_catch_up(
        &mut self,
        applied: &AppliedPoint,
        memory: &MemoryPoint,
    ) -> Result<Follower, ReplicaFault> {
        // The log may be cut behind the base, and the commands that trapped before it are forgotten.
        let plugin = self.start.plugin_digest;
        let kept = self.follower.take();
        let kept = kept.filter(|kept| kept.plugin == plugin && kept.at.index >= memory.base.index);
        if let Some(mut follower) = kept
            && self.follow(&mut follower, applied, memory)?
        {
            return Ok(follower);
        }
        // What it was asked since its base may have used up its memory: not so one made anew.
        let base = &memory.base;
        // The apply instance has loaded the same, and its lines are in the log.
        let silent = ReplicaStart { log_sink: Arc::new(NoLogSink), ..ReplicaStart::clone(&self.start) };
        let loaded = execution::load_base(&silent, base)?;
        let instance = loaded.map_err(|failure| ReplicaFault::Snapshot { index: base.index, failure })?;
        let at = Position { index: base.index, ..Position::default() };
        let instance = instance.into_observer();
        let mut follower = Follower { plugin, instance, at, timers: base.timers.clone(), generation: None };
        if self.follow(&mut follower, applied, memory)? {
            return Ok(follower);
        }
        Err(ReplicaFault::Diverged { base: base.index, index: applied.index })
    }

    /// Whether it came up to the point, without a trap that the apply instance did not meet.
    fn follow(
        &self,
        follower: &mut Follower,
        applied: &AppliedPoint,
        memory: &MemoryPoint,
    ) -> Result<bool, ReplicaFault> {
        let mut replay = Replay {
            start: &self.start,
            instance: &mut follower.instance,
            timers: &mut follower.timers,
            skipped: &memory.skipped,
            observe: &mut |_, _| {},
        };
        let followed = replay.entries(follower.at.index + 1, applied.index)?.is_ok();
        if followed && follower.at.index <= applied.index {
            follower.at = applied.position();
        }
        Ok(followed)
    }
}

fn ask(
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
    call.map_err(ReplicaFault::while_doing("answering a query"))
}
