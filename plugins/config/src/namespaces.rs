//! Stores the display names of namespaces, and counts their configurations. A namespace can be used without
//! being created.

use crate::configs::Configs;
use crate::keys;
use crate::record::{json_line, parse, read};
use nacos_rules::config::{Namespace, Refusal, Refused};
use quorate_guest::{Pair, StoreView};
use std::collections::BTreeMap;

impl Configs<'_> {
    /// Adds `delta` to the number of configurations in a namespace.
    pub(crate) fn adjust_count(&mut self, namespace: &str, delta: i64) {
        let key = keys::count(namespace);
        let count = read::<u64>(self.store, &key).unwrap_or_default().saturating_add_signed(delta);
        if count == 0 {
            self.store.delete(key);
        } else {
            self.store.put(key, json_line(&count));
        }
    }

    pub(crate) fn describe_namespace(&mut self, namespace: Namespace, is_new: bool) -> Result<(), Refused> {
        namespace.check().map_err(|message| Refusal::Invalid.with_message(message))?;
        let key = keys::namespace(&namespace.id);
        if is_new && self.store.contains(&key) {
            return Err(
                Refusal::NamespaceExists.with_message(format!("namespace {} already exists", namespace.id))
            );
        }
        self.store.put(key, json_line(&Namespace { configs: 0, ..namespace }));
        Ok(())
    }

    pub(crate) fn remove_namespace(&mut self, id: &str) -> Result<(), Refused> {
        let key = keys::namespace(id);
        if !self.store.contains(&key) {
            return Err(Refusal::NoSuchNamespace.with_message(format!("there is no namespace {id}")));
        }
        let configs: u64 = read(self.store, &keys::count(id)).unwrap_or_default();
        if configs > 0 {
            let message = format!("the namespace {id} has {configs} configurations");
            return Err(Refusal::NamespaceInUse.with_message(message));
        }
        self.store.delete(key);
        Ok(())
    }
}

/// Returns the namespaces that were created explicitly or contain a configuration.
pub(crate) fn all(store: &StoreView) -> Vec<Namespace> {
    let parse_row = |pair: Pair| {
        let namespace: Namespace = parse(&pair.value)?;
        Some((namespace.id.clone(), namespace))
    };
    let mut all: BTreeMap<String, Namespace> = store.prefix(keys::NAMESPACES).filter_map(parse_row).collect();
    for pair in store.prefix(keys::COUNTS) {
        let Ok(id) = str::from_utf8(&pair.key[keys::COUNTS.len()..]) else { continue };
        let implicit =
            || Namespace { id: id.to_owned(), name: id.to_owned(), description: String::new(), configs: 0 };
        all.entry(id.to_owned()).or_insert_with(implicit).configs = parse(&pair.value).unwrap_or_default();
    }
    all.into_values().collect()
}
