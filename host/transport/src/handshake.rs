//! Implements the handshake, in which two nodes verify each other's identity, cluster and protocol version.

use crate::{PROTOCOL_VERSION, PeerIdentity};
use bytes::Bytes;
use prost::Message;
use quorate_proto::peer::v1::{Hello, HelloRefusal, LaneWelcome, hello_refusal::Kind};
use quorate_tls::{ConnectionInfo, TlsSettings};
use quorate_types::{Admission, ClusterId, ClusterIdError, DirectoryId, Handshake, Level, NodeId};
use tonic::{Code, Status};

/// The reason that a peer refused this node's handshake.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeRefusal {
    /// The call did not begin with a valid `Hello`.
    #[error("the request has no handshake; the caller is not a node of this version")]
    Missing,
    /// The peer has a different cluster name.
    #[error("the peer belongs to the cluster {cluster:?}; correct the address or the cluster name")]
    WrongCluster {
        /// The peer's cluster name.
        cluster: String,
    },
    /// A different node is listening at the address.
    #[error("the address belongs to node {node}; correct the address")]
    WrongNode {
        /// The node that answered.
        node: NodeId,
    },
    /// The peer uses a different protocol version.
    #[error(
        "the peer uses version {version} of the node protocol, but this node uses {PROTOCOL_VERSION}; run the \
        same release on both"
    )]
    ProtocolVersion {
        /// The peer's protocol version, or the cluster feature level that it requires this node to support.
        version: u32,
    },
    /// The peer does not know this node.
    #[error("the peer does not know this node, or knows that it has left the cluster")]
    UnknownCaller,
    /// The peer has this node registered with a different data directory.
    #[error(
        "this node is registered with a different data directory: start it with its original directory; a node \
        that lost its data has lost its Raft votes and log, and must not rejoin with the same ID"
    )]
    OtherDirectory {
        /// The ID of the peer's cluster, if it has one.
        cluster: Option<ClusterId>,
    },
    /// The peer belongs to a different cluster with the same name.
    #[error(
        "the peer belongs to {}, not to this node's cluster; correct the address, or remove that node from [[nodes]]",
        describe_cluster(.cluster.as_ref())
    )]
    OtherCluster {
        /// The ID of the peer's cluster, if it has one.
        cluster: Option<ClusterId>,
    },
    /// This node was removed from the cluster.
    #[error(
        "this node was removed from the cluster; to add the machine again, use an empty data directory and a new \
        node ID"
    )]
    Removed {
        /// The ID of the peer's cluster, if it has one.
        cluster: Option<ClusterId>,
    },
    /// The peer was recently in contact with another process that has this node's ID.
    #[error(
        "the peer was recently in contact with another process with this node's ID, and is waiting for it \
         to stop"
    )]
    OtherIncarnation,
    /// Another process with this node's ID is still running.
    #[error(
        "another process is running with this node's ID: this process is using a copy of its data directory; \
        stop this process, and never start it again"
    )]
    DuplicateProcess {
        /// The ID of the peer's cluster, if it has one.
        cluster: Option<ClusterId>,
    },
    /// The peer requires a node certificate, and this node presented no valid one.
    #[error(
        "the peer requires a certificate that names this cluster and the node ID; configure the [tls] section"
    )]
    Unauthenticated,
    /// A refusal code that this version does not know.
    #[error("the peer gave a reason that this version does not know ({0})")]
    Other(i32),
}

/// Formats a cluster ID for an error message.
pub(crate) fn describe_cluster(cluster: Option<&ClusterId>) -> String {
    cluster.map_or_else(|| "a cluster without an ID".to_owned(), |cluster| format!("the cluster {cluster}"))
}

/// Encodes a cluster ID. `None` becomes an empty byte string.
pub(crate) fn cluster_id_to_wire(cluster: Option<ClusterId>) -> Bytes {
    cluster.map_or_default(|cluster| Bytes::copy_from_slice(cluster.as_bytes()))
}

pub(crate) fn cluster_id_from_wire(id: &[u8]) -> Result<Option<ClusterId>, ClusterIdError> {
    (!id.is_empty()).then(|| ClusterId::try_from(id)).transpose()
}

/// Extracts the peer's identity from its reply to the handshake of a Raft connection.
pub(crate) fn handshake_from_welcome(
    node: NodeId,
    welcome: &LaneWelcome,
) -> Result<Handshake, ClusterIdError> {
    Ok(Handshake {
        node,
        directory: DirectoryId(welcome.folder),
        cluster: cluster_id_from_wire(&welcome.cluster_id)?,
        max_level: Level::from_wire(welcome.reads),
        incarnation: welcome.run,
    })
}

