//! Named scenarios, each of which fixes a workload, a cluster and the systems to compare with.

pub(crate) mod threads;

mod bulk;
mod plans;

pub(crate) use bulk::Bulk;

use crate::{
    load::Load,
    systems::{BenchConfig, System, parse_setting},
};
use anyhow::{Context, Result};
use clap::builder::PossibleValue;
use serde::{Deserialize, Serialize};

/// The scenarios `threads` and `load` measure Quorate alone, without another system to compare with.
pub(crate) const THREADS: &str = "threads";
pub(crate) const LOAD: &str = "load";
const ALL: &str = "all";

const KEY_VALUE_PEERS: &[System] = &[System::Etcd, System::Sofajraft, System::Rheakv, System::Dragonboat];

/// A set of scenarios that share a table on the performance page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Section {
    Transactions,
    Typed,
    Rewinding,
    Basic,
    Demanding,
    Distant,
}

impl Section {
    pub(crate) const ALL: [Self; 6] =
        [Self::Transactions, Self::Typed, Self::Rewinding, Self::Basic, Self::Demanding, Self::Distant];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Transactions => "transactions",
            Self::Typed => "typed",
            Self::Rewinding => "rewinding",
            Self::Basic => "basic",
            Self::Demanding => "demanding",
            Self::Distant => "distant",
        }
    }
}

/// A workload, the cluster that it runs on, and the systems to compare with.
#[derive(Clone)]
pub(crate) struct Plan {
    pub(crate) name: String,
    /// The plan's label in tables.
    pub(crate) title: String,
    pub(crate) section: Section,
    pub(crate) load: Load,
    pub(crate) config: BenchConfig,
    pub(crate) peers: &'static [System],
}

impl Plan {
    pub(crate) fn named(name: &str, base: &BenchConfig) -> Result<Self> {
        let plan = plans::all(base).into_iter().find(|plan| plan.name == name);
        plan.with_context(|| format!("no scenario with a peer is named {name:?}"))
    }

    /// Returns the plan for a key-value workload given on the command line.
    pub(crate) fn custom(load: Load, config: &BenchConfig) -> Self {
        let (name, title, config) = (load.to_string(), load.title(), config.clone());
        Self { name, title, section: Section::Basic, load, config, peers: KEY_VALUE_PEERS }
    }

    /// Returns the plans that any of these names selects, in execution order.
    pub(crate) fn selected(names: &[String], base: &BenchConfig) -> Vec<Self> {
        let is_selected = |plan: &Self| selects(names, &plan.name) || selects(names, plan.section.name());
        plans::all(base).into_iter().filter(is_selected).collect()
    }

    pub(crate) fn shares_cluster_with(&self, other: &Self) -> bool {
        let cluster = |plan: &Self| (plan.peers, plan.config.groups, plan.config.setup);
        cluster(self) == cluster(other)
    }

    /// Returns the configuration of the measured Quorate, which includes the scenario's setting.
    pub(crate) fn measured_config(&self) -> BenchConfig {
        let mut config = self.config.clone();
        config
            .settings
            .extend(config.setup.setting.map(|text| parse_setting(text).expect("a valid constant")));
        config
    }
}

/// Returns whether the values of `--scenario` include this name.
pub(crate) fn selects(names: &[String], name: &str) -> bool {
    names.iter().any(|named| named == name || named == ALL)
}

/// Returns the valid values of `--scenario`.
pub(crate) fn possible_values() -> Vec<PossibleValue> {
    let plans = plans::all(&BenchConfig::default());
    let mut values = vec![PossibleValue::new(ALL).help("Every scenario")];
    for section in Section::ALL {
        values.push(PossibleValue::new(section.name()).help("All scenarios of this section:"));
        let in_section = plans.iter().filter(|plan| plan.section == section);
        values.extend(in_section.map(|plan| PossibleValue::new(plan.name.clone()).help(plan.title.clone())));
    }
    values.push(PossibleValue::new(THREADS).help("CPU time by thread in groups-100, without a peer"));
    values.push(
        PossibleValue::new(LOAD).help("Disk usage and bytes written for loading 1.1 GB, without a peer"),
    );
    values
}
