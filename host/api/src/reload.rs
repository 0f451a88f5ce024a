//! Implements `Nodes.Reload`, for callers over the network and on the local socket.

use super::{
    ApiError,
    api_request::{Action, ApiRequest},
    auth::AuthContext,
};
use quorate_proto::v1;
use quorate_runtime::{KeyChange, NodeHandle, PendingAuditRecord, RequestError};

impl ApiRequest for v1::ReloadNodeRequest {
    const ACTION: Action = Action::ReloadNode;

    fn authorize(&mut self, _auth: &AuthContext) -> Result<(), ApiError> {
        Ok(())
    }

    /// No catalog entry records a reload, so the node audits it itself.
    fn audit(&self, auth: &AuthContext) -> Option<PendingAuditRecord> {
        auth.audit_tenant("")
    }
}

pub(super) async fn reload(node: &NodeHandle) -> Result<v1::ReloadNodeResponse, ApiError> {
    let reloading = node.clone();
    let reloaded = quorate_runtime::spawn_blocking(move || reloading.reloader.reload()).await;
    let reloaded = reloaded.map_err(|error| RequestError::Internal { detail: error.to_string() })?;
    let changes = reloaded.inspect_err(|error| tracing::warn!("{error}"))?;
    let change = |KeyChange { key, old, new }| v1::ConfigChange { key, old_value: old, new_value: new };
    Ok(v1::ReloadNodeResponse {
        node: node.config.current().node.0,
        changes: changes.into_iter().map(change).collect(),
    })
}
