//! Checks the crates against the dependency list and the invariants in ARCHITECTURE.md.

use crate::layers::documented_layers;
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    process::Command,
};

type DependencyGraph = BTreeMap<String, BTreeSet<String>>;

pub(crate) fn checkout() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask/ is inside the checkout")
}

/// Parses the lines `crate → dependencies` of ARCHITECTURE.md.
fn documented_dependencies() -> DependencyGraph {
    let page = fs::read_to_string(checkout().join("ARCHITECTURE.md")).expect("ARCHITECTURE.md is readable");
    let lines = page.lines().filter_map(|line| line.split_once('→'));
    let parse_names = |names: &str| names.split_whitespace().map(str::to_owned).collect();
    lines.map(|(name, names)| (name.trim().to_owned(), parse_names(names))).collect()
}

/// Returns the packages of this workspace.
fn packages() -> Vec<Value> {
    workspace_packages(checkout())
}

/// Returns the packages of the workspace that a directory belongs to, from `cargo metadata`.
fn workspace_packages(directory: &Path) -> Vec<Value> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--offline", "--format-version", "1", "--manifest-path"])
        .arg(directory.join("Cargo.toml"))
        .current_dir(checkout())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("cargo prints JSON");
    metadata["packages"].as_array().expect("a list").clone()
}

/// Returns the name of a package or a dependency, without the prefix `quorate-` if it has one.
fn short_name(package: &Value) -> String {
    let name = package["name"].as_str().expect("a package has a name");
    name.strip_prefix("quorate-").unwrap_or(name).to_owned()
}

/// Returns the local packages that are normal dependencies of a package. Those that are not among this
/// workspace's `members` are read from their own workspace.
fn local_dependencies(package: &Value, members: &[Value]) -> Vec<Value> {
    let mut found = Vec::new();
    for dependency in package["dependencies"].as_array().expect("a list") {
        // Only local dependencies have a path, and only dev and build dependencies have a kind.
        let Some(path) = dependency["path"].as_str().filter(|_| dependency["kind"].is_null()) else {
            continue;
        };
        let find =
            |packages: &[Value]| packages.iter().find(|other| other["name"] == dependency["name"]).cloned();
        let local = find(members).or_else(|| find(&workspace_packages(Path::new(path))));
        found.push(local.expect("a local package belongs to a workspace"));
    }
    found
}

/// Returns the dependencies that the manifests declare, for the documented crates, all crates in `cli/`, and
/// all local packages that those link, directly or transitively. The programs are in `cli/`.
fn declared_dependencies(documented: &DependencyGraph) -> DependencyGraph {
    let members = packages();
    let mut pending = members.clone();
    pending.retain(|package| is_under("cli", package) || documented.contains_key(&short_name(package)));
    let mut graph = DependencyGraph::new();
    while let Some(package) = pending.pop() {
        let dependencies = local_dependencies(&package, &members);
        graph.insert(short_name(&package), dependencies.iter().map(short_name).collect());
        pending.extend(dependencies.into_iter().filter(|other| !graph.contains_key(&short_name(other))));
    }
    graph
}

/// Returns whether the manifest of a package is below this directory of the repository.
fn is_under(directory: &str, package: &Value) -> bool {
    let manifest = package["manifest_path"].as_str().expect("a package has a manifest");
    Path::new(manifest).starts_with(checkout().join(directory))
}

#[test]
fn documented_dependencies_match_manifests() {
    let documented = documented_dependencies();
    assert_eq!(documented, declared_dependencies(&documented), "left: ARCHITECTURE.md, right: the manifests");
}

/// Returns the top-level directory of a path in the checkout.
fn top_directory(path: &Value) -> String {
    let path = Path::new(path.as_str().expect("a path")).strip_prefix(checkout()).expect("a local path");
    path.iter().next().expect("it is not the root").display().to_string()
}

#[test]
fn directories_depend_only_on_lower_layers() {
    let layers = documented_layers("Directories");
    let mut upwards = Vec::new();
    for package in packages() {
        let own = top_directory(&package["manifest_path"]);
        let layer = |directory: &String| {
            layers.get(directory).unwrap_or_else(|| panic!("add `{directory}` to a layer in ARCHITECTURE.md"))
        };
        let dependencies = package["dependencies"].as_array().expect("a list").iter();
        for dependency in dependencies.filter(|entry| entry["path"].is_string() && entry["kind"] != "dev") {
            let other = top_directory(&dependency["path"]);
            if other != own && layer(&other) >= layer(&own) {
                upwards
                    .push(format!("{} in {own}/ uses {} in {other}/", package["name"], dependency["name"]));
            }
        }
    }
    assert!(upwards.is_empty(), "{upwards:#?}");
}

#[test]
fn server_depends_on_no_crate_in_tests_or_benchmarks_directory() {
    let output = Command::new(env!("CARGO"))
        .args([
            "tree",
            "--locked",
            "--offline",
            "--prefix=none",
            "--edges=normal,build",
            "--package=quorate-server",
        ])
        .current_dir(checkout())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout).expect("the output is UTF-8");
    let linked = |directory: &str| -> BTreeSet<&str> {
        let prefix = format!("({}/", checkout().join(directory).display());
        tree.lines().filter(|line| line.contains(&prefix)).collect()
    };
    assert!(!linked("host").is_empty(), "cargo tree shows no local paths: {tree}");
    assert_eq!(linked("tests"), BTreeSet::new());
    assert_eq!(linked("benchmarks"), BTreeSet::new());
}

