//! Defines the protocols for clients and peers, and the formats of the log and the disk.
//!
//! Each protobuf package has one module, generated from `proto/`. The feature `grpc` adds the clients and
//! servers of the services. Without it, only the messages are compiled, so that pure crates can use them.

#![deny(missing_docs)] // Third parties depend on this crate.

pub mod batch;
pub mod endpoints;
pub mod entry;
pub mod errors;
pub mod reason;
pub mod settings;

/// The content of Raft log entries (`quorate.log.v1`).
#[allow(missing_docs, clippy::all, clippy::pedantic, unreachable_pub, unused_qualifications)]
pub mod log {
    /// Version 1 of the log format.
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/quorate.log.v1.rs"));
    }
}

/// A node's on-disk formats (`quorate.storage.v1`).
#[allow(missing_docs, clippy::all, clippy::pedantic, unreachable_pub, unused_qualifications)]
pub mod storage {
    /// Version 1 of the on-disk formats.
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/quorate.storage.v1.rs"));
    }
}

/// The protocol between nodes (`quorate.peer.v1`).
#[allow(missing_docs, clippy::all, clippy::pedantic, unreachable_pub, unused_qualifications)]
pub mod peer {
    /// Version 1 of the peer protocol.
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/quorate.peer.v1.rs"));
    }
}

/// Commands and state of the catalog (`quorate.catalog.v1`).
#[allow(missing_docs, clippy::all, clippy::pedantic, unreachable_pub, unused_qualifications)]
pub mod catalog {
    /// Version 1 of the catalog's formats.
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/quorate.catalog.v1.rs"));
    }
}

/// The OpenTelemetry messages with which a node exports traces to a collector.
#[allow(missing_docs, clippy::all, clippy::pedantic, unreachable_pub, unused_qualifications)]
pub mod traces {
    include!(concat!(env!("OUT_DIR"), "/opentelemetry.proto.collector.trace.v1.rs"));
}

/// The client API (`quorate.v1`).
#[allow(missing_docs, clippy::all, clippy::pedantic, unreachable_pub, unused_qualifications)]
pub mod v1 {
    include!(concat!(env!("OUT_DIR"), "/quorate.v1.rs"));

    /// The descriptors of this package, for gRPC reflection.
    pub const FILE_DESCRIPTOR_SET: &[u8] =
        include_bytes!(concat!(env!("OUT_DIR"), "/client_descriptors.bin"));
}
