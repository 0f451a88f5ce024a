//! Selects the events, consumers and idempotency keys that a new group inherits.

use bytes::Bytes;
use quorate_replica::{
    portable::exceeded_limits,
    tables::{EventStream, RowFilter, Tables},
};
use quorate_types::{GroupSettings, SettingsEdit};

/// The numbers of retained events, consumers and idempotency keys that a new group inherited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetainedCounts {
    pub events: u64,
    pub consumers: u64,
    pub idempotency_keys: u64,
}

impl RetainedCounts {
    /// Adds the items of one range. All ranges have the same consumers.
    pub(super) fn add_range(&mut self, range: Self) {
        self.events += range.events;
        self.consumers = self.consumers.max(range.consumers);
        self.idempotency_keys += range.idempotency_keys;
    }
}

/// The events, consumers and idempotency keys that a new group inherits.
pub(super) struct Inherited {
    /// The encoded tables.
    pub(super) tables: Bytes,
    /// Removes the omitted rows from the state, if they are on disk.
    pub(super) filter: Option<RowFilter>,
    pub(super) counts: RetainedCounts,
    /// The storage that the tables occupy apart from the state.
    pub(super) stored_bytes: u64,
}

/// Returns the source's settings, with any limit raised that the stored events or keys exceed. That happens
/// if the limit was lowered after they were stored.
pub(super) fn raise_exceeded_limits(
    tables: &Tables,
    settings: &GroupSettings,
    overrides: &SettingsEdit,
    warnings: &mut Vec<String>,
) -> GroupSettings {
    let mut raised = exceeded_limits(tables, &settings.limits);
    raised.retain(|(limit, _)| !overrides.limits().contains_key(limit));
    for (limit, value) in &raised {
        warnings
            .push(format!("{limit} was raised to {value}, because the source's events or keys exceeded it"));
    }
    SettingsEdit::new(None, raised).expect("the limit names are valid").applied_to(settings)
}

/// Encodes the `source` tables for an import, with a warning for everything that is omitted. Events or keys are omitted
/// only if an override sets their limit to 0. If they exceed any other limit, the node refuses them.
pub(super) fn encode(
    source: &Tables,
    overrides: &SettingsEdit,
    with_consumers: bool,
    warnings: &mut Vec<String>,
) -> Inherited {
    let mut tables = source.clone();
    let is_disabled = |limit: &str| overrides.limits().get(limit) == Some(&0);
    let with_events = !is_disabled("event_retention_ms");
    let mut consumers: Vec<_> = tables
        .events
        .iter()
        .flat_map(EventStream::consumers)
        .map(|consumer| consumer.name.to_string())
        .collect();
    if !with_events && tables.events.take().is_some() {
        warnings.push("the retained events were not copied, because event_retention_ms is 0".to_owned());
    }
    let keeps_consumers = with_events && with_consumers;
    if !keeps_consumers && !consumers.is_empty() {
        warnings.push(format!("the source's consumers were not copied: {}", consumers.join(", ")));
        consumers.clear();
    }
    if is_disabled("idempotency_keys_max") && tables.keys.count() > 0 {
        warnings.push("the idempotency keys were not copied, because idempotency_keys_max is 0".to_owned());
        tables.keys = tables.keys.emptied();
    }
    let retained = RetainedCounts {
        events: tables.events.as_ref().map_or(0, EventStream::count),
        consumers: consumers.len() as u64,
        idempotency_keys: tables.keys.count(),
    };
    Inherited {
        tables: tables.export(keeps_consumers),
        filter: RowFilter::new(source, &tables),
        counts: retained,
        stored_bytes: if tables.is_on_disk() { tables.messages.bytes() } else { tables.retained_bytes() },
    }
}
