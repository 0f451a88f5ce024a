//! Checks that the server and the tests enable the same features of their dependencies, so that each
//! dependency is compiled only once.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

/// Returns the external dependencies of the selected packages, each with its version and features.
fn dependencies(packages: &str, edges: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--offline", "--prefix=none", "--format={p} {f}", packages, edges])
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout).expect("cargo prints UTF-8");
    let of_elsewhere = tree.lines().filter(|line| !line.contains("(/"));
    // Cargo marks repeated packages with `(*)`.
    of_elsewhere.map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

fn nothing_is_compiled_again(edges_of_server: &str, edges_of_tests: &str) {
    let server = dependencies("--package=quorate-server", edges_of_server);
    let tests = dependencies("--workspace", edges_of_tests);
    let again: Vec<_> = server.difference(&tests).collect();
    assert!(
        again.is_empty(),
        "the tests enable more features of these dependencies; enable them in quorate-server too: \
             {again:?}"
    );
    assert!(server.iter().any(|name| name.starts_with("wasmtime ")), "{server:?}");
}

#[test]
fn tests_compile_no_dependency_of_the_server_again() {
    nothing_is_compiled_again("--edges=normal,build", "--edges=normal,build,dev");
}

#[test]
fn a_build_script_with_the_same_dependency_hides_no_difference() {
    nothing_is_compiled_again("--edges=normal,no-proc-macro", "--edges=normal,dev,no-proc-macro");
}

#[test]
fn build_scripts_and_macros_share_no_dependency_with_the_programs() {
    let manifest = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../Cargo.toml"));
    let manifest = manifest.expect("the workspace has a manifest");
    let (_, own) = manifest.split_once("\n[profile.dev.build-override]\n").expect("the manifest has a build-override profile");
    // The profile must differ from the dev profile in some value, or Cargo treats them as one. This value is
    // the compiler's default, so it has no other effect.
    assert!(own.starts_with("codegen-units = 16\n"), "the build-override profile does not differ from the dev profile");
}
