//! Implements the `quorate.v1.Imports` service, which creates groups from uploaded state.

use super::{
    ApiError, UPLOAD_CHUNK_BYTES_MAX,
    api::Api,
    api_request::{ApiRequest, impl_api_request},
    auth::AuthContext,
    convert, deadline,
    ranges::requests,
    service::service,
    tenancy, validate,
};
use bytes::Bytes;
use quorate_catalog::{AccessChange, Action, ImportSource, NewToken, RangePolicy, Token, limits::RANGES_MAX};
use quorate_proto::v1::{self, upload_state_request::Part};
use quorate_replica::ports::StateDigest;
use quorate_runtime::{GroupView, ImportGroup, ImportRange, PendingAuditRecord, RequestError, on_behalf_of};
use quorate_types::{Bounds, ExecutionVersion, GroupId, GroupName, SecretDigest, TokenId};
use std::{mem, time::Duration};
use tonic::{Request, Response, Status, Streaming};

/// The longest wait for the next message of an upload.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// The maximum number of tokens in one catalog command, which must stay below the size limit of commands.
const TOKENS_PER_CHANGE_MAX: usize = 1_000;

impl_api_request! {
    v1::FinishImportRequest => FinishImport audit_failures group(name), name by authorize_group;
    v1::ImportTokensRequest => ImportTokens audit_failures cluster;
}

impl ApiRequest for v1::BeginImportRequest {
    const ACTION: Action = Action::BeginImport;

    fn authorize(&mut self, auth: &AuthContext) -> Result<(), ApiError> {
        self.group.get_or_insert_default().authorize(auth)
    }

    fn subject(&self) -> &str {
        self.group.as_ref().map_or("", ApiRequest::subject)
    }

    fn audit(&self, auth: &AuthContext) -> Option<PendingAuditRecord> {
        self.group.as_ref()?.audit(auth)
    }
}

impl ApiRequest for v1::BeginShardedImportRequest {
    const ACTION: Action = Action::BeginShardedImport;

    fn authorize(&mut self, auth: &AuthContext) -> Result<(), ApiError> {
        if !(1..=RANGES_MAX).contains(&self.ranges.len()) {
            return Err(validate::invalid("ranges", format!("there must be 1 to {RANGES_MAX}")));
        }
        self.ranges.iter_mut().try_for_each(|range| range.group.get_or_insert_default().authorize(auth))
    }

    fn subject(&self) -> &str {
        self.ranges.first().and_then(|range| range.group.as_ref()).map_or("", ApiRequest::subject)
    }

    fn audit(&self, auth: &AuthContext) -> Option<PendingAuditRecord> {
        self.ranges.first()?.group.as_ref()?.audit(auth)
    }
}

