//! Checks that the server and the tests enable the same features of their dependencies, so that each
//! dependency is compiled only once.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

/// Returns the dependencies of the selected packages, each with its version and features.
fn dependencies(packages: &[&str], edges: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--offline", "--prefix=none", "--format={p} {f}", edges])
        .args(packages)
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout).expect("cargo prints UTF-8");
    let libraries = tree.lines().filter(|line| !line.starts_with("quorate-server "));
    // Cargo marks repeated packages with `(*)`.
    libraries.map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

fn assert_same_features(server_edges: &str, test_edges: &str) {
    let mut server = dependencies(&["--package=quorate-server"], server_edges);
    server.extend(dependencies(&["--package=quorate-server", "--no-default-features"], server_edges));
    let tests = dependencies(&["--workspace"], test_edges);
    let recompiled: Vec<_> = server.difference(&tests).collect();
    assert!(
        recompiled.is_empty(),
        "the tests enable more features of these dependencies; enable them in quorate-cli too: \
             {recompiled:?}"
    );
    assert!(server.iter().any(|name| name.starts_with("wasmtime ")), "{server:?}");
}

#[test]
fn tests_and_server_use_same_dependency_features() {
    assert_same_features("--edges=normal,build", "--edges=normal,build,dev");
}

#[test]
fn tests_and_server_use_same_features_when_build_dependencies_are_excluded() {
    assert_same_features("--edges=normal,no-proc-macro", "--edges=normal,dev,no-proc-macro");
}

#[test]
fn build_dependencies_have_a_distinct_profile() {
    let manifest = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../Cargo.toml"));
    let manifest = manifest.expect("the workspace has a manifest");
    let (_, profile) = manifest
        .split_once("\n[profile.dev.build-override]\n")
        .expect("the manifest has a build-override profile");
    // The profile must differ from the dev profile in some value, or Cargo treats them as one. This value is
    // the compiler's default, so it has no other effect.
    assert!(
        profile.starts_with("codegen-units = 16\n"),
        "the build-override profile does not differ from the dev profile"
    );
}
