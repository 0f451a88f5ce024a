//! Appends entries to the sections of a WebAssembly binary, and copies everything else unchanged.

use std::collections::BTreeMap;
use wasm_encoder::{Encode, Module, SectionId, ValType};
use wasmparser::{BinaryReader, Payload};
use wasmtime::Result;

/// The first byte of a function type in the type section.
const FUNCTION_TYPE: u8 = 0x60;

/// The sections of a module, in the order that the binary format requires.
const SECTION_ORDER: [SectionId; 12] = [
    SectionId::Type,
    SectionId::Import,
    SectionId::Function,
    SectionId::Table,
    SectionId::Memory,
    SectionId::Global,
    SectionId::Export,
    SectionId::Start,
    SectionId::Element,
    SectionId::DataCount,
    SectionId::Code,
    SectionId::Data,
];

/// The encoded entries of a section that is a vector.
#[derive(Default)]
pub(crate) struct Entries {
    pub(crate) count: u32,
    bytes: Vec<u8>,
}

impl Entries {
    fn read(contents: &[u8]) -> Result<Self> {
        let mut reader = BinaryReader::new(contents, 0);
        let count = reader.read_var_u32()?;
        Ok(Self { count, bytes: contents[reader.current_position()..].to_vec() })
    }

    /// Counts one more entry, and returns the buffer to encode it into.
    pub(crate) fn push(&mut self) -> &mut Vec<u8> {
        self.count += 1;
        &mut self.bytes
    }

    fn contents(&self) -> Vec<u8> {
        let mut contents = Vec::with_capacity(self.bytes.len() + size_of::<u64>());
        self.count.encode(&mut contents);
        contents.extend_from_slice(&self.bytes);
        contents
    }
}

/// The sections of a core module that is being rewritten.
#[derive(Default)]
pub(crate) struct ModuleSections<'a> {
    /// The sections that are copied as they are, by ID.
    unchanged: BTreeMap<u8, &'a [u8]>,
    custom: Vec<&'a [u8]>,
    types: Entries,
    pub(crate) functions: Entries,
    pub(crate) globals: Entries,
    pub(crate) exports: Entries,
    pub(crate) code: Entries,
}

impl<'a> ModuleSections<'a> {
    /// Copies a section of `bytes`. Ignores payloads that are not sections.
    pub(crate) fn copy(&mut self, payload: &Payload<'_>, bytes: &'a [u8]) -> Result<()> {
        let Some((id, range)) = payload.as_section() else { return Ok(()) };
        let contents = &bytes[range];
        match payload {
            Payload::TypeSection(_) => self.types = Entries::read(contents)?,
            Payload::FunctionSection(_) => self.functions = Entries::read(contents)?,
            Payload::GlobalSection(_) => self.globals = Entries::read(contents)?,
            Payload::ExportSection(_) => self.exports = Entries::read(contents)?,
            Payload::CodeSectionStart { .. } => self.code = Entries::read(contents)?,
            Payload::CustomSection(_) => self.custom.push(contents),
            _ => drop(self.unchanged.insert(id, contents)),
        }
        Ok(())
    }

    /// Appends a function type, and returns its index.
    pub(crate) fn append_type(&mut self, parameters: &[ValType], results: &[ValType]) -> u32 {
        let index = self.types.count;
        let entry = self.types.push();
        entry.push(FUNCTION_TYPE);
        parameters.encode(entry);
        results.encode(entry);
        index
    }

    /// Encodes the module.
    pub(crate) fn finish(self) -> Vec<u8> {
        let mut module = Module::HEADER.to_vec();
        for id in SECTION_ORDER {
            let entries = match id {
                SectionId::Type => &self.types,
                SectionId::Function => &self.functions,
                SectionId::Global => &self.globals,
                SectionId::Export => &self.exports,
                SectionId::Code => &self.code,
                _ => {
                    if let Some(contents) = self.unchanged.get(&id.into()) {
                        append_section(&mut module, id.into(), contents);
                    }
                    continue;
                }
            };
            append_section(&mut module, id.into(), &entries.contents());
        }
        for contents in self.custom {
            append_section(&mut module, SectionId::Custom.into(), contents);
        }
        module
    }
}

/// Appends a section to a module or a component.
pub(crate) fn append_section(output: &mut Vec<u8>, id: u8, contents: &[u8]) {
    output.push(id);
    contents.encode(output);
}
