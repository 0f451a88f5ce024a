//! Implements `quorate issuer create`.

use super::{parse_name, parse_period, read_keys, report::IssuerReport};
use crate::{
    access::{
        oidc::{ProviderArguments, ProviderClient, parse_login_parameter},
        tokens::RoleArgument,
    },
    arguments::ServerArguments,
    shared::connection,
};
use clap::{Args, ValueEnum};
use quorate_catalog::limits::ISSUER_TEXT_BYTES_MAX;
use quorate_client::{
    ClientConfig, CreateIssuerRequest, IssuerSettings, RoleRule, SignInSettings, TokenRole,
};
use quorate_command::{
    failure::Failure,
    lines,
    output::{Output, note},
};
use quorate_proto::reason;
use quorate_types::{AUDIENCE_CLAIMS, check_name_part};
use std::{
    num::NonZeroU32,
    path::{Path, PathBuf},
};

/// The age at which discovered keys are stale by default.
const STALE_AFTER_DEFAULT_MS: u64 = 24 * 60 * 60 * 1_000;

/// `quorate issuer create`
#[derive(Args, Debug)]
pub(crate) struct CreateArguments {
    /// The issuer: tenant/name for end users, or name for operators.
    #[arg(value_name = "NAME", value_parser = parse_name)]
    name: String,
    /// The provider's issuer URL, exactly as in the `iss` claim of its JWTs.
    #[arg(long, value_name = "URL")]
    issuer: String,
    /// A value that the JWT's audience must contain; repeat it to accept any of several. For operators, the first is
    /// the OAuth client ID.
    #[arg(long = "audience", value_name = "AUDIENCE", required = true)]
    audiences: Vec<String>,
    /// The claims that can contain the audience. [default: aud]
    #[arg(long, value_name = "CLAIM", value_delimiter = ',', value_parser = AUDIENCE_CLAIMS)]
    audience_claims: Vec<String>,
    /// Read the public keys from this JSON Web Key Set, and do not contact the provider.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["provider_authorities", "scopes"])]
    #[arg(conflicts_with_all = ["client_secret_file", "login_parameters"])]
    keys: Option<PathBuf>,
    /// For end users: the groups that they may call, each as tenant/name, or as a prefix that ends with `*`.
    #[arg(long, value_name = "GROUP", value_delimiter = ',')]
    groups: Vec<String>,
    /// For end users: the claims that plugins see, such as org or realm_access.roles. They are stored in the log and in backups.
    #[arg(long, value_name = "CLAIM", value_delimiter = ',')]
    claims: Vec<String>,
    /// For end users: the requests per second that each user may send to each node. [default: 20]
    #[arg(long, value_name = "N")]
    rate: Option<NonZeroU32>,
    /// For operators: give a role to those whose claim has this value; may be repeated. The first match applies.
    #[arg(long = "role", value_name = "CLAIM:VALUE=[TENANT/]ROLE", value_parser = parse_rule)]
    #[arg(conflicts_with_all = ["groups", "claims", "rate"])]
    roles: Vec<RoleRule>,
    /// For operators: the scopes to request in addition to openid.
    #[arg(long, value_name = "SCOPE", value_delimiter = ',', default_value = "email,profile")]
    #[arg(conflicts_with_all = ["groups", "claims", "rate"])]
    scopes: Vec<String>,
    /// For operators: let a rule for `email` match a JWT that has no `email_verified`. Use it only if nobody can
    /// choose their own address.
    #[arg(long, conflicts_with_all = ["groups", "claims", "rate"])]
    trust_email: bool,
    /// For operators: read the client secret from this file, if the provider demands one. Anyone who can reach a node
    /// can read the secret.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["groups", "claims", "rate"])]
    client_secret_file: Option<PathBuf>,
    /// For operators: set a parameter of the authorization request of `quorate login`; may be repeated. An empty value,
    /// as in `prompt=`, omits the parameter.
    #[arg(long = "login-parameter", value_name = "NAME=VALUE", value_parser = parse_login_parameter)]
    #[arg(conflicts_with_all = ["groups", "claims", "rate"])]
    login_parameters: Vec<String>,
    /// Report a problem if the keys were not synchronized for this long, or `never`. [default: 1d, or never with
    /// --keys]
    #[arg(long = "stale-after", value_name = "TIME", value_parser = parse_stale_after_ms)]
    stale_after_ms: Option<u64>,
    /// Replace an existing issuer of this name. Its open streams end.
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    provider: ProviderArguments,
    #[command(flatten)]
    server: ServerArguments,
}

