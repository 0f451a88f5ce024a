//! Parses an HTTP request into its path, parameters and credential.

use super::reply::Reply;
use super::upload::Upload;
use super::{body, form};
use crate::callers::{Caller, Secret};
use crate::fields::{Fields, or_default};
use crate::gateway::Gateway;
use crate::profile;
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::Identity;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE};
use hyper::{HeaderMap, Method, Request};
use nacos_rules::listeners::Profile;
use nacos_rules::{DEFAULT_NAMESPACE, check_namespace};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::str::FromStr;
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
    pub(super) upload: Option<Upload>,
    remote: SocketAddr,
}

pub(super) fn without_context(path: &str) -> &str {
    path.strip_prefix(CONTEXT_PATH).unwrap_or(path)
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
        let (path, query) = (head.uri.path(), head.uri.query().unwrap_or_default());
        let mut request = Self {
            gateway,
            // hyper omits the body of a response to HEAD.
            method: if head.method == Method::HEAD { Method::GET } else { head.method },
            path: without_context(path).to_owned(),
            headers: head.headers,
            parameters: Value::Null,
            upload: None,
            remote,
        };
        let content_type = request.header(CONTENT_TYPE.as_str()).unwrap_or_default().to_owned();
        if request.accepts_upload()
            && let Ok(boundary) = multer::parse_boundary(&content_type)
        {
            request.parameters = form::parameters(query, "", b"")?;
            (request.parameters, request.upload) =
                request.read_upload(query, boundary, body, body_timeout).await?;
            if !request.is_import() {
                return Err(form::not_a_form());
            }
        } else {
            let body = body::read(&request.headers, body, body::BODY_BYTES_MAX, body_timeout).await?;
            request.parameters = form::parameters(query, &content_type, &body)?;
        }
        Ok(request)
    }

    pub(super) fn is_v1(&self) -> bool {
        self.path.starts_with("/v1/")
    }

    /// Returns the reply of a call that has an envelope even in version 1 of the API.
    pub(super) fn enveloped(&self, message: &str, data: Value) -> Reply {
        if self.is_v1() { json!({ "code": 200, "message": message, "data": data }) } else { data }.into()
    }

    pub(super) fn required_text(&self, name: &str) -> Result<&str, Refusal> {
        match self.fields().text(name) {
            "" => Err(RefusalKind::MissingParameter.with_message(format!("Param '{name}' is required."))),
            text => Ok(text),
        }
    }

    pub(super) fn optional_integer<T: FromStr<Err = std::num::ParseIntError>>(
        &self,
        name: &str,
    ) -> Result<Option<T>, Refusal> {
        self.required_text(name).ok().map(str::parse).transpose().map_err(|error| {
            RefusalKind::Invalid
                .with_message(format!("Param '{name}' must be a non-negative integer: {error}."))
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
        match self.aliased_text(["namespaceId", "tenant"]) {
            "" if self.is_import() => self.fields().text("namespace"),
            namespace => namespace,
        }
    }

    /// Returns the validated namespace, which defaults to `public`.
    pub(super) fn checked_namespace(&self) -> Result<String, Refusal> {
        let namespace = or_default(self.namespace(), DEFAULT_NAMESPACE);
        check_namespace(&namespace).map_err(|reason| RefusalKind::Invalid.with_message(reason))?;
        Ok(namespace)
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
        let credential = find_credential(&self.headers, self.fields());
        self.gateway.callers.authenticate(credential.as_ref().map(Secret::reveal)).await
    }

    /// Fails early if the caller may not read the namespace or, unless the method is GET, write to it.
    pub(super) async fn authorize(&self) -> Result<(), Refusal> {
        self.gateway.authorize(&*self.identity().await?, self.namespace(), self.method != Method::GET)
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
