//! Handles the HTTP requests that manage and list services and their virtual clusters.

use super::reply::Reply;
use super::request::HttpRequest;
use crate::fields::{COUNT_MAX, or_default};
use crate::refusal::{Refusal, RefusalKind};
use crate::service_settings::{
    check_selector, checker_json, cluster_json, parse_cluster, parse_selector, selector_json, selector_update,
};
use nacos_rules::clusters::Checker;
use nacos_rules::naming::{Operation, Settings};
use nacos_rules::{DEFAULT_GROUP, DEFAULT_NAMESPACE};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const PAGE_SIZE: usize = 10;

/// Lists the kinds of health check with their default settings.
pub(super) fn checkers() -> Reply {
    let http = Checker::Http { path: "/".to_owned(), headers: BTreeMap::new(), expected_code: 200 };
    let [none, tcp, http] = [&Checker::None, &Checker::Tcp, &http].map(checker_json);
    json!({ "NONE": none, "TCP": tcp, "HTTP": http }).into()
}

impl HttpRequest<'_> {
    fn settings(&self) -> Result<Settings, Refusal> {
        let fields = self.fields();
        let threshold = fields.number("protectThreshold").unwrap_or_default();
        Ok(Settings { threshold, metadata: fields.metadata()? })
    }

    pub(crate) async fn create_service(&self) -> Result<Reply, Refusal> {
        let ephemeral = self.fields().flag("ephemeral", false);
        let (service, settings) = (self.service()?, self.settings()?);
        let namespace = service.namespace.clone();
        let selector = parse_selector(self.fields())?;
        self.execute(&namespace, &Operation::CreateService { service, settings, ephemeral, selector }).await
    }

    pub(crate) async fn update_service(&self) -> Result<Reply, Refusal> {
        let (service, settings) = (self.service()?, self.settings()?);
        let namespace = service.namespace.clone();
        let selector = selector_update(&*self.view().await?, parse_selector(self.fields())?);
        self.execute(&namespace, &Operation::UpdateService { service, settings, selector }).await
    }

    pub(crate) async fn remove_service(&self) -> Result<Reply, Refusal> {
        let service = self.service()?;
        let namespace = service.namespace.clone();
        self.execute(&namespace, &Operation::RemoveService { service }).await
    }

    pub(super) async fn update_cluster(&self) -> Result<Reply, Refusal> {
        self.authorize().await?;
        let (service, cluster) = (self.service()?, self.required_text("clusterName")?.to_owned());
        for name in ["healthChecker", "useInstancePort4Check", "checkPort"] {
            self.required_text(name)?;
        }
        let (namespace, settings) = (service.namespace.clone(), parse_cluster(&cluster, self.fields())?);
        self.execute(&namespace, &Operation::UpdateCluster { service, cluster, settings }).await
    }

    pub(crate) async fn get_service(&self) -> Result<Reply, Refusal> {
        Ok(self.describe_service().await?.into())
    }

    pub(super) async fn catalog_service(&self) -> Result<Reply, Refusal> {
        let service = self.describe_service().await?;
        Ok(json!({ "service": service, "clusters": service["clusters"] }).into())
    }

    async fn describe_service(&self) -> Result<Value, Refusal> {
        let view = self.view().await?;
        if !view.exists {
            let message = format!("service {} is not found", view.service.name);
            return Err(RefusalKind::NoSuchService.with_message(message));
        }
        let settings = view.settings.clone().unwrap_or_default();
        let names: BTreeSet<&String> =
            view.instances.iter().map(|instance| &instance.cluster).chain(view.clusters.keys()).collect();
        let clusters: BTreeMap<&String, Value> = names
            .into_iter()
            .map(|name| (name, cluster_json(name, &view.clusters.get(name).cloned().unwrap_or_default())))
            .collect();
        let mut description = json!({
            "namespaceId": view.service.namespace,
            "groupName": view.service.group,
            "name": view.service.name,
            "protectThreshold": settings.threshold,
            "metadata": settings.metadata,
            "selector": selector_json(&view),
            "ephemeral": !view.persistent,
            "clusters": Vec::from_iter(clusters.values()),
        });
        if !self.is_v1() {
            description["namespace"] = json!(view.service.namespace);
            description["serviceName"] = json!(view.service.name);
            description["clusterMap"] = json!(clusters);
        }
        Ok(description)
    }

    pub(crate) async fn list_services(&self) -> Result<Reply, Refusal> {
        check_selector(self.fields())?;
        let namespace = or_default(self.namespace(), DEFAULT_NAMESPACE);
        let group = Some(or_default(self.group(), DEFAULT_GROUP)).filter(|group| group != "*");
        let (skip, size) = self.fields().page(PAGE_SIZE, COUNT_MAX);
        let (naming, identity) = (self.gateway.naming.for_namespace(&namespace), self.identity().await?);
        let listed = naming.list(&identity, &namespace, group, skip, size).await?;
        let names: Vec<String> = listed.services.into_iter().map(|service| service.name).collect();
        Ok(json!({ "count": listed.count, "doms": names, "services": names }).into())
    }
}
