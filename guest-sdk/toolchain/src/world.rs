//! Builds a plugin's WIT world: exactly the interfaces of `machine.wit` that the plugin imports and exports.

use crate::description::{Description, Export, Kind};
use crate::error::ComponentError;
use std::collections::BTreeSet;
use wit_component::StringEncoding;
use wit_parser::{Resolve, WorldId};

/// The plugin interface, `wit/machine.wit`.
pub(crate) const CONTRACT: &str = include_str!("../../../wit/machine.wit");
/// The prefix of every interface name in `machine.wit`.
pub(crate) const PACKAGE: &str = "quorate:machine/";
/// The version of the interfaces, which follows `@` in their full names.
pub(crate) const VERSION: &str = "0.1.0";
/// The name of a plugin's world, in the package [`WORLD_PACKAGE`].
pub(crate) const WORLD: &str = "plugin";
pub(crate) const WORLD_PACKAGE: &str = "quorate:plugin";

/// The interfaces that a plugin imports and exports, by their names in `machine.wit`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct World {
    pub(crate) imports: BTreeSet<String>,
    pub(crate) exports: BTreeSet<String>,
}

impl World {
    /// Derives the world from a plugin's manifest. If the manifest has no kind, the interfaces for state are
    /// omitted.
    pub(crate) fn of(plugin: &Description) -> Self {
        let (state, saving) = match plugin.kind {
            Some(Kind::Store | Kind::Typed) => (Some("store"), None),
            Some(Kind::Memory) => (Some("snapshot-stream"), Some("snapshot")),
            None => (None, None),
        };
        let slices = plugin.exports.contains(&Export::Resharding).then_some("snapshot-stream");
        let optional = plugin.imports.iter().map(|import| import.name()).chain(slices);
        let more = plugin.exports.iter().map(|export| export.name());
        Self {
            imports: ["host"].into_iter().chain(state).chain(optional).map(str::to_owned).collect(),
            exports: ["machine"].into_iter().chain(saving).chain(more).map(str::to_owned).collect(),
        }
    }

    /// Records the module name of a core import. Imports from other packages are ignored.
    pub(crate) fn import(&mut self, module: &str) {
        self.imports.extend(interface(module));
    }

    /// Records the interface of a core export, such as `quorate:machine/machine@0.1.0#apply`.
    pub(crate) fn export(&mut self, name: &str) {
        if let Some((full_name, _)) = name.split_once('#') {
            self.exports.extend(interface(full_name));
        }
    }

    /// Renders the world as WIT.
    pub(crate) fn text(&self) -> String {
        let mut text = format!("package {WORLD_PACKAGE};\n\nworld {WORLD} {{\n");
        for (verb, names) in [("import", &self.imports), ("export", &self.exports)] {
            for name in names {
                text.push_str(&format!("    {verb} {PACKAGE}{name}@{VERSION};\n"));
            }
        }
        text.push_str("}\n");
        text
    }

    /// Embeds the world's type information in a core module, for [`wit_component::ComponentEncoder`].
    pub(crate) fn embed(&self, module: &mut Vec<u8>) -> Result<(), ComponentError> {
        let (resolve, world) = self.resolve()?;
        wit_component::embed_component_metadata(module, &resolve, world, StringEncoding::UTF8).map_err(encode)
    }

    fn resolve(&self) -> Result<(Resolve, WorldId), ComponentError> {
        let mut resolve = Resolve::default();
        resolve.push_str("machine.wit", CONTRACT).map_err(encode)?;
        let package = resolve.push_str("plugin.wit", &self.text()).map_err(encode)?;
        let world = resolve.select_world(&[package], Some(WORLD)).map_err(encode)?;
        Ok((resolve, world))
    }
}

/// Converts an error using the alternate format, which includes the chain of causes.
fn encode(error: impl std::fmt::Display) -> ComponentError {
    ComponentError::Encode { problem: format!("{error:#}") }
}

/// Returns the short name of an interface of `machine.wit`, or `None` for another package or version.
fn interface(full_name: &str) -> Option<String> {
    let (name, version) = full_name.strip_prefix(PACKAGE)?.split_once('@')?;
    (version == VERSION).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_world_holds_what_the_module_names_and_nothing_else() {
        let mut world = World::default();
        for module in
            ["quorate:machine/store@0.1.0", "wasi_snapshot_preview1", "quorate:machine/host@9.0.0", "env"]
        {
            world.import(module);
        }
        for name in
            ["quorate:machine/machine@0.1.0#apply", "memory", "cabi_post_quorate:machine/machine@0.1.0#apply"]
        {
            world.export(name);
        }
        assert_eq!(
            world.text(),
            "package quorate:plugin;\n\nworld plugin {\n    import quorate:machine/store@0.1.0;\n    \
             export quorate:machine/machine@0.1.0;\n}\n"
        );
        world.resolve().unwrap();
    }

    #[test]
    fn the_version_is_that_of_the_contract() {
        assert!(CONTRACT.contains(&format!("\npackage quorate:machine@{VERSION};\n")));
    }
}
