//! Implements the `quorate.v1.Access` service: tenants, tokens, security settings and the audit log.

use super::{
    ApiError,
    api::Api,
    api_request::{impl_api_request, impl_list_request},
    audit,
    service::service,
    tenancy, validate,
};
use quorate_catalog::{AccessChange, AuditRecord, CatalogState, Grant, Principal, Tenant};
use quorate_proto::v1;
use quorate_runtime::{Deadline, NodeHandle};
use quorate_types::{GroupName, NodeId, SecurityStep, TenantName, TenantShares, TokenId};
use std::sync::Arc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

impl_api_request! {
    v1::CreateTenantRequest => CreateTenant audit_failures cluster;
    v1::ChangeTenantRequest => ChangeTenant audit_failures cluster;
    v1::DeleteTenantRequest => DeleteTenant audit_failures cluster;
    v1::PauseGroupRequest => PauseGroup audit_failures group(name), name by authorize_group;
    v1::CreateTokenRequest => CreateToken audit_failures tenant(tenant), tenant by authorize_tenant;
    // The handlers authorize these two, because only the catalog knows which tenant owns a token.
    v1::ChangeTokenRequest => ChangeToken audit_failures cluster;
    v1::RevokeTokenRequest => RevokeToken audit_failures cluster;
    v1::GetSecurityRequest => GetSecurity;
    v1::SetSecurityRequest => SetSecurity audit_failures cluster;
    v1::GetCallerRequest => GetCaller;
}

impl_list_request! {
    v1::ListTenantsRequest => ListTenants, name;
    v1::ListTokensRequest => ListTokens, tenant;
    v1::ListAuditRequest => ListAudit, tenant;
    v1::ListRefusalsRequest => ListRefusals, tenant;
    v1::WatchAuditRequest => WatchAudit, tenant;
}

/// Whether `tenant` passes a list's tenant filter. An empty filter matches every tenant.
pub(super) fn matches_tenant(tenant: &str, filter: &str) -> bool {
    filter.is_empty() || tenant == filter
}

/// The resource usage of all tenants: the catalog's records, and the cluster-wide measurements if they are
/// available.
struct TenantUsage {
    state: Arc<CatalogState>,
    used: Option<TenantShares>,
}

impl TenantUsage {
    async fn fetch(node: &NodeHandle, deadline: Deadline) -> Result<Self, ApiError> {
        Ok(Self {
            state: node.tenants.state(deadline).await?,
            used: node.quotas.cluster_usage(deadline).await,
        })
    }

    /// Returns the usage after a committed change, from this node's copy of the catalog. This must not fail,
    /// because an error such as `NO_QUORUM` would claim that the change had no effect.
    async fn after_change(node: &NodeHandle, deadline: Deadline) -> Self {
        Self { state: node.tenants.local_state(), used: node.quotas.cluster_usage(deadline).await }
    }

    fn describe(&self, tenant: &Tenant) -> v1::Tenant {
        let used = self.used.as_ref().map(|used| used.get(&tenant.name).copied().unwrap_or_default());
        tenancy::tenant(tenant, self.state.tenant_usage(tenant.name.as_str()), used)
    }
}

