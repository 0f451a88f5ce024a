//! `cargo xtask docs`: builds the manual as a website.

mod book;
#[cfg(test)]
mod tests;
mod words;

use crate::{cargo, paths, tools};
use anyhow::{Context, Result};
use std::{fs, process::Command};

/// The version of mdBook that is installed when the machine has none.
const MDBOOK_VERSION: &str = "0.5.2";

pub(crate) fn run() -> Result<()> {
    let staging = tempfile::tempdir()?;
    for (path, content) in book::assemble(paths::checkout())? {
        let path = staging.path().join("src").join(path);
        fs::create_dir_all(path.parent().expect("the file is below the staging directory"))?;
        fs::write(path, content)?;
    }
    fs::write(staging.path().join("book.toml"), include_str!("book.toml"))?;
    fs::write(staging.path().join("manual.css"), include_str!("manual.css"))?;

    let mdbook = tools::find_or_install("mdbook", MDBOOK_VERSION)?;
    let site = paths::manual()?;
    cargo::run(Command::new(mdbook).arg("build").arg(staging.path()).arg("--dest-dir").arg(&site))
        .with_context(|| format!("cannot build the manual, which is written for mdBook {MDBOOK_VERSION}"))?;
    for (part, words) in words::by_part(paths::checkout())? {
        cargo::print_progress(&format!("{part}: {words} words"));
    }
    cargo::print_progress(&format!("open {}", site.join("index.html").display()));
    Ok(())
}
