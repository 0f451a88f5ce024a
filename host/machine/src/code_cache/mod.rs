//! Caches compiled code on disk, so that a plugin is not recompiled at every start.
//!
//! Cached native code runs unchecked, so a file is loaded only if its checksum is valid and its header
//! matches the directory's owner, the plugin, the engine and the CPU features. The cache is only an
//! optimization: after a read or write failure, the plugin is compiled again.

mod file;
mod processor;

use file::CacheMiss;
use quorate_types::{CodeId, ExecutionVersion, PluginDigest};
use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};
use wasmtime::{Engine, Result, component::Component};

/// The age at which a temporary file counts as left over from an interrupted write.
const STALE_TEMPORARY_AGE: Duration = Duration::from_secs(60 * 60);

/// The default size limit of a shared cache directory.
const SHARED_BYTES_MAX: u64 = 1 << 30;

/// The location and size of the on-disk cache of compiled code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CodeCacheConfig {
    /// A directory dedicated to the cache.
    pub directory: PathBuf,
    /// Identifies the node that has exclusive use of the directory. Code compiled by another owner is never
    /// loaded, and is removed along with all unrelated files. With `None`, all programs of one user share the
    /// directory, and no other user may write to it.
    pub owner: Option<String>,
    /// The maximum total size of the cache files, including those of other programs. The least recently used
    /// are evicted first.
    pub bytes_max: u64,
}

impl CodeCacheConfig {
    /// Returns the configuration for a directory that all programs of one user share.
    #[must_use]
    pub fn shared(directory: impl Into<PathBuf>) -> Self {
        Self { directory: directory.into(), owner: None, bytes_max: SHARED_BYTES_MAX }
    }
}

/// One engine's on-disk cache of compiled plugins.
pub(crate) struct CodeCache {
    directory: PathBuf,
    /// Identifies the engine build, the CPU features and the owner. A file's header must match it.
    fingerprint: String,
    bytes_max: u64,
}

impl CodeCache {
    /// Opens the directory, and removes the files that its owner cannot use. `build` identifies the engine build.
    pub(crate) fn open(config: &CodeCacheConfig, build: &str) -> io::Result<Self> {
        create_private(&config.directory)?;
        if let Err(error) = check_private(&config.directory) {
            // The contents of a shared directory, which the user chose, must not be deleted.
            if config.owner.is_none() || error.kind() != io::ErrorKind::PermissionDenied {
                return Err(error);
            }
            tracing::warn!(directory = %config.directory.display(), %error, "discarding cached code; plugins will be recompiled");
            make_private(&config.directory)?;
        }
        let owner = config.owner.as_deref().unwrap_or("all programs of one user");
        let fingerprint = format!("{build}\n{}\n{owner}", processor::features());
        let suffix = file::suffix(&fingerprint);
        for entry in fs::read_dir(&config.directory)? {
            let entry = entry?;
            let Some(metadata) = ignore_not_found(entry.metadata())? else { continue };
            if !metadata.is_file() {
                continue;
            }
            let name = entry.file_name().to_string_lossy().into_owned();
            let should_remove = if config.owner.is_some() {
                // Any other file comes from another version, CPU or owner, or from an interrupted write.
                !name.ends_with(&suffix)
            } else {
                // In a shared directory, remove only old temporary files: other engines may need the code
                // that this one cannot use, and unrelated files belong to the user.
                let is_old =
                    metadata.modified()?.elapsed().is_ok_and(|elapsed| elapsed > STALE_TEMPORARY_AGE);
                is_old && file::is_temporary(&name)
            };
            if should_remove {
                ignore_not_found(fs::remove_file(entry.path()))?;
            }
        }
        let cache = Self { directory: config.directory.clone(), fingerprint, bytes_max: config.bytes_max };
        cache.evict()?;
        Ok(cache)
    }

