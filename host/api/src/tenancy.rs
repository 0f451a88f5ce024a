//! Converts tenants, tokens and audit records between `quorate.v1` messages and the catalog's types.

use super::{ApiError, validate};
use quorate_catalog::{
    AuditRecord, Caller, Grant, NamespaceGrants, Principal, Quotas, Tenant, TenantRole, Token, wording,
};
use quorate_proto::v1;
use quorate_replica::ports::GroupLimits;
use quorate_runtime::{AnonymousClient, NodeHandle, RequestError, TokenSpec};
use quorate_tls::TlsSettings;
use quorate_types::{
    LocalAuditRecord, PerNodeResources, Rates, SecurityStep, TenantName, TenantShare, TokenId,
};
use std::{collections::BTreeMap, ops::RangeInclusive, time::Duration};

/// The valid range of a tenant's weight, which is its relative share of a busy node.
pub(crate) const WEIGHTS: RangeInclusive<u32> = 1..=10_000;

/// Parses a tenant name. An empty string means the cluster, and yields `None`.
pub(super) fn tenant_name(text: &str) -> Result<Option<TenantName>, ApiError> {
    if text.is_empty() { Ok(None) } else { validate::name("tenant", text).map(Some) }
}

/// Converts a role in a tenant, or in the cluster if `tenant` is `None`, to a grant. Fails if the role does
/// not exist in that scope.
pub(super) fn grant(tenant: Option<TenantName>, role: v1::TokenRole) -> Result<Grant, ApiError> {
    Ok(match (tenant, role) {
        (None, v1::TokenRole::Operator) => Grant::Operator,
        (tenant, v1::TokenRole::Backup) => Grant::Backup { tenant },
        (tenant, v1::TokenRole::Gateway) => Grant::Gateway { tenant },
        (None, v1::TokenRole::Admin) => Grant::Admin,
        (Some(tenant), v1::TokenRole::Read) => Grant::Tenant { tenant, role: TenantRole::Read },
        (Some(tenant), v1::TokenRole::Write) => Grant::Tenant { tenant, role: TenantRole::Write },
        (Some(tenant), v1::TokenRole::Publish) => Grant::Tenant { tenant, role: TenantRole::Publish },
        (Some(tenant), v1::TokenRole::Admin) => Grant::Tenant { tenant, role: TenantRole::Admin },
        _ => {
            let detail = "tenant roles are read, write, publish, admin, backup and gateway; cluster roles are \
                operator, admin, backup and gateway";
            return Err(validate::invalid("role", detail));
        }
    })
}

/// Like [`grant`], for a token, which can also be limited to namespaces.
pub(super) fn token_grant(
    tenant: Option<TenantName>,
    role: v1::TokenRole,
    namespaces: &[v1::NamespaceGrant],
) -> Result<Grant, ApiError> {
    match (tenant, role) {
        (Some(tenant), v1::TokenRole::Namespaces) => {
            let grants = namespaces.iter().map(|grant| (grant.namespace.as_str(), grant.writable));
            let namespaces = NamespaceGrants::new(grants)
                .map_err(|error| validate::invalid("namespaces", error.to_string()))?;
            Ok(Grant::Namespaces { tenant, namespaces })
        }
        (None, v1::TokenRole::Namespaces) => {
            Err(validate::invalid("tenant", "only a tenant's token can be limited to namespaces"))
        }
        (tenant, role) if namespaces.is_empty() => grant(tenant, role),
        _ => Err(validate::invalid("namespaces", "only the role `namespaces` can have grants")),
    }
}

/// Validates a request to create a token.
pub(super) fn token_spec(request: v1::CreateTokenRequest) -> Result<TokenSpec, ApiError> {
    let role = request.role();
    let v1::CreateTokenRequest { name, tenant, valid_ms, replaces, namespaces, .. } = request;
    Ok(TokenSpec {
        name,
        grant: token_grant(tenant_name(&tenant)?, role, &namespaces)?,
        valid_for: (valid_ms > 0).then(|| Duration::from_millis(valid_ms)),
        replaces: (replaces > 0).then_some(TokenId(replaces)),
    })
}

