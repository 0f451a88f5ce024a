//! Manages gateway leases, and removes the instances of expired gateways and closed connections.
//!
//! Leases count only the time in which some gateway was serving clients. That time stops while Quorate or all
//! gateways are unavailable, so an outage expires no lease.

use crate::keys;
use crate::record::{Lease, Owned, line, parse, read};
use crate::registry::Registry;
use nacos_rules::naming::{Answer, Refusal, Refused, check_gateway_name};
use quorate_guest::{Pair, StoreView};
use std::collections::BTreeSet;

/// A gateway that has been silent for this long loses its lease and the instances that its clients published.
/// Some clients need 30 seconds to reconnect.
const LEASE_MS: u64 = 60_000;
/// Gateways send a keep-alive every 5 seconds. A gap longer than this between keep-alives from any gateway is
/// an outage, and does not count against leases.
const REPORTS_APART_MS_MAX: u64 = 10_000;
/// The number of an expired owner's records that are read in one scan.
const ENTRIES_PER_SCAN: usize = 64;
/// The maximum number of heartbeat IDs in one keep-alive.
const HEARD_MAX: u64 = 100_000;

/// Parses ranges of heartbeat IDs, such as `1-40,57`.
fn numbers(text: &str) -> Result<BTreeSet<u64>, String> {
    let mut numbers = BTreeSet::new();
    for part in text.split(',').filter(|part| !part.is_empty()) {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let number = |text: &str| text.parse::<u64>().map_err(|_| format!("{part:?} is no range of numbers"));
        let (first, last) = (number(first)?, number(last)?);
        let count = last.saturating_sub(first).saturating_add(1);
        if count > HEARD_MAX || numbers.len() as u64 + count > HEARD_MAX {
            return Err(format!("more than {HEARD_MAX} numbers are heard at once"));
        }
        numbers.extend(first..=last);
    }
    Ok(numbers)
}

/// Returns all gateway leases, ordered by gateway name.
pub(crate) fn leases(store: &StoreView) -> Vec<(String, Lease)> {
    let gateway = |pair: Pair| {
        let name = String::from_utf8(pair.key.get(keys::GATEWAYS.len()..)?.to_vec()).ok()?;
        Some((name, parse(&pair.value)?))
    };
    store.prefix(keys::GATEWAYS).filter_map(gateway).collect()
}

impl Registry<'_> {
    pub(crate) fn lease(&self, gateway: &str) -> Option<Lease> {
        read(self.store, &keys::gateway(gateway))
    }

    pub(crate) fn known_lease(&self, gateway: &str) -> Result<Lease, Refused> {
        self.lease(gateway).ok_or_else(|| {
            Refusal::UnknownGateway.because(format!("the gateway {gateway} has not said that it is there"))
        })
    }

    /// Returns all gateway leases, ordered by gateway name.
    pub(crate) fn leases(&self) -> Vec<(String, Lease)> {
        leases(self.store)
    }

    /// Handles a gateway's keep-alive: renews or creates its lease, records the reported heartbeats, and
    /// expires silent gateways.
    pub(crate) fn alive(&mut self, gateway: &str, first: bool, heard: &str) -> Result<Answer, Refused> {
        check_gateway_name(gateway).map_err(|why| Refusal::Invalid.because(why))?;
        let heard = numbers(heard).map_err(|why| Refusal::Invalid.because(why))?;
        let now_ms = self.now_ms();
        let apart_ms = now_ms.saturating_sub(self.clock.reported_ms);
        if apart_ms <= REPORTS_APART_MS_MAX {
            self.clock.served_ms += apart_ms;
        }
        self.clock.reported_ms = now_ms;
        let is_ending = self.store.contains(keys::ended_owner(&keys::owned_by(gateway, None)));
        let lease = self.lease(gateway).or_else(|| {
            (first && !is_ending).then(|| {
                self.clock.last_gateway += 1;
                Lease { number: self.clock.last_gateway, served_ms: 0 }
            })
        });
        let unknown = match lease {
            Some(lease) => {
                let lease = Lease { served_ms: self.clock.served_ms, ..lease };
                self.store.put(keys::gateway(gateway), line(&lease));
                self.hear(lease.number, &heard)
            }
            None => BTreeSet::new(),
        };
        self.restart_lost_timer();
        self.end_gateways();
        self.end_owners();
        let gateways = self.leases().into_iter().map(|(name, _)| name).collect();
        Ok(Answer::Alive { known: lease.is_some(), unknown: unknown.into_iter().collect(), gateways })
    }

    fn end_gateways(&mut self) {
        for (name, lease) in self.leases() {
            if lease.served_ms + LEASE_MS < self.clock.served_ms {
                self.store.delete(keys::gateway(&name));
                self.store.put(keys::ended_owner(&keys::owned_by(&name, None)), []);
                // The next `record_heartbeats` pass removes the instances that sent their heartbeats to this
                // gateway.
                self.unfinished = true;
            }
        }
    }

    /// Removes the instances that a closed connection published.
    pub(crate) fn close(&mut self, gateway: &str, connection: u64) {
        self.store.put(keys::ended_owner(&keys::owned_by(gateway, Some(connection))), []);
        self.end_owners();
    }

    fn end_owners(&mut self) {
        while !self.defers_cleanup() {
            let Some(ended) = self.store.prefix(keys::ENDED_OWNERS).page(1).next() else { return };
            self.budget.charge_lookup();
            let below = &ended.key[keys::ENDED_OWNERS.len()..];
            let entries: Vec<Pair> = self.store.prefix(below).take(ENTRIES_PER_SCAN).collect();
            let is_all = entries.len() < ENTRIES_PER_SCAN;
            for entry in entries {
                if let Some(mut owned) = parse::<Owned>(&entry.value) {
                    self.remove_owned(&mut owned);
                    if !owned.addresses.is_empty() {
                        self.store.put(entry.key, line(&owned));
                        return;
                    }
                }
                self.store.delete(entry.key);
            }
            if is_all {
                self.store.delete(ended.key);
            }
        }
    }

    /// Removes expired owners, instances, services and overrides, as far as the budget of one call allows.
    pub(crate) fn end_what_is_due(&mut self) {
        self.end_owners();
        self.hear(0, &BTreeSet::new());
        self.end_unused();
    }
}

#[cfg(test)]
mod tests {
    use super::numbers;

    #[test]
    fn ranges_of_numbers_are_read_and_bounded() {
        assert_eq!(numbers("1-3,7").unwrap().into_iter().collect::<Vec<_>>(), [1, 2, 3, 7]);
        assert!(numbers("").unwrap().is_empty());
        assert!(numbers("3-1").unwrap().is_empty(), "a reversed range is empty");
        assert!(numbers("x").unwrap_err().contains("no range"));
        assert!(numbers("0-18446744073709551615").unwrap_err().contains("more than 100000"));
    }
}
