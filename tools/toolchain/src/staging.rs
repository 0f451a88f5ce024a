//! Copies a plugin's sources to a temporary directory, and computes their digest.
//!
//! Toolchains that snapshot a running program then see only the plugin's own files. Symlinks are resolved
//! during the copy.

use crate::error::BuildError;
use crate::plugin_manifest::PluginManifest;
use sha2::{Digest, Sha256};
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The size limit of the sources. A larger total usually means that the plugin's directory contains build
/// output or data.
const BYTES_MAX: u64 = 256 << 20;
/// The maximum directory depth, which stops symlink cycles.
const DEPTH_MAX: usize = 32;

/// A temporary build directory, with a running digest of its files. Dropping it removes the directory.
pub(crate) struct StagingDirectory {
    directory: TempDir,
    digest: Sha256,
    bytes: u64,
}

impl StagingDirectory {
    /// Copies the plugin's sources, omitting hidden files and build outputs.
    pub(crate) fn from_plugin(plugin: &PluginManifest) -> Result<Self, BuildError> {
        let mut staged = Self::empty()?;
        staged.copy(&plugin.directory, Path::new(""), 0)?;
        Ok(staged)
    }

    /// Creates an empty build directory.
    pub(crate) fn empty() -> Result<Self, BuildError> {
        let directory = tempfile::tempdir().map_err(|source| BuildError::Io {
            operation: "create a temporary directory in",
            path: std::env::temp_dir(),
            source,
        })?;
        Ok(Self { directory, digest: Sha256::new(), bytes: 0 })
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Adds a generated file.
    pub(crate) fn add(&mut self, name: &str, content: &[u8]) -> Result<(), BuildError> {
        let path = self.path().join(name);
        let io_error = |source| BuildError::Io { operation: "write", path: path.clone(), source };
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).map_err(io_error)?;
        }
        fs::write(&path, content).map_err(io_error)?;
        self.hash_file(Path::new(name), content);
        Ok(())
    }

    /// Returns a cache key that covers all staged files and `toolchain`, which lists every other input of the
    /// build.
    pub(crate) fn cache_key(&self, toolchain: &[&str]) -> String {
        let mut digest = self.digest.clone();
        for part in toolchain {
            digest.update(part.len().to_le_bytes());
            digest.update(part);
        }
        format!("{:x}", digest.finalize())
    }

    fn hash_file(&mut self, name: &Path, content: &[u8]) {
        let name = name.as_os_str().as_encoded_bytes();
        for part in [name, content] {
            self.digest.update(part.len().to_le_bytes());
            self.digest.update(part);
        }
    }

    fn copy(&mut self, from: &Path, name: &Path, depth: usize) -> Result<(), BuildError> {
        let io_error = |operation| {
            let path = from.to_path_buf();
            move |source| BuildError::Io { operation, path, source }
        };
        let to = self.path().join(name);
        if from.is_file() {
            self.bytes += fs::metadata(from).map_err(io_error("read"))?.len();
            if self.bytes > BYTES_MAX {
                return Err(self.too_large(from));
            }
            let content = fs::read(from).map_err(io_error("read"))?;
            fs::write(to, &content).map_err(io_error("copy"))?;
            self.hash_file(name, &content);
            return Ok(());
        }
        // Skip dangling symlinks, sockets, pipes and a node's data directory.
        if !from.is_dir() || crate::is_data_directory(from) {
            return Ok(());
        }
        if depth > DEPTH_MAX {
            return Err(self.too_large(from));
        }
        fs::create_dir_all(to).map_err(io_error("copy"))?;
        let entries = fs::read_dir(from).map_err(io_error("list"))?;
        let mut names: Vec<PathBuf> =
            entries.flatten().map(|entry| PathBuf::from(entry.file_name())).collect();
        // Sort, so that the key does not depend on the file system's order.
        names.sort();
        for child in names.iter().filter(|name| is_source(name)) {
            self.copy(&from.join(child), &name.join(child), depth + 1)?;
        }
        Ok(())
    }

    fn too_large(&self, path: &Path) -> BuildError {
        BuildError::SourceTooLarge { path: path.to_path_buf(), megabytes: BYTES_MAX >> 20 }
    }
}

fn is_source(name: &Path) -> bool {
    let is_hidden = name.as_os_str().as_encoded_bytes().starts_with(b".");
    let is_output = name.extension().is_some_and(|extension| extension == "wasm" || extension == "pyc")
        || name == "__pycache__";
    !is_hidden && !is_output
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugin_manifest::{Kind, Language};
    use std::collections::BTreeSet;
    use std::os::unix::fs::symlink;

    fn plugin(directory: &Path) -> PluginManifest {
        PluginManifest {
            name: "p".into(),
            language: Language::JavaScript,
            kind: Some(Kind::Store),
            imports: [].into(),
            exports: BTreeSet::new(),
            retry_timers: false,
            directory: directory.to_path_buf(),
        }
    }

    #[test]
    fn dangling_symlinks_and_sockets_are_skipped() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("machine.js"), "1").unwrap();
        let before = StagingDirectory::from_plugin(&plugin(directory.path())).unwrap().cache_key(&[]);
        symlink("no/such/file", directory.path().join("dangling.js")).unwrap();
        let _socket = std::os::unix::net::UnixListener::bind(directory.path().join("socket")).unwrap();
        assert_eq!(StagingDirectory::from_plugin(&plugin(directory.path())).unwrap().cache_key(&[]), before);
    }

    #[test]
    fn symlinks_are_followed_and_build_outputs_are_skipped() {
        let (directory, sdk) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        fs::write(sdk.path().join("sdk.js"), "1").unwrap();
        symlink(sdk.path(), directory.path().join("quorate")).unwrap();
        for name in ["machine.js", "p.wasm", ".gitignore"] {
            fs::write(directory.path().join(name), name).unwrap();
        }
        let mut staged = StagingDirectory::from_plugin(&plugin(directory.path())).unwrap();
        assert_eq!(fs::read(staged.path().join("quorate/sdk.js")).unwrap(), b"1");
        assert!(staged.path().join("machine.js").exists());
        assert!(!staged.path().join("p.wasm").exists() && !staged.path().join(".gitignore").exists());
        let before = staged.cache_key(&["tool 1"]);
        assert_ne!(before, staged.cache_key(&["tool 2"]));
        assert_eq!(
            before,
            StagingDirectory::from_plugin(&plugin(directory.path())).unwrap().cache_key(&["tool 1"])
        );
        staged.add("wit/a.wit", b"a").unwrap();
        assert_ne!(before, staged.cache_key(&["tool 1"]));
        fs::write(sdk.path().join("sdk.js"), "2").unwrap();
        assert_ne!(
            before,
            StagingDirectory::from_plugin(&plugin(directory.path())).unwrap().cache_key(&["tool 1"])
        );
    }

    #[test]
    fn symlink_cycle_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        symlink(directory.path(), directory.path().join("again")).unwrap();
        assert!(matches!(
            StagingDirectory::from_plugin(&plugin(directory.path())),
            Err(BuildError::SourceTooLarge { .. })
        ));
    }
}
