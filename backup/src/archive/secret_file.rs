//! Reads key and credentials files.

use quorate_types::{BYTE_ORDER_MARK, has_utf_16_bom};
use std::{fs::File, io::Read, path::Path};

const FILE_BYTES_MAX: u64 = 64 << 10;

/// Returns the file's text without a byte order mark. An error message never quotes the content.
pub(super) fn read(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if read.map_err(|error| error.to_string())? as u64 > FILE_BYTES_MAX {
        return Err(format!("it is larger than {FILE_BYTES_MAX} bytes"));
    }
    if has_utf_16_bom(&bytes) || bytes.contains(&0) {
        return Err("it is UTF-16 or binary; save it as UTF-8".to_owned());
    }
    let text = str::from_utf8(&bytes).map_err(|_| "it is not UTF-8 text")?;
    Ok(text.trim_start_matches(BYTE_ORDER_MARK).to_owned())
}
