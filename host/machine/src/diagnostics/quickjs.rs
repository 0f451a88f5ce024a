//! Reads the stack of `QuickJS` from its memory, and maps the lines of the bundle to the sources.
//!
//! The offsets are those of quickjs-ng 0.16 for wasm32, as componentize-qjs 0.4.5 embeds it. To update them, compile
//! `offsetof` expressions together with the `quickjs.c` of its `rquickjs-sys`, for `wasm32-wasi` and with `NDEBUG`.

use super::{FRAMES_MAX, Frame, memory::Memory, stack::Line};
use crate::text::sanitize;
use serde_json::Value;
use std::{iter, sync::Arc};
use wasmparser::{BinaryReader, Parser, Payload};

/// The custom section with the table that `guest-sdk/js/toolchain/lines.js` builds.
const LINES_SECTION: &str = "quorate:quickjs-0.16-lines";
const BUNDLE: &str = "/quorate-bundle.js";

// `JSRuntime`
const ATOMS: u32 = 568;
const CONTEXTS: u32 = 588;
const CURRENT_FRAME: u32 = 652;
// `JSContext`
const CONTEXT_RUNTIME: u32 = 8;
const CONTEXT_LINK: u32 = 12;
// `JSStackFrame`
const PREVIOUS_FRAME: u32 = 0;
const FRAME_FUNCTION: u32 = 8;
const FRAME_INSTRUCTION: u32 = 28;
// `JSObject`. The class is the upper half of its word.
const OBJECT_CLASS: u32 = 8;
const OBJECT_SHAPE: u32 = 12;
const OBJECT_PROPERTIES: u32 = 16;
const OBJECT_CODE: u32 = 24;
/// Plain, generator, async and async generator functions.
const BYTECODE_CLASSES: [u32; 4] = [13, 17, 55, 59];
// `JSShape`, whose hash table is followed by the flags and the atom of each property.
const SHAPE_HASH_MASK: u32 = 16;
const SHAPE_PROPERTY_COUNT: u32 = 24;
const SHAPE_HASH_TABLE: u32 = 40;
const PROPERTY_BYTES: u32 = 8;
const NAME_ATOM: u32 = 58;
/// A function gets its name right after it is created, so it is among the first properties.
const SEARCHED_PROPERTIES_MAX: u32 = 8;
// `JSValue`
const VALUE_TAG: u32 = 4;
const OBJECT_TAG: i32 = -1;
const STRING_TAG: i32 = -7;
// `JSString`
const STRING_FLAGS: u32 = 4;
const STRING_CONTENT: u32 = 16;
// `JSFunctionBytecode`
const CODE_INSTRUCTIONS: u32 = 12;
const CODE_FILE: u32 = 56;
const CODE_LINE: u32 = 60;
const CODE_COLUMN: u32 = 64;
const CODE_LINE_TABLE_BYTES: u32 = 72;
const CODE_LINE_TABLE: u32 = 76;

/// A line and a column of the bundle.
type Position = (u32, u32);

/// Maps positions in the bundle to the sources.
pub(super) struct SourceLines {
    sources: Vec<Arc<str>>,
    /// A line and a column of the bundle, the index of a source, and a line of that source. They are sorted.
    records: Vec<[u32; 4]>,
}

impl SourceLines {
    /// Returns `None` unless the toolchain has built the component for this version of the engine.
    pub(super) fn read(component: &[u8]) -> Option<Self> {
        let mut payloads = Parser::new(0).parse_all(component).map_while(Result::ok);
        let table: Value = payloads.find_map(|payload| match payload {
            Payload::CustomSection(section) if section.name() == LINES_SECTION => {
                serde_json::from_slice(section.data()).ok()
            }
            _ => None,
        })?;
        let sources =
            table["sources"].as_array()?.iter().map(|source| Some(sanitize(source.as_str()?).into()));
        let numbers = table["records"].as_array()?.iter().map(|number| number.as_u64()?.try_into().ok());
        let records = numbers.collect::<Option<Vec<u32>>>()?.as_chunks().0.to_vec();
        Some(Self { sources: sources.collect::<Option<_>>()?, records })
    }

    fn locate(&self, position: Position) -> Option<(Arc<str>, u32)> {
        let following = self.records.partition_point(|[line, column, ..]| (*line, *column) <= position);
        let [line, _, source, source_line] = self.records[following.checked_sub(1)?];
        Some((
            self.sources.get(source as usize)?.clone(),
            source_line.checked_add(position.0.checked_sub(line)?)?,
        ))
    }

    /// Returns the frames, innermost first.
    pub(super) fn frames(&self, memory: Memory<'_>, runtime: u32, line: Line) -> Vec<Frame> {
        let innermost = memory.pointer(runtime, CURRENT_FRAME);
        let frames = iter::successors(innermost, |frame| memory.pointer(*frame, PREVIOUS_FRAME));
        frames.take(FRAMES_MAX.get()).filter_map(|frame| self.frame(memory, runtime, frame, line)).collect()
    }