/// Parses the policy for clients without a token.
pub(super) fn security_step(step: v1::SecurityStep) -> Result<SecurityStep, ApiError> {
    match step {
        v1::SecurityStep::Open => Ok(SecurityStep::Open),
        v1::SecurityStep::Listed => Ok(SecurityStep::Listed),
        v1::SecurityStep::Required => Ok(SecurityStep::Required),
        v1::SecurityStep::Unspecified => {
            Err(validate::invalid("step", "specify how to handle clients without a token"))
        }
    }
}

/// Converts a tenant with its number of groups, the total size of its plugins, and its cluster-wide usage if
/// that is known.
pub(super) fn tenant(
    tenant: &Tenant,
    (groups, plugin_bytes): (u64, u64),
    share: Option<TenantShare>,
) -> v1::Tenant {
    let Quotas {
        groups_max,
        plugin_bytes_max,
        limits_max,
        stored_bytes_max,
        rates_max,
        weight,
        per_node_max,
    } = tenant.quotas.clone();
    let limits_max = limits_max.into_iter().map(|(name, max)| v1::LimitMax { name, max }).collect();
    let quotas = v1::Quotas {
        groups_max,
        plugin_bytes_max,
        limits_max,
        commands_per_second_max: rates_max.commands,
        fuel_per_second_max: rates_max.fuel,
        stored_bytes_max,
        weight,
        watches_max: per_node_max.watches,
        connections_max: per_node_max.connections,
        plugin_memory_bytes_max: per_node_max.memory_bytes,
    };
    v1::Tenant {
        name: tenant.name.to_string(),
        shares_plugins: tenant.shares_plugins,
        paused: tenant.paused,
        quotas: Some(quotas),
        created_ms: tenant.created_ms,
        groups,
        plugin_bytes,
        commands_per_second: share.map(|share| share.used.commands),
        fuel_per_second: share.map(|share| share.used.fuel),
        stored_bytes: share.map(|share| share.stored.counted),
        leaderless_bytes: share.map_or(0, |share| share.stored.leaderless),
        watches: share.map(|share| share.peak_resources.watches),
        connections: share.map(|share| share.peak_resources.connections),
        plugin_memory_bytes: share.map(|share| share.peak_resources.memory_bytes),
    }
}

pub(super) fn quotas(quotas: v1::Quotas) -> Result<Quotas, ApiError> {
    let rates_max = Rates { commands: quotas.commands_per_second_max, fuel: quotas.fuel_per_second_max };
    if [rates_max.commands, rates_max.fuel].contains(&Some(0)) {
        let detail = "a rate limit cannot be 0: pause the tenant instead";
        return Err(validate::invalid("quotas", detail));
    }
    if quotas.weight.is_some_and(|weight| !WEIGHTS.contains(&weight)) {
        let (minimum, maximum) = (WEIGHTS.start(), WEIGHTS.end());
        return Err(validate::invalid("quotas", format!("must be from {minimum} to {maximum}")));
    }
    let mut limits_max = BTreeMap::new();
    for v1::LimitMax { name, max } in quotas.limits_max {
        let bounds = GroupLimits::BOUNDS.iter().find(|(known, _)| *known == name);
        // The catalog would also reject an unknown limit, but only after its name has reached the Raft log.
        let unknown = || RequestError::CatalogRefused { detail: format!("unknown limit {name}") };
        let (_, bounds) = bounds.ok_or_else(unknown)?;
        if limits_max.insert(name.clone(), max).is_some_and(|earlier| earlier != max) {
            return Err(validate::invalid("quotas", format!("{name} is given twice, with different values")));
        }
        if max < *bounds.start() {
            let detail = format!("{max} is too low for {name}: the minimum is {}", bounds.start());
            return Err(validate::invalid("quotas", detail));
        }
    }
    Ok(Quotas {
        groups_max: quotas.groups_max,
        plugin_bytes_max: quotas.plugin_bytes_max,
        limits_max,
        stored_bytes_max: quotas.stored_bytes_max,
        rates_max,
        weight: quotas.weight,
        per_node_max: PerNodeResources {
            watches: quotas.watches_max,
            connections: quotas.connections_max,
            memory_bytes: quotas.plugin_memory_bytes_max,
        },
    })
}

