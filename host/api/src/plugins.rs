//! Implements the `quorate.v1.Plugins` service: uploading, listing and removing plugins.

use super::{
    ApiError, api::Api, api_request::impl_api_request, auth::AuthContext, convert, deadline,
    service::service, upload, validate,
};
use quorate_catalog::Action;
use quorate_proto::v1;
use quorate_runtime::{RequestError, on_behalf_of};
use quorate_types::PluginReference;
use std::time::Duration;
use tonic::{Request, Response, Status, Streaming};

impl_api_request! {
    // The handler filters the list, because a tenant also sees the shared plugins of others.
    v1::ListPluginsRequest => ListPlugins;
    v1::RemovePluginRequest => RemovePlugin audit_failures plugin(reference), reference by authorize_plugin;
}

service!(
    impl v1::plugins_server::Plugins for Api {
        async fn upload(
            &self,
            request: Request<Streaming<v1::UploadPluginRequest>>,
        ) -> Result<Response<v1::UploadPluginResponse>, Status> {
            let _in_flight = self.gate.enter()?;
            let deadline = deadline::for_request(request.metadata(), &self.node.config.current());
            let compile_deadline = deadline::for_upload(request.metadata(), &self.node.config.current());
            let auth = AuthContext::authenticate(
                &self.node,
                request.metadata(),
                request.extensions(),
                Action::UploadPlugin,
                deadline,
            )
            .await?;
            let admit = |reference: &PluginReference| {
                auth.authorize(reference.clone())?;
                Ok::<_, ApiError>(self.node.quotas.admit_upload(reference.name.tenant())?)
            };
            let receive =
                upload::receive(request.into_inner(), self.node.config.current().plugin_bytes_max, admit);
            let received = tokio::select! {
                received = tokio::time::timeout(deadline.remaining(), receive) => received,
                error = auth.revoked() => return Err(error.into()),
            };
            let (reference, bytes, _slot) = match received {
                Ok(received) => received?,
                Err(_) => {
                    let waiting_for = "the plugin data".to_owned();
                    let waited = u64::try_from(deadline.elapsed().as_millis()).unwrap_or(u64::MAX);
                    let waited = Duration::from_millis(waited);
                    return Err(ApiError::from(RequestError::DeadlineExceeded { waiting_for, waited }).into());
                }
            };
            // Authorize again, because the caller may have lost its permission during a long upload.
            auth.authorize(reference.clone())?;
            let audit = auth.audit(&reference).only_on_failure();
            let upload = self.node.plugins.upload(reference, bytes, compile_deadline);
            let uploaded = on_behalf_of(auth.caller(), upload).await;
            audit.finish(uploaded.as_ref().err().map(RequestError::reason));
            let plugin = uploaded.map_err(ApiError::from)?;
            Ok(Response::new(v1::UploadPluginResponse { plugin: Some(convert::plugin(&plugin)) }))
        }

        async fn remove(
            &self,
            request: Request<v1::RemovePluginRequest>,
        ) -> Result<Response<v1::RemovePluginResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let reference = validate::name("reference", &request.reference)?;
                self.node
                    .plugins
                    .remove(reference, deadline)
                    .await
                    .map_err(|error| auth.redact_foreign_group(error))?;
                Ok(v1::RemovePluginResponse {})
            })
            .await
        }

        async fn list(
            &self,
            request: Request<v1::ListPluginsRequest>,
        ) -> Result<Response<v1::ListPluginsResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let tenant = validate::tenant(&request.tenant)?;
                self.node.groups.catch_up_with_catalog(deadline).await?;
                let mut plugins = self.node.plugins.list();
                plugins
                    .retain(|plugin| self.node.authorizer.is_plugin_visible(&auth.caller(), &plugin.reference));
                plugins.retain(|plugin| tenant.is_none_or(|tenant| plugin.reference.name.tenant() == tenant));
                let (plugins, next_page_token) = validate::page(
                    plugins,
                    |plugin| plugin.reference.to_string(),
                    request.page_size,
                    &request.page_token,
                )?;
                let plugins = plugins.iter().map(convert::plugin).collect();
                Ok(v1::ListPluginsResponse { plugins, next_page_token })
            })
            .await
        }
    }
);
