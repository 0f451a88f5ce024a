//! Where in the store things are. Parts of keys end with a zero byte, which no name has; numbers have the highest
//! byte first. SERVICE is namespace, group and name; ADDRESS is ip, port and cluster.
//!
//! | key | value |
//! | --- | --- |
//! | `t` | `Clock` |
//! | `s` SERVICE | `Service` |
//! | `i` SERVICE ADDRESS OWNER | `Published`: what this owner says is there |
//! | `m` SERVICE ADDRESS | `Override` |
//! | `g` gateway | `Lease` |
//! | `o` gateway, connection, SERVICE | `Owned`: what goes with the connection or the gateway |
//! | `x`, the beginning of a key with `o` | nothing: all below that is being removed |
//! | `n` number | `Heard`: the instance that has the number |
//! | `b` number / 1000 | when instances were heard: see `beats` |
//! | `e` time, a key with `s` or `m` | `Ending`: what may end then |
//! | `r` | what changed: see the crate `change-index` |

use nacos_rules::naming::{Address, ServiceName};

pub(crate) const CLOCK: &[u8] = b"t";
pub(crate) const SERVICES: &[u8] = b"s";
pub(crate) const GATEWAYS: &[u8] = b"g";
pub(crate) const OWNED: &[u8] = b"o";
pub(crate) const ENDED_OWNERS: &[u8] = b"x";
pub(crate) const BEATS: &[u8] = b"b";
pub(crate) const ENDINGS: &[u8] = b"e";
const INSTANCES: &[u8] = b"i";
const OVERRIDES: &[u8] = b"m";
const NUMBERS: &[u8] = b"n";

/// Who says that an instance is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner<'name> {
    /// A client that is connected to a gateway.
    Connection { gateway: &'name str, connection: u64 },
    /// Whoever is heard now and then, at any gateway.
    Heard,
    /// Nobody has to.
    Persistent,
}

impl Owner<'_> {
    fn key(self) -> Vec<u8> {
        match self {
            Self::Connection { gateway, connection } => {
                [b"c", gateway.as_bytes(), &[0], &connection.to_be_bytes()].concat()
            }
            Self::Heard => b"h".to_vec(),
            Self::Persistent => b"p".to_vec(),
        }
    }
}

/// The key of a service, without its kind: for the index of changes, too.
pub(crate) fn name(service: &ServiceName) -> Vec<u8> {
    let ServiceName { namespace, group, name } = service;
    [namespace.as_bytes(), &[0], group.as_bytes(), &[0], name.as_bytes(), &[0]].concat()
}

pub(crate) fn service(service: &ServiceName) -> Vec<u8> {
    [SERVICES, &name(service)].concat()
}

/// Before the services of a namespace, or of a group in it.
pub(crate) fn services_of(namespace: &str, group: Option<&str>) -> Vec<u8> {
    let group = group.map(|group| [group.as_bytes(), &[0]].concat()).unwrap_or_default();
    [SERVICES, namespace.as_bytes(), &[0], &group].concat()
}

/// Before all instances of a service.
pub(crate) fn instances(service: &ServiceName) -> Vec<u8> {
    [INSTANCES, &name(service)].concat()
}

/// Before all instances at an ip and port, in whatever cluster.
pub(crate) fn instances_at(service: &ServiceName, ip: &str, port: u16) -> Vec<u8> {
    [&instances(service)[..], ip.as_bytes(), &[0], &port.to_be_bytes()].concat()
}

fn address(address: &Address) -> Vec<u8> {
    let Address { ip, port, cluster } = address;
    [ip.as_bytes(), &[0], &port.to_be_bytes(), cluster.as_bytes(), &[0]].concat()
}

/// Before all that owners say of one address.
pub(crate) fn published_at(service: &ServiceName, at: &Address) -> Vec<u8> {
    [instances(service), address(at)].concat()
}

pub(crate) fn published(service: &ServiceName, at: &Address, owner: Owner<'_>) -> Vec<u8> {
    [published_at(service, at), owner.key()].concat()
}

/// Before all overrides of a service.
pub(crate) fn overrides(service: &ServiceName) -> Vec<u8> {
    [OVERRIDES, &name(service)].concat()
}

pub(crate) fn overridden(service: &ServiceName, at: &Address) -> Vec<u8> {
    [overrides(service), address(at)].concat()
}

pub(crate) fn gateway(name: &str) -> Vec<u8> {
    [GATEWAYS, name.as_bytes()].concat()
}

/// Before all that is owned by a gateway, or by one of its connections.
pub(crate) fn owned_by(gateway: &str, connection: Option<u64>) -> Vec<u8> {
    let connection = connection.map(u64::to_be_bytes);
    [OWNED, gateway.as_bytes(), &[0], connection.as_ref().map_or(&[][..], |bytes| &bytes[..])].concat()
}

pub(crate) fn owned(gateway: &str, connection: u64, service: &ServiceName) -> Vec<u8> {
    [owned_by(gateway, Some(connection)), name(service)].concat()
}

pub(crate) fn ended_owner(owned_by: &[u8]) -> Vec<u8> {
    [ENDED_OWNERS, owned_by].concat()
}

pub(crate) fn number(number: u64) -> Vec<u8> {
    [NUMBERS, &number.to_be_bytes()].concat()
}

pub(crate) fn beats(block: u64) -> Vec<u8> {
    [BEATS, &block.to_be_bytes()].concat()
}

pub(crate) fn ending(at_ms: u64, of: &[u8]) -> Vec<u8> {
    [ENDINGS, &at_ms.to_be_bytes(), of].concat()
}

/// The number behind the first letter of a key.
pub(crate) fn read_number(key: &[u8]) -> u64 {
    key.get(1..9).and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_be_bytes)
}

/// The connection ID in the key of an instance that a connection published.
pub(crate) fn read_connection(key: &[u8]) -> u64 {
    key.last_chunk().map_or(0, |id| u64::from_be_bytes(*id))
}
