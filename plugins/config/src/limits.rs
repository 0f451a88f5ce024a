//! Stores the limits of namespaces, and enforces the one on configurations.

use crate::configs::Configs;
use crate::keys;
use crate::record::{json_line, parse, read};
use nacos_rules::check_namespace;
use nacos_rules::config::{ConfigName, Refusal, Refused};
use nacos_rules::limits::{LimitName, Limits, TOPIC};
use quorate_guest::{Pair, StoreView};
use std::collections::BTreeMap;

/// Returns the namespaces that have limits.
pub(crate) fn all(store: &StoreView) -> BTreeMap<String, Limits> {
    let parse_row = |pair: Pair| {
        Some((str::from_utf8(&pair.key[keys::LIMITS.len()..]).ok()?.to_owned(), parse(&pair.value)?))
    };
    store.prefix(keys::LIMITS).filter_map(parse_row).collect()
}

fn over_limit(message: String) -> Refused {
    Refused { over_limit: true, ..Refusal::Invalid.with_message(message) }
}

impl Configs<'_> {
    fn limits(&self, namespace: &str) -> Limits {
        read(self.store, &keys::limits(namespace)).unwrap_or_default()
    }

    pub(crate) fn set_limits(
        &mut self,
        namespace: &str,
        limits: Limits,
        only: Option<&[LimitName]>,
    ) -> Result<(), Refused> {
        check_namespace(namespace).map_err(|message| Refusal::Invalid.with_message(message))?;
        let current = self.limits(namespace);
        let source = |name| if only.is_none_or(|names| names.contains(&name)) { limits } else { current };
        let limits = Limits {
            configs: source(LimitName::Configs).configs,
            connections: source(LimitName::Connections).connections,
            requests_per_second: source(LimitName::RequestsPerSecond).requests_per_second,
        };
        if limits == current {
            return Ok(());
        }
        if limits == Limits::default() {
            self.store.delete(keys::limits(namespace));
        } else {
            self.store.put(keys::limits(namespace), json_line(&limits));
        }
        self.context.emit(TOPIC, json_line(&BTreeMap::from([("namespace", namespace)])));
        Ok(())
    }

    /// Checks that a namespace has room for another configuration.
    pub(crate) fn check_capacity(&self, namespace: &str) -> Result<(), Refused> {
        let Some(limit) = self.limits(namespace).configs else { return Ok(()) };
        let used: u64 = read(self.store, &keys::count(namespace)).unwrap_or_default();
        if used < u64::from(limit) {
            return Ok(());
        }
        Err(over_limit(format!(
            "the namespace {namespace} has {used} configurations, and its limit is {limit}; remove some or raise the limit"
        )))
    }

    /// Checks that a new gray release does not evade the limit, which counts only published configurations.
    pub(crate) fn check_gray_capacity(&self, config: &ConfigName) -> Result<(), Refused> {
        let ConfigName { namespace, data_id, .. } = config;
        if self.limits(namespace).configs.is_none() || self.store.contains(keys::head(config)) {
            return Ok(());
        }
        Err(over_limit(format!(
            "the namespace {namespace} limits its configurations; publish {data_id} before its gray release"
        )))
    }
}
