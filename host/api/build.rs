//! Embeds the built web console, so that building the server needs no Node.js.

use std::{env, error::Error, fmt::Write, fs, path::PathBuf};

fn main() -> Result<(), Box<dyn Error>> {
    let directory = PathBuf::from(env::var("CARGO_MANIFEST_DIR")?).join("../../console/dist");
    println!("cargo::rerun-if-changed={}", directory.display());
    let entries = fs::read_dir(&directory).map_err(|error| {
        format!("cannot read {}: {error}; run `cargo xtask console`", directory.display())
    })?;
    let mut paths = entries.map(|entry| entry.map(|entry| entry.path())).collect::<Result<Vec<_>, _>>()?;
    paths.sort();
    let mut table = String::from("&[\n");
    for path in paths.iter().filter(|path| path.is_file()) {
        writeln!(table, "({:?}, include_bytes!({path:?})),", path.file_name().unwrap_or_default())?;
    }
    table.push(']');
    fs::write(PathBuf::from(env::var("OUT_DIR")?).join("console_files.rs"), table)?;
    Ok(())
}
