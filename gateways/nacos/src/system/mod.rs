//! The real [`Environment`]: a Quorate cluster, the machine's clocks, and sockets for health checks.

mod link;
mod probe;
mod submit;

pub(crate) use link::is_outage;

use crate::environment::{Environment, Link};
use crate::refusal::Refusal;
use link::NodeLink;
use nacos_rules::clusters::Checker;
use quorate_client::{Client, ClientConfig, ClientError};
use quorate_nacos_decisions::checks::CheckResult;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

/// The addresses of some of the cluster's nodes, and the CA certificates to trust if they use TLS.
#[derive(Clone, Debug)]
pub(crate) struct Nodes {
    pub(crate) addresses: Vec<String>,
    /// The CA certificates in PEM format. `None` disables TLS.
    pub(crate) ca_certificates: Option<Vec<u8>>,
}

impl Nodes {
    /// Creates a separate client, which connects on first use.
    pub(crate) fn client(&self, token: Option<&str>) -> Result<Client, ClientError> {
        let client = Client::lazy(&self.addresses, ClientConfig::default())?;
        if let Some(ca_certificates) = &self.ca_certificates {
            client.replace_authorities(ca_certificates)?;
        }
        if let Some(token) = token {
            client.replace_token(token)?;
        }
        Ok(client)
    }

    pub(crate) fn into_environment(self) -> Arc<dyn Environment> {
        Arc::new(System { nodes: self, started: Instant::now() })
    }
}

#[derive(Debug)]
struct System {
    nodes: Nodes,
    started: Instant,
}

fn random_id() -> String {
    let random = || RandomState::new().build_hasher().finish();
    format!("{:016x}{:016x}", random(), random())
}

#[tonic::async_trait]
impl Environment for System {
    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }

    fn unix_ms(&self) -> u64 {
        u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
    }

    fn random_id(&self) -> String {
        random_id()
    }

    fn connect(&self, token: Option<&str>) -> Result<Arc<dyn Link>, Refusal> {
        Ok(Arc::new(NodeLink::new(self.nodes.client(token)?)))
    }

    async fn check(&self, address: SocketAddr, checker: &Checker) -> CheckResult {
        probe::check(address, checker).await
    }
}
