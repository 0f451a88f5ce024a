//! Implements the `quorate.v1.Tables` service. The runtime provides a range's stored bytes, and
//! `quorate_schema::browse` decodes them.

pub(crate) mod inspector;
mod messages;
mod reading;
mod tokens;

use super::{
    ApiError, api::Api, api_request::impl_api_request, auth::AuthContext, service::service, validate,
};
use bytes::Bytes;
use quorate_proto::v1;
use quorate_runtime::Deadline;
use quorate_schema::browse::Cursor;
use reading::Target;
use tokens::PageTokens;
use tonic::{Request, Response, Status};

impl_api_request! {
    // The handlers authorize the group in `Target::resolve`.
    v1::ListTablesRequest => ListTables;
    v1::ScanTableRequest => ScanTable;
}

service!(
    impl v1::tables_server::Tables for Api {
        async fn list(
            &self,
            request: Request<v1::ListTablesRequest>,
        ) -> Result<Response<v1::ListTablesResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| list(self, auth, request, deadline)).await
        }

        async fn scan(
            &self,
            request: Request<v1::ScanTableRequest>,
        ) -> Result<Response<v1::ScanTableResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| scan(self, auth, request, deadline)).await
        }
    }
);

async fn list(
    api: &Api,
    auth: AuthContext,
    request: v1::ListTablesRequest,
    deadline: Deadline,
) -> Result<v1::ListTablesResponse, ApiError> {
    let target = Target::resolve(api, &auth, &request.group, deadline).await?;
    let tokens = PageTokens::for_list(target.id);
    let start = tokens.decode(&request.page_token)?.map_or_default(|cursor| cursor.position);
    let (tables, next) =
        target.read(start.clone().into(), false, move |layout, store| layout.tables(store, &start)).await?;
    Ok(v1::ListTablesResponse {
        tables: tables.into_iter().map(messages::table).collect(),
        next_page_token: tokens.encode(next.map(|position| Cursor { position, key: None })),
    })
}

async fn scan(
    api: &Api,
    auth: AuthContext,
    request: v1::ScanTableRequest,
    deadline: Deadline,
) -> Result<v1::ScanTableResponse, ApiError> {
    let target = Target::resolve(api, &auth, &request.group, deadline).await?;
    let (selection, limit) = (messages::selection(&request)?, validate::page_size(request.page_size)?);
    let tokens = PageTokens::for_scan(target.id, &selection);
    let cursor = tokens.decode(&request.page_token)?;
    let (position, before) = match (&cursor, &selection.routing_key) {
        (Some(cursor), _) => {
            let (position, before) = cursor.location(selection.reverse);
            (position.to_vec().into(), before)
        }
        (None, Some(key)) => (target.partitioning.position(key), false),
        (None, None) => (Bytes::new(), selection.reverse),
    };
    let page = target
        .read(position, before, move |layout, store| layout.scan(store, &selection, cursor.as_ref(), limit))
        .await?;
    // Any page counts, because a client can make up a page token.
    if api.node.backups.should_audit_scan(&auth.caller().principal, target.id) {
        auth.audit(&target.name).finish(None);
    }
    Ok(v1::ScanTableResponse {
        rows: page.rows.into_iter().map(messages::row).collect(),
        next_page_token: tokens.encode(page.next),
        index_building: page.is_building,
    })
}
