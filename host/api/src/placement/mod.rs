//! Implements the `quorate.v1.Placement` service, and the placement calls of `Groups` and `Nodes`.

pub(super) mod messages;
mod plans;
pub(super) mod requests;

pub use plans::{drain_move, rebalance_plan};

use super::{ApiError, api::Api, api_request::impl_api_request, service::service, validate};
use quorate_catalog::{CatalogState, PlacementChange};
use quorate_proto::v1;
use quorate_runtime::{Deadline, RequestError, placement::Inspection};
use quorate_types::{GroupName, GroupPlacementEdit, NodeId};
use requests::Scope;
use std::sync::Arc;
use tonic::{Request, Response, Status};

impl_api_request! {
    v1::PlanPlacementRequest => PlanPlacement;
    v1::ExplainPlacementRequest => ExplainPlacement, name by authorize_group;
    v1::PlacementHistoryRequest => PlacementHistory;
    v1::SetPlacementRequest => SetPlacement audit_failures cluster;
}

service!(
    impl v1::placement_server::Placement for Api {
        async fn plan(
            &self,
            request: Request<v1::PlanPlacementRequest>,
        ) -> Result<Response<v1::PlanPlacementResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let scope = requests::scope(request)?;
                Ok(self.node.placement.inspect(deadline, |inspection| plan(inspection, scope)).await??)
            })
            .await
        }

        async fn explain(
            &self,
            request: Request<v1::ExplainPlacementRequest>,
        ) -> Result<Response<v1::ExplainPlacementResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                // Clients rely on `NOT_FINALIZED` taking precedence over `GROUP_NOT_FOUND`.
                self.node.placement.current(deadline).await?;
                let name = validate::name("name", &request.name)?;
                let group = self.node.placement.find_group(&name, deadline).await?;
                // Authorize again, because the tenant may have been deleted and re-created during the lookup.
                auth.authorize(name.clone())?;
                let explain = move |inspection: &Inspection| plans::explanation(inspection, group, &name);
                let explanation = self.node.placement.inspect(deadline, explain).await?;
                Ok(explanation.ok_or(RequestError::GroupNotFound { name: request.name })?)
            })
            .await
        }

        async fn history(
            &self,
            request: Request<v1::PlacementHistoryRequest>,
        ) -> Result<Response<v1::PlacementHistoryResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let count = requests::history_count(request.count)?;
                let catalog = self.node.placement.current(deadline).await?;
                let group = match request.group.as_str() {
                    "" => None,
                    name => {
                        let name = validate::name("group", name)?;
                        Some((self.node.placement.find_group(&name, deadline).await?, name))
                    }
                };
                Ok(v1::PlacementHistoryResponse { decisions: messages::history(&catalog, group.as_ref(), count) })
            })
            .await
        }

        async fn set(
            &self,
            request: Request<v1::SetPlacementRequest>,
        ) -> Result<Response<v1::SetPlacementResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let catalog = self.catalog_after(requests::control(&request)?, deadline).await?;
                Ok(v1::SetPlacementResponse { status: Some(messages::status(&catalog)) })
            })
            .await
        }
    }
);

fn plan(inspection: &Inspection, scope: Scope) -> Result<v1::PlanPlacementResponse, RequestError> {
    let mut response = v1::PlanPlacementResponse::default();
    match scope {
        Scope::Cluster => response.cluster = Some(plans::cluster(inspection)),
        Scope::Drain(node) => {
            response.drain = Some(plans::drain(inspection, node).ok_or(RequestError::NodeNotFound { node })?);
        }
        Scope::Rebalance { tenant, transfers_max } => {
            response.rebalance = Some(plans::rebalance(inspection, tenant.as_deref(), transfers_max));
        }
    }
    Ok(response)
}

impl Api {
    pub(super) async fn edit_group_placement(
        &self,
        request: v1::SetGroupPlacementRequest,
        deadline: Deadline,
    ) -> Result<v1::SetGroupPlacementResponse, ApiError> {
        let name: GroupName = validate::name("name", &request.name)?;
        let edit = requests::group_edit(&request)?;
        let group = if edit == GroupPlacementEdit::default() {
            self.node.placement.current(deadline).await?;
            self.node.groups.describe(&name, deadline).await?
        } else {
            let change = PlacementChange::EditGroup { name: name.clone(), edit };
            self.node.placement.set_group(&name, change, deadline).await?
        };
        Ok(v1::SetGroupPlacementResponse {
            placement: Some(messages::preferences(&group.placement)),
            warnings: messages::problems(&self.node.placement.warnings(&group)),
        })
    }

    pub(super) async fn edit_labels(
        &self,
        request: v1::SetNodeLabelsRequest,
        deadline: Deadline,
    ) -> Result<v1::SetNodeLabelsResponse, ApiError> {
        let catalog = self.catalog_after(requests::label_edit(&request)?, deadline).await?;
        let node = NodeId(request.node);
        let record = catalog.node(node).ok_or(RequestError::NodeNotFound { node })?;
        Ok(v1::SetNodeLabelsResponse {
            labels: messages::labels(&record.labels()),
            configured: messages::labels(&record.configured_labels),
        })
    }

    /// Applies the change, if there is one, and returns the catalog. A request without a change only reads,
    /// so that it leaves no audit record.
    async fn catalog_after(
        &self,
        change: Option<PlacementChange>,
        deadline: Deadline,
    ) -> Result<Arc<CatalogState>, RequestError> {
        match change {
            Some(change) => self.node.placement.change(change, deadline).await,
            None => self.node.placement.current(deadline).await,
        }
    }
}
