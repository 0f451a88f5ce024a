//! Protobuf conversions for tenants, tokens and access changes.

use super::{malformed, parse};
use crate::{
    AccessChange, AccessState, CatalogError, Grant, Issuer, MessageGrant, NamespaceGrants, NewIssuer,
    NewToken, Operator, Quotas, Requester, Tenant, TenantRole, Token,
};
use quorate_proto::catalog::v1;
use quorate_types::{
    GroupId, NodeId, PerNodeResources, Rates, SecretDigest, SecurityState, SecurityStep, TokenId,
};

fn nonzero(number: u64) -> Option<u64> {
    Some(number).filter(|number| *number > 0)
}

fn secret_bytes(digest: SecretDigest) -> bytes::Bytes {
    bytes::Bytes::copy_from_slice(digest.as_bytes())
}

fn step(step: v1::SecurityStep) -> SecurityStep {
    match step {
        v1::SecurityStep::Unspecified | v1::SecurityStep::Open => SecurityStep::Open,
        v1::SecurityStep::Listed => SecurityStep::Listed,
        v1::SecurityStep::Required => SecurityStep::Required,
    }
}

fn wire_step(step: SecurityStep) -> i32 {
    match step {
        SecurityStep::Open => v1::SecurityStep::Open.into(),
        SecurityStep::Listed => v1::SecurityStep::Listed.into(),
        SecurityStep::Required => v1::SecurityStep::Required.into(),
    }
}

impl From<&Requester> for v1::Requester {
    fn from(requester: &Requester) -> Self {
        Self {
            token: requester.token.map_or(0, |token| token.0),
            from: requester.address.clone(),
            operator: requester.operator.as_deref().map(Into::into),
        }
    }
}

impl TryFrom<v1::Requester> for Requester {
    type Error = CatalogError;

    fn try_from(requester: v1::Requester) -> Result<Self, CatalogError> {
        let operator = requester.operator.map(Operator::try_from).transpose()?.map(Into::into);
        Ok(Self { token: nonzero(requester.token).map(TokenId), operator, address: requester.from })
    }
}

impl From<&Grant> for v1::Grant {
    fn from(grant: &Grant) -> Self {
        let role = match grant {
            Grant::Tenant { role: TenantRole::Read, .. } => v1::Role::Read,
            Grant::Tenant { role: TenantRole::Write, .. } => v1::Role::Write,
            Grant::Tenant { role: TenantRole::Publish, .. } => v1::Role::Publish,
            Grant::Tenant { role: TenantRole::Admin, .. } | Grant::Admin => v1::Role::Admin,
            Grant::Operator => v1::Role::Operator,
            Grant::Backup { .. } => v1::Role::Backup,
            Grant::Gateway { .. } => v1::Role::Gateway,
            Grant::Namespaces { .. } => v1::Role::Namespaces,
        };
        let namespaces = grant
            .namespaces()
            .into_iter()
            .flat_map(NamespaceGrants::iter)
            .map(|(namespace, writable)| v1::NamespaceGrant { namespace: namespace.to_owned(), writable })
            .collect();
        Self { tenant: grant.tenant().map_or_default(ToString::to_string), role: role.into(), namespaces }
    }
}

impl TryFrom<Option<v1::Grant>> for Grant {
    type Error = CatalogError;

