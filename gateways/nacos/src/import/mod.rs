//! Imports configurations and persistent services from a running Nacos server through its HTTP API.

mod source;

use crate::arguments::{ArgumentError, Arguments};
use crate::callers::{Caller, Callers, Secret};
use crate::fields::{Fields, heartbeat_timeouts, parse_instance, parse_service_name};
use crate::gateway::Gateway;
use crate::grpc::config_name;
use crate::refusal::{Refusal, RefusalKind};
use crate::service_settings::selector_update;
use crate::setup::set_up;
use nacos_rules::DEFAULT_NAMESPACE;
use nacos_rules::naming::{Operation, ServiceName};
use quorate_client::ClientError;
use source::{Config, Service, Source, group_and_name};
use tokio_util::sync::CancellationToken;

/// An error that aborts an import, or the import of one item.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ImportError {
    /// The request to the Nacos server failed, or its response is malformed.
    #[error("request to {address} failed: {detail}; check that this is the HTTP address of a Nacos server")]
    Unreachable {
        address: String,
        /// The underlying error.
        detail: String,
    },
    /// An argument is invalid.
    #[error(transparent)]
    Argument(#[from] ArgumentError),
    /// A request to the Quorate cluster failed.
    #[error("{0}; {cure}", cure = .0.cure)]
    Cluster(#[from] ClientError),
    /// The import cannot create its client.
    #[error(transparent)]
    Link(Refusal),
    /// The Nacos server requires a login, but no user was given.
    #[error("{address} requires a login; pass --user and --password-file")]
    NoLogin { address: String },
    /// The Nacos server denied access to the user.
    #[error(
        "{address} denied access to {user}: {body}; check --password-file, and that {user} has permission \
         to read all data"
    )]
    NotAllowed {
        address: String,
        user: String,
        /// The response body, with the access token masked.
        body: String,
    },
    /// A configuration or service cannot be imported without changing it. The text gives the reason.
    #[error("{0}")]
    Unsupported(&'static str),
    /// The Nacos server returned an error.
    #[error("{path} returned status {status}: {body}")]
    Refused {
        /// The request path.
        path: String,
        /// The HTTP status code.
        status: u16,
        /// The response body, with the access token masked.
        body: String,
    },
}

impl ImportError {
    fn is_not_found(&self) -> bool {
        matches!(self, Self::Refused { status: 404, .. })
    }
}

/// The result of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ImportSummary {
    /// The number of imported configurations.
    pub(crate) configs: usize,
    /// The number of imported persistent instances.
    pub(crate) instances: usize,
    /// One message for each item that could not be imported, with the reason.
    pub(crate) refused: Vec<String>,
}

impl ImportSummary {
    /// Handles the result of reading one item. Only errors that affect every item abort the import.
    fn record_read<T>(
        &mut self,
        item: &str,
        result: Result<T, ImportError>,
    ) -> Result<Option<T>, ImportError> {
        match result {
            Err(error) if error.is_not_found() => {
                tracing::warn!("skipped {item}: it no longer exists in Nacos");
            }
            Err(error @ (ImportError::Refused { .. } | ImportError::Unsupported(_))) => {
                self.refused.push(format!("{item}: {error}"));
            }
            other => return other.map(Some),
        }
        Ok(None)
    }

    fn record_write(&mut self, item: &str, result: Result<(), Refusal>) -> bool {
        result.map_err(|refusal| self.refused.push(format!("{item}: {refusal}"))).is_ok()
    }
}

/// Imports all configurations and persistent services from the Nacos server at `address`. `login` is an
/// optional user name and password. Existing items with the same name are replaced, so the import can be
/// repeated.
///
/// # Errors
/// If the Nacos server is unreachable or denies access, or the groups cannot be set up.
pub(crate) async fn import(
    arguments: &Arguments,
    address: &str,
    login: Option<(&str, &str)>,
) -> Result<ImportSummary, ImportError> {
    let (nodes, token) = (arguments.nodes()?, arguments.token()?);
    let client = nodes.client(token.as_ref().map(Secret::reveal))?;
    let callers = Callers::new(nodes.into_environment(), token.as_ref()).map_err(ImportError::Link)?;
    let partitioning =
        set_up(&client, &arguments.tenant, arguments.partitioning(), &false.into(), drop).await?;
    let connections_max = arguments.connections_max();
    let gateway =
        Gateway::new(callers, &arguments.tenant, partitioning, connections_max, CancellationToken::new());
    import_into(&gateway, address, login).await
}

