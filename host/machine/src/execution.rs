//! Defines the rules of each execution version that the engine enforces.
//!
//! Every value here affects command outcomes. Do not change one: add a version instead.
//!
//! Version 1 is the behavior of wasmtime 48. Version 2 does not depend on the engine:
//!
//! 1. Call depth is [counted](crate::depth), not measured in bytes of native stack.
//! 2. Every operator has a [pinned fuel cost](operator_costs).
//! 3. A call that returns with no fuel left has trapped, so success does not depend on where the engine
//!    checks fuel.
//! 4. The kind of a trap is reported but not replicated. The crate `replica` implements this rule.
//! 5. The components of a plugin do not call each other, because the engine's adapters between them consume
//!    fuel.

use quorate_types::ExecutionVersion;
use wasmtime::OperatorCost;

const MIB: usize = 1 << 20;

/// The rules of one execution version.
pub(crate) struct ExecutionRules {
    /// The native stack that WebAssembly frames may use.
    pub(crate) stack_bytes: usize,
    /// Whether call depth is counted (rule 1). The native stack limit is then only a safety net.
    pub(crate) counts_depth: bool,
    /// Whether fuel costs are pinned, and a call that returns with no fuel left traps (rules 2 and 3).
    pub(crate) pins_fuel: bool,
}

impl ExecutionRules {
    pub(crate) const fn for_version(version: ExecutionVersion) -> Self {
        match version {
            ExecutionVersion::V1 => Self { stack_bytes: MIB, counts_depth: false, pins_fuel: false },
            // 64 bytes for each unit of depth: four times the size of the largest value.
            ExecutionVersion::V2 => Self { stack_bytes: 32 * MIB, counts_depth: true, pins_fuel: true },
        }
    }
}

/// The operators that cost no fuel. Every other operator costs one unit.
const FREE_OPERATORS: [&str; 8] = ["Nop", "Drop", "Block", "Loop", "Unreachable", "Return", "Else", "End"];

/// The fuel cost of every operator that a plugin can contain, whatever the engine's defaults are.
pub(crate) fn operator_costs() -> OperatorCost {
    let mut costs = OperatorCost::new();
    macro_rules! set_costs {
        ($(@$proposal:ident $operator:ident $({ $($operands:tt)* })? => $visit:ident ($($arity:tt)*))*) => {
            $(costs.$operator = u8::from(!FREE_OPERATORS.contains(&stringify!($operator)));)*
        };
    }
    wasmparser::for_each_operator!(set_costs);
    let bulk = &mut costs.variable;
    (bulk.memory_copy_per_byte, bulk.memory_fill_per_byte, bulk.memory_init_per_byte) = (1, 1, 1);
    (bulk.table_copy_per_element, bulk.table_fill_per_element, bulk.table_init_per_element) = (1, 1, 1);
    // Engines differ in whether they charge for growth that fails. The group's limits bound growth instead.
    (bulk.memory_grow_per_page, bulk.table_grow_per_element) = (0, 0);
    costs
}
