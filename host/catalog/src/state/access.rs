//! Applies changes to tenants, tokens and the policy for clients without a token, and checks tenant quotas.

use super::{
    CatalogState,
    apply::{ChangeResult, check_capacity, check_text, next_id},
};
use crate::{
    AccessChange, AccessState, CatalogError, CatalogReply, Grant, Group, NewToken, PublishedPlugin, Quotas,
    Tenant, Token,
    access::tenant_created_text,
    limits::{TENANT_TOKENS_MAX, TENANTS_MAX, TOKEN_NAME_BYTES_MAX, TOKENS_MAX},
};
use quorate_replica::ports::GroupLimits;
use quorate_types::{
    GroupId, GroupName, NodeId, PluginReference, Position, SecurityStep, TenantName, TokenId, mask_tokens,
};
use std::sync::Arc;

/// The tenant name that is reserved for the cluster's built-in groups.
const RESERVED_TENANT: &str = "quorate";

const TOKEN_NAME_FIELD: &str = "the name of a token";

impl NewToken {
    /// Validates a token name before the change is proposed. A secret in the name would otherwise stay in the
    /// Raft log, even if the catalog rejected the command.
    pub fn check_name(name: &str) -> Result<(), CatalogError> {
        if mask_tokens(name) != name {
            return Err(CatalogError::Malformed {
                cause: format!("{TOKEN_NAME_FIELD} must not contain a token"),
            });
        }
        check_text(TOKEN_NAME_FIELD, name, TOKEN_NAME_BYTES_MAX)
    }
}

impl CatalogState {
    /// Returns the access control state: tenants, tokens and the policy for clients without a token.
    #[must_use]
    pub fn access(&self) -> &AccessState {
        &self.access
    }

    /// Returns a tenant's number of groups, and the total size of its plugins in bytes.
    #[must_use]
    pub fn tenant_usage(&self, tenant: &str) -> (u64, u64) {
        let plugins = self.plugins().filter(|plugin| plugin.reference.name.tenant() == tenant);
        (to_u64(self.groups.live_count(tenant)), plugins.map(|plugin| plugin.bytes).sum())
    }

    /// Returns a tenant's quota of stored bytes, if it has one.
    #[must_use]
    pub fn storage_quota(&self, tenant: &str) -> Option<u64> {
        self.access().tenant(tenant)?.quotas.stored_bytes_max
    }

    /// The groups that count towards a tenant's quota.
    pub(super) fn live_groups_of<'a>(&'a self, tenant: &'a str) -> impl Iterator<Item = &'a Group> {
        self.groups_of(tenant).filter(|group| !group.phase.is_deleted())
    }

    /// Returns the groups and ranges of a tenant.
    pub fn groups_of<'a>(&'a self, tenant: &'a str) -> impl Iterator<Item = &'a Group> {
        // The map is sorted by name, and this is the tenant's lowest possible name.
        let first = format!("{tenant}/0").parse::<GroupName>().ok();
        let names = first.into_iter().flat_map(move |first| self.names.range(first..));
        names.take_while(move |(name, _)| name.tenant() == tenant).filter_map(|(_, id)| self.group(*id))
    }

    pub(super) fn change_access(
        &mut self,
        change: &AccessChange,
        actor: &str,
        position: Position,
    ) -> ChangeResult {
        match change {
            AccessChange::CreateTenant { name } => self.create_tenant(name, position.time_ms),
            AccessChange::ChangeTenant { name, shares_plugins, paused, quotas } => {
                self.change_tenant(name, *shares_plugins, *paused, quotas.as_ref())
            }
            AccessChange::DeleteTenant { name } => self.delete_tenant(name, position.time_ms),
            AccessChange::ImportTokens(tokens) => self.import_tokens(tokens, position),
            AccessChange::PauseGroup { name, paused } => self.pause_group(name, *paused),
            AccessChange::CreateToken(new) => self.create_token(new, actor, position),
            AccessChange::ChangeToken { token, grant } => self.change_token(*token, grant),
            AccessChange::RevokeToken { token } => self.revoke_token(*token),
            AccessChange::SetSecurity { step } => self.set_security(*step),
            AccessChange::RecordSecurityPersisted { node } => self.record_security_persisted(*node),
            AccessChange::AllowMessages(grant) => self.allow_messages(grant),
            AccessChange::DisallowMessages(grant) => self.disallow_messages(grant),
            AccessChange::CreateIssuer(new) => self.create_issuer(new, position.time_ms),
            AccessChange::SetIssuerKeys { name, keys, url } => {
                self.set_issuer_keys(name, keys, url.as_deref(), position.time_ms)
            }
            AccessChange::DeleteIssuer { name } => self.delete_issuer(name),
        }
    }

