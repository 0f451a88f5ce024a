//! Searches tenants, tokens and audit records, and lists the caller's permissions.

use super::{
    Call,
    paging::{Search, page},
};
use crate::{ApiError, access::matches_tenant, api_request::Action, tenancy};
use quorate_proto::v1::{self, access_server::Access};

/// The number of each node's newest local records that a search covers.
const REFUSALS_MAX: u32 = 10_000;

pub(super) async fn tenants(
    mut call: Call,
    request: v1::SearchTenantsRequest,
) -> Result<v1::SearchTenantsResponse, ApiError> {
    let (state, usage) = (call.catalog().await?, call.usage().await);
    let (_permit, search) = (call.admit().await?, Search::new(&request.contains));
    let all = state.access().tenants().map(|tenant| (tenant.name.to_string(), tenant));
    let matches = all.filter(|(name, _)| matches_tenant(name, &request.tenant) && search.matches([name]));
    let (tenants, next_page_token, total) = page(matches, request.page_size, &request.page_token)?;
    let tenants = tenants.into_iter().map(|tenant| {
        let share = usage.as_ref().map(|usage| usage.get(&tenant.name).copied().unwrap_or_default());
        tenancy::tenant(tenant, state.tenant_usage(tenant.name.as_str()), share)
    });
    Ok(v1::SearchTenantsResponse {
        tenants: tenants.collect(),
        next_page_token,
        total,
        coverage: Some(call.coverage()),
    })
}

pub(super) async fn tokens(
    mut call: Call,
    request: v1::SearchTokensRequest,
) -> Result<v1::SearchTokensResponse, ApiError> {
    let (state, search) = (call.catalog().await?, Search::new(&request.contains));
    let _permit = call.admit().await?;
    let matches = (state.access().tokens().map(tenancy::token))
        .filter(|token| {
            matches_tenant(&token.tenant, &request.tenant) && search.matches([&token.name, &token.tenant])
        })
        .map(|token| (format!("{:016x}", token.id), token));
    let (tokens, next_page_token, total) = page(matches, request.page_size, &request.page_token)?;
    Ok(v1::SearchTokensResponse { tokens, next_page_token, total, coverage: Some(call.coverage()) })
}

pub(super) async fn audit(
    mut call: Call,
    request: v1::SearchAuditRequest,
) -> Result<v1::SearchAuditResponse, ApiError> {
    if request.refusals {
        return refusals(call, &request).await;
    }
    let (state, search) = (call.catalog().await?, Search::new(&request.contains));
    let _permit = call.admit().await?;
    let view = state.audit_view(&call.auth.caller().principal);
    let matches = state
        .audit()
        .filter(|record| view.is_visible(record) && matches_tenant(&record.tenant, &request.tenant))
        .map(tenancy::audit_record)
        .filter(|record| search.matches([&record.actor, &record.from, &record.tenant, &record.change]))
        .map(|record| (format!("{:016x}{:08x}", !record.index, !record.ordinal), record));
    let (changes, next_page_token, total) = page(matches, request.page_size, &request.page_token)?;
    Ok(v1::SearchAuditResponse {
        changes,
        next_page_token,
        total,
        coverage: Some(call.coverage()),
        refusals: Vec::new(),
    })
}

async fn refusals(
    mut call: Call,
    request: &v1::SearchAuditRequest,
) -> Result<v1::SearchAuditResponse, ApiError> {
    let (nodes, search) = (call.api.node.nodes.list(), Search::new(&request.contains));
    let list = |_| v1::ListRefusalsRequest { tenant: request.tenant.clone(), count: REFUSALS_MAX };
    let responses = call.fan_out(&nodes, list, |api, request| api.list_refusals(request)).await;
    let (_permit, mut matches) = (call.admit().await?, Vec::new());
    for (node, response) in responses {
        for (position, refusal) in response.refusals.into_iter().enumerate() {
            let v1::Refusal { actor, from, tenant, method, on, reason, time_ms, .. } = &refusal;
            if search.matches([actor, from, tenant, method, on, reason]) {
                let key = format!("{:016x}-{node}-{:x}", !time_ms, !position);
                matches.push((key, v1::NodeRefusal { node: node.0, refusal: Some(refusal) }));
            }
        }
    }
    let (refusals, next_page_token, total) = page(matches, request.page_size, &request.page_token)?;
    Ok(v1::SearchAuditResponse {
        changes: Vec::new(),
        next_page_token,
        total,
        coverage: Some(call.coverage()),
        refusals,
    })
}

pub(super) async fn permissions(
    call: Call,
    _: v1::GetPermissionsRequest,
) -> Result<v1::GetPermissionsResponse, ApiError> {
    let (node, caller) = (&call.api.node, call.auth.caller());
    let state = node.tenants.local_state();
    let methods = Action::ALL.iter().map(|action| v1::MethodPermission {
        method: action.method().to_owned(),
        allowed: node.authorizer.is_allowed(&caller, *action),
        roles: action.roles().map(str::to_owned).collect(),
    });
    Ok(v1::GetPermissionsResponse {
        token: tenancy::caller(node, &caller).token,
        methods: methods.collect(),
        security: tenancy::security(node).step,
        coverage: Some(call.coverage()),
        cluster: node.config.current().cluster.clone(),
        level: state.level().0,
        delete_retention_ms: state.delete_retention_ms(),
    })
}
