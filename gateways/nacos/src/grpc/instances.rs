//! Handles the gRPC requests that register instances, and that query, list and subscribe to services.

use super::Asked;
use super::payload::{answered, refused};
use crate::fields::{COUNT_MAX, instance, or_default, patience, service_name};
use crate::refusal::{Kind, Refusal};
use crate::service_info::{PUSHED_CACHE_MS, service_info};
use crate::unsupported::check_selector;
use crate::wire::Payload;
use nacos_rules::naming::{Instance, Listed, ServiceName, View};
use nacos_rules::{DEFAULT_GROUP, DEFAULT_NAMESPACE};
use serde_json::{Value, json};
use std::sync::Arc;

/// The number of services per page if the client gives no page size.
const PAGE_SIZE: usize = 10;

/// Returns the `serviceInfo` of an empty service. Some clients read that field even in an error response.
fn nothing(service: &str, group: &str) -> Value {
    json!({ "serviceInfo": {
        "name": service, "groupName": group, "clusters": "", "cacheMillis": PUSHED_CACHE_MS, "hosts": [],
        "lastRefTime": 0, "checksum": "", "reachProtectionThreshold": false, "valid": true, "allIPs": false,
    } })
}

impl Asked<'_> {
    fn service(&self) -> Result<ServiceName, Refusal> {
        let fields = self.fields;
        service_name(fields.text("namespace"), fields.text("groupName"), fields.text("serviceName"))
    }

    fn changed(&self, name: &str, changed: Result<(), Refusal>) -> Payload {
        let fields = json!({ "type": self.fields.text("type") });
        match changed {
            Ok(()) => answered(name, fields),
            Err(refusal) => refused(name, &refusal, fields),
        }
    }

    async fn publish(&self, service: &ServiceName, instances: Vec<Instance>) -> Result<(), Refusal> {
        let (naming, identity) = (self.gateway.naming.of(&service.namespace), self.identity().await?);
        naming.publish(&identity, self.connection, service, instances).await
    }

    async fn try_change_instance(self) -> Result<(), Refusal> {
        let service = self.service()?;
        let instances = match self.fields.text("type") {
            "registerInstance" => vec![instance(self.fields.inner("instance"))?],
            // A connection has one registration per service, which is removed regardless of the address in
            // the request.
            "deregisterInstance" => Vec::new(),
            other => return Err(Kind::Invalid.because(format!("Unsupported request type {other}"))),
        };
        self.publish(&service, instances).await
    }

    pub(super) async fn change_instance(self) -> Payload {
        self.changed("InstanceResponse", self.try_change_instance().await)
    }

    async fn try_change_persistent_instance(self) -> Result<(), Refusal> {
        let service = self.service()?;
        let instance = instance(self.fields.inner("instance"))?;
        let (naming, identity) = (self.gateway.naming.of(&service.namespace), self.identity().await?);
        match self.fields.text("type") {
            "registerInstance" => {
                let patience = patience(&instance.metadata)?;
                naming.register(&identity, &service, instance, true, patience).await
            }
            "deregisterInstance" => {
                naming.deregister(&identity, &service, &instance.ip, instance.port, Some(false)).await
            }
            other => Err(Kind::Invalid.because(format!("Unsupported request type {other}"))),
        }
    }

    pub(super) async fn change_persistent_instance(self) -> Payload {
        self.changed("InstanceResponse", self.try_change_persistent_instance().await)
    }

    async fn try_change_instances(self) -> Result<(), Refusal> {
        let service = self.service()?;
        let kind = self.fields.text("type");
        if !["", "batchRegisterInstance", "registerInstance"].contains(&kind) {
            return Err(Kind::Invalid.because(format!("Unsupported request type {kind}")));
        }
        let instances = self.fields.list("instances").map(instance).collect::<Result<Vec<Instance>, _>>()?;
        self.publish(&service, instances).await
    }

    pub(super) async fn change_instances(self) -> Payload {
        self.changed("BatchInstanceResponse", self.try_change_instances().await)
    }

    fn seen(&self, name: &str, seen: Result<(&View, &str, bool), &Refusal>) -> Payload {
        match seen {
            Ok((view, clusters, healthy_only)) => {
                let info = service_info(view, &view.service.name, clusters, healthy_only, PUSHED_CACHE_MS);
                answered(name, json!({ "serviceInfo": info }))
            }
            Err(refusal) => {
                let fields = nothing(self.fields.text("serviceName"), self.fields.text("groupName"));
                refused(name, refusal, fields)
            }
        }
    }

    pub(super) async fn subscribe(self) -> Payload {
        const NAME: &str = "SubscribeServiceResponse";
        let clusters = self.fields.text("clusters");
        let service = match self.service() {
            Ok(service) => service,
            Err(refusal) => return self.seen(NAME, Err(&refusal)),
        };
        let naming = self.gateway.naming.of(&service.namespace);
        if !self.fields.flag("subscribe", true) {
            naming.unsubscribe(self.connection, &service);
            return answered(NAME, nothing(&service.name, &service.group));
        }
        let subscribed = match self.identity().await {
            Ok(identity) => naming.subscribe(&identity, self.connection, &service, clusters).await,
            Err(refusal) => Err(refusal),
        };
        match subscribed {
            Ok(view) => self.seen(NAME, Ok((&*view, clusters, false))),
            Err(refusal) => self.seen(NAME, Err(&refusal)),
        }
    }

    async fn view(&self) -> Result<Arc<View>, Refusal> {
        let service = self.service()?;
        self.gateway.naming.of(&service.namespace).view(&*self.identity().await?, &service).await
    }

    pub(super) async fn query_service(self) -> Payload {
        const NAME: &str = "QueryServiceResponse";
        // One client library spells this flag `healthOnly`.
        let healthy_only = self.fields.flag("healthyOnly", self.fields.flag("healthOnly", false));
        match self.view().await {
            Ok(view) => self.seen(NAME, Ok((&*view, self.fields.text("cluster"), healthy_only))),
            Err(refusal) => self.seen(NAME, Err(&refusal)),
        }
    }

    async fn try_list(self) -> Result<Listed, Refusal> {
        let fields = self.fields;
        check_selector(fields)?;
        let (skip, page_size) = fields.page(PAGE_SIZE, COUNT_MAX);
        let namespace = or_default(fields.text("namespace"), DEFAULT_NAMESPACE);
        let group = or_default(fields.text("groupName"), DEFAULT_GROUP);
        let (naming, identity) = (self.gateway.naming.of(&namespace), self.identity().await?);
        naming.list(&identity, &namespace, Some(group), skip, page_size).await
    }

    pub(super) async fn list_services(self) -> Payload {
        const NAME: &str = "ServiceListResponse";
        match self.try_list().await {
            Ok(listed) => {
                let names: Vec<String> = listed.services.into_iter().map(|service| service.name).collect();
                answered(NAME, json!({ "count": listed.count, "serviceNames": names }))
            }
            Err(refusal) => refused(NAME, &refusal, json!({ "count": 0, "serviceNames": [] })),
        }
    }
}