    fn create_tenant(&mut self, name: &TenantName, time_ms: u64) -> ChangeResult {
        if let Some(tenant) = self.access.tenant(name.as_str()) {
            return Ok((CatalogReply::Tenant(tenant.clone()), None));
        }
        if name.as_str() == RESERVED_TENANT {
            let cause = format!("{RESERVED_TENANT} is the part of names that the cluster's own groups have");
            return Err(CatalogError::Malformed { cause });
        }
        check_capacity("tenants", self.access.tenants.len(), TENANTS_MAX)?;
        let tenant = Tenant {
            name: name.clone(),
            shares_plugins: false,
            paused: false,
            quotas: Quotas::default(),
            created_ms: time_ms,
        };
        Arc::make_mut(&mut self.access).tenants.insert(name.clone(), tenant.clone());
        Ok((CatalogReply::Tenant(tenant), Some(tenant_created_text(name))))
    }

    fn change_tenant(
        &mut self,
        name: &TenantName,
        shares_plugins: Option<bool>,
        paused: Option<bool>,
        quotas: Option<&Quotas>,
    ) -> ChangeResult {
        let before = self.require_tenant(name)?;
        let names = quotas.into_iter().flat_map(|quotas| quotas.limits_max.keys());
        for name in names {
            let known = GroupLimits::default().get(name);
            known.ok_or_else(|| CatalogError::Malformed { cause: format!("there is no limit {name}") })?;
        }
        let tenant = Tenant {
            shares_plugins: shares_plugins.unwrap_or(before.shares_plugins),
            paused: paused.unwrap_or(before.paused),
            quotas: quotas.unwrap_or(&before.quotas).clone(),
            ..before.clone()
        };
        let effects = [
            (tenant.shares_plugins != before.shares_plugins).then_some(if tenant.shares_plugins {
                "shares its plugins"
            } else {
                "shares its plugins no more"
            }),
            (tenant.paused != before.paused).then_some(if tenant.paused { "paused" } else { "resumed" }),
            (tenant.quotas != before.quotas).then_some("has other quotas"),
        ];
        let effects: Vec<&str> = effects.into_iter().flatten().collect();
        let audit_text = (!effects.is_empty()).then(|| format!("tenant {name} {}", effects.join(", ")));
        if audit_text.is_some() {
            Arc::make_mut(&mut self.access).tenants.insert(name.clone(), tenant.clone());
        }
        Ok((CatalogReply::Tenant(tenant), audit_text))
    }

    /// Deletes a tenant with its plugins, tokens and issuers, the grants and rules that name it, and the retained
    /// data of its deleted groups, so that a later tenant with the same name does not inherit them.
    fn delete_tenant(&mut self, name: &TenantName, time_ms: u64) -> ChangeResult {
        self.require_tenant(name)?;
        let is_own = |plugin: &PluginReference| plugin.name.tenant() == name.as_str();
        let own_plugins: Vec<PluginReference> =
            self.plugins().map(|plugin| plugin.reference.clone()).filter(is_own).collect();
        let needs_own_plugin = |group: &&Group| {
            group.name.tenant() != name.as_str()
                && own_plugins.iter().any(|plugin| group.needs_plugin(plugin))
        };
        // Report other tenants' groups first: while one exists, deleting the tenant's own groups would not
        // help.
        let foreign = self.groups().find(needs_own_plugin);
        if let Some(group) = foreign.or_else(|| self.live_groups_of(name.as_str()).next()) {
            return Err(CatalogError::TenantInUse { tenant: name.clone(), group: group.name.clone() });
        }
        let purged = self.trim_deleted(name.as_str(), 0, time_ms);
        let plugins = Arc::make_mut(&mut self.plugins);
        own_plugins.iter().for_each(|plugin| drop(plugins.remove(plugin)));
        let access = Arc::make_mut(&mut self.access);
        access.tenants.remove(name);
        access.remove_issuers_and_rules_of(name);
        access.tokens.retain(|_, token| token.grant.tenant() != Some(name));
        access
            .message_grants
            .retain(|grant| grant.sender.tenant() != name && grant.receiver.tenant() != name);
        Ok((CatalogReply::TenantDeleted(name.clone()), Some(format!("tenant {name} deleted{purged}"))))
    }

