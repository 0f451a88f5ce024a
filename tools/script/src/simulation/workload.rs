//! Resolves the methods, weights and pools of a configuration against the plugins' descriptions.

use super::{Application, Config, SimulationError};
use crate::{Script, scenario::description_of, script::split_member};
use quorate_schema::{Description, Method, MethodKind, Shape, request::find_method};
use quorate_types::Caller;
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
    method_pools: BTreeMap<(MethodId, String), String>,
    /// The pools that collect results, each with the method and a JSON pointer into its result.
    pub(super) results: BTreeMap<String, (MethodId, String)>,
    /// All methods of the current version except invariants, as `GROUP.METHOD`.
    pub(super) subjects: BTreeSet<String>,
    /// The descriptions of the current version, by group.
    pub(super) descriptions: BTreeMap<usize, Description>,
}

impl Workload {
    pub(super) fn new(
        application: &Application,
        config: &Config,
        script: &Script,
    ) -> Result<Self, SimulationError> {
        let mut workload = Self::default();
        let mut descriptions = BTreeMap::new();
        let mut roles: Vec<_> = config.callers.iter().map(|caller| caller.0["role"].as_str()).collect();
        if roles.is_empty() {
            roles.push(config.setup_steps().filter_map(|step| step["caller"]["role"].as_str()).last());
        }
        if !config.users().is_empty() {
            roles.push(Some(Caller::USER_ROLE));
        }
        let is_callable = |method: &&Method| roles.iter().any(|role| allows(method, *role));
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
                for method in description.methods.iter().filter(is_ordinary).filter(is_callable) {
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
        Ok(Self { descriptions, ..workload })
    }

    /// Returns the key of a field's pool in [`Config::values`], where it may be absent.
    pub(super) fn pool_name<'a>(&'a self, group: usize, method: &str, field: &'a str) -> &'a str {
        self.method_pools.get(&((group, method.to_owned()), field.to_owned())).map_or(field, String::as_str)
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
        let require_field = |part: &str, only: Option<&MethodId>, name: &str| {
            let exists = descriptions.iter().any(|(group, description)| {
                let is_selected =
                    |method: &&Method| only.is_none_or(|id| id.0 == *group && id.1 == method.name);
                description
                    .methods
                    .iter()
                    .filter(is_selected)
                    .any(|method| has_argument(description, method, name))
            });
            let subject = only.map_or_else(|| "no method has an".to_owned(), |id| format!("{} has no", id.1));
            exists
                .then_some(())
                .ok_or_else(|| SimulationError::invalid(part, format!("{subject} argument {name:?}")))
        };
        for (path, weight) in &config.weights {
            // The method may exist only in the previous version.
            let known = split_member(&script.groups, path).ok().filter(|id| self.weights.contains_key(id));
            self.weights.insert(known.map_or_else(|| find("weights", path), Ok)?, *weight);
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
            let method = (!method.is_empty()).then(|| find("values", method)).transpose()?;
            require_field("values", method.as_ref(), field)?;
            if let Some(method) = method {
                self.method_pools.insert((method, field.to_owned()), pool.clone());
            }
        }
        for (pool, source) in &config.results {
            require_field("results", None, pool)?;
            let (method, pointer) = source.split_at(source.find('/').unwrap_or(source.len()));
            self.results.insert(pool.clone(), (find("results", method)?, pointer.to_owned()));
        }
        Ok(())
    }
}

/// Whether a caller with this role, or no caller, may call the method.
pub(super) fn allows(method: &Method, role: Option<&str>) -> bool {
    match role {
        Some(Caller::USER_ROLE) => method.access.user,
        Some("group") => method.access.group,
        _ => method.access.token,
    }
}

/// Whether the method's arguments have a field with this name, at any depth.
fn has_argument(description: &Description, method: &Method, name: &str) -> bool {
    let (mut pending, mut seen) = (vec![&method.args], BTreeSet::new());
    while let Some(ty) = pending.pop() {
        match &ty.shape {
            Shape::Record(id) if description[*id].field(name).is_some() => return true,
            Shape::Record(id) if seen.insert(*id) => {
                pending.extend(description[*id].fields.iter().map(|field| &field.ty));
            }
            Shape::List(inner) | Shape::Map(inner) | Shape::Nullable(inner) => pending.push(inner),
            Shape::Tuple(parts) | Shape::Union(parts) => pending.extend(parts),
            _ => {}
        }
    }
    false
}
