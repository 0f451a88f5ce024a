//! Defines the change notifications that the `config` and `naming` plugins share.

use serde::{Deserialize, Serialize};

/// The topic of the event that a command emits when it changes something.
pub const TOPIC: &str = "changed";

/// The payload of a change event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeEvent<Name> {
    /// The revision of this change. It is one more than that of the previous change, except after a restore.
    pub revision: u64,
    /// The names of the changed items.
    pub names: Vec<Name>,
    /// Whether `names` was truncated to fit into the event.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more: bool,
}

/// The answer to a query for the changes since a revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes<Name> {
    /// The revision up to which `names` is complete.
    pub revision: u64,
    /// The names of the changed items, without duplicates.
    pub names: Vec<Name>,
    /// Whether the reader must assume that everything has changed, because the requested revision is older
    /// than the retained history or newer than the latest revision.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all: bool,
    /// Whether there are further changes after `revision`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more: bool,
}