/// The guest SDK is exempt: its test harness is a released interface for plugin authors.
#[test]
fn product_crates_export_no_test_support() {
    for package in packages() {
        if is_under("tests", &package)
            || is_under("benchmarks", &package)
            || package["name"] == "quorate-guest"
        {
            continue;
        }
        let manifest = Path::new(package["manifest_path"].as_str().expect("a package has a manifest"));
        for path in sources(&manifest.with_file_name("src")) {
            let source = read(&path);
            for declaration in ["pub mod test", "pub mod fuzz", "pub mod fake", "pub mod mock"] {
                for (start, _) in source.match_indices(declaration) {
                    let mut attributes =
                        source[..start].lines().rev().take_while(|line| line.starts_with("#["));
                    let is_gated =
                        attributes.any(|line| ["#[cfg(test)]", "#[cfg(any(test, fuzzing))]"].contains(&line));
                    assert!(is_gated, "{} exports test support: move it under tests/", path.display());
                }
            }
        }
    }
}

/// Restricted libraries, each with the crates that may depend on it.
const RESTRICTED_LIBRARIES: [(&str, &[&str]); 4] = [
    ("raft", &["consensus"]),
    ("rocksdb", &["storage"]),
    ("wasmtime", &["machine"]),
    ("tokio-rustls", &["tls"]),
];
/// The same for libraries that clients and tools use freely, and that are restricted only in `host/` and `common/`.
const RESTRICTED_IN_NODES: [(&str, &[&str]); 2] = [
    ("tokio", &["api", "runtime", "serve", "tls", "transport"]),
    ("tonic", &["api", "runtime", "transport"]),
];

#[test]
fn restricted_libraries_are_used_only_by_allowed_crates() {
    for package in packages() {
        let name =
            package["name"].as_str().and_then(|name| name.strip_prefix("quorate-")).unwrap_or_default();
        let restrictions = match &*top_directory(&package["manifest_path"]) {
            "host" | "common" => [&RESTRICTED_LIBRARIES[..], &RESTRICTED_IN_NODES].concat(),
            "tests" | "benchmarks" => continue,
            _ => RESTRICTED_LIBRARIES.to_vec(),
        };
        let dependencies = package["dependencies"].as_array().into_iter().flatten();
        for dependency in dependencies.filter(|entry| entry["kind"].is_null()) {
            let restriction = restrictions.iter().find(|(library, _)| dependency["name"] == *library);
            let allowed = restriction.is_none_or(|(_, allowed)| allowed.contains(&name));
            assert!(allowed, "{name} must not depend on {}", dependency["name"]);
        }
    }
}

#[test]
fn only_the_os_crate_knows_the_operating_system() {
    let allowed = ["common/os", "host/machine/src/settings.rs"].map(|path| checkout().join(path));
    let mut found = Vec::new();
    for directory in ["backup", "cli", "client", "common", "gateways", "host", "proto", "tools"] {
        for path in sources(&checkout().join(directory)) {
            let source = read(&path);
            // Tests may depend on Linux.
            let product = source.split("\nmod tests {").next().expect("there is a first part");
            let mut lines = product.lines().filter(|line| !line.contains("cfg(all(test"));
            let depends = lines
                .any(|line| ["target_os = ", "\"/proc", "\"/sys/"].iter().any(|word| line.contains(word)));
            if depends
                && !path.ends_with("testing.rs")
                && !allowed.iter().any(|allowed| path.starts_with(allowed))
            {
                found.push(path);
            }
        }
    }
    assert!(found.is_empty(), "move the code for Linux to common/os: {found:#?}");
}

/// The crates that do no I/O, read no clock, draw no randomness and own no thread.
const PURE_CRATES: [&str; 5] = ["consensus", "replica", "catalog", "placement", "node"];

/// Returns the Rust source files below a directory, except `tests` modules.
pub(crate) fn sources(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).expect("the source directory exists") {
        let path = entry.expect("the directory is readable").path();
        if path.file_stem().is_some_and(|name| name == "tests") {
            continue;
        }
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found
}

pub(crate) fn read(source: &Path) -> String {
    fs::read_to_string(source).expect("the source file is readable UTF-8")
}

/// Returns the source files below a directory that contain one of these identifiers.
fn sources_with(words: &[&str], directory: &Path) -> Vec<PathBuf> {
    let contains_word = |path: &PathBuf| {
        let source = read(path);
        let mut identifiers = source.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        identifiers.any(|word| words.contains(&word))
    };
    sources(directory).into_iter().filter(contains_word).collect()
}

/// Identifiers that indicate the use of files, sockets, clocks, randomness or threads.
const IMPURE_IDENTIFIERS: [&str; 11] = [
    "File",
    "HashMap",
    "Instant",
    "OpenOptions",
    "RandomState",
    "SystemTime",
    "TcpListener",
    "TcpStream",
    "UdpSocket",
    "getrandom",
    "spawn",
];

#[test]
fn pure_crates_use_no_io_clock_randomness_or_threads() {
    for directory in PURE_CRATES
        .map(|name| format!("host/{name}"))
        .into_iter()
        .chain(["backup/plan", "gateways/nacos/decisions"].map(str::to_owned))
    {
        let sources = checkout().join(directory).join("src");
        let impure = sources_with(&IMPURE_IDENTIFIERS, &sources);
        assert!(impure.is_empty(), "{impure:?}");
    }
}
