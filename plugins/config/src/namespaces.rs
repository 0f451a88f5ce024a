//! Stores the display names of namespaces, and counts their configurations. A namespace can be used without
//! being created.

use crate::configs::Configs;
use crate::keys;
use crate::record::{line, parse, read};
use nacos_rules::config::{Namespace, Refusal, Refused};
use quorate_guest::{Pair, StoreView};
use std::collections::BTreeMap;

impl Configs<'_> {
    /// Adds `delta` to the number of configurations in a namespace.
    pub(crate) fn count(&mut self, namespace: &str, more: i64) {
        let key = keys::count(namespace);
        let count = read::<u64>(self.store, &key).unwrap_or_default().saturating_add_signed(more);
        if count == 0 {
            self.store.delete(key);
        } else {
            self.store.put(key, line(&count));
        }
    }

    pub(crate) fn describe_namespace(&mut self, namespace: Namespace, new: bool) -> Result<(), Refused> {
        namespace.check().map_err(|why| Refusal::Invalid.because(why))?;
        let key = keys::namespace(&namespace.id);
        if new && self.store.contains(&key) {
            return Err(Refusal::NamespaceExists.because(format!("there is a namespace {}", namespace.id)));
        }
        self.store.put(key, line(&Namespace { configs: 0, ..namespace }));
        Ok(())
    }

    pub(crate) fn remove_namespace(&mut self, id: &str) -> Result<(), Refused> {
        let key = keys::namespace(id);
        if !self.store.contains(&key) {
            return Err(Refusal::NoSuchNamespace.because(format!("there is no namespace {id}")));
        }
        let configs: u64 = read(self.store, &keys::count(id)).unwrap_or_default();
        if configs > 0 {
            let why = format!("the namespace {id} has {configs} configurations");
            return Err(Refusal::NamespaceInUse.because(why));
        }
        self.store.delete(key);
        Ok(())
    }
}

/// Returns the namespaces that were created explicitly or contain a configuration.
pub(crate) fn all(store: &StoreView) -> Vec<Namespace> {
    let described = |pair: Pair| {
        let namespace: Namespace = parse(&pair.value)?;
        Some((namespace.id.clone(), namespace))
    };
    let mut all: BTreeMap<String, Namespace> = store.prefix(keys::NAMESPACES).filter_map(described).collect();
    for pair in store.prefix(keys::COUNTS) {
        let Ok(id) = str::from_utf8(&pair.key[keys::COUNTS.len()..]) else { continue };
        let new =
            || Namespace { id: id.to_owned(), name: id.to_owned(), description: String::new(), configs: 0 };
        all.entry(id.to_owned()).or_insert_with(new).configs = parse(&pair.value).unwrap_or_default();
    }
    all.into_values().collect()
}
