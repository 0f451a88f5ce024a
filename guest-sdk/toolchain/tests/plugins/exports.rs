//! Tests that, in every language, a build fails if a plugin's functions and its exports do not match.

use crate::failures::built_with;
use crate::repository;
use quorate_skip::say_skipped;
use quorate_toolchain::{
    BuildError, ComponentError, ToolchainError, build_plugin, c, go, javascript, python,
};
use std::fs;
use std::os::unix::fs::symlink;

/// Builds a plugin from `files`, with `extra_settings` appended to its quorate.toml. Returns `None`, and
/// reports a skipped test, if the language's toolchain is missing.
pub(crate) fn built(
    language: &str,
    ready: fn() -> Result<(), ToolchainError>,
    more: &str,
    files: &[(&str, &str)],
) -> Option<Result<Vec<u8>, BuildError>> {
    if let Err(why) = ready() {
        say_skipped(&format!("plugins in {language}"), &why.to_string());
        return None;
    }
    let folder = tempfile::tempdir().unwrap();
    let plugin = folder.path().join("plugin");
    fs::create_dir(&plugin).unwrap();
    let sdk = if matches!(language, "javascript" | "typescript") { "js" } else { language };
    let sdk = repository().join("guest-sdk").join(sdk).join("quorate").canonicalize().unwrap();
    symlink(sdk, plugin.join("quorate")).unwrap();
    let description = format!("[plugin]\nname = 'tried'\nlanguage = '{language}'\n{more}");
    for (name, text) in files.iter().chain(&[("quorate.toml", description.as_str())]) {
        fs::create_dir_all(plugin.join(name).parent().unwrap()).unwrap();
        fs::write(plugin.join(name), text).unwrap();
    }
    let out = folder.path().join("tried.wasm");
    Some(build_plugin(&plugin, &out, &mut |_| {}).map(|_| fs::read(&out).unwrap()))
}

/// Returns the message of the export mismatch that fails a plugin's build, or `None` if the toolchain is
/// missing.
fn refused(
    language: &str,
    ready: fn() -> Result<(), ToolchainError>,
    more: &str,
    files: &[(&str, &str)],
) -> Option<String> {
    let error = built(language, ready, more, files)?.unwrap_err();
    let BuildError::Component { source: ComponentError::Unexported { problem }, .. } = error else {
        panic!("{error}")
    };
    Some(problem)
}

pub(crate) fn template(path: &str) -> String {
    fs::read_to_string(repository().join("guest-sdk").join(path)).unwrap()
}

fn assert_says(problem: Option<String>, words: &[&str]) {
    if let Some(problem) = problem {
        assert!(words.iter().all(|word| problem.contains(word)), "{problem}");
    }
}

#[test]
fn a_migration_and_a_timer_in_rust_that_are_not_exported_are_found() {
    let source = fs::read_to_string(repository().join("examples/plugins/greeter/src/lib.rs")).unwrap()
        + "impl quorate_guest::StoreUpgrade for Greeter {
               const STATE_VERSION: u32 = 1;
               fn migrate(&self, _: &mut quorate_guest::Store, _: u32) -> Result<(), String> { Ok(()) }
           }
           impl quorate_guest::StoreTimers for Greeter {
               fn fired(&self, _: &Context, _: &mut Store, _: u64) -> Result<(), Rejection> { Ok(()) }
           }";
    let error = built_with(&source).unwrap_err().to_string();
    for (part, listed) in [("StoreUpgrade", "upgrade"), ("StoreTimers", "timers")] {
        let is_found =
            error.contains(&format!("implements {part}")) && error.contains(&format!("write `{listed}`"));
        assert!(is_found, "{part}: {error}");
    }
}

#[test]
fn a_migration_in_c_that_is_not_exported_is_found() {
    let source = template("c/template/store/machine.c")
        + "\nquorate_answer migrate(uint32_t from_version);\n\
           quorate_answer migrate(uint32_t from_version) {\n    return quorate_replyf(\"%u\", from_version);\n}\n";
    let problem = refused("c", c::ready, "", &[("machine.c", &source)]);
    assert_says(problem, &["machine.c has `migrate`", "QUORATE_UPGRADE(VERSION, migrate)"]);
}

#[test]
fn a_timer_in_go_that_is_not_exported_is_found() {
    let source = template("go/template/store/machine.go")
        + "\nfunc fired(context *quorate.Context, id uint64) error {\n\treturn nil\n}\n";
    let module = template("go/template/go.mod").replace("NAME", "tried");
    let problem = refused("go", go::ready, "", &[("machine.go", &source), ("go.mod", &module)]);
    assert_says(problem, &["machine.go has `fired`", "timers.Export(fired)"]);
}

// JavaScript and Python components are slow to build. `src/javascript.rs` and `src/python.rs` test the cases
// that need no component.

#[test]
fn a_migration_and_a_waiting_timer_in_javascript_are_found() {
    let said = |more: &str, exported: &str, defined: &str| {
        let source = format!(
            "import {{ storeMachine }} from './quorate/store.js';\n\
             export const {{ {exported} }} = storeMachine({{ apply() {{}}, query() {{}}, {defined} }});"
        );
        let description = format!("kind = 'store'\n{more}");
        refused("javascript", javascript::ready, &description, &[("machine.js", &source)])
    };
    let problem = said("", "machine", "stateVersion: 1, migrate() {}");
    assert_says(problem, &["machine.js has `migrate`", "exports = [\"upgrade\"]"]);
    let problem = said("exports = ['timers']", "machine, timers", "async fired() {}");
    assert_says(problem, &["`fired` is async"]);
}

#[test]
fn a_migration_in_python_that_is_not_listed_is_found() {
    let source = "from quorate.memory import MemoryMachine\n\n\nclass Sum(MemoryMachine):\n    state_version = 1\n\n    \
                  def migrate(self, saved, from_version):\n        pass\n";
    let problem = refused("python", python::ready, "kind = 'memory'", &[("machine.py", source)]);
    assert_says(problem, &["machine.py has `migrate`", "exports = [\"upgrade\"]"]);
}
