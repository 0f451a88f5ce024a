//! A command's view of everything, and what is written behind it.

use crate::budget::Budget;
use crate::keys;
use crate::record::{Clock, Service, line, read};
use change_index::Entry;
use nacos_rules::naming::ServiceName;
use quorate_guest::{Context, Store};
use std::collections::{BTreeMap, BTreeSet};

/// The one timer: for whatever ends first.
const TIMER: u64 = 0;
/// What is too much for one call goes on so much later.
const PAUSE_MS: u64 = 10;
/// A timer that is this late has trapped, and must be set again.
const TIMER_OVERDUE_MS: u64 = 60_000;

/// All services at the time of a command.
pub(crate) struct Registry<'call> {
    pub(crate) context: &'call Context,
    pub(crate) store: &'call mut Store,
    pub(crate) clock: Clock,
    clock_before: Clock,
    services: BTreeMap<ServiceName, Loaded>,
    /// Services of which subscribers now see something else.
    pub(crate) changed: BTreeSet<ServiceName>,
    /// More is due than one call does.
    pub(crate) unfinished: bool,
    pub(crate) budget: Budget,
}

/// A service, read once and written once.
struct Loaded {
    before: Option<Service>,
    now: Option<Service>,
}

impl<'call> Registry<'call> {
    pub(crate) fn new(context: &'call Context, store: &'call mut Store) -> Self {
        let clock: Clock = read(store, keys::CLOCK).unwrap_or_default();
        Self {
            context,
            store,
            clock_before: clock.clone(),
            clock,
            services: BTreeMap::new(),
            changed: BTreeSet::new(),
            unfinished: false,
            budget: Budget::default(),
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.context.time_ms()
    }

    /// A service, to read and to change.
    pub(crate) fn service(&mut self, name: &ServiceName) -> &mut Option<Service> {
        let load = || {
            let before: Option<Service> = read(self.store, &keys::service(name));
            if let Some(settings) = before.as_ref().and_then(|service| service.settings.as_ref()) {
                let bytes = settings.metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
                self.budget.charge_record(bytes, settings.metadata.len());
            }
            Loaded { now: before.clone(), before }
        };
        &mut self.services.entry(name.clone()).or_insert_with(load).now
    }

    /// Has the timer fire then, or earlier. One that is set is left alone: a busy group would put it off for ever.
    pub(crate) fn wake_at(&mut self, at_ms: u64) {
        if self.clock.timer_ms.is_none_or(|set_ms| set_ms > at_ms) {
            self.context.set_timer(TIMER, at_ms);
            self.clock.timer_ms = Some(at_ms);
        }
    }

    /// The timer fired, and is set no more.
    pub(crate) fn woke(&mut self) {
        self.clock.timer_ms = None;
    }

    /// Returns whether the remaining cleanup must wait for the next timer, and schedules it if so.
    pub(crate) fn defers_cleanup(&mut self) -> bool {
        self.unfinished |= self.budget.is_spent();
        self.budget.is_spent()
    }

    /// A trap rolls back `timer_ms` but consumes the timer, after which `wake_at` would never set it again.
    pub(crate) fn restart_lost_timer(&mut self) {
        if self.clock.timer_ms.is_some_and(|due_ms| due_ms + TIMER_OVERDUE_MS < self.now_ms()) {
            self.clock.timer_ms = None;
            self.unfinished = true;
        }
    }

    /// Writes what was changed, and tells it.
    pub(crate) fn finish(mut self) {
        self.number_changes();
        for (name, Loaded { before, now }) in std::mem::take(&mut self.services) {
            match now {
                Some(service) if before.as_ref() != Some(&service) => {
                    self.store.put(keys::service(&name), line(&service));
                }
                None if before.is_some() => self.store.delete(keys::service(&name)),
                _ => {}
            }
        }
        if self.unfinished {
            self.wake_at(self.now_ms() + PAUSE_MS);
        }
        if self.clock != self.clock_before {
            self.store.put(keys::CLOCK, line(&self.clock));
        }
    }

    /// Gives all that changed the next revision, and a time that none of them had before.
    fn number_changes(&mut self) {
        let changed = std::mem::take(&mut self.changed);
        if changed.is_empty() {
            return;
        }
        self.clock.changed_ms = self.now_ms().max(self.clock.changed_ms + 1);
        let (changed_ms, revision) = (self.clock.changed_ms, self.clock.revisions.upcoming(self.context));
        let mut keys = Vec::with_capacity(changed.len());
        for name in &changed {
            let before = self.service(name).as_mut().map(|service| {
                service.changed_ms = changed_ms;
                std::mem::replace(&mut service.revision, revision)
            });
            keys.push((name, keys::name(name), before));
        }
        let entries: Vec<_> = keys
            .iter()
            .map(|(name, key, before)| Entry {
                name: *name,
                key,
                before: before.unwrap_or(0),
                exists: before.is_some(),
            })
            .collect();
        self.clock.revisions.change(self.context, self.store, &entries);
    }
}
