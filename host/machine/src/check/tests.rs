//! Tests of the static validation of plugins.

use super::{PluginLimits, check};
use crate::{
    PluginRefusal,
    tests::kit::{Guest, wat},
};
use quorate_types::{MachineKind, PluginDigest};

fn refusal(bytes: &[u8]) -> PluginRefusal {
    check(bytes, &PluginLimits::default()).expect_err("the plugin should be refused")
}

/// Returns a store machine with `from` replaced by `to` in its WAT source.
fn patched_store_machine(from: &str, to: &str) -> Vec<u8> {
    let text = Guest::store().lifecycle("").text();
    assert!(text.contains(from), "{text}");
    wat(&text.replace(from, to))
}

#[test]
fn check_detects_whether_plugin_keeps_state_in_store_or_memory() {
    let bytes = Guest::store().bytes();
    let plugin = check(&bytes, &PluginLimits::default()).expect("a store machine");
    assert_eq!((plugin.kind, plugin.has_lifecycle), (MachineKind::Store, false));
    assert_eq!((plugin.digest, plugin.bytes), (PluginDigest::of(&bytes), bytes.len()));
    let plugin = check(&Guest::memory().lifecycle("").bytes(), &PluginLimits::default());
    let plugin = plugin.expect("a memory machine");
    assert_eq!((plugin.kind, plugin.has_lifecycle), (MachineKind::Memory, true));
}

#[test]
fn oversized_plugin_is_refused_before_parsing() {
    let limits = PluginLimits { bytes_max: 10, ..PluginLimits::default() };
    assert_eq!(check(&[b'x'; 11], &limits), Err(PluginRefusal::TooLarge { bytes: 11, bytes_max: 10 }));
    assert!(matches!(check(&[b'x'; 10], &limits), Err(PluginRefusal::NotWasm { .. })));
}

#[test]
fn non_wasm_refusal_names_file_type() {
    let cases: [(&[u8], &str); 8] = [
        (b"", "an empty file"),
        (b"(component)", "text form"),
        (b"<!DOCTYPE html><html>", "HTML"),
        (b"fn main() {}\nmore", "\"fn main() {}\""),
        (b"\x7fELF\x02\x01\x01\xff", "a Linux executable or library"),
        (b"\x1f\x8b\x08\x00\xff", "gzip"),
        (b"\xff\xff\xff", "unknown type"),
        (b"\0asm\x07\0\0\0", "version other than 1"),
    ];
    for (bytes, expected) in cases {
        let refusal = refusal(bytes);
        assert!(matches!(refusal, PluginRefusal::NotWasm { .. }), "{refusal}");
        assert!(refusal.to_string().contains(expected), "{refusal}");
    }
}

#[test]
fn refusal_escapes_control_characters() {
    let message = refusal(b"\x1b[31mred\x07").to_string();
    assert!(message.contains("\\u{1b}[31mred\\u{7}"), "{message}");
    assert!(!message.chars().any(char::is_control));
}

#[test]
fn core_module_refusal_suggests_build_command() {
    let refusal = refusal(&wat("(module)"));
    assert_eq!(refusal, PluginRefusal::CoreModule);
    assert!(refusal.to_string().contains("quorate plugin build"), "{refusal}");
}

#[test]
fn truncated_component_is_refused() {
    let bytes = Guest::store().bytes();
    for length in (8..bytes.len()).step_by(7) {
        let refusal = refusal(&bytes[..length]);
        let expected = matches!(
            refusal,
            PluginRefusal::Invalid { .. } | PluginRefusal::MissingExport { .. } | PluginRefusal::NoKind
        );
        assert!(expected, "{length}: {refusal}");
    }
}

#[test]
fn corrupt_bytes_never_panic() {
    let bytes = Guest::memory().bytes();
    for offset in 0..bytes.len() {
        for flip in [0x01, 0x80, 0xff] {
            let mut damaged = bytes.clone();
            damaged[offset] ^= flip;
            let _ = check(&damaged, &PluginLimits::default());
        }
    }
}

#[test]
fn invalid_code_is_refused() {
    let refusal = refusal(&wat("(component (core module (func (result i32))))"));
    assert!(matches!(refusal, PluginRefusal::Invalid { .. }), "{refusal}");
}

#[test]
fn nondeterministic_and_unsupported_features_are_refused() {
    let modules = [
        "(memory 1 1 shared)",
        "(func (param v128 v128 v128) (result v128)
            (f32x4.relaxed_madd (local.get 0) (local.get 1) (local.get 2)))",
        "(memory i64 1)",
        "(tag (param i32))",
        "(type (struct (field i32)))",
    ];
    for module in modules {
        let refusal = refusal(&wat(&format!("(component (core module {module}))")));
        assert!(matches!(refusal, PluginRefusal::Invalid { .. }), "{module}: {refusal}");
    }
}

