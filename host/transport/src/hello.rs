//! Implements the handshake, in which two nodes verify each other's identity, cluster and protocol version.

use crate::{PROTOCOL_VERSION, PeerIdentity};
use bytes::Bytes;
use prost::Message;
use quorate_proto::peer::v1::{Hello, HelloRefusal, LaneWelcome, hello_refusal::Kind};
use quorate_tls::{ConnectionInfo, TlsSettings};
use quorate_types::{Admission, ClusterId, ClusterIdError, FolderId, Greeting, Level, NodeId};
use tonic::{Code, Status};

/// The reason that a peer refused this node's handshake.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HelloRefused {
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
        /// The peer's protocol version, or the level that it requires.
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
    OtherFolder {
        /// The ID of the peer's cluster, if it has one.
        cluster: Option<ClusterId>,
    },
    /// The peer belongs to a different cluster with the same name.
    #[error(
        "the peer belongs to {}, not to this node's cluster; correct the address, or remove that node from [[nodes]]",
        named(.cluster.as_ref())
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
        "the peer recently heard from another process with this node's ID, and is waiting for it to stop"
    )]
    OtherRun,
    /// Another process with this node's ID is still running.
    #[error(
        "another process is running with this node's ID: this process is using a copy of its data directory; \
        stop this process, and never start it again"
    )]
    RunsTwice {
        /// The ID of the peer's cluster, if it has one.
        cluster: Option<ClusterId>,
    },
    /// The peer requires a node certificate, and this node presented no valid one.
    #[error(
        "the peer requires a certificate that names this cluster and the node ID; configure the [tls] section"
    )]
    Unproven,
    /// A refusal code that this version does not know.
    #[error("the peer gave a reason that this version does not know ({0})")]
    Other(i32),
}

/// Formats a cluster ID for an error message.
pub(crate) fn named(cluster: Option<&ClusterId>) -> String {
    cluster.map_or_else(|| "a cluster without an ID".to_owned(), |cluster| format!("the cluster {cluster}"))
}

/// Encodes a cluster ID. `None` becomes an empty byte string.
pub(crate) fn id_to_wire(cluster: Option<ClusterId>) -> Bytes {
    cluster.map(|cluster| Bytes::copy_from_slice(cluster.as_bytes())).unwrap_or_default()
}

pub(crate) fn id_from_wire(id: &[u8]) -> Result<Option<ClusterId>, ClusterIdError> {
    (!id.is_empty()).then(|| ClusterId::try_from(id)).transpose()
}

/// Extracts the peer's identity from its reply to a lane's handshake.
pub(crate) fn greeting_of(node: NodeId, welcome: &LaneWelcome) -> Result<Greeting, ClusterIdError> {
    Ok(Greeting {
        node,
        folder: FolderId(welcome.folder),
        cluster: id_from_wire(&welcome.cluster_id)?,
        reads: Level::from_wire(welcome.reads),
        run: welcome.run,
    })
}

impl PeerIdentity {
    /// Returns the ID of this node's cluster, if it has one.
    pub(crate) fn cluster_id(&self) -> Option<ClusterId> {
        self.member_of.get().map(|cluster| cluster.id)
    }

    /// Returns whether a peer in `cluster` has authority over this node: the cluster IDs match, or this node
    /// has none.
    pub(crate) fn is_of(&self, cluster: Option<ClusterId>) -> bool {
        self.cluster_id().is_none_or(|own| cluster == Some(own))
    }

    pub(crate) fn hello(&self, to: NodeId) -> Hello {
        Hello {
            cluster: self.cluster.clone(),
            from: self.node.0,
            to: to.0,
            protocol_version: PROTOCOL_VERSION,
            folder: self.folder.0,
            address: self.address.clone(),
            client_address: self.client_address.clone(),
            cluster_id: id_to_wire(self.cluster_id()),
            reads: Level::READ.to_wire(),
            run: self.run,
        }
    }

    pub(crate) fn welcome(&self) -> LaneWelcome {
        LaneWelcome {
            node: self.node.0,
            protocol_version: PROTOCOL_VERSION,
            folder: self.folder.0,
            places: Vec::new(),
            cluster_id: id_to_wire(self.cluster_id()),
            reads: Level::READ.to_wire(),
            run: self.run,
        }
    }

    /// Refuses the caller if node certificates are required and it has not presented one for its node ID.
    pub(crate) fn proven(
        &self,
        greeting: &Greeting,
        tls: Option<&TlsSettings>,
        connection: Option<&ConnectionInfo>,
    ) -> Result<(), Status> {
        let has_to = tls.is_some_and(TlsSettings::nodes_prove);
        let is_proven = || connection.is_some_and(|info| info.is_node(&self.cluster, greeting.node));
        if has_to && !is_proven() { Err(self.refuse(Kind::Unproven)) } else { Ok(()) }
    }

