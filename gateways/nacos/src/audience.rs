//! Tracks which clients listen for changes to each configuration or service.

use crate::connections::Connection;
use crate::guarded::Guarded;
use crate::profile::bounded;
use nacos_rules::listeners::Profile;
use std::collections::HashMap;
use std::hash::Hash;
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

/// A listener's entry in the summaries that the gateway reports.
#[derive(Clone, Debug)]
pub(crate) struct Presence {
    pub(crate) profile: Arc<Profile>,
    /// The hash of the content that the client has. Empty for a service.
    pub(crate) md5: String,
}

impl Presence {
    pub(crate) fn new(profile: &Arc<Profile>, md5: &str) -> Self {
        Self { profile: profile.clone(), md5: bounded(md5) }
    }
}

/// The listeners of one name.
#[derive(Debug, Default)]
struct Members {
    listeners: HashMap<u64, (Listener, Presence)>,
    revision: u64,
}

/// Returns the next revision. All indexes share one counter, so that reports can order configurations and
/// services by age.
fn next_revision() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// The listeners of each configuration name or service name.
#[derive(Debug)]
pub(crate) struct Audience<Name>(Guarded<HashMap<Name, Members>>);

impl<Name: Clone + Eq + Hash> Audience<Name> {
    pub(crate) fn new() -> Self {
        Self(Guarded::new(HashMap::new()))
    }

    /// Adds a listener to `name`, replacing any listener with the same ID.
    pub(crate) fn enter(&self, name: &Name, number: u64, listener: Listener, presence: Presence) {
        let mut all = self.0.lock();
        let members = all.entry(name.clone()).or_default();
        members.listeners.insert(number, (listener, presence));
        members.revision = next_revision();
    }

    /// Removes a listener, and returns whether `name` has no listeners left.
    pub(crate) fn leave(&self, name: &Name, number: u64) -> bool {
        let mut all = self.0.lock();
        let Some(Members { listeners, revision }) = all.get_mut(name) else { return true };
        listeners.remove(&number);
        *revision = next_revision();
        let is_empty = listeners.is_empty();
        if is_empty {
            all.remove(name);
        }
        is_empty
    }

    pub(crate) fn of(&self, name: &Name) -> Vec<Listener> {
        self.collect(name, |(listener, _)| listener.clone())
    }

    pub(crate) fn presences(&self, name: &Name) -> Vec<Presence> {
        self.collect(name, |(_, presence)| presence.clone())
    }

    fn collect<T>(&self, name: &Name, part: impl Fn(&(Listener, Presence)) -> T) -> Vec<T> {
        self.0.lock().get(name).into_iter().flat_map(|members| members.listeners.values()).map(part).collect()
    }

    /// Returns each name with a revision that increases whenever a listener is added or removed.
    pub(crate) fn revisions<Key>(&self, key: impl Fn(Name) -> Key) -> Vec<(Key, u64)> {
        self.0.lock().iter().map(|(name, members)| (key(name.clone()), members.revision)).collect()
    }

    /// Filters `names` to those that have a listener. Given `None`, returns all names that have a listener.
    pub(crate) fn heard(&self, names: Option<Vec<Name>>) -> Vec<Name> {
        let all = self.0.lock();
        match names {
            Some(names) => names.into_iter().filter(|name| all.contains_key(name)).collect(),
            None => all.keys().cloned().collect(),
        }
    }
}
