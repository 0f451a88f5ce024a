//! Maps HTTP methods and paths to their handlers.

use super::reply::Reply;
use super::request::HttpRequest;
use super::services;
use crate::refusal::Refusal;
use crate::unsupported::{self, check_config, check_config_except};
use serde_json::json;

/// Calls the handler for the request's method and path.
pub(crate) async fn dispatch(request: &HttpRequest<'_>) -> Result<Reply, Refusal> {
    let method = request.method.as_str();
    if request.is_import() {
        check_config_except(request.fields(), &["import"])?;
    } else if request.export_format().is_some() {
        check_config_except(request.fields(), &["export", "exportV2", "ids"])?;
    } else if request.path.contains("/cs/config") {
        check_config(request.fields())?;
    }
    match (method, request.path.as_str()) {
        ("GET", "/v1/cs/configs" | "/v3/admin/cs/config/export") if request.export_format().is_some() => {
            request.export_configs().await
        }
        ("POST", "/v1/cs/configs" | "/v3/admin/cs/config/import") if request.is_import() => {
            request.import_configs().await
        }
        ("GET", "/v1/cs/configs") if request.fields().optional_text("search").is_some() => {
            request.search_configs().await
        }
        ("GET", "/v1/cs/configs") if request.is_beta() => request.get_beta().await,
        ("DELETE", "/v1/cs/configs") if request.is_beta() => request.stop_beta().await,
        ("GET", "/v3/admin/cs/config/beta") => request.get_config().await,
        ("DELETE", "/v3/admin/cs/config/beta") => request.remove_config().await,
        ("GET", "/v1/cs/configs/listener" | "/v3/admin/cs/config/listener") => {
            request.config_listeners().await
        }
        ("GET", "/v1/cs/configs") if request.fields().text("show") == "all" => request.get_config().await,
        ("GET", "/v1/cs/configs") => request.get_raw_config().await,
        ("POST", "/v1/cs/configs") => request.publish_config().await,
        ("DELETE", "/v1/cs/configs" | "/v2/cs/config" | "/v3/admin/cs/config") => {
            request.remove_config().await
        }
        ("POST", "/v1/cs/configs/listener") => request.listen().await,
        ("GET", "/v1/cs/history") if request.fields().optional_text("nid").is_some() => {
            request.get_history_entry().await
        }
        ("GET", "/v1/cs/history" | "/v2/cs/history/list" | "/v3/admin/cs/history/list") => {
            request.history().await
        }
        ("GET", "/v1/cs/history/previous" | "/v2/cs/history/previous" | "/v3/admin/cs/history/previous") => {
            request.get_previous().await
        }
        ("GET", "/v2/cs/history" | "/v3/admin/cs/history") => request.get_history_entry().await,
        ("GET", "/v2/cs/config") => request.get_content().await,
        ("POST", "/v2/cs/config" | "/v3/admin/cs/config") => request.publish_config().await,
        ("GET", "/v3/client/cs/config" | "/v3/admin/cs/config") => request.get_config().await,
        ("GET", "/v3/admin/cs/config/list") => request.search_configs().await,
        ("GET", "/v1/cs/history/configs" | "/v2/cs/history/configs" | "/v3/admin/cs/history/configs") => {
            request.history_configs().await
        }
        ("GET", "/v1/cs/listener" | "/v3/admin/cs/listener") => request.client_listeners().await,
        ("GET", "/v3/admin/cs/config/pushes") => request.push_trace().await,
        ("GET", "/v1/cs/capacity" | "/v3/admin/cs/capacity") => request.get_capacity().await,
        ("POST", "/v1/cs/capacity" | "/v3/admin/cs/capacity") => request.set_capacity().await,

        ("POST", "/v3/client/ns/instance") if request.fields().flag("heartBeat", false) => {
            request.heartbeat().await
        }
        (
            "POST",
            "/v1/ns/instance" | "/v2/ns/instance" | "/v3/client/ns/instance" | "/v3/admin/ns/instance",
        ) => request.register().await,
        (
            "DELETE",
            "/v1/ns/instance" | "/v2/ns/instance" | "/v3/client/ns/instance" | "/v3/admin/ns/instance",
        ) => request.deregister().await,
        ("PUT", "/v1/ns/instance" | "/v2/ns/instance" | "/v3/admin/ns/instance") => {
            request.override_instance(true).await
        }
        ("PATCH", "/v1/ns/instance" | "/v2/ns/instance") => request.override_instance(false).await,
        ("PUT", "/v3/admin/ns/instance/partial") => request.override_instance(false).await,
        ("GET", "/v1/ns/instance" | "/v2/ns/instance" | "/v3/admin/ns/instance") => {
            request.get_instance().await
        }
        (
            "PUT",
            "/v1/ns/health"
            | "/v1/ns/health/instance"
            | "/v2/ns/health"
            | "/v2/ns/health/instance"
            | "/v3/admin/ns/health/instance",
        ) => request.set_health().await,
        ("GET", "/v1/ns/instance/list" | "/v2/ns/instance/list") => request.list_instances().await,
        ("GET", "/v3/client/ns/instance/list") => request.list_hosts().await,
        ("GET", "/v3/admin/ns/instance/list") => request.admin_instances().await,
        ("PUT", "/v1/ns/instance/beat" | "/v2/ns/instance/beat") => request.heartbeat().await,

        ("POST", "/v1/ns/service" | "/v2/ns/service" | "/v3/admin/ns/service") => {
            request.create_service().await
        }
        ("PUT", "/v1/ns/service" | "/v2/ns/service" | "/v3/admin/ns/service") => {
            request.update_service().await
        }
        ("DELETE", "/v1/ns/service" | "/v2/ns/service" | "/v3/admin/ns/service") => {
            request.remove_service().await
        }
        ("GET", "/v1/ns/service" | "/v2/ns/service" | "/v3/admin/ns/service") => request.get_service().await,
        ("GET", "/v1/ns/service/list" | "/v2/ns/service/list") => request.list_services().await,
        ("GET", "/v1/ns/catalog/services" | "/v3/admin/ns/service/list") => request.catalog_services().await,
        ("GET", "/v1/ns/catalog/instances" | "/v2/ns/catalog/instances") => request.catalog_instances().await,
        ("GET", "/v1/ns/catalog/service") => request.catalog_service().await,
        ("GET", "/v1/ns/service/subscribers" | "/v3/admin/ns/service/subscribers") => {
            request.subscribers().await
        }
        ("PUT", "/v1/ns/cluster" | "/v3/admin/ns/cluster") => request.update_cluster().await,
        ("GET", "/v1/ns/health/checkers" | "/v3/admin/ns/health/checkers") => Ok(services::checkers()),
        ("GET", "/v1/ns/service/selector/types" | "/v3/admin/ns/service/selector/types") => {
            Ok(request.enveloped("success", json!(["none", "label"])))
        }
        ("GET", path) if path.starts_with("/prometheus") => request.prometheus_targets().await,

        ("POST", "/v1/auth/login" | "/v1/auth/users/login" | "/v3/auth/user/login") => request.log_in().await,
        ("GET", "/v1/console/namespaces") if request.fields().text("show") == "all" => {
            request.get_namespace().await
        }
        ("GET", "/v1/console/namespaces") if request.fields().flag("checkNamespaceIdExist", false) => {
            request.namespace_exists().await
        }
        ("GET", "/v2/console/namespace" | "/v3/admin/core/namespace") => request.get_namespace().await,
        (
            "GET",
            "/v1/console/namespaces" | "/v2/console/namespace/list" | "/v3/admin/core/namespace/list",
        ) => request.namespaces().await,
        (
            method @ ("POST" | "PUT" | "DELETE"),
            "/v1/console/namespaces" | "/v2/console/namespace" | "/v3/admin/core/namespace",
        ) => match method {
            "POST" => request.create_namespace().await,
            "PUT" => request.update_namespace().await,
            _ => request.remove_namespace().await,
        },
        ("GET", "/v1/ns/operator/metrics" | "/v2/ns/operator/metrics") => {
            let status = if request.gateway.readiness().is_ok() { "UP" } else { "DOWN" };
            Ok(json!({ "status": status }).into())
        }
        ("GET", "/v1/console/server/state") => {
            Ok(json!({ "version": env!("CARGO_PKG_VERSION"), "startup_mode": "cluster" }).into())
        }
        (_, path) => Err(unsupported::route(method, path)),
    }
}
