//! Removes from responses the details that the caller may not see. Operators see the status of groups, but no
//! text from their plugins. Tenants see only the addresses, labels and basic status of nodes.

use super::{ApiError, auth::AuthContext};
use quorate_catalog::Principal;
use quorate_proto::v1;
use quorate_runtime::RequestError;
use quorate_types::GroupId;

/// Replaces text that may have come from a plugin.
const REDACTED: &str = "redacted; use one of the tenant's tokens to see this message";

fn redact(text: &mut String) {
    if !text.is_empty() {
        REDACTED.clone_into(text);
    }
}

/// Redacts the parts of an error that may quote a plugin.
fn redact_plugin_output(error: &mut ApiError) {
    let ApiError::Request(error) = error else { return };
    match error {
        RequestError::SnapshotFailed { detail } | RequestError::ReplicaFailed { detail, .. } => {
            redact(detail);
        }
        // The text may quote the plugin's reason for failing to load its snapshot. That failure is retried,
        // so it is reported as `GroupNotReady` and not as `ReplicaFailed`.
        RequestError::GroupNotReady { group, detail } if *group != GroupId::CATALOG => redact(detail),
        _ => {}
    }
}

impl AuthContext {
    /// Redacts a group's alarms for operators, because they may quote its plugin.
    pub(super) fn redact_group(&self, mut group: v1::Group) -> v1::Group {
        if self.hides_plugin_text() {
            group.alarms.iter_mut().for_each(|alarm| redact(&mut alarm.what));
        }
        group
    }

    pub(super) fn redact_replica(&self, mut replica: v1::ReplicaStatus) -> v1::ReplicaStatus {
        // The catalog's replica has an empty group name, and runs no plugin.
        if self.hides_plugin_text() && !replica.group_name.is_empty() {
            redact(&mut replica.state_reason);
            replica.trapped_timers.iter_mut().for_each(|timer| redact(&mut timer.message));
        }
        replica
    }

    pub(super) fn redact_resharding(&self, mut finished: v1::FinishedResharding) -> v1::FinishedResharding {
        if self.hides_plugin_text() {
            redact(&mut finished.failure);
        }
        finished
    }

    pub(super) fn redact_upgrade(&self, mut upgrade: v1::Upgrade) -> v1::Upgrade {
        if self.hides_plugin_text()
            && let Some(outcome) = &mut upgrade.outcome
        {
            redact(&mut outcome.failure);
        }
        upgrade
    }

    /// Redacts an error for operators, because it may quote a plugin that stopped its replica or failed to
    /// save or load its state.
    pub(super) fn redact_error(&self, mut error: ApiError) -> ApiError {
        if self.hides_plugin_text() {
            redact_plugin_output(&mut error);
        }
        error
    }

    pub(super) fn redact_node(&self, node: v1::Node) -> v1::Node {
        if self.visible_tenant().is_none() {
            return node;
        }
        // Tenants need the labels for their placement preferences.
        let v1::Node { id, address, reachable, r#use, labels, last_contact_ms, .. } = node;
        v1::Node { id, address, reachable, r#use, labels, last_contact_ms, ..v1::Node::default() }
    }

    /// Hides the name of another tenant's group that uses a shared plugin.
    pub(super) fn redact_foreign_group(&self, mut error: RequestError) -> RequestError {
        if let (RequestError::PluginInUse { group, .. }, Some(visible_tenant)) =
            (&mut error, self.visible_tenant())
            && group.split_once('/').is_none_or(|(tenant, _)| tenant != visible_tenant.as_str())
        {
            "of another tenant".clone_into(group);
        }
        error
    }

    /// A plugin's text may quote any of the tenant's data.
    pub(super) fn hides_plugin_text(&self) -> bool {
        self.is_namespace_token() || self.is_operator()
    }

    fn is_operator(&self) -> bool {
        matches!(self.caller().principal, Principal::Token(_) | Principal::Operator(_))
            && self.visible_tenant().is_none()
            && !self.is_admin()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plugin_output_is_redacted_from_errors() {
        const PLUGIN_OUTPUT: &str = "order 7 of ada";
        let (group, output) = (GroupId(7), || PLUGIN_OUTPUT.to_owned());
        for original in [
            RequestError::SnapshotFailed { detail: output() },
            RequestError::ReplicaFailed { group, detail: output() },
            RequestError::GroupNotReady { group, detail: output() },
        ] {
            let mut error = ApiError::from(original);
            assert!(error.to_string().contains(PLUGIN_OUTPUT), "{error}");
            redact_plugin_output(&mut error);
            assert!(!error.to_string().contains(PLUGIN_OUTPUT), "{error}");
        }
        // The catalog runs no plugin, so its errors are not redacted.
        let mut error =
            ApiError::from(RequestError::GroupNotReady { group: GroupId::CATALOG, detail: output() });
        redact_plugin_output(&mut error);
        assert!(error.to_string().contains(PLUGIN_OUTPUT), "{error}");
    }
}