    /// Evicts the least recently used files until the cache fits in `bytes_max`. Scans the directory each
    /// time, because several programs may write to it.
    fn evict(&self) -> io::Result<()> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            let entry = entry?;
            let Some(metadata) = ignore_not_found(entry.metadata())? else { continue };
            if metadata.is_file() && file::is_complete(&entry.file_name().to_string_lossy()) {
                let last_used = metadata.accessed().or_else(|_| metadata.modified())?;
                files.push((last_used, entry.path(), metadata.len()));
            }
        }
        files.sort_unstable();
        let mut total: u64 = files.iter().map(|(_, _, bytes)| bytes).sum();
        for (_, path, bytes) in files {
            if total <= self.bytes_max {
                break;
            }
            let _ = fs::remove_file(path);
            total -= bytes;
        }
        Ok(())
    }

    /// Returns the plugin's cached component, if there is a usable one. Removes an unusable file.
    pub(crate) fn load(&self, engine: &Engine, plugin: CodeId) -> Option<Component> {
        let path = self.path(plugin);
        let loaded = match file::read(&path, &self.header(plugin)) {
            Ok(code) => {
                load_code(engine, &code).map_err(|error| CacheMiss::RejectedByEngine(error.to_string()))
            }
            Err(CacheMiss::Missing) => return None,
            Err(refused) => Err(refused),
        };
        match loaded {
            Ok(component) => {
                file::touch(&path);
                Some(component)
            }
            Err(refused) => {
                tracing::warn!(%plugin, file = %path.display(), %refused, "ignoring cached code; recompiling the \
                    plugin");
                let _ = fs::remove_file(path);
                None
            }
        }
    }

    /// Caches a component's code. A failure is only logged, because it costs no more than a recompilation.
    pub(crate) fn store(&self, plugin: CodeId, component: &Component) {
        if let Err(error) = self.try_store(plugin, component) {
            tracing::warn!(%plugin, error = %format!("{error:#}"), "failed to cache compiled code; the plugin \
                will be compiled again");
        }
    }

    fn try_store(&self, plugin: CodeId, component: &Component) -> Result<()> {
        let code = component.serialize()?;
        let path = self.path(plugin);
        file::write(&path, &self.header(plugin), &code)?;
        file::touch(&path);
        self.evict()?;
        Ok(())
    }

    /// Removes a plugin's cached code, if any. A file that cannot be removed now is evicted later.
    pub(crate) fn remove(&self, plugin: PluginDigest) {
        for execution in ExecutionVersion::ALL {
            let _ = fs::remove_file(self.path(CodeId { plugin, execution }));
        }
    }

    fn path(&self, CodeId { plugin, execution }: CodeId) -> PathBuf {
        self.directory.join(format!("{plugin}-v{execution}{}", file::suffix(&self.fingerprint)))
    }

    fn header(&self, CodeId { plugin, execution }: CodeId) -> String {
        format!("{plugin}\n{execution}\n{}", self.fingerprint)
    }
}

/// Maps `NotFound` to `None`, because another process that opens the directory may have removed the file.
fn ignore_not_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Creates a directory that only the current user can access, so that no other user can plant code in it.
fn create_private(directory: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(directory)
}

/// Empties a directory and revokes other users' access. The directory may be a mount point or a link, so it
/// is not replaced.
fn make_private(directory: &Path) -> io::Result<()> {
    #[cfg(unix)]
    fs::set_permissions(directory, std::os::unix::fs::PermissionsExt::from_mode(0o700))?;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !entry.file_type()?.is_dir() {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Fails if other users can write to the directory, which is possible if it already existed.
#[cfg(unix)]
fn check_private(directory: &Path) -> io::Result<()> {
    /// The write permission bits for the group and for others.
    const WRITABLE_BY_OTHERS: u32 = 0o022;
    let mode = std::os::unix::fs::PermissionsExt::mode(&fs::metadata(directory)?.permissions());
    if mode & WRITABLE_BY_OTHERS == 0 {
        return Ok(());
    }
    let reason = "it is writable by other users, and its contents are executed as native code";
    Err(io::Error::new(io::ErrorKind::PermissionDenied, reason))
}

#[cfg(not(unix))]
fn check_private(_: &Path) -> io::Result<()> {
    Ok(())
}

#[allow(unsafe_code)]
fn load_code(engine: &Engine, code: &[u8]) -> Result<Component> {
    // SAFETY: the bytes must be the output of `Component::serialize`, or arbitrary code runs. They come from
    // `file::read`, which accepts only a file with a valid checksum and a header that matches this
    // directory's owner, the plugin, the engine and the CPU. That owner writes only the output of
    // `Component::serialize` there. Only the user that runs this process can forge such a file, and that user
    // could also replace the program. wasmtime itself rejects code compiled for another version, other
    // settings or missing CPU features.
    unsafe { Component::deserialize(engine, code) }
}