service!(
    impl v1::access_server::Access for Api {
        type WatchAuditStream = ReceiverStream<Result<v1::WatchAuditResponse, Status>>;

        async fn create_tenant(
            &self,
            request: Request<v1::CreateTenantRequest>,
        ) -> Result<Response<v1::CreateTenantResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let name = validate::name("name", &request.name)?;
                let tenant =
                    self.node.tenants.change_tenant(AccessChange::CreateTenant { name }, deadline).await?;
                let usage = TenantUsage::after_change(&self.node, deadline).await;
                Ok(v1::CreateTenantResponse { tenant: Some(usage.describe(&tenant)) })
            })
            .await
        }

        async fn list_tenants(
            &self,
            request: Request<v1::ListTenantsRequest>,
        ) -> Result<Response<v1::ListTenantsResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let usage = TenantUsage::fetch(&self.node, deadline).await?;
                let tenants = usage.state.access().tenants();
                let tenants = tenants.filter(|tenant| matches_tenant(tenant.name.as_str(), &request.name));
                Ok(v1::ListTenantsResponse { tenants: tenants.map(|tenant| usage.describe(tenant)).collect() })
            })
            .await
        }

        async fn change_tenant(
            &self,
            request: Request<v1::ChangeTenantRequest>,
        ) -> Result<Response<v1::ChangeTenantResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let v1::ChangeTenantRequest { name, shares_plugins, paused, quotas } = request;
                let name: TenantName = validate::name("name", &name)?;
                let quotas = quotas.map(tenancy::quotas).transpose()?;
                let change = AccessChange::ChangeTenant { name, shares_plugins, paused, quotas };
                let tenant = self.node.tenants.change_tenant(change, deadline).await?;
                let usage = TenantUsage::after_change(&self.node, deadline).await;
                Ok(v1::ChangeTenantResponse { tenant: Some(usage.describe(&tenant)) })
            })
            .await
        }

        async fn delete_tenant(
            &self,
            request: Request<v1::DeleteTenantRequest>,
        ) -> Result<Response<v1::DeleteTenantResponse>, Status> {
            self.handle(request, |request, deadline| async move {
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
            self.handle(request, |request, deadline| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                let change = AccessChange::PauseGroup { name, paused: request.paused };
                self.node.tenants.change(change, deadline).await?;
                Ok(v1::PauseGroupResponse {})
            })
            .await
        }

        async fn allow_messages(
            &self,
            request: Request<v1::AllowMessagesRequest>,
        ) -> Result<Response<v1::AllowMessagesResponse>, Status> {
            self.handle(request, |request, deadline| {
                self.change_message_grant(AccessChange::AllowMessages, request.sender, request.receiver, deadline)
            })
            .await
        }

        async fn disallow_messages(
            &self,
            request: Request<v1::DisallowMessagesRequest>,
        ) -> Result<Response<v1::DisallowMessagesResponse>, Status> {
            self.handle(request, |request, deadline| {
                self.change_message_grant(
                    AccessChange::DisallowMessages,
                    request.sender,
                    request.receiver,
                    deadline,
                )
            })
            .await
        }

        async fn list_message_grants(
            &self,
            request: Request<v1::ListMessageGrantsRequest>,
        ) -> Result<Response<v1::ListMessageGrantsResponse>, Status> {
            self.handle(request, |request, deadline| self.message_grants(request, deadline)).await
        }

        async fn create_token(
            &self,
            request: Request<v1::CreateTokenRequest>,
        ) -> Result<Response<v1::CreateTokenResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let spec = tenancy::token_spec(request)?;
                if let Some(replaced) = spec.replaces {
                    let state = self.node.tenants.state(deadline).await?;
                    auth.authorize_token(&state, replaced)?;
                }
                let (token, text) = self.node.tenants.create_token(spec, deadline).await?;
                Ok(v1::CreateTokenResponse { token: Some(tenancy::token(&token)), text })
            })
            .await
        }

        async fn list_tokens(
            &self,
            request: Request<v1::ListTokensRequest>,
        ) -> Result<Response<v1::ListTokensResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let state = self.node.tenants.state(deadline).await?;
                let tokens = state.access().tokens().map(tenancy::token);
                let tokens = tokens.filter(|token| matches_tenant(&token.tenant, &request.tenant)).collect();
                Ok(v1::ListTokensResponse { tokens })
            })
            .await
        }

        async fn change_token(
            &self,
            request: Request<v1::ChangeTokenRequest>,
        ) -> Result<Response<v1::ChangeTokenResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let token = TokenId(request.id);
                let state = self.node.tenants.state(deadline).await?;
                let owner = auth.authorize_token(&state, token)?;
                let grant = tenancy::token_grant(owner.get().clone(), request.role(), &request.namespaces)?;
                let token = self.node.tenants.change_token(token, grant, deadline).await?;
                Ok(v1::ChangeTokenResponse { token: Some(tenancy::token(&token)) })
            })
            .await
        }

        async fn revoke_token(
            &self,
            request: Request<v1::RevokeTokenRequest>,
        ) -> Result<Response<v1::RevokeTokenResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let token = TokenId(request.id);
                let state = self.node.tenants.state(deadline).await?;
                auth.authorize_token(&state, token)?;
                self.node.tenants.change(AccessChange::RevokeToken { token }, deadline).await?;
                Ok(v1::RevokeTokenResponse {})
            })
            .await
        }

        async fn get_security(
            &self,
            request: Request<v1::GetSecurityRequest>,
        ) -> Result<Response<v1::GetSecurityResponse>, Status> {
            self.handle(request, |_, _| async move { Ok(tenancy::security(&self.node)) }).await
        }

        async fn set_security(
            &self,
            request: Request<v1::SetSecurityRequest>,
        ) -> Result<Response<v1::SetSecurityResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let step = tenancy::security_step(request.step())?;
                if step == SecurityStep::Required && auth.caller().principal == Principal::Anonymous {
                    let detail = "authenticate with a cluster admin token first; without one, this change could \
                         not be undone";
                    return Err(validate::invalid("step", detail));
                }
                if step == SecurityStep::Required && matches!(auth.caller().principal, Principal::Operator(_)) {
                    let state = self.node.tenants.state(deadline).await?;
                    if state.access().tokens().all(|token| token.grant != Grant::Admin) {
                        let detail = "create a cluster admin token first, for when the provider is down";
                        return Err(validate::invalid("step", detail));
                    }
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
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let state = self.node.tenants.state(deadline).await?;
                let view = state.audit_view(&auth.caller().principal);
                let count = match usize::try_from(request.count) {
                    Ok(0) | Err(_) => usize::MAX,
                    Ok(count) => count,
                };
                let is_selected = |record: &&AuditRecord| {
                    view.is_visible(record) && matches_tenant(&record.tenant, &request.tenant)
                };
                let latest = state.audit().rev().filter(is_selected).take(count);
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
            self.handle_with_auth(
                request,
                |_, _, auth| async move { Ok(tenancy::caller(&self.node, &auth.caller())) },
            )
            .await
        }

        async fn list_refusals(
            &self,
            request: Request<v1::ListRefusalsRequest>,
        ) -> Result<Response<v1::ListRefusalsResponse>, Status> {
            self.handle_with_auth(request, |request, _, auth| async move {
                let mut refusals = self.node.authorizer.audit_log.list().await?;
                let state = self.node.tenants.local_state();
                let view = state.audit_view(&auth.caller().principal);
                refusals.retain(|refusal| {
                    view.is_refusal_visible(refusal) && matches_tenant(&refusal.tenant, &request.tenant)
                });
                let count = usize::try_from(request.count).ok().filter(|count| *count > 0);
                let surplus = refusals.len().saturating_sub(count.unwrap_or(usize::MAX));
                let refusals = refusals.into_iter().skip(surplus).map(tenancy::refusal).collect();
                Ok(v1::ListRefusalsResponse { refusals })
            })
            .await
        }

        async fn watch_audit(
            &self,
            request: Request<v1::WatchAuditRequest>,
        ) -> Result<Response<Self::WatchAuditStream>, Status> {
            self.handle_with_auth(request, |request, _, auth| async move {
                let (slot, ..) = self.node.quotas.admit_watch(&request.tenant, None)?;
                let gate = self.gate.with_revocation(auth.revoked());
                Ok(ReceiverStream::new(audit::start(
                    self.node.clone(),
                    auth.caller().principal,
                    request,
                    gate,
                    slot,
                )?))
            })
            .await
        }
    }
);
