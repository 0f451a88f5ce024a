//! Adds the depth counter and the trapping function to one core module.

use super::{
    DEPTH_MAX, OVERFLOW_FUNCTION, append_section,
    function::{Counter, Frame},
};
use std::collections::BTreeMap;
use wasm_encoder::{
    BlockType, ConstExpr, Encode, Function, GlobalType, Module, NameMap, NameSection, Section, SectionId,
    ValType,
};
use wasmparser::{
    BinaryReader, FuncToValidate, FuncValidatorAllocations, FunctionBody, Payload, Validator,
    ValidatorResources, WasmModuleResources,
};
use wasmtime::{Error, Result};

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
struct Entries {
    count: u32,
    bytes: Vec<u8>,
}

impl Entries {
    fn read(contents: &[u8]) -> Result<Self> {
        let mut reader = BinaryReader::new(contents, 0);
        let count = reader.read_var_u32()?;
        Ok(Self { count, bytes: contents[reader.current_position()..].to_vec() })
    }

    /// Counts one more entry, and returns the buffer to encode it into.
    fn push(&mut self) -> &mut Vec<u8> {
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

/// Collects the sections of a module, and rewrites its functions as they arrive.
#[derive(Default)]
pub(super) struct ModuleRewriter<'a> {
    /// The sections that are copied as they are, by ID.
    unchanged: BTreeMap<u8, &'a [u8]>,
    types: Entries,
    functions: Entries,
    globals: Entries,
    code: Entries,
    counter: Counter,
    /// The appended block type for each function type with several results.
    block_types: BTreeMap<u32, u32>,
    allocations: FuncValidatorAllocations,
}

impl<'a> ModuleRewriter<'a> {
    /// Takes a payload that `validator` has already seen.
    pub(super) fn add_section(
        &mut self,
        payload: &Payload<'_>,
        bytes: &'a [u8],
        validator: &Validator,
    ) -> Result<()> {
        let Some((id, range)) = payload.as_section() else { return Ok(()) };
        match payload {
            Payload::TypeSection(_) => self.types = Entries::read(&bytes[range])?,
            Payload::FunctionSection(_) => self.functions = Entries::read(&bytes[range])?,
            Payload::GlobalSection(_) => self.globals = Entries::read(&bytes[range])?,
            Payload::CodeSectionStart { .. } => {
                let types =
                    validator.types(0).ok_or_else(|| Error::msg("a code section is outside of a module"))?;
                self.counter =
                    Counter { global: types.global_count(), overflow_function: types.function_count() };
            }
            // Names and debug information do not affect execution, and their offsets would be wrong.
            Payload::CustomSection(_) => {}
            _ => drop(self.unchanged.insert(id, &bytes[range])),
        }
        Ok(())
    }

    pub(super) fn add_function(
        &mut self,
        function: FuncToValidate<ValidatorResources>,
        body: &FunctionBody<'_>,
    ) -> Result<()> {
        let type_index = function.ty;
        let mut validator = function.into_validator(std::mem::take(&mut self.allocations));
        let frame = Frame::measure(&mut validator, body)?;
        if frame.is_counted() {
            let block = self.block_type(type_index, validator.resources())?;
            frame.rewrite(body, block, self.counter).encode(self.code.push());
        } else {
            body.as_bytes().encode(self.code.push());
        }
        self.allocations = validator.into_allocations();
        Ok(())
    }

    /// The type of a block that yields the results of a function of this type.
    fn block_type(&mut self, type_index: u32, resources: &ValidatorResources) -> Result<BlockType> {
        let function_type =
            resources.sub_type_at(type_index).ok_or_else(|| Error::msg("a function has no type"))?;
        let results = function_type.unwrap_func().results().iter().map(|result| ValType::try_from(*result));
        let results =
            results.collect::<Result<Vec<_>, _>>().map_err(|error| Error::msg(error.to_string()))?;
        Ok(match results[..] {
            [] => BlockType::Empty,
            [result] => BlockType::Result(result),
            _ => BlockType::FunctionType(
                *self.block_types.entry(type_index).or_insert_with(|| append_type(&mut self.types, &results)),
            ),
        })
    }

    /// The rewritten module.
    pub(super) fn finish(mut self) -> Vec<u8> {
        let mut names = NameMap::new();
        if self.code.count > 0 {
            append_type(&mut self.types, &[]).encode(self.functions.push());
            let mut overflow = Function::new([]);
            overflow.instructions().unreachable().end();
            overflow.encode(self.code.push());
            names.append(self.counter.overflow_function, OVERFLOW_FUNCTION);

            let global = self.globals.push();
            GlobalType { val_type: ValType::I32, mutable: true, shared: false }.encode(global);
            ConstExpr::i32_const(DEPTH_MAX).encode(global);
        }
        let mut module = Module::HEADER.to_vec();
        for id in SECTION_ORDER {
            let entries = match id {
                SectionId::Type => &self.types,
                SectionId::Function => &self.functions,
                SectionId::Global => &self.globals,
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
        let mut name_section = NameSection::new();
        name_section.functions(&names);
        name_section.append_to(&mut module);
        module
    }
}

/// Appends the type of a function without parameters, and returns its index.
fn append_type(types: &mut Entries, results: &[ValType]) -> u32 {
    let index = types.count;
    let entry = types.push();
    entry.push(FUNCTION_TYPE);
    0_u32.encode(entry);
    results.encode(entry);
    index
}