service!(
    impl v1::imports_server::Imports for Api {
        async fn begin(
            &self,
            request: Request<v1::BeginImportRequest>,
        ) -> Result<Response<v1::BeginImportResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let group = self.node.imports.begin(import_group(request)?, deadline).await?;
                let node = group.members.first().map_or(0, |member| member.node.0);
                let previous_plugins = previous_plugins(&group);
                Ok(v1::BeginImportResponse { group: Some(convert::group(&group)), node, previous_plugins })
            })
            .await
        }

        async fn begin_sharded(
            &self,
            request: Request<v1::BeginShardedImportRequest>,
        ) -> Result<Response<v1::BeginShardedImportResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let v1::BeginShardedImportRequest {
                    partitioning,
                    policy,
                    ranges,
                    replace,
                    paused,
                    previous_plugins: mut previous,
                    state_bytes,
                } = request;
                let partitioning = requests::partitioning(partitioning)?;
                let policy = requests::policy(policy)?.applied_to(RangePolicy::default());
                let ranges = ranges
                    .into_iter()
                    .map(|range| import_range(range, replace, paused, mem::take(&mut previous)))
                    .collect::<Result<_, _>>()?;
                let (group, ranges) =
                    self.node.imports.begin_sharded(partitioning, policy, ranges, state_bytes, deadline).await?;
                let ranges = ranges.iter().map(convert::group).collect();
                let previous_plugins = previous_plugins(&group);
                Ok(v1::BeginShardedImportResponse {
                    group: Some(convert::group(&group)),
                    ranges,
                    previous_plugins,
                })
            })
            .await
        }

        async fn upload(
            &self,
            request: Request<Streaming<v1::UploadStateRequest>>,
        ) -> Result<Response<v1::UploadStateResponse>, Status> {
            let _in_flight = self.gate.enter()?;
            let deadline = deadline::for_request(request.metadata(), &self.node.config.current());
            let auth = AuthContext::authenticate(
                &self.node,
                request.metadata(),
                request.extensions(),
                Action::UploadState,
                deadline,
            )
            .await?;
            let receive = Box::pin(self.receive_state(&auth, request.into_inner()));
            tokio::select! {
                received = on_behalf_of(auth.caller(), receive) => received?,
                error = auth.revoked() => return Err(error.into()),
                error = self.gate.closed() => return Err(error.into()),
            }
            Ok(Response::new(v1::UploadStateResponse {}))
        }

        async fn finish(
            &self,
            request: Request<v1::FinishImportRequest>,
        ) -> Result<Response<v1::FinishImportResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let progress =
                    self.node.imports.finish(&validate::name("name", &request.name)?, deadline).await?;
                Ok(v1::FinishImportResponse {
                    is_finished: progress.waits_for.is_none(),
                    group: Some(convert::group(&progress.group)),
                    waits_for: progress.waits_for.unwrap_or_default(),
                    replaced: progress.replaced.map_or_default(|name| name.to_string()),
                })
            })
            .await
        }

        async fn import_tokens(
            &self,
            request: Request<v1::ImportTokensRequest>,
        ) -> Result<Response<v1::ImportTokensResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let mut tokens = request.tokens.into_iter().map(token).collect::<Result<Vec<_>, _>>()?;
                tokens.sort_by_key(|token| token.id);
                for tokens in tokens.chunks(TOKENS_PER_CHANGE_MAX) {
                    self.node.tenants.change(AccessChange::ImportTokens(tokens.to_vec()), deadline).await?;
                }
                Ok(v1::ImportTokensResponse {})
            })
            .await
        }
    }
);

impl Api {
    async fn receive_state(
        &self,
        auth: &AuthContext,
        mut parts: Streaming<v1::UploadStateRequest>,
    ) -> Result<(), ApiError> {
        let Part::Header(header) = next_part(&mut parts).await? else {
            return Err(validate::invalid("part", "the first message must be the header"));
        };
        let name: GroupName = auth.authorize_group("name", &header.name)?.get().clone();
        let timers: Vec<_> = header.timers.iter().map(|timer| (timer.id, timer.at_ms)).collect();
        let tables = receive_tables(&mut parts, header.tables_bytes);
        let mut upload = self
            .node
            .imports
            .upload(name, header.state_version, &timers, header.tables_bytes, tables)
            .await?;
        loop {
            match next_part(&mut parts).await? {
                Part::State(bytes) if (1..=UPLOAD_CHUNK_BYTES_MAX).contains(&bytes.len()) => {
                    upload = upload.write(bytes).await?;
                }
                Part::State(_) => {
                    return Err(validate::invalid(
                        "state",
                        format!("a part must have 1 to {UPLOAD_CHUNK_BYTES_MAX} bytes"),
                    ));
                }
                Part::Tables(_) => return Err(invalid_tables()),
                Part::Header(_) => return Err(validate::invalid("header", "it was sent twice")),
                Part::End(total_bytes) => return Ok(upload.finish(total_bytes).await?),
            }
        }
    }
}

async fn receive_tables(
    parts: &mut Streaming<v1::UploadStateRequest>,
    total_bytes: u64,
) -> Result<Bytes, ApiError> {
    let mut tables = Vec::new();
    while (tables.len() as u64) < total_bytes {
        match next_part(parts).await? {
            Part::Tables(bytes) if (1..=UPLOAD_CHUNK_BYTES_MAX).contains(&bytes.len()) => {
                tables.extend_from_slice(&bytes);
            }
            _ => break,
        }
    }
    if tables.len() as u64 == total_bytes { Ok(tables.into()) } else { Err(invalid_tables()) }
}