pub(super) async fn run(arguments: CreateArguments, output: Output) -> Result<(), Failure> {
    let CreateArguments { name, mut scopes, audiences, login_parameters, .. } = arguments;
    let is_for_users = name.contains('/');
    let (option, is_missing) = if is_for_users {
        ("--groups", arguments.groups.is_empty())
    } else {
        ("--role", arguments.roles.is_empty())
    };
    if is_missing {
        let remedy = "use TENANT/NAME with --groups for end users, or NAME with --role for operators";
        return Err(Failure::usage(format!("the issuer {name} needs {option}")).remedy(remedy));
    }
    let client_secret = arguments.client_secret_file.as_deref().map(read_client_secret).transpose()?;
    let needs_sign_in = client_secret.is_some() || !login_parameters.is_empty();
    let client = connection::client(&arguments.server, ClientConfig::default())?;
    let mut sign_in = None;
    let (keys, stale_after_default_ms) = if let Some(file) = &arguments.keys {
        (read_keys(file)?, 0)
    } else {
        let authorities = arguments.provider.provider_authorities.as_deref();
        let provider = ProviderClient::new(&arguments.issuer, authorities, arguments.server.timeout)?;
        let (discovery, keys) = provider.discover().await?;
        let endpoints = discovery.authorization_endpoint.zip(discovery.token_endpoint);
        if !is_for_users && let Some((authorization, token)) = endpoints {
            scopes.retain(|scope| scope != "openid");
            sign_in = Some(SignInSettings {
                authorization_endpoint: provider.endpoint(&authorization)?.into(),
                token_endpoint: provider.endpoint(&token)?.into(),
                scopes,
                client_secret: client_secret.unwrap_or_default(),
                login_parameters,
            });
        }
        (keys, STALE_AFTER_DEFAULT_MS)
    };
    if needs_sign_in && sign_in.is_none() {
        let remedy = "omit --client-secret-file and --login-parameter";
        return Err(Failure::usage("the provider has no endpoints for signing in").remedy(remedy));
    }
    let mut audiences = audiences.into_iter();
    let settings = IssuerSettings {
        url: arguments.issuer,
        audience: audiences.next().unwrap_or_default(),
        other_audiences: audiences.collect(),
        audience_claims: arguments.audience_claims,
        trusts_email: arguments.trust_email,
        groups: arguments.groups,
        claims: arguments.claims,
        requests_per_second_max: arguments.rate.map_or(0, NonZeroU32::get),
        roles: arguments.roles,
        sign_in,
        keys_stale_after_ms: arguments.stale_after_ms.unwrap_or(stale_after_default_ms),
    };
    let request = CreateIssuerRequest {
        name: name.clone(),
        settings: Some(settings.clone()),
        keys: keys.to_json(),
        replace: arguments.replace,
    };
    let issuer = client.create_issuer(request).await?;
    // A node of 0.4.0 drops the fields that it does not know.
    if issuer.settings.as_ref() != Some(&settings) {
        let message = format!("the node runs an older release, and has stored {name} without some options");
        return Err(Failure::new(reason::NOT_FINALIZED, message).remedy(
            "upgrade all nodes, run `quorate cluster finalize`, and repeat this command with --replace",
        ));
    }
    if !keys.ids().eq(issuer.key_ids.iter().map(String::as_str)) {
        note(&format!(
            "warning: {name} exists, and keeps its other keys; update them with `quorate issuer sync`"
        ));
    }
    warn_about(&settings);
    output.print(&IssuerReport::from(issuer))?;
    if arguments.keys.is_none() && !output.is_json() {
        note(&format!(
            "Nodes never fetch keys. Keep them current with `quorate issuer sync {name} --every 5m`."
        ));
    }
    Ok(())
}

