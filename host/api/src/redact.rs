//! Removes from responses the details that the caller may not see. Operators see the status of groups, but no
//! text from their plugins. Tenants see only the addresses, labels and basic status of nodes.

use super::{ApiError, asker::Asker};
use quorate_catalog::Who;
use quorate_proto::v1;
use quorate_runtime::RequestError;
use quorate_types::GroupId;

/// Replaces text that may have come from a plugin.
const HIDDEN: &str = "redacted; use one of the tenant's tokens to see this message";

fn hide(text: &mut String) {
    if !text.is_empty() {
        HIDDEN.clone_into(text);
    }
}

/// Redacts the parts of an error that may quote a plugin.
fn hide_said(error: &mut ApiError) {
    let ApiError::Request(error) = error else { return };
    match error {
        RequestError::SnapshotFailed { why } | RequestError::ReplicaFailed { why, .. } => hide(why),
        // The text may explain why the plugin cannot load its snapshot. Loading is retried, so the error is
        // not `ReplicaFailed`.
        RequestError::GroupNotReady { group, why } if *group != GroupId::CATALOG => hide(why),
        _ => {}
    }
}

impl Asker {
    /// Redacts a group's alarms for operators, because they may quote its plugin.
    pub(super) fn redact_group(&self, mut group: v1::Group) -> v1::Group {
        if self.is_operator() {
            group.alarms.iter_mut().for_each(|alarm| hide(&mut alarm.what));
        }
        group
    }

    pub(super) fn redact_replica(&self, mut replica: v1::ReplicaStatus) -> v1::ReplicaStatus {
        // The catalog's replica has an empty group name, and runs no plugin.
        if self.is_operator() && !replica.group_name.is_empty() {
            hide(&mut replica.state_reason);
            replica.trapped_timers.iter_mut().for_each(|timer| hide(&mut timer.message));
        }
        replica
    }

    pub(super) fn redact_resharding(&self, mut ended: v1::FinishedResharding) -> v1::FinishedResharding {
        if self.is_operator() {
            hide(&mut ended.failure);
        }
        ended
    }

    pub(super) fn redact_upgrade(&self, mut upgrade: v1::Upgrade) -> v1::Upgrade {
        if self.is_operator()
            && let Some(outcome) = &mut upgrade.outcome
        {
            hide(&mut outcome.failure);
        }
        upgrade
    }

    /// Redacts an error for operators, because it may quote a plugin that stopped its replica or failed to
    /// save or load its state.
    pub(super) fn redact_error(&self, mut error: ApiError) -> ApiError {
        if self.is_operator() {
            hide_said(&mut error);
        }
        error
    }

    pub(super) fn redact_node(&self, node: v1::Node) -> v1::Node {
        if self.only().is_none() {
            return node;
        }
        // Tenants need the labels for their placement preferences.
        let v1::Node { id, address, reachable, r#use, labels, last_contact_ms, .. } = node;
        v1::Node { id, address, reachable, r#use, labels, last_contact_ms, ..v1::Node::default() }
    }

    /// Hides the name of another tenant's group that uses a shared plugin.
    pub(super) fn redact_foreign_group(&self, mut error: RequestError) -> RequestError {
        if let (RequestError::PluginInUse { group, .. }, Some(own)) = (&mut error, self.only())
            && group.split_once('/').is_none_or(|(tenant, _)| tenant != own.as_str())
        {
            "of another tenant".clone_into(group);
        }
        error
    }

    fn is_operator(&self) -> bool {
        matches!(self.caller().who, Who::Token(_)) && self.only().is_none() && !self.is_admin()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_error_repeats_to_operators_what_a_plugin_said() {
        const SAID: &str = "order 7 of ada";
        let (group, why) = (GroupId(7), || SAID.to_owned());
        for said in [
            RequestError::SnapshotFailed { why: why() },
            RequestError::ReplicaFailed { group, why: why() },
            RequestError::GroupNotReady { group, why: why() },
        ] {
            let mut error = ApiError::from(said);
            assert!(error.to_string().contains(SAID), "{error}");
            hide_said(&mut error);
            assert!(!error.to_string().contains(SAID), "{error}");
        }
        // The catalog runs no plugin, so its errors are not redacted.
        let mut error = ApiError::from(RequestError::GroupNotReady { group: GroupId::CATALOG, why: why() });
        hide_said(&mut error);
        assert!(error.to_string().contains(SAID), "{error}");
    }
}
