//! Compiled code on this node's disk, so that a plugin is compiled once and not at every start.
//!
//! Native code is run as it is, so a file is only ever taken when it says that an owner of the folder wrote it,
//! for this plugin, with this engine, on this kind of processor, and when its checksum holds. Nothing depends on
//! the cache: what cannot be read or written is compiled.

mod file;
mod processor;

use file::Refused;
use quorate_types::{CodeId, ExecutionVersion, PluginDigest};
use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};
use wasmtime::{Engine, Result, component::Component};

/// Nobody writes a file for so long: one that is not whole by then was cut off.
const WRITTEN_WITHIN: Duration = Duration::from_secs(60 * 60);

/// How many bytes of code a shared folder has, unless somebody says it.
const SHARED_BYTES_MAX: u64 = 1 << 30;

/// Where compiled code is kept, and how much of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CodeCacheConfig {
    /// A folder for nothing else.
    pub folder: PathBuf,
    /// Whose folder it is. Code that another owner compiled is never loaded, and removed with whatever else is there.
    /// None: all programs of one user share it, and nobody else may write to it.
    pub owner: Option<String>,
    /// How many bytes the files may have, all together, whoever wrote them; what was used last is kept.
    pub bytes_max: u64,
}

impl CodeCacheConfig {
    /// A folder that all programs of one user share.
    #[must_use]
    pub fn shared(folder: impl Into<PathBuf>) -> Self {
        Self { folder: folder.into(), owner: None, bytes_max: SHARED_BYTES_MAX }
    }
}

/// The files of one engine.
pub(crate) struct CodeCache {
    folder: PathBuf,
    /// What a file must say of itself, but for the plugin: engine, processor and owner.
    terms: String,
    bytes_max: u64,
}

impl CodeCache {
    /// Opens the directory, and removes the files that its owner cannot use. `build` identifies the engine build.
    pub(crate) fn open(config: &CodeCacheConfig, build: &str) -> io::Result<Self> {
        create_private(&config.folder)?;
        if let Err(error) = check_private(&config.folder) {
            // A directory that the user has named is not this program's to delete.
            if config.owner.is_none() || error.kind() != io::ErrorKind::PermissionDenied {
                return Err(error);
            }
            tracing::warn!(directory = %config.folder.display(), %error, "discarding cached code; plugins will be recompiled");
            make_private(&config.folder)?;
        }
        let owner = config.owner.as_deref().unwrap_or("all programs of one user");
        let terms = format!("{build}\n{}\n{owner}", processor::features());
        let suffix = file::suffix(&terms);
        for entry in fs::read_dir(&config.folder)? {
            let entry = entry?;
            let Some(metadata) = unless_gone(entry.metadata())? else { continue };
            if !metadata.is_file() {
                continue;
            }
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_useless = if config.owner.is_some() {
                // What else is there is of an older version, another processor or another owner, or was cut off.
                !name.ends_with(&suffix)
            } else {
                // What this engine cannot use may be of use to others, and what is no code is somebody's.
                let is_old = metadata.modified()?.elapsed().is_ok_and(|elapsed| elapsed > WRITTEN_WITHIN);
                is_old && file::is_unfinished(&name)
            };
            if is_useless {
                unless_gone(fs::remove_file(entry.path()))?;
            }
        }
        let cache = Self { folder: config.folder.clone(), terms, bytes_max: config.bytes_max };
        cache.make_room()?;
        Ok(cache)
    }

    /// Removes what was used the longest ago, until the rest has no more bytes than it may. Looks into the folder each
    /// time: several programs may write to it.
    fn make_room(&self) -> io::Result<()> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            let entry = entry?;
            let Some(metadata) = unless_gone(entry.metadata())? else { continue };
            if metadata.is_file() && file::is_whole(&entry.file_name().to_string_lossy()) {
                let used = metadata.accessed().or_else(|_| metadata.modified())?;
                files.push((used, entry.path(), metadata.len()));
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

    /// The component of this plugin, if it was compiled here before.
    pub(crate) fn load(&self, engine: &Engine, plugin: CodeId) -> Option<Component> {
        let path = self.path(plugin);
        let loaded = match file::read(&path, &self.header(plugin)) {
            Ok(code) => load_code(engine, &code).map_err(|error| Refused::Engine(error.to_string())),
            Err(Refused::Missing) => return None,
            Err(refused) => Err(refused),
        };
        match loaded {
            Ok(component) => {
                file::note_use(&path);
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

    /// Keeps a component's code. What fails costs the time of compiling it again, and is told.
    pub(crate) fn keep(&self, plugin: CodeId, component: &Component) {
        if let Err(error) = self.try_keep(plugin, component) {
            tracing::warn!(%plugin, error = %format!("{error:#}"), "failed to cache compiled code; the plugin \
                will be compiled again");
        }
    }

    fn try_keep(&self, plugin: CodeId, component: &Component) -> Result<()> {
        let code = component.serialize()?;
        let path = self.path(plugin);
        file::write(&path, &self.header(plugin), &code)?;
        file::note_use(&path);
        self.make_room()?;
        Ok(())
    }

    /// Removes the code of this plugin, if it is there. What cannot be removed goes once its room is needed.
    pub(crate) fn remove(&self, plugin: PluginDigest) {
        for execution in ExecutionVersion::ALL {
            let _ = fs::remove_file(self.path(CodeId { plugin, execution }));
        }
    }

    fn path(&self, CodeId { plugin, execution }: CodeId) -> PathBuf {
        self.folder.join(format!("{plugin}-v{execution}{}", file::suffix(&self.terms)))
    }

    fn header(&self, CodeId { plugin, execution }: CodeId) -> String {
        format!("{plugin}\n{execution}\n{}", self.terms)
    }
}

/// What became of a file that another process, which opens the same folder, may have removed.
fn unless_gone<T>(done: io::Result<T>) -> io::Result<Option<T>> {
    match done {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        done => done.map(Some),
    }
}

/// Nobody but this node's user is to put code into it.
fn create_private(folder: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(folder)
}

/// Empties a directory and removes the access of other users. It may be a mount point or a link, so it is not replaced.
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

/// Refuses a folder that was there before, if others may put code into it.
#[cfg(unix)]
fn check_private(folder: &Path) -> io::Result<()> {
    /// Who may write beside the owner: its group, and everybody.
    const WRITTEN_BY_OTHERS: u32 = 0o022;
    let mode = std::os::unix::fs::PermissionsExt::mode(&fs::metadata(folder)?.permissions());
    if mode & WRITTEN_BY_OTHERS == 0 {
        return Ok(());
    }
    let why = "it is writable by other users, and its contents are executed as native code";
    Err(io::Error::new(io::ErrorKind::PermissionDenied, why))
}

#[cfg(not(unix))]
fn check_private(_: &Path) -> io::Result<()> {
    Ok(())
}

#[allow(unsafe_code)]
fn load_code(engine: &Engine, code: &[u8]) -> Result<Component> {
    // SAFETY: the bytes must be what `Component::serialize` gave, or arbitrary code runs. They come from
    // `file::read`, which takes them only from a file whose checksum holds and which says that it was written
    // by the owner of this folder, for this plugin, engine and processor; that owner writes nothing there but
    // what `Component::serialize` gives it. Whoever can write such a file on purpose is the user that this
    // process runs as, and could replace the program as well. wasmtime itself refuses code of another
    // version, other settings or missing features of the processor.
    unsafe { Component::deserialize(engine, code) }
}
