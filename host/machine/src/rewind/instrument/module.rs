//! Appends accessors for the globals, tables and memories that one core module defines.

use super::{AccessorCounts, Instrumented, memory_name, post_return_name};
use crate::{
    rewind::accessors::{Accessor, Operation},
    sections::ModuleSections,
};
use quorate_types::PluginDigest;
use std::ops::Range;
use wasm_encoder::{
    BlockType, ConstExpr, Encode, ExportKind, Function, GlobalType, InstructionSink, MemArg, ValType,
};
use wasmparser::{Operator, Payload, types::TypesRef};
use wasmtime::{Error, Result, bail, ensure};

/// Bounds the size of the generated control function, which the upload limits do not cover.
const MUTABLE_GLOBALS_MAX: usize = 4_096;
/// A WebAssembly page has 2^16 bytes.
const PAGE_BITS: i32 = 16;
/// The prime of the 64-bit FNV hash.
const HASH_FACTOR: i64 = 0x0100_0000_01b3;

// The locals of a control function.
const OPERATION: u32 = 0;
const HASH: u32 = 1;
const ELEMENT: u32 = 2;

#[derive(Default)]
pub(super) struct ModuleRewriter<'a> {
    sections: ModuleSections<'a>,
    defined_memories: u32,
    defined_tables: u32,
    next_function: u32,
    next_global: u32,
}

struct MutableGlobal {
    index: u32,
    /// The appended global that holds the saved value.
    shadow: u32,
    value_type: ValType,
}

impl<'a> ModuleRewriter<'a> {
    pub(super) fn add(&mut self, payload: &Payload<'_>, bytes: &'a [u8]) -> Result<()> {
        match payload {
            Payload::MemorySection(section) => self.defined_memories = section.count(),
            Payload::TableSection(section) => self.defined_tables = section.count(),
            Payload::CodeSectionEntry(body) => {
                let mut operators = body.get_operators_reader()?;
                while !operators.eof() {
                    ensure!(!is_irreversible(&operators.read()?), "it can change a table or drop a segment");
                }
            }
            _ => {}
        }
        self.sections.copy(payload, bytes)
    }

    pub(super) fn finish(mut self, types: TypesRef<'_>, plugin: PluginDigest) -> Result<Instrumented> {
        // Definitions follow imports in each index space.
        let defined = |total: u32, count: u32| total - count..total;
        (self.next_function, self.next_global) = (types.function_count(), types.global_count());
        let mut globals = Vec::new();
        for index in defined(types.global_count(), self.sections.globals.count) {
            let global = types.global_at(index);
            if global.mutable {
                let value_type =
                    ValType::try_from(global.content_type).map_err(|error| Error::msg(error.to_string()))?;
                globals.push(MutableGlobal { index, shadow: self.append_global(value_type)?, value_type });
            }
        }
        ensure!(globals.len() <= MUTABLE_GLOBALS_MAX, "it has too many mutable globals");
        let mut exports = AccessorCounts::default();
        if !globals.is_empty() || self.defined_tables > 0 {
            let body = control_function(&globals, defined(types.table_count(), self.defined_tables));
            self.export_function(&Accessor::Control.name(plugin, 0), &[ValType::I32], &[ValType::I64], &body);
            exports.controls = 1;
        }
        for memory in defined(types.memory_count(), self.defined_memories) {
            // The accessor of an empty memory would trap. If such a memory grows, the instance is not rewound.
            if types.memory_at(memory).initial > 0 {
                self.export_memory(&Accessor::Memory.name(plugin, exports.memories), memory)?;
                exports.memories += 1;
            }
        }
        Ok(Instrumented { bytes: self.sections.finish(), exports })
    }

    /// The canonical ABI returns a list's address and length in memory. The accessor borrows the first eight bytes for
    /// that, and its post-return function restores them.
    fn export_memory(&mut self, name: &str, memory: u32) -> Result<()> {
        let borrowed = self.append_global(ValType::I64)?;
        let at = |offset| MemArg { offset, align: 0, memory_index: memory };
        let (mut accessor, mut post_return) = (Function::new([]), Function::new([]));
        let mut code = accessor.instructions();
        code.i32_const(0).i64_load(at(0)).global_set(borrowed);
        code.i32_const(0).i32_const(0).i32_store(at(0));
        code.i32_const(0).memory_size(memory).i32_const(PAGE_BITS).i32_shl().i32_store(at(4));
        code.i32_const(0).end();
        post_return.instructions().i32_const(0).global_get(borrowed).i64_store(at(0)).end();
        self.export_function(name, &[], &[ValType::I32], &accessor);
        self.export_function(&post_return_name(name), &[ValType::I32], &[], &post_return);
        self.export(&memory_name(name), ExportKind::Memory, memory);
        Ok(())
    }

