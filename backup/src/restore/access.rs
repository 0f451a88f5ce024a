//! Restores tenants, quotas and tokens. Every step can be repeated.

use super::{RestoreReport, Restorer, parse, refused, trust::TrustPlan};
use crate::{BackupError, archive::tenant_prefix, nodes};
use quorate_client::{ChangeTenantRequest, Quotas, SecurityStep, Tenant, Token};
use quorate_proto::v1::{ExportCatalogResponse, ExportedToken};
use quorate_types::TenantName;

/// The changes to the target cluster's tenants and tokens.
#[derive(Default)]
pub(super) struct AccessPlan {
    missing_tenants: Vec<String>,
    /// Changes to pauses and plugin sharing. They are applied before the groups are restored, so that no
    /// timer of a paused tenant fires.
    flags: Vec<ChangeTenantRequest>,
    /// Quota changes. They are applied after the groups are restored, because a tenant may hold more than a
    /// quota that was lowered later.
    quotas: Vec<ChangeTenantRequest>,
    tokens: Vec<ExportedToken>,
    trust: TrustPlan,
    /// Whether a tenant already has a quota on its number of groups, against which every unfinished import
    /// counts.
    pub(super) has_group_quota: bool,
}

impl Restorer {
    /// Plans the changes to tenants and tokens. Never overwrites a tenant's existing quotas or lifts its
    /// pause, which an admin may have set for this restore.
    pub(super) async fn plan_access(
        &self,
        catalog: &ExportCatalogResponse,
        with_tokens: bool,
        report: &mut RestoreReport,
    ) -> Result<AccessPlan, BackupError> {
        let mut plan = AccessPlan::default();
        if with_tokens {
            plan.tokens = self.missing_tokens(&catalog.tokens).await?;
        }
        let (existing, default_tenant) = (self.client.list_tenants(None).await?, Tenant::default());
        for tenant in &catalog.tenants {
            let name = parse::<TenantName>(&tenant.name)?.to_string();
            let current = existing.iter().find(|current| current.name == name);
            plan.missing_tenants.extend(current.is_none().then(|| name.clone()));
            let current = current.unwrap_or(&default_tenant);
            let mut may_change = |settings_name: &str, is_unused: bool| {
                let is_allowed = self.is_cluster_admin() && is_unused;
                if !is_allowed {
                    report.warnings.push(format!(
                        "tenant {name} keeps its {settings_name}, which differ from the backup; a cluster admin can change \
                         them with `quorate tenant`"
                    ));
                }
                is_allowed
            };
            let change = ChangeTenantRequest { name: name.clone(), ..ChangeTenantRequest::default() };
            if (current.paused, current.shares_plugins) != (tenant.paused, tenant.shares_plugins)
                && may_change(
                    "pause and plugin sharing settings",
                    current.groups == 0 && !current.paused && !current.shares_plugins,
                )
            {
                let (paused, shares_plugins) = (Some(tenant.paused), Some(tenant.shares_plugins));
                plan.flags.push(ChangeTenantRequest { paused, shares_plugins, ..change.clone() });
            }
            let [current_quotas, archived] =
                [current, tenant].map(|tenant| tenant.quotas.clone().unwrap_or_default());
            plan.has_group_quota |= current_quotas.groups_max.is_some();
            if current_quotas != archived && may_change("quotas", current_quotas == Quotas::default()) {
                plan.quotas.push(ChangeTenantRequest { quotas: Some(archived), ..change });
            }
        }
        plan.trust =
            self.plan_trust(catalog, &existing, !plan.tokens.is_empty(), &mut report.warnings).await?;
        if catalog.security() == SecurityStep::Required {
            report.needs_token_enforcement = !self.requires_tokens().await?;
        }
        Ok(plan)
    }

    /// Returns all archived tokens, or none if an earlier run imported them.
    async fn missing_tokens(&self, archived: &[ExportedToken]) -> Result<Vec<ExportedToken>, BackupError> {
        if archived.is_empty() {
            return Err(refused("the backup contains no tokens", "restore without --tokens"));
        }
        let existing = self.client.list_tokens(None).await?;
        let is_archived = |token: &Token| {
            let mut archived = archived.iter().flat_map(|exported| &exported.token);
            archived.any(|old| (old.id, old.created_ms) == (token.id, token.created_ms))
        };
        if existing.is_empty() {
            Ok(archived.to_vec())
        } else if existing.iter().any(is_archived) {
            Ok(Vec::new())
        } else {
            Err(refused(
                "the cluster already has other tokens",
                "restore without --tokens, or into a new cluster",
            )
            .with_cause("restored tokens keep their IDs, so the cluster must never have had a token"))
        }
    }

    async fn requires_tokens(&self) -> Result<bool, BackupError> {
        match self.nodes.iter().find(|node| node.reachable) {
            Some(node) if self.is_cluster_admin() => {
                let address = nodes::address(node, &self.nodes, self.client.addresses());
                Ok(self.client.security_at(address).await?.step() == SecurityStep::Required)
            }
            // Only a cluster admin can read or change the authentication policy.
            _ => Ok(true),
        }
    }

    pub(super) async fn restore_access(
        &self,
        plan: &AccessPlan,
        report: &mut RestoreReport,
    ) -> Result<(), BackupError> {
        for name in &plan.missing_tenants {
            report.tenants.push(self.client.create_tenant(name).await?.name);
        }
        for change in &plan.flags {
            self.client.change_tenant(change.clone()).await?;
        }
        self.restore_trust(&plan.trust, report).await?;
        if !plan.tokens.is_empty() {
            self.client.import_tokens(plan.tokens.clone()).await?;
            report.tokens = plan.tokens.len() as u64;
            report.warnings.push(
                "tokens that were revoked after the backup are valid again; review them with `quorate token list`"
                    .to_owned(),
            );
        }
        Ok(())
    }

    pub(super) async fn restore_quotas(&self, plan: AccessPlan, report: &mut RestoreReport) {
        for change in plan.quotas {
            // Defer the quotas: the tenant's data may exceed them, and they would then block a retry of the
            // restore.
            if report.failed.iter().any(|(name, _)| tenant_prefix(name) == change.name) {
                let tenant = &change.name;
                report.warnings.push(format!(
                    "tenant {tenant} gets its quotas once all its groups and plugins are restored"
                ));
                continue;
            }
            let name = format!("the quotas of {}", change.name);
            let changed = self.cancellable(async { Ok(self.client.change_tenant(change).await?) }).await;
            report.failed.extend(changed.err().map(|error| (name, error)));
        }
    }
}
