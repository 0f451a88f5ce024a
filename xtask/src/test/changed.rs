//! Selects the tests that a change can affect. A path that no rule covers selects all tests.

use super::packages::Workspace;
use crate::cargo::{git, print_progress};
use anyhow::Result;
use std::collections::BTreeSet;

/// The tests that check the repository as a whole, such as its links, architecture and manifests.
const REPOSITORY_TESTS: &str = "binary_id(=xtask::suite)";
/// The tests that read all Markdown pages or all packaging files, without naming them individually.
const ALL_DATA_TESTS: &str =
    "test(=pages::every_page_with_commands_is_tested) | (package(=xtask) & test(/^(docs|package)::/))";
/// The tests that start the server.
const SERVER_TESTS: &str = "package(/^quorate-(benchmarks|client-conformance|compatibility|end-to-end|nacos-clients)$/) | \
                        test(/^test::runners::(console|recipes|.*_client)$/) | (package(=xtask) & test(/^package::/))";
/// The tests of the client library `LANGUAGE`. `quorate-schema` is included because its tests compare the
/// generated clients.
const CLIENT_TESTS: &str = "test(=test::runners::LANGUAGE_client) | package(/^quorate-(client-conformance|schema)$/) | \
                         (package(=quorate-compatibility) & test(/^libraries::/))";

/// Packages that can affect any test, because they build the plugins or run the tests.
const GLOBAL_PACKAGES: [&str; 4] = ["quorate-guest", "quorate-toolchain", "quorate-values", "xtask"];
/// The directories whose files are read only by tests that name them, and by [`ALL_DATA_TESTS`].
const DATA_DIRECTORIES: [&str; 3] = ["docs/", "observability/", "packaging/"];
/// Packages whose sources another package compiles with `#[path]`.
const SHARED_SOURCES: [(&str, &str); 2] =
    [("quorate-node", "quorate-node-planted"), ("quorate-replica-testing", "quorate-replica")];

/// Returns a filterset of the tests that the changes since `revision` can affect, or `None` if nothing has changed.
pub(super) fn select(revision: Option<&str>) -> Result<Option<String>> {
    let upstream = || git(&["merge-base", "HEAD", "@{upstream}"]).unwrap_or_else(|_| "HEAD".to_owned());
    let base = revision.map_or_else(upstream, str::to_owned);
    let tracked = git(&["diff", "-z", "--name-only", "--no-renames", "--end-of-options", base.trim(), "--"])?;
    let untracked = git(&["ls-files", "-z", "--others", "--exclude-standard"])?;
    let paths: Vec<_> = tracked.split_terminator('\0').chain(untracked.split_terminator('\0')).collect();
    if paths.is_empty() {
        return Ok(None);
    }
    print_progress(&format!("files that differ from {}: {}", base.trim(), paths.len()));
    let workspace = Workspace::read()?;
    let mut filters = BTreeSet::new();
    for path in paths {
        filters.extend(workspace.affected_by(path));
    }
    Ok(Some(Vec::from_iter(filters).join(" | ")))
}

impl Workspace {
    /// Returns a package and its transitive dependents.
    fn dependents<'a>(&'a self, name: &'a str) -> BTreeSet<&'a str> {
        let (mut found, mut pending) = (BTreeSet::new(), vec![name]);
        while let Some(name) = pending.pop() {
            if found.insert(name) {
                let direct = self.0.iter().filter(|(_, package)| package.dependencies.contains(name));
                pending.extend(direct.map(|(name, _)| &**name));
                pending.extend(
                    SHARED_SOURCES.iter().filter(|(source, _)| *source == name).map(|(_, user)| user),
                );
            }
        }
        found
    }

    fn affected_by(&self, path: &str) -> BTreeSet<String> {
        let is_data =
            path.ends_with(".md") || DATA_DIRECTORIES.iter().any(|directory| path.starts_with(directory));
        let mut filters = BTreeSet::from([REPOSITORY_TESTS.to_owned()]);
        if is_data {
            filters.insert(ALL_DATA_TESTS.to_owned());
        }
        if path.starts_with(crate::helm::CHART) {
            filters.insert("test(/^deployment::kubernetes::/)".to_owned());
        }
        // The Markdown files of templates are embedded in the server, so they count as sources.
        if !is_data || path.contains("/template/") {
            filters.extend(self.tests_depending_on(path));
        }
        for reader in readers(path) {
            filters.extend(
                self.owner(&reader)
                    .map_or_else(|| self.tests_depending_on(&reader), |_| vec![self.tests_in(&reader)]),
            );
        }
        filters
    }

