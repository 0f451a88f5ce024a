use crate::connections::Connection;
use crate::guarded::Guarded;
use crate::profile::bounded;
use nacos_rules::listeners::Profile;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Notify;

/// Who wants to hear of a change.
#[derive(Clone, Debug)]
pub(crate) enum Listener {
    /// It is pushed to a client.
    Connection(Arc<Connection>),
    /// It ends a long poll.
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

/// Shared by all audiences, so that reports can order configurations and services by age.
fn next_revision() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Who listens to which names.
#[derive(Debug)]
pub(crate) struct Audience<Name>(Guarded<HashMap<Name, Members>>);

impl<Name: Clone + Eq + Hash> Audience<Name> {
    pub(crate) fn new() -> Self {
        Self(Guarded::new(HashMap::new()))
    }

    /// Whoever has this number hears of the name from now on.
    pub(crate) fn enter(&self, name: &Name, number: u64, listener: Listener, presence: Presence) {
        let mut all = self.0.lock();
        let members = all.entry(name.clone()).or_default();
        members.listeners.insert(number, (listener, presence));
        members.revision = next_revision();
    }

    /// Returns whether nobody else is left.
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

    /// Each name with a revision that increases whenever a listener enters or leaves.
    pub(crate) fn revisions<Key>(&self, key: impl Fn(Name) -> Key) -> Vec<(Key, u64)> {
        self.0.lock().iter().map(|(name, members)| (key(name.clone()), members.revision)).collect()
    }

    /// Those of these names that somebody listens to; none given: all of them.
    pub(crate) fn heard(&self, names: Option<Vec<Name>>) -> Vec<Name> {
        let all = self.0.lock();
        match names {
            Some(names) => names.into_iter().filter(|name| all.contains_key(name)).collect(),
            None => all.keys().cloned().collect(),
        }
    }
}
