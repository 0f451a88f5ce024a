//! Parses the key `node`, which is a node ID, or `"ordinal"` for a pod of a StatefulSet.

use super::{ConfigError, Source};
use quorate_runtime::config::first_id;
use quorate_types::NodeId;
use toml::{Spanned, Value};

impl Source<'_> {
    /// Returns the node ID that is assigned to an empty data directory.
    pub(super) fn own_id(&self, node: &Spanned<Value>) -> Result<NodeId, ConfigError> {
        match node.get_ref() {
            Value::Integer(number) if *number >= 0 => {
                self.node_id("node", &Spanned::new(node.span(), number.unsigned_abs()))
            }
            Value::String(word) if word == "ordinal" => {
                let host = self.environment.host_name();
                ordinal(&host).and_then(first_id).ok_or_else(|| {
                    let reason = format!(
                        "node is \"ordinal\", but the host name {host:?} does not end in an ordinal from 0 to 998, as \
                         quorate-0 does"
                    );
                    self.invalid(node, reason)
                })
            }
            other => {
                Err(self.invalid(node, format!("node is {other}, but must be a node ID or \"ordinal\"")))
            }
        }
    }
}

/// Returns the number at the end of a host name's first label.
fn ordinal(host: &str) -> Option<u64> {
    host.split('.').next()?.rsplit_once('-')?.1.parse().ok()
}
