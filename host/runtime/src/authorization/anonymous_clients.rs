//! Lists the clients that call without a token, so that an operator can issue them tokens.

use quorate_catalog::Action;
use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The maximum number of listed addresses. The least recently seen address is evicted first.
const CLIENTS_MAX: usize = 1_000;

/// A client that called without a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnonymousClient {
    pub address: IpAddr,
    /// The action of its last call.
    pub action: Action,
    /// The time of its last call, in milliseconds since the Unix epoch.
    pub last_seen_ms: u64,
    /// The number of calls that it has made.
    pub calls: u64,
}

#[derive(Default)]
struct ClientList {
    /// When the recording of clients without a token was enabled, in milliseconds since the Unix epoch.
    since_ms: Option<u64>,
    clients: BTreeMap<IpAddr, AnonymousClient>,
}

/// The unauthenticated clients that this node has seen.
#[derive(Default)]
pub(super) struct AnonymousClients(Mutex<ClientList>);

impl AnonymousClients {
    fn lock(&self) -> MutexGuard<'_, ClientList> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Enables or disables the recording of clients without a token. Disabling it clears the list.
    pub(super) fn set_enabled(&self, is_enabled: bool, now_ms: u64) {
        let mut list = self.lock();
        if is_enabled != list.since_ms.is_some() {
            let clients = if is_enabled { std::mem::take(&mut list.clients) } else { BTreeMap::new() };
            *list = ClientList { since_ms: is_enabled.then_some(now_ms), clients };
        }
    }

    /// Records further calls from a client. `calls` is 0 for a stream that is still open.
    pub(super) fn record(&self, from: Option<SocketAddr>, action: Action, now_ms: u64, calls: u64) {
        let address = from.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |from| from.ip());
        let mut list = self.lock();
        if list.clients.len() >= CLIENTS_MAX && !list.clients.contains_key(&address) {
            let oldest = list.clients.values().min_by_key(|client| client.last_seen_ms);
            let oldest = oldest.map(|client| client.address);
            oldest.and_then(|oldest| list.clients.remove(&oldest));
        }
        let client = list.clients.entry(address).or_insert(AnonymousClient {
            address,
            action,
            last_seen_ms: now_ms,
            calls: 0,
        });
        (client.action, client.last_seen_ms, client.calls) = (action, now_ms, client.calls + calls);
    }

    /// Returns when recording was enabled, and the recorded clients, least recently seen first.
    pub(super) fn list(&self) -> (Option<u64>, Vec<AnonymousClient>) {
        let list = self.lock();
        let mut clients: Vec<AnonymousClient> = list.clients.values().cloned().collect();
        clients.sort_by_key(|client| client.last_seen_ms);
        (list.since_ms, clients)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(number: u32, port: u16) -> Option<SocketAddr> {
        Some(SocketAddr::new(Ipv4Addr::from(number).into(), port))
    }

    #[test]
    fn client_is_listed_once_with_its_last_call() {
        let anonymous = AnonymousClients::default();
        anonymous.set_enabled(true, 5);
        anonymous.record(from(9, 1), Action::Submit, 10, 1);
        anonymous.record(from(8, 1), Action::Query, 11, 1);
        anonymous.record(from(9, 2), Action::Watch, 12, 1);
        let (since, clients) = anonymous.list();
        let listed: Vec<_> =
            clients.iter().map(|client| (client.action, client.last_seen_ms, client.calls)).collect();
        assert_eq!((since, listed), (Some(5), vec![(Action::Query, 11, 1), (Action::Watch, 12, 2)]));
        anonymous.record(from(8, 1), Action::Watch, 14, 0);
        assert_eq!(anonymous.list().1[1].calls, 1, "an open stream does not count as another call");
        anonymous.set_enabled(true, 20);
        assert_eq!(anonymous.list().0, Some(5), "enabling again keeps the original start time");
        anonymous.set_enabled(false, 30);
        assert_eq!(anonymous.list(), (None, Vec::new()));
    }

    #[test]
    fn least_recently_seen_clients_are_evicted() {
        let anonymous = AnonymousClients::default();
        let many = u32::try_from(CLIENTS_MAX).expect("small") + 5;
        (0..many).for_each(|number| anonymous.record(from(number, 1), Action::Submit, number.into(), 1));
        let clients = anonymous.list().1;
        assert_eq!((clients.len(), clients[0].last_seen_ms), (CLIENTS_MAX, 5));
    }
}
