//! Tests of converting modules to components, and of detecting unexported functions in C and Go.

use super::*;
use crate::{c, go};
use std::path::Path;

fn module(text: &str) -> Vec<u8> {
    wat::parse_str(text).unwrap()
}

#[test]
fn unsupported_import_is_refused_by_name() {
    let clock = module(r#"(module (import "wasi_snapshot_preview1" "clock_time_get" (func)))"#);
    let error = componentize(&clock).unwrap_err();
    assert!(
        matches!(&error, ComponentError::ForeignImport { imports } if imports == "functions of wasi_snapshot_preview1"),
        "{error}"
    );
}

#[test]
fn error_for_module_without_state_machine_names_the_export_macro() {
    let other = module(r#"(module (import "quorate:machine/host@0.1.0" "random" (func (result i64))))"#);
    let error = componentize(&other).unwrap_err();
    assert!(matches!(error, ComponentError::NoMachine { .. }));
    assert!(error.to_string().contains("export_store_machine!"), "{error}");
}

#[test]
fn module_without_type_section_is_refused() {
    let bare = module(r#"(module (func (export "quorate:machine/machine@0.1.0#apply")))"#);
    let error = componentize(&bare).unwrap_err();
    assert!(error.to_string().contains("component-type section is missing"), "{error}");
}

/// Uses the timer and migration functions of the example plugins.
#[test]
fn unexported_c_or_go_function_is_reported_with_remedy() {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/plugins");
    let machine = module(r#"(module (func (export "quorate:machine/machine@0.1.0#apply")))"#);
    for (file, exports) in [
        ("c/balance/balance.c", &c::OPTIONAL_EXPORTS[..]),
        ("c/dictionary/dictionary.c", &c::OPTIONAL_EXPORTS[..]),
        ("go/balance/machine.go", &go::OPTIONAL_EXPORTS[..]),
        ("go/dictionary/machine.go", &go::OPTIONAL_EXPORTS[..]),
    ] {
        let functions = find_definitions(&examples.join(file), exports);
        assert_eq!(functions.len(), 2, "{file}");
        for (function, name) in functions.into_iter().zip(["fired", "migrate"]) {
            let remedy = function.export.remedy;
            let error = componentize_wasi(machine.clone(), "", [function].into_iter()).unwrap_err();
            let ComponentError::ExportMismatch { problem } = error else { panic!("{file}: {error}") };
            let is_named = problem.contains(&format!(" has `{name}`")) && problem.ends_with(remedy);
            assert!(is_named, "{file}: {problem}");
        }
    }
}

/// Returns the names of the optional functions that `source` defines.
fn defined_functions(exports: &[OptionalExport], source: &str) -> Vec<&'static str> {
    exports.iter().filter(|export| export.is_defined_in(source)).map(|export| export.function).collect()
}

#[test]
fn c_and_go_function_definitions_are_detected_in_any_formatting() {
    for source in [
        "quorate_answer migrate(uint32_t from) { return quorate_reply(none); }",
        "static quorate_answer\nmigrate(uint32_t from_version)\n{\n}",
        "    static  inline quorate_answer migrate ( const uint32_t v ){",
        "quorate_answer migrate(\r\n    uint32_t from // what it was\r\n)\r\n{\r\n}",
        "quorate_answer /* of the group */ migrate(uint32_t from __attribute__((unused))) {",
        "quorate_answer __attribute__((noinline)) migrate([[maybe_unused]] uint32_t from) {",
        "char quote = '\"'; /* don't */ char *s = \"/*\"; quorate_answer migrate(uint32_t from) {",
        "#if 0\nno, it isn't\n#else\nquorate_answer migrate(uint32_t from) {\n#endif",
        "\u{feff}quorate_answer migrate(uint32_t from);\nquorate_answer migrate(uint32_t from) {",
    ] {
        assert_eq!(defined_functions(&c::OPTIONAL_EXPORTS, source), ["migrate"], "{source}");
    }
    let timer =
        "static quorate_answer fired(quorate_position at,\n                            uint64_t timer) {";
    assert_eq!(defined_functions(&c::OPTIONAL_EXPORTS, timer), ["fired"]);
    let relay = include_str!("../../../../tests/conformance/relay/c/relay.c");
    assert_eq!(defined_functions(&c::OPTIONAL_EXPORTS, relay), ["answered"]);

    for source in [
        "func fired(context *quorate.Context, id uint64) error {",
        "func fired(_ *quorate.Context, _ uint64) (err error) {",
        "func fired(\n\tcontext *quorate.Context, // when\n\tid uint64,\n) error {",
        "var help = `it's \"fired`\nfunc (m *machine) fired(c *q.Context, id uint64) error { return nil }",
    ] {
        assert_eq!(defined_functions(&go::OPTIONAL_EXPORTS, source), ["fired"], "{source}");
    }
    assert_eq!(defined_functions(&go::OPTIONAL_EXPORTS, "func migrate(uint32) error {"), ["migrate"]);
}

#[test]
fn declarations_calls_and_other_signatures_do_not_count_as_function_definitions() {
    for source in [
        "quorate_answer migrate(uint32_t from);\nquorate_answer other(void) {",
        "// quorate_answer migrate(uint32_t from) {\n/* quorate_answer migrate(uint32_t from) { */",
        "const char *help = \"quorate_answer migrate(uint32_t from) {\";",
        "#if 0\n#ifdef A\n#endif\nquorate_answer migrate(uint32_t from) {\n}\n#endif",
        "quorate_answer other(void) { return migrate(1); }",
        // Unrelated functions with the same or similar names.
        "quorate_answer other(void);\nstatic void migrate(uint32_t from) {",
        "static quorate_answer migrate(quorate_bytes command) {",
        "static quorate_answer fired(quorate_position position, quorate_bytes command) {",
        "static quorate_answer migrate_all(uint32_t from) {",
        "QUORATE_UPGRADE(1, migrate)",
        "quorate_answer migrate(uint32_t",
    ] {
        assert_eq!(defined_functions(&c::OPTIONAL_EXPORTS, source), [""; 0], "{source}");
    }
    for source in [
        "type upgrader interface {\n\tmigrate(from uint32) error\n}\nfunc other() {",
        "var last error\n\nfunc migrate(from uint32) {",
        "func migrate(from uint32) (int, error) {",
        "func migrate(state []byte) error {",
        "// func migrate(from uint32) error {\nvar text = `\nfunc migrate(from uint32) error {`",
        "func init() { upgrade.Export(1, migrate) }",
        "func other() error { if err := migrate(2); err != nil { return err } }",
    ] {
        assert_eq!(defined_functions(&go::OPTIONAL_EXPORTS, source), [""; 0], "{source}");
    }
}

#[test]
fn invalid_module_bytes_are_refused() {
    for bytes in [&b""[..], b"#!/bin/sh", b"\0asm\x01\0\0\0\x7f"] {
        let error = componentize(bytes).unwrap_err();
        assert!(matches!(error, ComponentError::Encode { .. }), "{bytes:?}: {error}");
    }
}
