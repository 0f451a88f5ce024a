//! Defines the gateway's command line, and reads the files and environment variables that it refers to.

use crate::callers::Secret;
use crate::dns;
use crate::http::HttpOptions;
use crate::partitioning::{GROUPS_MAX, Partitioning};
use crate::shell::ShellCommand;
use crate::system::Nodes;
use crate::text_file;
use clap::{Parser, Subcommand, value_parser};
use quorate_nacos_decisions::network::Network;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

const SERVER_VARIABLE: &str = "QUORATE_SERVER";
/// The environment variable that names the CA certificate file if `--authorities` is not given.
const CA_FILE_VARIABLE: &str = "QUORATE_AUTHORITIES";
const DEFAULT_SERVER: &str = "127.0.0.1:7300";
const TOKEN_VARIABLE: &str = "QUORATE_TOKEN";
/// The default connection limit for each protocol.
const DEFAULT_CONNECTIONS: u32 = 10_000;
const CONNECTIONS_MAX: u32 = 1_000_000;
/// The default idle timeout of HTTP connections. It exceeds the 60 seconds for which load balancers commonly
/// keep an idle connection.
const HOST_NAME_BYTES_MAX: usize = 253;
const SHUTDOWN_DELAY_S_MAX: u64 = 86_400;
/// Quotation marks that may surround a token copied from a script or an email.
const QUOTES: [char; 7] = ['"', '\'', '\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}'];

/// Serve Nacos clients from a Quorate cluster.
#[derive(Clone, Debug, Parser)]
#[command(name = "quorate-nacos")]
pub(crate) struct Arguments {
    /// The subcommand to run. Without one, the gateway serves clients.
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    /// Comma-separated addresses of cluster nodes. A subset is enough. [default: the environment variable
    /// QUORATE_SERVER, or 127.0.0.1:7300]
    #[arg(long, global = true, value_name = "ADDRESSES", value_delimiter = ',')]
    server: Vec<String>,
    /// Connect to nodes over TLS, trusting the CA certificates in this file. [default: the file named by the
    /// environment variable QUORATE_AUTHORITIES; if unset, no TLS]
    #[arg(long, global = true, value_name = "FILE")]
    authorities: Option<PathBuf>,
    /// File containing the token for the gateway or a subcommand, if the cluster requires tokens. [default: the
    /// token in the environment variable QUORATE_TOKEN]
    #[arg(long, global = true, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// HTTP listen address. gRPC listens on this port plus 1000, as Nacos clients expect.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8848")]
    pub(crate) listen: SocketAddr,
    /// HTTP address at which clients reach this gateway, for the server list at /nacos/serverlist. [default: the
    /// --listen address, unless that is a wildcard]
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_advertised)]
    advertise: Option<String>,
    /// Directory in which to save the last known data, so that the gateway can restart while the cluster is
    /// unavailable. [default: none; the data is kept only in memory]
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) cache_dir: Option<PathBuf>,
    /// Tenant whose `naming` and `config` groups store the data. Missing groups are created.
    #[arg(long, global = true, value_name = "TENANT", default_value = "nacos")]
    pub(crate) tenant: String,
    /// Number of naming groups, and of config groups, to spread namespaces over. Applies only to the tenant's
    /// first gateway, which creates the groups; later gateways use the existing ones.
    #[arg(long, global = true, value_name = "COUNT", default_value_t = 1, value_parser = value_parser!(u32).range(1..=i64::from(GROUPS_MAX)))]
    groups: u32,
    /// Comma-separated networks, such as 10.0.0.0/8, in which the gateway runs health checks on persistent
    /// instances. [default: none; instances keep the health that clients report]
    #[arg(long, value_name = "NETWORKS", value_delimiter = ',')]
    pub(crate) check_network: Vec<Network>,
    /// Maximum number of concurrent connections, for gRPC and HTTP each. Further connections receive an error.
    #[arg(long, value_name = "COUNT", default_value_t = DEFAULT_CONNECTIONS)]
    #[arg(value_parser = value_parser!(u32).range(1..=i64::from(CONNECTIONS_MAX)))]
    connections_max: u32,
    #[command(flatten)]
    pub(crate) http: HttpOptions,
    #[command(flatten)]
    pub(crate) dns: dns::Options,
    /// How long to keep serving after SIGTERM while reporting "not ready", so that load balancers can react.
    #[arg(long, value_name = "SECONDS", default_value_t = 0, value_parser = value_parser!(u64).range(..=SHUTDOWN_DELAY_S_MAX))]
    pub(crate) shutdown_delay: u64,
    /// Stop when standard input closes, for example because the parent process has exited.
    #[arg(long)]
    pub(crate) stop_with_input: bool,
    /// Log filter: a level, or levels per module.
    #[arg(long, global = true, value_name = "FILTER", default_value = "info")]
    pub(crate) log: String,
}

/// An error in an argument, or in a file or environment variable that it refers to.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ArgumentError {
    /// The CA certificate file cannot be read.
    #[error("failed to read CA certificates from {}: {error}; check --authorities", .file.display())]
    UnreadableAuthorities { file: PathBuf, error: io::Error },
    /// The token file cannot be read.
    #[error("failed to read the token from {}: {error}; check --token-file", .file.display())]
    UnreadableToken { file: PathBuf, error: io::Error },
    /// The password file cannot be read.
    #[error("failed to read the password from {}: {error}; check --password-file", .file.display())]
    UnreadablePassword { file: PathBuf, error: io::Error },
    /// The text is not a token. The message omits the text, because it may be a mistyped secret.
    #[error(
        "{place} does not contain a token (tokens start with quorate_); create one with `quorate token \
         create`"
    )]
    NoToken {
        /// The file or environment variable that was read.
        place: String,
    },
}