    fn frame(&self, memory: Memory<'_>, runtime: u32, frame: u32, line: Line) -> Option<Frame> {
        let function = value(memory, frame, FRAME_FUNCTION, OBJECT_TAG)?;
        let name = function_name(memory, function).filter(|name| !name.is_empty());
        if !BYTECODE_CLASSES.contains(&(memory.word(function, OBJECT_CLASS)? >> 16)) {
            return name.map(Frame::named);
        }
        let code = memory.pointer(function, OBJECT_CODE)?;
        let file = memory.word(code, CODE_FILE)?.checked_mul(4)?;
        // The other files are the toolchain's modules.
        if !string(memory, memory.pointer(memory.pointer(runtime, ATOMS)?, file)?)?.ends_with(BUNDLE) {
            return None;
        }
        let start = (memory.word(code, CODE_LINE)?, memory.word(code, CODE_COLUMN)?);
        let current = || current_position(memory, frame, code, start);
        let source = self.locate((line == Line::Current).then(current).flatten().unwrap_or(start))?;
        Some(Frame { function: name.as_deref().unwrap_or("<anonymous>").into(), source: Some(source) })
    }
}

/// Returns the address of the runtime, which its only context points back to.
pub(super) fn find_runtime(memory: Memory<'_>) -> Option<u32> {
    memory.find(|runtime| {
        let context = memory.word(runtime, CONTEXTS).and_then(|link| link.checked_sub(CONTEXT_LINK));
        context.is_some_and(|context| {
            memory.pointer(context, CONTEXT_RUNTIME) == Some(runtime)
                && memory.word(context, CONTEXT_LINK) == runtime.checked_add(CONTEXTS)
        })
    })
}

/// Returns the pointer in a value that has this tag.
fn value(memory: Memory<'_>, base: u32, offset: u32, tag: i32) -> Option<u32> {
    memory
        .pointer(base, offset)
        .filter(|_| memory.word(base, offset + VALUE_TAG) == Some(tag.cast_unsigned()))
}

/// Reads the property `name`, because the code of a method or an arrow function has no name.
fn function_name(memory: Memory<'_>, function: u32) -> Option<String> {
    let shape = memory.pointer(function, OBJECT_SHAPE)?;
    let hash_table_bytes = memory.word(shape, SHAPE_HASH_MASK)?.checked_add(1)?.checked_mul(4)?;
    let entries = shape.checked_add(SHAPE_HASH_TABLE)?.checked_add(hash_table_bytes)?;
    let count = memory.word(shape, SHAPE_PROPERTY_COUNT)?.min(SEARCHED_PROPERTIES_MAX);
    let mut offsets = (0..count).map(|index| index * PROPERTY_BYTES);
    let offset = offsets.find(|offset| memory.word(entries, offset + 4) == Some(NAME_ATOM))?;
    string(memory, value(memory, memory.pointer(function, OBJECT_PROPERTIES)?, offset, STRING_TAG)?)
}

fn string(memory: Memory<'_>, string: u32) -> Option<String> {
    // The bit fields are `len:31` and `is_wide_char:1`, and then `hash:28` and `kind:2`.
    let (header, is_inline) = (memory.word(string, 0)?, memory.word(string, STRING_FLAGS)? >> 28 & 3 == 0);
    memory.name(string, STRING_CONTENT, header & (u32::MAX >> 1), 1 + (header >> 31)).filter(|_| is_inline)
}

/// Decodes the function's table as `find_line_num` does. The engine records its position only at instructions that can
/// throw, such as calls, so a loop of plain arithmetic has the last such position, or none.
fn current_position(memory: Memory<'_>, frame: u32, code: u32, start: Position) -> Option<Position> {
    let next =
        memory.pointer(frame, FRAME_INSTRUCTION)?.checked_sub(memory.word(code, CODE_INSTRUCTIONS)?)?;
    let table =
        memory.bytes(memory.pointer(code, CODE_LINE_TABLE)?, 0, memory.word(code, CODE_LINE_TABLE_BYTES)?)?;
    let zigzag = |number: u32| (number >> 1).cast_signed() ^ -(number & 1).cast_signed();
    let (mut table, mut position, mut instruction) = (BinaryReader::new(table, 0), start, 0_u32);
    while !table.eof() {
        let (instructions, lines) = match table.read_u8().ok()?.checked_sub(1) {
            None => (table.read_var_u32().ok()?, zigzag(table.read_var_u32().ok()?)),
            Some(packed) => (u32::from(packed / 5), i32::from(packed % 5) - 1),
        };
        let columns = zigzag(table.read_var_u32().ok()?);
        instruction = instruction.checked_add(instructions)?;
        if next <= instruction {
            break;
        }
        position = (position.0.checked_add_signed(lines)?, position.1.checked_add_signed(columns)?);
    }
    Some(position)
}