fn invalid_tables() -> ApiError {
    let detail = format!("expected exactly `tables_bytes`, in parts of 1 to {UPLOAD_CHUNK_BYTES_MAX} bytes");
    validate::invalid("tables", detail)
}

async fn next_part(parts: &mut Streaming<v1::UploadStateRequest>) -> Result<Part, ApiError> {
    let Ok(message) = tokio::time::timeout(IDLE_TIMEOUT, parts.message()).await else {
        let waiting_for = "the next part of the state".to_owned();
        return Err(RequestError::DeadlineExceeded { waiting_for, waited: IDLE_TIMEOUT }.into());
    };
    let message = message.map_err(|status| validate::invalid("part", status.message()))?;
    message
        .and_then(|message| message.part)
        .ok_or_else(|| validate::invalid("part", "the upload ended early"))
}

fn previous_plugins(group: &GroupView) -> Vec<String> {
    group.origin.iter().flat_map(|origin| &origin.source.previous_plugins).map(ToString::to_string).collect()
}

/// Validates one range of a sharded import. The caller passes `previous_plugins` only for the first range,
/// from which the sharded group inherits them.
fn import_range(
    range: v1::ImportedRange,
    replace: bool,
    paused: bool,
    previous_plugins: Vec<String>,
) -> Result<ImportRange, ApiError> {
    let v1::ImportedRange { group, execution, source, bounds, manual } = range;
    Ok(ImportRange {
        import: import_group(v1::BeginImportRequest {
            group,
            execution,
            source,
            replace,
            paused,
            previous_plugins,
        })?,
        bounds: bounds.map(|v1::Bounds { start, end }| Bounds { start, end }),
        is_manual: manual,
    })
}

fn import_group(request: v1::BeginImportRequest) -> Result<ImportGroup, ApiError> {
    if request.group.as_ref().is_some_and(|group| group.sharding.is_some()) {
        return Err(validate::invalid(
            "group.sharding",
            "describe the ranges of an import with `BeginSharded`",
        ));
    }
    let source = request.source.ok_or_else(|| validate::invalid("source", "it is required"))?;
    let digest = source.digest[..]
        .try_into()
        .map_err(|_| validate::invalid("source.digest", "it must have 32 bytes"))?;
    let execution =
        (request.execution != 0).then(|| ExecutionVersion::try_from(request.execution)).transpose();
    Ok(ImportGroup {
        create: validate::create_group(&request.group.unwrap_or_default())?,
        execution: execution.map_err(|error| validate::invalid("execution", error.to_string()))?,
        source: ImportSource {
            cluster: source.cluster,
            group: GroupId(source.group),
            name: validate::name("source.name", &source.name)?,
            index: source.index,
            term: source.term,
            time_ms: source.time_ms,
            digest: StateDigest(digest),
            previous_plugins: (request.previous_plugins.iter())
                .map(|reference| validate::name("previous_plugins", reference))
                .collect::<Result<_, _>>()?,
        },
        replace: request.replace,
        paused: request.paused,
    })
}

fn token(exported: v1::ExportedToken) -> Result<Token, ApiError> {
    let token = exported.token.unwrap_or_default();
    NewToken::check_name(&token.name).map_err(|error| validate::invalid("name", error.to_string()))?;
    let secret = SecretDigest::try_from(&exported.secret_digest[..]);
    Ok(Token {
        id: TokenId(token.id),
        grant: tenancy::token_grant(tenancy::tenant_name(&token.tenant)?, token.role(), &token.namespaces)?,
        secret: secret.map_err(|error| validate::invalid("secret_digest", error.to_string()))?,
        name: token.name,
        expires_ms: (token.expires_ms > 0).then_some(token.expires_ms),
        created_ms: token.created_ms,
        created_by: token.created_by,
        // The catalog assigns the index.
        index: 0,
    })
}
