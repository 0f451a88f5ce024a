//! Simulates disk corruption in the files of a stopped node.

use std::{
    fs::{self, OpenOptions},
    path::{Path, PathBuf},
};

/// Returns the sorted paths of all files under `directory` whose names end with `suffix`.
///
/// # Panics
/// If the directory cannot be read.
#[must_use]
pub fn files(directory: &Path, suffix: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).expect("the directory is readable") {
        let path = entry.expect("the directory is readable").path();
        if path.is_dir() {
            found.extend(files(&path, suffix));
        } else if path.to_string_lossy().ends_with(suffix) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Returns the offset of the last occurrence of `needle` in `content`.
fn last_offset_of(content: &[u8], needle: &[u8]) -> Option<usize> {
    content.windows(needle.len()).rposition(|window| window == needle)
}

/// Returns the last file under `directory` whose name ends with `suffix` and that contains `needle`.
///
/// # Panics
/// If there is no such file.
#[must_use]
pub fn file_containing(directory: &Path, suffix: &str, needle: &[u8]) -> PathBuf {
    let candidates = files(directory, suffix);
    let has_needle =
        |path: &&PathBuf| last_offset_of(&fs::read(path).expect("the file is readable"), needle).is_some();
    let found = candidates.iter().rev().find(has_needle);
    found.unwrap_or_else(|| panic!("none of {candidates:?} contains the bytes")).clone()
}

/// Inverts the first byte of the last occurrence of `needle` in a file.
///
/// # Panics
/// If the file does not contain `needle`.
pub fn flip_byte(path: &Path, needle: &[u8]) {
    let mut content = fs::read(path).expect("the file is readable");
    let offset = last_offset_of(&content, needle).expect("the file contains the bytes");
    content[offset] ^= 0xFF;
    fs::write(path, content).expect("the file is writable");
}

/// Inverts the byte in the middle of a file.
///
/// # Panics
/// If the file is empty.
pub fn flip_middle_byte(path: &Path) {
    let mut content = fs::read(path).expect("the file is readable");
    let offset = content.len() / 2;
    content[offset] ^= 0xFF;
    fs::write(path, content).expect("the file is writable");
}

/// Removes a file's trailing zero bytes, and then `bytes` more bytes from its end.
///
/// # Panics
/// If the file is too short.
pub fn truncate(path: &Path, bytes: u64) {
    let file = OpenOptions::new().write(true).open(path).expect("the file is writable");
    let content = fs::read(path).expect("the file is readable");
    let length = content.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1);
    file.set_len(length.checked_sub(bytes).expect("the file is long enough")).expect("the file is writable");
}
