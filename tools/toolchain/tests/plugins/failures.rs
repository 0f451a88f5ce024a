//! Tests of the errors for Rust plugins that cannot be built.

use crate::determinism::copy_plugin;
use crate::repository;
use quorate_toolchain::{BuildError, ComponentError, build_plugin};
use std::fs;

/// Builds a copy of the greeter whose `lib.rs` is replaced with `source`.
pub(crate) fn build_with_source(source: &str) -> Result<(), BuildError> {
    let directory = tempfile::tempdir().unwrap();
    let package = directory.path().join("broken");
    copy_plugin(&repository().join("examples/plugins/greeter"), &package);
    fs::write(package.join("src/lib.rs"), source).unwrap();
    let out = directory.path().join("broken.wasm");
    let outcome = build_plugin(&package, &out, &mut |_| {}).map(|_| ());
    assert!(outcome.is_ok() || !out.exists(), "a failed build leaves no output file");
    outcome
}

#[test]
fn compile_error_includes_compiler_output() {
    let error = build_with_source("fn broken() -> u32 { \"text\" }").unwrap_err();
    assert!(matches!(error, BuildError::Compile { .. }));
    let text = error.to_string();
    assert!(text.contains("mismatched types") && text.contains("src/lib.rs:1:22"), "{text}");
    assert!(text.lines().nth(1).unwrap().starts_with("error"), "the compiler's error comes first: {text}");
}

#[test]
fn library_that_exports_no_state_machine_is_refused() {
    let error = build_with_source("//! Nothing.\n").unwrap_err();
    assert!(
        matches!(error, BuildError::Component { source: ComponentError::NoMachine { .. }, .. }),
        "{error}"
    );
}

#[test]
fn build_error_names_the_unsupported_import() {
    let source = "#[link(wasm_import_module = \"env\")] unsafe extern \"C\" { fn now() -> u64; }\n\
                  #[unsafe(no_mangle)] pub extern \"C\" fn run() -> u64 { unsafe { now() } }\n";
    let error = build_with_source(source).unwrap_err();
    let BuildError::Component { source: ComponentError::ForeignImport { imports }, .. } = error else {
        panic!("{error}")
    };
    assert_eq!(imports, "env::now");
}

#[test]
fn error_for_browser_only_import_names_direct_dependency_that_pulls_it_in() {
    let directory = tempfile::tempdir().unwrap();
    let package = directory.path().join("plugin");
    copy_plugin(&repository().join("examples/plugins/greeter"), &package);
    // The compiler refuses older versions of a crate named wasm-bindgen.
    let version = "0.2.100";
    let browser = "#[link(wasm_import_module = \"__wbindgen_placeholder__\")] unsafe extern \"C\" { fn __wbg_now() -> f64; }\n\
                   pub fn now() -> f64 { unsafe { __wbg_now() } }\n";
    for (name, dependencies, source) in [
        ("wasm-bindgen", "", browser),
        ("dates", "wasm-bindgen = { path = \"../wasm-bindgen\" }", "pub use wasm_bindgen::now;\n"),
    ] {
        fs::create_dir_all(package.join(name).join("src")).unwrap();
        let manifest = format!(
            "[package]\nname = \"{name}\"\nversion = \"{version}\"\nedition = \"2024\"\n[dependencies]\n{dependencies}\n"
        );
        fs::write(package.join(name).join("Cargo.toml"), manifest).unwrap();
        fs::write(package.join(name).join("src/lib.rs"), source).unwrap();
    }
    let manifest = fs::read_to_string(package.join("Cargo.toml")).unwrap();
    let patched = manifest.replace("[dependencies]", "[dependencies]\ndates = { path = \"dates\" }");
    fs::write(package.join("Cargo.toml"), patched).unwrap();
    let source = "#[unsafe(no_mangle)] pub extern \"C\" fn run() -> f64 { dates::now() }\n";
    fs::write(package.join("src/lib.rs"), source).unwrap();
    let error = build_plugin(&package, &directory.path().join("out.wasm"), &mut |_| {}).unwrap_err();
    assert!(error.to_string().contains("through dates; disable"), "{error}");
}

#[test]
fn output_directory_must_exist() {
    let greeter = repository().join("examples/plugins/greeter");
    let error = build_plugin(&greeter, &greeter.join("no/such/folder.wasm"), &mut |_| {}).unwrap_err();
    assert!(matches!(error, BuildError::NoOutputDirectory { .. }), "{error}");
}
