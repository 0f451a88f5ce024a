//! Answers read-only queries.

use crate::record::{Clock, Override, Published, Service, line, parse, read};
use crate::{inspection, keys};
use nacos_rules::naming::{Instance, Listed, Query, ServiceName, Services, View};
use nacos_rules::select;
use quorate_guest::StoreView;
use std::collections::BTreeMap;

/// No further service is added to an answer once it has reached this size.
const ANSWER_BYTES: usize = 1024 * 1024;
/// The maximum number of services that one `persistent` query scans.
const SERVICES_PER_LOOK: usize = 1000;

pub(crate) fn answer(store: &StoreView, query: Query) -> String {
    match query {
        Query::Services { names } => line(&services(store, names)),
        Query::Instances { service, clusters, healthy_only } => {
            line(&select(&view(store, &clock(store), service), &clusters, healthy_only))
        }
        Query::List { namespace, group, skip, limit } => {
            line(&list(store, &namespace, group.as_deref(), skip, limit))
        }
        Query::Search(search) => line(&inspection::search(store, &search)),
        Query::Inspect { service } => line(&inspection::inspect(store, &service)),
        Query::Namespaces => line(&namespaces(store)),
        Query::Gateways => line(&inspection::gateways(store)),
        Query::Persistent { after } => line(&persistent(store, after.as_ref())),
        Query::Changes { since } => line(&clock(store).revisions.changes_since::<ServiceName>(store, since)),
    }
}

pub(crate) fn clock(store: &StoreView) -> Clock {
    read(store, keys::CLOCK).unwrap_or_default()
}

fn services(store: &StoreView, names: Vec<ServiceName>) -> Services {
    let clock = clock(store);
    let mut bytes = 0;
    let mut services = Vec::new();
    let mut names = names.into_iter();
    while bytes < ANSWER_BYTES
        && let Some(name) = names.next()
    {
        let view = view(store, &clock, name);
        bytes += size(&view);
        services.push(view);
    }
    Services { services, left: names.collect() }
}

/// Estimates the size of a service in a JSON answer, in bytes.
pub(crate) fn size(view: &View) -> usize {
    const AROUND: usize = 100;
    let metadata = |instance: &Instance| -> usize {
        instance.metadata.iter().map(|(key, value)| key.len() + value.len() + 8).sum()
    };
    AROUND + view.instances.iter().map(|instance| AROUND + metadata(instance)).sum::<usize>()
}

/// Returns the store key and record of each address's newest registration, keyed by the store key of the
/// address's override.
pub(crate) fn newest_registrations(
    store: &StoreView,
    name: &ServiceName,
) -> BTreeMap<Vec<u8>, (Vec<u8>, Published)> {
    let mut newest: BTreeMap<_, (_, Published)> = BTreeMap::new();
    for pair in store.prefix(keys::instances(name)) {
        let Some(published) = parse::<Published>(&pair.value) else { continue };
        let key = keys::overridden(name, &published.instance.address());
        if newest.get(&key).is_none_or(|(_, other)| other.order < published.order) {
            newest.insert(key, (pair.key, published));
        }
    }
    newest
}

/// Returns a service with the newest registration of each address, and with overrides applied.
pub(crate) fn view(store: &StoreView, clock: &Clock, name: ServiceName) -> View {
    let service: Option<Service> = read(store, &keys::service(&name));
    let mut newest = BTreeMap::new();
    if service.is_some() {
        newest = newest_registrations(store, &name);
        for pair in store.prefix(keys::overrides(&name)) {
            if let Some((_, published)) = newest.get_mut(&pair.key)
                && let Some(wanted) = parse::<Override>(&pair.value)
            {
                wanted.lay_over(&mut published.instance);
            }
        }
    }
    View {
        exists: service.is_some(),
        persistent: service.as_ref().is_some_and(|service| service.persistent),
        // A missing service gets the registry's latest change time, so that any later version of it is newer.
        changed_ms: service.as_ref().map_or(clock.changed_ms, |service| service.changed_ms),
        settings: service.and_then(|service| service.settings),
        instances: newest.into_values().map(|(_, published)| published.instance).collect(),
        service: name,
    }
}

/// Parses the service name from a service's store key.
pub(crate) fn name(key: &[u8]) -> Option<ServiceName> {
    let text = str::from_utf8(key.strip_prefix(keys::SERVICES)?).ok()?;
    let mut parts = text.split('\0').map(str::to_owned);
    Some(ServiceName { namespace: parts.next()?, group: parts.next()?, name: parts.next()? })
}

fn list(store: &StoreView, namespace: &str, group: Option<&str>, skip: usize, limit: usize) -> Listed {
    let mut count = 0;
    let mut services = Vec::new();
    for pair in store.prefix(keys::services_of(namespace, group)).page(1000) {
        if count >= skip && services.len() < limit {
            services.extend(name(&pair.key));
        }
        count += 1;
    }
    Listed { count, services }
}

fn namespaces(store: &StoreView) -> Vec<String> {
    let (mut start, end) = (keys::SERVICES.to_vec(), [keys::SERVICES[0] + 1]);
    let mut namespaces = Vec::new();
    while let Some(first) = store.range(start, Some(&end)).page(1).find_map(|pair| name(&pair.key)) {
        // A zero byte ends the namespace in a key, so this skips its remaining services.
        start = [keys::SERVICES, first.namespace.as_bytes(), &[1]].concat();
        namespaces.push(first.namespace);
    }
    namespaces
}

fn persistent(store: &StoreView, after: Option<&ServiceName>) -> Services {
    let clock = clock(store);
    let start =
        after.map_or_else(|| keys::SERVICES.to_vec(), |name| [&keys::service(name)[..], &[0]].concat());
    let end = [keys::SERVICES[0] + 1];
    let (mut services, mut bytes, mut looked) = (Vec::new(), 0, 0);
    for pair in store.range(start, Some(&end)) {
        let Some(name) = name(&pair.key) else { continue };
        looked += 1;
        if parse::<Service>(&pair.value).is_some_and(|service| service.persistent) {
            let view = view(store, &clock, name.clone());
            bytes += size(&view);
            services.push(view);
        }
        if looked == SERVICES_PER_LOOK || bytes >= ANSWER_BYTES {
            return Services { services, left: vec![name] };
        }
    }
    Services { services, left: Vec::new() }
}
