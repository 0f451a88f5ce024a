//! Clients that are connected over gRPC. One TCP connection is one client: its calls and its stream share what is
//! kept here, and all it registered goes when it does.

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

/// All that are open.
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

    /// Closes the connections of those who are served by the right of this one.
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
