//! Reads the stack of `CPython` 3.14 from its memory.
//!
//! The runtime begins with `_Py_DebugOffsets`, a table of the offsets of its fields that exists for debuggers. The
//! table's own layout is stable only within a minor version, so any other version has no stack.

use super::{FRAMES_MAX, Frame, memory::Memory, stack::Line};
use std::iter;

/// A function that identifies the interpreter.
pub(super) const EVALUATOR: &str = "_PyEval_EvalFrameDefault";
const COOKIE: &[u8] = b"xdebugpy";
/// The upper half of `PY_VERSION_HEX`.
const VERSION: u32 = 0x030e;

/// The positions of the entries of `_Py_DebugOffsets`, which have 64 bits each.
#[derive(Clone, Copy)]
enum Offset {
    Version = 1,
    Interpreters = 5,
    Threads = 9,
    CurrentFrame = 26,
    PreviousFrame = 32,
    FrameCode = 33,
    FrameInstruction = 34,
    FrameOwner = 36,
    CodeFile = 40,
    CodeName = 42,
    CodeLineTable = 43,
    CodeFirstLine = 44,
    CodeInstructions = 48,
    BytesLength = 75,
    BytesContent = 76,
    StringState = 78,
    StringLength = 79,
    AsciiContent = 80,
}

/// Frames with this owner or a higher one mark a call from C, and have no function.
const OWNED_BY_INTERPRETER: u8 = 3;
/// The low bits of a `_PyStackRef`.
const REFERENCE_TAG: u32 = 3;
/// A string that is not ASCII has these further fields before its content.
const UTF8_FIELDS_BYTES: u32 = 8;
const INSTRUCTION_BYTES: u32 = 2;
/// Where componentize-py mounts the plugin's directory.
const PLUGIN_DIRECTORY: &str = "/0/";
/// The standard library, as files and as built-in modules.
const LIBRARY: [&str; 2] = ["/python/", "<frozen"];

/// Returns the address of the runtime.
pub(super) fn find_runtime(memory: Memory<'_>) -> Option<u32> {
    memory.find(|address| {
        let version = || Runtime { memory, address }.offset(Offset::Version);
        memory.bytes(address, 0, 8) == Some(COOKIE)
            && version().is_some_and(|version| version >> 16 == VERSION)
    })
}

/// Returns the frames, innermost first.
pub(super) fn frames(memory: Memory<'_>, address: u32, line: Line) -> Vec<Frame> {
    let runtime = Runtime { memory, address };
    let path = [Offset::Interpreters, Offset::Threads, Offset::CurrentFrame];
    let innermost = path.into_iter().try_fold(address, |base, field| runtime.pointer(base, field));
    let frames = iter::successors(innermost, |frame| runtime.pointer(*frame, Offset::PreviousFrame));
    frames.take(FRAMES_MAX.get()).filter_map(|frame| runtime.frame(frame, line)).collect()
}

#[derive(Clone, Copy)]
struct Runtime<'a> {
    memory: Memory<'a>,
    address: u32,
}

impl Runtime<'_> {
    fn offset(self, field: Offset) -> Option<u32> {
        self.memory.word(self.address, field as u32 * 8)
    }

    fn word(self, base: u32, field: Offset) -> Option<u32> {
        self.memory.word(base, self.offset(field)?)
    }

    fn pointer(self, base: u32, field: Offset) -> Option<u32> {
        self.memory.pointer(base, self.offset(field)?)
    }

    fn frame(self, frame: u32, line: Line) -> Option<Frame> {
        if self.memory.bytes(frame, self.offset(Offset::FrameOwner)?, 1)?[0] >= OWNED_BY_INTERPRETER {
            return None;
        }
        let code = self.pointer(frame, Offset::FrameCode)? & !REFERENCE_TAG;
        let path = self.string(self.pointer(code, Offset::CodeFile)?)?;
        let file = match path.strip_prefix(PLUGIN_DIRECTORY) {
            // These are the toolchain's modules.
            Some(file) if file.starts_with("quorate_") => return None,
            Some(file) => file,
            None if LIBRARY.iter().any(|prefix| path.starts_with(prefix)) => path.trim_start_matches('/'),
            None => return None,
        };
        let first_line = self.word(code, Offset::CodeFirstLine)?;
        let current_line = || self.current_line(frame, code, first_line);
        let line = (line == Line::Current).then(current_line).flatten().unwrap_or(first_line);
        let function = self.string(self.pointer(code, Offset::CodeName)?)?.into();
        Some(Frame { function, source: Some((file.into(), line)) })
    }

    fn current_line(self, frame: u32, code: u32, first_line: u32) -> Option<u32> {
        let start = code.checked_add(self.offset(Offset::CodeInstructions)?)?;
        let instruction = self.word(frame, Offset::FrameInstruction)?.checked_sub(start)? / INSTRUCTION_BYTES;
        let table = self.pointer(code, Offset::CodeLineTable)?;
        let length = self.word(table, Offset::BytesLength)?;
        line_of(
            self.memory.bytes(table, self.offset(Offset::BytesContent)?, length)?,
            first_line,
            instruction,
        )
    }

    fn string(self, string: u32) -> Option<String> {
        // The state's bit fields are `interned:2`, `kind:3`, `compact:1` and `ascii:1`.
        let state = self.word(string, Offset::StringState)?;
        let (width, is_ascii) = (state >> 2 & 7, state >> 6 & 1 == 1);
        let content =
            self.offset(Offset::AsciiContent)?.checked_add(if is_ascii { 0 } else { UTF8_FIELDS_BYTES })?;
        self.memory.name(string, content, self.word(string, Offset::StringLength)?, width)
    }
}

/// Looks up an instruction in a `co_linetable`, whose format is in `InternalDocs/code_objects.md` of `CPython`.
fn line_of(table: &[u8], first_line: u32, instruction: u32) -> Option<u32> {
    let (mut line, mut end) = (first_line, 0_u32);
    // Only the first byte of an entry has its top bit set.
    for entry in table.chunk_by(|_, next| next & 0x80 == 0) {
        let (head, rest) = entry.split_first()?;
        line = line.checked_add_signed(match head >> 3 & 15 {
            form @ 10..=12 => i32::from(form - 10),
            13 | 14 => {
                // A signed number in groups of six bits, least significant first.
                let groups = rest.iter().position(|byte| byte & 0x40 == 0)?;
                let number =
                    rest[..=groups].iter().rev().fold(0_u32, |high, byte| high << 6 | u32::from(byte & 63));
                (number >> 1).cast_signed() * if number & 1 == 1 { -1 } else { 1 }
            }
            _ => 0,
        })?;
        end = end.checked_add(u32::from(head & 7) + 1)?;
        if instruction < end {
            return Some(line);
        }
    }
    None
}
