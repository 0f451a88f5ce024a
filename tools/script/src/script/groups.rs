//! Parses a script's `[groups]` table, and assigns steps to groups.

use crate::{GroupSetup, PluginUnderTest, Script, ScriptError, Step};
use quorate_replica::ports::{GroupInfo, HostFault};
use quorate_replica::{ReplicaFault, in_memory};
use quorate_types::{GroupId, GroupName, check_name_part};
use serde::Deserialize;
use std::{collections::BTreeMap, path::PathBuf};

/// The maximum number of groups in a script. Each needs its own plugin instances.
const GROUPS_MAX: usize = 16;

/// The location of another plugin, relative to the script.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PluginPath {
    /// A component file.
    Component(PathBuf),
    /// A source directory.
    Source(PathBuf),
}

/// A group that each case of a script starts with.
#[derive(Clone, Debug)]
pub struct DeclaredGroup {
    pub info: GroupInfo,
    /// `None` for the plugin under test.
    pub plugin: Option<PluginPath>,
}

#[derive(Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "{} for the plugin under test, { component = FILE } or { source = DIRECTORY }"
)]
pub(super) struct GroupTable {
    component: Option<PathBuf>,
    source: Option<PathBuf>,
}

pub(super) fn parse(tables: Option<BTreeMap<String, GroupTable>>) -> Result<Vec<DeclaredGroup>, ScriptError> {
    let default = in_memory::group();
    let Some(tables) = tables else { return Ok(vec![DeclaredGroup { info: default, plugin: None }]) };
    if tables.len() > GROUPS_MAX {
        return Err(ScriptError::Groups(format!("a script has at most {GROUPS_MAX} groups")));
    }
    let mut groups = Vec::new();
    for ((name, table), id) in tables.into_iter().zip(default.id.0..) {
        let plugin = match (table.component, table.source) {
            (Some(_), Some(_)) => {
                return Err(ScriptError::Groups(format!(
                    "set only one of `component` and `source` for {name:?}"
                )));
            }
            (component, source) => component.map(PluginPath::Component).or(source.map(PluginPath::Source)),
        };
        let name = check_name_part(&name)
            .and_then(|()| format!("{}/{name}", default.name.tenant()).parse::<GroupName>())
            .map_err(|error| {
                ScriptError::Groups(format!("expected a group's name without its tenant: {error}"))
            })?;
        groups.push(DeclaredGroup { info: GroupInfo { id: GroupId(id), name }, plugin });
    }
    if groups.iter().all(|group| group.plugin.is_some()) {
        return Err(ScriptError::Groups(
            "no group runs the plugin under test; add one as `NAME = {}`".into(),
        ));
    }
    Ok(groups)
}

/// Returns the index of the group on which a step acts, or `None` if it acts on all groups.
pub(super) fn select(
    groups: &[DeclaredGroup],
    step: &Step,
    name: Option<&str>,
) -> Result<Option<usize>, String> {
    if matches!(step, Step::AdvanceTime(_) | Step::Caller(_) | Step::Deliver) {
        return match name {
            Some(_) => Err("`pass-ms`, `caller` and `deliver` act on all groups; remove `group`".into()),
            None => Ok(None),
        };
    }
    let names: Vec<_> = groups.iter().map(|group| group.info.name.name()).collect();
    let is_candidate =
        |&index: &usize| name.map_or(groups[index].plugin.is_none(), |name| names[index] == name);
    let mut candidates = (0..groups.len()).filter(is_candidate);
    let problem = match (candidates.next(), candidates.next(), name) {
        (Some(only), None, _) => return Ok(Some(only)),
        (.., Some(name)) => format!("`[groups]` has no group {name:?}"),
        (.., None) => "several groups run the plugin under test".to_owned(),
    };
    Err(format!("{problem}; set `group` to one of: {}", names.join(", ")))
}

impl Script {
    /// Returns the setups of the script's groups, which are all unsharded.
    pub(crate) fn setups(&self, subject: &PluginUnderTest) -> Result<Vec<GroupSetup>, ReplicaFault> {
        let setups = self.groups.iter().map(|DeclaredGroup { info, plugin }| {
            let subject = plugin.as_ref().map_or(Some(subject), |path| self.plugins.get(path));
            let subject = subject.ok_or_else(|| ReplicaFault::Host {
                operation: "creating a group",
                fault: HostFault::from_message(format!("the plugin of {} is not loaded", info.name)),
            })?;
            Ok(GroupSetup::new(info.clone(), subject.clone()))
        });
        setups.collect()
    }
}
