//! Implements `quorate login` and `quorate logout`, and supplies the stored login to other commands.

mod flow;
mod refresh;
mod store;
#[cfg(test)]
mod tests;

pub(crate) use refresh::attach;

use super::{
    oidc::{ProviderArguments, ProviderClient, parse_login_parameter},
    tokens::role_name,
};
use crate::{arguments::ServerArguments, shared::connection};
use clap::Args;
use quorate_client::{ClientConfig, SignInProvider};
use quorate_command::{
    failure::Failure,
    output::{Output, Report, note, time},
};
use quorate_os::BROWSER_PROGRAM;
use quorate_proto::reason;
use reqwest::Url;
use serde::Serialize;
use std::{path, process::Stdio};
use store::{Login, Store};
use tokio::process::Command;

const HELP: &str = "The login is stored in $XDG_CONFIG_HOME/quorate/logins, or ~/.config/quorate/logins. Later commands use it if they name the same servers, and have no other token.";

/// `quorate login`
#[derive(Args, Debug)]
#[command(after_help = HELP)]
pub(crate) struct LoginArguments {
    /// The issuer to sign in with. [default: the only one]
    #[arg(value_name = "NAME")]
    name: Option<String>,
    /// Only print the URL, and do not open a browser.
    #[arg(long)]
    no_browser: bool,
    /// The port of the redirect URI, `http://127.0.0.1:PORT/callback`. [default: a free port]
    #[arg(long)]
    port: Option<u16>,
    /// Set a parameter of the authorization request; may be repeated. An empty value omits the parameter: `prompt=`
    /// omits the `prompt=consent` that goes with the scope offline_access.
    #[arg(long = "parameter", value_name = "NAME=VALUE", value_parser = parse_login_parameter)]
    parameters: Vec<String>,
    #[command(flatten)]
    provider: ProviderArguments,
    #[command(flatten)]
    server: ServerArguments,
}

/// `quorate logout`
#[derive(Args, Debug)]
pub(crate) struct LogoutArguments {
    /// The node addresses that `quorate login` was given. [default: the environment variable QUORATE_SERVER, or
    /// 127.0.0.1:7300]
    #[arg(long, short, value_name = "ADDRESS", value_delimiter = ',')]
    server: Vec<String>,
}

pub(crate) async fn login(arguments: LoginArguments, output: Output) -> Result<(), Failure> {
    let client = connection::anonymous_client(&arguments.server, ClientConfig::default())?;
    let servers = connection::selected_addresses(&arguments.server.server);
    let store = Store::from_environment(&servers).ok_or_else(|| {
        Failure::new(reason::FILE_FAILED, "there is no directory for the login").remedy("set XDG_CONFIG_HOME")
    })?;
    let mut provider = select(client.list_sign_in_providers().await?, arguments.name.as_deref())?;
    provider.sign_in.get_or_insert_default().login_parameters.extend(arguments.parameters);
    // Later commands refresh the login from other directories.
    let authorities =
        arguments.provider.provider_authorities.map(|file| path::absolute(&file).unwrap_or(file));
    let http = ProviderClient::new(&provider.url, authorities.as_deref(), arguments.server.timeout)?;
    let show = |url: &Url| {
        note(&format!("To sign in with {}, open this URL in a browser:\n{url}", provider.name));
        if !arguments.no_browser {
            open_browser(url);
        }
    };
    let tokens = flow::sign_in(&http, &provider, arguments.port.unwrap_or(0), show).await?;

    client.replace_token(&tokens.id_token)?;
    let caller = client.caller().await?.ok_or_else(|| {
        Failure::new(reason::TOKEN_INVALID, "the cluster ignored the provider's ID token")
            .remedy("check that `quorate issuer list` still shows the issuer, and sign in again")
    })?;
    let report = SignedIn {
        issuer: provider.name,
        role: role_name(caller.role()),
        name: caller.name,
        tenant: Some(caller.tenant).filter(|tenant| !tenant.is_empty()),
        expires_ms: caller.expires_ms,
        refreshes: tokens.refresh_token.is_some(),
    };
    let sign_in = provider.sign_in.unwrap_or_default();
    store.lock()?.save(&Login {
        issuer_url: provider.url,
        client_id: provider.client_id,
        client_secret: Some(sign_in.client_secret).filter(|secret| !secret.is_empty()),
        token_endpoint: sign_in.token_endpoint,
        provider_authorities: authorities,
        requires_tls: connection::authorities(&arguments.server).is_some(),
        id_token: tokens.id_token,
        refresh_token: tokens.refresh_token,
    })?;
    if connection::explicit_token(&arguments.server) != Ok(None) {
        note("warning: commands use QUORATE_TOKEN or --token-file, if given, instead of this login");
    }
    output.print(&report)
}

pub(crate) fn logout(arguments: &LogoutArguments, output: Output) -> Result<(), Failure> {
    let servers = connection::selected_addresses(&arguments.server);
    let removed = Store::from_environment(&servers).map_or(Ok(false), |store| store.remove())?;
    output.print(&SignedOut { servers, removed })
}

fn select(mut providers: Vec<SignInProvider>, name: Option<&str>) -> Result<SignInProvider, Failure> {
    if providers.is_empty() {
        return Err(Failure::new(reason::ISSUER_NOT_FOUND, "the cluster has no issuer to sign in with")
            .remedy("use a token, or ask an admin to run `quorate issuer create` with --role"));
    }
    let names: Vec<_> = providers.iter().map(|provider| provider.name.as_str()).collect();
    let remedy = format!("run `quorate login NAME` with one of: {}", names.join(", "));
    providers.retain(|provider| name.is_none_or(|name| name == provider.name));
    let failure = match (<[_; 1]>::try_from(providers), name) {
        (Ok([provider]), _) => return Ok(provider),
        (_, Some(name)) => Failure::new(reason::ISSUER_NOT_FOUND, format!("cannot sign in with {name}")),
        (_, None) => Failure::usage("the cluster has several issuers"),
    };
    Err(failure.remedy(remedy))
}

fn open_browser(url: &Url) {
    let mut command = Command::new(BROWSER_PROGRAM);
    command.arg(url.as_str()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // The URL is printed too, so a machine without a browser needs no warning.
    if let Err(error) = command.spawn() {
        tracing::debug!("cannot run {BROWSER_PROGRAM}: {error}");
    }
}

#[derive(Serialize)]
struct SignedIn {
    issuer: String,
    name: String,
    role: &'static str,
    tenant: Option<String>,
    expires_ms: u64,
    /// Whether the provider issued a refresh token.
    refreshes: bool,
}

impl Report for SignedIn {
    fn human(&self) -> String {
        let scope =
            self.tenant.as_ref().map_or_else(|| "cluster".to_owned(), |name| format!("tenant {name}"));
        let until = if self.refreshes { String::new() } else { format!(", until {}", time(self.expires_ms)) };
        format!("signed in as {}, with the role {} in the {scope}{until}", self.name, self.role)
    }
}

#[derive(Serialize)]
struct SignedOut {
    servers: Vec<String>,
    removed: bool,
}

impl Report for SignedOut {
    fn human(&self) -> String {
        format!(
            "{} {}",
            if self.removed { "signed out of" } else { "not signed in to" },
            self.servers.join(",")
        )
    }
}
