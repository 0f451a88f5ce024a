//! Counted call depth: rewrites a component so that recursion traps at the same call on every engine and processor.
//!
//! Each core module gets a private global with the remaining depth and a function that traps. Both are appended, so no
//! index changes. A node rewrites a plugin when it compiles it; the uploaded bytes and their digest stay as they are.
//! An instance that trapped is never called again, so the counter needs no reset.

mod function;
mod module;

use crate::{check::FEATURES, sections::append_section};
use module::ModuleRewriter;
use wasm_encoder::ComponentSectionId;
use wasmparser::{Encoding, Parser, Payload, ValidPayload, Validator};
use wasmtime::{Error, Result, WasmBacktrace};

/// The depth that the active frames of one core instance may use together, in the units of [`function`].
const DEPTH_MAX: i32 = 1 << 19;

/// The name of the appended function that traps. All other names are removed, so a plugin cannot imitate it.
const OVERFLOW_FUNCTION: &str = "quorate:call-depth-exceeded";

/// Whether a call trapped because it exceeded [`DEPTH_MAX`].
pub(crate) fn is_exceeded(error: &Error) -> bool {
    let frame = error.downcast_ref::<WasmBacktrace>().and_then(|backtrace| backtrace.frames().first());
    frame.is_some_and(|frame| frame.func_name() == Some(OVERFLOW_FUNCTION))
}

/// Returns the component with depth counting in all its core modules.
///
/// # Errors
/// If the bytes are not a valid component.
pub(crate) fn instrument(bytes: &[u8]) -> Result<Vec<u8>> {
    let mut validator = Validator::new_with_features(FEATURES);
    let mut parser = Parser::new(0);
    parser.set_features(FEATURES);
    // The output for the enclosing components, outermost first, and for the innermost one.
    let (mut outer, mut component) = (Vec::new(), Vec::new());
    let mut open_module: Option<ModuleRewriter<'_>> = None;
    for payload in parser.parse_all(bytes) {
        let payload = payload?;
        match (validator.payload(&payload)?, &mut open_module) {
            (ValidPayload::Func(function, body), Some(module)) => module.add_function(function, &body)?,
            (ValidPayload::End(_), Some(_)) => {
                let module = open_module.take().map_or_default(ModuleRewriter::finish);
                append_section(&mut component, ComponentSectionId::CoreModule.into(), &module);
            }
            (_, Some(module)) => module.add_section(&payload, bytes, &validator)?,
            (_, None) => match payload {
                Payload::Version { encoding: Encoding::Module, .. } => {
                    open_module = Some(ModuleRewriter::default());
                }
                Payload::Version { range, .. } => {
                    outer.push(std::mem::replace(&mut component, bytes[range].to_vec()));
                }
                Payload::End(_) if outer.len() == 1 => return Ok(component),
                Payload::End(_) => {
                    let nested = std::mem::replace(&mut component, outer.pop().unwrap_or_default());
                    append_section(&mut component, ComponentSectionId::Component.into(), &nested);
                }
                // Their contents follow as separate payloads.
                Payload::ModuleSection { .. } | Payload::ComponentSection { .. } => {}
                section => {
                    if let Some((id, range)) = section.as_section() {
                        append_section(&mut component, id, &bytes[range]);
                    }
                }
            },
        }
    }
    Err(Error::msg("the bytes are not a complete component"))
}
