//! Decides which audit records a caller may read.
//!
//! Records identify a tenant by name, and a name can be reused after the tenant is deleted.

use super::{AccessState, Principal, Tenant};
use crate::{AuditRecord, CatalogState};
use quorate_types::{LocalAuditRecord, Position, TenantName};

/// The text of the record that starts a tenant's history. It is replicated state and must not change.
pub(crate) fn tenant_created_text(name: &TenantName) -> String {
    format!("tenant {name} created")
}

/// The part of the audit log that one caller may read, as of one catalog state.
#[derive(Clone, Copy, Debug)]
pub struct AuditView<'a>(Scope<'a>);

#[derive(Clone, Copy, Debug)]
enum Scope<'a> {
    Nothing,
    Everything,
    Tenant {
        tenant: &'a Tenant,
        /// The log position of the tenant's creation, while that record is retained.
        created: Option<Position>,
        access: &'a AccessState,
    },
}

impl CatalogState {
    /// The view of a caller whose role permits reading the audit log. A revoked token sees nothing.
    #[must_use]
    pub fn audit_view(&self, reader: &Principal) -> AuditView<'_> {
        let grant = match reader {
            Principal::Anonymous | Principal::Local => return AuditView(Scope::Everything),
            Principal::Token(id) => self.access().token(*id).map(|token| &token.grant),
            Principal::Operator(operator) => {
                self.access().check_operator(operator, 0).is_ok().then_some(&operator.grant)
            }
            Principal::User(_) | Principal::UnverifiedUser => None,
        };
        let Some(grant) = grant else { return AuditView(Scope::Nothing) };
        grant.tenant().map_or(AuditView(Scope::Everything), |own| self.tenant_audit_view(own.as_str()))
    }

    /// The view of the tenant that has this name now: its own records since its creation.
    #[must_use]
    pub fn tenant_audit_view(&self, tenant: &str) -> AuditView<'_> {
        let access = self.access();
        let Some(tenant) = access.tenant(tenant) else { return AuditView(Scope::Nothing) };
        let text = tenant_created_text(&tenant.name);
        let creation = self
            .audit()
            .rfind(|record| record.position.time_ms == tenant.created_ms && record.description == text);
        AuditView(Scope::Tenant { tenant, created: creation.map(|record| record.position), access })
    }
}

impl AuditView<'_> {
    /// Whether the caller may read this record of a catalog change.
    #[must_use]
    pub fn is_visible(&self, record: &AuditRecord) -> bool {
        let Scope::Tenant { tenant, created, .. } = self.0 else {
            return matches!(self.0, Scope::Everything);
        };
        let position = record.position;
        // Positions are exact, whereas a deletion and a creation can share a timestamp.
        let is_since_creation = match created {
            Some(created) => (position.index, position.ordinal) >= (created.index, created.ordinal),
            None => position.time_ms >= tenant.created_ms,
        };
        is_since_creation && record.tenant == tenant.name.as_str()
    }

    /// Whether the caller may read this node-local record.
    ///
    /// Such a record has no log position. Unless it names a current token of the tenant, its timestamp decides, so the
    /// boundary is as exact as the nodes' clocks.
    #[must_use]
    pub fn is_refusal_visible(&self, refusal: &LocalAuditRecord) -> bool {
        let Scope::Tenant { tenant, access, .. } = self.0 else { return matches!(self.0, Scope::Everything) };
        let token = refusal.token.and_then(|id| access.token(id));
        let is_own_token = token.is_some_and(|token| token.grant.tenant() == Some(&tenant.name));
        refusal.tenant == tenant.name.as_str() && (is_own_token || refusal.time_ms >= tenant.created_ms)
    }
}
