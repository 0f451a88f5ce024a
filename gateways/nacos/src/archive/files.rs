//! Packs and unpacks zip files in memory, and undoes what repacking an export does to its paths.

use super::{ARCHIVE_BYTES_MAX, CONFIGS_MAX, Format, too_large};
use crate::refusal::{Refusal, RefusalKind};
use encoding_rs::GBK;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{Cursor, Read, Write};
use zip::result::ZipResult;
use zip::write::SimpleFileOptions;
use zip::{ZipArchive, ZipWriter};

/// Leaves room for a directory and a macOS resource fork for each configuration.
const ENTRIES_MAX: usize = 4 * CONFIGS_MAX;
const ENCLOSING_DIRECTORIES_MAX: usize = 16;

/// The contents of files by path.
pub(super) type Files = BTreeMap<String, Vec<u8>>;

pub(super) fn pack(files: &[(String, &[u8])]) -> ZipResult<Vec<u8>> {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    for (path, bytes) in files {
        writer.start_file(path, SimpleFileOptions::default())?;
        writer.write_all(bytes)?;
    }
    Ok(writer.finish()?.into_inner())
}

fn unreadable(cause: impl Display) -> Refusal {
    RefusalKind::Invalid.with_message(format!("the file is not a readable zip archive: {cause}"))
}

/// macOS writes UTF-8 without declaring it, and Chinese Windows writes GBK.
pub(super) fn decode_path(name: &[u8]) -> String {
    let path = str::from_utf8(name).map_or_else(|_| GBK.decode(name).0, Into::into).replace('\\', "/");
    path.trim_start_matches("./").trim_start_matches('/').to_owned()
}

/// Matches directories, and files that operating systems, editors and version control add.
fn is_ignored(path: &str) -> bool {
    let mut parts = path.rsplit('/');
    let name = parts.next().unwrap_or_default();
    matches!(name, "" | ".DS_Store" | "Thumbs.db" | "desktop.ini")
        || name.starts_with("._")
        || parts.any(|part| matches!(part, "__MACOSX" | ".git" | ".hg" | ".svn" | ".idea" | ".vscode"))
}

/// Returns the files of an archive, after verifying their checksums.
pub(super) fn unpack(zip: &[u8]) -> Result<Files, Refusal> {
    let mut archive = ZipArchive::new(Cursor::new(zip)).map_err(unreadable)?;
    if archive.len() > ENTRIES_MAX {
        return Err(too_large());
    }
    if archive.has_duplicate_names() {
        return Err(unreadable("it contains a path twice"));
    }
    let (mut files, mut remaining_bytes) = (Files::new(), ARCHIVE_BYTES_MAX as u64);
    for index in 0..archive.len() {
        let file = archive.by_index(index).map_err(unreadable)?;
        let (path, size) = (decode_path(file.name_raw()), file.size());
        if is_ignored(&path) {
            continue;
        }
        remaining_bytes =
            remaining_bytes.checked_sub(size.max(file.compressed_size())).ok_or_else(too_large)?;
        let mut bytes = Vec::new();
        // Reading past the declared size detects a false one, and triggers the checksum test.
        if file.take(size + 1).read_to_end(&mut bytes).map_err(unreadable)? as u64 != size {
            return Err(unreadable(format!("{path} does not have its declared size")));
        }
        if files.insert(path.clone(), bytes).is_some() {
            return Err(unreadable(format!("it contains {path} twice")));
        }
    }
    for _ in 0..ENCLOSING_DIRECTORIES_MAX {
        let Some(root) = enclosing_directory(&files).map(str::to_owned) else { break };
        // A file beside the directory gets a path that is refused.
        let inner = |path: String| path.strip_prefix(&root).map_or_else(|| format!("/{path}"), str::to_owned);
        files = files.into_iter().map(|(path, bytes)| (inner(path), bytes)).collect();
    }
    Ok(files)
}

/// Returns the directory, with its slash, that encloses an export that was unpacked and packed again.
fn enclosing_directory(files: &Files) -> Option<&str> {
    let has_metadata = |root: &str| {
        [Format::Current, Format::Legacy]
            .iter()
            .any(|format| files.contains_key(&format!("{root}{}", format.file_name())))
    };
    let paths = || files.keys().filter(|path| path.contains('/') && !path.starts_with('/'));
    let root = paths().next()?.split_inclusive('/').next()?;
    // Without metadata, the majority decides, so that one stray file does not turn a group into a wrapper.
    let voters = paths().filter(|path| {
        let name = path.strip_prefix(root).unwrap_or(path);
        !matches!(name, ".gitignore" | ".gitattributes" | "README" | "README.md" | "README.txt")
    });
    let (nested, flat): (Vec<_>, Vec<_>) = voters.partition(|path| path.matches('/').count() > 1);
    let encloses = has_metadata(root) || nested.len() > flat.len();
    (encloses && !has_metadata("") && paths().all(|path| path.starts_with(root))).then_some(root)
}