/// Converts a grant to its tenant, which is empty for the cluster, and its role.
pub(super) fn tenant_and_role(grant: &Grant) -> (String, i32) {
    let role = match grant {
        Grant::Tenant { role: TenantRole::Read, .. } => v1::TokenRole::Read,
        Grant::Tenant { role: TenantRole::Write, .. } => v1::TokenRole::Write,
        Grant::Tenant { role: TenantRole::Publish, .. } => v1::TokenRole::Publish,
        Grant::Tenant { role: TenantRole::Admin, .. } | Grant::Admin => v1::TokenRole::Admin,
        Grant::Operator => v1::TokenRole::Operator,
        Grant::Backup { .. } => v1::TokenRole::Backup,
        Grant::Gateway { .. } => v1::TokenRole::Gateway,
        Grant::Namespaces { .. } => v1::TokenRole::Namespaces,
    };
    (grant.tenant().map_or_default(ToString::to_string), role.into())
}

/// Describes the caller. An operator who signed in appears as a token with the ID 0.
pub(super) fn caller(node: &NodeHandle, caller: &Caller) -> v1::GetCallerResponse {
    let Principal::Operator(operator) = &caller.principal else {
        let token = node.authorizer.token_of(caller).as_ref().map(token);
        return v1::GetCallerResponse { token, issuer: String::new() };
    };
    let (tenant, role) = tenant_and_role(&operator.grant);
    let expires_ms = operator.expires_ms.saturating_sub(quorate_jwt::LEEWAY_MS);
    let token = v1::Token { name: operator.actor(), tenant, role, expires_ms, ..v1::Token::default() };
    v1::GetCallerResponse { token: Some(token), issuer: operator.issuer().to_owned() }
}

/// Converts a token's public fields. Its text and the hash of its secret are never included.
pub(super) fn token(token: &Token) -> v1::Token {
    let (tenant, role) = tenant_and_role(&token.grant);
    let grants = token.grant.namespaces().into_iter().flat_map(NamespaceGrants::iter);
    v1::Token {
        id: token.id.0,
        name: token.name.clone(),
        tenant,
        role,
        expires_ms: token.expires_ms.unwrap_or_default(),
        created_ms: token.created_ms,
        created_by: wording::actor(&token.created_by).to_owned(),
        namespaces: grants
            .map(|(namespace, writable)| v1::NamespaceGrant { namespace: namespace.to_owned(), writable })
            .collect(),
    }
}

/// Returns this node's policy for clients without a token, and the clients without a token that it has seen.
pub(super) fn security(node: &NodeHandle) -> v1::GetSecurityResponse {
    let authorizer = &node.authorizer;
    let (since_ms, clients) = authorizer.anonymous_clients();
    let step = match authorizer.security().step {
        SecurityStep::Open => v1::SecurityStep::Open,
        SecurityStep::Listed => v1::SecurityStep::Listed,
        SecurityStep::Required => v1::SecurityStep::Required,
    };
    let client = |client: AnonymousClient| v1::UnnamedClient {
        address: client.address.to_string(),
        method: client.action.method().to_owned(),
        last_ms: client.last_seen_ms,
        calls: client.calls,
    };
    v1::GetSecurityResponse {
        step: step.into(),
        is_kept: authorizer.is_security_persisted(),
        listed_since_ms: since_ms.unwrap_or_default(),
        clients: clients.into_iter().map(client).collect(),
        time_ms: authorizer.time_ms(),
        nodes_prove: node.config.current().tls.as_ref().is_some_and(TlsSettings::requires_peer_certificates),
    }
}

/// Converts an audit record, and rewords its stored text for display.
pub(super) fn audit_record(record: &AuditRecord) -> v1::AuditRecord {
    let requester = record.requester.as_ref();
    let token = requester.and_then(|requester| requester.token);
    v1::AuditRecord {
        time_ms: record.position.time_ms,
        index: record.position.index,
        actor: if token.is_some() { record.actor.clone() } else { wording::actor(&record.actor).to_owned() },
        token: token.map_or(0, |token| token.0),
        from: requester.map_or_default(|requester| requester.address.clone()),
        tenant: record.tenant.clone(),
        change: wording::description(&record.description),
        ordinal: record.position.ordinal,
    }
}

pub(super) fn refusal(refusal: LocalAuditRecord) -> v1::Refusal {
    let LocalAuditRecord { actor, token, client_ip, tenant, method, target, reason, time_ms, count } =
        refusal;
    let token = token.map_or(0, |token| token.0);
    v1::Refusal { time_ms, count, actor, token, from: client_ip, tenant, method, on: target, reason }
}
