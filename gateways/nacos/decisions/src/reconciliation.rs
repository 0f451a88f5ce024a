//! Decides what becomes of the overlay's changes once the registry is available.
//!
//! Every change is submitted with the time at which it was accepted, and the registry keeps the later of two conflicting
//! ones. A registration whose heartbeats have stopped needs more care. The instance is either dead, or sends them to
//! another gateway, and the registry cannot tell yet, because its clock stood still in the outage:
//!
//! | Time | Event | The registry has | This gateway shows |
//! | --- | --- | --- | --- |
//! | 0 s | In an outage, a stored instance registers again, and then dies | Healthy | Healthy |
//! | 30 s | It expires in the overlay | Healthy | Nothing |
//! | 60 s | The quorum returns. The change is *held*, and keeps hiding the stored copy. | Healthy | Nothing |
//! | 75 s | The registry misses its heartbeats | Unhealthy | Nothing |
//! | 90 s | The registry removes it, so the change is dropped | Nothing | Nothing |
//!
//! Had the registry still called it healthy at 85 s, it would be alive, and the change would be submitted, unless it is from the
//! cache file.

use crate::overlay::{Change, Entry, Liveness, Owner};
use crate::services::Known;
use nacos_rules::naming::{Instance, Operation, ServiceName};
use std::collections::BTreeSet;
use std::time::Duration;

const CHANGES_PER_ROUND: usize = 2000;
/// The registry judges an instance at its gateway's keep-alives, of which two fit in this time.
const KEEP_ALIVES: Duration = Duration::from_secs(10);
/// It judges the instances of a dead gateway only when that lease expires.
const LEASE: Duration = Duration::from_secs(60);
/// The time that some clients need to reconnect and register again.
const RECONNECTION: Duration = Duration::from_secs(30);

/// The registry's current period of availability.
#[derive(Clone, Copy, Debug)]
pub struct Recovery {
    pub since: Duration,
    /// The last time at which a lease may have belonged to a dead gateway.
    pub had_silent_gateways_at: Duration,
}

/// The work of one round.
#[derive(Debug)]
pub struct Plan<Sender> {
    pub submissions: Vec<(ServiceName, Owner, Entry<Sender>)>,
    /// The changes to settle without a submission, each with its sequence number.
    pub dropped: Vec<(ServiceName, Owner, u64)>,
    /// The services that must be read before their changes can be judged.
    pub reads: BTreeSet<ServiceName>,
}

enum Step {
    Submit,
    Hold,
    Drop,
    Read,
}

impl<Sender: Clone> Known<Sender> {
    #[must_use]
    pub fn plan(&self, recovery: Recovery, now: Duration) -> Plan<Sender> {
        let mut plan = Plan { submissions: Vec::new(), dropped: Vec::new(), reads: BTreeSet::new() };
        for (service, owner, entry) in self.overlay.entries() {
            match self.step(service, owner, &entry.change, recovery, now) {
                Step::Submit => plan.submissions.push((service.clone(), owner.clone(), entry.clone())),
                Step::Hold => {}
                Step::Drop => plan.dropped.push((service.clone(), owner.clone(), entry.sequence)),
                Step::Read => drop(plan.reads.insert(service.clone())),
            }
            if plan.submissions.len() == CHANGES_PER_ROUND {
                break;
            }
        }
        plan
    }

    fn step(
        &self,
        service: &ServiceName,
        owner: &Owner,
        change: &Change,
        recovery: Recovery,
        now: Duration,
    ) -> Step {
        // The submission also removes the connection's remaining instances, so their client must register them again first.
        if matches!(owner, Owner::Former(..))
            && !change.instances().is_empty()
            && now < recovery.since + RECONNECTION
        {
            return Step::Hold;
        }
        if matches!(change, Change::Publish { .. } | Change::Register { liveness: Liveness::Heard, .. }) {
            return Step::Submit;
        }
        let Some(view) =
            self.views.peek(service).filter(|_| self.views.stored_at(service) > Some(recovery.since))
        else {
            return Step::Read;
        };
        let Change::Register { instance, timeouts: (unhealthy_s, _), liveness, heard_at } = change else {
            // A deregistration from the cache file can be so old that the service has changed its kind.
            return if view.persistent { Step::Drop } else { Step::Submit };
        };
        let is_copy = |stored: &&Instance| {
            stored.number.is_some() && (&stored.ip, stored.port) == (&instance.ip, instance.port)
        };
        let earliest = recovery.since + Duration::from_secs((*unhealthy_s).into()) + KEEP_ALIVES;
        let judged_at = (recovery.had_silent_gateways_at + KEEP_ALIVES).clamp(earliest, earliest + LEASE);
        match view.instances.iter().find(is_copy) {
            // The cached view may predate the verdict.
            Some(stored) if stored.healthy && now >= judged_at => {
                match heard_at {
                    _ if self.views.stored_at(service) < Some(judged_at) => Step::Read,
                    // A registration from the cache file can be so old that another instance has its address.
                    None => Step::Drop,
                    Some(_) => Step::Submit,
                }
            }
            None if *liveness == Liveness::Expired => Step::Drop,
            _ => Step::Hold,
        }
    }
}