async fn import_into(
    gateway: &Gateway,
    address: &str,
    login: Option<(&str, &str)>,
) -> Result<ImportSummary, ImportError> {
    let source = Source::open(address, login).await?;
    let mut summary = ImportSummary::default();
    for namespace in source.namespaces().await? {
        let id = namespace.id.clone();
        if !["", DEFAULT_NAMESPACE].contains(&id.as_str()) {
            let configs = gateway.configs.for_namespace(&id);
            let result = match namespace.check() {
                Ok(()) => {
                    configs.describe_namespace(gateway.callers.gateway_identity(), namespace, false).await
                }
                Err(message) => Err(RefusalKind::Invalid.with_message(message)),
            };
            summary.record_write(&format!("namespace {id}"), result);
        }
        import_configs(gateway, &source, &id, &mut summary).await?;
        import_services(gateway, &source, &id, &mut summary).await?;
    }
    Ok(summary)
}

async fn import_configs(
    gateway: &Gateway,
    source: &Source,
    namespace: &str,
    summary: &mut ImportSummary,
) -> Result<(), ImportError> {
    for listed in source.configs(namespace).await? {
        let fields = Fields(&listed);
        let item =
            format!("config {} {}", fields.aliased_text(["groupName", "group"]), fields.text("dataId"));
        let config = summary.record_read(&item, source.config(namespace, &listed).await)?;
        let Some(Config { group, data_id, content, about }) = config else { continue };
        let identity = gateway.callers.gateway_identity().clone();
        let caller = Caller { identity, user: String::new(), ip: String::new() };
        let result = match config_name(namespace, &group, &data_id) {
            Ok(config) => {
                let configs = gateway.configs.for_namespace(&config.namespace);
                configs.publish(config, None, &content, None, about, caller).await
            }
            Err(refusal) => Err(refusal),
        };
        summary.configs += usize::from(summary.record_write(&item, result));
    }
    Ok(())
}

async fn import_services(
    gateway: &Gateway,
    source: &Source,
    namespace: &str,
    summary: &mut ImportSummary,
) -> Result<(), ImportError> {
    for listed in source.services(namespace).await? {
        let (group, name) = group_and_name(&listed);
        let item = format!("service {group} {name}");
        let Some(persistent) = summary.record_read(&item, source.instances(namespace, &listed).await)? else {
            continue;
        };
        let service = match parse_service_name(namespace, group, name) {
            Ok(service) => service,
            Err(refusal) => {
                summary.record_write(&item, Err(refusal));
                continue;
            }
        };
        // Settings come first, so that no instance gets the wrong health check in the meantime.
        let item = format!("settings of {group} {name}");
        if let Some(found) = summary.record_read(&item, source.settings(namespace, &listed).await)? {
            let ephemeral = persistent.is_empty() && found.ephemeral.unwrap_or(true);
            let result = import_settings(gateway, &service, found, ephemeral, summary).await;
            summary.record_write(&item, result);
        }
        let (naming, identity) =
            (gateway.naming.for_namespace(&service.namespace), gateway.callers.gateway_identity());
        for fields in persistent.iter().map(Fields) {
            let instance_item =
                format!("instance {}:{} of {group} {name}", fields.text("ip"), fields.0["port"]);
            let result = match parse_instance(fields)
                .and_then(|parsed| Ok((heartbeat_timeouts(&parsed.metadata)?, parsed)))
            {
                Ok((timeouts, instance)) => {
                    naming.register(identity, &service, instance, true, timeouts).await
                }
                Err(refusal) => Err(refusal),
            };
            summary.instances += usize::from(summary.record_write(&instance_item, result));
        }
    }
    Ok(())
}

/// Copies the settings that differ. Defaults are not stored, because a service with settings is never removed
/// automatically.
async fn import_settings(
    gateway: &Gateway,
    service: &ServiceName,
    Service { settings, selector, clusters, .. }: Service,
    ephemeral: bool,
    summary: &mut ImportSummary,
) -> Result<(), Refusal> {
    let (naming, identity) =
        (gateway.naming.for_namespace(&service.namespace), gateway.callers.gateway_identity());
    let current = naming.view(identity, service).await?;
    let item = |part: &str| format!("{part} of {} {}", service.group, service.name);
    let selector = match selector {
        Ok(wanted) => selector_update(&current, wanted),
        Err(refusal) => {
            summary.record_write(&item("selector"), Err(refusal));
            None
        }
    };
    let mut updates = Vec::new();
    for (cluster, settings) in clusters {
        match settings {
            Ok(settings) if settings == current.clusters.get(&cluster).cloned().unwrap_or_default() => {}
            Ok(settings) => {
                updates.push(Operation::UpdateCluster { service: service.clone(), cluster, settings });
            }
            Err(refusal) => {
                summary.record_write(&item(&format!("cluster {cluster}")), Err(refusal));
            }
        }
    }
    if settings == current.settings.clone().unwrap_or_default() && selector.is_none() && updates.is_empty() {
        return Ok(());
    }
    let service = service.clone();
    let first = if current.exists {
        Operation::UpdateService { service, settings, selector }
    } else {
        Operation::CreateService { service, settings, ephemeral, selector }
    };
    for operation in [first].into_iter().chain(updates) {
        naming.execute(identity, &operation).await?;
    }
    Ok(())
}
