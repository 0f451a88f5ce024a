//! Builds a plugin's WIT world: exactly the interfaces of `machine.wit` that the plugin imports and exports.

use crate::error::ComponentError;
use crate::plugin_manifest::{Export, Kind, PluginManifest};
use std::collections::BTreeSet;
use wit_component::StringEncoding;
use wit_parser::{Resolve, WorldId};

/// The plugin interface, `wit/machine.wit`.
pub(crate) const MACHINE_WIT: &str = include_str!("../../../wit/machine.wit");
/// The prefix of every interface name in `machine.wit`.
pub(crate) const INTERFACE_PREFIX: &str = "quorate:machine/";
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
    /// Derives the world from a plugin's manifest. If the manifest specifies no kind of state machine, the
    /// interfaces for storing and saving state are omitted.
    pub(crate) fn from_manifest(plugin: &PluginManifest) -> Self {
        let (state_import, state_export) = match plugin.kind {
            Some(Kind::Store | Kind::Typed) => (Some("store"), None),
            Some(Kind::Memory) => (Some("snapshot-stream"), Some("snapshot")),
            None => (None, None),
        };
        let slice_import = plugin.exports.contains(&Export::Resharding).then_some("snapshot-stream");
        let optional_imports = plugin.imports.iter().map(|import| import.name()).chain(slice_import);
        let optional_exports = plugin.exports.iter().map(|export| export.name());
        Self {
            imports: ["host"]
                .into_iter()
                .chain(state_import)
                .chain(optional_imports)
                .map(str::to_owned)
                .collect(),
            exports: ["machine"]
                .into_iter()
                .chain(state_export)
                .chain(optional_exports)
                .map(str::to_owned)
                .collect(),
        }
    }

    /// Records the module name of a core import. Imports from other packages are ignored.
    pub(crate) fn add_import(&mut self, module: &str) {
        self.imports.extend(interface_name(module));
    }

    /// Records the interface of a core export, such as `quorate:machine/machine@0.1.0#apply`.
    pub(crate) fn add_export(&mut self, name: &str) {
        if let Some((full_name, _)) = name.split_once('#') {
            self.exports.extend(interface_name(full_name));
        }
    }

    /// Renders the world as WIT.
    pub(crate) fn to_wit(&self) -> String {
        let mut text = format!("package {WORLD_PACKAGE};\n\nworld {WORLD} {{\n");
        for (verb, names) in [("import", &self.imports), ("export", &self.exports)] {
            for name in names {
                text.push_str(&format!("    {verb} {INTERFACE_PREFIX}{name}@{VERSION};\n"));
            }
        }
        text.push_str("}\n");
        text
    }

    /// Embeds the world's type information in a core module, for [`wit_component::ComponentEncoder`].
    pub(crate) fn embed(&self, module: &mut Vec<u8>) -> Result<(), ComponentError> {
        let (resolve, world) = self.resolve()?;
        wit_component::embed_component_metadata(module, &resolve, world, StringEncoding::UTF8)
            .map_err(encode_error)
    }

    fn resolve(&self) -> Result<(Resolve, WorldId), ComponentError> {
        let mut resolve = Resolve::default();
        resolve.push_str("machine.wit", MACHINE_WIT).map_err(encode_error)?;
        let package = resolve.push_str("plugin.wit", &self.to_wit()).map_err(encode_error)?;
        let world = resolve.select_world(&[package], Some(WORLD)).map_err(encode_error)?;
        Ok((resolve, world))
    }
}

/// Converts an error using the alternate format, which includes the chain of causes.
fn encode_error(error: impl std::fmt::Display) -> ComponentError {
    ComponentError::Encode { problem: format!("{error:#}") }
}

/// Returns the short name of an interface of `machine.wit`, or `None` for another package or version.
fn interface_name(full_name: &str) -> Option<String> {
    let (name, version) = full_name.strip_prefix(INTERFACE_PREFIX)?.split_once('@')?;
    (version == VERSION).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn world_contains_only_interfaces_the_module_uses() {
        let mut world = World::default();
        for module in
            ["quorate:machine/store@0.1.0", "wasi_snapshot_preview1", "quorate:machine/host@9.0.0", "env"]
        {
            world.add_import(module);
        }
        for name in
            ["quorate:machine/machine@0.1.0#apply", "memory", "cabi_post_quorate:machine/machine@0.1.0#apply"]
        {
            world.add_export(name);
        }
        assert_eq!(
            world.to_wit(),
            "package quorate:plugin;\n\nworld plugin {\n    import quorate:machine/store@0.1.0;\n    \
             export quorate:machine/machine@0.1.0;\n}\n"
        );
        world.resolve().unwrap();
    }

    #[test]
    fn version_constant_matches_package_version_in_wit_file() {
        assert!(MACHINE_WIT.contains(&format!("\npackage quorate:machine@{VERSION};\n")));
    }
}
