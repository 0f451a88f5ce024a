//! Opens connections to peers. Each lane (stream of Raft messages) and each snapshot or plugin transfer has
//! its own connection, because streams on one connection share its flow control and would block each other.

use crate::{AddressError, CallError, HandshakeRefusal, InlineTask, PeersConfig, handshake::decode_refusal};
use hyper::rt::Executor;
use quorate_proto::peer::v1::peer_client::PeerClient;
use quorate_tls::{Connector, UnexpectedNode};
use quorate_types::{Admission, Handshake, NodeId};
use std::error::Error;
use tokio::runtime::Handle;
use tonic::{
    Status,
    transport::{Channel, Endpoint, Uri},
};

pub(crate) type Client = PeerClient<Channel>;

/// Validates a node's address.
///
/// # Errors
/// If the address is not of the form `host:port`.
pub fn check_address(address: &str) -> Result<(), AddressError> {
    let invalid = |cause: String| AddressError { address: address.chars().take(200).collect(), cause };
    let uri: Uri = format!("http://{address}").parse().map_err(|error| invalid(format!("{error}")))?;
    if uri.authority().is_none_or(|authority| authority.as_str() != address) {
        return Err(invalid("it contains more than a host and a port".to_owned()));
    }
    if uri.host().is_none_or(str::is_empty) {
        return Err(invalid("it has no host".to_owned()));
    }
    if uri.port_u16().is_none_or(|port| port == 0) {
        return Err(invalid("it has no port".to_owned()));
    }
    Ok(())
}

/// Spawns a connection's tasks as `InlineTask`s, so that a thread that sends a small message can write it
/// itself.
#[derive(Clone)]
struct InlineExecutor(Handle);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for InlineExecutor {
    fn execute(&self, task: F) {
        self.0.spawn(InlineTask::new(self.0.clone(), task));
    }
}

/// A peer and its last known address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) node: NodeId,
    pub(crate) address: String,
}

impl Target {
    pub(crate) async fn connect(&self, config: &PeersConfig) -> Result<Client, CallError> {
        let endpoint = Endpoint::from_shared(format!("http://{}", self.address))
            .map_err(|error| self.unreachable(&error))?
            .connect_timeout(config.connect_timeout)
            .executor(InlineExecutor(Handle::current()))
            .tcp_nodelay(true)
            .http2_keep_alive_interval(config.keep_alive_interval)
            .keep_alive_timeout(config.keep_alive_timeout)
            .keep_alive_while_idle(true);
        let connecting = async {
            match config.certificates.clone() {
                Some(certificates) => {
                    endpoint.connect_with_connector(Connector::to_node(certificates, self.node)).await
                }
                None => endpoint.connect().await,
            }
        };
        let channel = match tokio::time::timeout(config.connect_timeout, connecting).await {
            Ok(connected) => connected.map_err(|error| self.connect_error(&error))?,
            Err(_) => return Err(self.unreachable_because("no response".to_owned())),
        };
        let frame_bytes_max = config.frame_bytes_max();
        Ok(PeerClient::new(channel)
            .max_decoding_message_size(frame_bytes_max)
            .max_encoding_message_size(frame_bytes_max))
    }

    /// Converts a connection failure into an error. With TLS, an unexpected node at the address is detected
    /// here from its certificate, instead of later when it refuses the call.
    fn connect_error(&self, error: &(dyn Error + 'static)) -> CallError {
        match UnexpectedNode::from_error(error) {
            Some(UnexpectedNode(node)) => CallError::Refused {
                node: self.node,
                address: self.address.clone(),
                refused: HandshakeRefusal::WrongNode { node },
            },
            None => self.unreachable(error),
        }
    }

    pub(crate) fn unreachable(&self, error: &dyn Error) -> CallError {
        self.unreachable_because(root_cause(error))
    }

    pub(crate) fn unreachable_because(&self, cause: String) -> CallError {
        CallError::Connect { node: self.node, address: self.address.clone(), cause }
    }

    /// Returns an error if `admission`, this node's decision about the peer that answered, forbids
    /// communicating with it.
    pub(crate) fn require_admitted(
        &self,
        handshake: &Handshake,
        admission: Admission,
    ) -> Result<(), CallError> {
        let (node, address) = (self.node, self.address.clone());
        Err(match admission {
            // An unknown peer is acceptable, because this node initiated the connection.
            Admission::Accepted | Admission::Unknown => return Ok(()),
            Admission::OtherDirectory => CallError::OtherDirectory { node, address },
            Admission::OtherCluster => CallError::OtherCluster { node, address, cluster: handshake.cluster },
            Admission::Removed => CallError::Removed { node, address },
            Admission::OtherIncarnation | Admission::DuplicateProcess => {
                CallError::OtherIncarnation { node, address }
            }
            Admission::Outdated { level } => CallError::Outdated { node, address, level },
        })
    }

    /// Converts the gRPC status of a failed call to this peer into an error.
    pub(crate) fn status_error(&self, status: &Status) -> CallError {
        match decode_refusal(status) {
            Some(refused) => CallError::Refused { node: self.node, address: self.address.clone(), refused },
            None => self.connection_lost(describe_status(status)),
        }
    }

    pub(crate) fn connection_lost(&self, cause: impl Into<String>) -> CallError {
        CallError::ConnectionLost { node: self.node, cause: cause.into() }
    }
}

/// Formats a status together with its root cause, which tonic's message omits.
pub(crate) fn describe_status(status: &Status) -> String {
    match status.source() {
        Some(source) => format!("{}: {}", status.message(), root_cause(source)),
        None => status.message().to_owned(),
    }
}

/// Returns the message of the innermost error. The outer errors of tonic and hyper only identify the failed
/// layer.
fn root_cause(error: &dyn Error) -> String {
    let mut error = error;
    while let Some(source) = error.source() {
        error = source;
    }
    quorate_tls::reword_tls_error(&error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_host_and_port() {
        for address in ["10.0.0.7:7400", "[::1]:7400", "node-1.example:1", "localhost:65535"] {
            check_address(address).expect(address);
        }
    }

    #[test]
    fn rejects_malformed_addresses_with_a_hint() {
        for address in
            ["", ":7400", "host", "host:", "host:0", "host:70000", "http://host:1", "host:1/path", "a b:1"]
        {
            let error = check_address(address).expect_err(address);
            assert!(error.to_string().contains("HOST:PORT"), "{error}");
        }
    }
}
