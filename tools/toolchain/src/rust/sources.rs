//! Finds changes in a plugin's local packages that cargo would miss.
//!
//! Cargo compares modification times, so it ignores a changed file whose time predates the last build, as
//! after a copy or extracting an archive. Only packages with such a file are cleaned, which keeps the build
//! after an ordinary edit short.

use super::dependencies::required_packages;
use crate::error::BuildError;
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The maximum depth of source directories. Deeper ones are ignored.
const DEPTH_MAX: usize = 32;

/// The current source files of a plugin's local packages.
pub(super) struct Sources(Vec<Package>);

struct Package {
    id: String,
    files: Vec<SourceFile>,
    /// The file that lists the digests of the sources at the package's last build, one per line. All plugins of a
    /// workspace share it, as they share the compiled package.
    record: PathBuf,
}

struct SourceFile {
    /// A hash of the file's path, time and contents. The time counts, because cargo needs it to update the builds of
    /// the package that other plugins use with other features.
    digest: String,
    modified: SystemTime,
}

impl Sources {
    /// Reads the sources of the package with this manifest and of its path dependencies.
    pub(super) fn scan(metadata: &Value, manifest: &Path, target: &Path) -> Result<Self, BuildError> {
        let required = required_packages(metadata, manifest);
        let mut packages = Vec::new();
        for package in metadata["packages"].as_array().into_iter().flatten() {
            let (Some(id), Some(manifest)) = (package["id"].as_str(), package["manifest_path"].as_str())
            else {
                continue;
            };
            if !package["source"].is_null() || !required.contains(id) {
                continue;
            }
            let manifest = Path::new(manifest);
            let directory = manifest.parent().unwrap_or(manifest);
            let mut files = Vec::new();
            for path in [manifest.to_path_buf(), directory.join("build.rs"), directory.join("src")] {
                collect(&mut files, &path, 0).map_err(|source| BuildError::Io {
                    operation: "read",
                    path,
                    source,
                })?;
            }
            // Cargo writes modules with the same name to the same file, and would then mistake one for the other.
            // With a common record, the build of one such package makes the other stale.
            let name = module_name(package).unwrap_or(id);
            let record = target.join(format!("{}.sources", digest(&[name.as_bytes()])));
            packages.push(Package { id: id.to_owned(), files, record });
        }
        Ok(Self(packages))
    }

    /// Returns the packages to clean before the build. Deletes the records, so that all packages are cleaned
    /// after an interrupted build.
    pub(super) fn take_stale(&self) -> Vec<&str> {
        let mut stale = Vec::new();
        for Package { id, files, record } in &self.0 {
            let built_at = fs::metadata(record).and_then(|record| record.modified()).ok();
            let digests = fs::read_to_string(record).unwrap_or_default();
            fs::remove_file(record).ok();
            let known: BTreeSet<&str> = digests.lines().collect();
            let is_missed = |file: &SourceFile| {
                !known.contains(file.digest.as_str())
                    && built_at.is_none_or(|built_at| file.modified <= built_at)
            };
            if files.iter().any(is_missed) {
                stale.push(id.as_str());
            }
        }
        stale
    }

    /// Records that cargo has run on these sources, successfully or not.
    pub(super) fn record(&self) -> Result<(), BuildError> {
        self.0.iter().try_for_each(|package| {
            let lines: Vec<&str> = package.files.iter().map(|file| file.digest.as_str()).collect();
            crate::cache::write_atomically(&package.record, lines.join("\n").as_bytes())
        })
    }
}

fn module_name(package: &Value) -> Option<&str> {
    let is_module = |target: &&Value| {
        target["crate_types"].as_array().is_some_and(|types| types.contains(&"cdylib".into()))
    };
    package["targets"].as_array()?.iter().find(is_module)?["name"].as_str()
}

/// Returns a hash of `parts`, in hexadecimal.
pub(super) fn digest(parts: &[&[u8]]) -> String {
    format!("{:.32x}", Sha256::digest(parts.join(&0)))
}

/// Adds the file at `path`, or all files below it that are not hidden.
fn collect(files: &mut Vec<SourceFile>, path: &Path, depth: usize) -> io::Result<()> {
    if path.is_file() {
        let name = path.as_os_str().as_encoded_bytes();
        let modified = fs::metadata(path)?.modified()?;
        let digest = digest(&[name, format!("{modified:?}").as_bytes(), &fs::read(path)?]);
        files.push(SourceFile { digest, modified });
    } else if path.is_dir() && depth < DEPTH_MAX {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            if !entry.file_name().as_encoded_bytes().starts_with(b".") {
                collect(files, &entry.path(), depth + 1)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::time::Duration;

    #[test]
    fn rebuild_is_forced_only_for_packages_with_changes_that_cargo_mtime_check_misses() {
        let (directory, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let source = directory.path().join("src/deep/lib.rs");
        fs::create_dir_all(source.parent().unwrap()).unwrap();
        let manifest = directory.path().join("Cargo.toml");
        fs::write(&manifest, "[package]").unwrap();
        fs::write(&source, "1").unwrap();
        let other = target.path().join("Cargo.toml");
        fs::write(&other, "[package]").unwrap();
        let metadata = json!({
            "packages": [
                { "id": "mine", "manifest_path": manifest, "source": null },
                { "id": "sdk", "manifest_path": other, "source": null },
                { "id": "theirs", "manifest_path": other, "source": "registry" },
                { "id": "beside", "manifest_path": other, "source": null },
            ],
            "resolve": { "nodes": [
                { "id": "mine", "dependencies": ["theirs"] },
                { "id": "theirs", "dependencies": ["sdk"] },
            ] },
        });
        let scan = || Sources::scan(&metadata, &manifest, target.path()).unwrap();
        let build = || {
            let stale = scan().take_stale().join(" ");
            scan().record().unwrap();
            stale
        };
        let edit = |text, time| {
            fs::write(&source, text).unwrap();
            fs::File::options().append(true).open(&source).unwrap().set_modified(time).unwrap();
        };
        assert_eq!(build(), "mine sdk", "there is no record");
        assert_eq!(build(), "");
        edit("2", SystemTime::UNIX_EPOCH);
        assert_eq!(build(), "mine");
        fs::rename(&source, source.with_file_name("other.rs")).unwrap();
        assert_eq!(build(), "mine");
        edit("3", SystemTime::now() + Duration::from_secs(1));
        assert_eq!(build(), "", "cargo detects this edit");
        scan().take_stale();
        assert_eq!(build(), "mine sdk", "the last build was interrupted");
    }
}
