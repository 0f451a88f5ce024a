//! Parses a script's `[groups]` table, and assigns steps to groups.

use crate::{Action, GroupSetup, PluginUnderTest, Script, ScriptError, Step};
use quorate_replica::ports::{GroupInfo, GroupLimits, HostFault};
use quorate_replica::{ReplicaFault, in_memory};
use quorate_types::{GroupId, GroupName, Partitioning, TenantName, check_name_part};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, path::PathBuf};

/// The maximum number of groups in a script. Each needs its own plugin instances.
const GROUPS_MAX: usize = 16;

/// The location of another plugin, relative to the script.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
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
    /// `None` for an unsharded group.
    pub partitioning: Option<Partitioning>,
    /// The limits that differ from the plugin's defaults.
    pub limits: BTreeMap<String, u64>,
}

#[derive(Default, Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "{} for the plugin under test, { component = FILE } or { source = DIRECTORY }"
)]
pub(super) struct GroupTable {
    component: Option<PathBuf>,
    source: Option<PathBuf>,
    sharding: Option<Sharding>,
    #[serde(default)]
    limits: BTreeMap<String, u64>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Sharding {
    Ordered,
    Hashed,
}

#[derive(Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "{} for the plugin under test, { component = FILE } or { source = DIRECTORY }"
)]
pub(super) struct PluginTable {
    component: Option<PathBuf>,
    source: Option<PathBuf>,
}

impl PluginTable {
    pub(super) fn into_path(self) -> Result<Option<PluginPath>, String> {
        if self.component.is_some() && self.source.is_some() {
            return Err("set only one of `component` and `source`".into());
        }
        Ok(self.component.map(PluginPath::Component).or(self.source.map(PluginPath::Source)))
    }
}

pub(super) fn parse(
    tenant: Option<&TenantName>,
    tables: Option<BTreeMap<String, GroupTable>>,
) -> Result<Vec<DeclaredGroup>, ScriptError> {
    let default = in_memory::group();
    let tenant = tenant.map_or_else(|| default.name.tenant().to_owned(), ToString::to_string);
    let tables = tables.unwrap_or_else(|| [(default.name.name().to_owned(), GroupTable::default())].into());
    if !(1..=GROUPS_MAX).contains(&tables.len()) {
        return Err(ScriptError::Groups(format!(
            "expected at least one group, and at most {GROUPS_MAX} groups"
        )));
    }
    let mut groups = Vec::new();
    for ((name, GroupTable { component, source, sharding, limits }), id) in
        tables.into_iter().zip(default.id.0..)
    {
        let invalid = |reason: String| ScriptError::Groups(format!("{reason} for {name:?}"));
        let plugin = PluginTable { component, source }.into_path().map_err(invalid)?;
        let checked = override_limits(&GroupLimits::default(), &limits);
        if let Some(unknown) = limits.keys().find(|limit| checked.get(limit).is_none()) {
            return Err(invalid(format!("unknown limit {unknown:?}")));
        }
        checked.validate().map_err(|error| invalid(error.to_string()))?;
        let name =
            check_name_part(&name).and_then(|()| format!("{tenant}/{name}").parse::<GroupName>()).map_err(
                |error| ScriptError::Groups(format!("expected a group's name without its tenant: {error}")),
            )?;
        let partitioning = sharding.map(|sharding| match sharding {
            Sharding::Ordered => Partitioning::Ordered,
            Sharding::Hashed => Partitioning::Hashed,
        });
        groups.push(DeclaredGroup {
            info: GroupInfo { id: GroupId(id), name },
            plugin,
            partitioning,
            limits,
        });
    }
    Ok(groups)
}

fn override_limits(base: &GroupLimits, overrides: &BTreeMap<String, u64>) -> GroupLimits {
    macro_rules! merged {
        ($($name:ident),*) => {
            GroupLimits { $($name: overrides.get(stringify!($name)).copied().unwrap_or(base.$name)),* }
        };
    }
    quorate_types::with_group_limits!(merged)
}

/// Returns the index of the group on which a step acts, or `None` if it acts on all groups.
pub(super) fn select(
    groups: &[DeclaredGroup],
    step: &Step,
    name: Option<&str>,
) -> Result<Option<usize>, String> {
    if matches!(
        step,
        Step::AdvanceTime(_)
            | Step::Caller(_)
            | Step::Deliver
            | Step::Action(Action::Run(_) | Action::Stall(_) | Action::Settle(_) | Action::Check)
    ) {
        return match name {
            Some(_) => Err("this step acts on all groups; remove `group`".into()),
            None => Ok(None),
        };
    }
    let names: Vec<_> = groups.iter().map(|group| group.info.name.name()).collect();
    let has_subject = groups.iter().any(|group| group.plugin.is_none());
    let is_candidate = |&index: &usize| match name {
        Some(name) => names[index] == name,
        None if has_subject => groups[index].plugin.is_none(),
        None => names[index] != super::CHECKER_GROUP,
    };
    let mut candidates = (0..groups.len()).filter(is_candidate);
    let problem = match (candidates.next(), candidates.next(), name) {
        (Some(only), None, _) => return Ok(Some(only)),
        (.., Some(name)) => format!("`[groups]` has no group {name:?}"),
        (.., None) if has_subject => "several groups run the plugin under test".to_owned(),
        (.., None) => "the step has no group".to_owned(),
    };
    Err(format!("{problem}; set `group` to one of: {}", names.join(", ")))
}

impl DeclaredGroup {
    /// Describes the group as it runs `subject`.
    pub(crate) fn setup(&self, subject: &PluginUnderTest) -> GroupSetup {
        let subject =
            PluginUnderTest { limits: override_limits(&subject.limits, &self.limits), ..subject.clone() };
        GroupSetup { partitioning: self.partitioning, ..GroupSetup::new(self.info.clone(), subject) }
    }
}

impl Script {
    pub(crate) fn setups(&self, subject: &PluginUnderTest) -> Result<Vec<GroupSetup>, ReplicaFault> {
        let setup =
            |group: &DeclaredGroup| Ok(group.setup(self.plugin(group, group.plugin.as_ref(), subject)?));
        self.groups.iter().map(setup).collect()
    }

    /// Returns the plugin at `path`, or else `subject`.
    pub(crate) fn plugin<'a>(
        &'a self,
        group: &DeclaredGroup,
        path: Option<&PluginPath>,
        subject: &'a PluginUnderTest,
    ) -> Result<&'a PluginUnderTest, ReplicaFault> {
        path.map_or(Some(subject), |path| self.plugins.get(path)).ok_or_else(|| ReplicaFault::Host {
            operation: "starting a plugin",
            fault: HostFault::from_message(format!("the plugin of {} is not loaded", group.info.name)),
        })
    }
}
