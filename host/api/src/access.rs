//! Implements the `quorate.v1.Access` service: tenants, tokens, security settings and the audit log.

use super::{
    ApiError,
    api::Api,
    asks::{asks, lists},
    audit, tenancy, validate,
};
use quorate_catalog::{AccessChange, AuditRecord, CatalogState, Tenant, Who};
use quorate_proto::v1;
use quorate_runtime::{Deadline, NodeHandle};
use quorate_types::{GroupName, NodeId, SecurityStep, TenantName, TenantShares, TokenId};
use std::sync::Arc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

asks! {
    v1::CreateTenantRequest => CreateTenant told in cluster;
    v1::ChangeTenantRequest => ChangeTenant told in cluster;
    v1::DeleteTenantRequest => DeleteTenant told in cluster;
    v1::PauseGroupRequest => PauseGroup told of name, name by may_group;
    v1::CreateTokenRequest => CreateToken told for tenant, tenant by may_tenant;
    // The handlers authorize these two, because only the catalog knows which tenant owns a token.
    v1::ChangeTokenRequest => ChangeToken told in cluster;
    v1::RevokeTokenRequest => RevokeToken told in cluster;
    v1::GetSecurityRequest => GetSecurity;
    v1::SetSecurityRequest => SetSecurity told in cluster;
    v1::GetCallerRequest => GetCaller;
}

lists! {
    v1::ListTenantsRequest => ListTenants, name;
    v1::ListTokensRequest => ListTokens, tenant;
    v1::ListAuditRequest => ListAudit, tenant;
    v1::ListRefusalsRequest => ListRefusals, tenant;
    v1::WatchAuditRequest => WatchAudit, tenant;
}

/// Whether `tenant` passes a list's tenant filter. An empty filter matches every tenant.
pub(super) fn is_of(tenant: &str, wanted: &str) -> bool {
    wanted.is_empty() || tenant == wanted
}

/// The resource usage of all tenants: the catalog's records, and the cluster-wide measurements if they are
/// available.
struct Held {
    state: Arc<CatalogState>,
    used: Option<TenantShares>,
}

impl Held {
    async fn now(node: &NodeHandle, deadline: Deadline) -> Result<Self, ApiError> {
        Ok(Self { state: node.tenants.state(deadline).await?, used: node.quotas.cluster_usage(deadline).await })
    }

    /// Cannot fail, because an error such as `NO_QUORUM` would claim that the committed change had no effect.
    async fn after_change(node: &NodeHandle, deadline: Deadline) -> Self {
        Self { state: node.tenants.local_state(), used: node.quotas.cluster_usage(deadline).await }
    }

    fn by(&self, tenant: &Tenant) -> v1::Tenant {
        let used = self.used.as_ref().map(|used| used.get(&tenant.name).copied().unwrap_or_default());
        tenancy::tenant(tenant, self.state.usage(tenant.name.as_str()), used)
    }
}

#[tonic::async_trait]
impl v1::access_server::Access for Api {
    async fn create_tenant(
        &self,
        request: Request<v1::CreateTenantRequest>,
    ) -> Result<Response<v1::CreateTenantResponse>, Status> {
        self.answer(request, |request, deadline| async move {
            let name = validate::name("name", &request.name)?;
            let tenant =
                self.node.tenants.change_tenant(AccessChange::CreateTenant { name }, deadline).await?;
            let held = Held::after_change(&self.node, deadline).await;
            Ok(v1::CreateTenantResponse { tenant: Some(held.by(&tenant)) })
        })
        .await
    }

    async fn list_tenants(
        &self,
        request: Request<v1::ListTenantsRequest>,
    ) -> Result<Response<v1::ListTenantsResponse>, Status> {
        self.answer(request, |request, deadline| async move {
            let held = Held::now(&self.node, deadline).await?;
            let tenants = held.state.access().tenants();
            let tenants = tenants.filter(|tenant| is_of(tenant.name.as_str(), &request.name));
            Ok(v1::ListTenantsResponse { tenants: tenants.map(|tenant| held.by(tenant)).collect() })
        })
        .await
    }

    async fn change_tenant(
        &self,
        request: Request<v1::ChangeTenantRequest>,
    ) -> Result<Response<v1::ChangeTenantResponse>, Status> {
        self.answer(request, |request, deadline| async move {
            let v1::ChangeTenantRequest { name, shares_plugins, paused, quotas } = request;
            let name: TenantName = validate::name("name", &name)?;
            let quotas = quotas.map(tenancy::quotas).transpose()?;
            let change = AccessChange::ChangeTenant { name, shares_plugins, paused, quotas };
            let tenant = self.node.tenants.change_tenant(change, deadline).await?;
            let held = Held::after_change(&self.node, deadline).await;
            Ok(v1::ChangeTenantResponse { tenant: Some(held.by(&tenant)) })
        })
        .await
    }

    async fn delete_tenant(
        &self,
        request: Request<v1::DeleteTenantRequest>,
    ) -> Result<Response<v1::DeleteTenantResponse>, Status> {
        self.answer(request, |request, deadline| async move {
            let name = validate::name("name", &request.name)?;
            self.node.tenants.change(AccessChange::DeleteTenant { name }, deadline).await?;
            Ok(v1::DeleteTenantResponse {})
        })
        .await
    }

    async fn pause_group(
        &self,
        request: Request<v1::PauseGroupRequest>,
    ) -> Result<Response<v1::PauseGroupResponse>, Status> {
        self.answer(request, |request, deadline| async move {
            let name: GroupName = validate::name("name", &request.name)?;
            let change = AccessChange::PauseGroup { name, paused: request.paused };
            self.node.tenants.change(change, deadline).await?;
            Ok(v1::PauseGroupResponse {})
        })
        .await
    }