impl Arguments {
    /// Returns this gateway's entry in the server list, if it has one.
    pub(crate) fn advertised_address(&self) -> Option<String> {
        self.advertise
            .clone()
            .or_else(|| (!self.listen.ip().is_unspecified()).then(|| self.listen.to_string()))
    }

    /// Returns the addresses of the cluster's nodes, and the CA certificates if TLS is configured.
    pub(crate) fn nodes(&self) -> Result<Nodes, ArgumentError> {
        let path = self.authorities.clone().or_else(|| env::var_os(CA_FILE_VARIABLE).map(PathBuf::from));
        let read = |file: PathBuf| {
            fs::read(&file).map_err(|error| ArgumentError::UnreadableAuthorities { file, error })
        };
        let ca_certificates = path.filter(|file| !file.as_os_str().is_empty()).map(read).transpose()?;
        Ok(Nodes { addresses: self.servers(), ca_certificates })
    }

    /// Returns the number of groups to spread namespaces over, which applies if the tenant has no Nacos
    /// groups yet.
    pub(crate) fn partitioning(&self) -> Partitioning {
        Partitioning::new(self.groups)
    }

    /// Returns the limit on concurrent connections for each protocol.
    pub(crate) fn connections_max(&self) -> usize {
        usize::try_from(self.connections_max).unwrap_or(usize::MAX)
    }

    /// Reads the gateway's own token from its file or the environment. There is no flag for the token itself,
    /// because every user of the machine can see a command line.
    pub(crate) fn token(&self) -> Result<Option<Secret>, ArgumentError> {
        let Some(file) = &self.token_file else {
            let text = env::var(TOKEN_VARIABLE).unwrap_or_default();
            return if text.trim().is_empty() {
                Ok(None)
            } else {
                parse_token(&text, TOKEN_VARIABLE).map(Some)
            };
        };
        let text = text_file::read(file)
            .map_err(|error| ArgumentError::UnreadableToken { file: file.clone(), error })?;
        parse_token(&text, &file.display().to_string()).map(Some)
    }

    /// Returns the node addresses from `--server`, the environment or the default, with the same precedence
    /// as in `quorate`.
    fn servers(&self) -> Vec<String> {
        if !self.server.is_empty() {
            return self.server.clone();
        }
        let variable = env::var(SERVER_VARIABLE).ok().filter(|text| !text.is_empty());
        variable.as_deref().unwrap_or(DEFAULT_SERVER).split(',').map(|text| text.trim().to_owned()).collect()
    }
}

/// Reads a password from a file. Quotes are not stripped, because they may be part of the password.
pub(crate) fn read_password(file: &Path) -> Result<String, ArgumentError> {
    text_file::read(file).map_err(|error| ArgumentError::UnreadablePassword { file: file.to_owned(), error })
}

fn parse_advertised(text: &str) -> Result<String, &'static str> {
    let (host, port) = text.rsplit_once(':').unwrap_or_default();
    let is_name = (1..=HOST_NAME_BYTES_MAX).contains(&host.len())
        && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    let is_host = text.parse::<SocketAddr>().map_or(is_name, |address| !address.ip().is_unspecified());
    match port.parse::<u16>() {
        Ok(port @ 1..) if is_host => Ok(format!("{host}:{port}")),
        _ => Err("expected an address that clients can reach, such as 10.0.0.1:8848 or [fd00::1]:8848"),
    }
}

fn parse_token(text: &str, place: &str) -> Result<Secret, ArgumentError> {
    let text = text.trim().trim_matches(QUOTES);
    if Secret::is_token(text) {
        return Ok(Secret::new(text));
    }
    Err(ArgumentError::NoToken { place: place.to_owned() })
}

/// The gateway's subcommands.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Command {
    #[command(flatten)]
    Shell(ShellCommand),
    /// Upgrade the tenant's naming and config groups to the plugins built into this gateway.
    Upgrade,
    /// Import configurations and persistent services from a running Nacos server through its HTTP API. Existing items
    /// with the same name are overwritten, so the import can be repeated.
    Import {
        /// Address of the Nacos server, as host:port.
        #[arg(value_name = "ADDRESS")]
        from: String,
        /// The user to log in as.
        #[arg(long, value_name = "NAME", requires = "password_file")]
        user: Option<String>,
        /// File containing the user's password.
        #[arg(long, value_name = "FILE", requires = "user")]
        password_file: Option<PathBuf>,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reachable_addresses_are_advertised() {
        let advertised = |flag: &str, value: &str| {
            Arguments::try_parse_from(["quorate-nacos", flag, value])
                .map(|parsed| parsed.advertised_address())
        };
        for (flag, address) in
            [("--listen", "[::1]:1"), ("--advertise", "[::1]:1"), ("--advertise", "a-0.b:1")]
        {
            assert_eq!(advertised(flag, address).unwrap().as_deref(), Some(address));
        }
        assert_eq!(advertised("--listen", "0.0.0.0:1").unwrap(), None);
        for invalid in ["a", ":1", "a:0", "0.0.0.0:1", "::1:1", "http://a:1", "a\nb:1"] {
            assert!(advertised("--advertise", invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn token_is_parsed_without_surrounding_quotes() {
        for text in ["quorate_1", " quorate_1\r\n", "\"quorate_1\"\n", "\u{201c}quorate_1\u{201d}"] {
            let token = parse_token(text, "a file").expect("a token");
            assert_eq!(token.reveal(), "quorate_1", "{text:?}");
        }
        assert!(matches!(parse_token("\"other\"", "a file"), Err(ArgumentError::NoToken { .. })));
    }
}
