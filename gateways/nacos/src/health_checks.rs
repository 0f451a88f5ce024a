//! Runs TCP health checks on persistent instances. Each instance is checked by one gateway, and only within
//! the configured networks, because any client can register any address.

use crate::naming::Naming;
use crate::network::Network;
use nacos_rules::naming::{Address, Instance, ServiceName};
use std::collections::HashMap;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

const PERIOD: Duration = Duration::from_secs(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const CHECKS_AT_ONCE_MAX: usize = 64;
/// The number of consecutive equal results that changes an instance's health. A refused connection counts
/// immediately.
const RESULTS_IN_A_ROW: u32 = 3;

/// Identifies an instance by its service and address.
type Checked = (ServiceName, Address);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Result {
    Connected,
    /// Nothing listens on the port.
    Refused,
    Silent,
}

/// Counts the consecutive equal results of an instance's latest checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Results {
    connected: u32,
    silent: u32,
}

impl Results {
    /// Records a result, and returns the instance's new health if it changes.
    fn add(&mut self, result: Result, is_healthy: bool) -> Option<bool> {
        *self = match result {
            Result::Connected => Self { connected: self.connected + 1, silent: 0 },
            Result::Refused => Self::default(),
            Result::Silent => Self { connected: 0, silent: self.silent + 1 },
        };
        let fails = result == Result::Refused || self.silent >= RESULTS_IN_A_ROW;
        match is_healthy {
            true if fails => Some(false),
            false if self.connected >= RESULTS_IN_A_ROW => Some(true),
            _ => None,
        }
    }
}

async fn connect(address: SocketAddr) -> Result {
    match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(_)) => Result::Connected,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Result::Refused,
        Ok(Err(_)) | Err(_) => Result::Silent,
    }
}

/// Returns whether the gateway called `name` checks `address`, as determined by rendezvous hashing.
fn is_mine(address: &SocketAddr, name: &str, gateways: &[String]) -> bool {
    let score =
        |gateway: &str| (crc32c::crc32c(format!("{gateway} {address}").as_bytes()), gateway.to_owned());
    gateways.iter().map(|gateway| score(gateway)).max().is_none_or(|highest| highest.1 == name)
}

/// Returns the address to check, if it is an IP address within `networks`. Host names are never resolved.
fn reached(instance: &Instance, networks: &[Network]) -> Option<SocketAddr> {
    let ip: IpAddr = instance.ip.parse().ok()?;
    networks.iter().any(|network| network.contains(ip)).then(|| SocketAddr::new(ip, instance.port))
}

/// Checks the persistent instances of one naming group periodically. Returns only if `networks` is empty.
pub(crate) async fn check(naming: Arc<Naming>, networks: Vec<Network>) {
    if networks.is_empty() {
        return;
    }
    let mut ticks = interval(PERIOD);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut known: HashMap<Checked, Results> = HashMap::new();
    loop {
        ticks.tick().await;
        let mut after = None;
        let mut seen = HashMap::new();
        loop {
            let some = match naming.persistent(after).await {
                Ok(some) => some,
                Err(refusal) => {
                    tracing::warn!("failed to list persistent instances: {refusal}");
                    break;
                }
            };
            let (name, gateways) = (naming.name(), naming.gateways());
            let all = some
                .services
                .iter()
                .flat_map(|view| view.instances.iter().map(move |one| (&view.service, one)));
            let mine: Vec<_> = all
                .filter_map(|(service, instance)| Some((service, instance, reached(instance, &networks)?)))
                .filter(|(_, _, address)| is_mine(address, &name, &gateways))
                .map(|(service, instance, address)| {
                    ((service.clone(), instance.address()), instance.healthy, address)
                })
                .collect();
            for (checked, is_healthy, result) in connect_all(mine).await {
                let mut results = known.remove(&checked).unwrap_or_default();
                if let Some(healthy) = results.add(result, is_healthy) {
                    let (service, address) = checked.clone();
                    if let Err(refusal) = naming.checked(service, address, healthy).await {
                        tracing::warn!("failed to update instance health: {refusal}");
                    }
                }
                seen.insert(checked, results);
            }
            after = some.left.into_iter().next();
            if after.is_none() {
                break;
            }
        }
        known = seen;
    }
}

/// Checks all targets, with at most `CONCURRENT_CHECKS_MAX` connection attempts in flight.
async fn connect_all(all: Vec<(Checked, bool, SocketAddr)>) -> Vec<(Checked, bool, Result)> {
    let mut results = Vec::with_capacity(all.len());
    let mut under_way = JoinSet::new();
    for (checked, is_healthy, address) in all {
        if under_way.len() == CHECKS_AT_ONCE_MAX {
            results.extend(under_way.join_next().await.and_then(std::result::Result::ok));
        }
        under_way.spawn(async move { (checked, is_healthy, connect(address).await) });
    }
    while let Some(result) = under_way.join_next().await {
        results.extend(result.ok());
    }
    results
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_counts_at_once_and_the_rest_at_the_third_time() {
        let mut results = Results::default();
        assert_eq!(results.add(Result::Silent, true), None);
        assert_eq!(results.add(Result::Silent, true), None);
        assert_eq!(results.add(Result::Silent, true), Some(false));
        assert_eq!(results.add(Result::Connected, false), None);
        assert_eq!(results.add(Result::Connected, false), None);
        assert_eq!(results.add(Result::Connected, false), Some(true));
        assert_eq!(results.add(Result::Refused, true), Some(false));
        assert_eq!(results.add(Result::Connected, false), None, "the streak starts over");
    }

    #[test]
    fn only_addresses_in_the_networks_are_connected_to_and_names_never() {
        let networks = ["127.0.0.0/8".parse().expect("a network")];
        assert!(reached(&Instance::at("127.0.0.1", 80), &networks).is_some());
        for other in ["10.0.0.1", "localhost", "::1"] {
            assert_eq!(reached(&Instance::at(other, 80), &networks), None, "{other}");
        }
        assert_eq!(reached(&Instance::at("127.0.0.1", 80), &[]), None);
    }

    #[test]
    fn each_address_is_checked_by_one_gateway() {
        let gateways: Vec<String> = ["a", "b", "c"].map(str::to_owned).into();
        let mut counts = [0; 3];
        for port in 1..=300 {
            let address = SocketAddr::from(([127, 0, 0, 1], port));
            let mine: Vec<usize> =
                (0..3).filter(|one| is_mine(&address, &gateways[*one], &gateways)).collect();
            assert_eq!(mine.len(), 1);
            counts[mine[0]] += 1;
        }
        assert!(counts.iter().all(|count| *count > 30), "{counts:?}");
    }
}