    async fn create_token(
        &self,
        request: Request<v1::CreateTokenRequest>,
    ) -> Result<Response<v1::CreateTokenResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let make = tenancy::token_to_make(request)?;
            if let Some(lost) = make.replaces {
                let state = self.node.tenants.state(deadline).await?;
                asker.may_token(&state, lost)?;
            }
            let (token, text) = self.node.tenants.create_token(make, deadline).await?;
            Ok(v1::CreateTokenResponse { token: Some(tenancy::token(&token)), text })
        })
        .await
    }

    async fn list_tokens(
        &self,
        request: Request<v1::ListTokensRequest>,
    ) -> Result<Response<v1::ListTokensResponse>, Status> {
        self.answer(request, |request, deadline| async move {
            let state = self.node.tenants.state(deadline).await?;
            let tokens = state.access().tokens().map(tenancy::token);
            let tokens = tokens.filter(|token| is_of(&token.tenant, &request.tenant)).collect();
            Ok(v1::ListTokensResponse { tokens })
        })
        .await
    }

    async fn change_token(
        &self,
        request: Request<v1::ChangeTokenRequest>,
    ) -> Result<Response<v1::ChangeTokenResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let token = TokenId(request.id);
            let state = self.node.tenants.state(deadline).await?;
            let owner = asker.may_token(&state, token)?;
            let grant = tenancy::grant(owner.get().clone(), request.role())?;
            let token = self.node.tenants.change_token(token, grant, deadline).await?;
            Ok(v1::ChangeTokenResponse { token: Some(tenancy::token(&token)) })
        })
        .await
    }

    async fn revoke_token(
        &self,
        request: Request<v1::RevokeTokenRequest>,
    ) -> Result<Response<v1::RevokeTokenResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let token = TokenId(request.id);
            let state = self.node.tenants.state(deadline).await?;
            asker.may_token(&state, token)?;
            self.node.tenants.change(AccessChange::RevokeToken { token }, deadline).await?;
            Ok(v1::RevokeTokenResponse {})
        })
        .await
    }

    async fn get_security(
        &self,
        request: Request<v1::GetSecurityRequest>,
    ) -> Result<Response<v1::GetSecurityResponse>, Status> {
        self.answer(request, |_, _| async move { Ok(tenancy::security(&self.node)) }).await
    }

    async fn set_security(
        &self,
        request: Request<v1::SetSecurityRequest>,
    ) -> Result<Response<v1::SetSecurityResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let step = tenancy::security_step(request.step())?;
            if step == SecurityStep::Required && asker.caller().who == Who::Anyone {
                let why = "authenticate with a cluster admin token first; without one, this change could \
                     not be undone";
                return Err(validate::invalid("step", why));
            }
            let without: Vec<NodeId> = request.without_nodes.into_iter().map(NodeId).collect();
            self.node.tenants.set_security(step, &without, deadline).await?;
            Ok(v1::SetSecurityResponse {})
        })
        .await
    }

    async fn list_audit(
        &self,
        request: Request<v1::ListAuditRequest>,
    ) -> Result<Response<v1::ListAuditResponse>, Status> {
        self.answer_to(request, |request, deadline, asker| async move {
            let state = self.node.tenants.state(deadline).await?;
            let view = state.audit_view(asker.caller().who);
            let count = match usize::try_from(request.count) {
                Ok(0) | Err(_) => usize::MAX,
                Ok(count) => count,
            };
            let wanted = |record: &&AuditRecord| view.shows(record) && is_of(&record.tenant, &request.tenant);
            let latest = state.audit().rev().filter(wanted).take(count);
            let mut records: Vec<v1::AuditRecord> = latest.map(tenancy::audit_record).collect();
            records.reverse();
            Ok(v1::ListAuditResponse { records })
        })
        .await
    }

    async fn get_caller(
        &self,
        request: Request<v1::GetCallerRequest>,
    ) -> Result<Response<v1::GetCallerResponse>, Status> {
        self.answer_to(request, |_, _, asker| async move {
            let token = self.node.authorizer.token_of(&asker.caller());
            Ok(v1::GetCallerResponse { token: token.as_ref().map(tenancy::token) })
        })
        .await
    }

    async fn list_refusals(
        &self,
        request: Request<v1::ListRefusalsRequest>,
    ) -> Result<Response<v1::ListRefusalsResponse>, Status> {
        self.answer_to(request, |request, _, asker| async move {
            let mut refusals = self.node.authorizer.audit_log.list().await?;
            let state = self.node.tenants.local_state();
            let view = state.audit_view(asker.caller().who);
            refusals.retain(|refusal| view.shows_refusal(refusal) && is_of(&refusal.tenant, &request.tenant));
            let count = usize::try_from(request.count).ok().filter(|count| *count > 0);
            let surplus = refusals.len().saturating_sub(count.unwrap_or(usize::MAX));
            let refusals = refusals.into_iter().skip(surplus).map(tenancy::refusal).collect();
            Ok(v1::ListRefusalsResponse { refusals })
        })
        .await
    }

    type WatchAuditStream = ReceiverStream<Result<v1::WatchAuditResponse, Status>>;

    async fn watch_audit(
        &self,
        request: Request<v1::WatchAuditRequest>,
    ) -> Result<Response<Self::WatchAuditStream>, Status> {
        self.answer_to(request, |request, _, asker| async move {
            let (held, ..) = self.node.quotas.admit_watch(&request.tenant, None)?;
            let gate = self.gate.until(asker.lapse());
            Ok(ReceiverStream::new(audit::start(self.node.clone(), asker.caller().who, request, gate, held)?))
        })
        .await
    }
}
