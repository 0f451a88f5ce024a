//! Handles the HTTP requests about clients: subscribers, listeners and push traces.

use super::configs::page_json;
use super::reply::Reply;
use super::request::HttpRequest;
use crate::fields::COUNT_MAX;
use crate::refusal::{Refusal, RefusalKind};
use crate::service_info::grouped_name;
use crate::unsupported::check_aggregation;
use crate::upstream::parse_reply;
use nacos_rules::config::{ConfigName, Query};
use nacos_rules::gray::canonical_ip;
use nacos_rules::listeners::{ClientListeners, ConfigListener, Listeners, Subject};
use nacos_rules::pushes::Trace;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

const SUBSCRIBERS_PAGE_SIZE: usize = 1000;

impl HttpRequest<'_> {
    /// Queries the `config` group that stores `namespace`, as the caller.
    pub(super) async fn query_configs<T: DeserializeOwned>(
        &self,
        namespace: &str,
        query: &Query,
    ) -> Result<T, Refusal> {
        let identity = self.identity().await?;
        parse_reply(&self.gateway.configs.for_namespace(namespace).query(&identity, query).await?)
    }

    pub(super) async fn subscribers(&self) -> Result<Reply, Refusal> {
        check_aggregation(self.fields())?;
        let service = self.service()?;
        let query = Query::Listeners(Subject::Service(service.clone()));
        let Listeners { counts, partial, clients } = self.query_configs(&service.namespace, &query).await?;
        let (skip, size) = self.fields().page(SUBSCRIBERS_PAGE_SIZE, COUNT_MAX);
        let items = clients.iter().skip(skip).take(size).map(|status| {
            let profile = &status.client.profile;
            json!({
                "namespaceId": service.namespace,
                "groupName": service.group,
                "serviceName": if self.is_v1() { grouped_name(&service) } else { service.name.clone() },
                "ip": profile.labels.ip,
                "addrStr": profile.labels.ip,
                // The port for UDP pushes.
                "port": 0,
                "agent": profile.agent,
                "app": profile.app,
                "appName": profile.app,
            })
        });
        let (items, count): (Vec<Value>, _) = (items.collect(), counts.total as usize);
        let mut page = if self.is_v1() {
            json!({ "subscribers": items, "count": count })
        } else {
            page_json(count, (skip, size), &items)
        };
        page["partial"] = (partial || clients.len() < count).into();
        Ok(page.into())
    }

    fn listener_status(&self, query_type: &str, md5s: &Map<String, Value>) -> Value {
        if self.is_v1() {
            // The misspelling is part of Nacos' API.
            json!({ "collectStatus": 200, "lisentersGroupkeyStatus": md5s })
        } else {
            json!({ "queryType": query_type, "listenersStatus": md5s })
        }
    }

    pub(super) async fn config_listeners(&self) -> Result<Reply, Refusal> {
        self.refuse_gray()?;
        let (config, identity) = (self.config()?, self.identity().await?);
        let mut clients =
            self.gateway.configs.for_namespace(&config.namespace).listeners(&identity, config).await?.clients;
        // Nacos' format has one hash per address. Outdated clients sort last, so that their hash is the one
        // reported.
        clients.sort_by_key(|status| status.current == Some(false));
        let md5s: Map<String, Value> = clients
            .into_iter()
            .map(|status| (status.client.profile.labels.ip, status.client.md5.into()))
            .collect();
        Ok(self.listener_status("config", &md5s).into())
    }

    /// Lists the configurations that the clients at an IP address listen to.
    pub(super) async fn client_listeners(&self) -> Result<Reply, Refusal> {
        check_aggregation(self.fields())?;
        let ip = canonical_ip(self.required_text("ip")?)
            .ok_or_else(|| RefusalKind::Invalid.with_message("Param 'ip' must be an IP address."))?;
        let (identity, mut namespaces) =
            (self.identity().await?, BTreeSet::from([self.checked_namespace()?]));
        if self.fields().flag("all", false) {
            namespaces.extend(self.all_namespaces().await?.into_iter().map(|namespace| namespace.id));
            namespaces.retain(|namespace| self.gateway.may_read(&identity, namespace));
        }
        let (mut md5s, mut partial) = (Map::new(), false);
        for namespace in namespaces {
            self.gateway.admit(&identity, &namespace)?;
            let mut after = None;
            loop {
                let query = Query::ClientListeners { namespace: namespace.clone(), ip: ip.clone(), after };
                let page: ClientListeners = self.query_configs(&namespace, &query).await?;
                for ConfigListener { config: ConfigName { data_id, group, .. }, client } in page.listeners {
                    md5s.insert(format!("{data_id}+{group}+{namespace}"), client.md5.into());
                }
                (after, partial) = (page.after, partial || page.partial);
                if after.is_none() {
                    break;
                }
            }
        }
        let mut status = self.listener_status("ip", &md5s);
        status["partial"] = partial.into();
        Ok(status.into())
    }

    pub(super) async fn push_trace(&self) -> Result<Reply, Refusal> {
        self.refuse_gray()?;
        let (config, revision) = (self.config()?, self.optional_integer("revision")?);
        let query = Query::Pushes { config: config.clone(), revision };
        let trace: Trace = self.query_configs(&config.namespace, &query).await?;
        if revision.is_some() && trace.revision.is_none() {
            return Err(RefusalKind::NoSuchConfig
                .with_message("this revision has no trace; omit 'revision' to list those that do"));
        }
        let versions = trace.versions.iter().map(|version| {
            json!({
                "revision": version.revision,
                "md5": version.md5,
                "grayName": version.gray.as_ref().map_or_default(ToString::to_string),
                "publishTime": version.published_ms,
                "clientCount": version.clients,
                "partial": version.partial,
            })
        });
        let deliveries = trace.deliveries.iter().map(|delivery| {
            json!({
                "ip": delivery.client.labels.ip,
                "tag": delivery.client.labels.tag,
                "appName": delivery.client.app,
                "agent": delivery.client.agent,
                "gateway": delivery.gateway,
                "time": delivery.at_ms,
            })
        });
        let (versions, deliveries): (Value, Value) = (versions.collect(), deliveries.collect());
        Ok(json!({ "versions": versions, "revision": trace.revision, "deliveries": deliveries }).into())
    }
}
