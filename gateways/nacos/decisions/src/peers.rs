//! Decides which gateway checks which instance.
//!
//! The gateways that have the same `--check-network` share the addresses by rendezvous hashing. A lease outlives its
//! gateway by a minute, so a gateway counts on another only while it sees that lease being renewed. In doubt, both check.

use crate::network::Network;
use nacos_rules::inspection::Gateways;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// How often the leases are read.
pub const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A little more than the intervals of keep-alives and polls together.
const SILENCE_MAX: Duration = Duration::from_secs(8);
/// The length of the random part of a lease's name. The rest identifies the networks.
const RANDOM_CHARS: usize = 24;

/// Returns the name for a new lease, from at least 24 random ASCII characters.
#[must_use]
pub fn lease_name(random: &str, networks: &[Network]) -> String {
    let mut networks = Vec::from_iter(networks.iter().map(ToString::to_string));
    networks.sort_unstable();
    format!("{random:.RANDOM_CHARS$}{:08x}", crc32c::crc32c(networks.join(",").as_bytes()))
}

/// The leases by name, each with the log time of its last renewal, and the time at which that was seen to change.
#[derive(Debug, Default)]
pub struct Peers(BTreeMap<String, (u64, Option<Duration>)>);

impl Peers {
    pub fn observe(&mut self, leases: &Gateways, now: Duration) {
        let observed = leases.gateways.iter().map(|lease| {
            let renewed_ms = leases.reported_ms.saturating_sub(lease.silent_ms);
            let seen_at = match self.0.get(&lease.id) {
                Some(&(before_ms, seen_at)) if before_ms == renewed_ms => seen_at,
                // An outage shifts the times of all leases, because it does not count as silence.
                Some(_) if Duration::from_millis(lease.silent_ms) < SILENCE_MAX => Some(now),
                _ => None,
            };
            (lease.id.clone(), (renewed_ms, seen_at))
        });
        self.0 = observed.collect();
    }

    fn live(&self, now: Duration) -> impl Iterator<Item = &str> {
        let is_live = move |seen_at: Option<Duration>| seen_at.is_some_and(|at| now < at + SILENCE_MAX);
        self.0.iter().filter(move |(_, (_, seen_at))| is_live(*seen_at)).map(|(name, _)| name.as_str())
    }

    /// Whether a lease may belong to a dead gateway.
    #[must_use]
    pub fn has_silent(&self, now: Duration) -> bool {
        self.0.is_empty() || self.live(now).count() < self.0.len()
    }

    /// Whether the gateway whose lease has the name `own` checks `address`.
    #[must_use]
    pub fn is_assigned(&self, address: SocketAddr, own: &str, now: Duration) -> bool {
        let score = |name: &str| crc32c::crc32c(format!("{name} {address}").as_bytes());
        let mut partners = self.live(now).filter(|name| name.get(RANDOM_CHARS..) == own.get(RANDOM_CHARS..));
        partners.all(|name| (score(name), name) <= (score(own), own))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacos_rules::inspection::GatewayLease;

    #[test]
    fn addresses_are_shared_only_with_live_gateways_of_the_same_networks() {
        let name = |letter: &str, network: &str| lease_name(&letter.repeat(32), &[network.parse().unwrap()]);
        let names = [name("a", "10.0.0.0/8"), name("b", "10.0.0.0/8"), name("c", "10.1.0.0/16")];
        let mut peers = Peers::default();
        // The lease of `b` is last renewed after 5 seconds.
        let mut shares = |seconds: u64| {
            let lease = |id: &String| {
                let silent_ms = if id.starts_with('b') { seconds.saturating_sub(5) * 1000 } else { 0 };
                GatewayLease { id: id.clone(), silent_ms, address: None }
            };
            let now = Duration::from_secs(seconds);
            peers.observe(
                &Gateways { reported_ms: seconds * 1000, gateways: names.iter().map(lease).collect() },
                now,
            );
            let share = |own: &String| {
                (1..=300).filter(|port| peers.is_assigned(([10, 0, 0, 1], *port).into(), own, now)).count()
            };
            (names.each_ref().map(share), peers.has_silent(now))
        };
        assert_eq!(shares(0), ([300; 3], true));
        let ([a, b, c], has_silent) = shares(5);
        assert!(a + b == 300 && a.min(b) > 50 && c == 300 && !has_silent, "{a} {b} {c}");
        assert!(matches!(shares(13), ([300, _, 300], true)));
    }
}
