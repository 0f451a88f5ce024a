//! Defines the store's key layout. Text parts of keys end with a zero byte, which no name contains. Numbers
//! are big-endian. SERVICE is the namespace, group and name; ADDRESS is the IP address, port and cluster.
//!
//! | key | value |
//! | --- | --- |
//! | `t` | `Clock` |
//! | `s` SERVICE | `Service` |
//! | `i` SERVICE ADDRESS OWNER | `PublishedInstance`: this owner's registration of the address |
//! | `m` SERVICE ADDRESS | `Override` |
//! | `d` SERVICE, IP, port | `Deregistration` |
//! | `g` gateway | `Lease` |
//! | `o` gateway, connection, SERVICE | `OwnedAddresses`: the registrations to remove with the connection or the gateway |
//! | `x`, a prefix of `o` keys | the key at which the removal of those records continues, or empty |
//! | `n` heartbeat ID | `HeartbeatTarget`: the instance with that ID |
//! | `b` heartbeat ID / 1000 | a row of heartbeat times: see `heartbeats` |
//! | `e` time, an `s`, `m` or `d` key | `Expiration`: the record that may expire at that time |
//! | `e` time, `i` SERVICE ADDRESS | the `order` of a withdrawn registration: older copies at silent gateways expire at that time |
//! | `a` namespace, canonical IP, SERVICE ADDRESS | one byte: whether the instance is healthy; see `index` |
//! | `u` namespace | `Totals` |
//! | `q` namespace | the limit on instances |
//! | `r` | the index of changes: see the crate `change-index` |

use nacos_rules::gray::canonical_ip;
use nacos_rules::naming::{Address, ServiceName};

pub(crate) const CLOCK: &[u8] = b"t";
pub(crate) const SERVICES: &[u8] = b"s";
pub(crate) const GATEWAYS: &[u8] = b"g";
pub(crate) const OWNED: &[u8] = b"o";
pub(crate) const EXPIRED_OWNERS: &[u8] = b"x";
pub(crate) const HEARTBEAT_ROWS: &[u8] = b"b";
pub(crate) const EXPIRATIONS: &[u8] = b"e";
pub(crate) const BY_IP: &[u8] = b"a";
pub(crate) const TOTALS: &[u8] = b"u";
pub(crate) const INSTANCES: &[u8] = b"i";
const LIMITS: &[u8] = b"q";
const DEREGISTRATIONS: &[u8] = b"d";
const OVERRIDES: &[u8] = b"m";
const HEARTBEAT_IDS: &[u8] = b"n";

/// The owner of a registration, which determines its lifetime.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner<'name> {
    /// A client that is connected to a gateway.
    Connection { gateway: &'name str, connection: u64 },
    /// A client that sends periodic heartbeats to any gateway.
    Heartbeat,
    /// No owner: the instance stays until it is deregistered.
    Persistent,
}

impl Owner<'_> {
    fn key(self) -> Vec<u8> {
        match self {
            Self::Connection { gateway, connection } => {
                [b"c", gateway.as_bytes(), &[0], &connection.to_be_bytes()].concat()
            }
            Self::Heartbeat => b"h".to_vec(),
            Self::Persistent => b"p".to_vec(),
        }
    }
}

/// Encodes a service's name for use in store keys and in the index of changes.
pub(crate) fn name(service: &ServiceName) -> Vec<u8> {
    let ServiceName { namespace, group, name } = service;
    [namespace.as_bytes(), &[0], group.as_bytes(), &[0], name.as_bytes(), &[0]].concat()
}

pub(crate) fn service(service: &ServiceName) -> Vec<u8> {
    [SERVICES, &name(service)].concat()
}

/// Returns the store key prefix of the services in a namespace, or in one of its groups.
pub(crate) fn services_of(namespace: &str, group: Option<&str>) -> Vec<u8> {
    let group = group.map(|group| [group.as_bytes(), &[0]].concat()).unwrap_or_default();
    [SERVICES, namespace.as_bytes(), &[0], &group].concat()
}

/// Returns the store key prefix of a service's instances.
pub(crate) fn instances(service: &ServiceName) -> Vec<u8> {
    [INSTANCES, &name(service)].concat()
}

/// Returns the store key prefix of the instances at an IP address and port, in any cluster.
pub(crate) fn instances_at(service: &ServiceName, ip: &str, port: u16) -> Vec<u8> {
    [&instances(service)[..], ip.as_bytes(), &[0], &port.to_be_bytes()].concat()
}

pub(crate) fn deregistration(service: &ServiceName, ip: &str, port: u16) -> Vec<u8> {
    [DEREGISTRATIONS, &name(service), ip.as_bytes(), &[0], &port.to_be_bytes()].concat()
}

