//! Makes the requests to an OpenID Connect provider.

use super::{DISCOVERY_PATH, Form, is_loopback};
use clap::Args;
use quorate_command::{exit::Exit, failure::Failure};
use quorate_gateway::http;
use quorate_jwt::{KEY_SET_BYTES_MAX, KeySet};
use quorate_proto::reason;
use reqwest::{
    StatusCode, Url,
    header::{ACCEPT, CONTENT_TYPE, HeaderMap},
};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// A key set is the largest of a provider's responses.
const RESPONSE_BYTES_MAX: usize = KEY_SET_BYTES_MAX;
/// How much of a provider's text an error quotes.
const QUOTED_CHARACTERS_MAX: usize = 300;
/// What Entra ID's endpoints for all tenants have in their issuer URL, in place of a tenant's ID.
const TENANT_PLACEHOLDER: &str = "{tenantid}";

/// Options for connecting to a provider.
#[derive(Args, Debug)]
pub(crate) struct ProviderArguments {
    /// Trust only the CA certificates in this file for the provider. [default: those of the system]
    #[arg(long, value_name = "FILE")]
    pub(crate) provider_authorities: Option<PathBuf>,
}

/// A client of one provider. It follows no redirect, and uses no proxy.
pub(crate) struct ProviderClient {
    issuer: String,
    allows_http: bool,
    authorities: Option<Vec<Vec<u8>>>,
    timeout: Duration,
}

/// A provider's discovery document. A provider of workload identities has no endpoints for signing in.
#[derive(Debug, Deserialize)]
pub(crate) struct Discovery {
    issuer: String,
    pub(crate) jwks_uri: String,
    pub(crate) authorization_endpoint: Option<String>,
    pub(crate) token_endpoint: Option<String>,
}

/// The response of a token endpoint. That to a refresh may lack an ID token.
#[derive(Deserialize)]
pub(crate) struct Tokens<IdToken = String> {
    pub(crate) id_token: IdToken,
    pub(crate) refresh_token: Option<String>,
}

impl ProviderClient {
    /// Checks the issuer URL, and reads the CA certificates. `timeout` applies to each request.
    pub(crate) fn new(issuer: &str, authorities: Option<&Path>, timeout: Duration) -> Result<Self, Failure> {
        let url = secure_url(issuer, true).map_err(|failure| failure.exit(Exit::Usage))?;
        let authorities = authorities
            .map(quorate_tls::read_authorities)
            .transpose()
            .map_err(|error| Failure::usage(format!("--provider-authorities: {error}")))?;
        Ok(Self { issuer: issuer.to_owned(), allows_http: url.scheme() == "http", authorities, timeout })
    }

    /// Parses one of the provider's URLs, which may use plain HTTP only if the issuer URL does.
    pub(crate) fn endpoint(&self, url: &str) -> Result<Url, Failure> {
        secure_url(url, self.allows_http)
    }

    /// Fetches the discovery document, and the keys to which it refers.
    pub(crate) async fn discover(&self) -> Result<(Discovery, KeySet), Failure> {
        let url = self.endpoint(&format!("{}{DISCOVERY_PATH}", self.issuer.trim_end_matches('/')))?;
        let discovery: Discovery = serde_json::from_slice(&self.get(&url).await?)
            .map_err(|_| unusable(&url, "expected a JSON object with `issuer` and `jwks_uri`"))?;
        if discovery.issuer.contains(TENANT_PLACEHOLDER) {
            let example = quote(&discovery.issuer).replace(TENANT_PLACEHOLDER, "TENANT_ID");
            return Err(unusable(
                &url,
                "it is for all tenants of Entra ID, but each tenant is a separate issuer",
            )
            .remedy(format!("use the issuer URL {example}, with your directory (tenant) ID")));
        }
        if discovery.issuer != self.issuer {
            let cause = format!("it names the issuer {}, not {}", quote(&discovery.issuer), self.issuer);
            return Err(unusable(&url, cause).remedy("use the exact issuer URL, including any final slash"));
        }
        let keys = self.fetch_keys(&discovery.jwks_uri).await?;
        Ok((discovery, keys))
    }

