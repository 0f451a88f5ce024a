//! An issuer's settings, and their validation.

use super::{Grant, IssuerName};
use crate::limits::{ISSUER_LIST_ITEMS_MAX, ISSUER_TEXT_BYTES_MAX};
use quorate_types::{check_name_part, mask_tokens};
use std::net::Ipv4Addr;

/// The JWTs that an issuer accepts, and their permissions. `quorate.v1.IssuerSettings` documents the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IssuerSettings {
    pub url: String,
    pub audience: String,
    pub groups: Vec<String>,
    pub claims: Vec<String>,
    pub requests_per_second_max: u32,
    pub roles: Vec<RoleRule>,
    pub sign_in: Option<SignInSettings>,
    pub keys_stale_after_ms: u64,
}

/// Grants a role to the operators whose `claim` is or contains `value`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleRule {
    pub claim: String,
    pub value: String,
    pub grant: Grant,
}

/// The parameters of a provider's authorization code flow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignInSettings {
    pub authorization_endpoint: String,
    pub token_endpoint: String,
    pub scopes: Vec<String>,
}

/// A setting that an issuer cannot have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field} is not valid: {detail}")]
pub struct InvalidSetting {
    pub field: &'static str,
    pub detail: String,
}

impl IssuerSettings {
    /// Checks the settings of the named issuer. This runs before the change is proposed, so that a misplaced
    /// secret never reaches the log.
    pub fn validate(&self, name: &IssuerName) -> Result<(), InvalidSetting> {
        check_texts("url", [&self.url])?;
        check_texts("audience", [&self.audience])?;
        match name.tenant() {
            Some(tenant) => self.validate_for_users(tenant.as_str()),
            None => self.validate_for_operators(),
        }
    }

    fn validate_for_users(&self, tenant: &str) -> Result<(), InvalidSetting> {
        let misplaced = "it applies only to an issuer of operators, whose name has no tenant";
        require(self.roles.is_empty(), "roles", misplaced)?;
        require(self.sign_in.is_none(), "sign_in", misplaced)?;
        check_texts("claims", &self.claims)?;
        check_texts("groups", &self.groups)?;
        let is_pattern = |pattern: &String| {
            let example =
                pattern.strip_suffix('*').map_or_else(|| pattern.clone(), |prefix| format!("{prefix}a"));
            example
                .split_once('/')
                .is_some_and(|(owner, name)| owner == tenant && check_name_part(name).is_ok())
        };
        let expected =
            format!("expected one or more of `{tenant}/NAME`, `{tenant}/PREFIX*` and `{tenant}/*`");
        require(!self.groups.is_empty() && self.groups.iter().all(is_pattern), "groups", &expected)
    }

    fn validate_for_operators(&self) -> Result<(), InvalidSetting> {
        let misplaced = "it applies only to an issuer of end users, which is named `tenant/name`";
        require(self.groups.is_empty(), "groups", misplaced)?;
        require(self.claims.is_empty(), "claims", misplaced)?;
        require(self.requests_per_second_max == 0, "requests_per_second_max", misplaced)?;
        require(!self.roles.is_empty(), "roles", "an issuer of operators needs at least one role rule")?;
        check_texts("roles", self.roles.iter().map(|rule| &rule.claim))?;
        check_texts("roles", self.roles.iter().map(|rule| &rule.value))?;
        let Some(sign_in) = &self.sign_in else { return Ok(()) };
        for (field, url) in [
            ("authorization_endpoint", &sign_in.authorization_endpoint),
            ("token_endpoint", &sign_in.token_endpoint),
        ] {
            check_texts(field, [url])?;
            let expected =
                "expected an https URL, or an http URL on loopback, without credentials or a fragment";
            require(origin(url).is_some(), field, expected)?;
        }
        check_texts("scopes", &sign_in.scopes)?;
        require(sign_in.scopes.iter().all(|scope| !scope.contains(' ')), "scopes", "a scope has no spaces")
    }

    /// Whether one of the patterns matches `group`, which is given as `tenant/name`.
    pub(super) fn covers(&self, group: &str) -> bool {
        group.split_once('/').is_some_and(|(_, name)| self.covers_name(name))
    }

    /// Like `covers`, for the name of a group within the issuer's tenant.
    pub(super) fn covers_name(&self, name: &str) -> bool {
        let mut patterns = self.groups.iter().filter_map(|pattern| pattern.split_once('/'));
        patterns.any(|(_, pattern)| {
            pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix))
        })
    }

    /// The total length of the texts, in bytes.
    pub(crate) fn size(&self) -> usize {
        let rules = self.roles.iter().flat_map(|rule| [&rule.claim, &rule.value]);
        let sign_in = self.sign_in.iter().flat_map(|sign_in| {
            sign_in.scopes.iter().chain([&sign_in.authorization_endpoint, &sign_in.token_endpoint])
        });
        let texts = self.groups.iter().chain(&self.claims).chain([&self.url, &self.audience]);
        texts.chain(rules).chain(sign_in).map(String::len).sum()
    }
}

impl SignInSettings {
    /// The origin of the token endpoint. It is safe to include in a Content Security Policy.
    #[must_use]
    pub fn token_origin(&self) -> Option<&str> {
        origin(&self.token_endpoint)
    }
}

/// Returns the scheme, host and port of a plain https URL, or of an http URL on loopback.
fn origin(url: &str) -> Option<&str> {
    let (scheme, rest) = url.split_once("://")?;
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let is_port = |port: &str| !port.starts_with('+') && port.parse::<u16>().is_ok();
    let host =
        authority.rsplit_once(':').filter(|(_, port)| is_port(port)).map_or(authority, |(host, _)| host);
    let is_loopback =
        matches!(host, "localhost" | "[::1]") || host.parse::<Ipv4Addr>().is_ok_and(|ip| ip.is_loopback());
    let is_name =
        !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
    let is_secure =
        if is_loopback { matches!(scheme, "http" | "https") } else { is_name && scheme == "https" };
    let is_plain = path.bytes().all(|byte| byte.is_ascii_graphic() && !b"#\\\"<>".contains(&byte));
    url.strip_suffix(path).filter(|_| is_secure && is_plain)
}

fn check_texts<'a>(
    field: &'static str,
    texts: impl IntoIterator<Item = &'a String>,
) -> Result<(), InvalidSetting> {
    let too_many = format!("expected at most {ISSUER_LIST_ITEMS_MAX} items");
    let malformed = format!("expected 1 to {ISSUER_TEXT_BYTES_MAX} bytes without control characters");
    for (index, text) in texts.into_iter().enumerate() {
        require(index < ISSUER_LIST_ITEMS_MAX, field, &too_many)?;
        let is_valid = (1..=ISSUER_TEXT_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control);
        require(is_valid, field, &malformed)?;
        require(mask_tokens(text) == text.as_str(), field, "it must not contain a token")?;
    }
    Ok(())
}

fn require(is_valid: bool, field: &'static str, detail: &str) -> Result<(), InvalidSetting> {
    if is_valid { Ok(()) } else { Err(InvalidSetting { field, detail: detail.to_owned() }) }
}
