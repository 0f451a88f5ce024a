//! Defines the options of the HTTP server.

use clap::{Args, value_parser};
use std::time::Duration;

const DEFAULT_IDLE_TIMEOUT_S: u64 = 120;
const IDLE_TIMEOUT_S_MAX: u64 = 86_400;

/// Options of the HTTP server.
#[derive(Clone, Debug, Args)]
pub(crate) struct HttpOptions {
    /// Close an HTTP connection that sends no request for this long. Set it above the load balancer's idle timeout.
    #[arg(long, value_name = "SECONDS", default_value_t = DEFAULT_IDLE_TIMEOUT_S)]
    #[arg(value_parser = value_parser!(u64).range(1..=IDLE_TIMEOUT_S_MAX))]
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
