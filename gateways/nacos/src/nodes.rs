//! Creates clients for the Quorate cluster.

use quorate_client::{Client, ClientConfig, ClientError};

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
}
