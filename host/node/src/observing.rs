//! Runs a plugin's queries and lifecycle callbacks on an observer, an instance that never applies commands.

use crate::{RoleChange, planted::planted};
use bytes::Bytes;
use quorate_consensus::Role;
use quorate_replica::{
    Observer, ReadPoint, ReplicaFault,
    ports::{Call, Callback, LifecycleEvent},
};
use quorate_types::{Caller, Route};
use std::collections::VecDeque;

/// Drives one of a replica's observers (instances for queries and callbacks), keeping callbacks in order
/// across faults.
pub struct ObserverDriver {
    /// `None` while a failed observer is being replaced.
    observer: Option<Observer>,
    /// The callbacks whose view of the state was no longer available, followed by all later ones, so that the
    /// plugin receives events in order.
    pending_callbacks: VecDeque<LifecycleEvent>,
}

/// The outcome of a query.
#[derive(Debug)]
pub enum QueryOutcome {
    /// The plugin ran the query.
    Answered(Call),
    /// The replica has advanced past the state that the query was to read. The query can be retried on a
    /// newer state.
    ReadPointMissed,
    /// The node has no capacity for the instance.
    NoCapacity,
    /// The observer (the instance that runs queries) has failed earlier, and is being replaced.
    Replacing,
    /// The observer (the instance that runs queries) has failed, and must be replaced.
    Failed(ReplicaFault),
}

/// The outcome of a lifecycle callback.
#[derive(Debug)]
pub enum ObserveEffect {
    /// The plugin's callback ran.
    Called {
        event: LifecycleEvent,
        /// The last applied index that the callback could see.
        applied: u64,
        /// The callback's result.
        callback: Callback,
    },
    /// Send [`CallbackReadPointMissed`](crate::applying::ApplyInput::CallbackReadPointMissed) to the applier.
    CallbackReadPointMissed,
    /// The observer (the instance that runs callbacks) has failed, and must be replaced.
    Failed(ReplicaFault),
}

/// Whether a replica with this role proposes the commands of its callback for `event`. A slow callback can outlast its
/// term, and find its replica leading again.
#[must_use]
pub fn may_propose(event: &LifecycleEvent, role: RoleChange) -> bool {
    role.role == Role::Leader && !matches!(event, LifecycleEvent::LeaderStart { term } if *term != role.term)
}

impl ObserverDriver {
    #[must_use]
    pub fn new(observer: Observer) -> Self {
        Self { observer: Some(observer), pending_callbacks: VecDeque::new() }
    }

    /// Runs a query against the state at `point`. The plugin instance may be reused for the queries that
    /// follow, until [`ObserverDriver::end_sharing`] is called.
    pub fn query(
        &mut self,
        point: &ReadPoint,
        request: &Bytes,
        caller: Option<&Caller>,
        route: Option<&Route>,
    ) -> QueryOutcome {
        match self.with_observer(point, |observer| observer.query_sharing(point, request, caller, route)) {
            None => QueryOutcome::Replacing,
            Some(Ok(call)) => QueryOutcome::Answered(call),
            Some(Err(ReplicaFault::StaleReadPoint { .. })) => QueryOutcome::ReadPointMissed,
            Some(Err(fault)) if fault.is_out_of_capacity() => QueryOutcome::NoCapacity,
            Some(Err(fault)) => {
                self.observer = None;
                QueryOutcome::Failed(fault)
            }
        }
    }

    /// Runs the callback for an event against the state at `point`, or queues it if earlier callbacks are
    /// still pending.
    pub fn callback(&mut self, point: &ReadPoint, event: LifecycleEvent, effects: &mut Vec<ObserveEffect>) {
        if planted!(CallbackOutOfOrder) {
            self.pending_callbacks.push_front(event);
            return self.run_pending_callbacks(point, effects);
        }
        let is_next = self.pending_callbacks.is_empty();
        self.pending_callbacks.push_back(event);
        if is_next {
            self.run_pending_callbacks(point, effects);
        }
    }

