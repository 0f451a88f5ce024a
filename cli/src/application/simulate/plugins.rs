//! Builds and compiles the plugins of a simulation.

use crate::plugin::test::{build, compile};
use bytes::Bytes;
use indicatif::ProgressBar;
use quorate_command::{
    failure::Failure,
    lines::{COMPONENT_BYTES_MAX, read_whole},
};
use quorate_deploy::{Source, Target, file, links};
use quorate_dev::versions::single_group;
use quorate_machine::Engine;
use quorate_proto::reason;
use quorate_script::simulation::{Application, Group};
use quorate_script::{PluginPath, PluginUnderTest};
use quorate_types::Partitioning;
use std::{
    collections::BTreeMap,
    path::{Component, Path, PathBuf},
};

pub(super) struct Loader<'a> {
    /// The canonical directory of the saved script, to which all plugin paths are relative.
    script_directory: PathBuf,
    spinner: &'a ProgressBar,
    components: BTreeMap<PluginPath, Bytes>,
}

impl<'a> Loader<'a> {
    pub(super) fn new(script_directory: &Path, spinner: &'a ProgressBar) -> Result<Self, Failure> {
        Ok(Self { script_directory: canonical(script_directory)?, spinner, components: BTreeMap::new() })
    }

    /// Builds an application or a single plugin, with the groups that `quorate dev` would create. There is at least one.
    pub(super) fn application(&mut self, path: &Path) -> Result<Application, Failure> {
        let mut application = Application::default();
        if file::is_application(path) {
            let entries = file::read(&file::locate(path), None)?.plugins;
            for (links, entry) in links::find(&entries).iter().zip(entries) {
                let plugin = match &entry.source {
                    Source::Directory(directory) => {
                        self.source(directory).map_err(|failure| links.explain(failure))?.0
                    }
                    Source::Component(file) => self.component(file)?,
                };
                add_groups(&mut application, entry.target, &plugin);
            }
        } else {
            let (plugin, package) = self.source(path)?;
            add_groups(&mut application, single_group(&package, None)?, &plugin);
        }
        Ok(application)
    }

    /// Gives each group the plugin that its namesake in the application at `path` runs.
    pub(super) fn add_previous(&mut self, application: &mut Application, path: &Path) -> Result<(), Failure> {
        let mut previous = self.application(path)?.groups;
        for (name, group) in &mut application.groups {
            group.previous = previous.remove(name).map(|group| group.plugin);
        }
        if application.groups.values().all(|group| group.previous.is_none()) {
            let message = format!("{} has none of the groups that are simulated", path.display());
            return Err(
                Failure::usage(message).remedy("name an earlier version of the same plugin or application")
            );
        }
        Ok(())
    }

    pub(super) fn checker(&mut self, base: &Path, path: &PluginPath) -> Result<PluginPath, Failure> {
        match path {
            PluginPath::Source(directory) => Ok(self.source(&base.join(directory))?.0),
            PluginPath::Component(file) => self.component(&base.join(file)),
        }
    }

    pub(super) fn compile(self, engine: &Engine) -> Result<BTreeMap<PluginPath, PluginUnderTest>, Failure> {
        self.spinner.set_message("compiling");
        self.components.into_iter().map(|(path, bytes)| Ok((path, compile(engine, &bytes)?))).collect()
    }

    /// Also returns the name in the plugin's manifest.
    fn source(&mut self, directory: &Path) -> Result<(PluginPath, String), Failure> {
        let built = build(directory, self.spinner)?;
        let path = PluginPath::Source(relative(&self.script_directory, &canonical(directory)?));
        self.components.insert(path.clone(), built.component);
        Ok((path, built.package))
    }

    fn component(&mut self, file: &Path) -> Result<PluginPath, Failure> {
        let path = PluginPath::Component(relative(&self.script_directory, &canonical(file)?));
        self.components.insert(path.clone(), read_whole(file, COMPONENT_BYTES_MAX)?);
        Ok(path)
    }
}

fn add_groups(application: &mut Application, target: Target, plugin: &PluginPath) {
    for (name, spec) in target.groups {
        let partitioning = spec.sharding.map(|options| match options.partitioning() {
            quorate_client::Partitioning::Hashed => Partitioning::Hashed,
            _ => Partitioning::Ordered,
        });
        name.tenant().clone_into(&mut application.tenant);
        let group = Group { plugin: plugin.clone(), previous: None, partitioning, limits: spec.limits };
        application.groups.insert(name.name().to_owned(), group);
    }
}

fn canonical(path: &Path) -> Result<PathBuf, Failure> {
    path.canonicalize().map_err(|error| {
        Failure::new(reason::FILE_FAILED, format!("cannot find {}: {error}", path.display()))
            .remedy("check the path")
    })
}

/// Returns the path from `base` to `target`, which must both be canonical.
fn relative(base: &Path, target: &Path) -> PathBuf {
    if base == target {
        return ".".into();
    }
    let shared = base.components().zip(target.components()).take_while(|(a, b)| a == b).count();
    base.components()
        .skip(shared)
        .map(|_| Component::ParentDir)
        .chain(target.components().skip(shared))
        .collect()
}
