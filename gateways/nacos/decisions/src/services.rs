//! Combines the last known state of a registry with the gateway's unconfirmed changes.
//!
//! Clients discard an instance list whose timestamp has not increased, so every change of what they see
//! advances the cached view's `changed_ms`.

use crate::availability::Phase;
use crate::freshness::Origin;
use crate::last_known::{LastKnown, Saved, Weigh};
use crate::overlay::{Overlay, Removal};
use nacos_rules::naming::{Instance, ServiceName, ServiceView};
use nacos_rules::selector::ConsumerLabels;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

const VIEWS_BYTES_MAX: usize = 128 * 1024 * 1024;
const LISTS_BYTES_MAX: usize = 16 * 1024 * 1024;
const LABELS_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The estimated size of an instance without its metadata, or of a service's name.
const ITEM_BYTES: usize = 256;

impl Weigh for BTreeMap<String, String> {
    fn bytes(&self) -> usize {
        self.iter().map(|(key, value)| size_of::<[String; 2]>() + key.len() + value.len()).sum()
    }
}

impl Weigh for Instance {
    fn bytes(&self) -> usize {
        ITEM_BYTES + self.metadata.bytes()
    }
}

impl Weigh for ServiceView {
    fn bytes(&self) -> usize {
        let settings = self.settings.iter().map(|settings| settings.metadata.bytes());
        let clusters = self.clusters.values().map(|cluster| ITEM_BYTES + cluster.metadata.bytes());
        self.instances.iter().map(Weigh::bytes).chain(settings).chain(clusters).sum()
    }
}

impl Weigh for Vec<ServiceName> {
    fn bytes(&self) -> usize {
        self.len() * ITEM_BYTES
    }
}

/// A registry's part of the cache file.
#[derive(Debug, Serialize, Deserialize)]
pub struct SavedNaming {
    /// Only release 0.4.0 reads it.
    pub changed_index: u64,
    pub addresses: Vec<String>,
    pub views: Vec<Saved<ServiceName, ServiceView>>,
    pub lists: Vec<Saved<String, Vec<ServiceName>>>,
    pub labels: Vec<Saved<(String, String), ConsumerLabels>>,
    #[serde(default)]
    pub removals: Vec<Removal>,
}

/// Everything that the gateway knows about one registry.
#[derive(Debug)]
pub struct Known<Sender> {
    pub views: LastKnown<ServiceName, ServiceView>,
    /// The services of each namespace.
    pub lists: LastKnown<String, Vec<ServiceName>>,
    /// The labels of consumers, by namespace and IP address.
    pub labels: LastKnown<(String, String), ConsumerLabels>,
    pub overlay: Overlay<Sender>,
}

impl<Sender> Default for Known<Sender> {
    fn default() -> Self {
        Self {
            views: LastKnown::new(VIEWS_BYTES_MAX),
            lists: LastKnown::new(LISTS_BYTES_MAX),
            labels: LastKnown::new(LABELS_BYTES_MAX),
            overlay: Overlay::default(),
        }
    }
}

impl<Sender> Known<Sender> {
    /// Stores a view unless a newer one is known. Returns `false` if its replica may just be too old to have instances.
    pub fn store(&mut self, mut view: ServiceView, origin: Origin, now: Duration) -> bool {
        if view.instances.is_empty() && origin.is_behind() {
            return false;
        }
        if let Some(cached) = self.views.peek(&view.service) {
            let changed_ms = mem::replace(&mut view.changed_ms, cached.changed_ms);
            view.changed_ms = changed_ms.max(cached.changed_ms + u64::from(view != **cached));
        }
        view.instances.shrink_to_fit();
        self.views.store(view.service.clone(), Arc::new(view), origin, now);
        true
    }

    /// Stores a namespace's list. A replica that is behind only adds to it, because it may be between a service's removal
    /// and its return.
    pub fn store_list(
        &mut self,
        namespace: String,
        mut names: Vec<ServiceName>,
        origin: Origin,
        now: Duration,
    ) {
        if let Some(cached) = self.lists.peek(&namespace).filter(|_| origin.is_behind()) {
            names.extend(cached.iter().cloned());
            names.sort_unstable();
            names.dedup();
        }
        self.lists.store(namespace, Arc::new(names), origin, now);
        self.lists.trim(|_| false);
    }

    /// Records that a service has changed at `index`. Returns whether its view is cached.
    pub fn doubt(&mut self, service: &ServiceName, index: u64, now: Duration) -> bool {
        self.doubt_absence(service, index, now);
        self.views.doubt(service, index, now)
    }

    /// Like `doubt`, but only for what denies the service's instances. Returns whether its view does.
    pub fn doubt_absence(&mut self, service: &ServiceName, index: u64, now: Duration) -> bool {
        let namespace = &service.namespace;
        // The registry sorts by its keys, in which a zero byte ends each part, so the order is that of the names.
        if self.lists.peek(namespace).is_some_and(|names| names.binary_search(service).is_err()) {
            self.lists.doubt(namespace, index, now);
        }
        self.views.peek(service).is_some_and(|view| view.instances.is_empty())
            && self.views.doubt(service, index, now)
    }

