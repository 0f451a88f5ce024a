//! Handles the HTTP requests that register, update and list instances, and their heartbeats.

use super::reply::Reply;
use super::request::HttpRequest;
use crate::fields::{Fields, heartbeat_timeouts, or_default, parse_instance, parse_port, parse_service_name};
use crate::naming::ConsumerView;
use crate::refusal::{Refusal, RefusalKind};
use crate::service_info::{
    POLL_CACHE_MS, grouped_name, instance_id, instance_json, metadata, parse_clusters, service_info,
};
use nacos_rules::gray::canonical_ip;
use nacos_rules::naming::{Address, Instance, Operation, ServiceName, ServiceView};
use nacos_rules::{DEFAULT_CLUSTER, select_for};
use quorate_nacos_decisions::heartbeats::{DEFAULT_HEARTBEAT_INTERVAL_MS, heartbeat_interval_ms};
use serde_json::{Value, json};
use std::sync::Arc;

/// The result codes of a heartbeat response.
const HEARTBEAT_OK: u16 = 10_200;
const HEARTBEAT_UNKNOWN_INSTANCE: u16 = 20_404;

impl HttpRequest<'_> {
    /// Executes a registry operation in the group that holds `namespace`, and replies `ok`.
    pub(crate) async fn execute(&self, namespace: &str, operation: &Operation) -> Result<Reply, Refusal> {
        self.gateway.naming.for_namespace(namespace).execute(&*self.identity().await?, operation).await?;
        Ok(json!("ok").into())
    }

    pub(crate) fn service(&self) -> Result<ServiceName, Refusal> {
        parse_service_name(self.namespace(), self.group(), self.fields().text("serviceName"))
    }

    pub(crate) async fn view(&self) -> Result<Arc<ServiceView>, Refusal> {
        let service = self.service()?;
        self.gateway.naming.for_namespace(&service.namespace).view(&*self.identity().await?, &service).await
    }

    /// Returns the service with the caller's labels, for its selector.
    async fn consumer_view(&self) -> Result<ConsumerView, Refusal> {
        let (service, identity) = (self.service()?, self.identity().await?);
        let stated = self.fields().text(if self.is_v1() { "clientIP" } else { "ip" });
        let ip = canonical_ip(stated).unwrap_or_else(|| self.profile().labels.ip);
        self.gateway.naming.for_namespace(&service.namespace).view_for(&identity, &service, &ip).await
    }

    fn address(&self) -> Result<Address, Refusal> {
        let fields = self.fields();
        let ip = fields
            .optional_text("ip")
            .ok_or_else(|| RefusalKind::MissingParameter.with_message("Param 'ip' is required."))?;
        let cluster = or_default(self.aliased_text(["clusterName", "cluster"]), DEFAULT_CLUSTER);
        let address = Address { ip: ip.to_owned(), port: parse_port(fields.number("port"))?, cluster };
        address.check().map_err(|reason| RefusalKind::Invalid.with_message(reason))?;
        Ok(address)
    }

    pub(crate) async fn register(&self) -> Result<Reply, Refusal> {
        let fields = self.fields();
        let enabled = fields.flag("enabled", fields.flag("enable", true));
        let instance = Instance { enabled, ..parse_instance(fields)? };
        let timeouts = heartbeat_timeouts(&instance.metadata)?;
        let is_persistent = !fields.flag("ephemeral", true);
        let (service, identity) = (self.service()?, self.identity().await?);
        let naming = self.gateway.naming.for_namespace(&service.namespace);
        naming.register(&identity, &service, instance, is_persistent, timeouts).await?;
        Ok(json!("ok").into())
    }

    pub(crate) async fn deregister(&self) -> Result<Reply, Refusal> {
        let Address { ip, port, .. } = self.address()?;
        let (service, identity) = (self.service()?, self.identity().await?);
        let ephemeral = self.fields().optional_flag("ephemeral");
        self.gateway
            .naming
            .for_namespace(&service.namespace)
            .deregister(&identity, &service, &ip, port, ephemeral)
            .await?;
        Ok(json!("ok").into())
    }

    pub(crate) async fn override_instance(&self, replace_all: bool) -> Result<Reply, Refusal> {
        let fields = self.fields();
        let enabled = fields.optional_flag("enabled").or_else(|| fields.optional_flag("enable"));
        let metadata = Some(fields.metadata()?).filter(|metadata| !metadata.is_empty());
        let (service, address, weight) = (self.service()?, self.address()?, fields.number("weight"));
        let namespace = service.namespace.clone();
        self.execute(
            &namespace,
            &Operation::Override { service, address, weight, enabled, metadata, whole: replace_all },
        )
        .await
    }

    /// Sets the health of a persistent instance. The value holds until a gateway's health check changes it.
    pub(crate) async fn set_health(&self) -> Result<Reply, Refusal> {
        let missing = || RefusalKind::MissingParameter.with_message("Param 'healthy' is required.");
        let fields = self.fields();
        let healthy =
            fields.optional_flag("healthy").or_else(|| fields.optional_flag("valid")).ok_or_else(missing)?;
        let (service, address) = (self.service()?, self.address()?);
        let namespace = service.namespace.clone();
        let reply = self.execute(&namespace, &Operation::Checked { service, address, healthy }).await?;
        // The plugin silently skips unknown and ephemeral instances.
        let view = self.view().await?;
        self.find_instance(&view)?;
        if !view.persistent {
            return Err(
                RefusalKind::Invalid.with_message("only the health of a persistent instance can be set")
            );
        }
        Ok(reply)
    }

    fn find_instance<'view>(&self, view: &'view ServiceView) -> Result<&'view Instance, Refusal> {
        let address = self.address()?;
        let found = view.instances.iter().find(|instance| instance.address() == address);
        found.ok_or_else(|| {
            RefusalKind::NoSuchInstance
                .with_message(format!("no matched ip found: {}:{}", address.ip, address.port))
        })
    }

    pub(crate) async fn get_instance(&self) -> Result<Reply, Refusal> {
        let view = self.view().await?;
        let instance = self.find_instance(&view)?;
        Ok(json!({
            "service": grouped_name(&view.service),
            "ip": instance.ip,
            "port": instance.port,
            "clusterName": instance.cluster,
            "weight": instance.weight,
            "healthy": instance.healthy,
            "instanceId": instance_id(&view.service, instance),
            "metadata": metadata(instance),
        })
        .into())
    }

    pub(crate) async fn list_instances(&self) -> Result<Reply, Refusal> {
        let consumer = self.consumer_view().await?;
        let (clusters, healthy_only) =
            (self.aliased_text(["clusters", "clusterName"]), self.fields().flag("healthyOnly", false));
        Ok(service_info(
            &consumer,
            &grouped_name(&consumer.view.service),
            clusters,
            healthy_only,
            POLL_CACHE_MS,
        )
        .into())
    }

    /// Returns only the instances, without the enclosing service description.
    pub(crate) async fn list_hosts(&self) -> Result<Reply, Refusal> {
        let ConsumerView { view, labels } = self.consumer_view().await?;
        let healthy_only = self.fields().flag("healthyOnly", false);
        let selected = select_for(
            &view,
            &parse_clusters(self.aliased_text(["clusters", "clusterName"])),
            healthy_only,
            &labels,
        );
        let hosts: Vec<Value> =
            selected.instances.iter().map(|instance| instance_json(&view, instance)).collect();
        Ok(json!(hosts).into())
    }

    /// Handles a heartbeat. An unknown instance is registered if the heartbeat describes it in the `beat`
    /// parameter.
    pub(crate) async fn heartbeat(&self) -> Result<Reply, Refusal> {
        let parse = |text: &str| {
            let beat = serde_json::from_str(text).ok().filter(Value::is_object);
            beat.ok_or_else(|| RefusalKind::Invalid.with_message("Param 'beat' must be a JSON object."))
        };
        let beat =
            self.fields().optional_text("beat").filter(|text| !text.is_empty()).map(parse).transpose()?;
        let (ip, port) = match &beat {
            Some(beat) => (Fields(beat).text("ip").to_owned(), parse_port(Fields(beat).number("port"))?),
            None => self.address().map(|address| (address.ip, address.port))?,
        };
        let service = match (self.service(), &beat) {
            (Err(refusal), Some(beat)) if refusal.kind == RefusalKind::MissingParameter => {
                parse_service_name(self.namespace(), self.group(), Fields(beat).text("serviceName"))?
            }
            (service, _) => service?,
        };
        let (naming, identity) =
            (self.gateway.naming.for_namespace(&service.namespace), self.identity().await?);
        let (code, interval_ms) = match (naming.record_heartbeat(&identity, &service, &ip, port).await?, beat)
        {
            (Some(interval_ms), _) => (HEARTBEAT_OK, interval_ms),
            (None, Some(mut beat)) => {
                if Fields(&beat).text("cluster").is_empty() {
                    beat["cluster"] = self.fields().text("clusterName").into();
                }
                let instance = parse_instance(Fields(&beat))?;
                let (timeouts, interval_ms) =
                    (heartbeat_timeouts(&instance.metadata)?, heartbeat_interval_ms(&instance.metadata));
                naming.register(&identity, &service, instance, false, timeouts).await?;
                (HEARTBEAT_OK, interval_ms)
            }
            // Clients of API version 3 read only the code of the response envelope, so return an error.
            (None, None) if self.path.starts_with("/v3/") => {
                return Err(RefusalKind::NoSuchInstance.with_message("instance not found; register it again"));
            }
            (None, None) => (HEARTBEAT_UNKNOWN_INSTANCE, DEFAULT_HEARTBEAT_INTERVAL_MS),
        };
        Ok(json!({ "clientBeatInterval": interval_ms, "lightBeatEnabled": true, "code": code }).into())
    }
}
