//! Installs conda-forge's build of RocksDB.
//!
//! Its shared library would need `LD_LIBRARY_PATH` wherever the server is started. So its static library is linked
//! into a new shared one, whose name (`soname`) is its absolute path. That one exports only the C API, which also
//! makes programs start sooner.

use crate::{cargo, conda, stamp};
use anyhow::{Context, Result};
use std::{fs, path::PathBuf, process::Command};

const PACKAGE: &str = "rocksdb";
/// The new library, relative to the installation.
const LIBRARY: &str = "shared/librocksdb.so";
const DEPENDENCIES: [&str; 7] =
    ["-l:libstdc++.so.6", "-l:libgcc_s.so.1", "-lsnappy", "-llz4", "-lzstd", "-l:libz.so.1", "-lm"];

pub(super) fn is_installed(version: &str) -> Result<bool> {
    Ok(conda::prefix(PACKAGE, version)?.join(LIBRARY).exists())
}

/// Returns the directory of `librocksdb.so`. Installs the library unless it is cached.
pub(super) fn library(version: &str) -> Result<PathBuf> {
    let prefix = conda::prefix(PACKAGE, version)?;
    let library = prefix.join(LIBRARY);
    if !library.exists() {
        conda::install(PACKAGE, version)?;
        stamp::write(&prefix.join("shared/exports"), "{ global: rocksdb_*; local: *; };")?;
        let unfinished = library.with_extension("unfinished");
        let mut link = Command::new("gcc");
        link.current_dir(&prefix).args(["-shared", "-o"]).arg(&unfinished);
        link.args(["-Xlinker", "-soname", "-Xlinker"]).arg(&library);
        link.args(["-Xlinker", "-rpath", "-Xlinker"]).arg(prefix.join("lib"));
        link.arg("-Wl,--version-script=shared/exports,--gc-sections,--no-undefined,--undefined=rocksdb_open");
        // The objects come from a newer assembler. GNU ld 2.40 would relax their `push` of an address into a call.
        link.arg("-Wl,--no-relax");
        cargo::output(link.args(["lib/librocksdb.a", "-Llib"]).args(DEPENDENCIES))?;
        fs::rename(unfinished, &library).with_context(|| format!("cannot write {}", library.display()))?;
    }
    Ok(prefix.join("shared"))
}