fn warn_about(settings: &IssuerSettings) {
    // Release 0.4.0 took the whole value as one audience, and an audience may contain commas.
    let mut audiences = settings.other_audiences.iter().chain([&settings.audience]);
    if let Some(audience) = audiences.find(|audience| audience.contains(',')) {
        let repeated = audience.replace(',', " --audience ");
        note(&format!(
            "warning: `{audience}` is one audience; for several, use --replace --audience {repeated}"
        ));
    }
    match &settings.sign_in {
        None if !settings.roles.is_empty() => note(
            "warning: no endpoints were discovered, so `quorate login` and the console cannot use this issuer",
        ),
        Some(sign_in) if !sign_in.client_secret.is_empty() => note(
            "warning: anyone who can reach a node can read the client secret; allow this client only to sign people in",
        ),
        _ => {}
    }
}

fn read_client_secret(path: &Path) -> Result<String, Failure> {
    // The limit leaves room for white space.
    let text = lines::read_text(path, 2 * ISSUER_TEXT_BYTES_MAX)?;
    let secret = text.trim();
    // Google offers a JSON file for download.
    if secret.is_empty() || secret.starts_with("{\"") || secret.contains(char::is_control) {
        let message = format!("{} does not contain a client secret", path.display());
        return Err(Failure::usage(message).remedy("save only the secret itself, on one line"));
    }
    Ok(secret.to_owned())
}

/// Returns 0 for `never`, as the API does.
fn parse_stale_after_ms(text: &str) -> Result<u64, String> {
    if text == "never" {
        return Ok(0);
    }
    u64::try_from(parse_period(text)?.as_millis()).map_err(|error| error.to_string())
}

/// Parses a role rule. The claim ends at the first colon, except for that of `://` and those written as `\:`.
fn parse_rule(text: &str) -> Result<RoleRule, String> {
    const EXPECTED: &str =
        "expected CLAIM:VALUE=ROLE or CLAIM:VALUE=TENANT/ROLE, such as groups:sre=operator";
    let (condition, grant) = text.rsplit_once('=').ok_or(EXPECTED)?;
    let (claim, value) = condition
        .match_indices(':')
        .map(|(colon, _)| (&condition[..colon], &condition[colon + 1..]))
        .find(|(claim, value)| !claim.ends_with('\\') && !value.starts_with("//"))
        .filter(|(claim, value)| !claim.is_empty() && !value.is_empty())
        .ok_or(EXPECTED)?;
    let (tenant, role) = grant.split_once('/').unwrap_or(("", grant));
    // An unset shell variable must not turn a tenant's role into one of the cluster.
    if grant.contains('/') {
        check_name_part(tenant).map_err(|error| error.to_string())?;
    }
    let role = RoleArgument::from_str(role, false)
        .map_err(|_| format!("unknown role `{role}`; `quorate token create --help` lists the roles"))?;
    Ok(RoleRule {
        claim: claim.replace("\\:", ":"),
        value: value.to_owned(),
        role: TokenRole::from(role).into(),
        tenant: tenant.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn role_rules_allow_the_claims_and_values_of_common_providers() {
        for (text, expected) in [
            ("groups:sre=admin", ["groups", "sre", ""]),
            ("groups:cn=a,dc=b=acme/admin", ["groups", "cn=a,dc=b", "acme"]),
            ("sub:repo:acme/shop:ref:main=admin", ["sub", "repo:acme/shop:ref:main", ""]),
            ("https://id.example/roles:sre=admin", ["https://id.example/roles", "sre", ""]),
            (r"cognito\:groups:sre=admin", ["cognito:groups", "sre", ""]),
        ] {
            let rule = parse_rule(text).expect(text);
            assert_eq!(rule.role(), TokenRole::Admin);
            assert_eq!([rule.claim, rule.value, rule.tenant], expected);
        }
        for text in ["admin", "groups=admin", "groups:=admin", ":a=admin", "a:b=root", "a:b=/admin"] {
            parse_rule(text).expect_err(text);
        }
    }
}
