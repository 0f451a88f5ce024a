//! Validates a core WebAssembly module, and converts it to a component.

mod definitions;
mod names;

pub(crate) use definitions::{Definition, OptionalExport, find_definitions};

use crate::error::ComponentError;
use crate::world::{INTERFACE_PREFIX, World};
use wasi_preview1_component_adapter_provider::{
    WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME, WASI_SNAPSHOT_PREVIEW1_REACTOR_ADAPTER,
};
use wasmparser::{Parser, Payload};
use wit_component::ComponentEncoder;

/// The maximum number of imports that an error message lists.
const LISTED_IMPORTS_MAX: usize = 4;

/// A summary of a core module's imports, exports and custom sections.
#[derive(Default)]
struct ModuleSummary {
    world: World,
    exports_machine: bool,
    /// Whether the module has a `component-type` section with the types of its imports and exports.
    has_type_section: bool,
    /// Whether the module was compiled for WASI 0.1.
    uses_wasi: bool,
    /// The imports that neither Quorate's interfaces nor WASI provide.
    foreign_imports: Vec<String>,
}

impl ModuleSummary {
    fn parse(module: &[u8]) -> Result<Self, ComponentError> {
        let mut summary = Self::default();
        for payload in Parser::new(0).parse_all(module) {
            match payload.map_err(encode_error)? {
                Payload::ImportSection(imports) => {
                    for import in imports.into_imports() {
                        let import = import.map_err(encode_error)?;
                        summary.world.add_import(import.module);
                        if import.module == WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME {
                            summary.uses_wasi = true;
                        } else if !import.module.starts_with(INTERFACE_PREFIX)
                            && !import.module.starts_with('[')
                        {
                            // Module names in square brackets do not count as unsupported imports, because
                            // they belong to the component model itself.
                            summary.foreign_imports.push(format!("{}::{}", import.module, import.name));
                        }
                    }
                }
                Payload::ExportSection(exports) => {
                    for export in exports {
                        let name = export.map_err(encode_error)?.name;
                        summary.world.add_export(name);
                        summary.exports_machine |= name.starts_with("quorate:machine/machine@");
                    }
                }
                Payload::CustomSection(section) => {
                    summary.has_type_section |= section.name().starts_with("component-type");
                }
                _ => {}
            }
        }
        Ok(summary)
    }
}

fn encode_error(error: impl std::fmt::Display) -> ComponentError {
    ComponentError::Encode { problem: error.to_string() }
}

/// Converts a core module that was built with the Rust guest SDK to a component, and validates it.
///
/// # Errors
/// Fails if the module exports no state machine, has an import that the host does not provide, or cannot be
/// encoded.
pub fn componentize(module: &[u8]) -> Result<Vec<u8>, ComponentError> {
    let mut summary = ModuleSummary::parse(module)?;
    if summary.uses_wasi {
        summary.foreign_imports.push(format!("functions of {WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME}"));
    }
    check_module(
        &summary,
        "end its lib.rs with `quorate_guest::export_store_machine!(YourMachine);` or `quorate_guest::export_memory_machine!(YourMachine);`",
    )?;
    // Without its type section, the encoder would wrap the module in a component that has no imports or
    // exports.
    if !summary.has_type_section {
        return Err(encode_error("its component-type section is missing; was it stripped after the build?"));
    }
    encode_component(ComponentEncoder::default(), &names::demangle(module).map_err(encode_error)?)
}

/// Converts a core module that was compiled for WASI 0.1, by a toolchain without component support, to a
/// component. The types come from the interfaces of `machine.wit` that the module refers to.
///
/// `remedy` is the advice to give if the module exports no state machine. `defined` lists the optional
/// functions found in the source, and the module must export the interface of each.
pub(crate) fn componentize_wasi(
    mut module: Vec<u8>,
    remedy: &'static str,
    mut defined: impl Iterator<Item = Definition>,
) -> Result<Vec<u8>, ComponentError> {
    let summary = ModuleSummary::parse(&module)?;
    check_module(&summary, remedy)?;
    if let Some(Definition { file, export }) =
        defined.find(|defined| !summary.world.exports.contains(defined.export.interface))
    {
        let OptionalExport { interface, function, remedy, .. } = export;
        return Err(ComponentError::ExportMismatch {
            problem: format!(
                "{file} has `{function}`, which is never called because {interface} is not exported; \
                 {remedy}"
            ),
        });
    }
    summary.world.embed(&mut module)?;
    let mut encoder = ComponentEncoder::default();
    if summary.uses_wasi {
        encoder = encoder
            .adapter(WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME, WASI_SNAPSHOT_PREVIEW1_REACTOR_ADAPTER)
            .map_err(|error| encode_error(format!("{error:#}")))?;
    }
    encode_component(encoder, &module)
}

fn check_module(summary: &ModuleSummary, remedy: &'static str) -> Result<(), ComponentError> {
    if !summary.foreign_imports.is_empty() {
        let listed = summary.foreign_imports.len().min(LISTED_IMPORTS_MAX);
        let mut imports = summary.foreign_imports[..listed].join(", ");
        if listed < summary.foreign_imports.len() {
            imports.push_str(&format!(" and {} more", summary.foreign_imports.len() - listed));
        }
        return Err(ComponentError::ForeignImport { imports });
    }
    if summary.exports_machine { Ok(()) } else { Err(ComponentError::NoMachine { remedy }) }
}

fn encode_component(encoder: ComponentEncoder, module: &[u8]) -> Result<Vec<u8>, ComponentError> {
    let encoded = encoder.validate(true).module(module).and_then(|mut encoder| encoder.encode());
    // The alternate format includes the chain of causes.
    encoded.map_err(|error| encode_error(format!("{error:#}")))
}

#[cfg(test)]
mod tests;
