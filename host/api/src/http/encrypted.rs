//! Refuses plaintext requests on a node that requires TLS.

use super::{Http, refused::Refused};
use crate::ApiError;
use quorate_proto::reason;
use quorate_tls::{ConnectionInfo, Plain};
use tonic::codegen::http::{Extensions, Uri};

/// The path prefixes that are always served without TLS. Probes reveal nothing, and the peer service enforces
/// its own TLS policy.
const OPEN: [&str; 4] = ["/healthz", "/readyz", "/grpc.health.v1.Health/", "/quorate.peer.v1.Peer/"];

impl Http {
    /// Refuses a request that arrived without TLS, if the node requires TLS.
    pub(super) fn check_encryption(&self, uri: &Uri, extensions: &Extensions) -> Result<(), Refused> {
        let has_to = self.node.config.current().tls.as_ref().is_some_and(|tls| tls.plain == Plain::Nobody);
        let is_plain = || extensions.get::<ConnectionInfo>().is_none_or(ConnectionInfo::is_plain);
        let is_open = || OPEN.iter().any(|path| uri.path().starts_with(path));
        if !has_to || !is_plain() || is_open() {
            return Ok(());
        }
        self.node.metrics.record_refusal(reason::TLS_REQUIRED);
        Err(ApiError::TlsRequired.into())
    }
}
