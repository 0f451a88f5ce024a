//! Implements `quorate issuer`, which manages the OpenID Connect providers whose JWTs a cluster accepts.

mod create;
mod report;
mod sync;
mod test_token;

use crate::{arguments::ServerArguments, shared::connection};
use clap::{Args, Subcommand};
use quorate_catalog::IssuerName;
use quorate_client::ClientConfig;
use quorate_command::{exit::Exit, failure::Failure, lines, output::Output};
use quorate_jwt::{KEY_SET_BYTES_MAX, KeySet};
use quorate_types::{NameError, TenantName};
use report::{IssuerDeleted, IssuerList, IssuerReport};
use std::{path::Path, time::Duration};

pub(crate) const HELP: &str =
    "An issuer named TENANT/NAME authenticates end users. An issuer named NAME authenticates operators.

Examples:
  quorate issuer create acme/login --issuer https://id.example --audience shop --groups 'acme/shop-*'
  quorate issuer create staff --issuer https://id.example --audience quorate --role groups:sre=operator
  quorate issuer sync acme/login staff --every 5m";

/// `quorate issuer`
#[derive(Debug, Subcommand)]
pub(crate) enum IssuerCommand {
    /// Register an OpenID Connect provider, for end users or for operators.
    Create(Box<create::CreateArguments>),
    /// List issuers, and the age of their keys.
    List(ListArguments),
    /// Delete an issuer. Open streams with its JWTs end within 5 seconds.
    Delete(DeleteArguments),
    /// Copy the current keys of providers to the cluster, once or periodically.
    Sync(sync::SyncArguments),
    /// Print a JWT for a test user of `quorate dev --users`.
    TestToken(test_token::TestTokenArguments),
}

/// `quorate issuer list`
#[derive(Args, Debug)]
pub(crate) struct ListArguments {
    /// Filter by tenant.
    #[arg(long)]
    tenant: Option<TenantName>,
    #[command(flatten)]
    server: ServerArguments,
}

/// `quorate issuer delete`
#[derive(Args, Debug)]
pub(crate) struct DeleteArguments {
    /// The issuer: tenant/name or name.
    #[arg(value_name = "NAME", value_parser = parse_name)]
    name: String,
    #[command(flatten)]
    server: ServerArguments,
}

pub(crate) async fn run(command: IssuerCommand, output: Output) -> Result<Exit, Failure> {
    match command {
        IssuerCommand::Create(arguments) => create::run(*arguments, output).await?,
        IssuerCommand::List(ListArguments { tenant, server }) => {
            let client = connection::client(&server, ClientConfig::default())?;
            let issuers = client.list_issuers(tenant.as_ref().map(TenantName::as_str)).await?;
            output.print(&IssuerList { issuers: issuers.into_iter().map(IssuerReport::from).collect() })?;
        }
        IssuerCommand::Delete(DeleteArguments { name, server }) => {
            connection::client(&server, ClientConfig::default())?.delete_issuer(&name).await?;
            output.print(&IssuerDeleted { name })?;
        }
        IssuerCommand::Sync(arguments) => return sync::run(&arguments, output).await,
        IssuerCommand::TestToken(arguments) => test_token::run(arguments, output).await?,
    }
    Ok(Exit::Success)
}

fn parse_name(text: &str) -> Result<String, NameError> {
    text.parse::<IssuerName>().map(|name| name.to_string())
}

fn parse_period(text: &str) -> Result<Duration, String> {
    let period = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    if period.as_secs() == 0 { Err("the minimum is 1s".to_owned()) } else { Ok(period) }
}

/// Reads a key set. Parsing it here ensures that a private key never leaves this machine.
fn read_keys(path: &Path) -> Result<KeySet, Failure> {
    KeySet::parse(&lines::read_text(path, KEY_SET_BYTES_MAX)?).map_err(|error| {
        let message = format!("cannot use the keys in {}", path.display());
        Failure::usage(message)
            .remedy("save the document at the provider's `jwks_uri`, or omit --keys")
            .cause(error.to_string())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::Arguments;
    use quorate_jwt::SigningKey;

    #[test]
    fn key_file_is_read_or_its_fault_is_named() {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        let read = |bytes: &[u8]| {
            std::fs::write(&file, bytes).expect("written");
            read_keys(file.path()).map_err(|failure| failure.to_string())
        };
        let text = format!("\u{feff}{}\r\n", SigningKey::from_seed(&[1; 32]).key_set_json());
        read(text.as_bytes()).expect("a key set");
        for (bytes, expected) in [
            (text.encode_utf16().flat_map(u16::to_le_bytes).collect(), "UTF-16"),
            (text.replace("\"x\"", "\"d\"").into_bytes(), "private"),
            (b"-----BEGIN PUBLIC KEY-----".to_vec(), "expected a JSON Web Key Set"),
        ] {
            let failure = read(&bytes).expect_err(expected);
            assert!(failure.contains(expected), "{failure}");
        }
    }

    #[test]
    fn ineffective_or_unsafe_options_are_refused() {
        let parses =
            |line: &str| Arguments::parse_line(format!("quorate {line}").split(' ').map(Into::into)).is_ok();
        let create = "issuer create a --issuer https://id.example --audience b --role c:d=read";
        for (line, option) in [
            (create, "--groups a/*"),
            (create, "--keys k --scopes email"),
            (create, "--keys k --provider-authorities ca"),
            (create, "--stale-after 0s"),
            (create, "--audience-claims sub"),
            (create, "--keys k --client-secret-file s"),
            (create, "--login-parameter redirect_uri=https://other.example"),
            ("login", "--parameter prompt"),
            ("issuer sync a", "--poll 1m"),
            ("issuer sync a", "--every 0s"),
            ("issuer sync a", "a/b/c"),
            ("issuer test-token ada", "--claim org"),
            ("dev", "--users=0.0.0.0:7310"),
            ("dev", "--claims org"),
        ] {
            assert!(parses(line) && !parses(&format!("{line} {option}")), "{line} {option}");
        }
        assert!(parses("dev --users ./seats --claims org"));
    }
}
