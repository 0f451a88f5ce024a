//! Adds [accessors](super::accessors) to a component.
//!
//! Everything is appended, and no function changes. Indexes, fuel and call depth therefore stay as they are.

mod component;
mod module;

use crate::check::FEATURES;
use component::ComponentRewriter;
use module::ModuleRewriter;
use quorate_types::PluginDigest;
use wasmparser::{Encoding, Parser, Payload, ValidPayload, Validator};
use wasmtime::{Result, bail};

/// Returns the component with accessors for all its core instances.
///
/// The component must support execution version 2. It then instantiates only modules and components that it
/// defines itself, and completes no call between components.
///
/// # Errors
/// If the component has state that rewinding cannot restore. The error gives the reason.
pub(crate) fn instrument(bytes: &[u8], plugin: PluginDigest) -> Result<Vec<u8>> {
    let mut validator = Validator::new_with_features(FEATURES);
    let mut parser = Parser::new(0);
    parser.set_features(FEATURES);
    let mut enclosing: Vec<ComponentRewriter> = Vec::new();
    let mut component = ComponentRewriter::new(plugin);
    let mut open_module: Option<ModuleRewriter<'_>> = None;
    for payload in parser.parse_all(bytes) {
        let payload = payload?;
        if let ValidPayload::End(types) = validator.payload(&payload)? {
            if let Some(module) = open_module.take() {
                component.add_module(module.finish(types.as_ref(), plugin)?);
                continue;
            }
            let finished = component.finish(types.as_ref())?;
            let Some(parent) = enclosing.pop() else { return Ok(finished.bytes) };
            component = parent;
            component.add_component(finished);
            continue;
        }
        match (&mut open_module, &payload) {
            (Some(module), _) => module.add(&payload, bytes)?,
            (None, Payload::Version { encoding: Encoding::Module, .. }) => {
                open_module = Some(ModuleRewriter::default());
            }
            (None, Payload::ComponentSection { .. }) => {
                enclosing.push(std::mem::replace(&mut component, ComponentRewriter::new(plugin)));
            }
            (None, Payload::ModuleSection { .. }) => {}
            (None, _) => component.add(&payload, bytes, &validator)?,
        }
    }
    bail!("the component is incomplete")
}

/// A module or a component with accessors.
struct Instrumented {
    bytes: Vec<u8>,
    exports: AccessorCounts,
}

#[derive(Clone, Copy, Default)]
struct AccessorCounts {
    controls: usize,
    memories: usize,
}

/// The name under which a module exports the memory of a memory accessor.
fn memory_name(accessor: &str) -> String {
    format!("{accessor}-data")
}

/// The name under which a module exports the post-return function of a memory accessor.
fn post_return_name(accessor: &str) -> String {
    format!("{accessor}-post-return")
}