impl PeerIdentity {
    /// Returns the ID of this node's cluster, if it has one.
    pub(crate) fn cluster_id(&self) -> Option<ClusterId> {
        self.cluster_identity.get().map(|cluster| cluster.id)
    }

    /// Returns whether to believe a peer in `cluster` when it says that this node is excluded: true if the
    /// cluster IDs match, or this node has none.
    pub(crate) fn trusts_cluster(&self, cluster: Option<ClusterId>) -> bool {
        self.cluster_id().is_none_or(|own| cluster == Some(own))
    }

    pub(crate) fn hello(&self, to: NodeId) -> Hello {
        Hello {
            cluster: self.cluster.clone(),
            from: self.node.0,
            to: to.0,
            protocol_version: PROTOCOL_VERSION,
            folder: self.directory.0,
            address: self.address.clone(),
            client_address: self.client_address.clone(),
            cluster_id: cluster_id_to_wire(self.cluster_id()),
            reads: Level::SUPPORTED_MAX.to_wire(),
            run: self.incarnation,
        }
    }

    pub(crate) fn welcome(&self) -> LaneWelcome {
        LaneWelcome {
            node: self.node.0,
            protocol_version: PROTOCOL_VERSION,
            folder: self.directory.0,
            places: Vec::new(),
            cluster_id: cluster_id_to_wire(self.cluster_id()),
            reads: Level::SUPPORTED_MAX.to_wire(),
            run: self.incarnation,
        }
    }

    /// Refuses the caller if node certificates are required and it has not presented one for its node ID.
    pub(crate) fn authenticate(
        &self,
        handshake: &Handshake,
        tls: Option<&TlsSettings>,
        connection: Option<&ConnectionInfo>,
    ) -> Result<(), Status> {
        let is_required = tls.is_some_and(TlsSettings::requires_peer_certificates);
        let is_authenticated = || connection.is_some_and(|info| info.is_node(&self.cluster, handshake.node));
        if is_required && !is_authenticated() { Err(self.refuse(Kind::Unproven)) } else { Ok(()) }
    }

    /// Validates a `Hello` and returns the identity that it claims, or the status with which to refuse the
    /// call.
    pub(crate) fn check_hello(&self, hello: Option<&Hello>) -> Result<Handshake, Status> {
        let Some(hello) = hello else { return Err(self.missing_hello()) };
        let node = NodeId(hello.from);
        // Check the version first, because the other fields may have a different meaning in another version.
        if hello.protocol_version != PROTOCOL_VERSION {
            Err(self.refuse(Kind::ProtocolVersion))
        } else if hello.cluster != self.cluster {
            Err(self.refuse(Kind::WrongCluster))
        } else if hello.to != self.node.0 {
            Err(self.refuse(Kind::WrongNode))
        } else if node == self.node {
            Err(self.refuse(Kind::UnknownCaller))
        } else {
            let cluster = cluster_id_from_wire(&hello.cluster_id).map_err(|_| self.missing_hello())?;
            Ok(Handshake {
                node,
                directory: DirectoryId(hello.folder),
                cluster,
                max_level: Level::from_wire(hello.reads),
                incarnation: hello.run,
            })
        }
    }

    /// Returns the status with which to refuse the caller, unless `admission` accepts it.
    pub(crate) fn require_admitted(&self, admission: Admission) -> Result<(), Status> {
        let kind = match admission {
            Admission::Accepted => return Ok(()),
            Admission::Unknown => Kind::UnknownCaller,
            Admission::OtherDirectory => Kind::OtherFolder,
            Admission::OtherCluster => Kind::OtherCluster,
            Admission::Removed => Kind::Removed,
            Admission::OtherIncarnation => Kind::OtherRun,
            Admission::DuplicateProcess => Kind::RunsTwice,
            // Refuse with `Kind::ProtocolVersion`, because even nodes of Quorate's first release understand
            // that code, and advise their operator to run the same version on all nodes.
            Admission::Outdated { level } => {
                return Err(self.refuse_with_version(Kind::ProtocolVersion, level.0));
            }
        };
        Err(self.refuse(kind))
    }

    pub(crate) fn missing_hello(&self) -> Status {
        self.refuse(Kind::MissingHello)
    }

