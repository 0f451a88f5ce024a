//! Cases with small components that would take very long to compile, or expand to a huge size.

use crate::{Case, refused};
use quorate_guests::wat;
use std::fmt::Write;

/// Returns a component that contains one core module with these fields.
fn module(fields: &str) -> Vec<u8> {
    wat(&format!("(component (core module {fields}))"))
}

/// Returns a component with several levels, each of which instantiates the level below it ten times.
fn exponential_instances() -> Vec<u8> {
    let mut text = String::from("(component $c0 (core module $m) (core instance (instantiate $m)))");
    for level in 1..8 {
        let below = "(instance (instantiate $below))".repeat(10);
        let _ =
            write!(text, "(component $c{level} (alias outer 1 $c{} (component $below)) {below})", level - 1);
    }
    wat(&format!("(component {text})"))
}

/// Returns the definitions of a type that doubles in size fifteen times.
fn exponential_type() -> String {
    (1..16).fold("(type $t0 (tuple u8 u8))".to_owned(), |text, level| {
        format!("{text} (type $t{level} (tuple $t{0} $t{0}))", level - 1)
    })
}

/// Returns a component that calls functions of a huge type in a nested component. The compiler generates an
/// adapter for each function.
fn huge_adapters(functions: usize) -> Vec<u8> {
    let types = exponential_type();
    let mut lifts = String::new();
    let mut lowers = String::new();
    for index in 0..functions {
        let _ = write!(
            lifts,
            r#"(func $f{index} (param "x" (list $t15)) (canon lift (core func $i "f") (memory $i "m") (realloc (func $i "r")))) (export "f{index}" (func $f{index}))"#
        );
        let _ = write!(lowers, r#"(core func (canon lower (func $a "f{index}") (memory $i "m")))"#);
    }
    let core = r#"(core module $m (memory (export "m") 1) (func (export "f") (param i32 i32))
        (func (export "r") (param i32 i32 i32 i32) (result i32) i32.const 0)) (core instance $i (instantiate $m))"#;
    let exports: String =
        (0..functions).map(|index| format!(r#"(export "f{index}" (func {index}))"#)).collect();
    let imports: String =
        (0..functions).map(|index| format!(r#"(import "a" "f{index}" (func (param i32 i32)))"#)).collect();
    wat(&format!(
        r#"(component (component $C {types} {core} {lifts}) (instance $a (instantiate $C))
        {core} {lowers} (core module $n {imports})
        (core instance $x {exports}) (core instance (instantiate $n (with "a" (instance $x)))))"#
    ))
}

pub(super) fn cases() -> Vec<Case> {
    vec![
        refused!(
            "thousands of branches over thousands of locals",
            module(&format!(
                "(func (local {}) {})",
                "i32 ".repeat(4_000),
                "local.get 3 if i32.const 1 local.set 9 end ".repeat(8_000)
            )),
            TooMany { resource: "units of compilation effort in one function", .. },
            "effort"
        ),
        refused!(
            "thousands of loops",
            module(&format!("(func (local i32) {})", "loop local.get 0 br_if 0 end ".repeat(12_000))),
            TooMany { resource: "units of compilation effort in one function", .. },
            "effort"
        ),
        refused!(
            "deeply nested loops",
            module(&format!(
                "(func (local i32) {} {})",
                "loop ".repeat(150),
                "local.get 0 br_if 0 end ".repeat(150)
            )),
            TooMany { resource: "levels of nested loops in one function", .. },
            "loops"
        ),
        refused!(
            "many branch tables",
            module(&format!(
                "(func (local {}) {})",
                "i32 ".repeat(300),
                format!("block local.get 0 br_table {} end ", "0 ".repeat(1_000)).repeat(100)
            )),
            TooMany { resource: "units of compilation effort in one function", .. },
            "effort"
        ),
        refused!(
            "a function that is too long",
            module(&format!("(func {})", "nop ".repeat((1 << 20) + 1))),
            TooMany { resource: "bytes in one function", .. },
            "bytes in one function"
        ),
        refused!(
            "hundreds of thousands of functions",
            module(&"(func) ".repeat(200_001)),
            TooMany { resource: "functions", .. },
            "functions"
        ),
        refused!(
            "hundreds of modules",
            wat(&format!("(component {})", "(core module) ".repeat(200))),
            TooMany { resource: "core modules", .. },
            "core modules"
        ),
        refused!(
            "a module instantiated a thousand times",
            wat(&format!(
                "(component (core module $m) {})",
                "(core instance (instantiate $m)) ".repeat(1_000)
            )),
            TooMany { resource: "instances", .. },
            "instances"
        ),
        refused!(
            "components that expand into millions",
            exponential_instances(),
            TooMany { resource: "instances", .. },
            "instances"
        ),
        refused!(
            "deeply nested components",
            wat(&format!("{}{}", "(component ".repeat(60), ")".repeat(60))),
            Invalid { .. } | TooMany { .. } | MissingExport { .. },
            "component"
        ),
        refused!(
            "a function whose type expands exponentially",
            wat(&format!(
                r#"(component {} (import "quorate:machine/host@0.1.0" (instance (export "random" (func (param "t" $t15))))))"#,
                exponential_type()
            )),
            WrongType { .. },
            "tuple"
        ),
        refused!(
            "calls between components with types that expand exponentially",
            huge_adapters(200),
            Invalid { .. },
            "type size"
        ),
    ]
}