    fn pause_group(&mut self, name: &GroupName, paused: bool) -> ChangeResult {
        let id = self.require_top_level(name)?.id;
        let ids = self.sharded_named(name).map_or_else(|| vec![id], |sharded| sharded.groups().collect());
        let reply = CatalogReply::GroupPaused(name.clone());
        if ids.iter().all(|id| self.access.paused_groups.contains(id) == paused) {
            return Ok((reply, None));
        }
        let groups = &mut Arc::make_mut(&mut self.access).paused_groups;
        let verb = if paused {
            groups.extend(ids);
            "paused"
        } else {
            ids.iter().for_each(|id| _ = groups.remove(id));
            "resumed"
        };
        Ok((reply, Some(format!("group {name} {verb}"))))
    }

    /// Removes a purged group from the set of paused groups.
    pub(super) fn clear_pause(&mut self, group: GroupId) {
        if self.access.paused_groups.contains(&group) {
            Arc::make_mut(&mut self.access).paused_groups.remove(&group);
        }
    }

    fn create_token(&mut self, new: &NewToken, actor: &str, position: Position) -> ChangeResult {
        check_text(TOKEN_NAME_FIELD, &new.name, TOKEN_NAME_BYTES_MAX)?;
        if let Some(tenant) = new.grant.tenant() {
            self.require_tenant(tenant)?;
        }
        let replaced =
            new.replaces.map(|replaced| self.require_token(replaced).map(|token| token.id)).transpose()?;
        check_capacity("tokens", self.access.tokens.len(), TOKENS_MAX)?;
        let id = TokenId(next_id(self.access.last_token_id, "tokens")?);
        let token = Token {
            id,
            name: new.name.clone(),
            grant: new.grant.clone(),
            secret: new.secret,
            expires_ms: new.expires_ms,
            created_ms: position.time_ms,
            created_by: actor.to_owned(),
            index: position.index,
        };
        let access = Arc::make_mut(&mut self.access);
        access.last_token_id = id.0;
        access.tokens.insert(id, token.clone());
        let mut audit_text = format!("token {id} ({}) made: {}", token.name, token.grant);
        if let Some(replaced) = replaced {
            access.tokens.remove(&replaced);
            audit_text += &format!("; token {replaced} revoked");
        }
        Ok((CatalogReply::Token(token), Some(audit_text)))
    }

    fn change_token(&mut self, id: TokenId, grant: &Grant) -> ChangeResult {
        let before = self.require_token(id)?;
        if grant.tenant() != before.grant.tenant() {
            let cause = format!("token {id} is {}, and stays where it is", before.grant);
            return Err(CatalogError::Malformed { cause });
        }
        let token = Token { grant: grant.clone(), ..before.clone() };
        let audit_text = (before.grant != *grant)
            .then(|| format!("token {id} ({}) changed to {grant}, and was {}", token.name, before.grant));
        if audit_text.is_some() {
            Arc::make_mut(&mut self.access).tokens.insert(id, token.clone());
        }
        Ok((CatalogReply::Token(token), audit_text))
    }

    fn revoke_token(&mut self, id: TokenId) -> ChangeResult {
        let audit_text = format!("token {id} ({}) revoked", self.require_token(id)?.name);
        Arc::make_mut(&mut self.access).tokens.remove(&id);
        Ok((CatalogReply::TokenRevoked(id), Some(audit_text)))
    }

    fn set_security(&mut self, step: SecurityStep) -> ChangeResult {
        let before = self.access.security;
        if before.step == step {
            return Ok((CatalogReply::Security(before), None));
        }
        let security = &mut Arc::make_mut(&mut self.access).security;
        (security.version, security.step) = (before.version.saturating_add(1), step);
        let audit_text = format!("clients without a token: {step}, and before {}", before.step);
        Ok((CatalogReply::Security(*security), Some(audit_text)))
    }