    /// Validates a `Hello` and returns the identity that it claims, or the status with which to refuse the
    /// call.
    pub(crate) fn check(&self, hello: Option<&Hello>) -> Result<Greeting, Status> {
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
            let cluster = id_from_wire(&hello.cluster_id).map_err(|_| self.missing_hello())?;
            Ok(Greeting {
                node,
                folder: FolderId(hello.folder),
                cluster,
                reads: Level::from_wire(hello.reads),
                run: hello.run,
            })
        }
    }

    /// Returns the status with which to refuse the caller, unless `admission` accepts it.
    pub(crate) fn admitted(&self, admission: Admission) -> Result<(), Status> {
        let kind = match admission {
            Admission::Welcome => return Ok(()),
            Admission::Unknown => Kind::UnknownCaller,
            Admission::OtherFolder => Kind::OtherFolder,
            Admission::OtherCluster => Kind::OtherCluster,
            Admission::Removed => Kind::Removed,
            Admission::OtherRun => Kind::OtherRun,
            Admission::RunsTwice => Kind::RunsTwice,
            // The first release understands this kind, and advises its operator to run the same version on
            // all nodes.
            Admission::Behind { level } => return Err(self.refuse_as(Kind::ProtocolVersion, level.0)),
        };
        Err(self.refuse(kind))
    }

    pub(crate) fn missing_hello(&self) -> Status {
        self.refuse(Kind::MissingHello)
    }

    fn refuse(&self, kind: Kind) -> Status {
        self.refuse_as(kind, PROTOCOL_VERSION)
    }

    fn refuse_as(&self, kind: Kind, protocol_version: u32) -> Status {
        let refusal = HelloRefusal {
            kind: kind.into(),
            cluster: self.cluster.clone(),
            node: self.node.0,
            protocol_version,
            cluster_id: id_to_wire(self.cluster_id()),
        };
        Status::with_details(
            Code::FailedPrecondition,
            format!("node {} rejected the request: {}", self.node, kind.as_str_name()),
            refusal.encode_to_vec().into(),
        )
    }
}

