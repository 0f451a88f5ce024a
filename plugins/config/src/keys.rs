//! Defines the layout of the store. Each part of a key ends with a zero byte, which no name contains, and
//! numbers are big-endian. CONFIG stands for the namespace, group and data ID.
//!
//! | Key | Value |
//! | --- | --- |
//! | `t` | `Globals` |
//! | `c` CONFIG | `Head`: the configuration's metadata |
//! | `v` CONFIG | the content, stored separately so that listings never read it |
//! | `h` CONFIG, ID | `HistoryEntry`, a newline, the content |
//! | `k` CONFIG | `HistorySize` |
//! | `x` time, ID | `HistoryExpiry`: the history entry that expires 30 days after that time |
//! | `y` namespace, ID | `ChargedEntry`: a history entry that counts against the namespace's budget |
//! | `z` namespace | `HistoryUsage` |
//! | `o` namespace | empty: the history is still over its budget |
//! | `e` namespace | the ID of the last history entry that was evicted |
//! | `g` CONFIG, gray name | `Gray` |
//! | `v` CONFIG, gray name | the content of a gray release |
//! | `a` gateway | the gateway's `Lease` |
//! | `l` gateway, subject as JSON | the gateway's listeners: `Counts`, a newline, a list of `Client` |
//! | `d` namespace | `Namespace` |
//! | `q` namespace | the number of configurations in the namespace |
//! | `m` namespace | `Limits` |
//! | `p` CONFIG | a list of `TracedVersion`, newest first |
//! | `u` CONFIG, revision, a client's profile as JSON | `Delivery` |
//! | `r` | the change index: see the `change-index` crate |

use crate::record::json_line;
use nacos_rules::DEFAULT_NAMESPACE;
use nacos_rules::config::{ConfigName, Head};
use nacos_rules::gray::GrayName;
use nacos_rules::listeners::{Profile, Subject};
use std::ops::Range;

pub(crate) const GLOBALS: &[u8] = b"t";
pub(crate) const HEADS: &[u8] = b"c";
pub(crate) const GRAYS: &[u8] = b"g";
pub(crate) const HISTORY_SIZES: &[u8] = b"k";
pub(crate) const LEASES: &[u8] = b"a";
pub(crate) const HISTORY_EXPIRIES: &[u8] = b"x";
pub(crate) const NAMESPACES: &[u8] = b"d";
pub(crate) const COUNTS: &[u8] = b"q";
pub(crate) const LIMITS: &[u8] = b"m";
pub(crate) const CHARGED_ENTRIES: &[u8] = b"y";
pub(crate) const HISTORY_USAGES: &[u8] = b"z";
pub(crate) const OVER_BUDGET: &[u8] = b"o";
pub(crate) const LAST_EVICTED: &[u8] = b"e";

/// Returns CONFIG, the key of a configuration without a table prefix. The change index uses it too.
pub(crate) fn name(config: &ConfigName) -> Vec<u8> {
    let ConfigName { namespace, group, data_id } = config;
    [namespace.as_bytes(), &[0], group.as_bytes(), &[0], data_id.as_bytes(), &[0]].concat()
}

pub(crate) fn head(config: &ConfigName) -> Vec<u8> {
    [HEADS, &name(config)].concat()
}

/// Parses the configuration name from a key that starts with a table prefix and CONFIG.
pub(crate) fn read_name(key: &[u8]) -> Option<ConfigName> {
    let mut parts = str::from_utf8(key.get(1..)?).ok()?.split('\0').map(str::to_owned);
    Some(ConfigName { namespace: parts.next()?, group: parts.next()?, data_id: parts.next()? })
}

/// Returns the prefix of a namespace's rows in a table.
pub(crate) fn in_namespace(table: &[u8], namespace: &str) -> Vec<u8> {
    [table, namespace.as_bytes(), &[0]].concat()
}

/// Returns a key that sorts after all of a configuration's rows in a table. UTF-8 never contains 0xff.
pub(crate) fn after(table: &[u8], config: &ConfigName) -> Vec<u8> {
    [table, &name(config), &[0xff]].concat()
}

/// Returns the key of a configuration without a table prefix (CONFIG), followed by the name of the gray
/// (canary) release if `head` is the metadata of one.
pub(crate) fn version(head: &Head) -> Vec<u8> {
    let gray = head.gray.as_ref().map(|rule| rule.name().to_string()).unwrap_or_default();
    [name(&head.config), gray.into_bytes()].concat()
}

