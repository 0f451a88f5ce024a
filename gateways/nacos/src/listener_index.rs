//! Tracks which clients listen for changes to each configuration or service.

use crate::connections::Connection;
use crate::guarded::Guarded;
use crate::profile::sanitize;
use nacos_rules::listeners::Profile;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Notify;

/// A client that is waiting for change notifications.
#[derive(Clone, Debug)]
pub(crate) enum Listener {
    /// A gRPC client, which receives pushes.
    Connection(Arc<Connection>),
    /// An HTTP long poll, which is woken by a change.
    Poll(Arc<Notify>),
}

/// The details of a listener that the gateway includes when it reports who listens to a configuration or
/// service.
#[derive(Clone, Debug)]
pub(crate) struct ListenerInfo {
    pub(crate) profile: Arc<Profile>,
    /// The hash of the content that the client has. Empty for a service.
    pub(crate) md5: String,
}

impl ListenerInfo {
    pub(crate) fn new(profile: &Arc<Profile>, md5: &str) -> Self {
        Self { profile: profile.clone(), md5: sanitize(md5) }
    }
}

/// The listeners of one configuration or service.
#[derive(Debug, Default)]
struct ListenerSet {
    listeners: BTreeMap<u64, (Listener, ListenerInfo)>,
    revision: u64,
}

/// Returns the next revision number for a change to a set of listeners. All `ListenerIndex`es share one
/// counter, so that reports can order configurations and services by when their listeners last changed.
fn next_revision() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// The listeners of each configuration name or service name.
#[derive(Debug)]
pub(crate) struct ListenerIndex<Name>(Guarded<BTreeMap<Name, ListenerSet>>);

impl<Name: Clone + Ord> ListenerIndex<Name> {
    pub(crate) fn new() -> Self {
        Self(Guarded::new(BTreeMap::new()))
    }

    /// Adds a listener to `name`, replacing any listener with the same ID.
    pub(crate) fn insert(&self, name: &Name, listener_id: u64, listener: Listener, info: ListenerInfo) {
        let mut by_name = self.0.lock();
        let set = by_name.entry(name.clone()).or_default();
        set.listeners.insert(listener_id, (listener, info));
        set.revision = next_revision();
    }

    pub(crate) fn remove(&self, name: &Name, listener_id: u64) {
        let mut by_name = self.0.lock();
        let Some(ListenerSet { listeners, revision }) = by_name.get_mut(name) else { return };
        listeners.remove(&listener_id);
        *revision = next_revision();
        if listeners.is_empty() {
            by_name.remove(name);
        }
    }

    pub(crate) fn contains(&self, name: &Name) -> bool {
        self.0.lock().contains_key(name)
    }

    pub(crate) fn listeners(&self, name: &Name) -> Vec<Listener> {
        self.collect(name, |(listener, _)| listener.clone())
    }

    pub(crate) fn listener_infos(&self, name: &Name) -> Vec<ListenerInfo> {
        self.collect(name, |(_, info)| info.clone())
    }

    fn collect<T>(&self, name: &Name, project: impl Fn(&(Listener, ListenerInfo)) -> T) -> Vec<T> {
        self.0.lock().get(name).into_iter().flat_map(|set| set.listeners.values()).map(project).collect()
    }

    /// Returns each name with a revision that increases whenever a listener is added or removed.
    pub(crate) fn revisions<Key>(&self, key: impl Fn(Name) -> Key) -> Vec<(Key, u64)> {
        self.0.lock().iter().map(|(name, set)| (key(name.clone()), set.revision)).collect()
    }

    /// Filters `names` to those that have a listener. Given `None`, returns all names that have a listener.
    pub(crate) fn names_with_listeners(&self, names: Option<Vec<Name>>) -> Vec<Name> {
        let by_name = self.0.lock();
        match names {
            Some(names) => names.into_iter().filter(|name| by_name.contains_key(name)).collect(),
            None => by_name.keys().cloned().collect(),
        }
    }
}
