//! Names WebAssembly frames. Compiled code has no names, so they are read from the uploaded component, whose modules
//! and functions have the same indexes.

use super::Frame;
use crate::text::sanitize;
use std::{collections::BTreeMap, sync::Arc};
use wasmparser::{KnownCustom, Name, Parser, Payload};
use wasmtime::FrameInfo;

/// The function names of a component.
#[derive(Default)]
pub(super) struct Symbols {
    /// In the order of the modules in the file, in which wasmtime numbers them too.
    modules: Vec<ModuleSymbols>,
}

#[derive(Default)]
struct ModuleSymbols {
    code_bytes: u32,
    names: BTreeMap<u32, Arc<str>>,
}

impl Symbols {
    /// Reads a valid component. Validation does not cover names, so malformed ones are skipped.
    pub(super) fn read(component: &[u8]) -> Self {
        let (mut symbols, mut open_module) = (Self::default(), None);
        for payload in Parser::new(0).parse_all(component).map_while(Result::ok) {
            match (payload, &mut open_module) {
                (Payload::ModuleSection { .. }, _) => open_module = Some(ModuleSymbols::default()),
                (Payload::End(_), _) => symbols.modules.extend(open_module.take()),
                (Payload::CodeSectionStart { size, .. }, Some(module)) => module.code_bytes = size,
                (Payload::CustomSection(section), Some(module)) => {
                    let KnownCustom::Name(subsections) = section.as_known() else { continue };
                    for subsection in subsections.map_while(Result::ok) {
                        let Name::Function(names) = subsection else { continue };
                        let names = names.into_iter().map_while(Result::ok);
                        module.names.extend(names.map(|naming| (naming.index, sanitize(naming.name).into())));
                    }
                }
                _ => {}
            }
        }
        symbols
    }

    /// Whether the plugin's own module, which is the largest, has names.
    pub(super) fn has_names(&self) -> bool {
        let largest = self.modules.iter().max_by_key(|module| module.code_bytes);
        largest.is_some_and(|module| !module.names.is_empty())
    }

    pub(super) fn has_function(&self, name: &str) -> bool {
        self.modules.iter().flat_map(|module| module.names.values()).any(|found| **found == *name)
    }

    /// Omits the frames without a name, which belong to generated adapters.
    pub(super) fn frames(&self, frames: &[FrameInfo]) -> Vec<Frame> {
        let name = |frame: &FrameInfo| {
            let module = frame.module().functions().next()?.module.as_u32();
            self.modules.get(module as usize)?.names.get(&frame.func_index()).cloned()
        };
        frames.iter().filter_map(name).map(Frame::named).collect()
    }
}
