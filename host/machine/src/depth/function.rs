//! Computes the call depth that a function's frame uses, and inserts the instructions that count it.
//!
//! A frame costs [`FRAME_COST`], plus its parameters and locals (a `v128` counts twice), plus the maximum
//! height of its operand stack. Counting adds 12 units of fuel to a call, and one more to an explicit
//! `return`.

use super::DEPTH_MAX;
use std::ops::Range;
use wasm_encoder::{BlockType, InstructionSink};
use wasmparser::{FuncValidator, FunctionBody, Operator, ValType, ValidatorResources};
use wasmtime::Result;

/// The cost of any frame: the return address and saved registers.
const FRAME_COST: u32 = 4;
/// A function that makes no calls is counted only above this cost: at most one such frame is on the stack.
const UNCOUNTED_LEAF_COST_MAX: i32 = 1024;

/// The indexes of the global and the function that are appended to a module.
#[derive(Clone, Copy, Default)]
pub(super) struct Counter {
    /// The index of the global that holds the remaining depth.
    pub(super) global: u32,
    pub(super) overflow_function: u32,
}

/// An instruction that leaves the function without reaching the end of its body.
enum Exit {
    /// A `return` at this byte range of the body, nested inside `blocks` blocks.
    Return { at: Range<usize>, blocks: u32 },
    /// A tail call that starts at this offset of the body.
    TailCall { at: usize },
}

/// The result of analyzing one function.
pub(super) struct Frame {
    cost: i32,
    makes_calls: bool,
    /// The offset of the first instruction in the body.
    code_start: usize,
    exits: Vec<Exit>,
}

impl Frame {
    /// Validates a function and computes its cost.
    pub(super) fn measure(
        validator: &mut FuncValidator<ValidatorResources>,
        body: &FunctionBody<'_>,
    ) -> Result<Self> {
        validator.read_locals(&mut body.get_binary_reader())?;
        let locals = 0..validator.len_locals();
        let slots: u32 =
            locals.map(|local| 1 + u32::from(validator.get_local_type(local) == Some(ValType::V128))).sum();
        let mut operators = body.get_operators_reader()?;
        let body_start = body.range().start;
        let code_start = operators.original_position() - body_start;
        let (mut height_max, mut makes_calls, mut exits) = (0, false, Vec::new());
        while !operators.eof() {
            let (operator, offset) = operators.read_with_offset()?;
            let at = offset - body_start..operators.original_position() - body_start;
            match operator {
                Operator::Call { .. } | Operator::CallIndirect { .. } => makes_calls = true,
                Operator::Return => {
                    exits.push(Exit::Return {
                        at,
                        blocks: validator.control_stack_height().saturating_sub(1),
                    });
                }
                Operator::ReturnCall { .. } | Operator::ReturnCallIndirect { .. } => {
                    exits.push(Exit::TailCall { at: at.start });
                }
                _ => {}
            }
            validator.op(offset, &operator)?;
            height_max = height_max.max(validator.operand_stack_height());
        }
        operators.finish()?;
        let cost = i32::try_from(height_max.saturating_add(FRAME_COST + slots)).unwrap_or(DEPTH_MAX + 1);
        Ok(Self { cost, makes_calls, code_start, exits })
    }

    /// Whether the function must count its frame.
    pub(super) fn is_counted(&self) -> bool {
        self.makes_calls || self.cost > UNCOUNTED_LEAF_COST_MAX
    }

    /// Returns the body with depth counting added. `results` is the type of a block that yields the
    /// function's results.
    ///
    /// The original code is wrapped in such a block, which replaces the function's own label. Branches
    /// therefore keep their depths, and all of them reach the instructions that release the frame.
    pub(super) fn rewrite(&self, body: &FunctionBody<'_>, results: BlockType, counter: Counter) -> Vec<u8> {
        let (original, Counter { global, overflow_function }) = (body.as_bytes(), counter);
        let release = |code: &mut Vec<u8>| {
            InstructionSink::new(code).global_get(global).i32_const(self.cost).i32_add().global_set(global);
        };
        let mut code = original[..self.code_start].to_vec();
        let mut sink = InstructionSink::new(&mut code);
        sink.block(BlockType::Empty).global_get(global).i32_const(self.cost).i32_lt_u().br_if(0);
        sink.global_get(global).i32_const(self.cost).i32_sub().global_set(global).block(results);
        let mut copied = self.code_start;
        for exit in &self.exits {
            match exit {
                Exit::Return { at, blocks } => {
                    code.extend_from_slice(&original[copied..at.start]);
                    InstructionSink::new(&mut code).br(*blocks);
                    copied = at.end;
                }
                Exit::TailCall { at } => {
                    code.extend_from_slice(&original[copied..*at]);
                    release(&mut code);
                    copied = *at;
                }
            }
        }
        code.extend_from_slice(&original[copied..]);
        release(&mut code);
        InstructionSink::new(&mut code).return_().end().call(overflow_function).unreachable().end();
        code
    }
}