    /// Fetches the keys from the `jwks_uri` of the discovery document.
    pub(crate) async fn fetch_keys(&self, url: &str) -> Result<KeySet, Failure> {
        let url = self.endpoint(url)?;
        KeySet::parse(&String::from_utf8_lossy(&self.get(&url).await?))
            .map_err(|error| unusable(&url, error.to_string()))
    }

    /// Posts a form to a token endpoint. Fails with `TOKEN_INVALID` if the provider refuses it.
    pub(crate) async fn request_tokens<IdToken: DeserializeOwned>(
        &self,
        endpoint: &str,
        form: &[(&str, &str)],
    ) -> Result<Tokens<IdToken>, Failure> {
        let url = self.endpoint(endpoint)?;
        let (status, body) = self.send(&url, Some(Form::encode(form))).await?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        if let Some(error) = body["error"].as_str() {
            return Err(Failure::new(reason::TOKEN_INVALID, format!("{url} issued no token"))
                .cause(describe_error(error, body["error_description"].as_str().unwrap_or_default())));
        }
        check_status(&url, status)?;
        // The parser's error could quote a token.
        serde_json::from_value(body).map_err(|_| unusable(&url, "it contains no ID token"))
    }

    async fn get(&self, url: &Url) -> Result<Vec<u8>, Failure> {
        let (status, body) = self.send(url, None).await?;
        check_status(url, status).map(|()| body)
    }

    async fn send(&self, url: &Url, form: Option<String>) -> Result<(StatusCode, Vec<u8>), Failure> {
        let unreachable = |cause: String| {
            Failure::new(reason::UNREACHABLE, format!("cannot fetch {url}"))
                .cause(cause)
                .remedy("check that the provider is running; for a private CA, use --provider-authorities")
        };
        let failed = |error| unreachable(http::describe(error, self.timeout));
        let client = http::client(url, HeaderMap::new(), self.authorities.clone(), self.timeout)
            .map_err(unreachable)?;
        let request = match form {
            Some(form) => {
                client.post(url.clone()).header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form)
            }
            None => client.get(url.clone()),
        };
        let mut response = request.header(ACCEPT, "application/json, */*").send().await.map_err(failed)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
                return Err(unusable(url, format!("it exceeds {RESPONSE_BYTES_MAX} bytes")));
            }
            body.extend_from_slice(&chunk);
        }
        Ok((response.status(), body))
    }
}

fn secure_url(text: &str, allows_http: bool) -> Result<Url, Failure> {
    let is_secure =
        |url: &Url| url.scheme() == "https" || (allows_http && url.scheme() == "http" && is_loopback(url));
    Url::parse(text).ok().filter(is_secure).ok_or_else(|| {
        Failure::new(reason::INVALID_ARGUMENT, format!("{} is not an https URL", quote(text)))
            .remedy("use https; only a provider that is entirely on a loopback address may use http")
    })
}

fn check_status(url: &Url, status: StatusCode) -> Result<(), Failure> {
    if status.is_success() {
        Ok(())
    } else if status.is_server_error() {
        Err(Failure::new(reason::UNREACHABLE, format!("{url} responded with {status}"))
            .remedy("retry when the provider is available"))
    } else if status == StatusCode::TOO_MANY_REQUESTS {
        Err(Failure::new(reason::QUOTA_EXCEEDED, format!("{url} responded with {status}"))
            .remedy("retry later; for `issuer sync --every`, lengthen --poll"))
    } else {
        let hint = if status.is_redirection() { ", and redirects are not followed" } else { "" };
        Err(unusable(url, format!("its status is {status}{hint}")))
    }
}

fn unusable(url: &Url, cause: impl Into<String>) -> Failure {
    Failure::new(reason::INVALID_ARGUMENT, format!("cannot use the response of {url}"))
        .cause(cause)
        .remedy("check the issuer URL and the provider's settings")
}

/// Formats the fields `error` and `error_description` of an OAuth error.
pub(crate) fn describe_error(error: &str, description: &str) -> String {
    if description.is_empty() { quote(error) } else { quote(&format!("{error}: {description}")) }
}

/// Makes a provider's text safe for a terminal.
fn quote(text: &str) -> String {
    text.chars().take(QUOTED_CHARACTERS_MAX).collect::<String>().replace(char::is_control, " ")
}
