//! Adds the depth counter and the trapping function to one core module.

use super::{
    DEPTH_MAX, OVERFLOW_FUNCTION,
    function::{Counter, Frame},
};
use crate::sections::ModuleSections;
use std::collections::BTreeMap;
use wasm_encoder::{
    BlockType, ConstExpr, Encode, Function, GlobalType, NameMap, NameSection, Section, ValType,
};
use wasmparser::{
    FuncToValidate, FuncValidatorAllocations, FunctionBody, Payload, Validator, ValidatorResources,
    WasmModuleResources,
};
use wasmtime::{Error, Result};

/// Collects the sections of a module, and rewrites its functions as they arrive.
#[derive(Default)]
pub(super) struct ModuleRewriter<'a> {
    sections: ModuleSections<'a>,
    counter: Counter,
    /// The appended block type for each function type with several results.
    block_types: BTreeMap<u32, u32>,
    allocations: FuncValidatorAllocations,
}

impl<'a> ModuleRewriter<'a> {
    /// Adds a payload that `validator` has already processed.
    pub(super) fn add_section(
        &mut self,
        payload: &Payload<'_>,
        bytes: &'a [u8],
        validator: &Validator,
    ) -> Result<()> {
        match payload {
            Payload::CodeSectionStart { .. } => {
                let types =
                    validator.types(0).ok_or_else(|| Error::msg("a code section is outside of a module"))?;
                self.counter =
                    Counter { global: types.global_count(), overflow_function: types.function_count() };
            }
            // Names and debug information do not affect execution, and their offsets would be wrong.
            Payload::CustomSection(_) => {}
            _ => self.sections.copy(payload, bytes)?,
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
            frame.rewrite(body, block, self.counter).encode(self.sections.code.push());
        } else {
            body.as_bytes().encode(self.sections.code.push());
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
                *self
                    .block_types
                    .entry(type_index)
                    .or_insert_with(|| self.sections.append_type(&[], &results)),
            ),
        })
    }

    /// Encodes the rewritten module.
    pub(super) fn finish(mut self) -> Vec<u8> {
        let mut names = NameMap::new();
        if self.sections.code.count > 0 {
            self.sections.append_type(&[], &[]).encode(self.sections.functions.push());
            let mut overflow = Function::new([]);
            overflow.instructions().unreachable().end();
            overflow.encode(self.sections.code.push());
            names.append(self.counter.overflow_function, OVERFLOW_FUNCTION);

            let global = self.sections.globals.push();
            GlobalType { val_type: ValType::I32, mutable: true, shared: false }.encode(global);
            ConstExpr::i32_const(DEPTH_MAX).encode(global);
        }
        let mut module = self.sections.finish();
        let mut name_section = NameSection::new();
        name_section.functions(&names);
        name_section.append_to(&mut module);
        module
    }
}
