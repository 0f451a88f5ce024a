//! Cases with components that do not conform to the plugin contract.

use crate::{Case, refused};
use quorate_guests::{Guest, wat};

/// Returns a store machine with `from` replaced by `to` in its text.
fn with_replacement(from: &str, to: &str) -> Vec<u8> {
    let text = Guest::store().text();
    assert!(text.contains(from), "the text of `Guest` does not contain {from}");
    wat(&text.replace(from, to))
}

/// Returns a store machine with `text` inserted at the start of the component.
fn with_prefix(text: &str) -> Vec<u8> {
    wat(&Guest::store().text().replacen("(component", &format!("(component {text}"), 1))
}

pub(super) fn cases() -> Vec<Case> {
    let http_import =
        r#"(import "wasi:http/types@0.2.0" (instance (export "fields" (type (sub resource)))))"#;
    let key_value_import = r#"(import "wasi:keyvalue/store@0.2.0" (instance))"#;
    let many_imports: String =
        (0..50).map(|i| format!(r#"(import "acme:x/y{i}@1.0.0" (instance))"#)).collect();
    vec![
        refused!(
            "an import of wasi:http",
            with_prefix(http_import),
            ForeignImport { .. },
            "wasi:http/types@0.2.0"
        ),
        refused!(
            "a store interface from another package",
            with_prefix(key_value_import),
            ForeignImport { .. },
            "wasi:keyvalue/store@0.2.0"
        ),
        refused!("fifty unknown imports", with_prefix(&many_imports), ForeignImport { .. }, "45 more"),
        refused!(
            "a function imported outside an interface",
            with_prefix(r#"(import "now" (func (result u64)))"#),
            ForeignImport { .. },
            "\"now\""
        ),
        refused!(
            "an imported core module",
            with_prefix(r#"(import "code" (core module))"#),
            ForeignImport { .. },
            "\"code\""
        ),
        refused!(
            "an imported component",
            with_prefix(r#"(import "more" (component))"#),
            ForeignImport { .. },
            "\"more\""
        ),
        refused!(
            "a resource in an interface of the contract",
            with_replacement(
                r#"(export "random" (func (result u64)))"#,
                r#"(export "random" (func (result u64))) (export "file" (type (sub resource)))"#
            ),
            ForeignImport { .. },
            "host@0.1.0#file"
        ),
        refused!(
            "a function that the contract does not have",
            with_replacement(
                r#"(export "random" (func (result u64)))"#,
                r#"(export "random" (func (result u64))) (export "now" (func (result u64)))"#
            ),
            ForeignImport { .. },
            "host@0.1.0#now"
        ),
        refused!(
            "another version of the contract",
            with_replacement("@0.1.0", "@0.2.0"),
            WrongVersion { .. },
            "0.2.0"
        ),
        refused!("no version of the contract", with_replacement("@0.1.0", ""), WrongVersion { .. }, "none"),
        refused!(
            "another package with a similar name",
            with_replacement("quorate:machine/", "qu0rate:machine/"),
            ForeignImport { .. } | Invalid { .. },
            "qu0rate"
        ),
        refused!(
            "a command parameter of the wrong type",
            with_replacement(r#"(param "request" (list u8))"#, r#"(param "request" (list s8))"#),
            WrongType { .. },
            "list<s8>"
        ),
        refused!(
            "a component without a machine",
            wat("(component)"),
            MissingExport { .. },
            "quorate:machine/machine@0.1.0"
        ),
        refused!(
            "a machine without query",
            with_replacement(r#"(export "query" (func $query))"#, ""),
            MissingExport { .. },
            "#query"
        ),
        refused!(
            "a machine that is a component",
            with_replacement(
                r#"(export "quorate:machine/machine@0.1.0" (instance $i-machine))"#,
                r#"(component $c) (export "quorate:machine/machine@0.1.0" (component $c))"#
            ),
            WrongType { .. },
            "component"
        ),
        refused!(
            "both a store and snapshots",
            wat(&Guest::memory().text().replacen(
                "(component",
                r#"(component (import "quorate:machine/store@0.1.0" (instance))"#,
                1
            )),
            TwoKinds,
            "only one of them"
        ),
        refused!(
            "neither a store nor snapshots",
            wat(&Guest::memory()
                .text()
                .replace("quorate:machine/snapshot@0.1.0", "acme:other/snapshot@0.1.0")),
            NoKind,
            "state"
        ),
        refused!(
            "a duplicate export",
            Guest::store()
                .component_items(r#"(export "quorate:machine/machine@0.1.0" (instance $i-machine))"#)
                .bytes(),
            Invalid { .. },
            "quorate:machine/machine@0.1.0"
        ),
        refused!(
            "two names that differ only in case",
            Guest::store()
                .component_items(
                    r#"(component $c) (export "extra" (component $c)) (export "EXTRA" (component $c))"#
                )
                .bytes(),
            Invalid { .. },
            "EXTRA"
        ),
    ]
}
