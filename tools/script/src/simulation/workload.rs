//! Resolves the methods, weights and pools of a configuration against the plugins' descriptions.

use super::{Application, Config, SimulationError};
use crate::{Script, scenario::description_of, script::split_member};
use quorate_schema::{Description, Method, MethodKind, request::find_method};
use std::collections::{BTreeMap, BTreeSet};

const COMMAND_WEIGHT: u16 = 10;
const QUERY_WEIGHT: u16 = 2;

/// The index of a group, and the name of one of its methods.
type MethodId = (usize, String);

#[derive(Default)]
pub(super) struct Workload {
    /// The methods that clients call in either version, with their weights.
    pub(super) weights: BTreeMap<MethodId, u16>,
    /// The pools of single methods, by method and field. The values are keys of [`Config::values`].
    pub(super) method_pools: BTreeMap<(MethodId, String), String>,
    /// The pools that collect results, each with the method and a JSON pointer into its result.
    pub(super) results: BTreeMap<String, (MethodId, String)>,
    /// All methods of the current version except invariants, as `GROUP.METHOD`.
    pub(super) subjects: BTreeSet<String>,
}

impl Workload {
    pub(super) fn new(
        application: &Application,
        config: &Config,
        script: &Script,
    ) -> Result<Self, SimulationError> {
        let mut workload = Self::default();
        let mut descriptions = BTreeMap::new();
        for (index, declared) in script.groups.iter().enumerate() {
            let name = declared.info.name.name();
            let Some(group) = application.groups.get(name) else { continue };
            let is_ordinary = |method: &&Method| {
                !script
                    .invariants
                    .iter()
                    .any(|invariant| invariant.group == index && invariant.method == method.name)
            };
            for path in group.previous.iter().chain([&group.plugin]) {
                let layout = script.plugins.get(path).map(|plugin| script.layouts.get(plugin)).transpose()?;
                let Some(description) = layout.as_ref().and_then(description_of) else { continue };
                for method in description.methods.iter().filter(is_ordinary) {
                    let weight = if method.kind == MethodKind::Query { QUERY_WEIGHT } else { COMMAND_WEIGHT };
                    workload.weights.insert((index, method.name.clone()), weight);
                }
                if *path == group.plugin {
                    let methods =
                        description.methods.iter().chain(&description.scheduled).filter(is_ordinary);
                    workload.subjects.extend(methods.map(|method| format!("{name}.{}", method.name)));
                    descriptions.insert(index, description.clone());
                }
            }
        }
        if descriptions.is_empty() {
            return Err(SimulationError::Untyped);
        }
        workload.configure(config, script, &descriptions)?;
        Ok(workload)
    }

    fn configure(
        &mut self,
        config: &Config,
        script: &Script,
        descriptions: &BTreeMap<usize, Description>,
    ) -> Result<(), SimulationError> {
        let find = |part: &str, path: &str| {
            let found = split_member(&script.groups, path).and_then(|(group, name)| {
                let description = descriptions.get(&group).ok_or("clients cannot call this group")?;
                find_method(description, &name)?;
                Ok((group, name))
            });
            found.map_err(|reason| SimulationError::invalid(&format!("{part}, {path:?}"), reason))
        };
        let require_field = |part: &str, name: &str| {
            let mut records = descriptions.values().flat_map(|description| &description.records);
            let field = records.find_map(|record| record.field(name));
            field
                .map(drop)
                .ok_or_else(|| SimulationError::invalid(part, format!("no method has an argument {name:?}")))
        };
        for (path, weight) in &config.weights {
            self.weights.insert(find("weights", path)?, *weight);
        }
        self.weights.retain(|_, weight| *weight > 0);
        let is_current = |(group, name): &MethodId| {
            descriptions.get(group).is_some_and(|description| description.method(name).is_some())
        };
        if !self.weights.keys().any(is_current) {
            return Err(SimulationError::invalid("weights", "no method is left to call".into()));
        }
        for pool in config.values.keys() {
            let (method, field) = pool.rsplit_once('.').unwrap_or(("", pool));
            require_field("values", field)?;
            if !method.is_empty() {
                self.method_pools.insert((find("values", method)?, field.to_owned()), pool.clone());
            }
        }
        for (pool, source) in &config.results {
            require_field("results", pool)?;
            let (method, pointer) = source.split_at(source.find('/').unwrap_or(source.len()));
            self.results.insert(pool.clone(), (find("results", method)?, pointer.to_owned()));
        }
        Ok(())
    }
}
