//! Builds plugins from source, with the toolchains installed on the machine.
//!
//! [`build_plugin`] builds a component from a directory with a plugin's source. The manifest determines the
//! language: a `Cargo.toml` means Rust, and a `quorate.toml` names any other language. This crate never
//! downloads a compiler. If no suitable one is installed, the error explains what to install.
//!
//! For Rust, it looks for a compiler that can build for `wasm32-unknown-unknown` ([`rust::Toolchain::find`]).
//! That is either a compiler with the target installed, as by rustup, or Debian's compiler with the sources
//! of the standard library, from which a private sysroot is built once.
//!
//! ```no_run
//! use std::path::Path;
//!
//! let built = quorate_toolchain::build_plugin(
//!     Path::new("plugins/counter"),
//!     Path::new("counter.wasm"),
//!     &mut |step| eprintln!("{step}"),
//! )?;
//! println!("{} bytes", built.component_bytes);
//! # Ok::<(), quorate_toolchain::BuildError>(())
//! ```

pub mod c;
mod cache;
mod command;
mod component;
mod component_cache;
mod error;
pub mod go;
mod inputs;
pub mod javascript;
mod language;
mod package_cache;
mod plugin_manifest;
mod programs;
mod progress;
pub mod python;
pub mod rust;
mod sdk_imports;
mod staging;
mod text;
mod timer_retries;
mod upgrade_timer;
mod world;

pub use cache::cache_directory;
pub use component::componentize;
pub use error::{BuildError, ComponentError, SysrootError, ToolchainError};
pub use inputs::{is_data_directory, source_paths};
pub use progress::Progress;

use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};

/// The target of every Rust plugin. It has no operating system, and so nothing that could differ between
/// nodes.
pub const TARGET: &str = "wasm32-unknown-unknown";

/// The result of a successful build.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuiltPlugin {
    /// The name of the plugin's package.
    pub package: String,
    /// The path of the component file.
    pub component: PathBuf,
    /// The component's size in bytes.
    pub component_bytes: u64,
    /// The component's SHA-256 hash in hexadecimal, which identifies the plugin in a cluster.
    pub digest: String,
    /// The compiler's name and version.
    pub compiler: String,
}

/// Builds the plugin in `directory`, and writes the component to `out`, whose parent directory must exist.
///
/// Waits if another process is building the same directory. Build outputs are stored in the user's cache, so
/// later builds of the same directory are incremental.
///
/// # Errors
/// Fails if the directory contains no plugin, no compiler is found, or the build fails. Each error suggests a
/// remedy.
pub fn build_plugin(
    directory: &Path,
    out: &Path,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<BuiltPlugin, BuildError> {
    let parent = out.parent().filter(|parent| !parent.as_os_str().is_empty());
    if let Some(parent) = parent
        && !parent.is_dir()
    {
        return Err(BuildError::NoOutputDirectory { directory: parent.to_path_buf() });
    }
    let cache = cache::Cache::open()?;
    let language::BuildOutput { package, component, compiler } =
        language::build(directory, &cache, progress)?;
    cache::write_atomically(out, &component)?;
    let built = BuiltPlugin {
        package,
        component: out.to_path_buf(),
        component_bytes: component.len() as u64,
        digest: format!("{:x}", Sha256::digest(&component)),
        compiler,
    };
    progress(Progress::Built(&built));
    Ok(built)
}