    fn try_from(grant: Option<v1::Grant>) -> Result<Self, CatalogError> {
        let grant = grant.unwrap_or_default();
        let role = match (grant.tenant.is_empty(), grant.role()) {
            (true, v1::Role::Operator) => return Ok(Self::Operator),
            (true, v1::Role::Admin) => return Ok(Self::Admin),
            (true, v1::Role::Backup) => return Ok(Self::Backup { tenant: None }),
            (false, v1::Role::Backup) => return Ok(Self::Backup { tenant: Some(parse(&grant.tenant)?) }),
            (true, v1::Role::Gateway) => return Ok(Self::Gateway { tenant: None }),
            (false, v1::Role::Gateway) => return Ok(Self::Gateway { tenant: Some(parse(&grant.tenant)?) }),
            (false, v1::Role::Namespaces) => {
                let grants = grant.namespaces.iter().map(|grant| (grant.namespace.as_str(), grant.writable));
                let namespaces = NamespaceGrants::new(grants).map_err(malformed)?;
                return Ok(Self::Namespaces { tenant: parse(&grant.tenant)?, namespaces });
            }
            (false, v1::Role::Read) => TenantRole::Read,
            (false, v1::Role::Write) => TenantRole::Write,
            (false, v1::Role::Publish) => TenantRole::Publish,
            (false, v1::Role::Admin) => TenantRole::Admin,
            _ => return Err(malformed("it does not say what the token may do")),
        };
        Ok(Self::Tenant { tenant: parse(&grant.tenant)?, role })
    }
}

impl From<&Quotas> for v1::Quotas {
    fn from(quotas: &Quotas) -> Self {
        let limit = |(name, max): (&String, &u64)| v1::LimitMax { name: name.clone(), max: *max };
        Self {
            groups_max: quotas.groups_max,
            plugin_bytes_max: quotas.plugin_bytes_max,
            limits_max: quotas.limits_max.iter().map(limit).collect(),
            stored_bytes_max: quotas.stored_bytes_max,
            weight: quotas.weight,
            commands_per_second_max: quotas.rates_max.commands,
            fuel_per_second_max: quotas.rates_max.fuel,
            watches_max: quotas.per_node_max.watches,
            connections_max: quotas.per_node_max.connections,
            plugin_memory_bytes_max: quotas.per_node_max.memory_bytes,
        }
    }
}

impl From<v1::Quotas> for Quotas {
    fn from(quotas: v1::Quotas) -> Self {
        Self {
            groups_max: quotas.groups_max,
            plugin_bytes_max: quotas.plugin_bytes_max,
            limits_max: quotas.limits_max.into_iter().map(|limit| (limit.name, limit.max)).collect(),
            stored_bytes_max: quotas.stored_bytes_max,
            weight: quotas.weight,
            rates_max: Rates { commands: quotas.commands_per_second_max, fuel: quotas.fuel_per_second_max },
            per_node_max: PerNodeResources {
                watches: quotas.watches_max,
                connections: quotas.connections_max,
                memory_bytes: quotas.plugin_memory_bytes_max,
            },
        }
    }
}

impl From<&Tenant> for v1::Tenant {
    fn from(tenant: &Tenant) -> Self {
        Self {
            name: tenant.name.to_string(),
            shares_plugins: tenant.shares_plugins,
            paused: tenant.paused,
            quotas: Some((&tenant.quotas).into()),
            created_ms: tenant.created_ms,
        }
    }
}

impl TryFrom<v1::Tenant> for Tenant {
    type Error = CatalogError;

    fn try_from(tenant: v1::Tenant) -> Result<Self, CatalogError> {
        Ok(Self {
            name: parse(&tenant.name)?,
            shares_plugins: tenant.shares_plugins,
            paused: tenant.paused,
            quotas: tenant.quotas.unwrap_or_default().into(),
            created_ms: tenant.created_ms,
        })
    }
}

impl From<&Token> for v1::Token {
    fn from(token: &Token) -> Self {
        Self {
            id: token.id.0,
            name: token.name.clone(),
            grant: Some((&token.grant).into()),
            secret_digest: secret_bytes(token.secret),
            expires_ms: token.expires_ms.unwrap_or_default(),
            created_ms: token.created_ms,
            created_by: token.created_by.clone(),
            index: token.index,
        }
    }
}

impl TryFrom<v1::Token> for Token {
    type Error = CatalogError;

