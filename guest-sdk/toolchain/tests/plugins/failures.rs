//! Tests of the errors for Rust plugins that cannot be built.

use crate::determinism::copy;
use crate::repository;
use quorate_toolchain::{BuildError, ComponentError, build_plugin};
use std::fs;

/// Builds a copy of the greeter whose `lib.rs` is replaced with `source`.
pub(crate) fn built_with(source: &str) -> Result<(), BuildError> {
    let folder = tempfile::tempdir().unwrap();
    let package = folder.path().join("broken");
    copy(&repository().join("examples/plugins/greeter"), &package);
    fs::write(package.join("src/lib.rs"), source).unwrap();
    let out = folder.path().join("broken.wasm");
    let outcome = build_plugin(&package, &out, &mut |_| {}).map(|_| ());
    assert!(outcome.is_ok() || !out.exists(), "a failed build leaves no output file");
    outcome
}

#[test]
fn the_compilers_words_are_kept() {
    let error = built_with("fn broken() -> u32 { \"text\" }").unwrap_err();
    assert!(matches!(error, BuildError::Compile { .. }));
    let text = error.to_string();
    assert!(text.contains("mismatched types") && text.contains("src/lib.rs:1:22"), "{text}");
    assert!(text.lines().nth(1).unwrap().starts_with("error"), "the compiler's error comes first: {text}");
}

#[test]
fn a_library_that_exports_no_machine_is_told_which_macro_is_missing() {
    let error = built_with("//! Nothing.\n").unwrap_err();
    assert!(
        matches!(error, BuildError::Component { source: ComponentError::NoMachine { .. }, .. }),
        "{error}"
    );
}

#[test]
fn an_import_that_no_host_offers_is_named() {
    let source = "#[link(wasm_import_module = \"env\")] unsafe extern \"C\" { fn now() -> u64; }\n\
                  #[unsafe(no_mangle)] pub extern \"C\" fn run() -> u64 { unsafe { now() } }\n";
    let error = built_with(source).unwrap_err();
    let BuildError::Component { source: ComponentError::ForeignImport { imports }, .. } = error else {
        panic!("{error}")
    };
    assert_eq!(imports, "env::now");
}

#[test]
fn a_package_that_wants_a_browser_is_named_with_the_one_that_brings_it() {
    let folder = tempfile::tempdir().unwrap();
    let package = folder.path().join("plugin");
    copy(&repository().join("examples/plugins/greeter"), &package);
    // The compiler refuses older versions of a crate named wasm-bindgen.
    let version = "0.2.100";
    let browser = "#[link(wasm_import_module = \"__wbindgen_placeholder__\")] unsafe extern \"C\" { fn __wbg_now() -> f64; }\n\
                   pub fn now() -> f64 { unsafe { __wbg_now() } }\n";
    for (name, needs, source) in [
        ("wasm-bindgen", "", browser),
        ("dates", "wasm-bindgen = { path = \"../wasm-bindgen\" }", "pub use wasm_bindgen::now;\n"),
    ] {
        fs::create_dir_all(package.join(name).join("src")).unwrap();
        let manifest = format!(
            "[package]\nname = \"{name}\"\nversion = \"{version}\"\nedition = \"2024\"\n[dependencies]\n{needs}\n"
        );
        fs::write(package.join(name).join("Cargo.toml"), manifest).unwrap();
        fs::write(package.join(name).join("src/lib.rs"), source).unwrap();
    }
    let manifest = fs::read_to_string(package.join("Cargo.toml")).unwrap();
    let needing = manifest.replace("[dependencies]", "[dependencies]\ndates = { path = \"dates\" }");
    fs::write(package.join("Cargo.toml"), needing).unwrap();
    let source = "#[unsafe(no_mangle)] pub extern \"C\" fn run() -> f64 { dates::now() }\n";
    fs::write(package.join("src/lib.rs"), source).unwrap();
    let error = build_plugin(&package, &folder.path().join("out.wasm"), &mut |_| {}).unwrap_err();
    assert!(error.to_string().contains("through dates; disable"), "{error}");
}

#[test]
fn the_folder_of_the_component_must_be_there() {
    let greeter = repository().join("examples/plugins/greeter");
    let error = build_plugin(&greeter, &greeter.join("no/such/folder.wasm"), &mut |_| {}).unwrap_err();
    assert!(matches!(error, BuildError::NoOutputFolder { .. }), "{error}");
}
