//! A service as clients read it.

use crate::fields::INSTANCE_ID_KEY;
use nacos_rules::naming::{Instance, ServiceName, View};
use nacos_rules::{Selected, select};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// How long clients that are pushed to may use an answer, and how long those that only ask.
pub(crate) const PUSHED_CACHE_MS: u64 = 10_000;
pub(crate) const ASKED_CACHE_MS: u64 = 3_000;

/// The names in a list such as `a,b`.
pub(crate) fn clusters(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

pub(crate) fn grouped(service: &ServiceName) -> String {
    format!("{}@@{}", service.group, service.name)
}

pub(crate) fn instance_id(service: &ServiceName, instance: &Instance) -> String {
    let Instance { ip, port, cluster, .. } = instance;
    let own = instance.metadata.get(INSTANCE_ID_KEY).cloned();
    own.unwrap_or_else(|| format!("{ip}#{port}#{cluster}#{}", grouped(service)))
}

/// The metadata that the client registered.
pub(crate) fn metadata(instance: &Instance) -> BTreeMap<&String, &String> {
    instance.metadata.iter().filter(|(key, _)| *key != INSTANCE_ID_KEY).collect()
}

pub(crate) fn host(view: &View, instance: &Instance) -> Value {
    json!({
        "instanceId": instance_id(&view.service, instance),
        "ip": instance.ip,
        "port": instance.port,
        "weight": instance.weight,
        "healthy": instance.healthy,
        // The name of `healthy` in early clients.
        "valid": instance.healthy,
        "enabled": instance.enabled,
        "ephemeral": !view.persistent,
        "clusterName": instance.cluster,
        "serviceName": grouped(&view.service),
        "metadata": metadata(instance),
    })
}

/// What a subscriber sees. `clusters` are given back as they were asked for: some clients keep the answer under a
/// key that contains them.
pub(crate) fn service_info(
    view: &View,
    name: &str,
    clusters: &str,
    healthy_only: bool,
    cache_ms: u64,
) -> Value {
    let Selected { instances, protected } = select(view, &self::clusters(clusters), healthy_only);
    let hosts: Vec<Value> = instances.iter().map(|instance| host(view, instance)).collect();
    json!({
        "name": name,
        "groupName": view.service.group,
        "clusters": clusters,
        "cacheMillis": cache_ms,
        "hosts": hosts,
        "lastRefTime": view.changed_ms,
        "checksum": "",
        "reachProtectionThreshold": protected,
        "valid": true,
        "allIPs": false,
    })
}
