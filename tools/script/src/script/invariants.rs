//! Parses the `[[invariant]]` tables of scripts and simulations.

use crate::{DeclaredGroup, ScriptError, checks::list};
use serde::Deserialize;
use std::collections::BTreeMap;

/// The name of the group that answers invariants by default.
pub(crate) const CHECKER_GROUP: &str = "checker";

/// A typed query that must neither reject nor return `false`.
#[derive(Clone, Debug)]
pub(crate) struct Invariant {
    pub(crate) group: usize,
    pub(crate) method: String,
    pub(crate) when: When,
    pub(crate) args: BTreeMap<String, Input<(usize, String)>>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(crate) enum When {
    #[default]
    Always,
    Settled,
}

/// The list that an invariant receives in one argument. `M` identifies a table, command or event of a group.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Input<M> {
    Table(M),
    Calls(M),
    Events(M),
    Endpoint(String),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct InvariantTable {
    group: Option<String>,
    method: String,
    #[serde(default)]
    when: When,
    #[serde(default)]
    args: BTreeMap<String, Input<String>>,
}

impl InvariantTable {
    pub(super) fn parse(self, groups: &[DeclaredGroup]) -> Result<Invariant, ScriptError> {
        let invalid = |reason| ScriptError::Invariant { method: self.method.clone(), reason };
        let group = match &self.group {
            Some(name) => find_group(groups, name),
            None if groups.len() == 1 => Ok(0),
            None => find_group(groups, CHECKER_GROUP).map_err(|_| "set its `group`, or add a checker".into()),
        };
        let args = self.args.into_iter().map(|(name, input)| {
            let input = match input {
                Input::Table(path) => Input::Table(split_member(groups, &path)?),
                Input::Calls(path) => Input::Calls(split_member(groups, &path)?),
                Input::Events(path) => Input::Events(split_member(groups, &path)?),
                Input::Endpoint(name) => Input::Endpoint(name),
            };
            Ok((name, input))
        });
        let args = args.collect::<Result<_, String>>().map_err(invalid)?;
        Ok(Invariant { group: group.map_err(invalid)?, method: self.method, when: self.when, args })
    }
}

fn find_group(groups: &[DeclaredGroup], name: &str) -> Result<usize, String> {
    let names = || groups.iter().map(|group| group.info.name.name());
    names()
        .position(|known| known == name)
        .ok_or_else(|| format!("unknown group {name:?}; use one of: {}", list(names())))
}

/// Splits `GROUP.NAME` into the group's index and the name. The group is optional if it is the only one besides the
/// checker.
pub(crate) fn split_member(groups: &[DeclaredGroup], path: &str) -> Result<(usize, String), String> {
    if let Some((group, name)) = path.rsplit_once('.') {
        return Ok((find_group(groups, group)?, name.to_owned()));
    }
    let mut candidates = (0..groups.len())
        .filter(|&group| groups.len() == 1 || groups[group].info.name.name() != CHECKER_GROUP);
    match (candidates.next(), candidates.next()) {
        (Some(only), None) => Ok((only, path.to_owned())),
        _ => Err(format!("there are several groups, so write {path:?} as \"GROUP.{path}\"")),
    }
}
