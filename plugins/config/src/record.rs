//! Defines the JSON records in the store, and helpers to encode and decode them.

use change_index::Revisions;
use nacos_rules::config::{ConfigName, HistoryEntry};
use quorate_guest::StoreView;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The state shared by all configurations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Globals {
    pub(crate) revisions: Revisions,
    /// The last ID assigned to a configuration or a history entry.
    pub(crate) last_id: u64,
    /// The timestamp of the last expired history entry. Expiry scans resume from here.
    pub(crate) forgotten_ms: u64,
    /// When the history timer is due, if it is set.
    pub(crate) timer_ms: Option<u64>,
}

/// The number of entries in a configuration's history, and the total size of their contents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HistorySize {
    pub(crate) entries: u64,
    pub(crate) bytes: u64,
}

/// A row of the expiry index, which refers to one history entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HistoryExpiry {
    pub(crate) config: ConfigName,
    pub(crate) bytes: u64,
}

/// A history entry that counts against its namespace's budget.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChargedEntry {
    pub(crate) at_ms: u64,
    pub(crate) id: u64,
    /// The stored size of the entry, with its content.
    pub(crate) bytes: u64,
}

/// Serializes a value as one line of JSON. Only maps with non-string keys could fail, and the plugin has
/// none.
pub(crate) fn json_line(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// Reads and parses the record at `key`.
pub(crate) fn read<Record: DeserializeOwned>(store: &StoreView, key: &[u8]) -> Option<Record> {
    parse(&store.get(key)?)
}

/// Parses a stored record. This does not fail in practice, because the plugin wrote it, and each version
/// reads the records of older ones.
pub(crate) fn parse<Record: DeserializeOwned>(value: &[u8]) -> Option<Record> {
    serde_json::from_slice(value).ok()
}

/// Parses a stored history entry, without its content.
pub(crate) fn parse_history_entry(value: &[u8]) -> Option<HistoryEntry> {
    parse(crate::split_first_line(value).0)
}
