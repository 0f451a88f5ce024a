//! The command line.

use crate::callers::Secret;
use crate::division::{Division, GROUPS_MAX};
use crate::network::Network;
use crate::nodes::Nodes;
use crate::text_file;
use clap::{Args, Parser, Subcommand, value_parser};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs, io};

const SERVER_VARIABLE: &str = "QUORATE_SERVER";
/// Names the file with the authorities of the nodes when the command line does not.
const AUTHORITIES_VARIABLE: &str = "QUORATE_AUTHORITIES";
const DEFAULT_SERVER: &str = "127.0.0.1:7300";
const TOKEN_VARIABLE: &str = "QUORATE_TOKEN";
/// Connections of each protocol, unless more or fewer are asked for.
const DEFAULT_CONNECTIONS: u32 = 10_000;
const CONNECTIONS_MAX: u32 = 1_000_000;
/// Longer than the 60 seconds for which load balancers commonly keep an idle connection.
const DEFAULT_IDLE_TIMEOUT_S: u64 = 120;
const DURATION_S_MAX: u64 = 86_400;
/// What may stand around a token that was copied out of a script or a letter.
const QUOTES: [char; 7] = ['"', '\'', '\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}'];

/// Serves clients of Nacos from a Quorate cluster.
#[derive(Clone, Debug, Parser)]
#[command(name = "quorate-nacos")]
pub(crate) struct Arguments {
    /// What to do; without it clients are served.
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    /// Nodes of the cluster, separated by commas; some of them are enough. [default: the environment variable
    /// QUORATE_SERVER, or 127.0.0.1:7300]
    #[arg(long, global = true, value_name = "ADDRESSES", value_delimiter = ',')]
    server: Vec<String>,
    /// Speak TLS with nodes that the authorities in this file have certified. [default: the environment variable
    /// QUORATE_AUTHORITIES, which names the file; without it, no TLS]
    #[arg(long, global = true, value_name = "FILE")]
    authorities: Option<PathBuf>,
    /// A file that holds the gateway's own token, if the cluster asks for one. [default: the environment variable
    /// QUORATE_TOKEN, which holds the token itself]
    #[arg(long, global = true, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Where HTTP is served; gRPC is served 1000 ports above, where clients look for it.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8848")]
    pub(crate) listen: SocketAddr,
    /// The tenant whose groups `naming` and `config` hold everything. They are created when they are not there.
    #[arg(long, global = true, value_name = "TENANT", default_value = "nacos")]
    pub(crate) tenant: String,
    /// Over how many groups of each kind the namespaces are spread. Counts only for the first gateway of a tenant,
    /// which creates them; all others find them.
    #[arg(long, global = true, value_name = "COUNT", default_value_t = 1, value_parser = value_parser!(u32).range(1..=i64::from(GROUPS_MAX)))]
    groups: u32,
    /// Networks in which persistent instances are connected to, to see whether they work, such as 10.0.0.0/8;
    /// separated by commas. [default: none, and their health is what clients say]
    #[arg(long, value_name = "NETWORKS", value_delimiter = ',')]
    pub(crate) check_network: Vec<Network>,
    /// How many connections are served at once over gRPC, and as many over HTTP. One that is too many is told so.
    #[arg(long, value_name = "COUNT", default_value_t = DEFAULT_CONNECTIONS)]
    #[arg(value_parser = value_parser!(u32).range(1..=i64::from(CONNECTIONS_MAX)))]
    connections_max: u32,
    #[command(flatten)]
    pub(crate) http: HttpOptions,
    /// How long to keep serving after SIGTERM while reporting "not ready", so that load balancers can react.
    #[arg(long, value_name = "SECONDS", default_value_t = 0, value_parser = value_parser!(u64).range(..=DURATION_S_MAX))]
    pub(crate) shutdown_delay: u64,
    /// Stop when standard input ends, as it does when whoever holds its other end is gone.
    #[arg(long)]
    pub(crate) stop_with_input: bool,
    /// What is logged: a level, or levels by module.
    #[arg(long, global = true, value_name = "FILTER", default_value = "info")]
    pub(crate) log: String,
}

/// Options of the HTTP server.
#[derive(Clone, Debug, Args)]
pub(crate) struct HttpOptions {
    /// Close an HTTP connection that sends no request for this long. Set it above the load balancer's idle timeout.
    #[arg(long, value_name = "SECONDS", default_value_t = DEFAULT_IDLE_TIMEOUT_S)]
    #[arg(value_parser = value_parser!(u64).range(1..=DURATION_S_MAX))]
    idle_timeout: u64,
    /// Web origins whose pages may call the gateway, separated by commas, such as `https://admin.example.com`.
    #[arg(long, value_name = "ORIGINS", value_delimiter = ',')]
    pub(crate) allow_origin: Vec<String>,
    /// Accept only these DNS names in the Host header, separated by commas. IP addresses and localhost are always
    /// accepted. [default: any name]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) allow_host: Vec<String>,
}

