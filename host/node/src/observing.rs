//! Queries and callbacks of a plugin, on an instance that never applies a command.

use crate::planted::planted;
use bytes::Bytes;
use quorate_replica::{
    Observer, ReadPoint, ReplicaFault,
    ports::{Call, Callback, LifecycleEvent},
};
use quorate_types::{Caller, Route};
use std::collections::VecDeque;

/// Decides for one observer of a replica.
pub struct ObserverDriver {
    /// None while a new one is being made.
    observer: Option<Observer>,
    /// Callbacks whose moment could not be reached any more, and those behind them: a plugin hears in order
    /// what happened.
    missed: VecDeque<LifecycleEvent>,
}

/// What came of a query.
#[derive(Debug)]
pub enum QueryOutcome {
    /// The plugin was asked.
    Answered(Call),
    /// The replica has gone on: the query can be answered as of a newer moment.
    Missed,
    /// The node has no room for the instance.
    NoRoom,
    /// The observer is being made anew.
    Renewing,
    /// The observer met this fault, and has to be made anew.
    Failed(ReplicaFault),
}

/// What came of a callback.
#[derive(Debug)]
pub enum ObserveEffect {
    /// The plugin was told.
    Called {
        /// What it was told.
        event: LifecycleEvent,
        /// The last entry that it could see.
        applied: u64,
        /// What it made of that.
        callback: Callback,
    },
    /// The applier is to be told [`MomentMissed`](crate::applying::ApplyInput::MomentMissed).
    MomentMissed,
    /// The observer met this fault, and has to be made anew.
    Failed(ReplicaFault),
}

impl ObserverDriver {
    /// A driver for this observer.
    #[must_use]
    pub fn new(observer: Observer) -> Self {
        Self { observer: Some(observer), missed: VecDeque::new() }
    }

    /// Asks the plugin as of this moment. The instance may stay for the queries that wait behind this one, until
    /// [`ObserverDriver::end_sharing`].
    pub fn query(
        &mut self,
        point: &ReadPoint,
        request: &Bytes,
        caller: Option<&Caller>,
        route: Option<&Route>,
    ) -> QueryOutcome {
        match self.with_observer(point, |observer| observer.query_sharing(point, request, caller, route)) {
            None => QueryOutcome::Renewing,
            Some(Ok(call)) => QueryOutcome::Answered(call),
            Some(Err(ReplicaFault::Behind { .. })) => QueryOutcome::Missed,
            Some(Err(fault)) if fault.is_no_room() => QueryOutcome::NoRoom,
            Some(Err(fault)) => {
                self.observer = None;
                QueryOutcome::Failed(fault)
            }
        }
    }

    /// Tells the plugin something that happened at this moment, behind all that it has not been told yet.
    pub fn callback(&mut self, point: &ReadPoint, event: LifecycleEvent, effects: &mut Vec<ObserveEffect>) {
        if planted!(CallbackOvertakes) {
            self.missed.push_front(event);
            return self.moment(point, effects);
        }
        let is_next = self.missed.is_empty();
        self.missed.push_back(event);
        if is_next {
            self.moment(point, effects);
        }
    }

    /// Tells the plugin, as of this moment, what it has not been told yet.
    pub fn moment(&mut self, point: &ReadPoint, effects: &mut Vec<ObserveEffect>) {
        while let Some(event) = self.missed.pop_front() {
            let applied = point.applied().index;
            match self.with_observer(point, |observer| observer.lifecycle(point, &event)) {
                Some(Ok(callback)) => effects.push(ObserveEffect::Called { event, applied, callback }),
                // Told by the next observer.
                None => return self.missed.push_front(event),
                Some(Err(ReplicaFault::Behind { .. })) => {
                    self.missed.push_front(event);
                    return effects.push(ObserveEffect::MomentMissed);
                }
                Some(Err(fault)) => {
                    self.observer = None;
                    effects.push(ObserveEffect::Failed(fault));
                }
            }
        }
    }

    /// Goes on with this observer in the place of one that met a fault.
    pub fn renew(&mut self, observer: Observer, effects: &mut Vec<ObserveEffect>) {
        self.observer = Some(observer);
        if !self.missed.is_empty() {
            effects.push(ObserveEffect::MomentMissed);
        }
    }

    /// Lets go of an instance that has stayed for further queries: none waits, or others have their turn before it.
    pub fn end_sharing(&mut self) {
        if let Some(observer) = &mut self.observer {
            observer.end_sharing();
        }
    }

    /// Whether there is an instance that stays until it is let go.
    #[must_use]
    pub fn keeps_instance(&self) -> bool {
        self.observer.as_ref().is_some_and(Observer::keeps_instance)
    }

    /// Lets go of the instance, until it is needed again.
    pub fn release(&mut self) {
        if let Some(observer) = &mut self.observer {
            observer.rest();
        }
    }

    /// Makes a call. Where the node has no room for another instance that stays, one is made for this call
    /// alone.
    fn with_observer<T>(&mut self, point: &ReadPoint, call: impl FnOnce(&mut Observer) -> T) -> Option<T> {
        let observer = self.observer.as_mut()?;
        let lacks_room = observer.lacks_room_for(point);
        let called = call(observer);
        if lacks_room {
            observer.rest();
        }
        Some(called)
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
    fn queries_share_an_instance_until_a_callback_comes_or_the_turn_ends() {
        let plugin = Arc::new(NativePlugin::new(MachineKind::Store));
        let opened = InMemoryReplica::open(plugin, PluginDigest::of(b"a plugin"), GroupLimits::default());
        let replica = opened.expect("there is room").replica;
        let point = replica.read_point().expect("no fault");
        let mut driver = ObserverDriver::new(replica.observer());
        // What a call burns shows whether its instance was asked anything before.
        let burnt = |driver: &mut ObserverDriver| match driver.query(
            &point,
            &Bytes::from_static(b"get a"),
            None,
            None,
        ) {
            QueryOutcome::Answered(call) => call.fuel,
            other => panic!("{other:?} is no answer"),
        };
        let fresh = burnt(&mut driver);
        assert_ne!(burnt(&mut driver), fresh);
        let mut effects = Vec::new();
        driver.callback(&point, LifecycleEvent::Shutdown, &mut effects);
        assert!(matches!(effects[..], [ObserveEffect::Called { .. }]), "{effects:?}");
        assert_eq!(burnt(&mut driver), fresh);
        driver.end_sharing();
        assert_eq!(burnt(&mut driver), fresh);
    }
}