    fn try_from(token: v1::Token) -> Result<Self, CatalogError> {
        Ok(Self {
            id: TokenId(token.id),
            name: token.name,
            grant: token.grant.try_into()?,
            secret: SecretDigest::try_from(&token.secret_digest[..]).map_err(malformed)?,
            expires_ms: nonzero(token.expires_ms),
            created_ms: token.created_ms,
            created_by: token.created_by,
            index: token.index,
        })
    }
}

pub(super) fn wire_security(security: SecurityState) -> v1::Security {
    v1::Security { changes: security.version, step: wire_step(security.step) }
}

pub(super) fn security(security: &v1::Security) -> SecurityState {
    SecurityState { version: security.changes, step: step(security.step()) }
}

impl From<&MessageGrant> for v1::MessageGrant {
    fn from(grant: &MessageGrant) -> Self {
        Self { sender: grant.sender.to_string(), receiver: grant.receiver.to_string() }
    }
}

impl TryFrom<v1::MessageGrant> for MessageGrant {
    type Error = CatalogError;

    fn try_from(grant: v1::MessageGrant) -> Result<Self, CatalogError> {
        Ok(Self { sender: parse(&grant.sender)?, receiver: parse(&grant.receiver)? })
    }
}

impl From<&AccessState> for v1::Access {
    fn from(access: &AccessState) -> Self {
        Self {
            last_token: access.last_token_id,
            tenants: access.tenants().map(Into::into).collect(),
            tokens: access.tokens().map(Into::into).collect(),
            security: Some(wire_security(access.security())),
            paused_groups: access.paused_groups.iter().map(|group| group.0).collect(),
            security_kept_by: access.security_persisted_by.iter().map(|node| node.0).collect(),
            message_grants: access.message_grants().map(Into::into).collect(),
            issuers: access.issuers().map(Into::into).collect(),
            last_issuer: access.last_issuer_id,
        }
    }
}

impl TryFrom<v1::Access> for AccessState {
    type Error = CatalogError;

    fn try_from(access: v1::Access) -> Result<Self, CatalogError> {
        let mut decoded = Self {
            last_token_id: access.last_token,
            last_issuer_id: access.last_issuer,
            security: security(&access.security.unwrap_or_default()),
            paused_groups: access.paused_groups.into_iter().map(GroupId).collect(),
            security_persisted_by: access.security_kept_by.into_iter().map(NodeId).collect(),
            ..Self::default()
        };
        for tenant in access.tenants {
            let tenant = Tenant::try_from(tenant)?;
            decoded.tenants.insert(tenant.name.clone(), tenant);
        }
        for token in access.tokens {
            let token = Token::try_from(token)?;
            decoded.tokens.insert(token.id, token);
        }
        for grant in access.message_grants {
            decoded.message_grants.insert(grant.try_into()?);
        }
        for issuer in access.issuers {
            decoded.insert_issuer(Issuer::try_from(issuer)?.into());
        }
        Ok(decoded)
    }
}

