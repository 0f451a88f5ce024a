//! Handles the HTTP requests that read and set a namespace's limits.

use super::reply::Reply;
use super::request::HttpRequest;
use crate::refusal::{Refusal, RefusalKind};
use crate::unsupported;
use nacos_rules::config::{self, CONTENT_BYTES_MAX, Command};
use nacos_rules::limits::{HistoryUsage, LimitName, Limits, Usage};
use nacos_rules::naming::{self, Operation};
use serde_json::json;
use std::collections::BTreeMap;

/// Only the first of these exists in Nacos.
const PARAMETERS: [&str; 5] =
    ["quota", "maxConnections", "maxRequestsPerSecond", "maxInstances", "maxHistoryBytes"];

/// Applies a parameter to a limit. An absent parameter keeps it, and zero removes it.
fn updated(current: Option<u32>, parameter: Option<u32>) -> Option<u32> {
    parameter.map_or(current, |limit| (limit > 0).then_some(limit))
}

impl HttpRequest<'_> {
    async fn capacity_namespace(&self) -> Result<String, Refusal> {
        self.authorize().await?;
        unsupported::check_capacity(self.fields())?;
        if self.namespace().is_empty() {
            return Err(RefusalKind::MissingParameter.with_message("Param 'namespaceId' is required."));
        }
        self.checked_namespace()
    }

    async fn limits(&self, namespace: &str) -> Result<Limits, Refusal> {
        let mut all: BTreeMap<String, Limits> = self.query_configs(namespace, &config::Query::Limits).await?;
        Ok(all.remove(namespace).unwrap_or_default())
    }

    pub(super) async fn get_capacity(&self) -> Result<Reply, Refusal> {
        let (namespace, identity) = (self.capacity_namespace().await?, self.identity().await?);
        let limits = self.limits(&namespace).await?;
        let all = self.gateway.configs.for_namespace(&namespace).namespaces(&identity).await?;
        let query = naming::Query::Usage { namespace: namespace.clone() };
        let usage: Usage = self.gateway.naming.for_namespace(&namespace).query(&identity, &query).await?;
        let mut capacity = json!({
            "tenant": namespace,
            "namespaceId": namespace,
            "usage": all.iter().find(|found| found.id == namespace).map_or(0, |found| found.configs),
            "instanceUsage": usage.totals.instances,
            "maxSize": CONTENT_BYTES_MAX,
        });
        let values = [limits.configs, limits.connections, limits.requests_per_second, usage.instances_max];
        for (name, limit) in PARAMETERS.into_iter().zip(values) {
            capacity[name] = json!(limit);
        }
        let query = config::Query::HistoryUsage { namespace: namespace.clone() };
        match self.query_configs::<HistoryUsage>(&namespace, &query).await {
            Ok(history) => {
                (capacity["historyUsage"], capacity["maxHistoryBytes"]) =
                    (history.bytes.into(), history.bytes_max.into());
            }
            Err(refusal) if refusal.needs_upgrade() => {}
            Err(refusal) => return Err(refusal),
        }
        Ok(self.enveloped("success", capacity))
    }

    pub(super) async fn set_capacity(&self) -> Result<Reply, Refusal> {
        let (namespace, identity) = (self.capacity_namespace().await?, self.identity().await?);
        // Clients add parameters of their own, so only a misspelt limit can be recognized.
        let fields = self.fields();
        let is_misspelt = |name: &&str| name.starts_with("max") && !PARAMETERS.contains(name);
        if let Some(name) = fields.names().filter(is_misspelt).find(|name| !fields.text(name).is_empty()) {
            return Err(RefusalKind::Invalid
                .with_message(format!("There is no limit '{name:.64}'. Use {}.", PARAMETERS.join(", "))));
        }
        let count = |index: usize| self.optional_integer::<u32>(PARAMETERS[index]);
        let (configs, connections, rate, instances) = (count(0)?, count(1)?, count(2)?, count(3)?);
        let history = self.optional_integer::<u64>(PARAMETERS[4])?;
        let submit = async |command| {
            self.gateway.configs.for_namespace(&namespace).submit(&identity, &command, "", true).await
        };
        // This comes first, because an earlier plugin refuses it.
        if let Some(bytes) = history {
            submit(Command::LimitHistory {
                namespace: namespace.clone(),
                bytes_max: (bytes > 0).then_some(bytes),
            })
            .await?;
        }
        if configs.or(connections).or(rate).is_some() {
            let current = self.limits(&namespace).await?;
            let limits = Limits {
                configs: updated(current.configs, configs),
                connections: updated(current.connections, connections),
                requests_per_second: updated(current.requests_per_second, rate),
            };
            let set = |only| Command::SetLimits { namespace: namespace.clone(), limits, only };
            match submit(set(Some(LimitName::of_given([configs, connections, rate])))).await {
                Err(refusal) if refusal.needs_upgrade() => submit(set(None)).await?,
                result => result?,
            };
        } else if instances.is_none() && history.is_none() {
            return Err(RefusalKind::MissingParameter
                .with_message(format!("Pass at least one of {}.", PARAMETERS.join(", "))));
        }
        if instances.is_some() {
            let instances_max = updated(None, instances);
            self.execute(
                &namespace,
                &Operation::LimitInstances { namespace: namespace.clone(), instances_max },
            )
            .await?;
        }
        Ok(self.enveloped("success", true.into()))
    }
}
