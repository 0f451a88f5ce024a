//! The configuration of a system's nodes and of its load generator.

use super::Language;
use crate::load::{Dataset, Protocol, Workload, tpcb::PageMethod};
use clap::{Args, value_parser};
use std::{ffi::OsString, path::PathBuf, time::Duration};

/// Options shared by all workloads.
#[derive(Clone, Default, Args)]
pub(crate) struct BenchConfig {
    /// The size of a value, in bytes
    #[arg(long, default_value_t = 256, value_parser = value_parser!(u32).range(1..=1_000_000))]
    pub(crate) value_bytes: u32,
    /// Connections per node, shared by the callers of Quorate and etcd; other systems use one
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..=64))]
    pub(crate) connections: u32,
    /// Number of Quorate groups to spread keys over; other systems use one
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..=1_000))]
    pub(crate) groups: u32,
    /// Set a configuration key of the Quorate nodes, but not of baselines. Can be repeated
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE", value_parser = parse_setting)]
    pub(crate) settings: Vec<(String, OsString)>,
    /// Replaces `QUORATE_BINARY`.
    #[arg(skip)]
    pub(crate) binary: Option<PathBuf>,
    /// A built plugin that replaces `kv` or the template.
    #[arg(skip)]
    pub(crate) component: Option<PathBuf>,
    /// Selects the load of `bench messages`.
    #[arg(skip)]
    pub(crate) workload: Option<Workload>,
    /// Selects the load of `benchmarks/tpcb`, and the method with which it reads.
    #[arg(skip)]
    pub(crate) tpcb: Option<PageMethod>,
    /// How operations are sent to Quorate.
    #[arg(skip)]
    pub(crate) protocol: Protocol,
    /// Seeds the Rust load generator's keys, operations and arrival times.
    #[arg(skip)]
    pub(crate) seed: u64,
    #[arg(skip)]
    pub(crate) setup: Setup,
}

/// The properties of a cluster that only scenarios set.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Setup {
    /// See [`Dataset::random_keys`]. If set, the other system also gets Quorate's number of clients and groups.
    pub(crate) random_keys: Option<usize>,
    /// Whether every key is written first (Quorate with one group, and etcd).
    pub(crate) preload: bool,
    /// See [`Dataset::ranges`] (Quorate and RheaKV).
    pub(crate) ranges: Option<usize>,
    /// The round-trip time added between nodes (Quorate and etcd).
    pub(crate) round_trip: Option<Duration>,
    /// The number of nodes and replicas, if not three (Quorate).
    pub(crate) nodes: Option<u64>,
    /// Runs this language's typed template instead of `kv` (Quorate).
    pub(crate) template: Option<Language>,
    /// Whether the plugin of `benchmarks/tpcb` replaces the template's source (Quorate).
    pub(crate) is_tpcb: bool,
    /// Whether commands have idempotency keys (typed templates and Restate).
    pub(crate) has_idempotency_keys: bool,
    /// A `SECTION.KEY=VALUE` setting for the measured Quorate, but not for the other side.
    pub(crate) setting: Option<&'static str>,
}

impl BenchConfig {
    pub(crate) fn dataset(&self) -> Dataset {
        Dataset {
            random_keys: self.setup.random_keys,
            ranges: self.setup.ranges,
            value_bytes: self.value_bytes as usize,
        }
    }
}

/// Converts `section.key=value` to the environment variable that sets the key.
pub(crate) fn parse_setting(text: &str) -> Result<(String, OsString), &'static str> {
    const EXPECTED: &str = "expected SECTION.KEY=VALUE, such as snapshots.entries=50000";
    let (name, value) = text.split_once('=').ok_or(EXPECTED)?;
    let (section, key) = name.split_once('.').ok_or(EXPECTED)?;
    if [section, key].contains(&"") {
        return Err(EXPECTED);
    }
    Ok((format!("QUORATE_CONFIG_{section}__{key}").to_uppercase(), value.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_becomes_environment_variable() {
        assert_eq!(
            parse_setting("limits.a_b=x.y=z"),
            Ok(("QUORATE_CONFIG_LIMITS__A_B".into(), "x.y=z".into()))
        );
        for invalid in ["limits.a", "a=1.5", ".a=1", "limits.=1"] {
            assert!(parse_setting(invalid).is_err(), "{invalid}");
        }
    }
}