impl From<&AccessChange> for v1::ChangeAccess {
    fn from(change: &AccessChange) -> Self {
        use v1::change_access::Change;
        let change = match change {
            AccessChange::CreateTenant { name } => Change::CreateTenant(name.to_string()),
            AccessChange::ChangeTenant { name, shares_plugins, paused, quotas } => {
                Change::ChangeTenant(v1::ChangeTenant {
                    name: name.to_string(),
                    shares_plugins: *shares_plugins,
                    paused: *paused,
                    quotas: quotas.as_ref().map(Into::into),
                })
            }
            AccessChange::DeleteTenant { name } => Change::DeleteTenant(name.to_string()),
            AccessChange::PauseGroup { name, paused } => {
                Change::PauseGroup(v1::PauseGroup { name: name.to_string(), paused: *paused })
            }
            AccessChange::CreateToken(new) => Change::CreateToken(v1::CreateToken {
                name: new.name.clone(),
                grant: Some((&new.grant).into()),
                secret_digest: secret_bytes(new.secret),
                expires_ms: new.expires_ms.unwrap_or_default(),
                replaces: new.replaces.map_or(0, |token| token.0),
            }),
            AccessChange::ChangeToken { token, grant } => {
                Change::ChangeToken(v1::ChangeToken { token: token.0, grant: Some(grant.into()) })
            }
            AccessChange::ImportTokens(tokens) => {
                Change::ImportTokens(v1::ImportTokens { tokens: tokens.iter().map(Into::into).collect() })
            }
            AccessChange::RevokeToken { token } => Change::RevokeToken(token.0),
            AccessChange::SetSecurity { step } => Change::SetSecurity(wire_step(*step)),
            AccessChange::RecordSecurityPersisted { node } => Change::NoteSecurityKept(node.0),
            AccessChange::AllowMessages(grant) => Change::AllowMessages(grant.into()),
            AccessChange::DisallowMessages(grant) => Change::DisallowMessages(grant.into()),
            AccessChange::CreateIssuer(new) => Change::CreateIssuer(v1::CreateIssuer {
                name: new.name.to_string(),
                settings: Some((&new.settings).into()),
                keys: new.keys.clone(),
                replace: new.replace,
            }),
            AccessChange::SetIssuerKeys { name, keys, url } => Change::SetIssuerKeys(v1::SetIssuerKeys {
                name: name.to_string(),
                keys: keys.clone(),
                url: url.clone(),
            }),
            AccessChange::DeleteIssuer { name } => Change::DeleteIssuer(name.to_string()),
        };
        Self { change: Some(change) }
    }
}

impl TryFrom<v1::ChangeAccess> for AccessChange {
    type Error = CatalogError;

    fn try_from(change: v1::ChangeAccess) -> Result<Self, CatalogError> {
        use v1::change_access::Change;
        Ok(match change.change.ok_or_else(|| malformed("it does not say what is to change"))? {
            Change::CreateTenant(name) => Self::CreateTenant { name: parse(&name)? },
            Change::ChangeTenant(change) => Self::ChangeTenant {
                name: parse(&change.name)?,
                shares_plugins: change.shares_plugins,
                paused: change.paused,
                quotas: change.quotas.map(Into::into),
            },
            Change::DeleteTenant(name) => Self::DeleteTenant { name: parse(&name)? },
            Change::PauseGroup(pause) => Self::PauseGroup { name: parse(&pause.name)?, paused: pause.paused },
            Change::CreateToken(new) => Self::CreateToken(NewToken {
                name: new.name,
                grant: new.grant.try_into()?,
                secret: SecretDigest::try_from(&new.secret_digest[..]).map_err(malformed)?,
                expires_ms: nonzero(new.expires_ms),
                replaces: nonzero(new.replaces).map(TokenId),
            }),
            Change::ChangeToken(change) => {
                Self::ChangeToken { token: TokenId(change.token), grant: change.grant.try_into()? }
            }
            Change::ImportTokens(import) => Self::ImportTokens(
                import.tokens.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
            ),
            Change::RevokeToken(token) => Self::RevokeToken { token: TokenId(token) },
            Change::SetSecurity(requested) => {
                let requested = v1::SecurityStep::try_from(requested).unwrap_or_default();
                Self::SetSecurity { step: step(requested) }
            }
            Change::NoteSecurityKept(node) => Self::RecordSecurityPersisted { node: NodeId(node) },
            Change::AllowMessages(grant) => Self::AllowMessages(grant.try_into()?),
            Change::DisallowMessages(grant) => Self::DisallowMessages(grant.try_into()?),
            Change::CreateIssuer(new) => Self::CreateIssuer(Box::new(NewIssuer {
                name: parse(&new.name)?,
                settings: new.settings.unwrap_or_default().try_into()?,
                keys: new.keys,
                replace: new.replace,
            })),
            Change::SetIssuerKeys(v1::SetIssuerKeys { name, keys, url }) => {
                Self::SetIssuerKeys { name: parse(&name)?, keys, url }
            }
            Change::DeleteIssuer(name) => Self::DeleteIssuer { name: parse(&name)? },
        })
    }
}
