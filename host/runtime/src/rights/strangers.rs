//! Lists the clients that call without a token, so that an operator can issue them tokens.

use quorate_catalog::Act;
use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The maximum number of listed addresses. The least recently seen address is evicted first.
const STRANGERS_MAX: usize = 1_000;

/// A client that called without a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stranger {
    pub address: IpAddr,
    /// The action of its last call.
    pub act: Act,
    /// The time of its last call, in milliseconds since the Unix epoch.
    pub last_ms: u64,
    /// The number of calls that it has made.
    pub calls: u64,
}

#[derive(Default)]
struct Seen {
    /// When listing was enabled, in milliseconds since the Unix epoch.
    since_ms: Option<u64>,
    clients: BTreeMap<IpAddr, Stranger>,
}

/// The unauthenticated clients that this node has seen.
#[derive(Default)]
pub(super) struct Strangers(Mutex<Seen>);

impl Strangers {
    fn lock(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Enables or disables listing. Disabling it clears the list.
    pub(super) fn listen(&self, listens: bool, now_ms: u64) {
        let mut seen = self.lock();
        if listens != seen.since_ms.is_some() {
            let clients = if listens { std::mem::take(&mut seen.clients) } else { BTreeMap::new() };
            *seen = Seen { since_ms: listens.then_some(now_ms), clients };
        }
    }

    /// Records further calls from a client. `calls` is 0 for a stream that is still open.
    pub(super) fn note(&self, from: Option<SocketAddr>, act: Act, now_ms: u64, calls: u64) {
        let address = from.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |from| from.ip());
        let mut seen = self.lock();
        if seen.clients.len() >= STRANGERS_MAX && !seen.clients.contains_key(&address) {
            let silent = seen.clients.values().min_by_key(|client| client.last_ms);
            let silent = silent.map(|client| client.address);
            silent.and_then(|silent| seen.clients.remove(&silent));
        }
        let client =
            seen.clients.entry(address).or_insert(Stranger { address, act, last_ms: now_ms, calls: 0 });
        (client.act, client.last_ms, client.calls) = (act, now_ms, client.calls + calls);
    }

    /// Returns when listing was enabled, and the clients, least recently seen first.
    pub(super) fn list(&self) -> (Option<u64>, Vec<Stranger>) {
        let seen = self.lock();
        let mut clients: Vec<Stranger> = seen.clients.values().cloned().collect();
        clients.sort_by_key(|client| client.last_ms);
        (seen.since_ms, clients)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(number: u32, port: u16) -> Option<SocketAddr> {
        Some(SocketAddr::new(Ipv4Addr::from(number).into(), port))
    }

    #[test]
    fn a_client_is_listed_once_with_its_last_call() {
        let strangers = Strangers::default();
        strangers.listen(true, 5);
        strangers.note(from(9, 1), Act::Submit, 10, 1);
        strangers.note(from(8, 1), Act::Query, 11, 1);
        strangers.note(from(9, 2), Act::Watch, 12, 1);
        let (since, clients) = strangers.list();
        let told: Vec<_> = clients.iter().map(|client| (client.act, client.last_ms, client.calls)).collect();
        assert_eq!((since, told), (Some(5), vec![(Act::Query, 11, 1), (Act::Watch, 12, 2)]));
        strangers.note(from(8, 1), Act::Watch, 14, 0);
        assert_eq!(strangers.list().1[1].calls, 1, "an open stream does not count as another call");
        strangers.listen(true, 20);
        assert_eq!(strangers.list().0, Some(5), "enabling again keeps the original start time");
        strangers.listen(false, 30);
        assert_eq!(strangers.list(), (None, Vec::new()));
    }

    #[test]
    fn a_bounded_number_is_remembered_and_the_latest_among_them() {
        let strangers = Strangers::default();
        let many = u32::try_from(STRANGERS_MAX).expect("small") + 5;
        (0..many).for_each(|number| strangers.note(from(number, 1), Act::Submit, number.into(), 1));
        let clients = strangers.list().1;
        assert_eq!((clients.len(), clients[0].last_ms), (STRANGERS_MAX, 5));
    }
}