fn encode_address(address: &Address) -> Vec<u8> {
    let Address { ip, port, cluster } = address;
    [ip.as_bytes(), &[0], &port.to_be_bytes(), cluster.as_bytes(), &[0]].concat()
}

/// Returns the store key prefix of all owners' registrations of one address.
pub(crate) fn published_at(service: &ServiceName, instance_address: &Address) -> Vec<u8> {
    [instances(service), encode_address(instance_address)].concat()
}

pub(crate) fn published(service: &ServiceName, instance_address: &Address, owner: Owner<'_>) -> Vec<u8> {
    [published_at(service, instance_address), owner.key()].concat()
}

/// Returns the store key prefix of a service's overrides.
pub(crate) fn overrides(service: &ServiceName) -> Vec<u8> {
    [OVERRIDES, &name(service)].concat()
}

pub(crate) fn instance_override(service: &ServiceName, instance_address: &Address) -> Vec<u8> {
    [overrides(service), encode_address(instance_address)].concat()
}

/// Returns the prefix of the index rows of a namespace's instances at an IP address.
pub(crate) fn at_ip(namespace: &str, ip: &str) -> Vec<u8> {
    // Only an IPv6 address has several spellings.
    let canonical = if ip.contains(':') { canonical_ip(ip) } else { None };
    [BY_IP, namespace.as_bytes(), &[0], canonical.as_deref().unwrap_or(ip).as_bytes(), &[0]].concat()
}

pub(crate) fn by_ip(service: &ServiceName, address: &Address) -> Vec<u8> {
    [at_ip(&service.namespace, &address.ip), name(service), encode_address(address)].concat()
}

/// Decodes the SERVICE and ADDRESS at the start of `bytes`.
pub(crate) fn read_address(bytes: &[u8]) -> Option<(ServiceName, Address)> {
    let text = |part: Option<&[u8]>| String::from_utf8(part?.to_vec()).ok();
    let mut parts = bytes.splitn(5, |byte| *byte == 0);
    let service =
        ServiceName { namespace: text(parts.next())?, group: text(parts.next())?, name: text(parts.next())? };
    let ip = text(parts.next())?;
    let (port, rest) = parts.next()?.split_first_chunk()?;
    let cluster = text(rest.split(|byte| *byte == 0).next())?;
    Some((service, Address { ip, port: u16::from_be_bytes(*port), cluster }))
}

pub(crate) fn totals(namespace: &str) -> Vec<u8> {
    [TOTALS, namespace.as_bytes()].concat()
}

pub(crate) fn limit(namespace: &str) -> Vec<u8> {
    [LIMITS, namespace.as_bytes()].concat()
}

pub(crate) fn gateway(name: &str) -> Vec<u8> {
    [GATEWAYS, name.as_bytes()].concat()
}

/// Returns the store key prefix of the `OwnedAddresses` records of a gateway, or of one of its connections.
pub(crate) fn owned_by(gateway: &str, connection: Option<u64>) -> Vec<u8> {
    let connection = connection.map(u64::to_be_bytes);
    [OWNED, gateway.as_bytes(), &[0], connection.as_ref().map_or(&[][..], |bytes| &bytes[..])].concat()
}

pub(crate) fn owned(gateway: &str, connection: u64, service: &ServiceName) -> Vec<u8> {
    [owned_by(gateway, Some(connection)), name(service)].concat()
}

pub(crate) fn expired_owner(owned_by: &[u8]) -> Vec<u8> {
    [EXPIRED_OWNERS, owned_by].concat()
}

pub(crate) fn heartbeat_id(id: u64) -> Vec<u8> {
    [HEARTBEAT_IDS, &id.to_be_bytes()].concat()
}

pub(crate) fn heartbeat_row(row: u64) -> Vec<u8> {
    [HEARTBEAT_ROWS, &row.to_be_bytes()].concat()
}

pub(crate) fn expiration(at_ms: u64, record_key: &[u8]) -> Vec<u8> {
    [EXPIRATIONS, &at_ms.to_be_bytes(), record_key].concat()
}

/// Returns the address whose older copies an expiration concerns, if it is of that kind.
pub(crate) fn read_expiring_address(key: &[u8]) -> Option<(ServiceName, Address)> {
    read_address(key.get(EXPIRATIONS.len() + size_of::<u64>()..)?.strip_prefix(INSTANCES)?)
}

/// Decodes the number that follows the one-byte prefix of a key.
pub(crate) fn read_number(key: &[u8]) -> u64 {
    key.get(1..9).and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_be_bytes)
}

/// Decodes the connection ID from the key of an instance that a connection published.
pub(crate) fn read_connection(key: &[u8]) -> u64 {
    key.last_chunk().map_or(0, |id| u64::from_be_bytes(*id))
}