    /// Returns a number that increases whenever there is something new to save.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.views.revision() + self.lists.revision() + self.labels.revision() + self.overlay.revision()
    }

    /// Advances a service's timestamp, after a change that the registry did not make.
    pub fn touch(&mut self, service: &ServiceName, now_ms: u64) {
        if let Some(view) = self.views.get_mut(service).map(Arc::make_mut) {
            view.changed_ms = now_ms.max(view.changed_ms + 1);
        }
    }

    /// Returns the view that clients see, or `None` if nothing is known about the service.
    pub fn shown(&mut self, service: &ServiceName) -> Option<Arc<ServiceView>> {
        let stored = self.views.get(service).cloned();
        self.overlay.apply(service, stored.as_deref()).map(Arc::new).or(stored)
    }

    /// Like `shown`, but lists unconfirmed registrations on their own only in an outage. During an election
    /// or an overload, such a partial list would report live instances as gone.
    pub fn shown_in(&mut self, phase: Phase, service: &ServiceName) -> Option<Arc<ServiceView>> {
        if phase == Phase::Outage || self.views.peek(service).is_some() { self.shown(service) } else { None }
    }

    /// Like `shown_in`, but without an empty view that may be wrong. `floor` is that of the group's watermark.
    pub fn answer(&mut self, phase: Phase, floor: u64, service: &ServiceName) -> Option<Arc<ServiceView>> {
        let shown = self.shown_in(phase, service)?;
        (!shown.instances.is_empty() || !self.views.is_doubtful(service, floor)).then_some(shown)
    }

    /// Like `existing`, unless the result may lack a service.
    pub fn list(&mut self, floor: u64, namespace: &str) -> Option<Vec<ServiceName>> {
        (!self.lists.is_doubtful(&namespace.to_owned(), floor)).then(|| self.existing(namespace))
    }

    /// Returns a namespace's last list of services, plus those that have become known otherwise.
    pub fn existing(&mut self, namespace: &str) -> Vec<ServiceName> {
        let listed = self.lists.get(&namespace.to_owned()).into_iter().flat_map(|names| names.iter());
        let cached = self.views.iter().filter(|(_, view)| view.exists).map(|(service, _)| service);
        let all = listed.chain(cached).chain(self.overlay.entries().map(|(service, ..)| service));
        let names: BTreeSet<_> = all.filter(|service| service.namespace == namespace).collect();
        names.into_iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::overlay::Owner;
    use crate::overlay::tests::{publish, view};

    #[test]
    fn partial_list_is_shown_only_in_an_outage() {
        let (mut known, service) = (Known::default(), view(0, &[]).service);
        known.overlay.record(&service, Owner::Connection(1), publish(&[2], &[]), (), 0).unwrap();
        let counts = |known: &mut Known<()>| {
            [Phase::Available, Phase::Suspect, Phase::Outage]
                .map(|phase| known.shown_in(phase, &service).map(|shown| shown.instances.len()))
        };
        assert_eq!(counts(&mut known), [None, None, Some(1)]);
        known.store(view(100, &[1]), Origin::default(), Duration::ZERO);
        assert_eq!(counts(&mut known), [Some(2); 3]);
    }

    #[test]
    fn absence_is_no_answer_after_a_change_or_from_a_replica_that_is_behind() {
        let (mut known, service, now) = (Known::<()>::default(), view(0, &[]).service, Duration::ZERO);
        let answers = |known: &mut Known<()>, floor| {
            (known.answer(Phase::Outage, floor, &service).is_some(), known.list(floor, "public").is_some())
        };
        let store = |known: &mut Known<()>, applied, may_lack_changes| {
            let origin = Origin { applied, current_at: None, may_lack_changes };
            known.store(view(0, &[]), origin, now);
            known.lists.store("public".to_owned(), Arc::default(), origin, now);
        };
        store(&mut known, 4, true);
        assert_eq!(answers(&mut known, 0), (false, false));
        store(&mut known, 5, false);
        assert_eq!([5, 6].map(|floor| answers(&mut known, floor)), [(true, true), (false, false)]);
        known.doubt(&service, 6, now);
        assert_eq!(answers(&mut known, 0), (false, false));
    }

    #[test]
    fn replica_that_is_behind_only_adds_to_a_list_whose_names_stay_known_in_doubt() {
        let (mut known, now) = (Known::<()>::default(), Duration::ZERO);
        let [a, b, c] =
            ["a", "b", "c"].map(|name| ServiceName { name: name.to_owned(), ..view(0, &[]).service });
        for (applied, may_lack_changes, name) in [(5, false, &b), (9, true, &a)] {
            let origin = Origin { applied, current_at: None, may_lack_changes };
            known.store_list("public".to_owned(), vec![name.clone()], origin, now);
        }
        assert_eq!(known.list(0, "public"), Some(vec![a.clone(), b.clone()]));
        known.doubt(&c, 12, now);
        assert_eq!((known.list(0, "public"), known.existing("public")), (None, vec![a, b]));
    }

    #[test]
    fn timestamp_grows_through_an_outage_even_if_the_registrys_clock_is_behind() {
        let (mut known, service, owner) = (Known::default(), view(0, &[]).service, Owner::Connection(1));
        let store = |known: &mut Known<()>, view: ServiceView, applied| {
            known.store(view, Origin { applied, ..Origin::default() }, Duration::ZERO);
            Arc::unwrap_or_clone(known.shown(&service).unwrap())
        };
        assert_eq!((known.shown(&service), known.list(0, "public")), (None, None), "unknown, not empty");
        assert_eq!(store(&mut known, view(100, &[1]), 5), view(100, &[1]));
        known.overlay.record(&service, owner.clone(), publish(&[2], &[]), (), 0).unwrap();
        known.touch(&service, 900);
        assert_eq!(store(&mut known, view(90, &[]), 4), view(900, &[1, 2]), "a lagging replica");
        assert_eq!(store(&mut known, view(200, &[2, 3]), 6), view(901, &[2, 3]));
        known.overlay.settle(&service, &owner, 1);
        assert_eq!(store(&mut known, view(200, &[2, 3]), 7), view(901, &[2, 3]));
        assert_eq!(store(&mut known, view(1000, &[3]), 8), view(1000, &[3]));
    }
}