    fn refuse(&self, kind: Kind) -> Status {
        self.refuse_with_version(kind, PROTOCOL_VERSION)
    }

    fn refuse_with_version(&self, kind: Kind, protocol_version: u32) -> Status {
        let refusal = HelloRefusal {
            kind: kind.into(),
            cluster: self.cluster.clone(),
            node: self.node.0,
            protocol_version,
            cluster_id: cluster_id_to_wire(self.cluster_id()),
        };
        Status::with_details(
            Code::FailedPrecondition,
            format!("node {} rejected the request: {}", self.node, kind.as_str_name()),
            refusal.encode_to_vec().into(),
        )
    }
}

/// Decodes the handshake refusal in a status, if it contains one.
pub(crate) fn decode_refusal(status: &Status) -> Option<HandshakeRefusal> {
    if status.code() != Code::FailedPrecondition || status.details().is_empty() {
        return None;
    }
    let refusal = HelloRefusal::decode(status.details()).ok()?;
    let cluster = cluster_id_from_wire(&refusal.cluster_id).ok()?;
    Some(match Kind::try_from(refusal.kind).unwrap_or_default() {
        Kind::MissingHello => HandshakeRefusal::Missing,
        Kind::WrongCluster => HandshakeRefusal::WrongCluster { cluster: refusal.cluster },
        Kind::WrongNode => HandshakeRefusal::WrongNode { node: NodeId(refusal.node) },
        Kind::ProtocolVersion => HandshakeRefusal::ProtocolVersion { version: refusal.protocol_version },
        Kind::UnknownCaller => HandshakeRefusal::UnknownCaller,
        Kind::OtherFolder => HandshakeRefusal::OtherDirectory { cluster },
        Kind::OtherCluster => HandshakeRefusal::OtherCluster { cluster },
        Kind::Removed => HandshakeRefusal::Removed { cluster },
        Kind::OtherRun => HandshakeRefusal::OtherIncarnation,
        Kind::RunsTwice => HandshakeRefusal::DuplicateProcess { cluster },
        Kind::Unproven => HandshakeRefusal::Unauthenticated,
        Kind::Unspecified => HandshakeRefusal::Other(refusal.kind),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_tls::PlaintextPolicy;
    use quorate_types::ClusterIdentity;
    use std::{
        collections::BTreeMap,
        sync::{Arc, OnceLock},
    };

    fn identity(cluster: &str, node: u64) -> PeerIdentity {
        PeerIdentity {
            cluster: cluster.to_owned(),
            node: NodeId(node),
            directory: DirectoryId(node + 100),
            address: format!("10.0.0.{node}:7300"),
            client_address: String::new(),
            incarnation: node + 200,
            cluster_identity: Arc::default(),
        }
    }

    fn bootstrap(identity: PeerIdentity) -> (PeerIdentity, ClusterId) {
        let initial_nodes = BTreeMap::from([(identity.node, identity.directory)]);
        let id = ClusterId::derive(&identity.cluster, &initial_nodes);
        let cluster_identity = Arc::new(OnceLock::from(ClusterIdentity { id, initial_nodes }));
        (PeerIdentity { cluster_identity, ..identity }, id)
    }

    fn hello_refusal(hello: Option<&Hello>) -> HandshakeRefusal {
        let status = identity("blue", 2).check_hello(hello).expect_err("a refusal");
        decode_refusal(&status).expect("details")
    }

    fn admission_refusal(admission: Admission) -> HandshakeRefusal {
        let status = identity("blue", 2).require_admitted(admission).expect_err("a refusal");
        decode_refusal(&status).expect("details")
    }

    #[test]
    fn accepts_hello_from_the_same_cluster() {
        let (caller, id) = bootstrap(identity("blue", 1));
        let two = identity("blue", 2);
        let handshake = two.check_hello(Some(&caller.hello(NodeId(2)))).expect("accepted");
        let expected = Handshake {
            node: NodeId(1),
            directory: DirectoryId(101),
            cluster: Some(id),
            max_level: Level::SUPPORTED_MAX,
            incarnation: 201,
        };
        assert_eq!(handshake, expected);
        assert_eq!(handshake_from_welcome(NodeId(1), &caller.welcome()), Ok(expected));
        assert_eq!(two.require_admitted(Admission::Accepted).map_err(|status| status.code()), Ok(()));
    }

    #[test]
    fn hello_without_cluster_id_or_format_version_is_accepted_as_from_first_release() {
        let hello = Hello { cluster_id: Bytes::new(), reads: 0, ..identity("blue", 1).hello(NodeId(2)) };
        let handshake = identity("blue", 2).check_hello(Some(&hello)).expect("accepted");
        assert_eq!((handshake.cluster, handshake.max_level), (None, Level::FIRST));
    }

    #[test]
    fn node_trusts_only_its_own_cluster() {
        let (one, id) = bootstrap(identity("blue", 1));
        let (_, other) = bootstrap(identity("blue", 2));
        assert!(
            one.trusts_cluster(Some(id)) && !one.trusts_cluster(Some(other)) && !one.trusts_cluster(None)
        );
        assert!(identity("blue", 3).trusts_cluster(Some(other)), "a node without a cluster trusts any");
    }

    #[test]
    fn refusals_identify_the_cause_and_round_trip() {
        let green = identity("green", 1).hello(NodeId(2));
        let misaddressed = identity("blue", 1).hello(NodeId(3));
        let newer = Hello { protocol_version: 7, ..identity("green", 1).hello(NodeId(3)) };
        let garbled =
            Hello { cluster_id: Bytes::from_static(b"short"), ..identity("blue", 1).hello(NodeId(2)) };
        let itself = identity("blue", 2).hello(NodeId(2));
        assert_eq!(hello_refusal(None), HandshakeRefusal::Missing);
        assert_eq!(
            hello_refusal(Some(&green)),
            HandshakeRefusal::WrongCluster { cluster: "blue".to_owned() }
        );
        assert_eq!(hello_refusal(Some(&misaddressed)), HandshakeRefusal::WrongNode { node: NodeId(2) });
        assert_eq!(
            hello_refusal(Some(&newer)),
            HandshakeRefusal::ProtocolVersion { version: PROTOCOL_VERSION }
        );
        assert_eq!(hello_refusal(Some(&garbled)), HandshakeRefusal::Missing);
        assert_eq!(hello_refusal(Some(&itself)), HandshakeRefusal::UnknownCaller);

        let cluster = None;
        assert_eq!(admission_refusal(Admission::Unknown), HandshakeRefusal::UnknownCaller);
        assert_eq!(
            admission_refusal(Admission::OtherDirectory),
            HandshakeRefusal::OtherDirectory { cluster }
        );
        assert_eq!(admission_refusal(Admission::OtherCluster), HandshakeRefusal::OtherCluster { cluster });
        assert_eq!(admission_refusal(Admission::Removed), HandshakeRefusal::Removed { cluster });
        assert_eq!(admission_refusal(Admission::OtherIncarnation), HandshakeRefusal::OtherIncarnation);
        assert_eq!(
            admission_refusal(Admission::DuplicateProcess),
            HandshakeRefusal::DuplicateProcess { cluster }
        );
        let outdated = Admission::Outdated { level: Level(7) };
        assert_eq!(admission_refusal(outdated), HandshakeRefusal::ProtocolVersion { version: 7 });
    }

    #[test]
    fn unauthenticated_peer_is_refused_once_certificates_are_required() {
        let two = identity("blue", 2);
        let handshake = two.check_hello(Some(&identity("blue", 1).hello(NodeId(2)))).expect("accepted");
        let authenticate = |plain| {
            let file = std::path::PathBuf::new;
            let (certificate, key, authorities) = (file(), file(), file());
            let tls = TlsSettings {
                cluster: "blue".to_owned(),
                certificate,
                key,
                authorities,
                plain,
                public: None,
            };
            let authenticate = two.authenticate(&handshake, Some(&tls), Some(&ConnectionInfo::new(None)));
            authenticate.map_err(|status| decode_refusal(&status))
        };
        assert_eq!(two.authenticate(&handshake, None, None).map_err(|status| status.code()), Ok(()));
        assert_eq!(authenticate(PlaintextPolicy::Everybody), Ok(()));
        for plain in [PlaintextPolicy::Clients, PlaintextPolicy::Nobody] {
            assert_eq!(authenticate(plain), Err(Some(HandshakeRefusal::Unauthenticated)));
        }
    }

    #[test]
    fn unrelated_grpc_statuses_are_not_decoded_as_handshake_refusals() {
        assert_eq!(decode_refusal(&Status::unavailable("down")), None);
        assert_eq!(decode_refusal(&Status::failed_precondition("something else")), None);
    }
}
