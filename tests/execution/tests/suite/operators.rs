//! Checks every WebAssembly operator that a plugin may contain against its recorded fuel and results for edge
//! values.

use crate::{
    record::Results,
    semantics,
    subject::{Subject, short_hash},
};
use quorate_guests::Guest;
use quorate_machine::on_plugin_stack;
use quorate_replica::ports::GroupLimits;
use quorate_types::ExecutionVersion;
use std::sync::LazyLock;

const PROPOSALS: [&str; 7] = [
    "mvp",
    "sign_extension",
    "saturating_float_to_int",
    "bulk_memory",
    "reference_types",
    "tail_call",
    "simd",
];
const TYPES: [&str; 5] = ["v128", "i32", "i64", "f32", "f64"];
/// The prefixes that the text format separates with a dot.
const NAMESPACES: [&str; 18] = [
    "i32", "i64", "f32", "f64", "v128", "i8x16", "i16x8", "i32x4", "i64x2", "f32x4", "f64x2", "memory",
    "table", "local", "global", "ref", "data", "elem",
];
/// Operator names in `wasmparser` that are not mnemonics of the text format. They are covered anyway: the
/// `semantics` module has a typed `select`, and every block has an `end`.
const NO_MNEMONIC: [&str; 3] = ["typed_select", "typed_select_multi", "end"];

/// The test inputs, with three operands each. An operand narrower than 128 bits is read from the low bytes of
/// its number.
const OPERANDS: [[u128; 3]; 8] = [
    // As an address, 520 is in the range that the reply includes.
    [0x0123_4567_89ab_cdef_4004_0000_0000_0208, 0xfedc_ba98_7654_3210_bff8_0000_0000_0003, 5],
    [0, 0, 0],
    // -1, and a NaN with a payload.
    [u128::MAX, u128::MAX, 1],
    [0x8000_0000_8000_0000_8000_0000_8000_0000, u128::MAX, 0],
    [0x8000_0000_0000_0000_8000_0000_0000_0000, u128::MAX, 0],
    // Signaling NaNs and infinities.
    [0x7ff0_0000_0000_0000_7ff0_0001_7f80_0001, 0xff80_0000_7f80_0000_7ff0_0000_7f80_0000, 1],
    // Floats such as 1.5 and -2.5, which test rounding.
    [0x4f00_0000_bf00_0000_c020_0000_3fc0_0000, 0x0000_0001_8000_0000_4060_0000_4020_0000, 2],
    [
        0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c834,
        0x1082_276b_f3a2_7251_f86c_6a11_d0c1_8e95,
        0x55aa_55aa_55aa_55aa_55aa,
    ],
];

/// The mnemonics of all operators in the enabled proposals.
fn mnemonics() -> Vec<String> {
    macro_rules! names {
        ($(@$proposal:ident $operator:ident $({ $($operands:tt)* })? => $visit:ident ($($arity:tt)*))*) => {
            [$((stringify!($proposal), stringify!($visit))),*]
        };
    }
    let all = wasmparser::for_each_operator!(names);
    let enabled = all.into_iter().filter(|(proposal, _)| PROPOSALS.contains(proposal));
    let names = enabled
        .map(|(_, visit)| visit.trim_start_matches("visit_"))
        .filter(|name| !NO_MNEMONIC.contains(name));
    names
        .map(|name| match name.split_once('_') {
            Some((namespace, rest)) if NAMESPACES.contains(&namespace) => format!("{namespace}.{rest}"),
            _ => name.to_owned(),
        })
        .collect()
}

/// Returns a function that applies an operator to the operands at `$at`, and stores the result at 512. The
/// validator finds the signature. Returns `None` for operators that need an index or a label.
fn function(mnemonic: &str) -> Option<String> {
    let (namespace, rest) = mnemonic.split_once('.')?;
    if !NAMESPACES[..12].contains(&namespace) || ["const", "init"].contains(&rest) {
        return None;
    }
    let immediates = match rest {
        "shuffle" => "0 17 2 19 4 21 6 23 31 9 29 11 27 13 25 15",
        _ if rest.contains("_lane") => "1",
        _ => "",
    };
    let signatures = (0..=3).flat_map(|arity| {
        (0..5_usize.pow(arity))
            .map(move |number| (0..arity).map(move |index| TYPES[number / 5_usize.pow(index) % 5]))
    });
    let is_valid = |body: &str| {
        let module = wat::parse_str(format!("(module (memory 1) (func (param $at i32) {body}))")).unwrap();
        wasmparser::validate(&module).is_ok()
    };
    let has_result = !rest.starts_with("store") && !["copy", "fill"].contains(&rest);
    let load = |(index, kind): (usize, &str)| format!("({kind}.load offset={} (local.get $at))", 16 * index);
    let body = signatures
        .map(|operands| {
            format!("({mnemonic} {immediates} {})", operands.enumerate().map(load).collect::<String>())
        })
        .find(|body| is_valid(&format!("{body} {}", if has_result { "drop" } else { "" })))?;
    let mut stores = TYPES.iter().map(|kind| format!("({kind}.store (i32.const 512) {body})"));
    let body = if has_result { stores.find(|stored| is_valid(stored))? } else { body };
    Some(format!("(func ${mnemonic} (param $at i32) {body})"))
}

/// The generated operators, and a component whose command is an operator's index and its operands.
static GENERATED: LazyLock<(Vec<String>, Vec<u8>)> = LazyLock::new(|| {
    let generate = |mnemonic: String| function(&mnemonic).map(|function| (mnemonic, function));
    let (names, functions): (Vec<String>, String) = mnemonics().into_iter().filter_map(generate).unzip();
    let elements: String = names.iter().map(|name| format!(" ${name}")).collect();
    let guest = Guest::store()
        .module(&format!(
            r#"{functions} (table funcref (elem {elements})) (data (i32.const 512) "................\80\01\fe\7f\ff\00\c3\5a")"#
        ))
        .apply(
            "(call_indirect (param i32) (i32.add (local.get $ptr) (i32.const 4)) (i32.load (local.get $ptr)))
             (call $ok (i32.const 512) (i32.const 32))",
        );
    (names, guest.bytes())
});

#[test]
fn results_of_every_wasm_operator_match_golden_file() {
    let (names, component) = &*GENERATED;
    // Newest first, so that an engine that fails version 1 has been checked against the others.
    for version in ExecutionVersion::ALL.into_iter().rev() {
        let (subject, mut results) = (Subject::compile(component, version), Results::default());
        for (index, name) in (0_u32..).zip(names) {
            let calls = on_plugin_stack(|| {
                OPERANDS.map(|operands| {
                    let command =
                        [&index.to_le_bytes(), operands.map(u128::to_le_bytes).as_flattened()].concat();
                    subject.apply(&command, &GroupLimits::default())
                })
            });
            let outcomes: String = calls.iter().map(|call| subject.outcome(call)).collect();
            results.add(name, format!("fuel {} outcomes {}", calls[0].fuel, short_hash(outcomes.as_bytes())));
        }
        results.check("operators", version);
    }
}

#[test]
fn test_corpus_covers_every_wasm_operator() {
    let handwritten = semantics::source();
    let words: Vec<&str> =
        handwritten.split(|letter: char| letter.is_whitespace() || "()".contains(letter)).collect();
    let mut missing = mnemonics();
    assert!(missing.len() > 400, "{missing:?}");
    missing.retain(|name| !GENERATED.0.contains(name) && !words.contains(&name.as_str()));
    assert_eq!(missing, [""; 0]);
}
