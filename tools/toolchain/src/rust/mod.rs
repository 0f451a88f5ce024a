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
use crate::language::BuildOutput;
use crate::progress::Progress;
use crate::timer_retries;
use std::path::Path;

/// The manifest file that identifies a Rust plugin.
pub(crate) const MANIFEST: &str = "Cargo.toml";

/// Builds the package in `directory`.
pub(crate) fn build(
    directory: &Path,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<BuildOutput, BuildError> {
    let manifest = manifest::read(directory)?;
    let toolchain = Toolchain::find(directory)?;
    let ready = toolchain.prepare(cache, progress)?;
    let module = cargo::build(&manifest, &ready, progress)?;
    progress(Progress::Componentizing);
    let mut component = componentize(&module).map_err(|source| BuildError::Component {
        package: manifest.package.clone(),
        source: explain_browser_imports(source, &manifest, &ready),
    })?;
    if manifest.retry_timers {
        timer_retries::append_section(&mut component);
    }
    Ok(BuildOutput { package: manifest.package, component, compiler: ready.compiler })
}

/// If the unsupported imports are browser APIs, adds the responsible direct dependency to the error. chrono
/// with its default features is a common cause.
fn explain_browser_imports(
    error: ComponentError,
    manifest: &manifest::Manifest,
    toolchain: &toolchain::ReadyToolchain,
) -> ComponentError {
    const WASM_BINDGEN_PREFIX: &str = "__wbindgen_";
    let ComponentError::ForeignImport { imports } = error else { return error };
    let package = Some(&imports)
        .filter(|imports| imports.starts_with(WASM_BINDGEN_PREFIX))
        .and_then(|_| cargo::find_direct_dependency(manifest, toolchain, "wasm-bindgen"));
    match package {
        Some(package) => ComponentError::BrowserImport { imports, package },
        None => ComponentError::ForeignImport { imports },
    }
}