pub(crate) fn content(head: &Head) -> Vec<u8> {
    [b"v", &version(head)[..]].concat()
}

/// Returns the key prefix of a configuration's gray (canary) releases.
pub(crate) fn grays(config: &ConfigName) -> Vec<u8> {
    [GRAYS, &name(config)].concat()
}

pub(crate) fn gray(config: &ConfigName, gray: &GrayName) -> Vec<u8> {
    [grays(config), gray.to_string().into_bytes()].concat()
}

pub(crate) fn lease(gateway: &str) -> Vec<u8> {
    [LEASES, gateway.as_bytes()].concat()
}

/// Returns the key prefix of the summaries in which a gateway reports its clients that listen to each
/// configuration or service.
pub(crate) fn summaries(gateway: &str) -> Vec<u8> {
    [b"l", gateway.as_bytes(), &[0]].concat()
}

pub(crate) fn summary(gateway: &str, subject: &Subject) -> Vec<u8> {
    [summaries(gateway), json_line(subject).into_bytes()].concat()
}

/// Returns the key range of a gateway's summaries of the configurations in a namespace.
pub(crate) fn config_summaries(gateway: &str, namespace: &str) -> Range<Vec<u8>> {
    let key = |fields: &str| [&summaries(gateway)[..], br#"{"config":{"#, fields.as_bytes()].concat();
    // A name omits the default namespace, and then starts with `data_id` or `group`.
    if namespace == DEFAULT_NAMESPACE {
        return key("")..key(r#""namespace""#);
    }
    let start = key(&format!(r#""namespace":{}"#, json_line(&namespace)));
    let end = [&start[..], &[0xff]].concat();
    start..end
}

pub(crate) fn traced_versions(config: &ConfigName) -> Vec<u8> {
    [b"p", &name(config)[..]].concat()
}

/// Returns the key prefix of the deliveries of one version of a configuration, or of all versions.
pub(crate) fn deliveries(config: &ConfigName, revision: Option<u64>) -> Vec<u8> {
    let mut key = [b"u", &name(config)[..]].concat();
    key.extend(revision.into_iter().flat_map(u64::to_be_bytes));
    key
}

pub(crate) fn delivery(config: &ConfigName, revision: u64, client: &Profile) -> Vec<u8> {
    [deliveries(config, Some(revision)), json_line(client).into_bytes()].concat()
}

pub(crate) fn limits(namespace: &str) -> Vec<u8> {
    [LIMITS, namespace.as_bytes()].concat()
}

/// Returns the name under which the history of a configuration's gray releases is stored. No valid namespace
/// contains `~`, so earlier plugin versions never show these entries, but still expire them after a rollback.
pub(crate) fn gray_history_name(config: &ConfigName) -> ConfigName {
    ConfigName { namespace: format!("~{}", config.namespace), ..config.clone() }
}

/// Returns the prefix of a configuration's history entries.
pub(crate) fn history(config: &ConfigName) -> Vec<u8> {
    [b"h", &name(config)[..]].concat()
}

pub(crate) fn history_entry(config: &ConfigName, id: u64) -> Vec<u8> {
    [&history(config)[..], &id.to_be_bytes()].concat()
}

pub(crate) fn charged_entry(namespace: &str, id: u64) -> Vec<u8> {
    [&in_namespace(CHARGED_ENTRIES, namespace)[..], &id.to_be_bytes()].concat()
}

pub(crate) fn history_size(config: &ConfigName) -> Vec<u8> {
    [HISTORY_SIZES, &name(config)].concat()
}

pub(crate) fn history_expiry(at_ms: u64, id: u64) -> Vec<u8> {
    [HISTORY_EXPIRIES, &at_ms.to_be_bytes(), &id.to_be_bytes()].concat()
}

pub(crate) fn namespace(id: &str) -> Vec<u8> {
    [NAMESPACES, id.as_bytes()].concat()
}

pub(crate) fn count(namespace: &str) -> Vec<u8> {
    [COUNTS, namespace.as_bytes()].concat()
}

/// Reads the big-endian timestamp that follows the table prefix of an expiry key.
pub(crate) fn read_timestamp(key: &[u8]) -> u64 {
    key.get(1..9).and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_be_bytes)
}
