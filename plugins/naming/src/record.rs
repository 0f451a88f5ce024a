//! Defines the records in the store, which are encoded as JSON.

use change_index::Revisions;
use nacos_rules::clusters::ClusterSettings;
use nacos_rules::naming::{Address, Instance, ServiceName, Settings};
use quorate_guest::StoreView;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The clocks and counters that all services share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Clock {
    /// The total time during which at least one gateway was serving clients. Gateway leases and instance
    /// heartbeats time out by this clock, so they do not expire while all gateways are down.
    pub(crate) served_ms: u64,
    /// The log time of the last keep-alive from any gateway.
    pub(crate) reported_ms: u64,
    pub(crate) revisions: Revisions,
    /// The highest `changed_ms` of any service, including removed ones.
    pub(crate) changed_ms: u64,
    /// The number of instance registrations written so far, from which each gets its sequence number
    /// (`PublishedInstance::order`).
    pub(crate) published: u64,
    /// The last heartbeat ID assigned. A heartbeat ID is the number by which gateways report an instance's
    /// heartbeats.
    pub(crate) last_number: u64,
    /// The last ID assigned to a gateway.
    pub(crate) last_gateway: u32,
    /// The time of the last processed `Expiration`. No earlier ones remain in the store.
    pub(crate) ended_ms: u64,
    /// When the timer is due, if it is set.
    pub(crate) timer_ms: Option<u64>,
    /// Earlier versions drop this field with their first change, which invalidates the derived data.
    pub(crate) backfill: Backfill,
}

/// The progress of deriving the data that `index` maintains.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Backfill {
    #[default]
    Needed,
    /// The instances and services before this key are done.
    At(Vec<u8>),
    Done,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Service {
    pub(crate) persistent: bool,
    /// The revision of the service's last change.
    pub(crate) revision: u64,
    pub(crate) changed_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) empty_since_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) settings: Option<Settings>,
    /// This and `clusters` are not part of `settings`, in which earlier versions reject unknown fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) selector: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) clusters: BTreeMap<String, ClusterSettings>,
}

impl Service {
    /// Returns whether the service has settings of any kind, which keep it while it has no instances.
    pub(crate) fn is_configured(&self) -> bool {
        self.settings.is_some() || !self.clusters.is_empty()
    }

    /// Returns the number of metadata keys of the service and its clusters.
    pub(crate) fn metadata_keys(&self) -> usize {
        let own = self.settings.iter().map(|settings| settings.metadata.len());
        own.chain(self.clusters.values().map(|cluster| cluster.metadata.len())).sum()
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct PublishedInstance {
    /// The registration's sequence number. Among the registrations of one address, the highest wins.
    pub(crate) order: u64,
    /// The gateway to which the registering client is connected. `None` for an instance that was registered
    /// by its address alone, and is not tied to a connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) gateway: Option<String>,
    pub(crate) instance: Instance,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Override {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) weight: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) enabled: Option<bool>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) metadata: BTreeMap<String, String>,
    /// The log time since which the address has had no instance, or `None` while it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unused_since_ms: Option<u64>,
}

impl Override {
    /// Replaces the instance's registered weight, enabled flag and metadata entries with those that this
    /// override sets.
    pub(crate) fn apply_to(self, instance: &mut Instance) {
        instance.weight = self.weight.unwrap_or(instance.weight);
        instance.enabled = self.enabled.unwrap_or(instance.enabled);
        instance.metadata.extend(self.metadata);
    }
}

/// A gateway's lease, which its keep-alives renew.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lease {
    pub(crate) number: u32,
    /// The value of `Clock::served_ms` at the gateway's last keep-alive.
    pub(crate) served_ms: u64,
    /// The `HOST:PORT` at which clients reach the gateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<String>,
}

/// The instance addresses that one client connection has registered for a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OwnedAddresses {
    pub(crate) service: ServiceName,
    pub(crate) connection: u64,
    pub(crate) gateway: String,
    pub(crate) addresses: Vec<Address>,
}

/// The instance that a heartbeat ID refers to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HeartbeatTarget {
    pub(crate) service: ServiceName,
    pub(crate) address: Address,
    /// When a gateway accepted the instance's latest registration, or 0 before version 4.
    #[serde(default)]
    pub(crate) registered_ms: u64,
}

/// Keeps an earlier registration that arrives late from undoing a deregistration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Deregistration {
    pub(crate) accepted_ms: u64,
    /// The log time, from which the record's retention counts.
    pub(crate) applied_ms: u64,
}

/// The scheduled deletion of an unused service or, if `address` is set, of the `Override` and `Deregistration` records of a
/// removed instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Expiration {
    pub(crate) service: ServiceName,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<Address>,
}

/// Serializes a value as one line of JSON. This fails only for maps with non-string keys, which no record
/// has.
pub(crate) fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// Reads and parses the record at `key`.
pub(crate) fn read<Record: DeserializeOwned>(store: &StoreView, key: &[u8]) -> Option<Record> {
    parse(&store.get(key)?)
}

/// Parses a stored record. This is not expected to fail: the plugin wrote the record, and each version reads
/// the records of older ones.
pub(crate) fn parse<Record: DeserializeOwned>(value: &[u8]) -> Option<Record> {
    serde_json::from_slice(value).ok()
}
