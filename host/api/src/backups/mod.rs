//! Implements the `quorate.v1.Backups` service: exports of groups and the catalog, log following and plugin
//! downloads.

mod catalog;
mod messages;
mod stream;

use super::{
    ApiError, api::Api, api_request::ApiRequest, auth::AuthContext, service::service, tenancy, validate,
};
use quorate_catalog::Action;
use quorate_proto::v1;
use quorate_runtime::{PendingAuditRecord, backups::TransferKind};
use quorate_types::{GroupName, PluginDigest, TenantName};
use stream::Responses;
use tonic::{Request, Response, Status};

impl ApiRequest for v1::ExportRequest {
    const ACTION: Action = Action::ExportGroup;
    const IS_LIST: bool = true;

    fn authorize(&mut self, auth: &AuthContext) -> Result<(), ApiError> {
        auth.authorize_group("name", &self.name).map(drop)
    }
}

impl ApiRequest for v1::FollowRequest {
    const ACTION: Action = Action::FollowLogs;
    const IS_LIST: bool = true;

    /// Checks nothing here, because the runtime checks the tenant of each cursor's group.
    fn authorize(&mut self, _auth: &AuthContext) -> Result<(), ApiError> {
        Ok(())
    }
}

impl ApiRequest for v1::ExportCatalogRequest {
    const ACTION: Action = Action::ExportCatalog;
    const IS_LIST: bool = true;

    fn authorize(&mut self, auth: &AuthContext) -> Result<(), ApiError> {
        if self.access {
            auth.authorize(None::<TenantName>)?;
        }
        auth.restrict_to_tenant(&mut self.tenant)
    }

    fn subject(&self) -> &str {
        &self.tenant
    }

    /// Audits only exports that set `access`. The others reveal no more than the list calls do, and clients
    /// poll them.
    fn audit(&self, auth: &AuthContext) -> Option<PendingAuditRecord> {
        if self.access { auth.audit_tenant(&self.tenant) } else { None }
    }
}

impl ApiRequest for v1::DownloadPluginRequest {
    const ACTION: Action = Action::DownloadPlugin;
    const IS_LIST: bool = true;

    fn authorize(&mut self, auth: &AuthContext) -> Result<(), ApiError> {
        auth.restrict_to_tenant(&mut self.tenant)
    }

    fn audit(&self, auth: &AuthContext) -> Option<PendingAuditRecord> {
        auth.audit_tenant(&self.tenant)
    }
}

impl Api {
    /// Records the start of an export, because a client that cancels it may still have read most of the data.
    fn audit_export(&self, auth: &AuthContext, name: &GroupName) {
        if self.node.backups.should_name_export_in_audit(&auth.caller().principal) {
            auth.audit(name).finish(None);
        } else {
            auth.audit(&name.tenant().parse::<TenantName>().ok()).finish(None);
        }
    }
}

service!(
    impl v1::backups_server::Backups for Api {
        type ExportStream = Responses<v1::ExportResponse>;
        type FollowStream = Responses<v1::FollowResponse>;
        type ExportCatalogStream = Responses<v1::ExportCatalogResponse>;
        type DownloadPluginStream = Responses<v1::DownloadPluginResponse>;

        async fn export(
            &self,
            request: Request<v1::ExportRequest>,
        ) -> Result<Response<Self::ExportStream>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let backups = &self.node.backups;
                let (name, follower) =
                    (auth.authorize_group("name", &request.name)?, messages::holder(&request.holder)?);
                let permit = backups.transfers.admit(TransferKind::Export, auth.visible_tenant())?;
                let parts = backups.export(&name, request.local, follower, deadline).await?;
                self.audit_export(&auth, name.get());
                self.stream(&auth, permit, parts, messages::export_response)
            })
            .await
        }

        async fn follow(
            &self,
            request: Request<v1::FollowRequest>,
        ) -> Result<Response<Self::FollowStream>, Status> {
            self.handle_with_auth(request, |request, _, auth| async move {
                let backups = &self.node.backups;
                let (follower, cursors) =
                    (messages::holder(&request.holder)?, messages::cursors(&request.cursors)?);
                let wants_entries = cursors.iter().any(|cursor| cursor.wants_entries);
                let kind = if wants_entries { TransferKind::Follow } else { TransferKind::Positions };
                let permit = backups.transfers.admit(kind, auth.visible_tenant())?;
                let tenant = auth.visible_tenant().cloned();
                if wants_entries && backups.should_audit_follow(&auth.caller().principal) {
                    auth.audit(&tenant).finish(None);
                }
                self.stream(&auth, permit, backups.follow(tenant, follower, cursors), messages::follow_response)
            })
            .await
        }

        async fn export_catalog(
            &self,
            request: Request<v1::ExportCatalogRequest>,
        ) -> Result<Response<Self::ExportCatalogStream>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let backups = &self.node.backups;
                let permit = backups.transfers.admit(TransferKind::Catalog, auth.visible_tenant())?;
                // Read the clock before the catalog, so that the export contains every change up to this time.
                let time_ms = self.node.authorizer.time_ms();
                let (cluster, state) = backups.catalog(request.local, deadline).await?;
                // The role `publish` can export a catalog, but must not see issuers and grants.
                let has_issuers_and_grants = self.node.authorizer.is_allowed(&auth.caller(), Action::ListIssuers)
                    || (tenancy::caller(&self.node, &auth.caller()).token)
                        .is_some_and(|token| token.role() == v1::TokenRole::Backup);
                let first = v1::ExportCatalogResponse {
                    cluster: cluster.to_string(),
                    level: state.level().0,
                    time_ms,
                    security: tenancy::security(&self.node).step,
                    is_whole_cluster: request.tenant.is_empty(),
                    settings: request.tenant.is_empty().then(|| catalog::settings(&state)),
                    has_issuers_and_grants,
                    ..Default::default()
                };
                let parts = catalog::parts(self.node.clone(), state, request, first);
                self.stream(&auth, permit, parts, std::convert::identity)
            })
            .await
        }

        async fn download_plugin(
            &self,
            request: Request<v1::DownloadPluginRequest>,
        ) -> Result<Response<Self::DownloadPluginStream>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let backups = &self.node.backups;
                let tenant: TenantName = validate::name("tenant", &request.tenant)?;
                let digest = PluginDigest::try_from(&request.digest[..])
                    .map_err(|error| validate::invalid("digest", error.to_string()))?;
                let permit = backups.transfers.admit(TransferKind::Plugin, auth.visible_tenant())?;
                let chunks = backups.plugin(&tenant, digest, deadline).await?;
                self.stream(&auth, permit, chunks, |chunk| v1::DownloadPluginResponse { chunk })
            })
            .await
        }
    }
);
