//! Refuses plaintext requests on a node that requires TLS.

use super::{HttpApi, error::HttpError};
use crate::ApiError;
use quorate_proto::reason;
use quorate_tls::{ConnectionInfo, PlaintextPolicy};
use tonic::codegen::http::{Extensions, Uri};

/// The path prefixes that are always served without TLS. Probes reveal nothing, and the peer service enforces
/// its own TLS policy.
const PLAINTEXT_PATHS: [&str; 4] =
    ["/healthz", "/readyz", "/grpc.health.v1.Health/", "/quorate.peer.v1.Peer/"];

impl HttpApi {
    /// Refuses a request that arrived without TLS, if the node requires TLS.
    pub(super) fn check_encryption(&self, uri: &Uri, extensions: &Extensions) -> Result<(), HttpError> {
        let requires_tls =
            self.node.config.current().tls.as_ref().is_some_and(|tls| tls.plain == PlaintextPolicy::Nobody);
        let is_plain = || extensions.get::<ConnectionInfo>().is_none_or(ConnectionInfo::is_plaintext);
        let is_exempt = || PLAINTEXT_PATHS.iter().any(|path| uri.path().starts_with(path));
        if !requires_tls || !is_plain() || is_exempt() {
            return Ok(());
        }
        self.node.metrics.record_refusal(reason::TLS_REQUIRED, None);
        Err(ApiError::TlsRequired.into())
    }
}