/// Decodes the handshake refusal in a status, if it contains one.
pub(crate) fn refusal_in(status: &Status) -> Option<HelloRefused> {
    if status.code() != Code::FailedPrecondition || status.details().is_empty() {
        return None;
    }
    let refusal = HelloRefusal::decode(status.details()).ok()?;
    let cluster = id_from_wire(&refusal.cluster_id).ok()?;
    Some(match Kind::try_from(refusal.kind).unwrap_or_default() {
        Kind::MissingHello => HelloRefused::Missing,
        Kind::WrongCluster => HelloRefused::WrongCluster { cluster: refusal.cluster },
        Kind::WrongNode => HelloRefused::WrongNode { node: NodeId(refusal.node) },
        Kind::ProtocolVersion => HelloRefused::ProtocolVersion { version: refusal.protocol_version },
        Kind::UnknownCaller => HelloRefused::UnknownCaller,
        Kind::OtherFolder => HelloRefused::OtherFolder { cluster },
        Kind::OtherCluster => HelloRefused::OtherCluster { cluster },
        Kind::Removed => HelloRefused::Removed { cluster },
        Kind::OtherRun => HelloRefused::OtherRun,
        Kind::RunsTwice => HelloRefused::RunsTwice { cluster },
        Kind::Unproven => HelloRefused::Unproven,
        Kind::Unspecified => HelloRefused::Other(refusal.kind),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_tls::Plain;
    use quorate_types::ClusterIdentity;
    use std::{
        collections::BTreeMap,
        sync::{Arc, OnceLock},
    };

    fn identity(cluster: &str, node: u64) -> PeerIdentity {
        PeerIdentity {
            cluster: cluster.to_owned(),
            node: NodeId(node),
            folder: FolderId(node + 100),
            address: format!("10.0.0.{node}:7300"),
            client_address: String::new(),
            run: node + 200,
            member_of: Arc::default(),
        }
    }

    fn founded_by(identity: PeerIdentity) -> (PeerIdentity, ClusterId) {
        let founders = BTreeMap::from([(identity.node, identity.folder)]);
        let id = ClusterId::of(&identity.cluster, &founders);
        let member_of = Arc::new(OnceLock::from(ClusterIdentity { id, founders }));
        (PeerIdentity { member_of, ..identity }, id)
    }

    fn refused(hello: Option<&Hello>) -> HelloRefused {
        let status = identity("blue", 2).check(hello).expect_err("a refusal");
        refusal_in(&status).expect("details")
    }

    fn not_admitted(admission: Admission) -> HelloRefused {
        let status = identity("blue", 2).admitted(admission).expect_err("a refusal");
        refusal_in(&status).expect("details")
    }

    #[test]
    fn a_hello_of_the_same_cluster_for_this_node_is_taken() {
        let (caller, id) = founded_by(identity("blue", 1));
        let two = identity("blue", 2);
        let greeting = two.check(Some(&caller.hello(NodeId(2)))).expect("accepted");
        let expected = Greeting {
            node: NodeId(1),
            folder: FolderId(101),
            cluster: Some(id),
            reads: Level::READ,
            run: 201,
        };
        assert_eq!(greeting, expected);
        assert_eq!(greeting_of(NodeId(1), &caller.welcome()), Ok(expected));
        assert_eq!(two.admitted(Admission::Welcome).map_err(|status| status.code()), Ok(()));
    }

    #[test]
    fn a_node_of_the_first_release_says_neither_its_cluster_nor_what_it_reads() {
        let hello = Hello { cluster_id: Bytes::new(), reads: 0, ..identity("blue", 1).hello(NodeId(2)) };
        let greeting = identity("blue", 2).check(Some(&hello)).expect("accepted");
        assert_eq!((greeting.cluster, greeting.reads), (None, Level::FIRST));
    }

    #[test]
    fn only_the_own_cluster_speaks_for_a_node() {
        let (one, id) = founded_by(identity("blue", 1));
        let (_, other) = founded_by(identity("blue", 2));
        assert!(one.is_of(Some(id)) && !one.is_of(Some(other)) && !one.is_of(None));
        assert!(identity("blue", 3).is_of(Some(other)), "a node without a cluster trusts any");
    }

    #[test]
    fn each_refusal_says_what_is_wrong_and_survives_the_wire() {
        let green = identity("green", 1).hello(NodeId(2));
        let elsewhere = identity("blue", 1).hello(NodeId(3));
        let newer = Hello { protocol_version: 7, ..identity("green", 1).hello(NodeId(3)) };
        let garbled =
            Hello { cluster_id: Bytes::from_static(b"short"), ..identity("blue", 1).hello(NodeId(2)) };
        let itself = identity("blue", 2).hello(NodeId(2));
        assert_eq!(refused(None), HelloRefused::Missing);
        assert_eq!(refused(Some(&green)), HelloRefused::WrongCluster { cluster: "blue".to_owned() });
        assert_eq!(refused(Some(&elsewhere)), HelloRefused::WrongNode { node: NodeId(2) });
        assert_eq!(refused(Some(&newer)), HelloRefused::ProtocolVersion { version: PROTOCOL_VERSION });
        assert_eq!(refused(Some(&garbled)), HelloRefused::Missing);
        assert_eq!(refused(Some(&itself)), HelloRefused::UnknownCaller);

        let cluster = None;
        assert_eq!(not_admitted(Admission::Unknown), HelloRefused::UnknownCaller);
        assert_eq!(not_admitted(Admission::OtherFolder), HelloRefused::OtherFolder { cluster });
        assert_eq!(not_admitted(Admission::OtherCluster), HelloRefused::OtherCluster { cluster });
        assert_eq!(not_admitted(Admission::Removed), HelloRefused::Removed { cluster });
        assert_eq!(not_admitted(Admission::OtherRun), HelloRefused::OtherRun);
        assert_eq!(not_admitted(Admission::RunsTwice), HelloRefused::RunsTwice { cluster });
        let behind = Admission::Behind { level: Level(7) };
        assert_eq!(not_admitted(behind), HelloRefused::ProtocolVersion { version: 7 });
    }

    #[test]
    fn who_proves_nothing_is_heard_until_all_have_to() {
        let two = identity("blue", 2);
        let greeting = two.check(Some(&identity("blue", 1).hello(NodeId(2)))).expect("accepted");
        let proven = |plain| {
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
            let proven = two.proven(&greeting, Some(&tls), Some(&ConnectionInfo::new(None)));
            proven.map_err(|status| refusal_in(&status))
        };
        assert_eq!(two.proven(&greeting, None, None).map_err(|status| status.code()), Ok(()));
        assert_eq!(proven(Plain::Everybody), Ok(()));
        for plain in [Plain::Clients, Plain::Nobody] {
            assert_eq!(proven(plain), Err(Some(HelloRefused::Unproven)));
        }
    }

    #[test]
    fn other_failures_are_not_taken_for_refusals() {
        assert_eq!(refusal_in(&Status::unavailable("down")), None);
        assert_eq!(refusal_in(&Status::failed_precondition("something else")), None);
    }
}
