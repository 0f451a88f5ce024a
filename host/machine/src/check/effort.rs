//! Estimates the cost of compiling a function.
//!
//! Register allocation time grows with the square of a function's branches and loops, with the number of
//! locals that are live across them, and with the cube of the loop depth. In measurements, 46 KB of nested
//! loops took four minutes, and 120 KB of branches over 4,000 locals took 19 seconds and a gigabyte. The
//! functions of real programs, including an interpreter's main loop, stay far below the default limits.

use super::PluginLimits;
use super::structure::{check_limit, invalid};
use crate::PluginRefusal;
use wasmparser::{FuncValidator, FunctionBody, Operator, ValidatorResources};

/// The compilation cost of each part of a function, in units of about 0.2 microseconds. Fitted to
/// measurements on wasmtime 48.
mod units {
    /// The fixed cost of each function.
    pub(super) const FUNCTION: u64 = 500;
    /// The cost of each parameter or local.
    pub(super) const LOCAL: u64 = 1;
    /// The cost of each instruction, and of each value that it produces.
    pub(super) const VALUE: u64 = 8;
    /// The cost of each value that is live at a branch.
    pub(super) const LIVE_VALUE: u64 = 4;
    /// The squared number of branches is divided by this value to get their cost.
    pub(super) const BRANCHES_SQUARED_PER_UNIT: u64 = 32;
}

#[derive(Default)]
struct CompileEffort {
    values: u64,
    live_values: u64,
    branches: u64,
    loops: u64,
    /// For each open control frame, whether it is a loop.
    open_frames: Vec<bool>,
    loop_depth: u64,
    peak_loop_depth: u64,
}

impl CompileEffort {
    fn add(&mut self, operator: &Operator<'_>, pushed: u64, live_values: u64) {
        self.values = self.values.saturating_add(1 + pushed);
        let branches = match operator {
            Operator::Loop { .. } => {
                self.loops += 1;
                self.loop_depth += 1;
                self.peak_loop_depth = self.peak_loop_depth.max(self.loop_depth);
                self.open_frames.push(true);
                1
            }
            Operator::Block { .. } | Operator::If { .. } => {
                self.open_frames.push(false);
                1
            }
            Operator::End => {
                if self.open_frames.pop() == Some(true) {
                    self.loop_depth -= 1;
                }
                0
            }
            Operator::Br { .. } | Operator::BrIf { .. } | Operator::Else => 1,
            Operator::BrTable { targets } => 1 + u64::from(targets.len()),
            _ => 0,
        };
        self.branches = self.branches.saturating_add(branches);
        self.live_values = self.live_values.saturating_add(branches.saturating_mul(live_values));
    }

    fn units(&self) -> u64 {
        let squared = |count: u64| count.saturating_mul(count);
        [
            self.values.saturating_mul(units::VALUE),
            self.live_values.saturating_mul(units::LIVE_VALUE),
            squared(self.loops),
            squared(self.branches) / units::BRANCHES_SQUARED_PER_UNIT,
        ]
        .into_iter()
        .fold(0, u64::saturating_add)
    }
}

/// Validates a function and returns its estimated compilation effort. Fails if the function exceeds `limits`.
pub(crate) fn validate(
    function: &mut FuncValidator<ValidatorResources>,
    body: &FunctionBody<'_>,
    limits: &PluginLimits,
) -> Result<u64, PluginRefusal> {
    function.read_locals(&mut body.get_binary_reader()).map_err(invalid)?;
    let locals = u64::from(function.len_locals());
    let mut operators = body.get_operators_reader().map_err(invalid)?;
    let mut effort = CompileEffort::default();
    while !operators.eof() {
        let (operator, offset) = operators.read_with_offset().map_err(invalid)?;
        let before = u64::from(function.operand_stack_height());
        function.op(offset, &operator).map_err(invalid)?;
        let after = u64::from(function.operand_stack_height());
        effort.add(&operator, after.saturating_sub(before), locals + before.max(after));
    }
    operators.finish().map_err(invalid)?;
    check_limit("levels of nested loops in one function", effort.peak_loop_depth, limits.loop_depth_max)?;
    let units = effort.units().saturating_add(units::FUNCTION + locals * units::LOCAL);
    check_limit("units of compilation effort in one function", units, limits.function_effort_max)?;
    Ok(units)
}
