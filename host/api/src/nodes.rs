//! Implements the `quorate.v1.Nodes` service: node status, draining, removal and cluster upgrades.

use super::{
    api::Api,
    api_request::impl_api_request,
    convert,
    placement::{messages, requests},
    reload::reload,
    service::service,
    validate,
};
use quorate_proto::v1;
use quorate_runtime::{DIRECTORY_FORMAT, NodeHandle, NodeStatus, WASMTIME_VERSION};
use quorate_types::{Level, NodeId};
use std::time::{Duration, UNIX_EPOCH};
use tonic::{Request, Response, Status};

impl_api_request! {
    v1::ListNodesRequest => ListNodes;
    v1::NodeStatusRequest => NodeStatus;
    v1::ClusterVersionRequest => ClusterVersion;
    v1::FinalizeClusterRequest => FinalizeCluster audit_failures cluster;
    v1::CatchUpRequest => CatchUp;
    v1::SetNodeUseRequest => SetNodeUse audit_failures cluster;
    v1::RemoveNodeRequest => RemoveNode audit_failures cluster;
    v1::DrainNodeRequest => DrainNode audit_failures cluster;
    v1::SetNodeLabelsRequest => SetNodeLabels audit_failures cluster;
}

/// The longest wait for the catalog in diagnostic calls. It is short because operators make them when the
/// cluster is unhealthy.
const CATALOG_WAIT_MAX: Duration = Duration::from_secs(1);

fn certificate_expiry_ms(node: &NodeHandle) -> u64 {
    let end = node
        .certificates
        .as_ref()
        .and_then(|certificates| certificates.expiry().duration_since(UNIX_EPOCH).ok());
    end.map_or(0, |end| u64::try_from(end.as_millis()).unwrap_or(u64::MAX))
}

impl Api {
    /// Converts this node's status, without its replicas.
    pub(super) fn node_status(&self, status: NodeStatus) -> v1::NodeStatusResponse {
        v1::NodeStatusResponse {
            cluster: status.cluster,
            id: status.node.0,
            address: status.address,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            release: self.node.config.current().release.to_owned(),
            wasmtime: WASMTIME_VERSION.to_owned(),
            level: Level::SUPPORTED_MAX.0,
            data_format: status.data_format,
            registered: status.registered,
            uptime_ms: u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX),
            replicas: Vec::new(),
            catalog_leader_node: convert::node_or_zero(status.catalog_leader),
            failure: convert::failure(status.failure),
            next_page_token: String::new(),
            alarms: status.alarms,
            certificate_ends_ms: certificate_expiry_ms(&self.node),
        }
    }
}

