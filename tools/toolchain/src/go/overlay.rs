//! Adapts Go's standard library to the sandbox, with edited copies of a few files for `go build -overlay`.
//!
//! The runtime seeds its generator when an instance starts, so every instance would draw the same numbers. No
//! API replaces that generator, but the packages that expose it each declare it in one place.

use crate::error::BuildError;
use crate::staging::StagingDirectory;
use serde_json::{Map, json};
use std::fs;
use std::path::{Path, PathBuf};

/// Hidden, so that Go does not take it for a package of the plugin.
const DIRECTORY: &str = ".overlay";

/// A replacement in the files of a package.
struct Edit {
    package: &'static str,
    old: &'static str,
    new: &'static str,
    /// Whether the build fails if no file has the old text.
    is_required: bool,
}

const fn host_random(package: &'static str, is_required: bool) -> Edit {
    let new = "//go:wasmimport quorate:machine/host@0.1.0 random";
    Edit { package, old: "//go:linkname runtime_rand runtime.rand", new, is_required }
}

const EDITS: [Edit; 5] = [
    host_random("math/rand", true),
    host_random("math/rand/v2", true),
    host_random("hash/maphash", false),
    // `Read` would keep the rest of its last number for the next call.
    Edit {
        package: "math/rand",
        old: "read(p, fs, readVal, readPos)",
        new: "read(p, fs, new(int64), new(int8))",
        is_required: false,
    },
    Edit {
        package: "time",
        old: r#"return nil, errors.New("unknown time zone " + name)"#,
        new: concat!(
            r#"if loadFromEmbeddedTZData == nil { name += `; a plugin has no files, so embed the time "#,
            r#"zones with import _ "time/tzdata"` }; return nil, errors.New("unknown time zone " + name)"#,
        ),
        is_required: false,
    },
];

/// Adds the overlay for the Go installation in `root` to the build directory, and returns its path there.
pub(super) fn stage(root: &Path, staged: &mut StagingDirectory) -> Result<String, BuildError> {
    let mut replaced = Map::new();
    for (number, (original, text)) in edited_files(root)?.into_iter().enumerate() {
        let copy = format!("{DIRECTORY}/{number}.go");
        staged.add(&copy, text.as_bytes())?;
        replaced.insert(original.to_string_lossy().into_owned(), copy.into());
    }
    let overlay = format!("{DIRECTORY}/overlay.json");
    staged.add(&overlay, json!({"Replace": replaced}).to_string().as_bytes())?;
    Ok(overlay)
}

fn edited_files(root: &Path) -> Result<Vec<(PathBuf, String)>, BuildError> {
    let mut edited: Vec<(PathBuf, String)> = Vec::new();
    for Edit { package, old, new, is_required } in EDITS {
        let files = fs::read_dir(root.join("src").join(package)).into_iter().flatten().flatten();
        let sources =
            files.map(|file| file.path()).filter(|path| !path.to_string_lossy().ends_with("_test.go"));
        let read = |path: PathBuf| fs::read_to_string(&path).ok().map(|text| (path, text));
        match sources.filter_map(read).find(|(_, text)| text.contains(old)) {
            Some((path, text)) => match edited.iter_mut().find(|(known, _)| *known == path) {
                Some((_, text)) => *text = text.replace(old, new),
                None => edited.push((path, text.replace(old, new))),
            },
            None if is_required => return Err(BuildError::UnsupportedGo { root: root.into(), package }),
            None => {}
        }
    }
    Ok(edited)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn installation_whose_generator_cannot_be_replaced_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let error = edited_files(root.path()).unwrap_err().to_string();
        assert!(error.contains("math/rand"), "{error}");
    }
}