    /// Returns filters for the tests whose code or programs include a source file.
    fn tests_depending_on(&self, path: &str) -> Vec<String> {
        let client = path.strip_prefix("clients/").and_then(|rest| rest.split_once('/'));
        match (self.owner(path), client) {
            (_, Some((language, _))) => vec![CLIENT_TESTS.replace("LANGUAGE", language)],
            (None, _) if path.starts_with("console/") => {
                vec!["test(=test::runners::console)".to_owned(), package("quorate-api")]
            }
            (Some((_, relative_path)), _) if is_test(relative_path) => vec![self.tests_in(path)],
            (Some((name, _)), _) if !GLOBAL_PACKAGES.contains(&name) => {
                let dependents = self.dependents(name);
                let suites = [
                    ("quorate-server", SERVER_TESTS),
                    ("quorate-simulation", "test(/^test::runners::simulator::/)"),
                    ("quorate-client", "test(/^test::runners::(documentation_examples|peers_harness)$/)"),
                ];
                let suites = suites.into_iter().filter(|(needed, _)| dependents.contains(needed));
                dependents
                    .iter()
                    .map(|name| package(name))
                    .chain(suites.map(|(_, filter)| filter.to_owned()))
                    .collect()
            }
            _ => vec!["all()".to_owned()],
        }
    }

    /// Returns a filter for the tests of the file's package, or only of its module if it is part of a suite
    /// and no other module uses it.
    fn tests_in(&self, path: &str) -> String {
        let Some((name, relative_path)) = self.owner(path) else { return "all()".to_owned() };
        let module =
            relative_path.strip_prefix("tests/suite/").and_then(|rest| rest.split(['/', '.']).next());
        let is_self_contained = |module: &&str| {
            let (suite, own) =
                (format!("{}tests/suite/", self.0[name].directory), format!("/suite/{module}"));
            let users = grep(
                "-E",
                &format!(r"\b{module}::|use (crate|super)::.*\b{module}\b|^ +{module},"),
                &[&suite],
            );
            *module != "main"
                && users
                    .iter()
                    .all(|user| user.contains(&format!("{own}/")) || user.ends_with(&format!("{own}.rs")))
        };
        match module.filter(is_self_contained) {
            Some(module) => format!("({} & test(/^{module}::/))", package(name)),
            None => package(name),
        }
    }
}

fn package(name: &str) -> String {
    format!("package(={name})")
}

/// Returns whether a path within a package is compiled only into that package's tests.
fn is_test(relative_path: &str) -> bool {
    relative_path.split('/').any(|part| part == "tests" || part == "tests.rs")
}

/// Returns the source files that have a string literal ending with the last two components of `path`.
fn readers(path: &str) -> Vec<String> {
    // Names such as `src/lib.rs` are too common, and the dependencies of packages cover Rust sources.
    if path.ends_with(".rs") {
        return Vec::new();
    }
    let start = path.rmatch_indices('/').nth(1).map_or(0, |(slash, _)| slash + 1);
    grep(
        "-F",
        &format!("{}\"", &path[start..]),
        &["*.rs", "*.ts", "*.py", "*.go", "*.java", ":!xtask/src/test"],
    )
}

/// Returns the files that match a pattern. `git grep` fails if there are none, so errors are ignored.
fn grep(syntax: &str, pattern: &str, paths: &[&str]) -> Vec<String> {
    let found = git(&[
        &["grep", "--no-index", "--exclude-standard", "--files-with-matches", syntax, "-e", pattern, "--"],
        paths,
    ]
    .concat());
    found.unwrap_or_default().lines().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_selects_only_affected_tests() {
        let workspace = Workspace::read().unwrap();
        let cases: [(&str, &[&str], &[&str]); 11] = [
            (
                "host/node/src/lib.rs",
                &["=quorate-node)", "=quorate-runtime)", "::simulator::", SERVER_TESTS],
                &["=quorate-consensus)"],
            ),
            (
                "host/api/src/lib.rs",
                &["=quorate-server)", SERVER_TESTS],
                &["=quorate-runtime)", "=quorate-simulation)"],
            ),
            ("host/consensus/src/tests/node.rs", &["=quorate-consensus)"], &["=quorate-node)", SERVER_TESTS]),
            ("tests/support/replica-testing/src/lib.rs", &["=quorate-replica)"], &[]),
            ("tests/end-to-end/tests/suite/faults/kills.rs", &["^faults::"], &[SERVER_TESTS]),
            ("tests/end-to-end/tests/suite/load.rs", &["=quorate-end-to-end)"], &["^load::"]),
            (
                "docs/reference/errors.md",
                &["=quorate-proto)", ALL_DATA_TESTS, REPOSITORY_TESTS],
                &[SERVER_TESTS],
            ),
            ("docs/tutorial.md", &["typescript_client"], &["go_client"]),
            ("clients/go/client.go", &["go_client", "client-conformance"], &["java_client", SERVER_TESTS]),
            ("plugins/kv/src/lib.rs", &["all()"], &[]),
            ("an/unknown/file", &["all()"], &[]),
        ];
        for (path, selected, excluded) in cases {
            let filter = Vec::from_iter(workspace.affected_by(path)).join(" | ");
            assert!(selected.iter().all(|part| filter.contains(part)), "{path}: {filter}");
            assert!(!excluded.iter().any(|part| filter.contains(part)), "{path}: {filter}");
            assert_eq!(filter.contains("all()"), selected == ["all()"], "{path}: {filter}");
        }
    }
}
