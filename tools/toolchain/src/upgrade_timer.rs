//! Requests the upgrade timer for typed plugins, and keeps nodes that would ignore the request from accepting them.

use crate::error::ComponentError;
use crate::plugin_manifest::{Import, Kind, Language, PluginManifest};
use crate::world::{INTERFACE_PREFIX, VERSION};
use wasm_encoder::{
    ComponentImportSection, ComponentSection as _, ComponentTypeRef, ComponentTypeSection, CustomSection,
    InstanceType,
};
use wasmparser::{BinaryReaderError, Parser, Payload, Validator, WasmFeatures};

/// The name of the custom section that hosts look for.
const SECTION: &str = "quorate:upgrade-timer";

/// Whether `plugin` is typed, and its copy of the JavaScript or Python SDK handles the upgrade timer. The SDK of
/// release 0.3.0 does not.
pub(crate) fn is_handled_by_sdk(plugin: &PluginManifest) -> bool {
    let file = match plugin.language {
        Language::JavaScript | Language::TypeScript => "quorate/typed/indexes.ts",
        Language::Python => "quorate/typed/_indexes.py",
        Language::C | Language::Go => return false,
    };
    plugin.kind == Some(Kind::Typed) && plugin.directory.join(file).is_file()
}

/// Appends the custom section that asks the host to fire the upgrade timer.
pub(crate) fn append_section(component: &mut Vec<u8>) {
    CustomSection { name: SECTION.into(), data: Vec::<u8>::new().into() }.append_to_component(component);
}

/// Makes a component with the section import `event-key`, if it does not already. Release 0.3.0 refuses that
/// import. It would otherwise upgrade groups without firing the timer, and so diverge from newer replicas.
pub(crate) fn exclude_older_hosts(component: &mut Vec<u8>) -> Result<(), ComponentError> {
    let invalid = |error: BinaryReaderError| ComponentError::Encode { problem: error.to_string() };
    let name = format!("{INTERFACE_PREFIX}{}@{VERSION}", Import::EventKey.name());
    if !needs_import(component, &name).map_err(invalid)? {
        return Ok(());
    }
    let types = Validator::new_with_features(WasmFeatures::all()).validate_all(component).map_err(invalid)?;
    let empty_instance = ComponentTypeRef::Instance(types.as_ref().component_type_count());
    ComponentTypeSection::new().instance(&InstanceType::new()).append_to_component(component);
    ComponentImportSection::new().import(name.as_str(), empty_instance).append_to_component(component);
    Ok(())
}

/// Whether the component has the section, and lacks the import `name`.
fn needs_import(component: &[u8], name: &str) -> Result<bool, BinaryReaderError> {
    let mut has_section = false;
    for payload in Parser::new(0).parse_all(component) {
        match payload? {
            Payload::CustomSection(section) => has_section |= section.name() == SECTION,
            Payload::ComponentImportSection(imports) => {
                for import in imports {
                    if import?.name.name == name {
                        return Ok(false);
                    }
                }
            }
            _ => {}
        }
    }
    Ok(has_section)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::component::componentize_wasi;
    use quorate_machine::{Engine, EngineConfig};
    use std::{fs, iter};

    /// Builds a store machine with timers, whose core module also has `items`.
    fn store_machine(items: &str) -> Vec<u8> {
        let text = format!(
            r#"(module
                (import "quorate:machine/store@0.1.0" "delete" (func (param i32 i32)))
                (memory (export "memory") 1)
                (func (export "cabi_realloc") (param i32 i32 i32 i32) (result i32) unreachable)
                (func (export "quorate:machine/machine@0.1.0#apply") (param i64 i32 i64 i32 i32) (result i32) unreachable)
                (func (export "quorate:machine/machine@0.1.0#query") (param i32 i32) (result i32) unreachable)
                (func (export "quorate:machine/timers@0.1.0#fired") (param i64 i32 i64 i64) (result i32) unreachable)
                {items})"#
        );
        componentize_wasi(wat::parse_str(text).unwrap(), "", iter::empty()).unwrap()
    }

    #[test]
    fn only_a_component_with_the_section_gets_the_import_and_only_once() {
        let engine = Engine::new(&EngineConfig { instances_max: 16, ..EngineConfig::default() }).unwrap();
        let mut appended = store_machine("");
        append_section(&mut appended);
        // The Rust SDK puts the section in its core module.
        let in_module = store_machine(r#"(@custom "quorate:upgrade-timer" "1")"#);
        for (mut component, expected) in [(store_machine(""), false), (appended, true), (in_module, true)] {
            for _ in 0..2 {
                exclude_older_hosts(&mut component).unwrap();
                let checked = engine.check(&component).unwrap();
                assert_eq!((checked.requests_upgrade_timer, checked.imports_event_key), (expected, expected));
            }
        }
    }

    #[test]
    fn only_a_typed_plugin_whose_sdk_has_indexes_handles_the_timer() {
        for (language, file) in [
            (Language::JavaScript, "indexes.ts"),
            (Language::TypeScript, "indexes.ts"),
            (Language::Python, "_indexes.py"),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let is_handled = |kind| {
                is_handled_by_sdk(&PluginManifest {
                    name: "p".into(),
                    language,
                    kind: Some(kind),
                    imports: [].into(),
                    exports: [].into(),
                    retry_timers: false,
                    directory: directory.path().into(),
                })
            };
            let sdk = directory.path().join("quorate/typed");
            fs::create_dir_all(&sdk).unwrap();
            assert!(!is_handled(Kind::Typed), "{file}");
            fs::write(sdk.join(file), "").unwrap();
            assert_eq!([Kind::Typed, Kind::Store].map(is_handled), [true, false], "{file}");
        }
    }
}