    /// Records that a node has persisted the security setting (the policy for clients without a token). This
    /// is internal bookkeeping, so it writes no audit record.
    fn record_security_persisted(&mut self, node: NodeId) -> ChangeResult {
        self.require_node(node)?;
        if !self.access.is_security_persisted_by(node) {
            Arc::make_mut(&mut self.access).security_persisted_by.insert(node);
        }
        Ok((CatalogReply::Security(self.access.security), None))
    }

    /// Drops a removed node from the nodes that have persisted the security setting.
    pub(super) fn clear_security_persisted(&mut self, node: NodeId) {
        if self.access.is_security_persisted_by(node) {
            Arc::make_mut(&mut self.access).security_persisted_by.remove(&node);
        }
    }

    pub(super) fn require_tenant(&self, name: &TenantName) -> Result<&Tenant, CatalogError> {
        let unknown = || CatalogError::TenantUnknown { tenant: name.clone() };
        self.access.tenant(name.as_str()).ok_or_else(unknown)
    }

    fn require_token(&self, id: TokenId) -> Result<&Token, CatalogError> {
        self.access.token(id).ok_or(CatalogError::TokenUnknown { token: id })
    }

    /// Checks that a tenant may have one more token. This runs only before the change is proposed: older
    /// nodes lack the check, so running it during apply would make replicas diverge.
    pub fn check_token_limit(&self, tenant: &TenantName) -> Result<(), CatalogError> {
        let tokens = self.access.tokens().filter(|token| token.grant.tenant() == Some(tenant));
        check_capacity(&format!("tokens for tenant {tenant}"), tokens.count(), TENANT_TOKENS_MAX)
    }

    /// Checks that the tenant's quotas allow one more group with these limits, which replaces `replaced`
    /// existing groups.
    pub(super) fn check_group_quotas(
        &self,
        name: &GroupName,
        limits: &GroupLimits,
        replaced: usize,
    ) -> Result<(), CatalogError> {
        let Some(tenant) = self.access.tenant(name.tenant()) else { return Ok(()) };
        self.check_group_count(name.tenant(), 1, replaced)?;
        for (name, max) in &tenant.quotas.limits_max {
            check_quota(tenant, name, limits.value_for_cap(name), *max)?;
        }
        Ok(())
    }

    /// Checks that the tenant's quota allows `added` more groups or ranges, which replace `replaced` existing
    /// ones.
    pub(super) fn check_group_count(
        &self,
        name: &str,
        added: usize,
        replaced: usize,
    ) -> Result<(), CatalogError> {
        let Some(tenant) = self.access.tenant(name) else { return Ok(()) };
        let groups = to_u64(self.groups.live_count(name) - replaced + added);
        tenant.quotas.groups_max.map_or(Ok(()), |max| check_quota(tenant, "groups", groups, max))
    }

    /// Checks new values of limits against the quotas of the group's tenant.
    pub(super) fn check_limit_quotas<'a>(
        &self,
        group: &GroupName,
        limits: impl Iterator<Item = (&'a str, u64)>,
    ) -> Result<(), CatalogError> {
        let Some(tenant) = self.access.tenant(group.tenant()) else { return Ok(()) };
        for (name, value) in limits {
            if let Some(max) = tenant.quotas.limits_max.get(name) {
                check_quota(tenant, name, value, *max)?;
            }
        }
        Ok(())
    }

    /// Checks that the tenant's quota allows one more plugin of this size.
    pub(super) fn check_plugin_quota(
        &self,
        reference: &PluginReference,
        bytes: u64,
    ) -> Result<(), CatalogError> {
        let Some(tenant) = self.access.tenant(reference.name.tenant()) else { return Ok(()) };
        let Some(max) = tenant.quotas.plugin_bytes_max else { return Ok(()) };
        let plugins = self.plugins().filter(|plugin| plugin.reference.name.tenant() == tenant.name.as_str());
        let used_bytes: u64 = plugins.map(|plugin: &PublishedPlugin| plugin.bytes).sum();
        check_quota(tenant, "plugin_bytes", used_bytes.saturating_add(bytes), max)
    }
}

fn check_quota(tenant: &Tenant, quota: &str, value: u64, max: u64) -> Result<(), CatalogError> {
    if value <= max {
        return Ok(());
    }
    Err(CatalogError::QuotaExceeded { tenant: tenant.name.clone(), quota: quota.to_owned(), value, max })
}

fn to_u64(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}