    /// Appends a global and returns its index. The initial value is a constant, because any other would use
    /// fuel during instantiation.
    fn append_global(&mut self, val_type: ValType) -> Result<u32> {
        let zero = match val_type {
            ValType::I32 => ConstExpr::i32_const(0),
            ValType::I64 => ConstExpr::i64_const(0),
            ValType::F32 => ConstExpr::f32_const(0.0.into()),
            ValType::F64 => ConstExpr::f64_const(0.0.into()),
            ValType::V128 => ConstExpr::v128_const(0),
            ValType::Ref(_) => bail!("it has a mutable global that holds a reference"),
        };
        let entry = self.sections.globals.push();
        GlobalType { val_type, mutable: true, shared: false }.encode(entry);
        zero.encode(entry);
        self.next_global += 1;
        Ok(self.next_global - 1)
    }

    fn export_function(&mut self, name: &str, parameters: &[ValType], results: &[ValType], body: &Function) {
        self.sections.append_type(parameters, results).encode(self.sections.functions.push());
        body.encode(self.sections.code.push());
        self.export(name, ExportKind::Func, self.next_function);
        self.next_function += 1;
    }

    fn export(&mut self, name: &str, kind: ExportKind, index: u32) {
        let entry = self.sections.exports.push();
        name.encode(entry);
        kind.encode(entry);
        index.encode(entry);
    }
}

/// Whether an operator changes state other than memories and globals. Review this when `FEATURES` grows.
fn is_irreversible(operator: &Operator<'_>) -> bool {
    matches!(
        operator,
        Operator::TableSet { .. }
            | Operator::TableGrow { .. }
            | Operator::TableFill { .. }
            | Operator::TableCopy { .. }
            | Operator::TableInit { .. }
            | Operator::ElemDrop { .. }
            | Operator::DataDrop { .. }
    )
}

/// Builds the body of an [`Accessor::Control`].
fn control_function(globals: &[MutableGlobal], tables: Range<u32>) -> Function {
    let mut function = Function::new([(1, ValType::I64), (1, ValType::I32)]);
    let code = &mut function.instructions();
    emit_copy(code, Operation::Restore, globals.iter().map(|global| (global.shadow, global.index)));
    emit_copy(code, Operation::Save, globals.iter().map(|global| (global.index, global.shadow)));
    for global in globals {
        code.global_get(global.index);
        emit_hash_step(match global.value_type {
            ValType::I32 => code.i64_extend_i32_u(),
            ValType::F32 => code.i32_reinterpret_f32().i64_extend_i32_u(),
            ValType::F64 => code.i64_reinterpret_f64(),
            ValType::V128 => {
                emit_hash_step(code.i64x2_extract_lane(0));
                code.global_get(global.index).i64x2_extract_lane(1)
            }
            _ => code,
        });
    }
    for table in tables {
        emit_hash_step(code.table_size(table).local_tee(ELEMENT).i64_extend_i32_u());
        code.loop_(BlockType::Empty).local_get(ELEMENT).if_(BlockType::Empty);
        code.local_get(ELEMENT).i32_const(1).i32_sub().local_tee(ELEMENT);
        emit_hash_step(code.table_get(table).ref_is_null().i64_extend_i32_u());
        code.br(1).end().end();
    }
    code.local_get(HASH).end();
    function
}

/// Emits code that, for this operation, copies each pair's first global to its second, and returns.
fn emit_copy(code: &mut InstructionSink<'_>, operation: Operation, pairs: impl Iterator<Item = (u32, u32)>) {
    code.local_get(OPERATION).i32_const(operation as i32).i32_eq().if_(BlockType::Empty);
    for (source, target) in pairs {
        code.global_get(source).global_set(target);
    }
    code.i64_const(0).return_().end();
}

/// Emits code that pops an `i64` and adds it to the hash.
fn emit_hash_step(code: &mut InstructionSink<'_>) {
    code.local_get(HASH).i64_xor().i64_const(HASH_FACTOR).i64_mul().local_set(HASH);
}
