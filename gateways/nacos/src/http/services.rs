//! Handles the HTTP requests that create, update, remove, read and list services.

use super::reply::Reply;
use super::request::HttpRequest;
use crate::fields::{COUNT_MAX, or_default};
use crate::refusal::{Refusal, RefusalKind};
use crate::unsupported::check_selector;
use nacos_rules::naming::{Operation, Settings};
use nacos_rules::{DEFAULT_GROUP, DEFAULT_NAMESPACE};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(super) const PAGE_SIZE: usize = 10;

impl HttpRequest<'_> {
    fn settings(&self) -> Result<Settings, Refusal> {
        let fields = self.fields();
        check_selector(fields)?;
        let threshold = fields.number("protectThreshold").unwrap_or_default();
        Ok(Settings { threshold, metadata: fields.metadata()? })
    }

    pub(crate) async fn create_service(&self) -> Result<Reply, Refusal> {
        let ephemeral = self.fields().flag("ephemeral", false);
        let (service, settings) = (self.service()?, self.settings()?);
        let namespace = service.namespace.clone();
        self.execute(&namespace, &Operation::CreateService { service, settings, ephemeral }).await
    }

    pub(crate) async fn update_service(&self) -> Result<Reply, Refusal> {
        let (service, settings) = (self.service()?, self.settings()?);
        let namespace = service.namespace.clone();
        self.execute(&namespace, &Operation::UpdateService { service, settings }).await
    }

    pub(crate) async fn remove_service(&self) -> Result<Reply, Refusal> {
        let service = self.service()?;
        let namespace = service.namespace.clone();
        self.execute(&namespace, &Operation::RemoveService { service }).await
    }

    pub(crate) async fn get_service(&self) -> Result<Reply, Refusal> {
        let view = self.view().await?;
        if !view.exists {
            let message = format!("service {} is not found", view.service.name);
            return Err(RefusalKind::NoSuchService.with_message(message));
        }
        let settings = view.settings.clone().unwrap_or_default();
        let names: BTreeSet<&str> = view.instances.iter().map(|instance| instance.cluster.as_str()).collect();
        let cluster =
            |name: &str| json!({ "name": name, "healthChecker": { "type": "TCP" }, "metadata": {} });
        Ok(json!({
            "namespaceId": view.service.namespace,
            "groupName": view.service.group,
            "name": view.service.name,
            "protectThreshold": settings.threshold,
            "metadata": settings.metadata,
            "selector": { "type": "none" },
            "clusters": names.into_iter().map(cluster).collect::<Vec<Value>>(),
        })
        .into())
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
