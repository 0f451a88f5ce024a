//! Parses the `[placement]` section, and the `--label` flags that override its labels.

use super::{ConfigError, Source, file::PlacementSection};
use quorate_runtime::NodeConfig;
use quorate_types::{Label, Labels, PlacementMode};
use toml::Value;

/// The minimum disk capacity. A smaller value was probably meant in another unit.
const DISK_CAPACITY_BYTES_MIN: u64 = 1 << 20;

impl Source<'_> {
    pub(super) fn placement(
        &self,
        section: &PlacementSection,
        node: &mut NodeConfig,
    ) -> Result<(), ConfigError> {
        if let Some(written) = &section.labels {
            node.labels = labels(written.get_ref()).map_err(|reason| self.invalid(written, reason))?;
        }
        if let Some(mode) = &section.initial_mode {
            node.initial_placement_mode = match mode.get_ref().as_str() {
                "act" => PlacementMode::Act,
                "advise" => PlacementMode::Advise,
                other => {
                    let reason = format!(r#"initial_mode is {other:?}, but must be "act" or "advise""#);
                    return Err(self.invalid(mode, reason));
                }
            };
        }
        if let Some(capacity) = &section.disk_capacity_bytes {
            let bytes = capacity.get_ref().as_integer().and_then(|bytes| u64::try_from(bytes).ok());
            node.disk_capacity_bytes = match bytes {
                Some(0) => None,
                Some(DISK_CAPACITY_BYTES_MIN..) => bytes,
                _ => {
                    let reason = format!(
                        "disk_capacity_bytes is {capacity}, but must be a number of bytes: at least \
                         {DISK_CAPACITY_BYTES_MIN}, or 0 for the whole file system"
                    );
                    return Err(self.invalid(capacity, reason));
                }
            };
        }
        Ok(())
    }
}

/// Reads a table, or a string of comma-separated `KEY=VALUE` pairs.
fn labels(configured: &Value) -> Result<Labels, String> {
    let pair = |(key, value): (&String, &Value)| match value {
        Value::String(text) => Ok(format!("{key}={text}")),
        Value::Integer(number) => Ok(format!("{key}={number}")),
        _ => Err(format!("label {key:?} must be a string; if its key contains a dot, quote the key")),
    };
    let pairs: Vec<String> = match configured {
        Value::Table(table) => table.iter().map(pair).collect::<Result<_, _>>()?,
        Value::String(text) => text.split(',').map(|pair| pair.trim().to_owned()).collect(),
        _ => return Err(r#"labels must be written as in { zone = "a" } or "zone=a,rack=7""#.to_owned()),
    };
    // Templates yield an empty value where a host has no such label.
    let is_unset =
        |pair: &str| pair.is_empty() || pair.split_once('=').is_some_and(|(_, value)| value.is_empty());
    let parsed = pairs.iter().filter(|pair| !is_unset(pair)).map(|pair| pair.parse::<Label>());
    parsed.collect::<Result<Vec<_>, _>>().and_then(Labels::new).map_err(|error| error.to_string())
}

/// Returns the configured labels, with the command line's `flags` overriding them per key.
pub(super) fn with_flags(configured: &Labels, flags: &[Label]) -> Result<Labels, ConfigError> {
    let not_overridden = configured.iter().filter(|label| flags.iter().all(|flag| flag.key != label.key));
    Labels::new(not_overridden.chain(flags).cloned())
        .map_err(|error| ConfigError::Flag { name: "--label", reason: error.to_string() })
}
