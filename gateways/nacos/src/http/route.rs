//! Maps HTTP methods and paths to their handlers.

use super::reply::Reply;
use super::request::Asked;
use crate::refusal::{Kind, Refusal};
use crate::unsupported::check_config;
use serde_json::json;

/// Calls the handler for the request's method and path.
pub(crate) async fn answer(asked: &Asked<'_>) -> Result<Reply, Refusal> {
    let method = asked.method.as_str();
    if asked.path.contains("/cs/config") {
        check_config(asked.fields())?;
    }
    match (method, asked.path.as_str()) {
        ("GET", "/v1/cs/configs") if asked.fields().given("search").is_some() => asked.search_configs().await,
        ("GET", "/v1/cs/configs") if asked.is_beta() => asked.get_beta().await,
        ("DELETE", "/v1/cs/configs") if asked.is_beta() => asked.stop_beta().await,
        ("GET", "/v3/admin/cs/config/beta") => asked.get_config().await,
        ("DELETE", "/v3/admin/cs/config/beta") => asked.remove_config().await,
        ("GET", "/v1/cs/configs/listener" | "/v3/admin/cs/config/listener") => asked.config_listeners().await,
        ("GET", "/v1/cs/configs") if asked.fields().text("show") == "all" => asked.get_config().await,
        ("GET", "/v1/cs/configs") => asked.get_config_itself().await,
        ("POST", "/v1/cs/configs") => asked.publish_config().await,
        ("DELETE", "/v1/cs/configs" | "/v2/cs/config" | "/v3/admin/cs/config") => asked.remove_config().await,
        ("POST", "/v1/cs/configs/listener") => asked.listen().await,
        ("GET", "/v1/cs/history") if asked.fields().given("nid").is_some() => asked.get_past().await,
        ("GET", "/v1/cs/history" | "/v2/cs/history/list" | "/v3/admin/cs/history/list") => {
            asked.history().await
        }
        ("GET", "/v1/cs/history/previous" | "/v2/cs/history/previous") => asked.get_previous().await,
        ("GET", "/v2/cs/history" | "/v3/admin/cs/history") => asked.get_past().await,
        ("GET", "/v2/cs/config") => asked.get_content().await,
        ("POST", "/v2/cs/config" | "/v3/admin/cs/config") => asked.publish_config().await,
        ("GET", "/v3/client/cs/config" | "/v3/admin/cs/config") => asked.get_config().await,
        ("GET", "/v3/admin/cs/config/list") => asked.search_configs().await,

        ("POST", "/v3/client/ns/instance") if asked.fields().flag("heartBeat", false) => asked.beat().await,
        (
            "POST",
            "/v1/ns/instance" | "/v2/ns/instance" | "/v3/client/ns/instance" | "/v3/admin/ns/instance",
        ) => asked.register().await,
        (
            "DELETE",
            "/v1/ns/instance" | "/v2/ns/instance" | "/v3/client/ns/instance" | "/v3/admin/ns/instance",
        ) => asked.deregister().await,
        ("PUT", "/v1/ns/instance" | "/v2/ns/instance" | "/v3/admin/ns/instance") => {
            asked.override_instance(true).await
        }
        ("PATCH", "/v1/ns/instance" | "/v2/ns/instance") => asked.override_instance(false).await,
        ("GET", "/v1/ns/instance" | "/v2/ns/instance" | "/v3/admin/ns/instance") => {
            asked.get_instance().await
        }
        (
            "PUT",
            "/v1/ns/health"
            | "/v1/ns/health/instance"
            | "/v2/ns/health"
            | "/v2/ns/health/instance"
            | "/v3/admin/ns/health/instance",
        ) => asked.set_health().await,
        ("GET", "/v1/ns/instance/list" | "/v2/ns/instance/list") => asked.list_instances().await,
        ("GET", "/v3/client/ns/instance/list") => asked.list_hosts().await,
        ("GET", "/v3/admin/ns/instance/list") => asked.admin_instances().await,
        ("PUT", "/v1/ns/instance/beat" | "/v2/ns/instance/beat") => asked.beat().await,

        ("POST", "/v1/ns/service" | "/v2/ns/service" | "/v3/admin/ns/service") => {
            asked.create_service().await
        }
        ("PUT", "/v1/ns/service" | "/v2/ns/service" | "/v3/admin/ns/service") => asked.update_service().await,
        ("DELETE", "/v1/ns/service" | "/v2/ns/service" | "/v3/admin/ns/service") => {
            asked.remove_service().await
        }
        ("GET", "/v1/ns/service" | "/v2/ns/service" | "/v3/admin/ns/service") => asked.get_service().await,
        ("GET", "/v1/ns/service/list" | "/v2/ns/service/list") => asked.list_services().await,
        ("GET", "/v1/ns/catalog/services" | "/v3/admin/ns/service/list") => asked.catalog_services().await,
        ("GET", "/v1/ns/catalog/instances") => asked.catalog_instances().await,
        ("GET", path) if path.starts_with("/prometheus") => asked.prometheus_targets().await,

        ("POST", "/v1/auth/login" | "/v1/auth/users/login" | "/v3/auth/user/login") => asked.log_in().await,
        ("GET", "/v1/console/namespaces") if asked.fields().text("show") == "all" => {
            asked.get_namespace().await
        }
        ("GET", "/v1/console/namespaces") if asked.fields().flag("checkNamespaceIdExist", false) => {
            asked.namespace_exists().await
        }
        ("GET", "/v2/console/namespace" | "/v3/admin/core/namespace") => asked.get_namespace().await,
        (
            "GET",
            "/v1/console/namespaces" | "/v2/console/namespace/list" | "/v3/admin/core/namespace/list",
        ) => asked.namespaces().await,
        (
            method @ ("POST" | "PUT" | "DELETE"),
            "/v1/console/namespaces" | "/v2/console/namespace" | "/v3/admin/core/namespace",
        ) => match method {
            "POST" => asked.create_namespace().await,
            "PUT" => asked.update_namespace().await,
            _ => asked.remove_namespace().await,
        },
        ("GET", "/v1/ns/operator/metrics" | "/v2/ns/operator/metrics") => {
            let status = if asked.readiness().is_ok() { "UP" } else { "DOWN" };
            Ok(json!({ "status": status }).into())
        }
        ("GET", "/v1/console/server/state") => {
            Ok(json!({ "version": env!("CARGO_PKG_VERSION"), "startup_mode": "cluster" }).into())
        }
        (_, path) => Err(Kind::NoSuchPath.because(format!("{method} {path} is not supported"))),
    }
}