    /// Runs the pending callbacks against the state at `point`.
    pub fn run_pending_callbacks(&mut self, point: &ReadPoint, effects: &mut Vec<ObserveEffect>) {
        while let Some(event) = self.pending_callbacks.pop_front() {
            let applied = point.applied().index;
            match self.with_observer(point, |observer| observer.lifecycle(point, &event)) {
                Some(Ok(callback)) => effects.push(ObserveEffect::Called { event, applied, callback }),
                // The replacement observer will run this callback.
                None => return self.pending_callbacks.push_front(event),
                Some(Err(ReplicaFault::StaleReadPoint { .. })) => {
                    self.pending_callbacks.push_front(event);
                    return effects.push(ObserveEffect::CallbackReadPointMissed);
                }
                Some(Err(fault)) => {
                    self.observer = None;
                    effects.push(ObserveEffect::Failed(fault));
                }
            }
        }
    }

    /// Installs the replacement for a failed observer.
    pub fn replace_observer(&mut self, observer: Observer, effects: &mut Vec<ObserveEffect>) {
        self.observer = Some(observer);
        if !self.pending_callbacks.is_empty() {
            effects.push(ObserveEffect::CallbackReadPointMissed);
        }
    }

    /// Drops the instance that consecutive queries have shared. Call it when no query is waiting, or when
    /// other work will run before the next query.
    pub fn end_sharing(&mut self) {
        if let Some(observer) = &mut self.observer {
            observer.end_sharing();
        }
    }

    /// Returns whether the observer holds an instance that persists until it is released.
    #[must_use]
    pub fn keeps_instance(&self) -> bool {
        self.observer.as_ref().is_some_and(Observer::has_retained_instance)
    }

    /// Releases the instance. It is recreated on demand.
    pub fn release(&mut self) {
        if let Some(observer) = &mut self.observer {
            observer.drop_instances();
        }
    }

    /// Runs `call` on the observer, or returns `None` while the observer is being replaced. If the node has
    /// no capacity for another long-lived instance, the instance is released after the call.
    fn with_observer<T>(&mut self, point: &ReadPoint, call: impl FnOnce(&mut Observer) -> T) -> Option<T> {
        let observer = self.observer.as_mut()?;
        let lacks_capacity = observer.lacks_capacity_for(point);
        let result = call(observer);
        if lacks_capacity {
            observer.drop_instances();
        }
        Some(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_replica::{in_memory::InMemoryReplica, ports::GroupLimits};
    use quorate_replica_testing::NativePlugin;
    use quorate_types::{MachineKind, PluginDigest};
    use std::sync::Arc;

    #[test]
    fn callback_proposes_only_while_its_term_lasts() {
        let event = LifecycleEvent::LeaderStart { term: 2 };
        let proposes = |(role, term)| may_propose(&event, RoleChange { role, term, leader: None });
        assert_eq!(
            [(Role::Leader, 2), (Role::Follower, 2), (Role::Leader, 4)].map(proposes),
            [true, false, false]
        );
    }

    #[test]
    fn queries_reuse_one_instance_until_a_callback_runs_or_end_sharing_is_called() {
        let plugin = Arc::new(NativePlugin::new(MachineKind::Store));
        let opened = InMemoryReplica::open(plugin, PluginDigest::of(b"a plugin"), GroupLimits::default());
        let replica = opened.expect("the replica opens").replica;
        let point = replica.read_point().expect("no fault");
        let mut driver = ObserverDriver::new(replica.observer());
        // A query's fuel shows whether its instance has been used before.
        let query_fuel = |driver: &mut ObserverDriver| match driver.query(
            &point,
            &Bytes::from_static(b"get a"),
            None,
            None,
        ) {
            QueryOutcome::Answered(call) => call.fuel,
            other => panic!("expected an answer, got {other:?}"),
        };
        let fresh = query_fuel(&mut driver);
        assert_ne!(query_fuel(&mut driver), fresh);
        let mut effects = Vec::new();
        driver.callback(&point, LifecycleEvent::Shutdown, &mut effects);
        assert!(matches!(effects[..], [ObserveEffect::Called { .. }]), "{effects:?}");
        assert_eq!(query_fuel(&mut driver), fresh);
        driver.end_sharing();
        assert_eq!(query_fuel(&mut driver), fresh);
    }
}