impl HttpOptions {
    pub(crate) fn idle_timeout(&self) -> Duration {
        Duration::from_secs(self.idle_timeout)
    }
}

/// Why the command line is refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ArgumentError {
    /// The file with the authorities cannot be read.
    #[error("the authorities cannot be read from {}: {error}; check --authorities", .file.display())]
    UnreadableAuthorities {
        /// The file.
        file: PathBuf,
        /// Why not.
        error: io::Error,
    },
    /// The file with the token cannot be read.
    #[error("the token cannot be read from {}: {error}; check --token-file", .file.display())]
    UnreadableToken {
        /// The file.
        file: PathBuf,
        /// Why not.
        error: io::Error,
    },
    /// The file with the password cannot be read.
    #[error("the password cannot be read from {}: {error}; check --password-file", .file.display())]
    UnreadablePassword {
        /// The file.
        file: PathBuf,
        /// Why not.
        error: io::Error,
    },
    /// There is something else. It is not said, since it may nearly be a token.
    #[error("{place} holds no token, which begins with quorate_: make one with `quorate token create`")]
    NoToken {
        /// Where it was looked for.
        place: String,
    },
}

impl Arguments {
    /// The nodes of the cluster.
    pub(crate) fn nodes(&self) -> Result<Nodes, ArgumentError> {
        let named = self.authorities.clone().or_else(|| env::var_os(AUTHORITIES_VARIABLE).map(PathBuf::from));
        let read = |file: PathBuf| {
            fs::read(&file).map_err(|error| ArgumentError::UnreadableAuthorities { file, error })
        };
        let authorities = named.filter(|file| !file.as_os_str().is_empty()).map(read).transpose()?;
        Ok(Nodes { addresses: self.servers(), authorities })
    }

    /// Over how many groups of each kind data is divided if nobody has begun yet.
    pub(crate) fn division(&self) -> Division {
        Division::of(self.groups)
    }

    /// How many connections of each protocol are served at once.
    pub(crate) fn connections_max(&self) -> usize {
        usize::try_from(self.connections_max).unwrap_or(usize::MAX)
    }

    /// The gateway's own token. On the command line everybody on the machine would see it.
    pub(crate) fn token(&self) -> Result<Option<Secret>, ArgumentError> {
        let Some(file) = &self.token_file else {
            let text = env::var(TOKEN_VARIABLE).unwrap_or_default();
            return if text.trim().is_empty() {
                Ok(None)
            } else {
                read_token(&text, TOKEN_VARIABLE).map(Some)
            };
        };
        let text = text_file::read(file)
            .map_err(|error| ArgumentError::UnreadableToken { file: file.clone(), error })?;
        read_token(&text, &file.display().to_string()).map(Some)
    }

    /// Nodes of the cluster, found as `quorate` finds them.
    fn servers(&self) -> Vec<String> {
        if !self.server.is_empty() {
            return self.server.clone();
        }
        let variable = env::var(SERVER_VARIABLE).ok().filter(|text| !text.is_empty());
        variable.as_deref().unwrap_or(DEFAULT_SERVER).split(',').map(|text| text.trim().to_owned()).collect()
    }
}

/// The password in a file. Quotes may be a part of it.
pub(crate) fn read_password(file: &Path) -> Result<String, ArgumentError> {
    text_file::read(file).map_err(|error| ArgumentError::UnreadablePassword { file: file.to_owned(), error })
}

fn read_token(text: &str, place: &str) -> Result<Secret, ArgumentError> {
    let text = text.trim().trim_matches(QUOTES);
    if Secret::is_token(text) {
        return Ok(Secret::new(text));
    }
    Err(ArgumentError::NoToken { place: place.to_owned() })
}

/// What else a gateway does.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Command {
    /// Upgrades the tenant's naming and config groups to the plugins built into this gateway.
    Upgrade,
    /// Brings the configurations and persistent services of a running Nacos server over, by its HTTP API. What
    /// is here under the same name is replaced, so it may be repeated.
    Import {
        /// The server, as host:port.
        #[arg(value_name = "ADDRESS")]
        from: String,
        /// The user to log in as.
        #[arg(long, value_name = "NAME", requires = "password_file")]
        user: Option<String>,
        /// A file that holds the user's password.
        #[arg(long, value_name = "FILE", requires = "user")]
        password_file: Option<PathBuf>,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_known_without_the_quotes_around_it() {
        for text in ["quorate_1", " quorate_1\r\n", "\"quorate_1\"\n", "\u{201c}quorate_1\u{201d}"] {
            let token = read_token(text, "a file").expect("a token");
            assert_eq!(token.reveal(), "quorate_1", "{text:?}");
        }
        assert!(matches!(read_token("\"other\"", "a file"), Err(ArgumentError::NoToken { .. })));
    }
}