/// Returns the operation with which the gateway of this name submits a change.
#[must_use]
pub fn operation(gateway: String, service: ServiceName, owner: Owner, change: Change) -> Option<Operation> {
    match (owner, change) {
        (Owner::Connection(connection), Change::Publish { instances, .. }) => {
            Some(Operation::Publish { gateway, connection, service, instances })
        }
        (Owner::Former(gateway, connection), Change::Publish { .. }) => {
            Some(Operation::Publish { gateway, connection, service, instances: Vec::new() })
        }
        (_, Change::Register { instance, timeouts: (unhealthy_after_s, gone_after_s), .. }) => {
            Some(Operation::Register {
                service,
                instance,
                gateway: Some(gateway),
                unhealthy_after_s,
                gone_after_s,
            })
        }
        (Owner::Heartbeat(ip, port), Change::Deregister) => Some(Operation::Deregister { service, ip, port }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::freshness::Origin;
    use crate::overlay::tests::{publish, register, view};

    #[test]
    fn deregistration_spares_a_service_that_has_become_persistent() {
        let (mut known, mut view, now) = (Known::default(), view(0, &[1]), Duration::from_secs(1));
        known.overlay.record(&view.service, register(1).0, Change::Deregister, (), 0).unwrap();
        view.persistent = true;
        known.store(view, Origin::default(), now);
        let plan = known.plan(Recovery { since: Duration::ZERO, had_silent_gateways_at: now }, now);
        assert_eq!((plan.submissions.len(), plan.dropped.len()), (0, 1));
    }

    #[test]
    fn former_connection_registers_nothing_and_is_withdrawn_once_its_client_could_return() {
        let (mut known, service) = (Known::default(), view(0, &[]).service);
        known
            .overlay
            .record(&service, Owner::Former("old".to_owned(), 7), publish(&[1], &[2]), (), 0)
            .unwrap();
        let recovery = Recovery { since: Duration::ZERO, had_silent_gateways_at: Duration::ZERO };
        assert_eq!(known.plan(recovery, RECONNECTION / 2).submissions.len(), 0);
        let (service, owner, entry) = known.plan(recovery, RECONNECTION).submissions.remove(0);
        let submitted = operation("new".to_owned(), service, owner, entry.change);
        assert!(
            matches!(submitted, Some(Operation::Publish { gateway, instances, .. }) if gateway == "old" && instances.is_empty())
        );
    }

    #[test]
    fn former_connection_is_withdrawn_as_soon_as_its_client_has_registered_again() {
        let (mut known, service) = (Known::default(), view(0, &[]).service);
        for owner in [Owner::Former("old".to_owned(), 7), Owner::Connection(1)] {
            known.overlay.record(&service, owner, publish(&[1], &[2]), (), 0).unwrap();
        }
        let recovery = Recovery { since: Duration::ZERO, had_silent_gateways_at: Duration::ZERO };
        for expected in [Owner::Connection(1), Owner::Former("old".to_owned(), 7)] {
            let [(_, owner, entry)] = known.plan(recovery, Duration::ZERO).submissions.try_into().unwrap();
            assert_eq!(owner, expected);
            known.overlay.settle(&service, &owner, entry.sequence);
        }
    }

    #[test]
    fn expired_registration_waits_for_the_verdict_of_the_registry() {
        let (mut known, (owner, change), at) = (Known::default(), register(1), Duration::from_secs);
        known.overlay.record(&view(0, &[]).service, owner, change, (), 0).unwrap();
        known.overlay.expire(at(30));
        let mut counts = |stored: Option<bool>, read_at, silent_at, now| {
            let mut view = view(0, stored.map_or(&[], |_| &[1]));
            view.instances
                .iter_mut()
                .for_each(|copy| (copy.number, copy.healthy) = (Some(7), stored == Some(true)));
            known.store(view, Origin::default(), at(read_at));
            let plan = known.plan(Recovery { since: at(60), had_silent_gateways_at: at(silent_at) }, at(now));
            [plan.reads.len(), plan.submissions.len(), plan.dropped.len()]
        };
        assert_eq!(counts(None, 59, 0, 61), [1, 0, 0]);
        assert_eq!(counts(Some(true), 61, 0, 84), [0, 0, 0]);
        assert_eq!(counts(Some(true), 61, 0, 85), [1, 0, 0]);
        assert_eq!(counts(Some(true), 85, 0, 85), [0, 1, 0]);
        assert_eq!(counts(Some(true), 85, 80, 85), [0, 0, 0]);
        assert_eq!(counts(Some(false), 75, 0, 85), [0, 0, 0]);
        assert_eq!(counts(None, 90, 0, 90), [0, 0, 1]);
    }

    #[test]
    fn registration_from_the_cache_file_never_replaces_a_live_instance() {
        let (mut before, mut after, mut view) = (Known::default(), Known::default(), view(0, &[1]));
        let ((owner, change), now) = (register(1), Duration::from_secs(90));
        before.overlay.record(&view.service, owner, change, (), 0).unwrap();
        before.overlay.expire(now);
        before.overlay.removals("old").into_iter().for_each(|removal| after.overlay.restore(removal, ()));
        view.instances[0].number = Some(7);
        after.store(view, Origin::default(), now);
        let plan =
            after.plan(Recovery { since: Duration::ZERO, had_silent_gateways_at: Duration::ZERO }, now);
        assert_eq!((plan.submissions.len(), plan.dropped.len()), (0, 1));
    }
}
