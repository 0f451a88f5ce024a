//! The packages of the main workspace, and which of them contains a file or a test.

use crate::{
    build_copy,
    cargo::{self, plain_cargo},
    paths,
};
use anyhow::{Context, Result};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

pub(super) struct Package {
    /// The package's directory, relative to the checkout, with a trailing slash.
    pub(super) directory: String,
    /// The names of the package's dependencies, including dev-dependencies.
    pub(super) dependencies: BTreeSet<String>,
}

/// The packages of the main workspace, by name.
pub(super) struct Workspace(pub(super) BTreeMap<String, Package>);

impl Workspace {
    pub(super) fn read() -> Result<Self> {
        let metadata = cargo::output(&mut plain_cargo("metadata", &["--no-deps", "--format-version=1"])?)?;
        let metadata: Value = serde_json::from_str(&metadata)?;
        let package = |package: &Value| {
            let directory = Path::new(package["manifest_path"].as_str()?).parent()?;
            let directory = format!("{}/", directory.strip_prefix(paths::checkout()).ok()?.display());
            let names = package["dependencies"]
                .as_array()?
                .iter()
                .filter_map(|dependency| dependency["name"].as_str());
            let dependencies = names.map(str::to_owned).collect();
            Some((package["name"].as_str()?.to_owned(), Package { directory, dependencies }))
        };
        let packages = metadata["packages"].as_array().and_then(|all| all.iter().map(package).collect());
        packages.map(Self).context("cargo metadata printed an unexpected format")
    }

    /// Returns the innermost package that contains a path, and the path relative to that package.
    pub(super) fn owner<'a>(&self, path: &'a str) -> Option<(&str, &'a str)> {
        let owners = self
            .0
            .iter()
            .filter_map(|(name, package)| Some((&**name, path.strip_prefix(&package.directory)?)));
        owners.min_by_key(|(_, relative_path)| relative_path.len())
    }

    /// Returns the packages that may have a test whose name contains one of `names`, without building them.
    pub(super) fn defining(&self, names: &[String]) -> Result<BTreeSet<&str>> {
        let mut sources = BTreeMap::<&str, String>::new();
        for path in build_copy::list(paths::checkout())? {
            if let Some((package, _)) =
                path.to_str().filter(|path| path.ends_with(".rs")).and_then(|path| self.owner(path))
            {
                *sources.entry(package).or_default() += &fs::read_to_string(paths::checkout().join(&path))?;
            }
        }
        sources.retain(|_, source| names.iter().any(|name| may_define(source, name)));
        Ok(sources.into_keys().collect())
    }
}

/// Returns whether each part of `name` occurs in the name of a module or a test.
fn may_define(source: &str, name: &str) -> bool {
    let mut declarations = Vec::new();
    let mut is_test = false;
    for line in source.lines().map(str::trim) {
        is_test |= line.starts_with("#[test") || line.starts_with("#[tokio::test");
        if line.starts_with("mod ") || line.starts_with("pub") && line.contains(" mod ") {
            declarations.push(line);
        } else if is_test && (line.starts_with("fn ") || line.starts_with("async fn ")) {
            declarations.push(line);
            is_test = false;
        }
    }
    // A macro can take a name from anywhere.
    if declarations.iter().any(|line| line.contains("mod $") || line.contains("fn $")) {
        declarations = vec![source];
    }
    name.split(':').all(|part| declarations.iter().any(|line| line.contains(part)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_modules_and_tests_define_names() {
        let source =
            "pub(crate) mod backups;\n#[tokio::test]\n#[ignore]\nasync fn restores() {}\nfn helper() {}";
        let found = ["backups::rest", "ups::", "backups::helper", "other::restores"]
            .map(|name| may_define(source, name));
        assert_eq!(found, [true, true, false, false]);
        assert!(may_define("#[test]\nfn $name() {}\ntests!(python);", "python"));
    }
}
