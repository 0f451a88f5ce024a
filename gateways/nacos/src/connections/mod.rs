//! Tracks the clients connected over gRPC. One TCP connection is one client: its unary calls and its stream
//! share the state kept here, and its ephemeral instances are deregistered when it disconnects.

mod connection;
mod pushes;
mod socket;

pub(crate) use connection::{Connection, PushSender};
pub(crate) use pushes::{PendingPushes, Subject};
pub(crate) use socket::Socket;

use crate::guarded::Guarded;
use crate::upstream::Identity;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The open gRPC connections, by local ID.
#[derive(Debug, Default)]
pub(crate) struct Connections(Guarded<BTreeMap<u64, Arc<Connection>>>);

impl Connections {
    pub(crate) fn add(&self, connection: &Arc<Connection>) {
        self.0.lock().insert(connection.local_id(), connection.clone());
    }

    pub(crate) fn remove(&self, connection: &Connection) {
        self.0.lock().remove(&connection.local_id());
    }

    pub(crate) fn all(&self) -> Vec<Arc<Connection>> {
        self.0.lock().values().cloned().collect()
    }

    /// Closes the connections that publish, subscribe or listen with `identity`.
    pub(crate) fn close_for_identity(&self, identity: &Arc<Identity>) {
        for connection in self.all().into_iter().filter(|connection| connection.relies_on(identity)) {
            tracing::info!(
                client = connection.id(),
                "closing connection: the client's token is no longer valid or has lost permissions"
            );
            connection.close();
        }
    }
}
