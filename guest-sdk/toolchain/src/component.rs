//! Validates a core WebAssembly module, and converts it to a component.

mod definitions;

pub(crate) use definitions::{Defined, Part, defined};

use crate::error::ComponentError;
use crate::world::{PACKAGE, World};
use wasi_preview1_component_adapter_provider::{
    WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME, WASI_SNAPSHOT_PREVIEW1_REACTOR_ADAPTER,
};
use wasmparser::{Parser, Payload};
use wit_component::ComponentEncoder;

/// The maximum number of imports that an error message lists.
const SHOWN_IMPORTS_MAX: usize = 4;

/// A summary of a core module's imports, exports and custom sections.
#[derive(Default)]
struct Outline {
    world: World,
    exports_machine: bool,
    /// Whether the module has a `component-type` section with the types of its imports and exports.
    describes_itself: bool,
    /// Whether the module was compiled for WASI 0.1.
    uses_wasi: bool,
    /// The imports that neither Quorate's interfaces nor WASI provide.
    foreign: Vec<String>,
}

impl Outline {
    fn of(module: &[u8]) -> Result<Self, ComponentError> {
        let mut outline = Self::default();
        for payload in Parser::new(0).parse_all(module) {
            match payload.map_err(encode)? {
                Payload::ImportSection(imports) => {
                    for import in imports.into_imports() {
                        let import = import.map_err(encode)?;
                        outline.world.import(import.module);
                        if import.module == WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME {
                            outline.uses_wasi = true;
                        } else if !import.module.starts_with(PACKAGE) && !import.module.starts_with('[') {
                            // Module names in brackets belong to the component model itself.
                            outline.foreign.push(format!("{}::{}", import.module, import.name));
                        }
                    }
                }
                Payload::ExportSection(exports) => {
                    for export in exports {
                        let name = export.map_err(encode)?.name;
                        outline.world.export(name);
                        outline.exports_machine |= name.starts_with("quorate:machine/machine@");
                    }
                }
                Payload::CustomSection(section) => {
                    outline.describes_itself |= section.name().starts_with("component-type");
                }
                _ => {}
            }
        }
        Ok(outline)
    }
}

fn encode(error: impl std::fmt::Display) -> ComponentError {
    ComponentError::Encode { problem: error.to_string() }
}

/// Converts a core module that was built with the Rust guest SDK to a component, and validates it.
///
/// # Errors
/// Fails if the module exports no state machine, has an import that the host does not provide, or cannot be
/// encoded.
pub fn componentize(module: &[u8]) -> Result<Vec<u8>, ComponentError> {
    let mut outline = Outline::of(module)?;
    if outline.uses_wasi {
        outline.foreign.push(format!("functions of {WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME}"));
    }
    check(
        &outline,
        "end its lib.rs with `quorate_guest::export_store_machine!(YourMachine);` or `quorate_guest::export_memory_machine!(YourMachine);`",
    )?;
    // Without its type section, the encoder would wrap the module in a component that has no imports or
    // exports.
    if !outline.describes_itself {
        return Err(encode("its component-type section is missing; was it stripped after the build?"));
    }
    finish(ComponentEncoder::default(), module)
}

/// Converts a core module that was compiled for WASI 0.1, by a toolchain without component support, to a
/// component. The types come from the interfaces of `machine.wit` that the module refers to.
///
/// `remedy` is the advice to give if the module exports no state machine. `defined` lists the optional
/// functions found in the source, and the module must export the interface of each.
pub(crate) fn componentize_wasi(
    mut module: Vec<u8>,
    remedy: &'static str,
    mut defined: impl Iterator<Item = Defined>,
) -> Result<Vec<u8>, ComponentError> {
    let outline = Outline::of(&module)?;
    check(&outline, remedy)?;
    if let Some(Defined { file, part }) =
        defined.find(|defined| !outline.world.exports.contains(defined.part.interface))
    {
        let Part { interface, function, remedy, .. } = part;
        return Err(ComponentError::Unexported {
            problem: format!(
                "{file} has `{function}`, which is never called because {interface} is not exported; \
                 {remedy}"
            ),
        });
    }
    outline.world.embed(&mut module)?;
    let mut encoder = ComponentEncoder::default();
    if outline.uses_wasi {
        encoder = encoder
            .adapter(WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME, WASI_SNAPSHOT_PREVIEW1_REACTOR_ADAPTER)
            .map_err(|error| encode(format!("{error:#}")))?;
    }
    finish(encoder, &module)
}

fn check(outline: &Outline, remedy: &'static str) -> Result<(), ComponentError> {
    if !outline.foreign.is_empty() {
        let shown = outline.foreign.len().min(SHOWN_IMPORTS_MAX);
        let mut imports = outline.foreign[..shown].join(", ");
        if shown < outline.foreign.len() {
            imports.push_str(&format!(" and {} more", outline.foreign.len() - shown));
        }
        return Err(ComponentError::ForeignImport { imports });
    }
    if outline.exports_machine { Ok(()) } else { Err(ComponentError::NoMachine { remedy }) }
}

fn finish(encoder: ComponentEncoder, module: &[u8]) -> Result<Vec<u8>, ComponentError> {
    let encoded = encoder.validate(true).module(module).and_then(|mut encoder| encoder.encode());
    // The alternate format includes the chain of causes.
    encoded.map_err(|error| encode(format!("{error:#}")))
}

#[cfg(test)]
mod tests;
