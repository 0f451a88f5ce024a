//! Serves a Unix socket in the data directory, which only the node's own user and root may use. Operators use
//! it to replace a lost cluster admin token, and to reload the configuration.
//!
//! A client writes a `CreateTokenRequest`, shuts down its write half, and reads a status byte and a message:
//! 0 and a `CreateTokenResponse`, or 1 and a `Failure`. To reload the configuration it writes
//! [`LOCAL_RELOAD`] instead, and the response is a `ReloadNodeResponse`.

use super::{ApiError, reload::reload, tenancy, validate};
use prost::Message;
use quorate_catalog::{Action, Caller, Grant, Principal};
use quorate_proto::v1;
use quorate_runtime::{Deadline, NodeHandle, RequestError, on_behalf_of};
use quorate_types::{TenantName, TokenId};
use std::{fs, io, os::unix::fs::MetadataExt, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{UnixListener, UnixStream},
    time::timeout,
};

/// The file name of the socket in the data directory.
pub const LOCAL_SOCKET: &str = "local.sock";
/// The request to reload the configuration. No protobuf message begins with a zero byte, so an older node refuses
/// it instead of creating a token.
pub const LOCAL_RELOAD: &[u8] = b"\0reload";
/// The status bytes with which a response starts.
const STATUS_OK: u8 = 0;
const STATUS_ERROR: u8 = 1;
/// The maximum size of a request.
const REQUEST_BYTES_MAX: u64 = 4096;
/// The timeout for reading a request, and the backoff after `accept` fails.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The user ID of root.
const ROOT_UID: u32 = 0;

/// Serves the socket's clients one at a time. Returns only if the socket cannot be bound.
pub(super) async fn serve(node: NodeHandle) {
    let path = node.config.current().data_directory.join(LOCAL_SOCKET);
    // Remove the socket that an earlier process may have left.
    let _ = fs::remove_file(&path);
    let bound = UnixListener::bind(&path).and_then(|listener| Ok((listener, fs::metadata(&path)?.uid())));
    let (listener, owner) = match bound {
        Ok(bound) => bound,
        Err(error) => {
            let path = path.display();
            tracing::warn!(
                "`token recover` and `node reload --folder` are unavailable: failed to bind {path}: {error}"
            );
            return;
        }
    };
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                if let Err(error) = handle_client(&node, stream, owner).await {
                    tracing::warn!(%error, "local socket request failed");
                }
            }
            Err(error) => {
                tracing::warn!(%error, "failed to accept local socket connection");
                tokio::time::sleep(REQUEST_TIMEOUT).await;
            }
        }
    }
}

async fn handle_client(node: &NodeHandle, mut stream: UnixStream, owner: u32) -> io::Result<()> {
    // Check the client's user ID, rather than rely on the permissions of the socket file.
    let user = stream.peer_cred()?.uid();
    if user != owner && user != ROOT_UID {
        return Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            format!("permission denied for user {user}"),
        ));
    }
    let mut request = Vec::new();
    let (read, mut write) = stream.split();
    timeout(REQUEST_TIMEOUT, read.take(REQUEST_BYTES_MAX).read_to_end(&mut request)).await??;
    let response = match request.as_slice() {
        LOCAL_RELOAD => reload_audited(node).await.map(|reloaded| reloaded.encode_to_vec()),
        request => create_token(node, request).await.map(|created| created.encode_to_vec()),
    };
    let encoded = match response {
        Ok(response) => [&[STATUS_OK], response.as_slice()].concat(),
        Err(error) => [&[STATUS_ERROR], error.to_failure().encode_to_vec().as_slice()].concat(),
    };
    write.write_all(&encoded).await?;
    write.shutdown().await
}

async fn reload_audited(node: &NodeHandle) -> Result<v1::ReloadNodeResponse, ApiError> {
    let audit = node.authorizer.audit_action(
        &Caller { principal: Principal::Local, address: None },
        Action::ReloadNode,
        &None::<TenantName>,
    );
    let reloaded = reload(node).await;
    audit.finish(reloaded.as_ref().err().map(ApiError::reason));
    reloaded
}

async fn create_token(node: &NodeHandle, request: &[u8]) -> Result<v1::CreateTokenResponse, ApiError> {
    let request = v1::CreateTokenRequest::decode(request)
        .map_err(|error| validate::invalid("the request", error.to_string()))?;
    let deadline = Deadline::after(node.config.current().request_timeout_default);
    let mut spec = tenancy::token_spec(request)?;
    if spec.replaces.is_none() && spec.grant == Grant::Admin {
        spec.replaces = lost_token(node, deadline).await?;
    }
    let caller = Caller { principal: Principal::Local, address: None };
    let owner = spec.grant.tenant().cloned();
    let audit = node.authorizer.audit_action(&caller, Action::CreateToken, &owner).only_on_failure();
    let created = on_behalf_of(caller, node.tenants.create_token(spec, deadline)).await;
    audit.finish(created.as_ref().err().map(RequestError::reason));
    let (token, text) = created?;
    Ok(v1::CreateTokenResponse { token: Some(tenancy::token(&token)), text })
}

/// Returns the cluster admin token to replace, or `None` if there is none. Fails if there are several,
/// because the lost one cannot be identified.
async fn lost_token(node: &NodeHandle, deadline: Deadline) -> Result<Option<TokenId>, ApiError> {
    let state = node.tenants.state(deadline).await?;
    let admins: Vec<_> = state.access().tokens().filter(|token| token.grant == Grant::Admin).collect();
    match admins.as_slice() {
        [] => Ok(None),
        [token] => Ok(Some(token.id)),
        several => {
            let names = several.iter().map(|token| format!("{} ({})", token.id, token.name));
            let names = names.collect::<Vec<_>>().join(", ");
            Err(validate::invalid(
                "the lost token",
                format!("specify the ID of one of these admin tokens: {names}"),
            ))
        }
    }
}
