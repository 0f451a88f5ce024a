//! Tests that, in every language, a build fails if a plugin's functions and its exports do not match.

use crate::failures::build_with_source;
use crate::repository;
use quorate_skip::report_skipped;
use quorate_toolchain::{
    BuildError, ComponentError, ToolchainError, build_plugin, c, go, javascript, python,
};
use std::fs;
use std::os::unix::fs::symlink;

/// Builds a plugin from `files`, with `extra_settings` appended to its quorate.toml. Returns `None`, and
/// reports a skipped test, if the language's toolchain is missing.
pub(crate) fn try_build(
    language: &str,
    check_toolchain: fn() -> Result<(), ToolchainError>,
    extra_settings: &str,
    files: &[(&str, &str)],
) -> Option<Result<Vec<u8>, BuildError>> {
    if let Err(error) = check_toolchain() {
        report_skipped(&format!("plugins in {language}"), &error.to_string());
        return None;
    }
    let directory = tempfile::tempdir().unwrap();
    let plugin = directory.path().join("plugin");
    fs::create_dir(&plugin).unwrap();
    let sdk = if matches!(language, "javascript" | "typescript") { "js" } else { language };
    let sdk = repository().join("guest-sdk").join(sdk).join("quorate").canonicalize().unwrap();
    symlink(sdk, plugin.join("quorate")).unwrap();
    let manifest = format!("[plugin]\nname = 'tried'\nlanguage = '{language}'\n{extra_settings}");
    for (name, text) in files.iter().chain(&[("quorate.toml", manifest.as_str())]) {
        fs::create_dir_all(plugin.join(name).parent().unwrap()).unwrap();
        fs::write(plugin.join(name), text).unwrap();
    }
    let out = directory.path().join("tried.wasm");
    Some(build_plugin(&plugin, &out, &mut |_| {}).map(|_| fs::read(&out).unwrap()))
}

/// Returns the message of the export mismatch that fails a plugin's build, or `None` if the toolchain is
/// missing.
fn export_error(
    language: &str,
    check_toolchain: fn() -> Result<(), ToolchainError>,
    extra_settings: &str,
    files: &[(&str, &str)],
) -> Option<String> {
    let error = try_build(language, check_toolchain, extra_settings, files)?.unwrap_err();
    let BuildError::Component { source: ComponentError::ExportMismatch { problem }, .. } = error else {
        panic!("{error}")
    };
    Some(problem)
}

pub(crate) fn read_template(path: &str) -> String {
    fs::read_to_string(repository().join("guest-sdk").join(path)).unwrap()
}

fn assert_contains_all(problem: Option<String>, words: &[&str]) {
    if let Some(problem) = problem {
        assert!(words.iter().all(|word| problem.contains(word)), "{problem}");
    }
}

#[test]
fn unexported_rust_migration_and_timer_are_reported() {
    let source = fs::read_to_string(repository().join("examples/plugins/greeter/src/lib.rs")).unwrap()
        + "impl quorate_guest::StoreUpgrade for Greeter {
               const STATE_VERSION: u32 = 1;
               fn migrate(&self, _: &mut quorate_guest::Store, _: u32) -> Result<(), String> { Ok(()) }
           }
           impl quorate_guest::StoreTimers for Greeter {
               fn fired(&self, _: &Context, _: &mut Store, _: u64) -> Result<(), Rejection> { Ok(()) }
           }";
    let error = build_with_source(&source).unwrap_err().to_string();
    for (trait_name, export) in [("StoreUpgrade", "upgrade"), ("StoreTimers", "timers")] {
        let is_found = error.contains(&format!("implements {trait_name}"))
            && error.contains(&format!("write `{export}`"));
        assert!(is_found, "{trait_name}: {error}");
    }
}

#[test]
fn unexported_c_migration_is_reported() {
    let source = read_template("c/template/store/machine.c")
        + "\nquorate_answer migrate(uint32_t from_version);\n\
           quorate_answer migrate(uint32_t from_version) {\n    return quorate_replyf(\"%u\", from_version);\n}\n";
    let problem = export_error("c", c::check_toolchain, "", &[("machine.c", &source)]);
    assert_contains_all(problem, &["machine.c has `migrate`", "QUORATE_UPGRADE(VERSION, migrate)"]);
}

#[test]
fn unexported_go_timer_is_reported() {
    let source = read_template("go/template/store/machine.go")
        + "\nfunc fired(context *quorate.Context, id uint64) error {\n\treturn nil\n}\n";
    let module = read_template("go/template/go.mod").replace("NAME", "tried");
    let problem =
        export_error("go", go::check_toolchain, "", &[("machine.go", &source), ("go.mod", &module)]);
    assert_contains_all(problem, &["machine.go has `fired`", "timers.Export(fired)"]);
}

// JavaScript and Python components are slow to build. `src/javascript.rs` and `src/python.rs` test the cases
// that need no component.

#[test]
fn javascript_build_reports_migration_missing_from_manifest_and_async_timer_handler() {
    let error_for = |extra_settings: &str, exported: &str, defined: &str| {
        let source = format!(
            "import {{ storeMachine }} from './quorate/store.js';\n\
             export const {{ {exported} }} = storeMachine({{ apply() {{}}, query() {{}}, {defined} }});"
        );
        let manifest = format!("kind = 'store'\n{extra_settings}");
        export_error("javascript", javascript::check_toolchain, &manifest, &[("machine.js", &source)])
    };
    let problem = error_for("", "machine", "stateVersion: 1, migrate() {}");
    assert_contains_all(problem, &["machine.js has `migrate`", "exports = [\"upgrade\"]"]);
    let problem = error_for("exports = ['timers']", "machine, timers", "async fired() {}");
    assert_contains_all(problem, &["`fired` is async"]);
}

#[test]
fn python_build_reports_migration_missing_from_manifest() {
    let source = "from quorate.memory import MemoryMachine\n\n\nclass Sum(MemoryMachine):\n    state_version = 1\n\n    \
                  def migrate(self, saved, from_version):\n        pass\n";
    let problem =
        export_error("python", python::check_toolchain, "kind = 'memory'", &[("machine.py", source)]);
    assert_contains_all(problem, &["machine.py has `migrate`", "exports = [\"upgrade\"]"]);
}
