//! Adds and revokes the grants for messages between tenants.

use super::{
    CatalogState,
    apply::{ChangeResult, check_capacity},
};
use crate::{
    CatalogReply, MessageGrant,
    limits::{MESSAGE_GRANTS_MAX, TENANT_MESSAGE_GRANTS_MAX},
};
use std::sync::Arc;

impl CatalogState {
    /// The sending tenant need not exist, so that a tenant's admin cannot probe for the names of other tenants.
    pub(super) fn allow_messages(&mut self, grant: &MessageGrant) -> ChangeResult {
        let (tenant, grants) = (grant.receiver.tenant(), &self.access.message_grants);
        self.require_tenant(tenant)?;
        if grants.contains(grant) {
            return Ok((CatalogReply::Acknowledged, None));
        }
        let given = grants.iter().filter(|other| other.receiver.tenant() == tenant).count();
        check_capacity(&format!("message grants for tenant {tenant}"), given, TENANT_MESSAGE_GRANTS_MAX)?;
        check_capacity("message grants", grants.len(), MESSAGE_GRANTS_MAX)?;
        Arc::make_mut(&mut self.access).message_grants.insert(grant.clone());
        Ok((CatalogReply::Acknowledged, Some(audit_text(grant, "added"))))
    }

    pub(super) fn disallow_messages(&mut self, grant: &MessageGrant) -> ChangeResult {
        if !self.access.message_grants.contains(grant) {
            return Ok((CatalogReply::Acknowledged, None));
        }
        Arc::make_mut(&mut self.access).message_grants.remove(grant);
        Ok((CatalogReply::Acknowledged, Some(audit_text(grant, "revoked"))))
    }
}

fn audit_text(MessageGrant { sender, receiver }: &MessageGrant, verb: &str) -> String {
    format!("message grant from {sender} to {receiver} {verb}")
}
