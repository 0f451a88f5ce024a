//! Parses an HTTP request into its path, parameters and credential.

use super::{body, form};
use crate::callers::{Caller, Identity, Secret};
use crate::fields::Fields;
use crate::gateway::Gateway;
use crate::profile;
use crate::refusal::Refusal;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE};
use hyper::{HeaderMap, Method, Request};
use nacos_rules::listeners::Profile;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The path prefix of the Nacos API, which clients may omit.
const CONTEXT_PATH: &str = "/nacos";

/// A parsed HTTP request, with its query and form parameters merged.
pub(crate) struct HttpRequest<'gateway> {
    pub(crate) gateway: &'gateway Gateway,
    pub(crate) method: Method,
    /// The path without the `/nacos` prefix.
    pub(crate) path: String,
    pub(crate) headers: HeaderMap,
    parameters: Value,
    /// The caller's access token or password, if it sent one.
    credential: Option<Secret>,
    remote: SocketAddr,
}

pub(crate) fn url_decode(text: &str) -> String {
    percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned()
}

/// Extracts the access token or, for clients that never log in, the password.
fn find_credential(headers: &HeaderMap, fields: Fields<'_>) -> Option<Secret> {
    let bearer = || {
        let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
    };
    let parameter = |name: &str| fields.optional_text(name).filter(|text| !text.is_empty());
    let header = || headers.get("accessToken")?.to_str().ok().filter(|text| !text.is_empty());
    parameter("accessToken")
        .or_else(header)
        .or_else(bearer)
        .or_else(|| parameter("password"))
        .map(Secret::new)
}

impl<'gateway> HttpRequest<'gateway> {
    pub(crate) async fn read(
        gateway: &'gateway Gateway,
        request: Request<Incoming>,
        remote: SocketAddr,
        body_timeout: Duration,
    ) -> Result<Self, Refusal> {
        let (head, body) = request.into_parts();
        let body = body::read(&head.headers, body, body_timeout).await?;
        let path = head.uri.path();
        let content_type = head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let parameters =
            form::parameters(head.uri.query().unwrap_or_default(), content_type.unwrap_or_default(), &body)?;
        Ok(Self {
            gateway,
            // hyper omits the body of a response to HEAD.
            method: if head.method == Method::HEAD { Method::GET } else { head.method },
            path: path.strip_prefix(CONTEXT_PATH).unwrap_or(path).to_owned(),
            credential: find_credential(&head.headers, Fields(&parameters)),
            headers: head.headers,
            parameters,
            remote,
        })
    }

    pub(crate) fn fields(&self) -> Fields<'_> {
        Fields(&self.parameters)
    }

    /// Returns a parameter whose name differs between API versions, or an empty string if it is absent.
    pub(crate) fn aliased_text(&self, names: [&str; 2]) -> &str {
        self.fields().aliased_text(names)
    }

    pub(crate) fn namespace(&self) -> &str {
        self.aliased_text(["namespaceId", "tenant"])
    }

    pub(crate) fn group(&self) -> &str {
        self.aliased_text(["groupName", "group"])
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    pub(crate) fn profile(&self) -> Profile {
        profile::from_headers(&self.headers, self.remote)
    }

    /// Authenticates the request.
    pub(crate) async fn identity(&self) -> Result<Arc<Identity>, Refusal> {
        self.gateway.callers.authenticate(self.credential.as_ref().map(Secret::reveal)).await
    }

    pub(crate) async fn caller(&self) -> Result<Caller, Refusal> {
        let user = self
            .fields()
            .optional_text("srcUser")
            .unwrap_or(self.aliased_text(["src_user", "username"]))
            .to_owned();
        Ok(Caller { identity: self.identity().await?, user, ip: self.remote.ip().to_string() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn credential_lookup_prefers_access_token_then_bearer_header_then_password() {
        let credential = |headers: &[(&'static str, &'static str)], parameters: Value| {
            let headers = headers
                .iter()
                .map(|(name, value)| (name.parse().expect("a name"), value.parse().expect("a value")));
            find_credential(&headers.collect(), Fields(&parameters)).map(|secret| secret.reveal().to_owned())
        };
        let bearer = [("authorization", "Bearer b")];
        let all = json!({ "accessToken": "a", "username": "u", "password": "p" });
        assert_eq!(credential(&bearer, all).as_deref(), Some("a"));
        assert_eq!(credential(&bearer, json!({ "accessToken": "", "password": "p" })).as_deref(), Some("b"));
        assert_eq!(
            credential(&[("authorization", "Basic b")], json!({ "password": "p" })).as_deref(),
            Some("p")
        );
        assert_eq!(credential(&[], json!({ "username": "u" })), None);
    }
}