service!(
    impl v1::nodes_server::Nodes for Api {
        async fn list(
            &self,
            request: Request<v1::ListNodesRequest>,
        ) -> Result<Response<v1::ListNodesResponse>, Status> {
            self.handle_with_auth(request, |_, deadline, auth| async move {
                // Ignore errors, so that an unavailable node still reports its local view.
                let _ = self.node.groups.catch_up_with_catalog(deadline.at_most(CATALOG_WAIT_MAX)).await;
                let nodes = self.node.nodes.list().into_iter().map(convert::node);
                let mut nodes: Vec<v1::Node> = nodes.map(|node| auth.redact_node(node)).collect();
                nodes.sort_by_key(|node| node.id);
                let cluster_id = self.node.nodes.cluster_id().map_or_default(|id| id.to_string());
                Ok(v1::ListNodesResponse {
                    cluster: self.node.config.current().cluster.clone(),
                    nodes,
                    cluster_id,
                    placement: self.node.placement.state().map(|catalog| messages::status(&catalog)),
                })
            })
            .await
        }

        async fn cluster_version(
            &self,
            request: Request<v1::ClusterVersionRequest>,
        ) -> Result<Response<v1::ClusterVersionResponse>, Status> {
            self.handle(request, |_, deadline| async move {
                // Ignore errors, because operators need the cluster version most when the cluster has no quorum.
                let _ = self.node.groups.catch_up_with_catalog(deadline.at_most(CATALOG_WAIT_MAX)).await;
                Ok(convert::cluster_version(&self.node.nodes.cluster_version()))
            })
            .await
        }

        async fn finalize(
            &self,
            request: Request<v1::FinalizeClusterRequest>,
        ) -> Result<Response<v1::FinalizeClusterResponse>, Status> {
            self.handle(request, |_, deadline| async move {
                let level = self.node.nodes.finalize(deadline).await?;
                Ok(v1::FinalizeClusterResponse { level: level.0, data_format: DIRECTORY_FORMAT })
            })
            .await
        }

        async fn catch_up(
            &self,
            request: Request<v1::CatchUpRequest>,
        ) -> Result<Response<v1::CatchUpResponse>, Status> {
            self.handle(request, |_, _| async move {
                let waits_for = self.node.nodes.catch_up_pending_reason();
                Ok(v1::CatchUpResponse {
                    caught_up: waits_for.is_none(),
                    waits_for: waits_for.unwrap_or_default(),
                })
            })
            .await
        }

        async fn reload(
            &self,
            request: Request<v1::ReloadNodeRequest>,
        ) -> Result<Response<v1::ReloadNodeResponse>, Status> {
            self.handle(request, |_, _| reload(&self.node)).await
        }

        async fn set_use(
            &self,
            request: Request<v1::SetNodeUseRequest>,
        ) -> Result<Response<v1::SetNodeUseResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let status = validate::node_use(request.r#use)?;
                self.node.nodes.set_status(NodeId(request.node), status, deadline).await?;
                Ok(v1::SetNodeUseResponse {})
            })
            .await
        }

        async fn drain(
            &self,
            request: Request<v1::DrainNodeRequest>,
        ) -> Result<Response<v1::DrainNodeResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                self.node.placement.change(requests::drain(&request), deadline).await?;
                Ok(v1::DrainNodeResponse {})
            })
            .await
        }

        async fn set_labels(
            &self,
            request: Request<v1::SetNodeLabelsRequest>,
        ) -> Result<Response<v1::SetNodeLabelsResponse>, Status> {
            self.handle(request, |request, deadline| self.edit_labels(request, deadline)).await
        }

        async fn remove(
            &self,
            request: Request<v1::RemoveNodeRequest>,
        ) -> Result<Response<v1::RemoveNodeResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                self.node.nodes.remove(NodeId(request.node), deadline).await?;
                Ok(v1::RemoveNodeResponse {})
            })
            .await
        }

        async fn status(
            &self,
            request: Request<v1::NodeStatusRequest>,
        ) -> Result<Response<v1::NodeStatusResponse>, Status> {
            self.handle_with_auth(request, |request, _, auth| async move {
                let mut status = self.node.nodes.status().await?;
                if let Some(visible_tenant) = auth.visible_tenant() {
                    let tenant = |group| self.node.groups.name_of(group).map(|name| name.tenant().to_owned());
                    status
                        .replicas
                        .retain(|replica| tenant(replica.group).as_deref() == Some(visible_tenant.as_str()));
                    status.alarms.clear();
                }
                status.replicas.sort_by_key(|replica| replica.group);
                let (replicas, next_page_token) =
                    validate::page_of_replicas(std::mem::take(&mut status.replicas), &request)?;
                let name =
                    |group| self.node.groups.name_of(group).map_or_else(String::new, |name| name.to_string());
                let replicas = replicas.into_iter().map(|replica| {
                    let name = name(replica.group);
                    auth.redact_replica(convert::replica(replica, name))
                });
                Ok(v1::NodeStatusResponse {
                    replicas: replicas.collect(),
                    next_page_token,
                    ..self.node_status(status)
                })
            })
            .await
        }
    }
);
