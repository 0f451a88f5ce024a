//! Tracks the clients connected over gRPC. One TCP connection is one client: its unary calls and its stream
//! share the state kept here, and its ephemeral instances are deregistered when it disconnects.

mod connection;
mod push;
mod pushes;
mod socket;
mod under_way;

pub(crate) use connection::{Connection, Stream};
pub(crate) use push::push;
pub(crate) use pushes::{Pushes, Subject};
pub(crate) use socket::Socket;
pub(crate) use under_way::UnderWay;

use crate::callers::Identity;
use crate::guarded::Guarded;
use std::collections::HashMap;
use std::sync::Arc;

/// The open gRPC connections, by local ID.
#[derive(Debug, Default)]
pub(crate) struct Connections(Guarded<HashMap<u64, Arc<Connection>>>);

impl Connections {
    pub(crate) fn add(&self, connection: &Arc<Connection>) {
        self.0.lock().insert(connection.number(), connection.clone());
    }

    pub(crate) fn remove(&self, connection: &Connection) {
        self.0.lock().remove(&connection.number());
    }

    pub(crate) fn all(&self) -> Vec<Arc<Connection>> {
        self.0.lock().values().cloned().collect()
    }

    /// Closes the connections that publish, subscribe or listen with `identity`.
    pub(crate) fn end_those_of(&self, identity: &Arc<Identity>) {
        for connection in self.all().into_iter().filter(|connection| connection.is_served_for(identity)) {
            tracing::info!(
                client = connection.id(),
                "closing connection: the client's token is no longer valid or has lost permissions"
            );
            connection.end();
        }
    }
}