#[test]
fn refusal_names_imports_that_the_host_does_not_provide() {
    let guest = Guest::store().component_items(r#"(import "acme:clock/now@1.0.0" (instance))"#);
    let message = refusal(&guest.bytes()).to_string();
    assert!(
        message.contains("imports \"acme:clock/now@1.0.0\", which quorate:machine@0.1.0 does not provide"),
        "{message}"
    );
}

#[test]
fn unsupported_wasi_imports_are_refused_with_advice() {
    let wasi = r#"(import "wasi:keyvalue/store@0.2.3" (instance (export "now" (func))))
        (import "wasi:http/types@0.2.3" (instance))"#;
    let message = refusal(&Guest::store().component_items(wasi).bytes()).to_string();
    assert!(message.contains("\"wasi:keyvalue/store@0.2.3\", \"wasi:http/types@0.2.3\""), "{message}");
    assert!(message.contains("--stub-wasi"), "{message}");
}

#[test]
fn long_foreign_import_list_is_truncated() {
    let imports: String = (0..20).map(|number| format!(r#"(import "f{number}" (func))"#)).collect();
    let message = refusal(&Guest::store().component_items(&imports).bytes()).to_string();
    assert!(message.contains("\"f4\", 15 more,"), "{message}");
}

#[test]
fn unknown_imports_of_every_kind_are_refused() {
    for import in [
        r#"(import "a" (core module))"#,
        r#"(import "a" (component))"#,
        r#"(import "a" (func))"#,
        r#"(import "a" (type (sub resource)))"#,
        r#"(import "quorate:machine/clock@0.1.0" (instance))"#,
    ] {
        let refusal = refusal(&Guest::store().component_items(import).bytes());
        assert!(matches!(refusal, PluginRefusal::ForeignImport { .. }), "{import}: {refusal}");
    }
}

#[test]
fn value_type_import_is_allowed() {
    let guest = Guest::store().component_items(r#"(type $t (enum "a")) (import "level" (type (eq $t)))"#);
    check(&guest.bytes(), &PluginLimits::default())
        .expect("`use host.{level}` in a world generates such an import");
}

#[test]
fn unknown_host_function_is_refused() {
    let refusal = refusal(&patched_store_machine(
        r#"(export "random" (func (result u64)))"#,
        r#"(export "random" (func (result u64))) (export "now" (func (result u64)))"#,
    ));
    let PluginRefusal::ForeignImport { names, .. } = refusal else { panic!("{refusal}") };
    assert_eq!(names, "\"quorate:machine/host@0.1.0#now\"");
}

#[test]
fn contract_version_mismatch_reports_both_versions() {
    for (name, found) in [("host@0.2.0", "0.2.0"), ("host@0.1.1", "0.1.1"), ("host", "none")] {
        let refusal =
            refusal(&patched_store_machine("quorate:machine/host@0.1.0", &format!("quorate:machine/{name}")));
        assert_eq!(
            refusal,
            PluginRefusal::WrongVersion {
                name: format!("quorate:machine/{name}"),
                found: found.into(),
                expected: "0.1.0"
            }
        );
    }
    let refusal =
        refusal(&patched_store_machine("quorate:machine/machine@0.1.0", "quorate:machine/machine@1.0.0"));
    assert!(matches!(refusal, PluginRefusal::WrongVersion { .. }), "exports must be checked too: {refusal}");
}

#[test]
fn missing_machine_export_is_refused() {
    let refusal =
        refusal(&patched_store_machine("quorate:machine/machine@0.1.0", "acme:other/machine@0.1.0"));
    assert_eq!(refusal, PluginRefusal::MissingExport { name: "quorate:machine/machine@0.1.0".into() });
}

#[test]
fn refusal_names_missing_function() {
    for (interface, function, removed_export) in [
        ("machine", "query", r#"(export "query" (func $query))"#),
        ("lifecycle", "shutdown", r#"(export "shutdown" (func $shutdown))"#),
    ] {
        let refusal = refusal(&patched_store_machine(removed_export, ""));
        let name = format!("quorate:machine/{interface}@0.1.0#{function}");
        assert_eq!(refusal, PluginRefusal::MissingExport { name });
    }
}

#[test]
fn export_type_mismatch_reports_both_types() {
    let refusal =
        refusal(&patched_store_machine(r#"(param "request" (list u8))"#, r#"(param "request" string)"#));
    assert_eq!(
        refusal,
        PluginRefusal::WrongType {
            name: "quorate:machine/machine@0.1.0#query".into(),
            found: "func(request: string) -> result<list<u8>, list<u8>>".into(),
            expected: "func(request: list<u8>) -> result<list<u8>, list<u8>>".into(),
        }
    );
}

#[test]
fn non_interface_export_is_refused() {
    let refusal = refusal(&patched_store_machine(
        r#"(export "quorate:machine/machine@0.1.0" (instance $i-machine))"#,
        r#"(component $c) (export "quorate:machine/machine@0.1.0" (component $c))"#,
    ));
    assert!(matches!(refusal, PluginRefusal::WrongType { .. }), "{refusal}");
}

#[test]
fn import_type_mismatch_is_refused() {
    let refusal = refusal(&patched_store_machine(r#""warn" "error""#, r#""warning" "error""#));
    let PluginRefusal::WrongType { name, found, .. } = refusal else { panic!("{refusal}") };
    assert_eq!(name, "quorate:machine/host@0.1.0#log");
    assert!(found.contains("warning"), "{found}");
}

#[test]
fn unknown_exports_are_ignored() {
    // Plugins built with QuickJS have an extra export.
    let guest = Guest::store().component_items(r#"(component $extra) (export "extra" (component $extra))"#);
    check(&guest.bytes(), &PluginLimits::default()).expect("extra exports are allowed");
}

#[test]
fn plugin_must_be_either_a_store_machine_or_a_memory_machine() {
    // This plugin both exports `snapshot`, like a memory machine, and imports `store`, like a store machine.
    let text = Guest::memory().text();
    let store = r#"(component (import "quorate:machine/store@0.1.0" (instance))"#;
    assert_eq!(refusal(&wat(&text.replacen("(component", store, 1))), PluginRefusal::TwoKinds);
    let neither = text.replace("quorate:machine/snapshot@0.1.0", "acme:other/snapshot@0.1.0");
    assert_eq!(refusal(&wat(&neither)), PluginRefusal::NoKind);
}

#[test]
fn every_plugin_limit_is_enforced() {
    let defaults = PluginLimits::default;
    let cases = [
        ("core modules", PluginLimits { modules_max: 1, ..defaults() }),
        ("instances", PluginLimits { instances_max: 1, ..defaults() }),
        ("linear memories", PluginLimits { memories_max: 1, ..defaults() }),
        ("tables", PluginLimits { tables_max: 0, ..defaults() }),
        ("functions", PluginLimits { functions_max: 5, ..defaults() }),
        (
            "units of compilation effort in one function",
            PluginLimits { function_effort_max: 499, ..defaults() },
        ),
        ("units of compilation effort", PluginLimits { effort_max: 999, ..defaults() }),
        ("bytes in one function", PluginLimits { function_bytes_max: 10, ..defaults() }),
        ("nested components", PluginLimits { components_max: 0, ..defaults() }),
    ];
    let bytes = Guest::store().module("(memory 1) (table 1 funcref)").component_items("(component)").bytes();
    check(&bytes, &defaults()).expect("the plugin is within the default limits");
    for (expected, limits) in cases {
        let refusal = check(&bytes, &limits).expect_err(expected);
        assert!(
            matches!(refusal, PluginRefusal::TooMany { resource, .. } if resource == expected),
            "{refusal}"
        );
    }
}

#[test]
fn exponential_instantiation_is_refused() {
    // Each component instantiates the previous one ten times, so a few hundred bytes yield ten million module
    // instances.
    let mut text = String::from("(component $c0 (core module $m) (core instance (instantiate $m)))");
    for level in 1..8 {
        let instances = "(instance (instantiate $below))".repeat(10);
        text +=
            &format!("(component $c{level} (alias outer 1 $c{} (component $below)) {instances})", level - 1);
    }
    let refusal = refusal(&wat(&format!("(component {text})")));
    assert!(matches!(refusal, PluginRefusal::TooMany { resource: "instances", .. }), "{refusal}");
}

/// Builds a component with one function that has `locals` locals. Its body is `before`, `text` and `after`,
/// each repeated `count` times.
fn repetitive_function(locals: usize, before: &str, count: usize, text: &str, after: &str) -> Vec<u8> {
    let locals = "i32 ".repeat(locals);
    let body = before.repeat(count) + &text.repeat(count) + &after.repeat(count);
    wat(&format!("(component (core module (func (local {locals}) {body})))"))
}

#[test]
fn slow_to_compile_functions_are_refused() {
    let assert_refused = |bytes: &[u8], expected: &str| {
        let refusal = refusal(bytes);
        assert!(
            matches!(refusal, PluginRefusal::TooMany { resource, .. } if resource == expected),
            "{refusal}"
        );
    };
    let effort_limit = "units of compilation effort in one function";
    // These functions of 30 to 250 KB each take between twenty seconds and several minutes to compile.
    assert_refused(
        &repetitive_function(4_000, "", 8_000, "local.get 3 if i32.const 1 local.set 9 end ", ""),
        effort_limit,
    );
    assert_refused(
        &repetitive_function(20_000, "", 4_000, "loop local.get 3 br_if 0 end ", ""),
        effort_limit,
    );
    assert_refused(&repetitive_function(1, "", 12_000, "loop local.get 0 br_if 0 end ", ""), effort_limit);
    assert_refused(
        &repetitive_function(1, "loop ", 150, "", "local.get 0 br_if 0 end "),
        "levels of nested loops in one function",
    );
    // A branch table counts each of its targets.
    let table = format!("local.get 0 br_table {} ", "0 ".repeat(1_000));
    assert_refused(&repetitive_function(300, "", 100, &format!("block {table} end "), ""), effort_limit);
}

#[test]
fn empty_functions_and_locals_count_as_compile_effort() {
    // In measurements, thousands of empty functions take seconds to compile, and so do millions of locals
    // declared in a few kilobytes.
    let limits = PluginLimits { effort_max: 300_000, ..PluginLimits::default() };
    let empty = wat(&format!("(component (core module {}))", "(func) ".repeat(1_000)));
    let locals = wat(&format!(
        "(component (core module {}))",
        format!("(func (local {}))", "i64 ".repeat(40_000)).repeat(10)
    ));
    for bytes in [empty, locals] {
        let refusal = check(&bytes, &limits).expect_err("the effort exceeds the limit");
        assert!(
            matches!(refusal, PluginRefusal::TooMany { resource: "units of compilation effort", .. }),
            "{refusal}"
        );
    }
}

#[test]
fn large_ordinary_functions_pass() {
    let assert_within_limits = |bytes: &[u8]| {
        let refusal = refusal(bytes);
        assert!(
            matches!(refusal, PluginRefusal::MissingExport { .. }),
            "only the missing export should be reported: {refusal}"
        );
    };
    // A switch with 1,000 cases over 200 locals, 100,000 straight-line instructions, and loops nested 20
    // deep.
    let cases: String = (0..1_000).map(|case| format!("{case} ")).collect();
    let switch = format!("local.get 0 br_table {cases} end ");
    assert_within_limits(&wat(&format!(
        "(component (core module (func (local {}) {} {switch} {})))",
        "i32 ".repeat(200),
        "block ".repeat(1_001),
        "local.get 1 local.set 2 br 0 end ".repeat(1_000)
    )));
    assert_within_limits(&repetitive_function(200, "", 50_000, "local.get 3 local.set 4 ", ""));
    assert_within_limits(&repetitive_function(200, "loop ", 20, "", "local.get 0 br_if 0 end "));
}

#[test]
fn exponentially_nested_type_is_truncated_in_refusal() {
    let mut types = String::from("(type $t0 (tuple u8 u8))");
    for level in 1..16 {
        types += &format!("(type $t{level} (tuple $t{0} $t{0}))", level - 1);
    }
    // Use the type as a parameter of a function in the contract.
    let import =
        r#"(import "quorate:machine/host@0.1.0" (instance (export "random" (func (param "t" $t15)))))"#;
    let refusal = refusal(&wat(&format!("(component {types} {import})")));
    let PluginRefusal::WrongType { found, .. } = refusal else { panic!("{refusal}") };
    assert!(found.len() < 600 && found.ends_with('…'), "{found}");
}

#[test]
fn expected_imports_and_exports_match_the_wit_file() {
    let wit = include_str!("../../../../wit/machine.wit");
    assert!(wit.contains(&format!("package quorate:machine@{};", crate::CONTRACT_VERSION)));
    for interface in super::IMPORTS.iter().chain(super::EXPORTS) {
        let body = wit.split(&format!("interface {} {{", interface.name)).nth(1).expect(interface.name);
        let body = body.split("\ninterface ").next().unwrap_or(body).split("\nworld ").next().unwrap_or(body);
        let declared = body.lines().filter(|line| !line.trim_start().starts_with("///"));
        let declared: Vec<_> = declared.filter(|line| line.contains(": func(")).collect();
        assert_eq!(declared.len(), interface.functions.len(), "{}: {declared:#?}", interface.name);
        for (name, function) in interface.functions {
            let line = declared.iter().find(|line| line.trim_start().starts_with(&format!("{name}: ")));
            let line = line.expect(name).trim().trim_end_matches(';');
            let with_type_names = function
                .replace("record { id: u64, name: string }", "group-info")
                .replace("record { tenant: option<string>, name: string, role: string }", "identity")
                .replace("enum { trace, debug, info, warn, error }", "level")
                .replace("enum { unknown, reply, long-reply, rejection, trapped, refused }", "outcome")
                .replace("record { key: list<u8>, value: list<u8> }", "pair")
                .replace("record { rows: string, next: option<list<u8>> }", "page");
            assert_eq!(line, format!("{name}: {with_type_names}"));
        }
    }
}
