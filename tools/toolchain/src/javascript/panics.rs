//! Keeps the engine's own panic messages out of a plugin's traps.
//!
//! QuickJS is embedded by a Rust program, which traps by panicking. It prints a Rust source location and advice
//! about `RUST_BACKTRACE`, after the plugin has logged the JavaScript error. Nothing else in the component
//! uses an output stream, so trapping at the first use removes only that text.

use wasmparser::{BinaryReaderError, Operator, Parser, Payload, TypeRef};

const STREAM_METHOD: &str = "[method]output-stream.";
const UNREACHABLE: u8 = 0x00;

/// Overwrites every call of an output stream's method with `unreachable`. No size or index changes.
pub(super) fn strip_output_calls(component: &mut [u8]) -> Result<(), BinaryReaderError> {
    let mut calls = Vec::new();
    // For each imported function of the current core module, by index, whether it is an output stream method.
    let mut is_stream_method = Vec::new();
    for payload in Parser::new(0).parse_all(component) {
        match payload? {
            Payload::Version { .. } => is_stream_method.clear(),
            Payload::ImportSection(imports) => {
                for import in imports.into_imports() {
                    let import = import?;
                    if matches!(import.ty, TypeRef::Func(_)) {
                        is_stream_method.push(import.name.starts_with(STREAM_METHOD));
                    }
                }
            }
            Payload::CodeSectionEntry(body) => {
                let mut operators = body.get_operators_reader()?;
                while !operators.eof() {
                    if let (Operator::Call { function_index }, start) = operators.read_with_offset()?
                        && is_stream_method.get(function_index as usize) == Some(&true)
                    {
                        calls.push(start..operators.original_position());
                    }
                }
            }
            _ => {}
        }
    }
    for call in calls {
        component[call].fill(UNREACHABLE);
    }
    Ok(())
}
