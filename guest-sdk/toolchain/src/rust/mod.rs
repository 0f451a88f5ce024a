//! Builds Rust plugins, which are cargo packages compiled for [`crate::TARGET`].

mod cargo;
mod configuration;
mod dependencies;
mod manifest;
mod sources;
mod sysroot;
mod toolchain;

pub use toolchain::{DEBIAN_PACKAGES, Toolchain, missing_packages};

use crate::cache::Cache;
use crate::component::componentize;
use crate::error::{BuildError, ComponentError};
use crate::language::Built;
use crate::progress::Progress;
use crate::timer_retries;
use std::fs;
use std::path::Path;

/// The manifest file that identifies a Rust plugin.
pub(crate) const MANIFEST: &str = "Cargo.toml";

/// Builds the package in `directory`.
pub(crate) fn build(
    folder: &Path,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Built, BuildError> {
    let manifest = manifest::read(folder)?;
    let toolchain = Toolchain::find(folder)?;
    let ready = toolchain.prepare(cache, progress)?;
    let module_path = cargo::build(&manifest, &ready, progress)?;
    progress(Progress::Componentizing);
    let module = fs::read(&module_path).map_err(|source| BuildError::Io {
        what: "read the built module",
        path: module_path,
        source,
    })?;
    let mut component = componentize(&module).map_err(|source| BuildError::Component {
        package: manifest.package.clone(),
        source: name_dependency(source, &manifest, &ready),
    })?;
    if manifest.retry_timers {
        timer_retries::request(&mut component);
    }
    Ok(Built { package: manifest.package, component, compiler: ready.compiler })
}

/// If the unsupported imports are browser APIs, adds the responsible direct dependency to the error. chrono
/// with its default features is a common cause.
fn name_dependency(
    error: ComponentError,
    manifest: &manifest::Manifest,
    toolchain: &toolchain::ReadyToolchain,
) -> ComponentError {
    const OF_BROWSERS: &str = "__wbindgen_";
    let ComponentError::ForeignImport { imports } = error else { return error };
    let package = Some(&imports)
        .filter(|imports| imports.starts_with(OF_BROWSERS))
        .and_then(|_| cargo::brought_by(manifest, toolchain, "wasm-bindgen"));
    match package {
        Some(package) => ComponentError::WantsBrowser { imports, package },
        None => ComponentError::ForeignImport { imports },
    }
}
